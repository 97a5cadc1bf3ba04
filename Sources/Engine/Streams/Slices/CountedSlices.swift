/// The time slices of a window operator, together with their total size.
///
/// The total is updated incrementally as slices change.
struct CountedSlices {
    typealias Index = OrderedSlices<LayeredSlice>.Index

    private(set) var all = OrderedSlices<LayeredSlice>()

    /// The sum of the metrics of the slices that are not marked as changed.
    private var unchanged = SliceMetrics()

    /// The start times of the changed slices.
    private var changedStarts: [Int64] = []
    private static let changedLimit = 64

    /// The minimum size in bytes of a table that may be spilled.
    private let leastSpilled: Int

    init(leastSpilled: Int) {
        self.leastSpilled = leastSpilled
    }

    var count: Int { self.all.count }
    var first: LayeredSlice? { self.all.first }
    func position(of start: Int64) -> Index { self.all.position(of: start) }
    func position(at start: Int64) -> Index? { self.all.position(at: start) }

    /// Accesses the slice at the given position.
    ///
    /// Objects that a slice references, such as tables, must be modified through this subscript so that the change is
    /// tracked.
    subscript(position: Index) -> LayeredSlice {
        get { self.all[position] }
        _modify {
            self.noteChange(of: position)
            yield &self.all[position]
        }
    }

    /// Returns the positions of the slices that start in the given time range.
    func positions(from start: Int64, to end: Int64) -> [Index] {
        var positions: [Index] = []
        var position = self.position(of: start)
        while position < self.all.endIndex, self.all[position].start < end {
            positions.append(position)
            position = self.all.index(after: position)
        }
        return positions
    }

    /// The total metrics of all slices.
    var metrics: SliceMetrics {
        var sum = self.unchanged
        for start in self.changedStarts {
            if let position = self.position(at: start) { sum += self.metrics(of: position) }
        }
        return sum
    }

    func metrics(of position: Index) -> SliceMetrics { self.all[position].metrics(spillingFrom: self.leastSpilled) }

    /// The position and spillable size of each slice that has spillable data, largest first.
    var largestToSpill: [(position: Index, bytes: Int)] {
        var found: [(position: Index, bytes: Int)] = []
        var position = self.all.startIndex
        while position < self.all.endIndex {
            let bytes = self.metrics(of: position).bytesToSpill
            if bytes > 0 { found.append((position, bytes)) }
            position = self.all.index(after: position)
        }
        return found.sorted { $0.bytes > $1.bytes }
    }

    private mutating func noteChange(of position: Index) {
        guard !self.all[position].isChanged else { return }
        if self.changedStarts.count == Self.changedLimit { self.addChanged() }
        self.unchanged -= self.metrics(of: position)
        self.all[position].isChanged = true
        self.changedStarts.append(self.all[position].start)
    }

    private mutating func addChanged() {
        for start in self.changedStarts {
            guard let position = self.position(at: start) else { continue }
            self.unchanged += self.metrics(of: position)
            self.all[position].isChanged = false
        }
        self.changedStarts.removeAll(keepingCapacity: true)
    }

    /// Inserts a slice at the position that ``position(of:)`` returned for it.
    mutating func insert(_ slice: LayeredSlice, at position: Index) {
        let position = self.all.insert(slice, at: position)
        self.unchanged += self.metrics(of: position)
        self.noteChange(of: position)
    }

    /// Removes and returns the oldest slice.
    mutating func removeFirst() -> LayeredSlice {
        let slice = self.all.removeFirst()
        if slice.isChanged {
            self.changedStarts.removeAll { $0 == slice.start }
        } else {
            self.unchanged -= slice.metrics(spillingFrom: self.leastSpilled)
        }
        return slice
    }

    /// Applies a mutation to each slice, in order.
    mutating func changeAll<Failure: Error>(_ body: (inout LayeredSlice) throws(Failure) -> Void) throws(Failure) {
        var unchanged = SliceMetrics()
        let least = self.leastSpilled
        self.changedStarts.removeAll(keepingCapacity: true)
        try self.all.changeAll { (slice) throws(Failure) in
            try body(&slice)
            slice.isChanged = false
            unchanged += slice.metrics(spillingFrom: least)
        }
        self.unchanged = unchanged
    }

    mutating func removeAll() { self = CountedSlices(leastSpilled: self.leastSpilled) }
}
