internal import DequeModule

/// A list of the most recently changed keys in a store, for its observers.
///
/// Each replica keeps its own list, and snapshots do not include it.
package struct RecentChanges: Sendable {
    package enum Change: Hashable, Sendable {
        /// A row was written or removed, or has expired.
        case row(DataKey)
        /// An item became available in a queue.
        case queue(DataKey)
    }

    private struct Entry: Sendable {
        let index: UInt64
        let change: Change
    }

    /// The maximum number of retained changes.
    ///
    /// An observer that lags further behind must rescan the store.
    static let limit = 65_536

    private var entries = Deque<Entry>()

    /// The log index after which the list contains every change.
    private var completeAfter: UInt64

    /// The index of the last command that the store has applied, or 0 if there is none.
    package private(set) var newest: UInt64

    /// Creates an empty list.
    ///
    /// `newest` is the last index in the snapshot that the store starts from.
    init(after newest: UInt64 = 0) { (self.completeAfter, self.newest) = (newest, newest) }

    mutating func begin(_ index: UInt64) {
        if self.newest == 0 { self.completeAfter = index - 1 }
        self.newest = index
    }

    mutating func add(_ change: Change) {
        if self.entries.count == Self.limit, let first = self.entries.popFirst() { self.completeAfter = first.index }
        self.entries.append(Entry(index: self.newest, change: change))
    }

    /// Returns the changes after `index` in order, or nil if some of them are no longer retained.
    package func after(_ index: UInt64) -> [Change]? {
        guard (self.completeAfter...self.newest).contains(index) else { return nil }
        var (low, high) = (0, self.entries.count)
        while low < high {
            let middle = (low + high) / 2
            if self.entries[middle].index <= index { low = middle + 1 } else { high = middle }
        }
        return self.entries[low...].map(\.change)
    }
}
