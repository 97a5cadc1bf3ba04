internal import FluentSyntax

extension Program {
    /// The names of the top-level definitions, which include those of all actor types.
    var definedNames: Set<String> {
        Set(self.forms.compactMap { if case .define(let name, _) = $0.kind { name } else { nil } })
    }
}
