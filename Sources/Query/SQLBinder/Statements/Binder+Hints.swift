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

    /// Refuses an `OPTIONS` hint after the name of a view, where it would have no effect.
    func checkHint(after name: Name, of relation: Relation) throws(QueryError) {
        guard case .shared = relation.plan.operation, let range = try self.hintedOptions(after: name).first?.name.range
        else { return }
        throw .unsupportedSyntax("the hint OPTIONS on a view", "move it to the view's table", at: range)
    }

    private func hintedOptions(after name: Name) throws(QueryError) -> [OptionSyntax] {
        try SQLParser.hintedOptions(after: name, in: self.viewSources.last ?? self.source)
    }
}
