internal import Engine
internal import Columns
internal import Expressions
internal import FluentSyntax
internal import JobPlan
internal import QueryPlan

extension DataflowLowering {
    private typealias Term = Expressions.Expression

    // MARK: Joins

    /// Returns the records of a join, followed in a stream by a column for the event time of each side.
    func join(_ join: DataflowDefinition.Join, _ first: Records, _ second: Records) throws(QueryError) -> Records {
        let name = join.kind.rawValue
        let isFilter = join.kind == .semi || join.kind == .anti
        let place = self.environment.program.position(of: join.range.start)
        let check = JoinKeyCheck(join: "the \(name) at \(place)", warnings: self.environment.limits.warnings)
        let keys = [(join.leftKeys, false), (join.rightKeys, true)].map { values, isRight in
            values.enumerated().map { element, value in
                var output = RecordOutput(value, .matchedKey, for: name)
                output.joinKey = check.map { ($0, element, isRight) }
                return output
            }
        }
        let left = try self.plan(first, keys[0] + [self.whole(first)])
        let right = try self.plan(second, keys[1] + (isFilter ? [] : [self.whole(second)]))
        var conditions = keys[0].indices.map { index in
            Term(.compare(.equal), [left.columns[index].expression, right.columns[index].expression], type: .boolean)
        }
        if let interval = join.interval, let earlier = left.columns.last, let later = right.columns.last {
            let bounds = [interval.lowerBound, interval.upperBound].map { earlier.expression.shifted(by: $0 * 1_000) }
            conditions.append(Term(.compare(.greaterOrEqual), [later.expression, bounds[0]], type: .boolean))
            conditions.append(Term(.compare(.lessOrEqual), [later.expression, bounds[1]], type: .boolean))
        }
        let kind: JoinKind =
            switch join.kind {
            case .inner: .inner
            case .left: .left
            case .right: .right
            case .full: .full
            case .semi: .semi
            case .anti: .anti
            }
        let joined = left.joined(kind, right, on: .all(conditions))
        let position = keys[0].count
        guard !isFilter else { return Records(joined.selecting(Array(left.columns[position...])), at: join.range) }
        let times = left.columns.dropFirst(position + 1) + right.columns.dropFirst(position + 1)
        let pairs = joined.selecting([left.columns[position], right.columns[position]] + times)
        return Records(.rows(pairs, .pair(join.combiner(parameters: self.environment.parameters))), at: join.range)
    }

    // MARK: Ordering

    /// Returns a plan with the group keys first and the records last, and sort keys that give its rows a total order.
    func ordered(
        _ records: Records,
        by keys: [DataflowDefinition.SortKey],
        per groups: [RecordValue] = [],
        isRanking: Bool
    ) throws(QueryError) -> (plan: Plan, order: [SortKey]) {
        let values = keys.map(\.value) + [.whole(at: records.range)]
        var outputs: [RecordOutput] = groups.map { RecordOutput($0, .key, for: ":per") }
        outputs += values.map { RecordOutput($0, .order, for: isRanking ? "top" : "sort") }
        if isRanking, !keys.isEmpty { outputs[groups.count].texts = ComparedTexts() }
        let plan = try self.plan(records, outputs + [self.whole(records)])
        let order = zip(plan.columns.dropFirst(groups.count), keys.map(\.isDescending) + [false, false])
        return (plan, order.map { SortKey($0.expression, isDescending: $1) })
    }

    func sort(
        _ records: Records,
        by keys: [DataflowDefinition.SortKey],
        count: Int?,
        at range: SourceRange
    ) throws(QueryError) -> Records {
        let (plan, order) = try self.ordered(records, by: keys, isRanking: count != nil)
        let sorted = plan.sorted(by: order)
        return Records(
            (count == nil ? sorted : sorted.limited(count: count)).selecting(plan.columns.suffix(1)),
            at: range
        )
    }

    func top(_ top: DataflowDefinition.Top, of records: Records, at range: SourceRange) throws(QueryError) -> Records {
        guard let groups = top.per?.values, !groups.isEmpty else {
            return try self.sort(records, by: top.order, count: top.count, at: range)
        }
        let (plan, order) = try self.ordered(records, by: top.order, per: groups, isRanking: true)
        let ranked = self.first(top.count, of: plan, by: order, keyCount: groups.count)
        return Records(ranked.selecting(plan.columns.suffix(1)), at: range)
    }

    /// Returns the first `count` rows of each group in the given order, grouping by the first `keyCount` columns.
    func first(_ count: Int, of plan: Plan, by order: [SortKey], keyCount: Int) -> Plan {
        let rank = self.identifiers.makeColumn("rank", .bigint)
        let window = Expressions.WindowSpecification(
            partition: plan.columns.prefix(keyCount).map(\.expression),
            order: order,
            calls: [WindowCall(Expressions.AggregateCall("row_number", [], type: .bigint))]
        )
        let limit = Term.literal(.int64(Int64(count)), .bigint)
        return Plan(.window(window), [plan], columns: plan.columns + [rank])
            .filtered(Term(.compare(.lessOrEqual), [rank.expression, limit], type: .boolean))
    }

    // MARK: Grouping

    func distinct(
        _ records: Records,
        by key: DataflowDefinition.Key?,
        at range: SourceRange
    ) throws(QueryError) -> Records {
        let whole = RecordValue.whole(at: records.range)
        // An aggregate without grouping keys produces a row even for empty input.
        guard key?.values.isEmpty != true else { return try self.sort(records, by: [], count: 1, at: range) }
        let keys = (key?.values ?? [whole]).map { RecordOutput($0, .key, for: "distinct") }
        let plan = try self.plan(records, keys + [RecordOutput(whole, key == nil ? .value : .ranked, for: "distinct")])
        let smallest = try Self.call("min", [plan.columns[keys.count].expression])
        let groups = self.aggregate(plan, keyCount: keys.count, [("record", smallest)])
        return Records(
            .rows(groups.selecting(groups.columns.suffix(1)), .single(key == nil ? .value : .ranked)),
            at: range
        )
    }

    func group(
        _ records: Records,
        by segment: DataflowDefinition.Segment,
        isStream: Bool = false,
        at range: SourceRange
    ) throws(QueryError) -> Records {
        let keys = segment.keys.map { RecordOutput($0, .key, for: "group-by") }
        let methods = try segment.aggregates.map { aggregate throws(QueryError) in
            try GroupMethod(aggregate, isStream: isStream)
        }
        let plan = try self.plan(records, keys + methods.compactMap(\.output))
        var calls: [(String, Expressions.AggregateCall)] = []
        var position = keys.count
        for method in methods {
            var inputs = plan.columns[position...].prefix(method.output?.fields.count ?? 0).map(\.expression)
            position += inputs.count
            let widths: Term? = method.output?.hasWidths == true ? inputs.removeLast() : nil
            for function in method.functions {
                let separator = function == "string_agg" ? [Term.literal(.bytes([]), .bytea)] : []
                for arguments in inputs.isEmpty ? [[]] : inputs.map({ [$0] + separator }) {
                    var call = try Self.call(function, arguments)
                    call.isDistinct = method.isDistinct
                    calls.append((method.name, call))
                }
            }
            if let widths { calls.append((method.name, try Self.call("bit_or", [widths]))) }
        }
        let fields = keys.map { ($0.value.name, ValueDecoding.value) } + methods.map { ($0.name, $0.decoding) }
        return Records(.rows(self.aggregate(plan, keyCount: keys.count, calls), .fields(fields)), at: range)
    }

    /// Returns a plan with a single row that contains every distinct list of field names among the records.
    func fieldNames(of records: Records) throws(QueryError) -> Plan {
        let names = try self.plan(records, [RecordOutput(.whole(at: records.range), .fieldNames, for: "a CSV sink")])
        let lists = self.aggregate(names, keyCount: 1, [])
        let all = try Self.call("string_agg", [lists.columns[0].expression, .literal(.bytes([]), .bytea)])
        return self.aggregate(lists, keyCount: 0, [("field names", all)])
    }

    private static func call(_ name: String, _ arguments: [Term]) throws(QueryError) -> Expressions.AggregateCall {
        guard let call = try Expressions.AggregateCall.make(name, arguments) else {
            preconditionFailure("\(name) is an aggregate function")
        }
        return call
    }

    /// Groups a plan's rows by its first `keyCount` columns.
    func aggregate(_ plan: Plan, keyCount: Int, _ calls: [(String, Expressions.AggregateCall)]) -> Plan {
        let keys = Array(plan.columns.prefix(keyCount))
        let columns = self.copies(keys) + calls.map { self.identifiers.makeColumn($0, $1.type) }
        return Plan(.aggregate(keys: keys.map(\.expression), calls: calls.map(\.1)), [plan], columns: columns)
    }
}

/// The SQL aggregate functions that implement one `group-by` aggregate.
private struct GroupMethod {
    let name: String
    private(set) var output: RecordOutput?

    /// The aggregate functions, each of which is applied to every column of the output.
    let functions: [String]
    let isDistinct: Bool
    private(set) var decoding: ValueDecoding

    init(_ aggregate: DataflowDefinition.Segment.Aggregate, isStream: Bool) throws(QueryError) {
        let (function, count) = (aggregate.function, ValueDecoding.sql(.bigint))
        let method: (operation: String, encoding: RecordOutput.Encoding, functions: [String], decoding: ValueDecoding)
        switch function {
        case .count: method = ("count", .presence(isCondition: aggregate.input?.isField == false), ["count"], count)
        case .countDistinct: method = ("count-distinct", .optionalKey, ["count"], count)
        case .countDistinctApproximate:
            method = ("count-distinct-approx", .optionalKey, ["approx_count_distinct"], count)
        case .sum: method = ("sum", .number, ["sum"], .sum)
        case .mean: method = ("mean", .number, ["sum", "count"], .mean)
        case .min: method = ("min", .extreme(isMinimum: true), ["min"], .ranked)
        case .max: method = ("max", .extreme(isMinimum: false), ["max"], .ranked)
        case .collect: method = ("collect", .element, ["string_agg"], .elements(function))
        case .top: method = ("top", .element, ["string_agg"], .elements(function))
        case .quantile: method = ("quantile", .element, ["string_agg"], .elements(function))
        case .leading: preconditionFailure("only the top step of a stream can create this aggregate")
        case .accumulate: preconditionFailure("the checker accepts this aggregate only in a window")
        case .first, .last:
            throw QueryError(
                "unsupported",
                "the aggregate \(function == .first ? "first" : "last") needs a window, because only a window "
                    + "orders records by event time",
                help: "use min or max, or the step (top 1 :by :time :per KEY)",
                in: aggregate.range
            )
        }
        self.name = aggregate.name
        self.output = aggregate.input.map { RecordOutput($0, method.encoding, for: method.operation) }
        self.functions = method.functions
        self.isDistinct = function == .countDistinct
        self.decoding = method.decoding
        guard case .extreme = method.encoding else { return }
        // The stored state of a stream has no column for the lengths, so its input is checked instead.
        if isStream {
            self.output?.texts = ComparedTexts()
        } else {
            self.output?.hasWidths = true
            self.decoding = .extreme(method.operation)
        }
    }
}
