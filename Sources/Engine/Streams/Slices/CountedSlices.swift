/// The slices of windows, and the sum of what they take: kept by looking at those that change, not at all of them.
struct CountedSlices {
    typealias Index = OrderedSlices<LayeredSlice>.Index

    private(set) var all = OrderedSlices<LayeredSlice>()

    /// Of the slices that haven't changed since theirs were added.
    private var unchanged = SliceFigures()

    /// Where the others begin.
    private var changedStarts: [Int64] = []
    private static let changedLimit = 64

    /// Tables of fewer bytes stay in memory.
    private let leastSpilled: Int

    init(leastSpilled: Int) {
        self.leastSpilled = leastSpilled
    }

    var count: Int { self.all.count }
    var first: LayeredSlice? { self.all.first }
    func position(of start: Int64) -> Index { self.all.position(of: start) }
    func position(at start: Int64) -> Index? { self.all.position(at: start) }

    /// Whoever changes what a slice refers to, such as a table, gets that through a change of the slice.
    subscript(position: Index) -> LayeredSlice {
        get { self.all[position] }
        _modify {
            self.noteChange(of: position)
            yield &self.all[position]
        }
    }

    /// Where the slices lie that begin in a span of time.
    func positions(from start: Int64, to end: Int64) -> [Index] {
        var positions: [Index] = []
        var position = self.position(of: start)
        while position < self.all.endIndex, self.all[position].start < end {
            positions.append(position)
            position = self.all.index(after: position)
        }
        return positions
    }

    /// What all of them take.
    var figures: SliceFigures {
        var sum = self.unchanged
        for start in self.changedStarts {
            if let position = self.position(at: start) { sum += self.figures(of: position) }
        }
        return sum
    }

    func figures(of position: Index) -> SliceFigures { self.all[position].figures(spillingFrom: self.leastSpilled) }

    /// Where those lie that have anything to be spilled, and how many bytes, the largest first.
    var largestToSpill: [(position: Index, bytes: Int)] {
        var found: [(position: Index, bytes: Int)] = []
        var position = self.all.startIndex
        while position < self.all.endIndex {
            let bytes = self.figures(of: position).bytesToSpill
            if bytes > 0 { found.append((position, bytes)) }
            position = self.all.index(after: position)
        }
        return found.sorted { $0.bytes > $1.bytes }
    }

    private mutating func noteChange(of position: Index) {
        guard !self.all[position].isChanged else { return }
        if self.changedStarts.count == Self.changedLimit { self.addChanged() }
        self.unchanged -= self.figures(of: position)
        self.all[position].isChanged = true
        self.changedStarts.append(self.all[position].start)
    }

    private mutating func addChanged() {
        for start in self.changedStarts {
            guard let position = self.position(at: start) else { continue }
            self.unchanged += self.figures(of: position)
            self.all[position].isChanged = false
        }
        self.changedStarts.removeAll(keepingCapacity: true)
    }

    /// Adds a slice where ``position(of:)`` says that it belongs.
    mutating func insert(_ slice: LayeredSlice, at position: Index) {
        let position = self.all.insert(slice, at: position)
        self.unchanged += self.figures(of: position)
        self.noteChange(of: position)
    }

    /// Takes the oldest away.
    mutating func removeFirst() -> LayeredSlice {
        let slice = self.all.removeFirst()
        if slice.isChanged {
            self.changedStarts.removeAll { $0 == slice.start }
        } else {
            self.unchanged -= slice.figures(spillingFrom: self.leastSpilled)
        }
        return slice
    }

    /// Changes each of them, in their order.
    mutating func changeAll<Failure: Error>(_ body: (inout LayeredSlice) throws(Failure) -> Void) throws(Failure) {
        var unchanged = SliceFigures()
        let least = self.leastSpilled
        self.changedStarts.removeAll(keepingCapacity: true)
        try self.all.changeAll { (slice) throws(Failure) in
            try body(&slice)
            slice.isChanged = false
            unchanged += slice.figures(spillingFrom: least)
        }
        self.unchanged = unchanged
    }

    mutating func removeAll() { self = CountedSlices(leastSpilled: self.leastSpilled) }
}
