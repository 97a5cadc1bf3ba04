internal import Columns
internal import Expressions
internal import QueryPlan

/// The ways in which the values of a query depend on the current time.
struct ClockUse {
    /// Whether any value does, apart from the comparisons that the stream updates.
    private(set) var isRead = false

    /// Whether such a value is compared or combined with a column, so that a row is not what it should be by now.
    private(set) var isRelatedToRows = false

    /// Whether any value depends on `PROCTIME()`.
    private(set) var readsArrivalTime = false

    /// Whether any value is random or depends on the current time, apart from those comparisons.
    private(set) var isVolatile = false

    private let followsClock: Bool
    private let flagsTimes: Bool
    private var columns: Set<Int> = []
    private var seen: Set<Int> = []
    private let needed: Set<Int>

    init(_ plan: LogicalPlan, followsClock: Bool, flagsTimes: Bool) {
        (self.followsClock, self.flagsTimes) = (followsClock, flagsTimes)
        self.needed = Self.neededColumns(of: plan)
        self.examine(plan)
    }

    /// Returns the columns on which a result may depend, which exclude the unused computed columns of its tables.
    private static func neededColumns(of root: LogicalPlan) -> Set<Int> {
        var (plans, pending): ([LogicalPlan], [Int]) = ([root], root.columns.map(\.id))
        var (sources, shared, needed): ([Int: [Int]], Set<Int>, Set<Int>) = ([:], [], [])
        while let plan = plans.popLast() {
            plans += plan.inputs
            func define(_ values: [Expression]) {
                for (column, value) in zip(plan.columns, values) { sources[column.id, default: []] += value.columnIDs }
            }
            switch plan.operation {
            case .project(let values): define(values)
            case .shared(let table):
                if shared.insert(table.id).inserted { plans.append(table.plan) }
                define(table.plan.columns.map(\.expression))
            case .unionAll: for input in plan.inputs { define(input.columns.map(\.expression)) }
            case .recursion: pending += plan.inputs.flatMap(\.columns).map(\.id)
            default: pending += plan.expressions.flatMap(\.columnIDs)
            }
        }
        while let id = pending.popLast() {
            if needed.insert(id).inserted { pending += sources[id] ?? [] }
        }
        return needed
    }

    private func depends(_ value: Expression) -> Bool {
        value.readsCurrentTime || !value.columnIDs.isDisjoint(with: self.columns)
    }

    private func isFollowed(_ condition: Expression) -> Bool {
        guard self.followsClock, case .compare = condition.kind else { return false }
        return condition.arguments.contains(where: \.risesWithClock)
            && condition.arguments.count(where: self.depends) == 1
    }

    private func withoutFlags(_ value: Expression) -> Expression {
        TimedComparison.replacing(in: value) {
            $0.condition.columnIDs.isDisjoint(with: self.columns) ? .column(-1, .boolean) : $0.condition
        }
    }

    private mutating func examine(_ written: LogicalPlan) {
        for input in written.inputs { self.examine(input) }
        let plan: LogicalPlan = self.flagsTimes ? written.mapExpressions(self.withoutFlags) : written
        var (values, defined) = (plan.expressions, plan.expressions.map { Optional($0) })
        switch plan.operation {
        case .filter, .join:
            (values, defined) = (values.flatMap(\.simplifiedConjuncts).filter { !self.isFollowed($0) }, [])
        case .shared(let shared):
            if self.seen.insert(shared.id).inserted { self.examine(shared.plan) }
            defined = shared.plan.columns.map(\.expression)
        case .values(let rows):
            values = rows.flatMap(\.self)
            defined = plan.columns.indices.map { index in rows.map { $0[index] }.first(where: self.depends) }
        case .unionAll:
            defined = plan.columns.indices.map { index in
                plan.inputs.map { $0.columns[index].expression }.first(where: self.depends)
            }
        case .aggregate(let keys, let calls): defined = keys + calls.map { $0.arguments.first(where: self.depends) }
        case .project:
            values = zip(plan.columns, values).filter { self.needed.contains($0.id) || !$1.readsCurrentTime }.map(\.1)
        case .extend: break
        default: defined = []
        }
        self.isRead = self.isRead || values.contains(where: \.readsCurrentTime)
        self.readsArrivalTime = self.readsArrivalTime || values.contains { $0.readsClock && !$0.readsCurrentTime }
        self.isVolatile = self.isVolatile || values.contains(where: \.isVolatile)
        self.isRelatedToRows =
            self.isRelatedToRows
            || values.contains { value in
                value.readsCurrentTime && !value.columnIDs.isEmpty
                    || value.contains { $0.type == .boolean && self.depends($0) }
            }
        for case (let column, let value?) in zip(plan.columns.suffix(defined.count), defined) where self.depends(value)
        {
            self.columns.insert(column.id)
        }
    }
}
