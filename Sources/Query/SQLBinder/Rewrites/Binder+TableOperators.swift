internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax
internal import StreamQuery

/// An output column that a rewrite computes.
typealias NamedValue = (name: String, value: Expression)

extension Binder {
    func derivedTable(
        _ operation: TableOperatorSyntax,
        _ syntax: FromSyntax,
        at range: Range<Int>,
        outer: Scope?,
        siblings: Scope
    ) throws(QueryError) -> Relation {
        try self.descend(at: range)
        defer { self.depth -= 1 }
        let input = try self.table(syntax, outer: outer, siblings: siblings)
        let scope = self.makeScope(ColumnList(input.columns), parent: outer, clause: .from)
        let query: BoundQuery
        switch operation {
        case .sample(let sample): return Relation(plan: try self.sampled(input.plan, sample), columns: input.columns)
        case .pivot(let pivot): query = try self.pivot(input.plan, pivot, at: range, scope)
        case .unpivot(let unpivot): query = try self.unpivot(input.plan, unpivot, at: range, scope)
        case .summary: query = try self.summary(of: input.plan, at: range, scope)
        }
        return self.relation(self.withUniqueNames(query), named: nil)
    }

    /// Binds `(summarize s)` as a table with an alias if a table has that name, and otherwise returns nil.
    func tableNamedLikeKeyword(_ query: QuerySyntax) -> Relation? {
        guard case .select(let select) = query.body,
            case .derived(.summary(let keyword?), let input)? = select.from.first?.source,
            case .named(let alias) = input.source, var table = try? self.namedTable(keyword)
        else { return nil }
        for position in table.columns.indices { table.columns[position].table = alias.text }
        return table
    }

    func projection(_ plan: LogicalPlan, _ outputs: [NamedValue]) -> BoundQuery {
        BoundQuery(
            plan.projected(outputs.map { (self.makeColumn($0.name, passing: $0.value), $0.value) }),
            names: outputs.map(\.name)
        )
    }

    /// Returns a query with one row for each list of values and each input row.
    func expansion(_ plan: LogicalPlan, _ rows: [[Expression]], names: [String]) -> BoundQuery {
        let columns = zip(names, rows[0]).map { self.makeColumn($0, passing: $1) }
        return BoundQuery(LogicalPlan(.expand(rows), [plan], columns: columns), names: names)
    }

    func windowed(
        _ plan: LogicalPlan,
        _ calls: [WindowCall],
        partition: [Expression] = [],
        order: [SortKey]
    ) -> (plan: LogicalPlan, results: [Expression]) {
        let columns = calls.map(\.call).map { call in
            ["first", "last"].contains(call.function)
                ? self.makeColumn(call.function, passing: call.arguments[0]) : self.makeColumn(call.function, call.type)
        }
        let specification = WindowSpecification(partition: partition, order: order, calls: calls)
        return (LogicalPlan(.window(specification), [plan], columns: plan.columns + columns), columns.map(\.expression))
    }

    func refuseStream(_ plan: LogicalPlan, _ feature: String, _ help: String, at range: Range<Int>) throws(QueryError) {
        let isStream = plan.contains { if case .scan(let table, _) = $0 { table is any StreamTable } else { false } }
        if isStream { throw .unsupportedSyntax("\(feature) over a stream", help, at: range) }
    }

    /// Runs a query on whose result the plan depends, and returns its first column as text, without NULLs.
    func evaluate(
        _ plan: LogicalPlan,
        _ feature: String,
        _ help: String,
        at range: Range<Int>
    ) throws(QueryError) -> [String] {
        try self.refuseStream(plan, feature, help, at: range)
        try self.checkDepth(of: plan, at: range)
        let loops = sequence(first: self.commonTables) { $0?.next }.compactMap { $0?.workingTable?.id }
        guard plan.outerColumnIDs.isEmpty, !loops.contains(where: { plan.readsWorkingTable($0) }) else {
            throw .unsupportedSyntax("\(feature) in a correlated or recursive query", help, at: range)
        }
        let record = self.context.record
        if let evaluate = self.context.evaluate {
            let text = try self.converted(self.textOperand(plan.columns[0].expression), to: .text, at: range)
            let batches = try evaluate(self.projection(plan, [("value", text)]).plan)
            record.results.append(batches.flatMap { $0.columns[0].scalars }.compactMap(\.string))
        }
        guard self.evaluationCount < record.results.count else {
            throw .unsupportedSyntax("\(feature) in this job", help, at: range)
        }
        self.evaluationCount += 1
        return record.results[self.evaluationCount - 1]
    }

    // MARK: Sampling

    func sampled(_ input: LogicalPlan, _ sample: SampleSyntax?) throws(QueryError) -> LogicalPlan {
        guard let sample else { return input }
        let (range, place) = (sample.size.range, "the size of a sample")
        if sample.seed != nil || sample.method != .probability {
            try self.refuseStream(
                input,
                "a sample with a fixed size or a seed",
                "use a percentage without a seed",
                at: range
            )
        }
        var (plan, draw) = (input, try Expression.makeCall("random", [], at: self.range(of: sample.size)))
        if let seed = sample.seed {
            // Hashing the values makes the sample independent of the row order. Numbering separates equal rows.
            plan = self.numbered(input, partition: input.columns.map(\.expression), order: [])
            let arguments = [try self.constant(seed, as: .double, in: "a seed")] + plan.columns.map(\.expression)
            draw = Expression(.external(Self.seededDraw), arguments, type: .double)
        }
        if sample.method != .probability {
            let column = self.makeColumn("sample", .double)
            (plan, draw) = (plan.attaching([.value(column, draw)]), column.expression)
        }
        guard sample.method != .rows else {
            return plan.sorted(by: [SortKey(draw)]).limited(count: try self.rowCount(sample.size, clause: place))
                .selecting(input.columns)
        }
        guard case .double(let percentage) = try self.constant(sample.size, as: .double, in: place).literalValue,
            (0...100).contains(percentage)
        else { throw QueryError("invalid-argument", "the percentage of a sample must be from 0 to 100", at: range) }
        if sample.method == .exactPercentage {
            let ranked = self.windowed(
                plan,
                [WindowCall(AggregateCall("cume_dist", [], type: .double))],
                order: [SortKey(draw)]
            )
            (plan, draw) = (ranked.plan, ranked.results[0])
        }
        let comparison: Expression.Comparison = sample.method == .probability ? .less : .lessOrEqual
        return plan.filtered(
            try .makeComparison(comparison, draw, .literal(.double(percentage / 100), .double), at: nil)
        ).selecting(input.columns)
    }

    /// A hash of the arguments that is uniformly distributed from 0 to less than 1.
    private static let seededDraw = ExternalFunction("sample", isVolatile: false) {
        { batch throws(QueryError) in
            let (hashes, result) = (
                RowHashes(of: batch.columns, count: batch.count), Column(.double, count: batch.count)
            )
            defer { extendLifetime(hashes) }
            let (from, to) = (hashes.values, result.doubles)
            for row in 0..<batch.count { to[row] = Double(from[row] >> 11) * 0x1p-53 }
            return result
        }
    }

    // MARK: Summaries

    private static let summaryNames = [
        "column_name", "column_type", "min", "max", "approx_unique", "avg", "std", "q25", "q50", "q75", "count",
        "null_percentage",
    ]

    private func summary(of input: LogicalPlan, at range: Range<Int>, _ scope: Scope) throws(QueryError) -> BoundQuery {
        try self.refuseStream(input, "SUMMARIZE", "select aggregates such as min, max and count", at: range)
        var (calls, columns) = ([AggregateCall](), [PlanColumn]())
        func statistic(
            _ name: String,
            _ arguments: [Expression],
            as type: SQLType = .text,
            if applies: Bool = true
        ) throws(QueryError) -> Expression {
            guard applies, let call = try AggregateCall.make(name, arguments) else { return .literal(.null, type) }
            calls.append(call)
            columns.append(self.makeColumn(name, call.type))
            return try self.converted(columns[columns.count - 1].expression, to: type, at: nil)
        }
        let count = try statistic("count", [], as: .bigint)
        var rows: [[Expression]] = []
        for (name, value) in scope.list.values(without: []) {
            let type = value.type
            var row: [Expression] = [.literal(.text(name), .text), .literal(.text(type.description), .text)]
            for function in ["min", "max"] { row.append(try statistic(function, [value], if: type != .json)) }
            row.append(try statistic("approx_count_distinct", [value], as: .bigint))
            for function in ["avg", "stddev"] { row.append(try statistic(function, [value], if: type.isNumeric)) }
            let hasQuantiles = type.isNumeric || [.date, .time, .timestamp, .timestamptz].contains(type)
            for fraction in [0.25, 0.5, 0.75] {
                row.append(
                    try statistic("quantile_disc", [value, .literal(.double(fraction), .double)], if: hasQuantiles)
                )
            }
            let missing = Expression(.conditional, [value.isNullTest, .bigint(100), .bigint(0)], type: .bigint)
            rows.append(row + [count, try statistic("avg", [missing], as: .decimal(precision: 9, scale: 2))])
        }
        let totals = LogicalPlan(.aggregate(keys: [], calls: calls), [input], columns: columns)
        return self.expansion(totals, rows, names: Self.summaryNames)
    }
}

extension ColumnList {
    /// Returns the columns of `*` that none of the expressions reads.
    func values(without used: [Expression]) -> [NamedValue] {
        let ids = Set(used.flatMap(\.columnIDs))
        return self.columns.filter { $0.visibility == .everywhere && !$0.value.readsAny(ids) }.map {
            ($0.name, $0.value)
        }
    }
}

extension Scalar {
    var string: String? { if case .bytes(let bytes) = self { String(decoding: bytes, as: UTF8.self) } else { nil } }
}
