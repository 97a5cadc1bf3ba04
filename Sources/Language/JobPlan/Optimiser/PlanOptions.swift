/// The planning options supplied by the job runner.
package struct PlanOptions: Hashable, Sendable {
    /// The number of subtasks per stage, at least 1.
    package let parallelism: Int

    /// The job's memory limit, which overrides the one in its definition.
    ///
    /// If neither is set, ``memoryStandardBytes`` applies.
    package let memoryBytes: Int64?

    /// The maximum size of each combine or reduce table.
    ///
    /// If nil, each table gets its share of the job's memory limit.
    package let tableBytes: Int64?

    /// Whether lambdas may run as optimised kernels.
    ///
    /// If false, everything runs on the virtual machine.
    package let kernelsEnabled: Bool

    /// The values that `(param "name")` returns.
    ///
    /// If nil, they are unknown at planning time and calls of `param` are kept.
    package let parameters: [String: String]?

    package static let memoryStandardBytes: Int64 = 1 << 30

    package init(
        parallelism: Int,
        memoryBytes: Int64? = nil,
        tableBytes: Int64? = nil,
        kernelsEnabled: Bool = true,
        parameters: [String: String]? = nil
    ) {
        precondition(parallelism >= 1, "parallelism must be at least 1")
        self.parallelism = parallelism
        self.memoryBytes = memoryBytes
        self.tableBytes = tableBytes
        self.kernelsEnabled = kernelsEnabled
        self.parameters = parameters
    }

    /// The default number of partitions.
    ///
    /// There are two per subtask, which limits the impact of a skewed partition. The count is capped at 64, or at the
    /// subtask count if that is higher, so that small jobs do not create many files.
    package var partitionsStandard: Int {
        max(self.parallelism, min(2 * self.parallelism, Self.partitionsStandardLimit))
    }

    private static let partitionsStandardLimit = 64
}
