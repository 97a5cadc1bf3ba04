internal import Platform
internal import Synchronization

/// Returns freed memory to the kernel while a query that spills is above its memory limit.
///
/// The allocator reuses a freed block only in the arena that allocated it. Rows that one thread buffered and another
/// thread consumed would therefore stay resident, in addition to the consumer's own buffers.
final class HeapTrimmer: Sendable {
    private struct State {
        var uncheckedBytes = 0

        /// The anonymous memory above which the heap is trimmed.
        var thresholdBytes: Int
    }

    /// The amount of spilled data that is read or written between two checks of the memory usage.
    private static let checkIntervalBytes = 2 << 20

    /// The minimum growth between two trims, which keeps memory that is in use from causing a trim at every check.
    private static let minimumGrowthBytes = 8 << 20

    private let limitBytes: Int
    private let state: Mutex<State>

    init(limitBytes: Int) {
        self.limitBytes = limitBytes
        self.state = Mutex(State(thresholdBytes: limitBytes))
    }

    /// Records that a block of spilled data was read or written.
    func noteTransfer(byteCount: Int) {
        self.state.withLock { state in
            state.uncheckedBytes += byteCount
            guard state.uncheckedBytes >= Self.checkIntervalBytes else { return }
            state.uncheckedBytes = 0
            guard ProcessUsage.anonymousBytesNow() > state.thresholdBytes else { return }
            HeapMemory.returnFree()
            let growth = max(self.limitBytes / 8, Self.minimumGrowthBytes)
            state.thresholdBytes = max(self.limitBytes, Int(ProcessUsage.anonymousBytesNow()) + growth)
        }
    }
}
