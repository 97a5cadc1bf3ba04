internal import Columns
internal import Expressions

/// A tree of inner joins, flattened into a list of inputs and a list of conditions.
struct JoinRegion {
    private(set) var relations: [LogicalPlan] = []
    var conditions: [Expression] = []

    /// The index of the relation that produces each column.
    private var owners: [Int: Int] = [:]

    /// Whether an operator is an inner join whose right input does not refer to its left one.
    static func isMember(_ plan: LogicalPlan) -> Bool {
        guard case .join(.inner, _) = plan.operation else { return false }
        let outer = plan.inputs[1].outerColumnIDs
        return outer.isEmpty || !plan.input.columns.contains { outer.contains($0.id) }
    }

    init(_ plan: LogicalPlan) {
        self.add(plan, isRoot: true)
        for (index, relation) in self.relations.enumerated() {
            for column in relation.columns { self.owners[column.id] = index }
        }
    }

    private mutating func add(_ plan: LogicalPlan, isRoot: Bool = false) {
        guard isRoot || Self.isMember(plan) else { return self.relations.append(plan) }
        for input in plan.inputs { self.add(input) }
        self.conditions += plan.expressions[0].simplifiedConjuncts
    }

    func owner(of column: Int) -> Int? { self.owners[column] }

    /// Returns the relations that an expression reads, in ascending order.
    func owners(of expression: Expression) -> [Int] {
        Set(expression.columnIDs.compactMap { self.owners[$0] }).sorted()
    }

    /// The equivalence classes of columns implied by the join conditions, in order of first occurrence.
    var equalColumns: [[PlanColumn]] {
        var classes: [[PlanColumn]] = []
        var classIndexes: [Int: Int] = [:]
        for condition in self.conditions {
            guard let (left, right) = condition.equatedColumns, self.owners[left] != nil, self.owners[right] != nil
            else {
                continue
            }
            for id in [left, right] where classIndexes[id] == nil {
                classIndexes[id] = classes.count
                classes.append([PlanColumn(id: id, type: condition.arguments[0].type)])
            }
            guard let first = classIndexes[left], let second = classIndexes[right], first != second else { continue }
            let (kept, merged) = (min(first, second), max(first, second))
            for column in classes[merged] { classIndexes[column.id] = kept }
            classes[kept] += classes[merged]
            classes[merged] = []
        }
        return classes.filter { !$0.isEmpty }
    }
}
