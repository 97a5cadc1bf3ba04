import CoreTypes

/// The in-memory part of the Raft log, which follows the snapshot.
///
/// It has no gaps, and its terms never decrease.
struct RaftLog: Sendable {
    /// The position of the entry that precedes the first stored entry.
    private(set) var base: LogPosition
    private var entries: [LogEntry]

    /// Creates a log.
    ///
    /// `entries` must follow `base` without a gap.
    init(base: LogPosition, entries: [LogEntry] = []) {
        self.base = base
        self.entries = entries
    }

    var last: LogPosition {
        guard let entry = self.entries.last else { return self.base }
        return entry.position
    }

    var lastIndex: LogIndex { LogIndex(rawValue: self.base.index.rawValue + UInt64(self.entries.count)) }

    /// Returns the term at an index, or nil if the index is before the base or after the last entry.
    func term(at index: LogIndex) -> Term? {
        if index == self.base.index { return self.base.term }
        guard index > self.base.index, index <= self.lastIndex else { return nil }
        return self.entries[self.offset(of: index)].term
    }

    func holds(_ position: LogPosition) -> Bool { self.term(at: position.index) == position.term }

    /// Returns the entry at an index, which must be in the log.
    func entry(at index: LogIndex) -> LogEntry { self.entries[self.offset(of: index)] }

    /// Returns as many entries from `first` through `last` as the limits allow, but at least one, regardless of its
    /// size.
    func entries(from first: LogIndex, through last: LogIndex, countLimit: Int, bytesLimit: Int = .max) -> [LogEntry] {
        guard first <= last, first > self.base.index, first <= self.lastIndex else { return [] }
        let start = self.offset(of: first)
        let end = start + min(countLimit, min(self.entries.count, self.offset(of: last) + 1) - start)
        guard bytesLimit < .max else { return Array(self.entries[start..<end]) }
        var byteCount = 0
        var stop = start
        while stop < end {
            byteCount += self.entries[stop].byteCount
            if byteCount > bytesLimit && stop > start { break }
            stop += 1
        }
        return Array(self.entries[start..<stop])
    }

    /// Returns the number of entries that fit within the limits, counting backwards from and including `index`.
    ///
    /// The index must be in the log.
    func entryCount(through index: LogIndex, countLimit: Int, bytesLimit: Int) -> Int {
        let end = self.offset(of: index) + 1
        var count = 0
        var byteCount = 0
        while count < min(countLimit, end) {
            byteCount += self.entries[end - count - 1].byteCount
            guard byteCount <= bytesLimit else { break }
            count += 1
        }
        return count
    }

    /// Returns the newest position at or before `index` whose term is at most `term`.
    ///
    /// No later position can match a log that has `term` at `index`.
    ///
    /// - Complexity: linear in the number of entries of later terms.
    func lastPosition(before index: LogIndex, termAtMost term: Term) -> LogPosition {
        var index = min(index, self.lastIndex)
        while index > self.base.index {
            let entry = self.entries[self.offset(of: index)]
            if entry.term <= term { return entry.position }
            index = index.previous()
        }
        return self.base
    }

    mutating func append(_ entry: LogEntry) { self.entries.append(entry) }

    mutating func truncate(from index: LogIndex) {
        self.entries.removeSubrange(self.offset(of: index)...)
    }

    /// Discards the entries up to and including `index`.
    ///
    /// The index must be in the log and covered by a snapshot.
    mutating func discard(through index: LogIndex) {
        guard index > self.base.index, let term = self.term(at: index) else { return }
        self.entries.removeSubrange(0...self.offset(of: index))
        self.base = LogPosition(term: term, index: index)
    }

    /// Discards all entries, so that the log continues from a snapshot that ends at `base`.
    mutating func reset(to base: LogPosition) {
        self.entries = []
        self.base = base
    }

    private func offset(of index: LogIndex) -> Int { Int(index.rawValue - self.base.index.rawValue) - 1 }
}
