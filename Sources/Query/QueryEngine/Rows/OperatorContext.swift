package import Columns
internal import MemoryShare
internal import Synchronization

/// The resources available to a subtask's operators.
package struct OperatorContext: Sendable {
    package let memory: MemoryBudget
    package let spill: any BatchSpillStore

    /// A cancellation check that long-running loops poll, throwing `QueryError.cancelled` if it returns true.
    package let isCancelled: @Sendable () -> Bool

    package init(
        memory: MemoryBudget,
        spill: any BatchSpillStore,
        isCancelled: @escaping @Sendable () -> Bool = { false }
    ) {
        self.memory = memory
        self.spill = spill
        self.isCancelled = isCancelled
    }

    package func checkCancellation() throws(QueryError) {
        if self.isCancelled() { throw .cancelled }
    }
}

/// The memory budget for the queries in a process.
///
/// Buffered rows and shared join tables reserve memory from a common pool, and spill if it is exhausted. In addition,
/// each running subtask has an allowance of ``operatorBytes`` for its source's hash table or sort buffer, and another
/// for its last operator. These allowances are always available, so a full pool never blocks progress.
package final class MemoryBudget: Sendable {
    /// The size of the pool, which is half of the limit.
    package var poolBytes: Int { MemoryShare.scaled(self.planned.poolBytes) }
    package var operatorBytes: Int { MemoryShare.scaled(self.planned.operatorBytes) }
    private let planned: (poolBytes: Int, operatorBytes: Int)
    private let reserved = Atomic<Int>(0)

    /// Divides a memory limit among `threadCount` threads.
    ///
    /// `tableBytes` caps the pool and each allowance, so that tests can force spilling. An operator always accepts one
    /// batch, however small its allowance is.
    package init(limitBytes: Int, threadCount: Int, tableBytes: Int? = nil) {
        let cap = tableBytes ?? .max
        self.planned = (min(limitBytes / 2, cap), min(limitBytes / (6 * max(threadCount, 1)), cap))
    }

    /// Reserves memory from the pool, or returns false if too little is left.
    package func reserve(_ byteCount: Int) -> Bool {
        guard self.reserved.add(byteCount, ordering: .relaxed).newValue > self.poolBytes else { return true }
        self.release(byteCount)
        return false
    }

    package func release(_ byteCount: Int) { self.reserved.subtract(byteCount, ordering: .relaxed) }

    package var reservedBytes: Int { self.reserved.load(ordering: .relaxed) }
}

/// Temporary disk storage for spilled batches, provided by the job.
package protocol BatchSpillStore: Sendable {
    func makeRun() throws(QueryError) -> any BatchRunWriter
}

/// A writer for one spilled run.
///
/// If it is released before the run is finished, the disk space is freed.
package protocol BatchRunWriter: AnyObject {
    /// Appends a record of any size.
    func append(_ record: Bytes) throws(QueryError)
    func finish() throws(QueryError) -> any BatchRun
}

/// A completed spilled run.
///
/// Its disk space is freed when the last reference is released.
package protocol BatchRun: AnyObject, Sendable {
    /// Opens the run at its start.
    ///
    /// Several threads may read a run at once.
    func makeReader() throws(QueryError) -> any BatchRunReader
}

/// A sequential reader of one spilled run.
package protocol BatchRunReader: AnyObject {
    /// Returns the next record, which is valid until the next call, or nil at the end.
    func next() throws(QueryError) -> Bytes?
}
