/// The unique ID of a write, which consists of the writer's ID and a sequence number that is local to the writer and
/// the shard.
struct Dot: Hashable, Comparable, Sendable {
    /// The writer's identifier, whose upper half is the node number and whose lower half is random.
    let writer: UInt64
    let sequence: UInt64

    var node: UInt32 { UInt32(truncatingIfNeeded: self.writer >> 32) }

    var digest: UInt64 { mix(mix(self.writer) &+ self.sequence) }

    static func < (left: Dot, right: Dot) -> Bool { (left.writer, left.sequence) < (right.writer, right.sequence) }
}

/// Hashes a number with the SplitMix64 finaliser, so that every node computes the same digests.
func mix(_ number: UInt64) -> UInt64 {
    var mixed = number &+ 0x9E37_79B9_7F4A_7C15
    mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
    mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
    return mixed ^ (mixed >> 31)
}

/// A set of dots (write IDs), stored as runs of consecutive sequence numbers.
///
/// A replica that has received every write needs only one run per writer, regardless of the number of writes.
struct DotSet: Hashable, Sendable {
    struct Run: Hashable, Sendable {
        let writer: UInt64
        var first: UInt64
        var last: UInt64

        var start: Dot { Dot(writer: self.writer, sequence: self.first) }
    }

    /// The runs in sorted order.
    ///
    /// No two runs overlap or are adjacent.
    private(set) var runs: [Run] = []

    init() {}

    init(_ dots: [Dot]) {
        for dot in dots.sorted() { self.append(Run(writer: dot.writer, first: dot.sequence, last: dot.sequence)) }
    }

    var isEmpty: Bool { self.runs.isEmpty }

    var digest: UInt64 { self.runs.reduce(0) { mix($0 &+ $1.start.digest) &+ $1.last } }

    /// Returns the number of runs that start at or before the given write ID.
    private func runCount(upTo dot: Dot) -> Int {
        var (low, high) = (0, self.runs.count)
        while low < high {
            let middle = (low + high) / 2
            if dot < self.runs[middle].start { high = middle } else { low = middle + 1 }
        }
        return low
    }

    func contains(_ dot: Dot) -> Bool {
        let index = self.runCount(upTo: dot) - 1
        return index >= 0 && self.runs[index].writer == dot.writer && dot.sequence <= self.runs[index].last
    }

    /// Returns the highest sequence number of the given writer, or 0 if the set contains no write from that writer.
    func highest(of writer: UInt64) -> UInt64 {
        let index = self.runCount(upTo: Dot(writer: writer, sequence: .max)) - 1
        return index >= 0 && self.runs[index].writer == writer ? self.runs[index].last : 0
    }

    mutating func insert(_ dot: Dot) {
        var index = self.runCount(upTo: dot) - 1
        if index >= 0, self.runs[index].writer == dot.writer, dot.sequence <= self.runs[index].last + 1 {
            self.runs[index].last = max(self.runs[index].last, dot.sequence)
        } else {
            index += 1
            self.runs.insert(Run(writer: dot.writer, first: dot.sequence, last: dot.sequence), at: index)
        }
        guard index + 1 < self.runs.count,
            self.runs[index + 1].start == Dot(writer: dot.writer, sequence: self.runs[index].last + 1)
        else { return }
        self.runs[index].last = self.runs.remove(at: index + 1).last
    }

    /// Appends a run, which must not start before the last run in the set.
    mutating func append(_ run: Run) {
        if let last = self.runs.last, last.writer == run.writer, run.first <= last.last + 1 {
            self.runs[self.runs.count - 1].last = max(last.last, run.last)
        } else {
            self.runs.append(run)
        }
    }

    func union(_ other: DotSet) -> DotSet {
        guard !other.isEmpty else { return self }
        var result = DotSet()
        var next = 0
        for run in self.runs {
            while next < other.runs.count, other.runs[next].start < run.start {
                result.append(other.runs[next])
                next += 1
            }
            result.append(run)
        }
        for run in other.runs[next...] { result.append(run) }
        return result
    }

    /// Returns the set with the given write IDs removed.
    ///
    /// They must all be members of the set.
    func subtracting(_ members: [Dot]) -> DotSet {
        var dots = members.sorted()[...]
        var result = DotSet()
        for var run in self.runs {
            while let dot = dots.first, dot.writer == run.writer, dot.sequence <= run.last {
                if run.first < dot.sequence {
                    result.runs.append(Run(writer: run.writer, first: run.first, last: dot.sequence - 1))
                }
                run.first = dot.sequence + 1
                dots.removeFirst()
            }
            if run.first <= run.last { result.runs.append(run) }
        }
        return result
    }
}
