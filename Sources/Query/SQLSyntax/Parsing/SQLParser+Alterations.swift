internal import Columns

/// An `ALTER` statement, which is a short form of repeating a stored definition with one change.
package struct AlterationSyntax: Sendable {
    package enum Change: Sendable {
        /// Options, each with the range of its name and value.
        case set([(name: Name, range: Range<Int>)])
        case reset([Name])
        case addColumn(Name, range: Range<Int>, isOptional: Bool)
        case rebuild
    }

    package let name: Name
    package let isView: Bool
    package let isOptional: Bool
    package let change: Change
}

extension SQLParser {
    /// Parses `ALTER TABLE` or `ALTER MATERIALIZED VIEW`, or consumes nothing if it has no supported form.
    func alteration() throws(QueryError) -> AlterationSyntax? {
        let first = self.index
        let isView = self.isAt("alter", "materialized") && self.peek(2).matches("view")
        guard isView || self.isAt("alter", "table") else { return nil }
        self.index += isView ? 3 : 2
        let isOptional = self.accept("if", "exists")
        let name = try self.tableName()
        guard let change = try self.alterationChange(isView: isView) else {
            self.index = first
            return nil
        }
        return AlterationSyntax(name: name, isView: isView, isOptional: isOptional, change: change)
    }

    private func alterationChange(isView: Bool) throws(QueryError) -> AlterationSyntax.Change? {
        if self.isAt("set", "("), self.accept("set") {
            return .set(
                try self.parenthesised { () throws(QueryError) in
                    let start = self.start
                    return (name: try self.option().name, range: self.range(from: start))
                }
            )
        }
        if self.accept("reset") { return .reset(try self.parenthesised(self.labelOrString)) }
        guard !isView else { return self.accept("rebuild") ? .rebuild : nil }
        guard !self.isAt(anyOf: ["constraint", "primary", "unique", "foreign", "check", "watermark"], 1),
            self.accept("add")
        else { return nil }
        self.accept("column")
        let isOptional = self.accept("if", "not")
        if isOptional { try self.expect("exists") }
        let start = self.start
        var table = TableSyntax()
        let name = try self.name()
        self.index -= 1
        try self.tableElement(&table)
        return .addColumn(name, range: self.range(from: start), isOptional: isOptional)
    }
}
