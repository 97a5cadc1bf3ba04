internal import Columns
internal import Expressions
internal import QueryPlan
internal import StreamQuery

/// The view or sink that an operator belongs to, and the operator's position in the SQL text.
struct Place {
    var scope: String
    var range: Range<Int>?

    func refined(by plan: LogicalPlan) -> Place {
        Place(scope: plan.view ?? self.scope, range: plan.range ?? self.range)
    }
}

/// A logical operator together with the streaming algorithm that was chosen for it.
final class Node {
    enum Method {
        /// The default implementation of the logical operator.
        case plain
        case source(any StreamTable, fields: [Int], isVersioned: Bool)
        /// Rows that a batch query computes before the stream starts.
        case constant
        case shared(Int)
        /// Deduplication that emits the first row of each key as soon as it arrives.
        case distinct
        /// A window aggregation, in which the grouping key at this index is the window's time column.
        case windowAggregate(key: Int)
        case join(JoinMethod)
        case rank(RankMethod)
        case recomputedWindow(WindowSpecification)
        case temporalJoin(TemporalMethod)
        case clock(ClockMethod)
        case lifespan(LifespanMethod)
    }

    let plan: LogicalPlan
    let inputs: [Node]
    let place: Place
    let method: Method
    let facts: Facts

    init(_ plan: LogicalPlan, _ inputs: [Node], _ place: Place, _ method: Method = .plain, _ facts: Facts) {
        self.plan = plan
        self.inputs = inputs
        self.place = place
        self.method = method
        self.facts = facts
    }

    var input: Node { self.inputs[0] }
}

/// The pass that chooses a streaming operator for each logical one, and rejects queries that cannot run as streams.
final class Analyser {
    let identifiers: PlanIdentifiers
    let rewritten: RewrittenStream
    let lineage: Lineage
    private(set) var definitions: [Int: Node] = [:]
    private var staticPlans: [Int: Bool] = [:]
    private var lastNumber = 0

    /// The rules that apply only to queries that cannot be planned without them.
    struct Rules {
        /// The streaming forms of batch tables, or nil if a table without a watermark removes that of a union.
        var backfills: [ObjectIdentifier: any StreamTable]?

        /// Whether a fixed window accepts any timestamp, in which case it never closes.
        var updatesWindows = false

        /// Whether the primary keys of bounded tables are taken to be unique.
        var usesLookupKeys = false

        /// Whether the columns that a key or a left join determines are still known to depend on it after grouping.
        var keepsDependencies = false

        /// Whether the partitions of a window function are recomputed if event time does not order it.
        var recomputesWindows = false

        /// Whether a comparison with the processing time is updated as that time passes.
        var followsClock = false

        /// Whether that also applies to differences of times, and to comparisons outside the terms of a filter.
        var flagsTimes: Bool = false
    }

    let rules: Rules

    /// The batch queries that verify those primary keys.
    var keyChecks: [(table: ObjectIdentifier, plan: LogicalPlan)] = []

    /// The comparisons with the processing time that a stage updates.
    var followedComparisons: Set<Expression> = []

    init(_ rewritten: RewrittenStream, identifiers: PlanIdentifiers, rules: Rules) {
        self.lineage = Lineage(lookupNames: identifiers.lookupNames)
        self.rules = rules
        self.rewritten = rewritten
        self.identifiers = identifiers
    }

    /// Allocates an ID for a group of equal event-time columns or for a hidden column.
    ///
    /// It is distinct from all column IDs.
    func makeNumber() -> Int {
        self.lastNumber -= 1
        return self.lastNumber
    }

    func analyse(_ plan: LogicalPlan, _ outer: Place) throws(QueryError) -> Node {
        let place = outer.refined(by: plan)
        guard plan.expressions.contains(where: { $0.contains(where: \.isWatermark) }) else {
            return try self.choose(plan, place)
        }
        let node = try self.choose(plan, place)
        switch (plan.operation, node.method) {
        case (.filter, .plain), (.project, .plain), (.extend, .plain):
            let isWrong = { (value: Expression) in
                value.isWatermark && node.input.facts.time(of: value.arguments[0])?.shift != 0
            }
            guard plan.expressions.contains(where: { $0.contains(where: isWrong) }) else { return node }
            let message = "the argument of current_watermark has no watermark"
            throw QueryError("missing-watermark", message, help: "pass the table's WATERMARK column", at: place.range)
        default:
            let message = "current_watermark is allowed only in WHERE and in the select list"
            throw QueryError("unsupported", message, help: "compute it in a subquery", at: place.range)
        }
    }

    private func choose(_ plan: LogicalPlan, _ place: Place) throws(QueryError) -> Node {
        if self.rules.followsClock, let node = try self.lifespans(plan, place) { return node }
        if self.rules.flagsTimes, let node = try self.timedFlags(plan, place) { return node }
        switch plan.operation {
        case .scan(let table as any StreamTable, let fields): return self.source(plan, table, fields, place)
        case .scan(let table, let fields):
            guard let stream = self.rules.backfills?[ObjectIdentifier(table)] else { return self.constant(plan, place) }
            return self.source(plan, stream, fields, place)
        case .values: return self.constant(plan, place)
        case .recursion(let recursion):
            if self.isStatic(plan) { return self.constant(plan, place) }
            let help = "recurse over files or in-memory tables, and join the stream with the result"
            throw QueryError("unsupported", "WITH RECURSIVE cannot read a stream", help: help, at: recursion.range)
        case .shared(let shared): return try self.reference(plan, to: shared, place)
        case .join(let kind, let condition):
            if let node = try self.temporalJoin(plan, kind, condition, place) { return node }
            return try self.join(plan, kind, condition, place)
        case .window where plan.versioning != nil:
            let message = "a versioned table must be joined directly with the rows that supply the time of AS OF"
            throw QueryError(
                "unsupported",
                message,
                help: "write a JOIN b FOR SYSTEM_TIME AS OF a.ts ON …",
                at: place.range
            )
        case .unionAll:
            var inputs: [Node] = []
            for input in plan.inputs { inputs.append(try self.analyse(input, place)) }
            return self.union(plan, inputs, place)
        case .limit(let count, let offset): return try self.limit(plan, count: count, offset: offset, place)
        case .filter(let condition):
            if let node = try self.topN(plan, condition, place) { return node }
        default: break
        }
        return try self.unary(plan, over: self.analyse(plan.input, place), place)
    }

    func unary(_ plan: LogicalPlan, over input: Node, _ place: Place) throws(QueryError) -> Node {
        let (plan, input) = self.clocked(plan, over: input, place)
        var facts = input.facts
        self.lineage.record(plan)
        switch plan.operation {
        case .filter(let condition): facts.assume(condition.conjuncts)
        case .project(let values), .extend(let values):
            for (column, value) in zip(plan.columns.suffix(values.count), values) {
                facts.define(column, as: value, over: input.facts)
            }
        case .expand(let rows):
            facts = .derived(from: [input.facts], by: "grouping sets that omit it")
            for (index, column) in plan.columns.enumerated() where rows.allSatisfy({ $0[index] == rows[0][index] }) {
                facts.define(column, as: rows[0][index], over: input.facts)
            }
        case .unnest: facts.keys = facts.keys.map { $0.union([plan.addedColumns[1].id]) }
        case .transform(let code, _):
            if let cause = facts.cause { throw Self.afterUpdates(code.label, cause, at: place.range) }
            facts = .derived(from: [input.facts], by: code.label)
        case .timeWindow(let windowing): try self.addWindow(plan, windowing, to: &facts, place)
        case .aggregate(let keys, let calls): return try self.aggregate(plan, keys, calls, over: input, place)
        case .window(let specification):
            do { try self.addOver(plan, specification, to: &facts, place) } catch {
                guard self.rules.recomputesWindows else { throw error }
                let (subject, help) = ("a window function", "order it by ascending event time")
                facts.keepTimes(of: [], after: subject)
                facts.cause = facts.cause ?? Facts.Cause(subject: subject, help: help, range: place.range)
                return Node(plan, [input], place, .recomputedWindow(specification), facts)
            }
        case .sort(let order) where order.first.map { !$0.isDescending && facts.time(of: $0.expression) != nil } == true:
            let time = try self.eventTime(order[0].expression, facts, for: "ORDER BY", place)
            guard !time.isNullable else { throw Self.nullableTime(of: "ORDER BY", at: place.range) }
            facts.keepTimes(of: [time.group], after: "ORDER BY")
        case .sort where self.rules.recomputesWindows && self.ignoresInputOrder: return input
        default:
            throw QueryError(
                "unbounded-sort",
                "a stream cannot be sorted in this order, because a later row could come first",
                help: "start ORDER BY with the ascending event time, or add LIMIT to keep the first rows up to date",
                at: place.range
            )
        }
        return Node(plan, [input], place, .plain, facts)
    }

    /// Whether no operator takes the order of its rows from a subquery, so that a view need not sort any subquery.
    private var ignoresInputOrder: Bool {
        let unordered: Set = ["count", "count_if", "sum", "avg", "min", "max", "bool_and", "bool_or"]
        func ignoresOrder(_ plan: LogicalPlan) -> Bool {
            let isUnaffected =
                switch plan.operation {
                case .aggregate(_, let calls): calls.allSatisfy { unordered.contains($0.function) || !$0.order.isEmpty }
                case .window(let window):
                    window.order.count > plan.tieKeyCount
                        || window.calls.allSatisfy { unordered.contains($0.call.function) && $0.unit != .rows }
                case .limit:
                    if case .sort(let keys) = plan.input.operation {
                        keys.count > plan.input.tieKeyCount
                    } else {
                        false
                    }
                default: true
                }
            return isUnaffected && plan.inputs.allSatisfy(ignoresOrder)
        }
        return (self.rewritten.roots + self.rewritten.definitions.values).allSatisfy(ignoresOrder)
    }

    static func nullableTime(of subject: String, at range: Range<Int>?) -> QueryError {
        let help = "use the event time of the side of the join that is never NULL"
        return QueryError(
            "unsupported",
            "the event time of \(subject) can be NULL after an outer join",
            help: help,
            at: range
        )
    }

    func notRepeatable(_ value: Expression, _ cause: Facts.Cause, inView: Bool, at range: Range<Int>?) -> QueryError {
        var error: QueryError = Self.afterUpdates(self.identifiers.text(value), cause, at: value.range ?? range)
        // A subquery would compute the time only once, so the rows of a view would not expire.
        if inView, value.readsClock {
            error.help = "use the current time only in comparisons such as ts > now() - INTERVAL '1 hour'"
        }
        return error
    }

    private static func afterUpdates(_ subject: String, _ cause: Facts.Cause, at range: Range<Int>?) -> QueryError {
        QueryError(
            "not-repeatable",
            "\(subject) cannot follow \(cause.subject), because a retraction could differ from the row that it retracts",
            help: "compute it in a subquery, before that operator",
            at: range
        )
    }

    // MARK: Inputs

    func source(
        _ plan: LogicalPlan,
        _ table: any StreamTable,
        _ fields: [Int],
        _ place: Place,
        isVersioned: Bool = false
    ) -> Node {
        let properties = table.streaming
        let columns = Dictionary(zip(fields, plan.columns)) { first, _ in first }
        var facts = Facts()
        (facts.isUnbounded, facts.tables) = (!properties.isBounded, [properties.name])
        facts.isLive = facts.isUnbounded || properties.watermark != nil
        facts.isBackfill = self.rules.backfills != nil && !facts.isLive && properties.changes == .appends
        self.lineage.record(plan)
        if properties.changes != .appends {
            let help =
                properties.isView
                ? "read a view that only appends rows" : "read the table in an append-only format, such as json"
            facts.cause = Facts.Cause(
                subject: "the changes of the table '\(properties.name)'",
                help: help,
                range: place.range
            )
            let key = properties.primaryKey.compactMap { columns[$0]?.id }
            if !key.isEmpty, key.count == properties.primaryKey.count { facts.keys = [Set(key)] }
        } else if let key = self.checkedKey(of: plan) {
            facts.keys = [key]
        }
        if let time = properties.viewTime, let column = columns[time.column] {
            facts.times[column.id] = TimeColumn(group: self.makeNumber(), shift: time.shift)
        }
        if let watermark = properties.watermark, !facts.updates || isVersioned {
            let time = TimeColumn(group: self.makeNumber(), shift: 0)
            if let value = watermark.expression {
                facts.computedTime = (value.replacingColumns { field, _ in columns[field]?.expression }, time)
            } else if let column = columns[watermark.field] {
                facts.times[column.id] = time
            }
        }
        return Node(plan, [], place, .source(table, fields: fields, isVersioned: isVersioned), facts)
    }

    private func constant(_ plan: LogicalPlan, _ place: Place) -> Node {
        var facts = Facts()
        if let key = self.checkedKey(of: plan) { facts.keys = [key] }
        if case .values(let rows) = plan.operation {
            let isLiteral = rows.allSatisfy { $0.allSatisfy { $0.literalValue != nil } }
            let distinct = plan.columns.indices.filter { index in
                isLiteral && Set(rows.map { $0[index] }).count == rows.count
            }
            facts.keys = rows.count <= 1 ? [[]] : distinct.prefix(Facts.keyLimit).map { [plan.columns[$0].id] }
        }
        self.lineage.record(plan)
        return Node(plan, [], place, .constant, facts)
    }

    private func reference(_ plan: LogicalPlan, to shared: SharedPlan, _ place: Place) throws(QueryError) -> Node {
        let definition =
            if let known = self.definitions[shared.id] { known } else {
                try self.analyse(self.definition(of: shared), place)
            }
        self.definitions[shared.id] = definition
        var ids = Dictionary(zip(definition.plan.columns.map(\.id), plan.columns.map(\.id))) { first, _ in first }
        // The rows of two references to the same plan are unrelated, so give each its own hidden columns and event-time
        // groups.
        let facts = definition.facts.renamed { id in
            let known = ids[id] ?? self.makeNumber()
            ids[id] = known
            return known
        }
        self.lineage.copy(definition.plan.columns, to: plan.columns)
        return Node(plan, [], place, .shared(shared.id), facts)
    }

    func definition(of shared: SharedPlan) -> LogicalPlan { self.rewritten.definitions[shared.id] ?? shared.plan }

    /// Returns whether all tables in a plan are bounded and have no watermark.
    func isStatic(_ plan: LogicalPlan) -> Bool {
        if self.rules.flagsTimes, !TimedComparison.all(in: plan.expressions).isEmpty { return false }
        switch plan.operation {
        case .scan(let table as any StreamTable, _):
            return table.streaming.isBounded && table.streaming.watermark == nil
        case .shared(let shared):
            let isStatic = self.staticPlans[shared.id] ?? self.isStatic(self.definition(of: shared))
            self.staticPlans[shared.id] = isStatic
            return isStatic
        default: return plan.inputs.allSatisfy(self.isStatic)
        }
    }

    private func union(_ plan: LogicalPlan, _ inputs: [Node], _ place: Place) -> Node {
        var facts = Facts.derived(from: inputs.map(\.facts), by: "a union with a column that has no watermark")
        facts.isBackfill = inputs.allSatisfy(\.facts.isBackfill)
        let timed = inputs.filter { !$0.facts.isBackfill }
        var groups: [[Int64]: Int] = [:]
        for (index, column) in plan.columns.enumerated() {
            if inputs.allSatisfy({ $0.facts.clocks.contains($0.plan.columns[index].id) }) {
                facts.clocks.insert(column.id)
            }
            let times = timed.compactMap { $0.facts.times[$0.plan.columns[index].id] }
            guard times.count == timed.count, let shift = times.map(\.shift).max() else { continue }
            guard timed.count == inputs.count else {
                facts.times[column.id] = TimeColumn(group: self.makeNumber(), shift: shift)
                continue
            }
            let origins = times.flatMap { [Int64($0.group), shift - $0.shift] }
            let group = groups[origins] ?? self.makeNumber()
            groups[origins] = group
            let isAlike = times.allSatisfy { $0.grid == times[0].grid && $0.shift == shift }
            let grid = isAlike ? times[0].grid : times.allSatisfy { $0.grid != nil } ? .milliseconds : nil
            facts.times[column.id] = TimeColumn(
                group: group,
                shift: shift,
                grid: grid,
                isNullable: times.contains(where: \.isNullable)
            )
        }
        facts.keys = self.keys(ofUnion: plan, inputs)
        self.lineage.record(plan)
        return Node(plan, inputs, place, .plain, facts)
    }

    /// Returns a unique key of a union, if each input has a unique key and a constant column that distinguishes it from
    /// the others.
    private func keys(ofUnion plan: LogicalPlan, _ inputs: [Node]) -> [Set<Int>] {
        func constant(_ id: Int, in plan: LogicalPlan) -> Scalar? {
            switch plan.operation {
            case .project(let values), .extend(let values):
                let value = zip(plan.columns.suffix(values.count), values).first { $0.0.id == id }?.1
                return value?.literalValue
                    ?? (value == nil ? id : value?.columnID).flatMap { constant($0, in: plan.input) }
            case .filter: return constant(id, in: plan.input)
            default: return nil
            }
        }
        func isUnique(_ positions: [Int]) -> Bool {
            inputs.allSatisfy { input in input.facts.isUnique(Set(positions.map { input.plan.columns[$0].id })) }
        }
        var positions = Array(plan.columns.indices)
        guard positions.count * inputs.count <= Self.unionKeyLimit, isUnique(positions) else { return [] }
        let tag = positions.first { index in
            Set(inputs.compactMap { constant($0.plan.columns[index].id, in: $0.plan) }).count == inputs.count
        }
        guard let tag else { return [] }
        for position in positions.reversed() where isUnique(positions.filter { $0 != position }) {
            positions.removeAll { $0 == position }
        }
        return [Set((positions + [tag]).map { plan.columns[$0].id })]
    }

    /// The maximum total number of input columns for which the planner looks for a unique key of a union.
    private static let unionKeyLimit = 256
}
