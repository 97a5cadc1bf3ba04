internal import Locks
internal import Platform
internal import QueryEngine

/// Returns freed memory to the kernel while a query that spills is above its memory limit.
///
/// The allocator reuses a freed block only in the arena that allocated it. Rows that one thread buffered and another
/// thread consumed would therefore stay resident, in addition to the consumer's own buffers.
final class HeapTrimmer: Sendable {
    private struct State {
        var uncheckedBytes = 0

        /// The anonymous memory above which the heap is trimmed, if it also exceeds the limit.
        var thresholdBytes = 0
    }

    /// The amount of spilled data that is read or written between two checks of the memory usage.
    private static let checkIntervalBytes = 2 << 20

    /// The minimum growth between two trims, which keeps memory that is in use from causing a trim at every check.
    private static let minimumGrowthBytes = 8 << 20

    private let budget: MemoryBudget
    private let state: Mutex<State>

    init(_ budget: MemoryBudget) {
        self.budget = budget
        self.state = Mutex(State())
    }

    /// Records that a block of spilled data was read or written.
    func noteTransfer(byteCount: Int) {
        self.state.withLock { state in
            state.uncheckedBytes += byteCount
            guard state.uncheckedBytes >= Self.checkIntervalBytes else { return }
            state.uncheckedBytes = 0
            let limitBytes = 2 * self.budget.poolBytes
            guard ProcessUsage.anonymousBytesNow() > max(state.thresholdBytes, limitBytes) else { return }
            HeapMemory.returnFree()
            let growth = max(limitBytes / 8, Self.minimumGrowthBytes)
            state.thresholdBytes = Int(ProcessUsage.anonymousBytesNow()) + growth
        }
    }
}
