import CoreTypes

/// A queue of records to piggyback on outgoing messages, in which the least transmitted records come first.
struct UpdateQueue: Sendable {
    private struct Entry: Sendable {
        var record: MemberRecord
        var sentCount = 0
    }

    private let limit: Int

    /// The queued records, at most one per member.
    private var entries: [Entry] = []

    init(limit: Int) {
        self.limit = limit
    }

    /// Adds a record with a transmission count of zero, replacing any older record of the same member.
    mutating func add(_ record: MemberRecord) {
        self.entries.removeAll { $0.record.id == record.id }
        guard self.entries.count < self.limit else { return }
        self.entries.insert(Entry(record: record), at: 0)
    }

    /// Returns up to `count` records to send, and removes each record once it has been sent `times` times.
    mutating func take(_ count: Int, times: Int) -> [MemberRecord] {
        self.entries.sort { $0.sentCount < $1.sentCount }
        let taken = self.entries.prefix(count).map(\.record)
        for index in 0..<min(count, self.entries.count) { self.entries[index].sentCount += 1 }
        self.entries.removeAll { $0.sentCount >= times }
        return taken
    }
}
