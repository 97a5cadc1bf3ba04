/// A type that has a start time.
protocol HasStartTime {
    var start: Int64 { get }
}

/// A collection of time slices sorted by start time, with fast lookup, insertion and removal even for millions of
/// slices.
///
/// The slices are stored in non-empty chunks of at most ``runLimit`` elements, so an update shifts elements only within
/// one chunk.
struct OrderedSlices<Slice: HasStartTime>: BidirectionalCollection {
    struct Index: Comparable {
        fileprivate var run: Int
        fileprivate var offset: Int

        static func < (left: Self, right: Self) -> Bool {
            left.run == right.run ? left.offset < right.offset : left.run < right.run
        }
    }

    private var runs: [[Slice]] = []
    private(set) var count = 0

    private static var runLimit: Int { 128 }

    var isEmpty: Bool { self.count == 0 }
    var startIndex: Index { Index(run: 0, offset: 0) }
    var endIndex: Index { Index(run: self.runs.count, offset: 0) }

    func index(after index: Index) -> Index {
        index.offset + 1 < self.runs[index.run].count
            ? Index(run: index.run, offset: index.offset + 1) : Index(run: index.run + 1, offset: 0)
    }

    func index(before index: Index) -> Index {
        index.offset > 0
            ? Index(run: index.run, offset: index.offset - 1)
            : Index(run: index.run - 1, offset: self.runs[index.run - 1].count - 1)
    }

    subscript(index: Index) -> Slice {
        get { self.runs[index.run][index.offset] }
        _modify { yield &self.runs[index.run][index.offset] }
    }

    /// Returns the position of the first slice that starts at or after the given time.
    func position(of start: Int64) -> Index {
        // The newest slices are requested most often.
        guard let newest = self.runs.last, let last = newest.last, last.start >= start else { return self.endIndex }
        let run = Self.first(0, self.runs.count - 1) { self.runs[$0].last.map { $0.start >= start } ?? true }
        return Index(run: run, offset: Self.first(0, self.runs[run].count) { self.runs[run][$0].start >= start })
    }

    /// Returns the position of the slice with the given start time, or nil if there is none.
    func position(at start: Int64) -> Index? {
        let position = self.position(of: start)
        return position < self.endIndex && self[position].start == start ? position : nil
    }

    /// Returns the first index in `low..<high` that satisfies a monotonic predicate, or `high` if none does.
    private static func first(_ low: Int, _ high: Int, _ isPastTarget: (Int) -> Bool) -> Int {
        var (low, high) = (low, high)
        while low < high {
            let middle = (low + high) / 2
            if isPastTarget(middle) { high = middle } else { low = middle + 1 }
        }
        return low
    }

    /// Inserts a slice at the position that ``position(of:)`` returned for it.
    ///
    /// - Returns: The slice's new position.
    @discardableResult
    mutating func insert(_ slice: Slice, at position: Index) -> Index {
        self.count += 1
        var place = position
        if place.offset == 0, place.run > 0, self.runs[place.run - 1].count < Self.runLimit {
            place = Index(run: place.run - 1, offset: self.runs[place.run - 1].count)
        } else if place.run == self.runs.count {
            self.runs.append([])
        } else if self.runs[place.run].count == Self.runLimit {
            let half = Self.runLimit / 2
            self.runs.insert(Array(self.runs[place.run][half...]), at: place.run + 1)
            self.runs[place.run].removeLast(Self.runLimit - half)
            if place.offset > half { place = Index(run: place.run + 1, offset: place.offset - half) }
        }
        self.runs[place.run].insert(slice, at: place.offset)
        return place
    }

    /// Removes and returns the oldest slice.
    mutating func removeFirst() -> Slice {
        let slice = self.runs[0].removeFirst()
        if self.runs[0].isEmpty { self.runs.removeFirst() }
        self.count -= 1
        return slice
    }

    /// Applies a mutation to each slice, in order.
    mutating func changeAll<Failure: Error>(_ body: (inout Slice) throws(Failure) -> Void) throws(Failure) {
        for run in self.runs.indices {
            for offset in self.runs[run].indices { try body(&self.runs[run][offset]) }
        }
    }
}
