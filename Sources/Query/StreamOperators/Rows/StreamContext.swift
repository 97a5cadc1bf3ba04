package import Columns
internal import MemoryShare
package import Pieces
package import QueryEngine
package import RowState

/// The context of a streaming operator: its subtask and the resources that it may use.
package struct StreamContext {
    package var subtask: Int
    package var parallelism: Int

    /// The memory limit for the operator's state and buffers, above which it spills to disk.
    package var memoryBytes: Int

    /// The part of the limit that the node grants now, which never applies to the size of a record or a partition.
    var currentBytes: Int { MemoryShare.scaled(self.memoryBytes) }

    /// The parts of the operator's state that can spill while it is idle.
    package let holders = MemoryHolders()

    /// The context for any batch operators, such as a sort, that this operator uses internally.
    package var batch: OperatorContext

    /// A function that creates a file for spilled state.
    package var makeScratchFile: () throws -> any ScratchFile

    /// Whether the operator computes or writes running totals, which reach their sink between checkpoints.
    package var isPrompt = false

    /// The failed rows that may still be retracted, or nil if errors are thrown immediately.
    package var withheld: WithheldRows?

    /// The receiver of each row of a table that cannot be applied, or nil if such a row fails the job.
    package var skip: ((_ row: ColumnBatch, QueryError) throws(QueryError) -> Void)?

    /// Whether only a checkpoint publishes the results, so that an aggregate gains from holding more changes.
    package var hasLargeBuffers = false

    /// The expired rows of a join, or nil if the program has chosen to drop late rows.
    package var history: (any RowHistory)?

    /// How a window reads its aggregates from the checkpoint.
    package var aggregates = RestoredAggregates()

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

/// A part of an operator's state that can spill.
package protocol MemoryHolder: AnyObject {
    /// Frees the memory above a limit that has been lowered.
    func shrink() throws(QueryError)
}

/// The holders of one operator.
package final class MemoryHolders {
    private struct Entry { weak var holder: (any MemoryHolder)? }

    private var entries: [Entry] = []

    package func add(_ holder: any MemoryHolder) {
        self.entries = self.entries.filter { $0.holder != nil } + [Entry(holder: holder)]
    }

    package func shrink() throws(QueryError) { for entry in self.entries { try entry.holder?.shrink() } }
}
