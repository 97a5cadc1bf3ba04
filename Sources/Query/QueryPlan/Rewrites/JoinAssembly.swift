internal import Columns
internal import Expressions

/// The pass that removes the cross products that other operators separate from the joins that could connect them.
///
/// A filter, a computed column and a left, semi, anti or mark join process each left row on its own, so they commute
/// with inner joins. The pass takes such a tree apart, and applies its parts in their written order as soon as their
/// columns are available. It forms a cross product only if no part can be applied.
///
/// The resulting order determines stored state, so a change to it needs a new planner generation.
struct JoinAssembly {
    private struct Part {
        enum Kind {
            case relation
            case condition(Expression)
            /// An operator whose first input is replaced.
            case step
        }

        let kind: Kind
        let plan: LogicalPlan
        var readIDs: Set<Int> = []

        /// The parts that must be applied first, because this one may fail for the rows that they remove.
        var guards: Set<Int> = []

        var condition: Expression? { if case .condition(let condition) = self.kind { condition } else { nil } }

        var removesRows: Bool {
            switch (self.kind, self.plan.operation) {
            case (.relation, _), (.step, .extend), (.step, .join(.left, _)): false
            default: true
            }
        }
    }

    /// A plan and the indexes of the parts that it contains.
    private struct Component {
        var plan: LogicalPlan { didSet { self.columnIDs = self.plan.columnIDs } }
        var columnIDs: Set<Int>
        var parts: Set<Int>
    }

    private var parts: [Part] = []
    private var components: [Component] = []
    private var pending: [Int] = []

    /// Returns the rewritten plan, and sets `isChanged` if it has fewer cross products.
    static func rewrite(_ original: LogicalPlan, isChanged: inout Bool) -> LogicalPlan {
        var plan = original
        if case let writtenCount = self.productCount(plan), writtenCount > 0, plan.outerColumnIDs.isEmpty {
            var assembly = JoinAssembly()
            assembly.add(plan, under: [], keyIDs: [])
            let assembled = assembly.assemble(like: plan)
            if assembled.productCount < writtenCount { (plan, isChanged) = (assembled.plan, true) }
        }
        func descend(_ plan: LogicalPlan) -> LogicalPlan {
            let openCount = self.openInputCount(plan)
            return plan.over(
                plan.inputs.enumerated().map { $0 < openCount ? descend($1) : self.rewrite($1, isChanged: &isChanged) }
            )
        }
        return descend(plan)
    }

    /// Returns the number of leading inputs whose tables may move across an operator.
    private static func openInputCount(_ plan: LogicalPlan) -> Int {
        guard plan.expressions.allSatisfy(\.isPure) else { return 0 }
        switch plan.operation {
        case .filter, .extend: return 1
        case .join(.full, _), .join(.right, _): return 0
        case .join(let kind, let condition):
            let right = plan.inputs[1]
            // Temporal joins and outer interval joins depend on the event time of their written input.
            guard !plan.inputs.contains(where: \.isVersions), right.outerColumnIDs.isEmpty else { return 0 }
            if kind == .inner { return 2 }
            return JoinConnection.timeBoundCount(condition.conjuncts, plan.input.columnIDs, right.columnIDs) > 0 ? 0 : 1
        default: return 0
        }
    }

    private static func productCount(_ plan: LogicalPlan) -> Int {
        let open = plan.inputs.prefix(self.openInputCount(plan))
        let isProduct =
            open.count == 2
            && !JoinConnection.connects(plan.expressions[0].conjuncts, open[0].columnIDs, open[1].columnIDs)
        return open.reduce(isProduct ? 1 : 0) { $0 + self.productCount($1) }
    }

    // MARK: Taking a tree apart

    /// Adds the parts of a plan, given the conditions above it and the columns that join keys may depend on.
    private mutating func add(_ plan: LogicalPlan, under conditions: [Expression], keyIDs: Set<Int>) {
        let start = self.parts.count
        guard Self.productCount(plan) > 0 else {
            self.components.append(Component(plan: plan, columnIDs: plan.columnIDs, parts: [start]))
            return self.parts.append(Part(kind: .relation, plan: plan))
        }
        switch plan.operation {
        case .filter, .join(.inner, _): self.addConjuncts(of: plan, under: conditions, keyIDs: keyIDs)
        case .join(.left, _) where conditions.contains { $0.rejectsNulls(in: plan.inputs[1].columnIDs) }:
            self.addConjuncts(of: plan, under: conditions, keyIDs: keyIDs)
        case .extend(let values):
            let outputs = zip(plan.addedColumns, values).map { (column: $0, value: $1) }
            let keys = outputs.filter { keyIDs.contains($0.column.id) }
            self.add(plan.input, under: conditions, keyIDs: keyIDs.union(keys.flatMap(\.value.columnIDs)))
            let (filters, all) = (self.filters(from: start), Set(start..<self.parts.count))
            for key in keys {
                // An empty table also removes the rows for which a key would fail.
                let guards: Set<Int> = key.value.needsGuard ? all : key.value.canFail ? filters : []
                self.addStep(plan.input.extended([key]).placed(like: plan), after: guards)
            }
            guard case let rest = outputs.filter({ !keyIDs.contains($0.column.id) }), !rest.isEmpty else { return }
            self.addStep(plan.input.extended(rest).placed(like: plan), after: Set(start..<self.parts.count))
        default:
            self.add(plan.input, under: conditions, keyIDs: keyIDs.union(plan.readColumnIDs))
            let canFail =
                if case .join(.single, _) = plan.operation { true } else {
                    plan.expressions.contains(where: \.needsGuard)
                }
            self.addStep(plan, after: canFail ? Set(start..<self.parts.count) : [])
        }
    }

    /// Adds the inputs and the condition of a filter, or of a join that is equivalent to an inner join.
    private mutating func addConjuncts(of plan: LogicalPlan, under conditions: [Expression], keyIDs: Set<Int>) {
        let (start, sides) = (self.parts.count, plan.inputs.map(\.columnIDs))
        var guarded = plan.expressions[0].conjuncts
        let movable = guarded.extract {
            !$0.needsGuard || sides.count == 2 && $0.keyPair(left: sides[0], right: sides[1]) != nil
        }
        for input in plan.inputs {
            self.add(input, under: conditions + movable, keyIDs: keyIDs.union(movable.flatMap(\.columnIDs)))
        }
        let filters = self.filters(from: start)
        for value in movable {
            let guards = value.needsGuard ? filters : []
            self.pending.append(self.parts.count)
            self.parts.append(Part(kind: .condition(value), plan: plan, readIDs: value.columnIDs, guards: guards))
        }
        guard !guarded.isEmpty else { return }
        self.addStep(plan.filtered(guarded).placed(like: plan), after: Set(start..<self.parts.count))
    }

    private mutating func addStep(_ plan: LogicalPlan, after guards: Set<Int>) {
        let readIDs = plan.readColumnIDs.intersection(plan.input.columnIDs)
        self.pending.append(self.parts.count)
        self.parts.append(Part(kind: .step, plan: plan, readIDs: readIDs, guards: guards))
    }

    private func filters(from start: Int) -> Set<Int> {
        Set((start..<self.parts.count).filter { self.parts[$0].removesRows })
    }

    // MARK: Assembling the parts

    private mutating func assemble(like root: LogicalPlan) -> (plan: LogicalPlan, productCount: Int) {
        var productCount = 0
        while true {
            if case let pending = self.pending, pending.contains(where: { self.apply($0) }) { continue }
            guard self.components.count > 1 else { break }
            self.join(0, 1, like: root)
            productCount += 1
        }
        // A part that reads a column of no component cannot be placed, and must not be dropped.
        return self.pending.isEmpty ? (self.components[0].plan, productCount) : (root, .max)
    }

    /// Applies a part and returns true, unless it needs a cross product or another pending part.
    private mutating func apply(_ index: Int) -> Bool {
        let part = self.parts[index]
        guard let owners = self.owners(of: part) else { return false }
        if owners.count <= 1 {
            let owner = owners.first ?? 0
            let input = self.components[owner].plan
            self.components[owner].plan =
                part.condition.map { input.filtered($0).placed(like: part.plan) }
                ?? part.plan.over([input] + part.plan.inputs.dropFirst())
            self.components[owner].parts.insert(index)
            self.pending.removeAll { $0 == index }
            return true
        }
        guard owners.count == 2, part.condition != nil else { return false }
        let conditions = self.conditions(between: owners).compactMap { self.parts[$0].condition }
        let sides = owners.map { self.components[$0].columnIDs }
        guard JoinConnection.connects(conditions, sides[0], sides[1]) else { return false }
        self.join(owners[0], owners[1], like: part.plan)
        return true
    }

    /// Returns the components that have a part's columns and guards, or nil if some of those are still pending.
    private func owners(of part: Part) -> [Int]? {
        let owners: [Int?] =
            part.readIDs.map { id in self.components.firstIndex { $0.columnIDs.contains(id) } }
            + part.guards.map { index in self.components.firstIndex { $0.parts.contains(index) } }
        return owners.contains(nil) ? nil : Set(owners.compactMap(\.self)).sorted()
    }

    private func conditions(between owners: [Int]) -> [Int] {
        self.pending.filter { self.parts[$0].condition != nil && self.owners(of: self.parts[$0]) == owners }
    }

    private mutating func join(_ first: Int, _ second: Int, like origin: LogicalPlan) {
        let own = self.conditions(between: [first, second])
        let condition = Expression.all(own.compactMap { self.parts[$0].condition })
        let (left, right) = (self.components[first], self.components.remove(at: second))
        self.components[first].plan = left.plan.joined(.inner, right.plan, on: condition).placed(like: origin)
        self.components[first].parts.formUnion(right.parts.union(own))
        self.pending.removeAll(where: own.contains)
    }
}
