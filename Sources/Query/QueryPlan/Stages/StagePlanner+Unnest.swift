internal import Expressions

extension StagePlanner {
    func unnest(_ plan: LogicalPlan, _ array: Expression, keepsEmpty: Bool, needed: Set<Int>) -> Fragment {
        var fragment = self.fragment(plan.input, needed: plan.neededInputColumns(for: needed)[0])
        let kept = fragment.layout.indices.filter { needed.contains(fragment.layout[$0].id) }
        fragment.append(
            .unnest(self.binding(to: fragment.layout)(array), keepsEmpty: keepsEmpty, output: kept),
            "\(keepsEmpty ? "outer " : "")unnest \(self.text([array]))",
            layout: kept.map { fragment.layout[$0] } + plan.addedColumns,
            rows: self.rows(of: plan)
        )
        return fragment
    }
}
