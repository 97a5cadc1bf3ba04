package import Columns
package import QueryEngine
package import RowState

/// The context of a streaming operator: its subtask and the resources that it may use.
package struct StreamContext {
    package var subtask: Int
    package var parallelism: Int

    /// The memory limit for the operator's state and buffers, above which it spills to disk.
    package var memoryBytes: Int

    /// The context for any batch operators, such as a sort, that this operator uses internally.
    package var batch: OperatorContext

    /// A function that creates a file for spilled state.
    package var makeScratchFile: () throws -> any ScratchFile

    /// The failed rows that may still be retracted, or nil if errors are thrown immediately.
    package var withheld: WithheldRows?

    /// The receiver of each row of a table that cannot be applied, or nil if such a row fails the job.
    package var skip: ((_ row: ColumnBatch, QueryError) throws(QueryError) -> Void)?

    /// Whether only a checkpoint publishes the results, so that an aggregate gains from holding more changes.
    package var hasLargeBuffers = false

    package init(
        subtask: Int,
        parallelism: Int,
        memoryBytes: Int,
        batch: OperatorContext,
        makeScratchFile: @escaping () throws -> any ScratchFile
    ) {
        self.subtask = subtask
        self.parallelism = parallelism
        self.memoryBytes = memoryBytes
        self.batch = batch
        self.makeScratchFile = makeScratchFile
    }

    /// Returns whether this subtask owns the keys with the given hash.
    func owns(_ hash: UInt64) -> Bool { KeyGroups.owner(of: hash, parallelism: self.parallelism) == self.subtask }
}
