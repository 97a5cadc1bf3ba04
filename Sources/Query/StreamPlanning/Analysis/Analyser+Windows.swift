internal import Columns
internal import Expressions
internal import QueryPlan
internal import StreamQuery

/// The algorithm that a streaming query uses to select the top-ranked rows of each key.
struct RankMethod {
    enum Kind {
        case updating
        /// A windowed top-N, in which the partition key at this index is the window's time column.
        case window(key: Int)
        case firstRow
        /// The first row of each key by processing time.
        case firstArrival
    }

    var kind = Kind.updating
    let partition: [Expression]

    /// The ordering as written in the query, followed by the columns that break ties.
    var order: [SortKey]
    let ties: [Expression]
    var function = RankStep.Function.rowNumber
    var ranks = 1...1
    var rank: PlanColumn?

    init(partition: [Expression], order: [SortKey], tieKeyCount: Int) {
        self.partition = partition
        self.order = order.dropLast(tieKeyCount)
        self.ties = order.suffix(tieKeyCount).map(\.expression)
    }
}

extension Analyser {
    /// Returns how a timestamp expression relates to the watermark, or throws if it is not an event time.
    func eventTime(
        _ value: Expression,
        _ facts: Facts,
        for subject: String,
        _ place: Place
    ) throws(QueryError) -> TimeColumn {
        if let time = facts.time(of: value), !facts.updates { return time }
        let name = self.identifiers.text(value)
        var (reason, help) = (
            "has no watermark", "add WATERMARK FOR \(name) AS \(name) - INTERVAL '5' SECOND to its table"
        )
        if let cause = facts.cause {
            reason = "has no watermark after \(cause.subject)"
            help = "\(cause.help); for updating windows, group by time_bucket(size, \(name))"
        } else if let loss = facts.timeLoss {
            reason = "has no watermark after \(loss)"
            help = "use window_time after a window, and bound each join by the event times of both sides"
        } else if !facts.times.isEmpty || facts.computedTime != nil {
            help = "use the table's WATERMARK column, optionally plus or minus a constant interval"
        }
        throw QueryError(
            "missing-watermark",
            "\(subject) needs an event time, but '\(name)' \(reason)",
            help: help,
            at: place.range
        )
    }

    func addWindow(
        _ plan: LogicalPlan,
        _ windowing: TimeWindowing,
        to facts: inout Facts,
        _ place: Place
    ) throws(QueryError) {
        let (start, end) = (plan.addedColumns[0].id, plan.addedColumns[1].id)
        if case .fixed(let size, let slide, _) = windowing.kind {
            if !windowing.isCumulative { facts.addDependency(from: [start], to: [end]) }
            facts.addDependency(from: [end], to: [start])
            if size > slide { facts.keys = facts.keys.map { $0.union([windowing.isCumulative ? end : start]) } }
            // A column AS now() may be the constant time of its CREATE TABLE.
            if self.rules.updatesWindows, facts.updates || facts.time(of: windowing.time) == nil,
                !windowing.time.isVolatile, !self.lineage.isConstant(windowing.time)
            {
                if size == slide { facts.addDependency(from: windowing.time.columnIDs, to: [start]) }
                return
            }
        }
        let (time, group) = (try self.eventTime(windowing.time, facts, for: "a window", place), self.makeNumber())
        let delay = time.delay
        guard case .fixed(let size, let slide, let offset) = windowing.kind else {
            facts.keepTimes(of: [], after: "a session window")
            facts.times[end] = TimeColumn(group: group, shift: delay - 1, grid: .milliseconds)
            for (from, to) in [(start, end), (end, start)] where windowing.partition.allSatisfy({ $0.columnID != nil })
            {
                facts.addDependency(from: Set(windowing.partition.compactMap(\.columnID) + [from]), to: [to])
            }
            return
        }
        if let spread = LocalWindows(windowing, lag: .interval(0))?.end.zoneSpreadMicroseconds {
            facts.times[end] = TimeColumn(group: group, shift: delay - 1_000, grid: .milliseconds)
            guard !windowing.isCumulative else { return }
            // Local windows vary in length, so a start is complete only after the longest possible window.
            facts.times[start] = TimeColumn(
                group: self.makeNumber(),
                shift: size + spread + delay - 1_000,
                grid: .milliseconds
            )
            return
        }
        let grid = TimeColumn.Grid(period: slide, phase: (offset + size + delay).modulo(slide))
        if !windowing.isCumulative {
            facts.times[start] = TimeColumn(group: group, shift: size + delay - 1_000, grid: grid)
        }
        facts.times[end] = TimeColumn(group: group, shift: delay - 1_000, grid: grid)
    }

    /// Returns the index of the expression that is a window's time column.
    ///
    /// If there are several, the most recent window is chosen.
    private func window(among values: [Expression], _ facts: Facts) -> (key: Int, time: TimeColumn)? {
        guard !facts.updates else { return nil }
        let windows = values.indices.compactMap { key in facts.time(of: values[key]).map { (key: key, time: $0) } }
        return windows.filter { $0.time.grid != nil && !$0.time.isNullable }
            .min { abs($0.time.shift) < abs($1.time.shift) }
    }

    // MARK: Aggregates

    func aggregate(
        _ plan: LogicalPlan,
        _ keys: [Expression],
        _ calls: [AggregateCall],
        over input: Node,
        _ place: Place
    ) throws(QueryError) -> Node {
        let window = self.window(among: keys, input.facts)
        if window != nil, calls.contains(where: \.isDistinct) {
            return try self.chain(plan.withoutDistinctCalls(self.identifiers), over: input, place)
        }
        let subject = keys.isEmpty ? "an aggregate over all rows" : "GROUP BY \(self.text(keys))"
        var facts = Facts.derived(from: [input.facts], by: subject)
        facts.addDependencies(of: input.facts)
        for key in input.facts.keys where self.rules.keepsDependencies {
            facts.addDependency(from: key, to: input.plan.columnIDs)
        }
        for (column, key) in zip(plan.columns, keys) { facts.define(column, as: key, over: input.facts) }
        facts.keys = [Set(plan.columns.prefix(keys.count).map(\.id))]
        // The spelling of a group of `citext` determines its key.
        for (column, call) in zip(plan.columns.dropFirst(keys.count), calls)
        where call.function == "min" && call.filter == nil {
            let text: Expression = call.arguments[0]
            guard text.kind == .call("||"), text.arguments.dropFirst().map(\.stringValue) == [""],
                let key = keys.firstIndex(where: { $0.kind == .call("lower") && $0.arguments == [text.arguments[0]] })
            else { continue }
            facts.addDependency(from: [column.id], to: [plan.columns[key].id])
        }
        if let (key, time) = window {
            facts.keepTimes(of: [time.group], after: subject)
            return Node(plan, [input], place, .windowAggregate(key: key), facts)
        }
        // The original form of a nested key is taken from the first row, so it never changes.
        let isDistinct = calls.allSatisfy { call in
            guard call.function == "any_value", call.filter == nil, call.order.isEmpty else { return false }
            return call.arguments[0].equalityKey != call.arguments[0] && keys.contains(call.arguments[0].equalityKey)
        }
        if isDistinct, !keys.isEmpty, !facts.updates { return Node(plan, [input], place, .distinct, facts) }
        facts.times = [:]
        let help =
            "group by window_start and window_end of tumble, hop or session, so that each result is emitted only once"
        facts.cause = facts.cause ?? Facts.Cause(subject: subject, help: help, range: place.range)
        return Node(plan, [input], place, .plain, facts)
    }

    /// Analyses unary operators whose input has already been analysed.
    private func chain(_ plan: LogicalPlan, over input: Node, _ place: Place) throws(QueryError) -> Node {
        let isLowest = plan.input.columns == input.plan.columns
        return try self.unary(plan, over: isLowest ? input : self.chain(plan.input, over: input, place), place)
    }

    func text(_ values: [Expression], separator: String = ", ") -> String {
        let shown = values.prefix(Self.listedLimit).map { value in
            let text = self.identifiers.text(value)
            return value.kind == .or && values.count > 1 ? "(\(text))" : text
        }
        return (shown + (values.count > shown.count ? ["…"] : [])).joined(separator: separator)
    }

    private static let listedLimit = 12

    // MARK: Ranks

    private static let rankFunctions: [String: RankStep.Function] = [
        "row_number": .rowNumber, "rank": .rank, "dense_rank": .denseRank,
    ]

    /// The largest supported rank.
    ///
    /// A limit above this value has no effect.
    private static let rankLimit = 1 << 40

    /// Returns a top-N node if the filter puts an upper bound on a rank computed by its input, or nil otherwise.
    func topN(_ plan: LogicalPlan, _ condition: Expression, _ outer: Place) throws(QueryError) -> Node? {
        let window = plan.input
        guard case .window(let specification) = window.operation, specification.calls.count == 1,
            let function = Self.rankFunctions[specification.calls[0].call.function]
        else { return nil }
        let rank = window.addedColumns[0]
        var (lowest, highest, rest) = (1, Int.max, [Expression]())
        for conjunct in condition.conjuncts {
            if conjunct.kind == .inList, conjunct.arguments[0] == rank.expression {
                let listed = conjunct.arguments.compactMap {
                    if case .int64(let value) = $0.literalValue { Int(value) } else { nil }
                }
                highest = min(highest, listed.max() ?? 0, Self.rankLimit)
            }
            guard let (column, comparison, value) = conjunct.columnComparison, column == rank.id,
                case .int64(let written) = value, comparison != .notEqual
            else {
                rest.append(conjunct)
                continue
            }
            let bound = min(max(Int(written), -1), Self.rankLimit)
            if comparison != .less, comparison != .lessOrEqual {
                lowest = max(lowest, comparison == .greater ? bound + 1 : bound)
            }
            if comparison != .greater, comparison != .greaterOrEqual {
                highest = min(highest, comparison == .less ? bound - 1 : bound)
            }
        }
        guard highest != .max else { return nil }
        var method = RankMethod(
            partition: specification.partition,
            order: specification.order,
            tieKeyCount: window.tieKeyCount
        )
        (method.function, method.rank) = (function, rank)
        if lowest <= highest { method.ranks = lowest...highest } else { rest = [.never] }
        let place = outer.refined(by: window)
        let node = try self.rank(window, over: self.analyse(window.input, place), method, place)
        return rest.isEmpty ? node : try self.unary(window.filtered(.all(rest)), over: node, outer)
    }

    func limit(_ plan: LogicalPlan, count: Int?, offset: Int, _ place: Place) throws(QueryError) -> Node {
        guard let count else {
            let message = "a stream cannot skip rows with OFFSET unless it also has a LIMIT"
            throw QueryError("unbounded-sort", message, help: "add LIMIT", at: place.range)
        }
        var (source, method) = (plan.input, RankMethod(partition: [], order: [], tieKeyCount: 0))
        if case .sort(let keys) = source.operation {
            (source, method) = (source.input, RankMethod(partition: [], order: keys, tieKeyCount: source.tieKeyCount))
        }
        let input = try self.analyse(source, place)
        guard count > 0 else { return try self.unary(source.filtered(.never), over: input, place) }
        method.ranks = (offset + 1)...(offset + count)
        return try self.rank(plan, over: input, method, place)
    }

    private func rank(
        _ plan: LogicalPlan,
        over input: Node,
        _ written: RankMethod,
        _ place: Place
    ) throws(QueryError) -> Node {
        var (method, input) = (written, input)
        let isFirst =
            method.function == .rowNumber && method.ranks == 1...1 && method.order.count == 1 && !input.facts.updates
            && !method.order[0].isDescending
        let isByArrival =
            isFirst && input.facts.isClock(method.order[0].expression)
            && self.window(among: method.partition, input.facts) == nil
        if !isByArrival { self.addClocks(in: &method.order, keys: method.partition, to: &input, place) }
        var facts = input.facts
        let subject =
            method.rank == nil
            ? "LIMIT" : "a top-N filter" + (method.partition.isEmpty ? "" : " by \(self.text(method.partition))")
        self.lineage.record(plan)
        if let (key, time) = self.window(among: method.partition, facts) {
            method.kind = .window(key: key)
            facts.keepTimes(of: [time.group], after: subject)
        } else if isByArrival {
            method.kind = .firstArrival
        } else if isFirst, let time = facts.time(of: method.order[0].expression), !time.isNullable {
            method.kind = .firstRow
            facts.keepTimes(of: [time.group], after: subject)
        } else {
            facts.keepTimes(of: [], after: subject)
            let help = "partition the rank by window_end, or keep the first row by ascending event time"
            facts.cause = facts.cause ?? Facts.Cause(subject: subject, help: help, range: place.range)
        }
        if method.function == .rowNumber, !method.partition.contains(where: \.isVolatile) {
            var key: Set<Int> = []
            for value in method.partition {
                // A computed key is functionally dependent on the columns that it reads, and on any column with the
                // same expression.
                let column = value.columnID == nil ? self.identifiers.makeColumn(for: value) : nil
                if let column { facts.define(column, as: value, over: input.facts) }
                key.insert(value.columnID ?? column?.id ?? 0)
            }
            if method.ranks.count > 1 { key.insert(method.rank?.id ?? self.makeNumber()) }
            facts.keys = [key] + facts.keys.prefix(Facts.keyLimit)
        }
        return Node(plan, [input], place, .rank(method), facts)
    }

    // MARK: Window functions

    func addOver(
        _ plan: LogicalPlan,
        _ specification: WindowSpecification,
        to facts: inout Facts,
        _ place: Place
    ) throws(QueryError) {
        func refusal(_ message: String, _ help: String) -> QueryError {
            QueryError("unsupported", message, help: help, at: place.range)
        }
        let order = specification.order.dropLast(plan.tieKeyCount)
        let isRank = specification.calls.contains { Self.rankFunctions[$0.call.function] != nil }
        guard order.count == 1, !order[0].isDescending, !isRank || facts.time(of: order[0].expression) != nil else {
            guard isRank else {
                throw refusal(
                    "a window function in a stream must be ordered only by event time, in ascending order",
                    "write OVER (PARTITION BY … ORDER BY time), or join the rows with an aggregate"
                )
            }
            throw refusal(
                "a stream cannot number all of its rows, which is required for a rank without a limit, INTERSECT ALL "
                    + "and EXCEPT ALL",
                "limit the rank, as in QUALIFY row_number() OVER (…) <= 10, and compute other window functions afterwards"
            )
        }
        let time = try self.eventTime(order[0].expression, facts, for: "a window function", place)
        guard !time.isNullable else { throw Self.nullableTime(of: "a window function", at: place.range) }
        for case .value(let bound) in specification.calls.flatMap({ [$0.start, $0.end] })
        where bound.zonedFunctionName != nil {
            throw refusal(
                "a frame in a stream cannot be measured in local days or months",
                "use hours, as in INTERVAL '24' HOUR"
            )
        }
        for call in specification.calls where Self.readsLaterRows(call, order: order[0].expression) {
            throw refusal(
                "\(call.call.function) in a stream cannot read rows that follow the current one",
                "end the frame at CURRENT ROW, use lag, or use an interval join"
            )
        }
        facts.keepTimes(of: [time.group], after: "a window function")
    }

    private static func readsLaterRows(_ call: WindowCall, order: Expression) -> Bool {
        switch call.call.function {
        case "lead", "ntile", "percent_rank", "cume_dist": return true
        case "row_number", "rank", "dense_rank": return false
        case "lag":
            guard call.call.arguments.count > 1 else { return false }
            if case .int64(0...) = call.call.arguments[1].literalValue { return false }
            return true
        default:
            return switch call.end {
            case .unbounded: true
            case .currentRow: false
            case .offset(let count): count > 0
            case .value(let value): value.kind != .arithmetic(.subtract)
            }
        }
    }
}

extension TimeColumn {
    /// The event-time offset in microseconds, rounded up to a whole number of milliseconds.
    var delay: Int64 { self.shift + (-self.shift).modulo(1_000) }
}

extension Int64 {
    /// Returns the non-negative remainder of a division.
    func modulo(_ divisor: Int64) -> Int64 { (self % divisor + divisor) % divisor }
}
