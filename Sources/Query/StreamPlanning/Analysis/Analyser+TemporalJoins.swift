internal import Columns
internal import Expressions
internal import QueryPlan
internal import StreamQuery

/// A join of each left row with the version of its key that was valid at its event time.
struct TemporalMethod {
    var join: JoinMethod
    let time: Expression

    /// The start of a version, followed by the keys that choose among versions with the same start.
    let order: [SortKey]

    /// The columns that the right side computes from a version.
    let computed: [(column: PlanColumn, value: Expression)]
}

extension Analyser {
    /// The maximum number of nodes in a computed column of a versioned view, after other columns have been inlined.
    private static let versionNodeLimit = 4_096

    /// Returns a temporal join, or nil if the right side does not consist of versions.
    func temporalJoin(
        _ plan: LogicalPlan,
        _ kind: JoinKind,
        _ condition: Expression,
        _ place: Place
    ) throws(QueryError) -> Node? {
        var (versions, steps) = (plan.inputs[1], [LogicalPlan]())
        while versions.isFilterOrExtension { (versions, steps) = (versions.input, [versions] + steps) }
        guard let versioning = versions.versioning, case .window(let window) = versions.operation else { return nil }
        let (start, end) = (window.order[0].expression, versions.addedColumns[0].expression)
        guard [.inner, .left, .semi, .anti].contains(kind),
            let time = condition.conjuncts.first(where: { $0.arguments.last == end })?.arguments[0]
        else { return nil }
        let left = try self.analyse(plan.input, place)
        var right = try versioning == .table ? self.changes(versions.input, place) : self.analyse(versions.input, place)
        for step in steps { self.lineage.record(step) }
        self.lineage.locate(plan.inputs[1], joinedOn: condition)
        guard !left.facts.isClock(time), !right.facts.isClock(start) else {
            throw QueryError(
                "unsupported",
                "a temporal join by processing time needs a lookup table, because the result would otherwise depend on "
                    + "which table is read faster",
                help: "use columns that have a WATERMARK, or remove FOR SYSTEM_TIME AS OF to get an updating result",
                at: place.range
            )
        }
        let known = try self.eventTime(time, left.facts, for: "a temporal join", place)
        var versionFacts = right.facts
        if versioning == .table { versionFacts.cause = nil }
        _ = try self.eventTime(start, versionFacts, for: "a versioned view", place)
        guard !known.isNullable else { throw Self.nullableTime(of: "a temporal join", at: place.range) }

        var order = Array(window.order.dropLast(versions.tieKeyCount))
        self.addClocks(in: &order, keys: window.partition, to: &right, place)
        order += window.order.suffix(versions.tieKeyCount)
        let period = [Expression(.compare(.lessOrEqual), [start, time], type: .boolean), .less(time, end)]
        let (conditions, computed) = try Self.inlining(steps, into: condition.conjuncts.filter { !period.contains($0) })
        let join = try self.join(kind, on: conditions, left, right, key: window.partition, place)
        var facts = left.facts
        facts.tables.formUnion(right.facts.tables)
        facts.isUnbounded = facts.isUnbounded || right.facts.isUnbounded
        facts.keepTimes(of: [known.group], after: "a temporal join")
        let method = TemporalMethod(join: join, time: time, order: order, computed: computed)
        return Node(plan, [left, right], place, .temporalJoin(method), facts)
    }

    /// Expresses a view's filters and computed columns, and the given conditions, in terms of its versions.
    private static func inlining(
        _ steps: [LogicalPlan],
        into conditions: [Expression]
    ) throws(QueryError) -> ([Expression], [(column: PlanColumn, value: Expression)]) {
        var (filters, values) = ([Expression](), [Int: Expression]())
        for step in steps {
            let inlined = step.expressions.map { $0.replacing(values) }
            guard inlined.allSatisfy({ $0.nodeCount <= Self.versionNodeLimit }) else { throw .tooComplex }
            if case .filter = step.operation { filters += inlined[0].conjuncts }
            for (column, value) in zip(step.addedColumns, inlined) { values[column.id] = value }
        }
        return (
            filters + conditions.map { $0.replacing(values) },
            steps.flatMap(\.addedColumns).map { ($0, $0.expression.replacing(values)) }
        )
    }

    /// Divides the conditions into equalities with the key of the versions, and tests of the version that is found.
    private func join(
        _ kind: JoinKind,
        on conditions: [Expression],
        _ left: Node,
        _ right: Node,
        key: [Expression],
        _ place: Place
    ) throws(QueryError) -> JoinMethod {
        var join = JoinMethod(kind, .always, left: [], right: [])
        var missing = key
        for condition in conditions {
            let pair = JoinMethod(kind, condition, left: left.plan.columnIDs, right: right.plan.columnIDs).keys.first
            let index = missing.firstIndex { $0 == pair?.right || $0.columnID ?? -1 == pair?.right.injectedColumn }
            guard let pair, let index else {
                join.residual.append(condition)
                continue
            }
            join.keys.append(pair)
            missing.remove(at: index)
        }
        // A filter may have fixed the rest of the key.
        var facts = right.facts
        facts.keys = [Set(missing.flatMap(\.columnIDs))]
        guard facts.isUnique([]) else {
            throw QueryError(
                "unsupported",
                "the condition of a temporal join must compare the whole key of the versioned table",
                help: "add an equality for \(self.text(missing))",
                at: place.range
            )
        }
        return join
    }

    /// Analyses a versioned table, whose changes keep their event times.
    private func changes(_ plan: LogicalPlan, _ place: Place) throws(QueryError) -> Node {
        if plan.isFilterOrExtension { return try self.unary(plan, over: self.changes(plan.input, place), place) }
        guard case .scan(let table as any StreamTable, let fields) = plan.operation else {
            return try self.analyse(plan, place)
        }
        return self.source(plan, table, fields, place, isVersioned: true)
    }
}

extension LogicalPlan {
    var isFilterOrExtension: Bool {
        switch self.operation {
        case .filter, .extend: true
        default: false
        }
    }
}
