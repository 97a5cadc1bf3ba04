internal import Columns

/// A pure state machine that delivers complete transactions, and decides when the job has caught up.
///
/// `File` holds the pages that do not fit in memory. Times are milliseconds of a monotonic clock.
struct ChangeQueue<File: Sendable>: Sendable {
    /// The snapshot, or one or more whole transactions.
    struct Batch: Sendable {
        var pages: [ChangePage] = []
        var file: File?
        var memoryBytes = 0

        /// The position from which a job resumes after this batch.
        var end = LogPosition.beforeSnapshot

        /// The last transaction before ``end``, or nil if it is that of the previous batch.
        var mark: CommitMark?
    }

    /// The limits at which the connection is no longer read.
    private static var limits: (memoryBytes: Int, batches: Int, files: Int) { (2 << 20, 64, 2) }

    /// The time for which the job may be behind the end of the log and still count as caught up.
    private static var delayLimit: Int64 { 1_000 }

    /// The batches, whose pages are in reverse order.
    private var batches: [Batch] = []

    /// An end of the server's log that has not been delivered yet, and the time at which it was observed.
    private var target: (end: Int64, time: Int64)?

    /// The end of the last batch that has been delivered completely.
    private(set) var position: Int64
    private(set) var mark: CommitMark
    private(set) var allowsBarrier = true

    /// The number of undelivered changes of each member.
    private(set) var pendingCounts: [Int]

    /// The latest time before which every committed transaction has been delivered.
    private(set) var confirmedAt: Int64?

    init(memberCount: Int, position: Int64, mark: CommitMark? = nil) {
        self.mark = mark ?? CommitMark(position: position)
        self.pendingCounts = Array(repeating: 0, count: memberCount)
        self.position = position
    }

    /// The position from which a new connection must continue.
    var received: Int64 { self.batches.last?.end ?? self.position }
    var receivedMark: CommitMark { self.batches.compactMap(\.mark).last ?? self.mark }

    var isEmpty: Bool { self.batches.isEmpty }

    var isFull: Bool {
        self.batches.count >= Self.limits.batches || self.batches.count { $0.file != nil } >= Self.limits.files
            || self.batches.reduce(0) { $0 + $1.memoryBytes } >= Self.limits.memoryBytes
    }

    mutating func add(_ batch: Batch) {
        if !batch.pages.isEmpty {
            for page in batch.pages { self.pendingCounts[page.member] += page.count }
            self.batches.append(batch)
            self.batches[self.batches.count - 1].pages.reverse()
        } else if self.batches.isEmpty {
            self.complete(batch)
        } else {
            let last: Int = self.batches.count - 1
            (self.batches[last].end, self.batches[last].mark) = (batch.end, batch.mark ?? self.batches[last].mark)
        }
    }

    /// Removes the next page if it belongs to the member.
    mutating func take(for member: Int) -> (page: ChangePage, file: File?)? {
        guard self.batches.first?.pages.last?.member == member else { return nil }
        let (page, file) = (self.batches[0].pages.removeLast(), self.batches[0].file)
        self.pendingCounts[member] -= page.count
        self.allowsBarrier = self.batches[0].pages.isEmpty
        if self.allowsBarrier { self.complete(self.batches.removeFirst()) }
        return (page, file)
    }

    mutating func noteEndOfLog(_ end: Int64, at time: Int64) {
        self.target = self.target ?? (end, time)
        self.advance(to: self.position)
    }

    func isCaughtUp(at now: Int64) -> Bool {
        self.confirmedAt != nil && now - (self.target?.time ?? now) < Self.delayLimit
    }

    private mutating func complete(_ batch: Batch) {
        self.mark = batch.mark ?? self.mark
        self.advance(to: batch.end)
    }

    private mutating func advance(to position: Int64) {
        self.position = position
        guard let target, target.end <= position else { return }
        (self.confirmedAt, self.target) = (target.time, nil)
    }
}
