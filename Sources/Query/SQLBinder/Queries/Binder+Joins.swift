internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

/// A bound `FROM` item: its plan and its column names.
struct Relation {
    var plan: LogicalPlan
    var columns: [ScopeColumn]
}

/// A run of consecutive inner joins, which are collected before their plan is built.
private struct InnerJoins {
    /// The number of tables above which joins form a balanced tree instead of a chain, to limit the plan's depth.
    private static let chainLimit = 100

    private var parts: [(plan: LogicalPlan, condition: Expression, range: Range<Int>?)] = []
    private var isLateral = false

    init(_ first: LogicalPlan? = nil) {
        if let first { self.parts = [(first, .always, nil)] }
    }

    mutating func add(_ plan: LogicalPlan, on condition: Expression, isLateral: Bool, at range: Range<Int>) {
        self.parts.append((plan, condition, range))
        self.isLateral = self.isLateral || isLateral
    }

    var plan: LogicalPlan {
        guard let first = self.parts.first else { return .singleRow }
        guard self.parts.count > Self.chainLimit, !self.isLateral else {
            return self.parts.dropFirst().reduce(first.plan) { left, part in
                var plan = left.joined(.inner, part.plan, on: part.condition)
                plan.range = part.range
                return plan
            }
        }
        return self.product(self.parts.indices).filtered(.all(self.parts.flatMap(\.condition.conjuncts)))
    }

    private func product(_ range: Range<Int>) -> LogicalPlan {
        guard range.count > 1 else { return self.parts[range.lowerBound].plan }
        let middle = range.lowerBound + range.count / 2
        return self.product(range.lowerBound..<middle).joined(.inner, self.product(middle..<range.upperBound))
    }
}

extension Binder {
    func from(_ items: [FromSyntax], outer: Scope?) throws(QueryError) -> (plan: LogicalPlan, list: ColumnList) {
        let list = ColumnList()
        var joins = InnerJoins()
        for item in items {
            let siblings = self.makeScope(list, parent: outer, clause: .from)
            let relation = try self.table(item, outer: outer, siblings: siblings)
            joins.add(
                relation.plan,
                on: .always,
                isLateral: siblings.isReferenced,
                at: self.substituteRange ?? item.range
            )
            try self.append(relation.columns, to: list, at: item.range)
        }
        return (joins.plan, list)
    }

    private func append(_ columns: [ScopeColumn], to list: ColumnList, at range: Range<Int>) throws(QueryError) {
        guard list.columns.count + columns.count <= SQLLimits.columns else {
            throw .limitExceeded(SQLLimits.columns, "columns in one FROM clause", at: range)
        }
        list.append(columns)
    }

    /// Binds a sequence of joins.
    ///
    /// Its `LATERAL` subqueries can also refer to the columns of `siblings`.
    func joins(_ first: FromSyntax, _ rest: [JoinSyntax], outer: Scope?, siblings: Scope) throws(QueryError) -> Relation
    {
        try self.descend(at: first.range)
        defer { self.depth -= 1 }
        let head = try self.table(first, outer: outer, siblings: siblings)
        var (joins, list) = (InnerJoins(head.plan), ColumnList(head.columns))
        for join in rest {
            let left = self.makeScope(list, parent: siblings, clause: .from)
            let right = try self.table(join.right, outer: outer, siblings: left)
            if left.isReferenced, join.kind == .right || join.kind == .full {
                let feature = "a LATERAL subquery on the right of a \(join.kind.rawValue.uppercased()) JOIN"
                throw .unsupportedSyntax(feature, "use an inner or LEFT JOIN", at: join.right.range)
            }
            let scope = self.makeScope(list, parent: outer, clause: .from)
            let condition = try self.joinCondition(join, right: right.columns, &list, scope)
            if join.kind != .inner { self.nested.hasOuterJoin = true }
            if let plan = try self.orderedJoin(joins.plan, join, right.plan, on: condition, &list, scope) {
                try self.checkDepth(of: plan, at: join.right.range)
                joins = InnerJoins(plan)
            } else if join.kind == .inner, scope.attachments.isEmpty {
                joins.add(
                    right.plan,
                    on: condition,
                    isLateral: left.isReferenced,
                    at: self.substituteRange ?? join.right.range
                )
            } else {
                var plan = try self.join(joins.plan, join, right.plan, on: condition, scope)
                plan.range = self.substituteRange ?? join.right.range
                try self.checkDepth(of: plan, at: join.right.range)
                joins = InnerJoins(plan)
            }
        }
        return Relation(plan: joins.plan, columns: list.columns)
    }

    /// Binds a join condition, and extends the list of left columns so that it describes the join's output.
    private func joinCondition(
        _ join: JoinSyntax,
        right: [ScopeColumn],
        _ list: inout ColumnList,
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        let leftCount = list.columns.count
        switch join.condition {
        case .always, .positional:
            try self.append(right, to: list, at: join.right.range)
            return .always
        case .on(let syntax):
            try self.append(right, to: list, at: join.right.range)
            let condition = try self.condition(syntax, in: Clause(name: "ON"), scope)
            if join.kind == .semi || join.kind == .anti { list = ColumnList(Array(list.columns[..<leftCount])) }
            return condition ?? .always
        case .using(let names):
            return try self.merge(names, join, right: ColumnList(right), &list)
        case .natural:
            let others = ColumnList(right)
            let names = list.columns.filter { $0.visibility == .everywhere }.map { Name($0.name, at: join.right.range) }
            let common = names.filter { name in others.matches(name).contains { right[$0].visibility == .everywhere } }
            guard !common.isEmpty else {
                let message = "the two sides of NATURAL JOIN have no column name in common"
                throw QueryError("unknown-column", message, help: "use ON or CROSS JOIN", at: join.right.range)
            }
            return try self.merge(common, join, right: others, &list)
        }
    }

    /// Returns the join condition for `USING`, and moves the merged columns to the front.
    private func merge(
        _ names: [Name],
        _ join: JoinSyntax,
        right: ColumnList,
        _ list: inout ColumnList
    ) throws(QueryError) -> Expression {
        var (leftColumns, rightColumns) = (list.columns, right.columns)
        var (merged, conditions) = ([ScopeColumn](), [Expression]())
        var positions: [Int] = []
        for name in names {
            let (first, second) = (
                try self.position(of: name, list, "left"), try self.position(of: name, right, "right")
            )
            guard leftColumns[first].visibility != .qualified else { throw .duplicate("column", name) }
            let (operands, range) = (
                [leftColumns[first].value, rightColumns[second].value], self.substituteRange ?? name.range
            )
            let isTime = join.isAsOf && conditions.count == names.count - 1
            let pair: [Expression] = try self.comparisonKeys(
                self.adaptingLiterals(operands),
                isOrdering: isTime,
                at: range
            )
            conditions.append(try .makeComparison(isTime ? .greaterOrEqual : .equal, pair[0], pair[1], at: range))
            var value = operands[join.kind == .right ? 1 : 0]
            if join.kind == .full {
                value = try self.choice("coalesce", operands, from: 0, at: range)
            } else if self.dialect == .postgres, let type = SQLType.common(operands[0].type, operands[1].type),
                type != value.type, type.isNumeric || type.isPointInTime, self.usesGeneration(3)
            {
                value = try self.converted(value, to: type, at: range)
            }
            merged.append(ScopeColumn(name: leftColumns[first].name, table: nil, value: value))
            positions.append(first)
            leftColumns[first].visibility = .qualified
            rightColumns[second].visibility = .qualified
        }
        if join.kind != .semi, join.kind != .anti {
            var columns = merged + leftColumns
            if join.isAsOf {
                // As in DuckDB, which defines this join, the merged columns keep their positions.
                columns = leftColumns.indices.flatMap { index -> [ScopeColumn] in
                    positions.firstIndex(of: index).map { [merged[$0], leftColumns[index]] } ?? [leftColumns[index]]
                }
            }
            list = ColumnList(columns)
            try self.append(rightColumns, to: list, at: join.right.range)
        }
        return .all(conditions)
    }

    private func position(of name: Name, _ list: ColumnList, _ side: String) throws(QueryError) -> Int {
        if let position = try list.position(of: name) { return position }
        var error = QueryError.unknown("column", name, among: list.columns.map(\.name))
        error.message = "the \(side) side of the join has no column '\(name.text)'"
        throw error
    }

    private func join(
        _ left: LogicalPlan,
        _ syntax: JoinSyntax,
        _ right: LogicalPlan,
        on condition: Expression,
        _ scope: Scope
    ) throws(QueryError) -> LogicalPlan {
        let kind: JoinKind
        switch syntax.kind {
        case .inner: return scope.filter(left.joined(.inner, right), by: condition)
        case .left: kind = .left
        case .right: kind = .right
        case .full: kind = .full
        case .semi: kind = .semi
        case .anti: kind = .anti
        }
        let attachments = scope.takeAttachments(for: [condition])
        if let (left, right) = self.distribute(attachments, left, right) {
            return left.joined(kind, right, on: condition)
        }
        // The condition needs a value that depends on both rows, so turn one side into a correlated subquery.
        if kind == .right { return right.joined(.left, left.attaching(attachments).filtered(condition)) }
        guard kind == .full else { return left.joined(kind, right.attaching(attachments).filtered(condition)) }
        let feature = "a subquery that refers to both sides in the condition of a FULL JOIN"
        throw .unsupportedSyntax(feature, "combine a LEFT JOIN and an ANTI JOIN with UNION ALL", at: syntax.right.range)
    }

    /// Attaches each auxiliary operator, such as a subquery, to the join input that it refers to.
    ///
    /// Returns nil if one refers to both inputs.
    func distribute(
        _ attachments: [Attachment],
        _ left: LogicalPlan,
        _ right: LogicalPlan
    ) -> (left: LogicalPlan, right: LogicalPlan)? {
        var (left, right) = (left, right)
        for attachment in attachments {
            let ids = attachment.referencedIDs
            // A volatile value must be computed for each pair of rows.
            if case .value(_, let value) = attachment, value.isVolatile { return nil }
            if !left.columns.contains(where: { ids.contains($0.id) }) {
                right = right.attaching([attachment])
            } else if !right.columns.contains(where: { ids.contains($0.id) }) {
                left = left.attaching([attachment])
            } else {
                return nil
            }
        }
        return (left, right)
    }
}
