package import QueryEngine
package import RowState

/// The subtask in which an operator runs, and the resources that it may use.
package struct StreamContext {
    package var subtask: Int
    package var parallelism: Int

    /// The memory that the operator may use for its state and its buffers, beyond which it spills.
    package var memoryBytes: Int

    /// The resources of the batch code that the operator runs, such as a sort.
    package var batch: OperatorContext

    /// A function that creates a file for spilled state.
    package var makeScratchFile: () throws -> any ScratchFile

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
