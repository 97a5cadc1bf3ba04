internal import DataCore
internal import DataService
internal import Engine
internal import Environment

/// A transaction that a program's top-level code runs against the transactional store.
struct ProgramTransaction {
    let calls: DataCalls
    var work: DataWork

    /// The nesting depth.
    ///
    /// Only the outermost transaction is committed.
    var depth = 1
    var tryCount = 1

    /// Whether an earlier run has already completed the transaction.
    var isReplayed = false

    /// The priority of the most recent attempt.
    ///
    /// The store may hold a reservation for that attempt.
    private(set) var priority: DataTransaction.Priority?
    private var owner: UInt64?

    init(_ calls: DataCalls) {
        self.calls = calls
        self.work = DataWork(reading: calls)
    }

    /// Discards the work done so far, in preparation for another attempt.
    mutating func retry() {
        self.work = DataWork(reading: self.calls)
        self.tryCount += 1
    }

    /// Decides whether the upcoming commit attempt requests priority over conflicting transactions.
    mutating func updatePriority(_ entropy: any Entropy) {
        guard self.tryCount > 1 else { return }
        let owner = self.owner ?? entropy.next()
        let left = self.calls.millisecondsLeft
        self.owner = owner
        self.priority = DataTransaction.Priority(
            owner: owner,
            attempt: self.tryCount,
            elapsedMilliseconds: self.calls.timeoutMilliseconds - left
        )
    }

    /// Releases the store reservation of a transaction that ends without committing.
    ///
    /// If the release fails, the reservation eventually expires.
    func releaseReservation() {
        guard let priority else { return }
        var release = DataTransaction(operations: [])
        release.priority = priority
        _ = try? self.calls.log.commitAndWait(release)
    }

    /// Whether the transaction needs no commit, because it writes nothing and has read at most one entry.
    var isSettled: Bool { self.work.operations.isEmpty && self.work.reads.count < 2 }
}
