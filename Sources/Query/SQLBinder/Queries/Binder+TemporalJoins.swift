internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax
internal import StreamQuery

/// All versions of the rows of a table or view, each with the period in which it is valid.
private struct Versions {
    var plan: LogicalPlan
    let start: PlanColumn
    let end: PlanColumn

    /// The columns that hold the row number of a view, or nil once a filter has selected the first row.
    var ranks: Set<Int>?
}

extension Binder {
    /// Applies `FOR SYSTEM_TIME AS OF` to a table.
    ///
    /// A lookup table is unchanged. A versioned table becomes a correlated subquery that selects the valid versions.
    func snapshot(
        of relation: Relation,
        at syntax: ExpressionSyntax,
        _ table: FromSyntax,
        siblings: Scope
    ) throws(QueryError) -> LogicalPlan {
        func bind(_ list: ColumnList, parent: Scope? = nil) throws(QueryError) -> Expression {
            let scope = self.makeScope(list, parent: parent, clause: .from)
            return try self.timestamp(self.clauseExpression(syntax, scope), "the time of AS OF", at: syntax.range)
        }
        var (time, isOwn) = (Expression.never, false)
        do { time = try bind(siblings.list) } catch {
            var columns = relation.columns
            for index in columns.indices { columns[index].table = table.alias?.text ?? columns[index].table }
            guard let own = try? bind(ColumnList(columns)) else { throw error }
            (time, isOwn) = (own, true)
        }
        let help = "use the event time of the other table, as in AS OF orders.ts"
        guard time.readsColumns || time.isVolatile else {
            throw .unsupportedSyntax("FOR SYSTEM_TIME AS OF a fixed time", help, at: syntax.range)
        }
        let tables = relation.plan.tables
        let isChanging = tables.contains {
            ($0 as? any StreamTable).map { !$0.streaming.isBounded || $0.streaming.watermark != nil } ?? false
        }
        guard tables.contains(where: { self.declaration(of: $0)?.watermark != nil }),
            let versions = try self.versions(of: relation.plan, time.type), versions.ranks == nil
        else {
            guard isChanging else {
                for table in tables where self.history(of: table) != nil { self.refuseMissingVersions(of: table) }
                if tables.contains(where: \.isDatabase) { self.context.identifiers.followsDatabases = true }
                return relation.plan
            }
            throw QueryError(
                "unsupported",
                "a temporal join needs a versioned table or a lookup table",
                help: "declare a PRIMARY KEY and a WATERMARK, or use a view with QUALIFY row_number() OVER (PARTITION "
                    + "BY key ORDER BY ts DESC) = 1; a lookup table is bounded and has no watermark",
                at: table.range
            )
        }
        let visible = Set(siblings.list.columns.flatMap(\.value.columnIDs))
        guard !isOwn, !time.isVolatile, time.readsOnly(visible) else {
            throw .unsupportedSyntax("a temporal join with a versioned table as of this time", help, at: syntax.range)
        }
        // Binding through the parent scope records that the join is lateral.
        time = try bind(ColumnList(), parent: siblings)
        self.context.identifiers.hasVersions = true
        let warnings = self.context.identifiers.nullTimes
        let start = warnings.watching(
            versions.start.expression,
            warning: "a temporal join ignores versions whose time is NULL"
        )
        time = warnings.watching(time, warning: "a temporal join finds no version for rows whose time is NULL")
        let hasStarted = Expression(.compare(.lessOrEqual), [start, time], type: .boolean)
        return versions.plan.filtered(.all([hasStarted, .less(time, versions.end.expression)]))
            .selecting(relation.plan.columns)
    }

    func declaration(of table: any Table) -> TableReference? {
        self.context.identifiers.identity(of: table) as? TableReference
    }

    /// Returns the versions of a plan that only filters and projects a keyed table or the latest row of each key.
    private func versions(of plan: LogicalPlan, _ type: SQLType) throws(QueryError) -> Versions? {
        switch plan.operation {
        case .scan(let table, _):
            guard let declared = self.declaration(of: table), let watermark = declared.watermark,
                !declared.primaryKey.isEmpty
            else { return nil }
            let columns = plan.columns.map(\.expression)
            let time = watermark.expression?.replacingColumns { id, _ in columns[id] } ?? columns[watermark.field]
            if let history = self.history(of: table) { return try self.versions(in: history, plan.columns, time, type) }
            if self.context.resolver.lacksHistory(declared) { self.refuseMissingVersions(of: table) }
            let keys = declared.primaryKey.map { columns[$0] }
            return try self.periods(of: plan, .table, keys: keys, order: [SortKey(time)], type)
        case .window(let window):
            guard window.calls.map(\.call.function) == ["row_number"], let first = window.order.first,
                first.isDescending, [.timestamp, .timestamptz].contains(first.expression.type)
            else { return nil }
            for table in plan.tables where self.history(of: table) != nil {
                self.refuseMissingVersions(of: table)
            }
            var versions = try self.periods(of: plan.input, .view, keys: window.partition, order: window.order, type)
            versions.plan = versions.plan.adding(plan.addedColumns[0], .literal(.int64(1), .bigint))
            versions.ranks = [plan.addedColumns[0].id]
            return versions
        case .shared(let shared):
            let copy = shared.plan.copy(self.context.identifiers)
            return try self.versions(
                of: copy.projected(zip(plan.columns, copy.columns).map { ($0, $1.expression) }),
                type
            )
        case .project(let values):
            guard var versions = try self.versions(of: plan.input, type) else { return nil }
            let outputs = zip(plan.columns, values).map { (column: $0, value: $1) }
            versions.plan = versions.plan.projected(
                outputs + [versions.start, versions.end].map { ($0, $0.expression) }
            )
            versions.ranks = versions.ranks.map { ranks in
                Set(outputs.filter { $0.value.columnID.map(ranks.contains) ?? false }.map(\.column.id))
            }
            return versions
        case .filter(let condition):
            guard var versions = try self.versions(of: plan.input, type) else { return nil }
            for (column, comparison, value) in condition.folded().conjuncts.compactMap(\.columnComparison)
            where versions.ranks?.contains(column) == true && [.equal, .lessOrEqual, .less].contains(comparison) {
                if value == .int64(comparison == .less ? 2 : 1) { versions.ranks = nil }
            }
            versions.plan = versions.plan.filtered(condition)
            return versions
        default: return nil
        }
    }

    /// Returns the versions of a table whose own scan has only the last row of each key.
    private func history(of table: any Table) -> (any Table)? {
        table is any StreamTable && !self.context.resolver.isBatch ? nil : (table as? any VersionedTable)?.versions
    }

    private func versions(
        in history: any Table,
        _ columns: [PlanColumn],
        _ time: Expression,
        _ type: SQLType
    ) throws(QueryError) -> Versions {
        let (start, end) = (self.makeColumn("valid_from", type), self.makeColumn("valid_to", type))
        let stored = self.makeColumn("replaced_at", time.type)
        let ends = [try self.converted(stored.expression, to: type, at: nil), .literal(Self.endOfTime, type)]
        let plan = LogicalPlan(.scan(history, fields: Array(history.fields.indices)), columns: columns + [stored])
            .adding(start, try self.converted(time, to: type, at: nil))
            .adding(end, Expression(.coalesce, ends, type: type))
        return Versions(plan: plan, start: start, end: end)
    }

    private func refuseMissingVersions(of table: any Table) {
        let name = self.declaration(of: table)?.tableName ?? table.summary
        let message = "the temporal join sees only the current rows of '\(name)', so earlier times find no version"
        let help: String = "join the table itself in a stream, or remove FOR SYSTEM_TIME AS OF to use its current rows"
        self.doubt(QueryError("missing-versions", message, help: help))
    }

    private static let endOfTime = Scalar.int64(1 << 62)

    /// Adds the period of each row, which ends at the time of the next row of its key.
    ///
    /// The window also keeps filters from removing versions, which would extend the periods of earlier ones.
    private func periods(
        of rows: LogicalPlan,
        _ versioning: Versioning,
        keys: [Expression],
        order: [SortKey],
        _ type: SQLType
    ) throws(QueryError) -> Versions {
        let (start, end) = (self.makeColumn("valid_from", type), self.makeColumn("valid_to", type))
        let input = rows.adding(start, try self.converted(order[0].expression, to: type, at: nil))
        let arguments: [Expression] = [start.expression, .literal(.int64(1), .bigint), .literal(Self.endOfTime, type)]
        let window = WindowSpecification(
            partition: keys,
            order: [SortKey(start.expression, isDescending: true, areNullsFirst: false)] + order.dropFirst(),
            calls: [WindowCall(AggregateCall("lag", arguments, type: type))]
        )
        var plan = LogicalPlan(.window(window), [input], columns: input.columns + [end])
        plan.versioning = versioning
        return Versions(plan: plan, start: start, end: end)
    }
}

extension LogicalPlan {
    fileprivate func adding(_ column: PlanColumn, _ value: Expression) -> LogicalPlan {
        self.projected(self.columns.map { ($0, $0.expression) } + [(column, value)])
    }
}
