package import DataCore

/// A simulated log of the transactional store with several readers, each of which may lag behind.
package struct SimulatedLog: Sendable {
    /// The committed state, which all readers eventually reach.
    package private(set) var store = DataStore()
    private var entries: [DataCommand] = []
    private var readers: [(store: DataStore, entryCount: Int)]

    package init(readerCount: Int) {
        self.readers = Array(repeating: (DataStore(), 0), count: readerCount)
    }

    package mutating func commit(_ command: DataCommand) -> DataOutcome {
        var command = command
        // Drop transaction priorities, because they would exclude schedules that the simulation must explore.
        if case .transact(var transaction) = command, transaction.priority.take() != nil {
            command = .transact(transaction)
        }
        self.entries.append(command)
        return self.store.perform(command, at: UInt64(self.entries.count))
    }

    /// Returns the given reader's view of the store.
    package func store(of reader: Int) -> DataStore { self.readers[reader].store }

    /// Returns the number of log entries that the given reader has not yet applied.
    package func delay(of reader: Int) -> Int { self.entries.count - self.readers[reader].entryCount }

    /// Applies up to `count` more entries to a reader's store.
    package mutating func advance(_ reader: Int, by count: Int) {
        let start = self.readers[reader].entryCount
        for place in start..<(start + min(count, self.delay(of: reader))) {
            _ = self.readers[reader].store.perform(self.entries[place], at: UInt64(place + 1))
            self.readers[reader].entryCount = place + 1
        }
    }

    // MARK: Time

    /// Returns the time in milliseconds until the next deadline, or nil if there is none within `limit`.
    package func pause(atMost limit: Int64) -> Int64? {
        guard self.store.hasDeadlines, self.store.needsTick(after: limit) else { return nil }
        var (low, high): (Int64, Int64) = (0, limit)
        while low < high {
            let middle = low + (high - low) / 2
            if self.store.needsTick(after: middle) { high = middle } else { low = middle + 1 }
        }
        return low
    }

    /// Advances the store clock.
    package mutating func pass(milliseconds: Int64) {
        let seen = self.store.changes.newest
        _ = self.commit(.tick(previous: self.store.lastTick, milliseconds: milliseconds, seen: seen))
    }
}
