internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

/// The conversions between the columns of a table and the members of a structure.
extension Binder {
    private static let markerName = "row marker"

    /// Adds a column that distinguishes a table's own rows from the rows that an outer join adds, if it needs one.
    func marked(_ relation: Relation) -> Relation {
        guard let table = relation.columns.first?.table, self.nested.markedTables.contains(table.lowercased()),
            relation.columns.allSatisfy({ $0.table == table })
        else { return relation }
        let marker = self.makeColumn(Self.markerName, .boolean)
        var relation = relation
        relation.plan = relation.plan.attaching([.value(marker, .always)])
        relation.columns.append(
            ScopeColumn(name: Self.markerName, table: table, value: marker.expression, visibility: .unlisted)
        )
        return relation
    }

    /// Returns the current row of a table as a structure, or nil if there is no such table.
    ///
    /// If the row is only counted, the result is a cheaper value that is NULL in the same rows.
    func wholeRow(of table: Name, isCounted: Bool = false, _ scope: Scope) throws(QueryError) -> Expression? {
        guard let owner = scope.chain.first(where: { $0.list.tableKeys.contains(table.key) }) else { return nil }
        owner.isReferenced = true
        self.oldestReferencedScope = min(self.oldestReferencedScope, owner.serial)
        self.nested.rowTables.insert(table.key)
        let columns = owner.list.columns.filter { $0.table?.lowercased() == table.key }
        let marker = columns.last { $0.visibility == .unlisted && $0.name == Self.markerName }?.value
        guard !isCounted else { return marker ?? .always }
        let listed = columns.filter { $0.visibility != .unlisted }
        let values = try listed.map(\.value).map(self.aliasName)
        let type = SQLType.structure(zip(listed, values).map { .init($0.name, $1.type) })
        let row = Expression.nested("struct_pack", values, type)
        guard let marker else { return row }
        return try .makeConditional([marker, row])
    }

    /// Binds `table.*` as a value, or returns nil for any other expression.
    func wholeRow(_ syntax: ExpressionSyntax, isCounted: Bool = false, _ scope: Scope) throws(QueryError) -> Expression?
    {
        guard case .star(let star) = syntax.kind, let table = star.table, star.excluded.isEmpty, star.replaced.isEmpty
        else { return nil }
        guard let row = try self.wholeRow(of: table, isCounted: isCounted, scope) else {
            throw self.unknownQualifier(table, scope)
        }
        return row
    }

    /// Returns the members of a structure as columns, or no columns for any other value.
    func memberColumns(of value: Expression, isRecursive: Bool = false) -> [ScopeColumn] {
        let value = self.typedValue(value)
        return (value.type.members ?? []).enumerated().flatMap { position, member in
            isRecursive && member.type.members != nil
                ? self.memberColumns(of: value.member(at: position), isRecursive: true)
                : [ScopeColumn(name: member.name, value: value.member(at: position).asField)]
        }
    }

    /// Adds the members of a select-list item as columns if it unnests a structure, and returns whether it does.
    func addMembers(of item: SelectItem, _ scope: Scope) throws(QueryError) -> Bool {
        guard let syntax = item.syntax, syntax === self.nested.expandedCall else { return false }
        let isRecursive = NestedSyntax(syntax.operands[0]) == .recursive
        let columns = self.memberColumns(of: try self.reusable(item.value, scope), isRecursive: isRecursive)
        scope.items += columns.map {
            SelectItem(name: $0.name, value: $0.value, hasAggregate: item.hasAggregate, hasWindow: item.hasWindow)
        }
        return !columns.isEmpty
    }
}
