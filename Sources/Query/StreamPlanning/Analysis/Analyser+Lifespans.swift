internal import Columns
internal import Expressions
internal import QueryPlan

/// A condition of the form `value < bound`, or another inequality, whose bound rises with the processing time.
struct LifespanMethod {
    let value: Expression
    let comparison: Expression.Comparison
    let bound: Expression

    /// The column that receives the result, with the comparison as it was written, or nil if the rows are filtered.
    var flag: (column: PlanColumn, written: Expression)?

    /// Returns the inequalities that a condition consists of, which are none if it does not have this form.
    static func all(in condition: Expression) -> [LifespanMethod] {
        guard case .compare(let written) = condition.kind, written != .notEqual,
            let side = condition.arguments.firstIndex(where: \.risesWithClock),
            case let value = condition.arguments[1 - side],
            !value.isVolatile, value.type.storage == .int64, condition.arguments[side].type.storage == .int64
        else { return [] }
        let comparisons =
            written == .equal ? [.greaterOrEqual, .lessOrEqual] : [side == 1 ? written : written.mirrored]
        return comparisons.map { LifespanMethod(value: value, comparison: $0, bound: condition.arguments[side]) }
    }

    var condition: Expression { Expression(.compare(self.comparison), [self.value, self.bound], type: .boolean) }
}

extension Analyser {
    /// Returns the node of a filter or a join that compares rows with the processing time, or nil for any other plan.
    func lifespans(_ plan: LogicalPlan, _ place: Place) throws(QueryError) -> Node? {
        var rest = plan
        var timed: [Expression] = []
        switch plan.operation {
        case .filter(let condition):
            timed = condition.conjuncts.filter { !LifespanMethod.all(in: $0).isEmpty }
            rest = plan.input.filtered(.all(condition.conjuncts.filter { !timed.contains($0) }))
        case .join(let kind, let condition):
            var kept: [Expression] = []
            for conjunct in condition.conjuncts {
                if LifespanMethod.all(in: conjunct).isEmpty {
                    kept.append(conjunct)
                } else if let side = kind.filterableSides.first(where: { conjunct.readsOnly(plan.inputs[$0].columnIDs) }
                ) {
                    rest.inputs[side] = rest.inputs[side].filtered(conjunct)
                } else if kind == .inner {
                    timed.append(conjunct)
                } else {
                    kept.append(conjunct)
                }
            }
            guard kept.count < condition.conjuncts.count else { return nil }
            rest.operation = .join(kind, condition: .all(kept))
            if timed.isEmpty { return try self.analyse(rest, place) }
        default: break
        }
        guard !timed.isEmpty else { return nil }
        self.followedComparisons.formUnion(TimedComparison.all(in: timed).map(\.condition))
        var node = try self.analyse(rest, place)
        // The rows that have left need not be stored while they wait to enter.
        let methods = timed.flatMap(LifespanMethod.all)
        let isLeaving = { (method: LifespanMethod) in [.greater, .greaterOrEqual].contains(method.comparison) }
        for method in methods.filter(isLeaving) + methods.filter({ !isLeaving($0) }) {
            let facts: Facts = node.facts.afterLifespan(at: place.range)
            node = Node(node.plan.filtered(method.condition), [node], place, .lifespan(method), facts)
        }
        return node
    }
}

extension Facts {
    func afterLifespan(at range: Range<Int>?) -> Facts {
        var facts: Facts = self
        let subject: String = "a comparison with the current time"
        facts.keepTimes(of: [], after: subject)
        facts.cause = facts.cause ?? Facts.Cause(subject: subject, help: "remove it", range: range)
        return facts
    }
}

extension JoinKind {
    /// The inputs whose rows can be removed before the join if they fail a part of its condition.
    fileprivate var filterableSides: [Int] {
        switch self {
        case .inner, .semi: [0, 1]
        case .left, .anti, .single, .mark: [1]
        case .right: [0]
        case .full: []
        }
    }
}
