internal import Expressions

extension LogicalPlan {
    /// Returns the columns that each input must provide in order to produce the given output columns.
    package func neededInputColumns(for needed: Set<Int>) -> [Set<Int>] {
        func read(_ columns: [PlanColumn], _ values: [[Expression]]) -> Set<Int> {
            var ids: Set<Int> = []
            for (column, expressions) in zip(columns, values) where needed.contains(column.id) {
                for expression in expressions { expression.addColumnIDs(to: &ids) }
            }
            return ids
        }
        switch self.operation {
        case .scan, .values, .shared: return []
        case .recursion, .workingTable: return self.inputs.map(\.columnIDs)
        case .filter, .sort, .limit, .join, .window: return self.inputs.map { _ in needed.union(self.readColumnIDs) }
        case .project(let values): return [read(self.columns, values.map { [$0] })]
        case .extend(let values): return [needed.union(read(self.addedColumns, values.map { [$0] }))]
        case .transform: return [self.readColumnIDs]
        case .expand(let rows):
            return [read(self.columns, self.columns.indices.map { index in rows.map { $0[index] } })]
        case .aggregate(let keys, let calls):
            // The arguments of a DISTINCT call become keys, even if its result is not needed.
            return [
                (keys + calls.filter(\.isDistinct).flatMap(\.expressions)).reduce(
                    into: read(self.columns.suffix(calls.count), calls.map(\.expressions))
                ) {
                    $1.addColumnIDs(to: &$0)
                }
            ]
        case .unnest, .timeWindow: return [needed.union(self.readColumnIDs)]
        case .unionAll:
            return self.inputs.map {
                Set(zip(self.columns, $0.columns).filter { needed.contains($0.0.id) }.map(\.1.id))
            }
        }
    }

    /// Returns a window operator without the calls whose results are not needed, and any other operator unchanged.
    func droppingWindowCalls(except needed: Set<Int>) -> LogicalPlan {
        guard case .window(var specification) = self.operation else { return self }
        let kept = zip(self.addedColumns, specification.calls).filter { needed.contains($0.0.id) }
        guard kept.count < specification.calls.count else { return self }
        specification.calls = kept.map(\.1)
        return LogicalPlan(.window(specification), [self.input], columns: self.input.columns + kept.map(\.0))
    }
}

extension SharedPlans {
    /// Returns, for each shared plan, the sorted positions of the columns that are actually used.
    func usedPositions(below roots: [LogicalPlan]) -> [Int: [Int]] {
        var used: [Int: Set<Int>] = [:]
        func visit(_ plan: LogicalPlan, _ needed: Set<Int>) {
            if case .shared(let shared) = plan.operation {
                used[shared.id, default: []].formUnion(
                    plan.columns.indices.filter { needed.contains(plan.columns[$0].id) }
                )
            }
            for (input, ids) in zip(
                plan.inputs,
                plan.droppingWindowCalls(except: needed).neededInputColumns(for: needed)
            ) { visit(input, ids) }
        }
        for root in roots { visit(root, root.columnIDs) }
        for id in self.order(below: roots).reversed() {
            guard let definition = self.definitions[id] else { continue }
            visit(definition, Set(used[id, default: []].map { definition.columns[$0].id }))
        }
        return used.mapValues { $0.sorted() }
    }
}
