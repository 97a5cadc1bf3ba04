internal import Columns

extension Fragment {
    /// Passes a limit to the table if every row that it returns reaches the end of the fragment.
    mutating func limitScan(to count: Int) {
        guard self.isPlainScan, case .scan(var step) = self.stages[0].source, step.filters.isEmpty,
            step.keyFilters.isEmpty,
            self.stages[0].operators.allSatisfy({ if case .project = $0 { true } else { false } })
        else { return }
        step.request.limit = count
        self.stages[0].source = .scan(step)
    }
}
