internal import JobPlan

/// An estimate of the number of keys and distinct values in the next slice, based on the last completed one.
struct TableExpectation {
    private(set) var shortKeyCount = 0
    private(set) var valueCounts: [Int] = []

    /// For each distinct-count aggregate, whether duplicates are so rare that removing them before sending is not
    /// worthwhile.
    private(set) var areUnique: [Bool] = []

    /// The number of tables completed since the last check for duplicates.
    private var unseenCount = 0

    /// The number of open slices at which space is no longer preallocated in new slice tables.
    ///
    /// Widely scattered event times produce many slices with few keys each.
    private static let openLimit = 8

    func next(openCount: Int) -> TableExpectation { openCount < Self.openLimit ? self : TableExpectation() }

    /// Updates the estimate from the given table.
    ///
    /// The estimate decreases only gradually, because a slice that was reopened for a few records is not
    /// representative.
    mutating func learn(from table: borrowing SliceTable) {
        self.shortKeyCount = Self.learned(table.short.count, self.shortKeyCount)
        for (index, set) in table.distincts.enumerated() {
            if index == self.valueCounts.count {
                self.valueCounts.append(0)
                self.areUnique.append(false)
            }
            self.valueCounts[index] = Self.learned(set.count, self.valueCounts[index])
            guard !set.keepsRepeats else { continue }
            self.areUnique[index] =
                set.count >= Self.minimumSampleCount && set.repeatCount * Self.repeatLimit < set.count
        }
        self.unseenCount = (self.unseenCount + 1) % Self.duplicateCheckInterval
    }

    /// Returns whether the next table should skip deduplication for the given distinct-value set.
    func keepsRepeats(_ set: Int) -> Bool {
        self.unseenCount > 0 && set < self.areUnique.count && self.areUnique[set]
    }

    /// The minimum number of values for a meaningful estimate.
    ///
    /// Smaller sets are cheap to deduplicate anyway.
    private static let minimumSampleCount = 256

    /// The threshold below which duplicates are considered rare.
    ///
    /// Values are treated as unique if the ratio of duplicates to values is below `1 / repeatLimit`.
    private static let repeatLimit = 4
    private static let duplicateCheckInterval = 16

    private static func learned(_ count: Int, _ known: Int) -> Int { max(count, known - known / 8) }
}

/// A reference-type wrapper for a slice's table, so that the table can be passed between owners.
final class SliceBox {
    var table: SliceTable

    /// Creates an empty table.
    ///
    /// `isShipped` indicates that the table's states will be merged into another table before they are read.
    init(_ layout: WindowLayout, expectation: TableExpectation = TableExpectation(), isShipped: Bool = false) {
        self.table = SliceTable(layout, expectation: expectation, isShipped: isShipped)
    }

    /// Adds the selected key-value pairs from the map host's buffer to the table.
    ///
    /// `times` is used only if the layout needs event times.
    ///
    /// - Returns: The number of bytes by which the table grew.
    func add(_ pairs: PairSelection, of host: borrowing StreamMapHost, times: [Int64]) -> Int {
        let bytesBefore = self.table.bytes
        // Access the property only once, because each exclusivity check costs more than adding a key.
        self.table.add(pairs, of: host, times: times)
        return self.table.bytes - bytesBefore
    }
}

extension SliceTable {
    mutating func add(_ pairs: PairSelection, of host: borrowing StreamMapHost, times: [Int64]) {
        let keys = unsafe host.pairs.keys
        let view = self.short.view
        let count = pairs.count
        if !view.isCached { for index in 0..<count { view.prefetch(unsafe keys[pairs[index]].slotHash) } }
        // Reserve space so that slots do not move while the batch is added.
        self.short.reserve(count)
        self.long.reserve(count)
        unsafe withUnsafeTemporaryAllocation(of: UnsafeMutablePointer<UInt64>.self, capacity: count) { states in
            for index in 0..<count {
                let (key, longKey) = unsafe host.key(pairs[index])
                unsafe states.initializeElement(at: index, to: self.states(of: key, longKey: longKey))
            }
            for column in self.layout.columns {
                unsafe self.add(column, of: host, pairs, times: times, to: states)
            }
        }
    }

    /// Adds the values of one column.
    private mutating func add(
        _ column: WindowLayout.Column,
        of host: borrowing StreamMapHost,
        _ pairs: PairSelection,
        times: [Int64],
        to states: UnsafeMutableBufferPointer<UnsafeMutablePointer<UInt64>>
    ) {
        if case .gaps = column.storage { return }
        if case .span = column.storage {
            for index in 0..<states.count {
                let time = times[pairs[index]]
                unsafe Self.addSpan(from: time, to: time, to: states[index] + column.offset)
            }
            return
        }
        guard let number = column.aggregate.column else {
            // This column counts records regardless of their values.
            for index in 0..<states.count { unsafe states[index][column.offset] &+= 1 }
            return
        }
        if case .distinct(let set) = column.storage {
            unsafe self.fetch(column, self.distincts[set], of: host, pairs, states)
        }
        for index in 0..<states.count {
            let (value, encoding) = host.value(pairs[index], column: number)
            let time = times.isEmpty ? 0 : times[pairs[index]]
            unsafe self.add(value, encoding, time: time, to: states[index], column: column)
        }
    }
}

extension SliceTable {
    /// Prefetches the distinct-set slots for a batch's string values, if the set does not fit in the CPU cache.
    private mutating func fetch(
        _ column: WindowLayout.Column,
        _ set: DistinctSet,
        of host: borrowing StreamMapHost,
        _ pairs: PairSelection,
        _ states: UnsafeMutableBufferPointer<UnsafeMutablePointer<UInt64>>
    ) {
        guard !set.isCached, !set.keepsRepeats, let number = column.aggregate.column else { return }
        for index in 0..<states.count {
            let (value, encoding) = host.value(pairs[index], column: number)
            guard let encoding, value.isTextKey else { continue }
            let text = encoding.slice(1, encoding.count)
            unsafe self.numberKey(of: states[index] + column.offset)
            let key = unsafe KeyWords(text.start, count: text.count, isText: true)
            unsafe set.prefetch(key, key: states[index][column.offset + 1])
        }
    }
}

extension StreamMapHost {
    /// Returns the key of the buffered pair at the given index, and the address of its bytes if it is too long to store
    /// inline.
    @inline(__always)
    func key(_ index: Int) -> (KeyWords, UnsafeRawPointer?) {
        let key = unsafe self.pairs.keys[index]
        return unsafe (key, key.isLong ? UnsafeRawPointer(self.pairs.longKey(index).start) : nil)
    }
}
