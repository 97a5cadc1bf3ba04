internal import Columns
internal import Expressions

/// The pass that moves each condition as close to the scans as possible.
///
/// It also turns outer joins into inner joins and mark joins into semi and anti joins if a condition allows that.
/// Conditions keep their order, and one that is volatile or can fail on ordinary values never moves below a join.
struct FilterPushdown {
    /// The number of times that expressions read each column.
    private var readCounts: [Int: Int] = [:]

    /// Whether the plan is for a stream, in which inner joins keep their nesting instead of being flattened into a
    /// chain.
    private var isStream = false

    /// The maximum size of a condition, in nodes, after computed columns have been inlined into it.
    private static let substitutedNodeLimit = 256

    /// Whether regular expressions may be applied early, which streams of earlier generations did not do.
    private var movesMatches = true

    static func rewrite(_ plan: LogicalPlan) -> LogicalPlan { self.rewrite(plan, with: FilterPushdown()) }

    static func rewriteInWrittenOrder(_ plan: LogicalPlan, generation: Int) -> LogicalPlan {
        self.rewrite(plan, with: FilterPushdown(isStream: true, movesMatches: generation >= 3))
    }

    private func canMove(_ condition: Expression) -> Bool { !condition.needsGuard(exceptForMatches: self.movesMatches) }

    private static func rewrite(_ plan: LogicalPlan, with pass: FilterPushdown) -> LogicalPlan {
        var pass = pass
        plan.forEach { plan in
            for expression in plan.expressions { pass.count(expression) }
        }
        return pass.push([], into: plan)
    }

    private mutating func count(_ expression: Expression) {
        if let id = expression.columnID { self.readCounts[id, default: 0] += 1 }
        for argument in expression.arguments { self.count(argument) }
    }

    /// Pushes the conditions as far down into `plan` as possible, and returns the filtered plan.
    private func push(_ conditions: [Expression], into plan: LogicalPlan) -> LogicalPlan {
        switch plan.operation {
        case .filter(let condition):
            return self.push((condition.simplifiedConjuncts + conditions).withoutDuplicates, into: plan.input)
        case .sort: return plan.over([self.push(conditions, into: plan.input)])
        case .project(let values):
            return self.push(conditions, through: plan, defining: zip(plan.columns, values), passing: [])
        case .extend(let values):
            return self.push(
                conditions,
                through: plan,
                defining: zip(plan.addedColumns, values),
                passing: plan.input.columnIDs
            )
        case .aggregate(let keys, _) where !keys.isEmpty:
            let exact = zip(plan.columns, keys).filter { $0.0.type != .double }
            return self.push(conditions, through: plan, defining: exact, passing: [])
        case .window(let specification):
            let keys = specification.partition.filter { $0.type != .double }.compactMap(\.columnID)
            return self.push(conditions, through: plan, defining: [], passing: Set(keys))
        case .timeWindow(let windowing) where windowing.kind.isSession:
            let keys = windowing.partition.filter { $0.type != .double }.compactMap(\.columnID)
            return self.push(conditions, through: plan, defining: [], passing: Set(keys))
        case .unnest, .timeWindow:
            var above = conditions
            let added = Set(plan.addedColumns.map(\.id))
            let below = above.extract { !$0.readsAny(added) && self.canMove($0) }
            return plan.over([self.push(below, into: plan.input)]).filtered(above)
        case .unionAll:
            return plan.mapInputs { input in
                let columns = Dictionary(zip(plan.columns.map(\.id), input.columns)) { first, _ in first }
                return self.push(conditions.map { $0.replacing(columns) }, into: input)
            }
        case .join where JoinRegion.isMember(plan): return self.push(conditions, intoRegion: plan)
        case .join(let kind, let condition): return self.push(conditions, into: plan, kind, condition)
        case .scan, .values, .shared, .limit, .expand, .transform, .aggregate, .recursion, .workingTable:
            return plan.mapInputs { self.push([], into: $0) }.filtered(conditions)
        }
    }

    /// Pushes conditions through a unary operator, if they read only columns that it computes or passes through.
    private func push(
        _ conditions: [Expression],
        through plan: LogicalPlan,
        defining definitions: some Sequence<(PlanColumn, Expression)>,
        passing passed: Set<Int>
    ) -> LogicalPlan {
        let values = Dictionary(definitions.filter { !$0.1.isVolatile }.map { ($0.id, $1) }) { first, _ in first }
        let blocked = plan.columnIDs.subtracting(passed).subtracting(values.keys)
        var (below, above) = ([Expression](), [Expression]())
        for condition in conditions {
            // Decorrelation cannot pull a condition up past an expression that may fail, and its fallback would turn
            // the query into an updating stream, or a temporal join into a cross product.
            let isHeld =
                (self.isStream || plan.isVersions) && !condition.readsOnly(plan.columnIDs)
                && plan.expressions.contains(where: \.needsGuard)
            let moved = isHeld || condition.readsAny(blocked) ? nil : condition.replacing(values)
            guard let moved, !moved.isVolatile, above.isEmpty || self.canMove(moved),
                moved.nodeCount <= max(Self.substitutedNodeLimit, 2 * condition.nodeCount),
                // A mark join can be simplified only if its mark column is read once, so never duplicate a reference to
                // it.
                moved == condition || !moved.contains(where: { $0.columnID != nil && $0.type == .boolean })
            else {
                above.append(condition)
                continue
            }
            below += moved.folded().simplifiedConjuncts
        }
        return plan.over([self.push(below, into: plan.input)]).filtered(above)
    }

    // MARK: Inner joins

    private func push(_ conditions: [Expression], intoRegion root: LogicalPlan) -> LogicalPlan {
        var region = JoinRegion(root)
        region.conditions += conditions
        region.conditions = (region.conditions + Self.derived(in: region)).withoutDuplicates
        var local = region.relations.map { _ in [Expression]() }
        var joining = local
        var last: [Expression] = []
        for condition in region.conditions {
            let owners = region.owners(of: condition)
            let isKey = owners.count > 1 && condition.kind == .compare(.equal) && !condition.isVolatile
            if !self.canMove(condition) && !isKey {
                last.append(condition)
            } else if owners.count <= 1 {
                local[owners.first ?? 0].append(condition)
            } else {
                joining[owners[owners.count - 1]].append(condition)
            }
        }
        if self.isStream {
            var (next, pending) = (0, joining.flatMap(\.self))
            func rebuild(_ plan: LogicalPlan) -> LogicalPlan {
                let first = next
                guard JoinRegion.isMember(plan) else {
                    next += 1
                    return self.push(local[first], into: plan)
                }
                let inputs = plan.inputs.map(rebuild)
                let own = pending.extract { region.owners(of: $0).allSatisfy((first..<next).contains) }
                return inputs[0].joined(.inner, inputs[1], on: .all(own)).placed(like: plan)
            }
            return rebuild(root).filtered(last)
        }
        for index in local.indices { local[index] += Self.nullTests(for: region.relations[index], impliedBy: joining) }
        var plan = self.push(local[0], into: region.relations[0])
        for index in region.relations.indices.dropFirst() {
            plan = plan.joined(.inner, self.push(local[index], into: region.relations[index]), on: .all(joining[index]))
        }
        return plan.filtered(last)
    }

    /// Returns the conditions that turn a left join into an inner join, because a later join rejects its NULLs.
    private static func nullTests(for relation: LogicalPlan, impliedBy joining: [[Expression]]) -> [Expression] {
        guard case .join(.left, _) = relation.operation else { return [] }
        let keys = Set(joining.joined().compactMap(\.equatedColumns).flatMap { [$0, $1] })
        return relation.inputs[1].columns.filter { keys.contains($0.id) && $0.type != .boolean }.map(
            \.expression.isNullTest.negated
        )
    }

    /// Returns the single-relation conditions that are implied by a join region's conditions.
    private static func derived(in region: JoinRegion) -> [Expression] {
        var derived: [Expression] = []
        for condition in region.conditions where condition.kind == .or {
            derived += region.owners(of: condition).compactMap {
                condition.weakened(to: region.relations[$0].columnIDs)
            }
        }
        var peers: [Int: [PlanColumn]] = [:]
        for columns in region.equalColumns {
            for column in columns { peers[column.id] = columns }
        }
        for condition in region.conditions + derived {
            guard let id = Self.transferableColumn(of: condition) else { continue }
            derived += peers[id, default: []].filter { $0.id != id }.map { condition.replacing([id: $0]) }
        }
        return derived
    }

    /// Returns the single column that a condition reads, provided that the condition can be transferred to equal
    /// columns.
    private static func transferableColumn(of condition: Expression) -> Int? {
        let ids = condition.columnIDs
        // A boolean column may be the result of a mark join, which a derived condition must not read a second time.
        guard ids.count == 1, !condition.canFail, !condition.isVolatile,
            !condition.contains(where: { $0.columnID != nil && $0.type == .boolean })
        else { return nil }
        return ids.first
    }

    // MARK: Other joins

    private func push(
        _ conditions: [Expression],
        into plan: LogicalPlan,
        _ kind: JoinKind,
        _ condition: Expression
    ) -> LogicalPlan {
        var above = conditions
        if let simpler = self.simplified(plan, kind, condition, under: &above) {
            return self.push(above, into: simpler.placed(like: plan))
        }
        guard kind != .full else { return plan.mapInputs { self.push([], into: $0) }.filtered(above) }
        let (left, right) = (plan.inputs[0], plan.inputs[1])
        let (leftIDs, rightIDs) = (left.columnIDs, right.columnIDs)
        let added = plan.columnIDs.subtracting(leftIDs)
        var own = condition.simplifiedConjuncts
        var toLeft = above.extract { !$0.readsAny(added) && self.canMove($0) }
        var toRight = own.extract { !$0.readsAny(leftIDs) && self.canMove($0) }
        if kind == .semi { toLeft += own.extract { !$0.readsAny(rightIDs) && self.canMove($0) } }
        for (first, second) in own.compactMap(\.equatedColumns) {
            let (from, to) = leftIDs.contains(first) ? (first, second) : (second, first)
            guard leftIDs.contains(from), let target = right.columns.first(where: { $0.id == to }) else { continue }
            toRight += toLeft.filter { Self.transferableColumn(of: $0) == from }.map { $0.replacing([from: target]) }
        }
        return self.push(toLeft, into: left).joined(kind, self.push(toRight, into: right), on: .all(own))
            .placed(like: plan).filtered(above)
    }

    /// Returns a cheaper join that has the same result under the conditions, and removes any condition that the new
    /// join implies.
    private func simplified(
        _ plan: LogicalPlan,
        _ kind: JoinKind,
        _ condition: Expression,
        under conditions: inout [Expression]
    ) -> LogicalPlan? {
        let (left, right) = (plan.inputs[0], plan.inputs[1])
        func rejects(_ side: LogicalPlan) -> Bool {
            let ids = side.columnIDs
            // The test of a window's time has to see the NULLs of an outer join, so that it can warn about them.
            return conditions.contains { test in
                let isObserved = test.contains { $0.kind == .isNull && $0.arguments[0].observer != nil }
                return !isObserved && test.readsAny(ids) && test.rejectsNulls(in: ids)
            }
        }
        switch kind {
        case .left where rejects(right) || (condition == .always && right.hasExactlyOneRow):
            return left.joined(.inner, right, on: condition)
        case .full where rejects(left): return left.joined(.left, right, on: condition)
        case .full where rejects(right): return right.joined(.left, left, on: condition)
        case .mark(let column, let test) where self.readCounts[column.id] == 1:
            let mark = column.expression
            guard conditions.count(where: { $0.readsAny([column.id]) }) == 1 else { return nil }
            let matches = Expression.all(condition.conjuncts + test.conjuncts)
            if !conditions.extract(where: { $0 == mark }).isEmpty { return left.joined(.semi, right, on: matches) }
            guard conditions.contains(mark.negated),
                test == .always || test.isNeverNull(given: left.nonNullColumnIDs.union(right.nonNullColumnIDs))
            else { return nil }
            conditions.removeAll { $0 == mark.negated }
            return left.joined(.anti, right, on: matches)
        default: return nil
        }
    }
}
