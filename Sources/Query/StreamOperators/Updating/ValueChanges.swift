internal import Columns
internal import RowState

/// A buffer of changes to the multiplicities of values, which are written to the state store by group and in order.
///
/// In that order, most changes fall into the same page as the previous one, so they need no search of the index.
struct ValueChanges {
    private struct Change {
        /// The first 8 bytes of the value as a big-endian number, padded with zeros.
        let prefix: UInt64
        var weight: Int64
        let group: UInt32
        /// The length of a value of up to 8 bytes, or 9 plus the value's index in `longValues`.
        let reference: UInt32

        var isLong: Bool { self.reference > 8 }
    }

    private static var recentCounts: ClosedRange<Int> { 64...(1 << 16) }
    private static var indexMask: UInt32 { 0xFF_FFFF }

    private var changes: [Change] = []
    private var longValues = ByteRows()

    /// A direct-mapped cache whose slots hold 8 bits of a change's hash and its index.
    ///
    /// It combines most changes to the same value. Sorting combines the others.
    private var recent = [UInt32](repeating: .max, count: Self.recentCounts.lowerBound)

    /// The sum of the prefetched slots, which keeps the compiler from removing their loads.
    private(set) var prefetched: UInt32 = 0

    /// The indexes of the changes by group, and the start of each group among them, once writing has begun.
    private var order: [UInt32] = []
    private var starts: [UInt32] = []
    private var groupCount = 0
    private var sorted: [Change] = []
    private var entry = ByteString()

    /// The memory needed to buffer and to sort the changes, excluding spare capacity.
    var byteCount: Int {
        48 * self.changes.count + self.longValues.contentBytes + 8 * self.longValues.count + 4 * self.groupCount
    }

    /// Buffers a change for each value.
    mutating func add(_ values: ByteRows, groups: Selection, groupCount: Int, weights: Column?) {
        self.groupCount = groupCount
        while self.recent.count < min(self.changes.count + values.count, Self.recentCounts.upperBound) {
            self.recent += self.recent
        }
        let (groups, weights, mask) = (groups.rows, weights?.int64s, self.recent.count &- 1)
        let buffer = Buffer(byteCount: 8 * values.count)
        defer { extendLifetime(buffer) }
        let hashes = buffer.cells(UInt64.self)
        for row in 0..<values.count {
            hashes[row] = values[row].transientHash &+ UInt64(groups[row]) &* 0x9E37_79B9_7F4A_7C15
        }
        var sum: UInt32 = 0
        for row in 0..<values.count { sum &+= self.recent[Int(truncatingIfNeeded: hashes[row] >> 32) & mask] }
        self.prefetched = sum
        for row in 0..<values.count {
            let (value, group, weight, hash) = (values[row], groups[row], weights?[row] ?? 1, hashes[row])
            let prefix = (value.count < 8 ? value.tail(at: 0) : value.word(at: 0)).bigEndian
            let (slot, tag) = (Int(truncatingIfNeeded: hash >> 32) & mask, UInt32(truncatingIfNeeded: hash >> 56) << 24)
            // A different tag gives an index that is out of range.
            let index = Int(self.recent[slot] ^ tag)
            if index < self.changes.count, case let known = self.changes[index], known.prefix == prefix,
                known.group == group,
                known.isLong ? self.longValue(of: known).isSame(as: value) : Int(known.reference) == value.count
            {
                self.changes[index].weight &+= weight
                continue
            }
            self.recent[slot] = tag | UInt32(truncatingIfNeeded: self.changes.count) & Self.indexMask
            let reference = UInt32(value.count > 8 ? 9 &+ self.longValues.count : value.count)
            self.changes.append(Change(prefix: prefix, weight: weight, group: group, reference: reference))
            if value.count > 8 { self.longValues.append(value) }
        }
    }

    /// Writes a group's changes to the entries of a key that start with `prefix`, and returns whether there were any.
    ///
    /// `toggled` is called with 1 for each value that is newly present, and with -1 for each value that is no longer
    /// present. After this call, nothing may be added until ``removeAll()``.
    mutating func store(
        _ group: Int,
        in state: OperatorState,
        _ key: RowKey,
        prefix: Bytes,
        toggled: (Bytes, Int64) -> Void = { _, _ in }
    ) throws(QueryError) -> Bool {
        let count = self.sort(group)
        var (position, isChanged) = (0, false)
        while position < count {
            var change = self.sorted[position]
            position &+= 1
            while position < count, !Self.precedes(change, self.sorted[position], self.longValues) {
                change.weight &+= self.sorted[position].weight
                position &+= 1
            }
            guard change.weight != 0 else { continue }
            if change.isLong {
                self.entry.assign(prefix, self.longValue(of: change))
            } else {
                self.entry.assign(prefix, word: change.prefix.bigEndian, length: Int(change.reference))
            }
            let (old, new) = try state.add(change.weight, to: key, self.entry.bytes)
            if (old == 0) != (new == 0) { toggled(self.entry.bytes.dropFirst(prefix.count), old == 0 ? 1 : -1) }
            isChanged = true
        }
        return isChanged
    }

    /// Removes all changes, and releases the memory if little of it was used.
    mutating func removeAll() {
        guard 8 * self.changes.count >= self.changes.capacity else { return self = ValueChanges() }
        self.changes.removeAll(keepingCapacity: true)
        self.longValues.removeAll()
        (self.order, self.starts, self.sorted, self.groupCount) = ([], [], [], 0)
    }

    @inline(__always) private func longValue(of change: Change) -> Bytes { self.longValues[Int(change.reference) &- 9] }

    @inline(__always) private static func precedes(_ left: Change, _ right: Change, _ longValues: ByteRows) -> Bool {
        guard left.prefix == right.prefix else { return left.prefix < right.prefix }
        guard left.isLong, right.isLong else { return left.reference < right.reference }
        return longValues[Int(left.reference) &- 9].compare(longValues[Int(right.reference) &- 9]) < 0
    }

    /// Sorts a group's changes into the start of `sorted`, and returns their number.
    private mutating func sort(_ group: Int) -> Int {
        if self.starts.isEmpty { self.orderByGroup() }
        let (start, end) = (Int(self.starts[group]), Int(self.starts[group &+ 1]))
        self.sorted.update(count: end &- start, filling: Change(prefix: 0, weight: 0, group: 0, reference: 0)) { _ in }
        unsafe self.sorted.withUnsafeMutableBufferPointer { [changes, order, longValues] sorted in
            for position in start..<end { unsafe sorted[position &- start] = changes[Int(order[position])] }
            guard end &- start > 1 else { return }
            var part = unsafe UnsafeMutableBufferPointer(rebasing: sorted[0..<end &- start])
            unsafe part.sort { Self.precedes($0, $1, longValues) }
        }
        return end &- start
    }

    private mutating func orderByGroup() {
        var starts = [UInt32](repeating: 0, count: self.groupCount + 2)
        var order = [UInt32](repeating: 0, count: self.changes.count)
        for change in self.changes { starts[Int(change.group) &+ 2] &+= 1 }
        for group in 2..<starts.count { starts[group] &+= starts[group &- 1] }
        for (index, change) in self.changes.enumerated() {
            order[Int(starts[Int(change.group) &+ 1])] = UInt32(truncatingIfNeeded: index)
            starts[Int(change.group) &+ 1] &+= 1
        }
        (self.starts, self.order) = (starts, order)
    }
}
