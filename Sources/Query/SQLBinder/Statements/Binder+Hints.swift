internal import Columns
internal import QueryPlan
internal import SQLSyntax

extension Binder {
    /// Returns a table with the options of the `OPTIONS` hint after its name.
    func hinted(_ table: TableDefinition, at name: Name) throws(QueryError) -> TableDefinition {
        guard var reference = table.external else { return table }
        let hint = try self.reference(paths: [], format: nil, self.hintedOptions(after: name))
        if !hint.paths.isEmpty { reference.paths = hint.paths }
        reference.connector = hint.connector ?? reference.connector
        reference.format = hint.format ?? reference.format
        // Weir's own names for these options would take precedence over Flink's.
        if hint.options["scan.startup.mode"] != nil { reference.options["from"] = nil }
        if hint.format != nil { reference.options["value.format"] = nil }
        if hint.options.keys.contains(where: { $0.hasSuffix("ignore-parse-errors") }) {
            (reference.options["on_error"], reference.options["dead_letter_path"]) = (nil, nil)
        }
        reference.options.merge(hint.options) { $1 }
        var table = table
        table.external = reference
        return table
    }

    /// Reports an `OPTIONS` hint after the name of a view, where it has no effect.
    ///
    /// It is an error in a stream.
    func checkHint(after name: Name, of relation: Relation) throws(QueryError) {
        guard case .shared = relation.plan.operation else { return }
        let options = self.isUnbounded ? try self.hintedOptions(after: name) : try? self.hintedOptions(after: name)
        guard let range = options?.first?.name.range else { return }
        let help = "move it to the view's table"
        guard !self.isUnbounded else { throw .unsupportedSyntax("the hint OPTIONS on a view", help, at: range) }
        self.warn(QueryError("ignored-hint", "the hint OPTIONS has no effect on a view", help: help))
    }

    private func hintedOptions(after name: Name) throws(QueryError) -> [OptionSyntax] {
        try SQLParser.hintedOptions(after: name, in: self.viewSources.last ?? self.source)
    }
}
