internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

extension Binder {
    /// The maximum number of times that a recursive term is bound again with wider column types.
    private static let wideningLimit = 16

    /// Moves each definition of `WITH RECURSIVE` after those that it names, unless they name each other.
    static func inDependencyOrder(_ tables: [CommonTableSyntax]) -> [CommonTableSyntax] {
        guard tables.count <= SQLLimits.tables else { return tables }
        var (waiting, ordered, keys) = (tables, [CommonTableSyntax](), Set(tables.map(\.name.key)))
        while !waiting.isEmpty {
            let index = waiting.firstIndex { $0.references.intersection(keys).isSubset(of: [$0.name.key]) } ?? 0
            keys.remove(waiting[index].name.key)
            ordered.append(waiting.remove(at: index))
        }
        return ordered
    }

    /// Binds the definition of a common table expression, which may be recursive.
    func commonTable(_ table: CommonTableSyntax, outer: Scope?) throws(QueryError) -> BoundQuery {
        do throws(QueryError) {
            if table.mayRecurse, let query = try self.recursion(table, outer: outer) { return query }
            return try self.renamed(self.query(table.query, outer: outer), to: table.columns)
        } catch {
            guard error.message.lowercased() == "unknown table '\(table.name.key)'" else { throw error }
            var error = error
            error.help =
                table.mayRecurse
                ? "a recursive query can refer to itself only after its last UNION or UNION ALL"
                : "write WITH RECURSIVE to let the query refer to itself"
            throw error
        }
    }

    /// Binds `initial UNION [ALL] term`, or returns nil if the definition has no term that refers to it.
    private func recursion(_ table: CommonTableSyntax, outer: Scope?) throws(QueryError) -> BoundQuery? {
        let syntax = table.query
        guard case .combined(let first, let rest) = syntax.body, let last = rest.last, last.kind == .union,
            !syntax.commonTables.contains(where: { $0.name.key == table.name.key })
        else { return nil }
        let visible = self.commonTables
        defer { self.commonTables = visible }
        try self.define(syntax.commonTables, outer: outer)
        let initial = try self.renamed(self.setOperations(first, rest.dropLast(), outer: outer), to: table.columns)
        let entry = CommonTables(table, next: self.commonTables, outer: outer, shared: nil)
        self.commonTables = entry
        let recursion = Recursion(
            id: self.makeColumn(table.name.text, .null).id,
            name: table.name.text,
            isDistinct: !last.isAll,
            iterationLimit: self.context.catalog.environment.recursionLimit,
            at: self.substituteRange ?? table.name.range
        )
        var types = initial.plan.columns.map(\.type)
        var details = initial.plan.columns.map { self.details(of: $0.type, $0.details.modifier) }
        for round in 0...Self.wideningLimit {
            entry.workingTable = (recursion.id, zip(initial.names, types).map { Field($0, $1) }, details)
            let term = try self.query(last.query, outer: outer).plan
            guard term.readsWorkingTable(recursion.id) else { return nil }
            guard syntax.order.isEmpty, syntax.limit == nil, syntax.offset == nil, !last.isByName else {
                let feature = last.isByName ? "BY NAME" : "ORDER BY, LIMIT or OFFSET"
                throw .unsupportedSyntax(
                    "\(feature) in a recursive union",
                    "move it into another query",
                    at: syntax.range
                )
            }
            guard term.columns.count == types.count else {
                let count = QueryError.count(term.columns.count, "column")
                let message = "the recursive term has \(count), but the initial query has \(types.count)"
                throw QueryError("column-count", message, help: "select the same columns in both", at: last.query.range)
            }
            let wider = zip(types, term.columns).map { self.widened($0, toHold: $1.type, round: round) }
            let kept = zip(details, term.columns).map { $0.modifier?.mark == $1.details.modifier?.mark ? $0 : .init() }
            guard wider == types, kept == details else {
                (types, details) = (wider, kept)
                continue
            }
            let inputs = try [initial.plan, term].map { plan throws(QueryError) in
                let values = try zip(plan.columns, types).map { column, type throws(QueryError) in
                    try self.converted(column.expression, to: type, at: self.substituteRange ?? last.query.range)
                }
                return self.replacingColumns(of: plan, with: values)
            }
            let columns = types.indices.map { self.makeColumn(initial.names[$0], types[$0], details[$0]) }
            return BoundQuery(LogicalPlan(.recursion(recursion), inputs, columns: columns), names: initial.names)
        }
        let message = "the column types of '\(table.name.text)' change in each iteration"
        throw QueryError("type-mismatch", message, help: "cast the columns of the recursive term", at: last.query.range)
    }

    /// Returns the type of a column of the working table, given the type that the recursive term computes for it.
    private func widened(_ type: SQLType, toHold other: SQLType, round: Int) -> SQLType {
        if case .list(let element) = type, element.isDecimal, case .list(let computed) = other {
            return .list(self.widened(element, toHold: computed, round: round))
        }
        let isRounded = self.dialect == .weir && (type == .date || type.isInteger && !other.isInteger)
        guard !isRounded, let common = SQLType.common(type, other) else {
            return type
        }
        guard type.isDecimal, common.isDecimal, common != type || other.scale > type.scale else { return common }
        // No decimal can hold a value that gains fractional digits in each iteration.
        if other.scale > type.scale, round > 1 { return self.dialect == .postgres ? .numeric : .double }
        return .decimal(precision: SQLType.precisionLimit, scale: max(type.scale, other.scale))
    }
}
