internal import FluentSyntax
internal import JobPlan
package import JobsCore

extension JobSubmission {
    /// The submitted parameters that may be displayed, and the names of the parameters whose values are secret.
    package var visibleParameters: (values: [String: String], secrets: [String]) {
        let secrets = self.parameters.filter { Secret.isSecret($0.name, value: $0.value) }.map(\.name)
        let visible = self.parameters.filter { !secrets.contains($0.name) }
        return (Dictionary(visible.map { ($0.name, $0.value) }) { $1 }, secrets)
    }
}
