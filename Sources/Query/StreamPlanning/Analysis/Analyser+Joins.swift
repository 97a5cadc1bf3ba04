internal import Columns
internal import Expressions
internal import QueryPlan
internal import StreamQuery

/// The algorithm that a streaming query uses for a join.
struct JoinMethod {
    /// The time bounds of an interval join: each side's event time, and the allowed range for the right time minus the
    /// left time.
    struct Bound {
        let left: (value: Expression, time: TimeColumn)
        let right: (value: Expression, time: TimeColumn)
        var lowest: Int64?
        var highest: Int64?

        /// The join conditions that are subsumed by the time bounds.
        var conditions: [Expression] = []
    }

    let kind: JoinKind
    var keys: [(left: Expression, right: Expression, matchesNull: Bool)] = []
    var residual: [Expression] = []
    var interval: (bound: Bound, difference: ClosedRange<Int64>)?

    /// The plan for the right side, if it is a lookup table that is loaded before the stream starts.
    var lookup: LogicalPlan?

    init(_ kind: JoinKind, _ condition: Expression, left: Set<Int>, right: Set<Int>) {
        self.kind = kind
        for conjunct in condition.conjuncts {
            if let (first, second) = conjunct.keyPair(left: left, right: right),
                first.type.storage == second.type.storage
            {
                self.keys.append((first, second, conjunct.kind == .isSame))
            } else {
                self.residual.append(conjunct)
            }
        }
    }

    var name: String {
        switch self.kind {
        case .inner: "inner"
        case .left, .single: "left"
        case .right: "right"
        case .full: "full"
        case .semi: "semi"
        case .anti: "anti"
        case .mark: "mark"
        }
    }
}

extension Analyser {
    func join(_ plan: LogicalPlan, _ kind: JoinKind, _ condition: Expression, _ place: Place) throws(QueryError) -> Node
    {
        var sides = plan.inputs
        let isSwapped = kind == .inner && self.isStatic(sides[0]) && !self.isStatic(sides[1])
        if isSwapped { sides.reverse() }
        let first = try self.analyse(sides[0], place)
        self.lineage.record(plan)
        if kind != .full, first.facts.isLive, !first.facts.updates, self.isStatic(sides[1]) {
            var method = JoinMethod(kind, condition, left: sides[0].columnIDs, right: sides[1].columnIDs)
            var facts = first.facts
            method.lookup = sides[1]
            self.lineage.record(all: sides[1], definition: self.definition)
            self.lineage.locate(sides[1], joinedOn: condition)
            if kind == .inner || kind == .left, !Self.hasOneMatch(sides[1], method),
                !self.addKey(of: sides[1], method, condition, to: &facts)
            {
                facts.keys = []
            }
            return Node(plan, [first], place, .join(method), facts)
        }
        let second = try self.analyse(sides[1], place)
        self.lineage.locate(sides[1], joinedOn: condition)
        let (left, right) = isSwapped ? (second, first) : (first, second)
        var method = JoinMethod(kind, condition, left: left.plan.columnIDs, right: right.plan.columnIDs)
        var facts = Facts.derived(from: [left.facts, right.facts], by: "a join without a time bound")
        if kind != .inner { facts.clocks = kind == .full ? [] : left.facts.clocks }
        try self.addKeys(of: method, left, right, condition, to: &facts, place)
        if !facts.updates { method.interval = self.interval(in: condition, left, right) }
        if let (bound, difference) = method.interval {
            method.residual.removeAll(where: bound.conditions.contains)
            facts.timeLoss = left.facts.timeLoss ?? right.facts.timeLoss
            self.addTimes(of: bound, isEqual: difference == 0...0, kind, left, right, to: &facts)
        } else if kind != .inner, kind != .semi {
            let subject =
                method.name == "mark" || method.name == "anti" ? "a subquery or anti join" : "a \(method.name) join"
            let help = "bound the join by event time, as in b.ts BETWEEN a.ts AND a.ts + INTERVAL '1' HOUR"
            facts.cause =
                facts.cause ?? Facts.Cause(subject: subject + " without a time bound", help: help, range: place.range)
        }
        if let cause = facts.cause, let value = condition.conjuncts.first(where: \.isVolatile) {
            throw self.notRepeatable(value, cause, inView: self.rules.recomputesWindows, at: place.range)
        }
        return Node(plan, [left, right], place, .join(method), facts)
    }

    /// Returns whether a lookup table has at most one row per join key, because it is an aggregate that groups only by
    /// join keys.
    private static func hasOneMatch(_ lookup: LogicalPlan, _ method: JoinMethod) -> Bool {
        switch lookup.operation {
        case .filter, .extend: return self.hasOneMatch(lookup.input, method)
        case .aggregate(let keys, _):
            return lookup.columns.prefix(keys.count).allSatisfy { key in
                method.keys.contains { $0.right == key.expression }
            }
        default: return false
        }
    }

    private func addKeys(
        of method: JoinMethod,
        _ left: Node,
        _ right: Node,
        _ condition: Expression,
        to facts: inout Facts,
        _ place: Place
    ) throws(QueryError) {
        let isLeftUnique = left.facts.isUnique(Set(method.keys.compactMap(\.left.injectedColumn)))
        let isRightUnique = right.facts.isUnique(Set(method.keys.compactMap(\.right.injectedColumn)))
        let pairs = left.facts.keys.flatMap { key in right.facts.keys.map(key.union) }
        var preserved = [left]
        switch method.kind {
        case .single where !isRightUnique:
            throw QueryError(
                "unsupported",
                "a scalar subquery over a stream is supported only if it is guaranteed to return at most one row",
                help: "select an aggregate such as max(…), or add ORDER BY … LIMIT 1",
                at: place.range
            )
        case .semi, .anti, .mark, .single: facts.keys = left.facts.keys
        case .left:
            facts.keys = isRightUnique ? left.facts.keys : pairs
            if isRightUnique, self.rules.keepsDependencies { Self.addMatch(of: method, right, condition, to: &facts) }
        case .inner:
            facts.keys = (isRightUnique ? left.facts.keys : []) + (isLeftUnique ? right.facts.keys : []) + pairs
            facts.assume(condition.conjuncts)
            preserved = [left, right]
        case .full, .right:
            // Unmatched rows from the two sides can be identical if both have NULL keys.
            let known = left.plan.nonNullColumnIDs.union(right.plan.nonNullColumnIDs).union(Self.primaryKey(left))
                .union(Self.primaryKey(right))
            facts.keys = pairs.filter { !$0.isDisjoint(with: known) }
            preserved = []
            // With a residual condition, two rows with equal keys could both be unmatched.
            let hasNoNull = [method.keys.map(\.left), method.keys.map(\.right)].contains { side in
                side.allSatisfy { $0.injectedColumn.map(known.contains) ?? false }
            }
            guard isLeftUnique, isRightUnique, hasNoNull, method.residual.isEmpty, !method.keys.isEmpty else { break }
            let hidden = method.keys.map { _ in self.makeNumber() }
            for (key, column) in zip(method.keys, hidden) {
                for pair in [[key.left, key.right], [key.right, key.left]] {
                    facts.mergedKeys[Expression(.coalesce, pair, type: key.left.type)] = column
                }
            }
            facts.keys.insert(Set(hidden), at: 0)
        }
        facts.keys = Array(facts.keys.prefix(Facts.keyLimit))
        for side in preserved {
            facts.addDependencies(of: side.facts)
            for key in side.facts.keys { facts.addDependency(from: key, to: side.plan.columnIDs) }
        }
    }

    /// Records which columns determine the right side of a left join that finds at most one row.
    private static func addMatch(of method: JoinMethod, _ right: Node, _ condition: Expression, to facts: inout Facts) {
        let (columns, key) = (right.plan.columnIDs, Set(method.keys.compactMap(\.right.injectedColumn)))
        facts.addDependency(from: condition.columnIDs.subtracting(columns), to: columns)
        // A key that can be NULL in a match does not distinguish that match from a missing row.
        if !key.isEmpty, !method.keys.contains(where: \.matchesNull) { facts.addDependency(from: key, to: columns) }
    }

    private static func primaryKey(_ node: Node) -> Set<Int> {
        if case .source = node.method, node.facts.updates { return node.facts.keys.first ?? [] }
        switch node.plan.operation {
        case .filter, .extend: return self.primaryKey(node.input)
        default: return []
        }
    }

    /// Derives the tightest bounds on the difference between two event times from the join condition.
    private func interval(
        in condition: Expression,
        _ left: Node,
        _ right: Node
    ) -> (JoinMethod.Bound, ClosedRange<Int64>)? {
        var bounds: [JoinMethod.Bound] = []
        for conjunct in condition.conjuncts.map(\.withoutLocalDays) {
            guard case .compare(var comparison) = conjunct.kind, comparison != .notEqual else { continue }
            var operands = conjunct.arguments
            if operands[0].microseconds != nil { (operands, comparison) = (operands.reversed(), comparison.mirrored) }
            if let length = operands[1].microseconds, operands[0].kind == .arithmetic(.subtract) {
                operands = [operands[0].arguments[0], operands[0].arguments[1].shifted(by: length)]
            }
            if operands[0].readsOnly(left.plan.columnIDs) {
                (operands, comparison) = (operands.reversed(), comparison.mirrored)
            }
            guard operands[0].readsOnly(right.plan.columnIDs), operands[1].readsOnly(left.plan.columnIDs),
                let later = right.facts.time(of: operands[0]), let earlier = left.facts.time(of: operands[1])
            else { continue }
            let known = bounds.firstIndex { $0.left.time.group == earlier.group && $0.right.time.group == later.group }
            if known == nil {
                bounds.append(
                    .init(
                        left: Self.base(of: operands[1], left.facts, earlier),
                        right: Self.base(of: operands[0], right.facts, later)
                    )
                )
            }
            let (index, limit) = (known ?? bounds.count - 1, later.shift - earlier.shift)
            if comparison != .less, comparison != .lessOrEqual {
                bounds[index].lowest = max(bounds[index].lowest ?? .min, comparison == .greater ? limit + 1 : limit)
            }
            if comparison != .greater, comparison != .greaterOrEqual {
                bounds[index].highest = min(bounds[index].highest ?? .max, comparison == .less ? limit - 1 : limit)
            }
            bounds[index].conditions.append(conjunct)
        }
        let closed = bounds.compactMap { bound -> (JoinMethod.Bound, ClosedRange<Int64>)? in
            guard let lowest = bound.lowest, let highest = bound.highest else { return nil }
            var bound = bound
            // An empty range matches nothing, so its conditions stay in the residual filter, which rejects every pair.
            if highest < lowest { bound.conditions = [] }
            return (bound, lowest...max(lowest, highest))
        }
        return closed.min { $0.1.upperBound - $0.1.lowerBound < $1.1.upperBound - $1.1.lowerBound }
    }

    /// Returns the column from which a time expression is derived.
    private static func base(of value: Expression, _ facts: Facts, _ time: TimeColumn) -> (Expression, TimeColumn) {
        guard let inner = value.arguments.first, let known = facts.time(of: inner) else { return (value, time) }
        return self.base(of: inner, facts, known)
    }

    private func addTimes(
        of bound: JoinMethod.Bound,
        isEqual: Bool,
        _ kind: JoinKind,
        _ left: Node,
        _ right: Node,
        to facts: inout Facts
    ) {
        for (side, group) in [(left, bound.left.time.group), (right, bound.right.time.group)] {
            let isPadded = kind == .full || (side === right && kind != .inner)
            func adapted(_ time: TimeColumn) -> TimeColumn {
                let isMerged = isEqual && kind == .inner && bound.left.time.grid == bound.right.time.grid
                return TimeColumn(
                    group: isMerged ? bound.left.time.group : group,
                    shift: time.shift,
                    grid: time.grid,
                    isNullable: isPadded || (time.isNullable && kind != .inner)
                )
            }
            for (id, time) in side.facts.times {
                if time.group == group {
                    facts.times[id] = adapted(time)
                } else {
                    facts.timeLoss = "a join whose time bound uses a different column"
                }
            }
        }
    }
}
