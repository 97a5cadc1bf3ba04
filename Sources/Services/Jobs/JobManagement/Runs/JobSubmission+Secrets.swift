internal import FluentSyntax
internal import JobPlan
package import JobsCore

extension JobSubmission {
    /// Returns the name of the parameter whose presence makes another one a secret.
    ///
    /// Each secret has its own, so that a job inherits it together with the value.
    package static func secrecyParameter(of name: String) -> String { "weir.hidden." + name }

    /// The submitted parameters that may be displayed, and the names of the parameters whose values are secret.
    package var visibleParameters: (values: [String: String], secrets: [String]) {
        let (names, prefix) = (Set(self.parameters.map(\.name)), Self.secrecyParameter(of: ""))
        let given = self.parameters.filter { !$0.name.hasPrefix(prefix) }
        let secrets = given.filter { Secret.isSecret($0.name, value: $0.value) || names.contains(prefix + $0.name) }
            .map(\.name)
        let visible = given.filter { !secrets.contains($0.name) }
        return (Dictionary(visible.map { ($0.name, $0.value) }) { $1 }, secrets)
    }
}
