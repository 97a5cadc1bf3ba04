internal import Columns
internal import Expressions
internal import SQLSyntax

extension Binder {
    /// Resolves `column`, `table.column` or an alias, optionally followed by JSON fields.
    func column(_ names: [Name], _ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Expression {
        let names = self.mergingSchema(names, scope)
        var value: Expression
        var fields = names.dropFirst()
        if let parameter = try self.parameter(named: names[0], scope) {
            value = parameter
        } else if names.count > 1, let column = try self.qualifiedColumn(names[1], of: names[0], scope) {
            (value, fields) = (column, names.dropFirst(2))
        } else if let column = try self.unqualifiedColumn(names[0], scope) {
            value = column
        } else if names.count == 1, let row = try self.wholeRow(of: names[0], scope) {
            value = row
        } else if names.count == 1, let property = try self.sessionValue(names[0]) {
            value = property
        } else {
            throw names.count > 1 ? self.unknownQualifier(names[0], scope) : self.unknownColumn(names[0], scope)
        }
        let range = self.range(of: syntax)
        value.range = value.columnID == nil ? value.range : range
        for field in fields {
            value = try self.part(.literal(.text(field.text), .text), of: value, at: range, scope)
        }
        return value
    }

    /// Resolves `table.column`, or returns nil if the first name is not a table.
    private func qualifiedColumn(_ name: Name, of table: Name, _ scope: Scope) throws(QueryError) -> Expression? {
        let key = table.key
        for owner in scope.chain where table.schema != nil {
            if let position = try owner.list.position(of: name, in: table) {
                return self.value(at: position, of: owner)
            }
        }
        guard let owner = scope.chain.first(where: { $0.list.tableKeys.contains(key) }) else { return nil }
        if let position = try owner.list.position(of: name, in: table) { return self.value(at: position, of: owner) }
        let types = owner.list.matches(table).map { owner.list.columns[$0].value.type }
        if types.contains(where: { $0 == .json || $0.isNested }) { return nil }
        let candidates = owner.list.columns.filter { $0.table?.lowercased() == key }.map(\.name)
        var error = QueryError.unknown("column", name, among: candidates)
        error.message = "the table '\(table.text)' has no column '\(name.text)'"
        throw error
    }

    private func unqualifiedColumn(_ name: Name, _ scope: Scope) throws(QueryError) -> Expression? {
        let aliases = scope.aliases[name.key] ?? []
        if aliases.isEmpty || !self.prefersAlias(name, scope) {
            for owner in scope.chain {
                if let position = try owner.list.position(of: name) { return self.value(at: position, of: owner) }
            }
        }
        guard let position = try self.onlyItem(among: aliases, named: name, scope) else { return nil }
        try self.use(scope.items[position], at: name.range, scope)
        scope.items[position].value = try self.reusable(scope.items[position].value, scope)
        return scope.items[position].value
    }

    /// Returns whether a name must resolve to an alias because the column of that name is not allowed here, as in
    /// `sum(x) AS x … HAVING x > 1`.
    private func prefersAlias(_ name: Name, _ scope: Scope) -> Bool {
        guard scope.clause.followsGrouping else { return false }
        let found = scope.list.matches(name)
        guard found.count == 1 else { return found.count > 1 }
        guard scope.groupedIDs != nil || scope.aggregateUses > 0 else { return false }
        return !scope.list.columns[found[0]].value.columnIDs.isSubset(of: scope.groupedIDs ?? [])
    }

    private func value(at position: Int, of owner: Scope) -> Expression {
        owner.isReferenced = true
        self.oldestReferencedScope = min(self.oldestReferencedScope, owner.serial)
        return owner.list.columns[position].value
    }

    /// Checks that the contents of a select-list item are allowed in the current clause.
    func use(_ item: SelectItem, at range: Range<Int>, _ scope: Scope) throws(QueryError) {
        if item.hasWindow { try self.useWindow(at: range, scope) }
        if item.hasAggregate { try self.useAggregate(at: range, scope) }
    }

    private func unknownColumn(_ name: Name, _ scope: Scope) -> QueryError {
        let columns = scope.chain.flatMap { $0.list.columns.filter { $0.visibility == .everywhere }.map(\.name) }
        let aliases = scope.aliases.values.flatMap(\.self).sorted().map { scope.items[$0].name }
        var error = QueryError.unknown("column", name, among: columns + aliases, otherwise: "no table is in scope here")
        if scope.chain.dropFirst().contains(where: { $0.aliases[name.key] != nil }) {
            error.help = "a subquery cannot use an alias of the enclosing select list; repeat its expression"
        } else if name.isQuoted {
            let advice = "for a string, use single quotes: '\(name.text)'"
            error.help = error.help.hasSuffix("?") ? "\(error.help) Or, \(advice)" : advice
        }
        return error
    }

    func unknownQualifier(_ name: Name, _ scope: Scope) -> QueryError {
        var seen: Set<String> = []
        let tables = scope.chain.flatMap { $0.list.columns.compactMap(\.table) }.filter { seen.insert($0).inserted }
        var error = QueryError.unknown("table", name, among: tables)
        error.message = "no table named '\(name.text)' is visible in this part of the query"
        if error.help.isEmpty { error.help = "a subquery in FROM needs LATERAL to refer to the tables before it" }
        return error
    }
}
