internal import DataCore
internal import DataService
internal import Engine
internal import Environment

/// What the top level of a program does with exact data as a whole.
struct ProgramTransaction {
    let calls: DataCalls
    var work: DataWork

    /// Transactions that are open inside of each other: the outermost is committed.
    var depth = 1
    var tryCount = 1

    /// Whether an earlier run has brought it to its end.
    var isReplayed = false

    /// The priority of the last attempt; the store may hold a reservation for it.
    private(set) var priority: DataTransaction.Priority?
    private var owner: UInt64?

    init(_ calls: DataCalls) {
        self.calls = calls
        self.work = DataWork(reading: calls)
    }

    /// Forgets what was done, for another try.
    mutating func retry() {
        self.work = DataWork(reading: self.calls)
        self.tryCount += 1
    }

    /// Decides whether the attempt that is about to be committed asks for priority.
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

    /// Releases the reservation of a transaction that ends without a commit; if this fails, the reservation expires.
    func releaseReservation() {
        guard let priority else { return }
        var release = DataTransaction(operations: [])
        release.priority = priority
        _ = try? self.calls.log.commitAndWait(release)
    }

    /// Whether nobody can have changed anything between what was read: it was one entry, and nothing is written.
    var isSettled: Bool { self.work.operations.isEmpty && self.work.reads.count < 2 }
}
