internal import Columns
internal import Expressions
internal import QueryPlan

extension Binder {
    /// The maximum size, in nodes, of a condition that is copied into the join of a subquery.
    private static let guardNodeLimit = 64

    /// The maximum number of conditions that are copied for one subquery.
    private static let guardLimit = 32

    /// The name of a computed column that holds the conditions of a subquery.
    private static let guardName = "branch taken"

    /// Restricts the subqueries in a `CASE`, `COALESCE`, `AND` or `OR` to the rows for which they are evaluated.
    ///
    /// Otherwise a subquery could fail in a branch that is not taken. Only columns with an identifier of `firstID` or
    /// higher are affected, because earlier columns are also used outside the expression. Omitting a condition is safe,
    /// unless a later one depends on it not to fail.
    func guardSubqueries(in choice: Expression, from firstID: Int, since generation: Int = 1, _ scope: Scope) {
        guard [.conditional, .coalesce, .and, .or].contains(choice.kind) else { return }
        // A condition on other columns would tie a subquery to more tables, and restrict the order of their joins.
        let isChoice = choice.kind == .conditional || choice.kind == .coalesce
        let isFree = isChoice && scope.clause.name != "ON"
        let keyIDs = Set(scope.boundKeys.values.flatMap(\.columnIDs))
        let ids = choice.arguments.map { $0.columnIDs.filter { $0 >= firstID && !keyIDs.contains($0) } }
        var uses: [Int: Int] = [:]
        for id in ids.joined() { uses[id, default: 0] += 1 }
        var (reached, isComplete) = ([Expression](), true)
        for (index, argument) in choice.arguments.enumerated() {
            let isResult = choice.kind == .conditional && index % 2 == 1
            let tested = isResult ? choice.arguments[index - 1] : argument
            let isCopied = self.isRepeatable(tested) && (isComplete || !tested.needsGuard)
            let taken = isResult && isCopied ? [tested] : []
            for id in ids[index] where uses[id] == 1 {
                let conditions = isFree ? reached + taken : self.related(reached + taken, to: id, scope)
                self.protect(id, by: conditions, isFree: isFree, scope)
                if isFree {
                    self.restrict(id, to: reached, taken, since: generation, scope)
                } else if isChoice || !self.readsStream {
                    self.restrict(id, to: conditions, [], since: 3, scope)
                }
            }
            guard choice.kind != .conditional || isResult else { continue }
            guard isCopied, reached.count < Self.guardLimit else {
                isComplete = false
                continue
            }
            let deciding: Expression = choice.kind == .and ? .never : .always
            reached.append(
                choice.kind == .coalesce
                    ? tested.isNullTest : Expression(.isSame, [tested, deciding], type: .boolean).negated
            )
        }
    }

    /// Returns the conditions that read only the outer columns of a subquery.
    private func related(_ conditions: [Expression], to id: Int, _ scope: Scope) -> [Expression] {
        guard !conditions.isEmpty, let outer = scope.attachments[id]?.outerIDs else { return [] }
        let firstOmitted = conditions.firstIndex { !$0.readsOnly(outer) } ?? conditions.count
        return conditions.enumerated().filter { position, condition in
            condition.readsColumns && condition.readsOnly(outer) && (position < firstOmitted || !condition.needsGuard)
        }.map(\.element)
    }

    private func isRepeatable(_ value: Expression) -> Bool {
        value.fits(nodes: Self.guardNodeLimit, levels: Self.guardNodeLimit) && value.isPure
            && !self.readsLambdaParameter(value)
    }

    /// Makes a scalar subquery return no rows unless the conditions hold, so that it cannot return too many.
    private func restrict(
        _ id: Int,
        to reached: [Expression],
        _ taken: [Expression],
        since generation: Int = 1,
        _ scope: Scope
    ) {
        guard case .subquery(.single(let range), var plan, let old) = scope.attachments[id], !plan.hasAtMostOneRow,
            old.fits(nodes: Self.guardLimit * Self.guardNodeLimit, levels: Self.guardNodeLimit)
        else { return }
        // Do not split the conditions into conjuncts, because a whole condition may be a GROUP BY key.
        var conditions = (taken + reached).filter { !$0.needsGuard }
        if (reached + taken).contains(where: \.needsGuard), self.usesGeneration(3) {
            conditions = [Expression(.conditional, [.all(reached + taken), .always, .never], type: .boolean)]
        }
        guard !conditions.isEmpty, self.usesGeneration(generation) else { return }
        // Even rows that skip the subquery are compared with all its rows, and two suffice to detect the error.
        if old == .always, plan.outerColumnIDs.isEmpty { plan = plan.limited(count: 2) }
        scope.attachments[id] = .subquery(
            .single(range),
            plan,
            condition: .all((old == .always ? [] : [old]) + conditions)
        )
    }

    /// Makes the operations of a subquery that can fail return NULL unless the conditions hold.
    private func protect(_ id: Int, by conditions: [Expression], isFree: Bool, _ scope: Scope) {
        guard !conditions.isEmpty, let attachment = scope.attachments[id],
            case .subquery(var kind, let plan, let old) = attachment
        else { return }
        let (outer, all) = (attachment.outerIDs, Expression.all(conditions))
        for inner in outer.sorted() where self.name(of: inner) == Self.guardName {
            guard case .value(let column, let value) = scope.attachments[inner], value.needsGuard else { continue }
            scope.attachments[inner] = .value(column, Expression(.conditional, [all, value, .never], type: .boolean))
        }
        var protection = Protection(condition: all, outer: outer, followsRows: !self.readsStream)
        func apply() -> Attachment {
            var isSingle = false
            if case .single = kind { isSingle = isFree }
            if case .mark(let column, let test) = kind { kind = .mark(column, test: protection.apply(to: test)) }
            return .subquery(kind, protection.apply(to: plan, isSingle: isSingle), condition: protection.apply(to: old))
        }
        let (original, inlined) = (kind, apply())
        guard protection.hasChanged, self.usesGeneration(3) else { return }
        guard !all.readsOnly(outer) else { return scope.attachments[id] = inlined }
        // The subquery is computed for each distinct value of its outer columns, so the conditions become one column.
        let flag = self.makeColumn(Self.guardName, .boolean)
        (kind, protection.condition) = (original, flag.expression)
        (scope.attachments[flag.id], scope.attachments[id]) = (.value(flag, all), apply())
    }
}

extension Attachment {
    /// The columns of the enclosing queries that a subquery reads.
    fileprivate var outerIDs: Set<Int> {
        guard case .subquery(let kind, let plan, let condition) = self else { return [] }
        var ids = plan.outerColumnIDs.union(condition.columnIDs)
        if case .mark(_, let test) = kind { test.addColumnIDs(to: &ids) }
        return ids.subtracting(plan.columns.map(\.id))
    }
}

/// A rewrite that evaluates the operations that can fail only if a condition on the outer row holds.
private struct Protection {
    var condition: Expression
    let outer: Set<Int>

    /// Whether to protect operations on rows that the outer row selects, although they do not read it.
    ///
    /// A stream could often not run the resulting plan.
    let followsRows: Bool
    private(set) var hasChanged = false

    init(condition: Expression, outer: Set<Int>, followsRows: Bool) {
        (self.condition, self.outer, self.followsRows) = (condition, outer, followsRows)
    }

    /// Rewrites a plan, and also its final projection if it is a scalar subquery.
    mutating func apply(to plan: LogicalPlan, isSingle: Bool) -> LogicalPlan {
        var plan = plan
        let isProjection = if case .project = plan.operation { true } else { false }
        let isSelected = plan.inputs.contains { !$0.outerColumnIDs.isDisjoint(with: self.outer) }
        let isWhole = self.followsRows && (isSelected || isSingle && isProjection)
        plan.operation = plan.rewrittenOperation { self.apply(to: $0, isWhole: isWhole) }
        // The operator itself fails for a JSON value that is not an array.
        if case .unnest(let array, let keepsEmpty) = plan.operation, array.type == .json,
            isWhole || array.readsAny(self.outer)
        {
            plan.operation = .unnest(self.guarded(array), keepsEmpty: keepsEmpty)
        }
        for index in plan.inputs.indices { plan.inputs[index] = self.apply(to: plan.inputs[index], isSingle: false) }
        return plan
    }

    mutating func apply(to value: Expression, isWhole: Bool = false) -> Expression {
        guard isWhole || value.readsAny(self.outer) else { return value }
        var (alone, result) = (value, value)
        alone.arguments = value.arguments.map { $0.literalValue == nil ? .column(0, $0.type) : $0 }
        if alone.needsGuard, alone.canFail, !value.isConstantMatch { return self.guarded(value) }
        result.arguments = value.arguments.map { self.apply(to: $0, isWhole: isWhole) }
        return result
    }

    private mutating func guarded(_ value: Expression) -> Expression {
        self.hasChanged = true
        let arguments = [self.condition, value, .literal(.null, value.type)]
        return Expression(.conditional, arguments, type: value.type, at: value.range).with(value.details)
    }
}
