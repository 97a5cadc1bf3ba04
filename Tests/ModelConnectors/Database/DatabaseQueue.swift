/// The complete transactions that a job has received, but has not read yet.
struct DatabaseQueue: Sendable {
    struct Entry: Sendable {
        let member: Int
        let message: DatabaseFormat.Message
    }

    private struct Transaction: Sendable {
        var entries: ArraySlice<Entry>
        var end: Int64
        var confirmedAt: Int64?
    }

    /// The number of changes in one poll, which is small so that most transactions need several.
    private static let pollLimit = 2

    private var transactions: [Transaction] = []
    private(set) var position: Int64
    private(set) var allowsBarrier = true

    /// The latest monotonic time before which every committed transaction has been delivered.
    private(set) var confirmedAt: Int64?

    init(position: Int64) { self.position = position }

    var received: Int64 { self.transactions.last?.end ?? self.position }

    func pendingCount(of member: Int) -> Int {
        self.transactions.reduce(0) { sum, transaction in sum + transaction.entries.count { $0.member == member } }
    }

    mutating func add(_ entries: [Entry], through end: Int64) {
        if !entries.isEmpty {
            self.transactions.append(Transaction(entries: entries[...], end: end))
        } else if let last = self.transactions.indices.last {
            self.transactions[last].end = end
        } else {
            self.position = end
        }
    }

    /// Notes that the log ended at ``received`` at the given time.
    mutating func noteEndOfLog(at time: Int64) {
        if let last = self.transactions.indices.last {
            self.transactions[last].confirmedAt = time
        } else {
            self.confirmedAt = time
        }
    }

    /// Removes the next changes if they belong to the member.
    mutating func take(for member: Int) -> [DatabaseFormat.Message] {
        guard let first = self.transactions.first, first.entries.first?.member == member else { return [] }
        let next = first.entries.prefix(Self.pollLimit).prefix { $0.member == member }.map(\.message)
        // A truncation is a batch of its own, as it is in the decoder of PostgreSQL.
        let taken = next.prefix(max(next.firstIndex { $0.weight == .min } ?? next.count, 1))
        self.transactions[0].entries = first.entries.dropFirst(taken.count)
        self.allowsBarrier = taken.count == first.entries.count
        if self.allowsBarrier {
            self.transactions.removeFirst()
            (self.position, self.confirmedAt) = (first.end, first.confirmedAt ?? self.confirmedAt)
        }
        return Array(taken)
    }
}
