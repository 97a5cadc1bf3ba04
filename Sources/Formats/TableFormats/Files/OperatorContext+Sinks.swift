package import QueryEngine

extension OperatorContext {
    /// Creates the context of a sink that sorts rows outside any query, and spills them to unnamed files.
    package init(sortBytes: Int, directory: String) {
        let memory = MemoryBudget(limitBytes: .max, threadCount: 1, tableBytes: sortBytes)
        self.init(memory: memory, spill: TemporaryRuns(directory: directory))
    }
}
