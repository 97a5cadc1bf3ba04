internal import Columns

/// A multiset of changes, which is kept as a few sorted runs whose sizes grow geometrically.
struct SortedRuns {
    /// The sizes between which changes are sorted without waiting for a checkpoint, depending on the memory.
    private static let unsortedBytesRange = (1 << 20)...(64 << 20)

    /// The size below which a run is always merged with the newer ones.
    private static let runBytesMinimum = 64 << 10

    let layout: ViewLayout
    let space: RunSpace

    /// The runs, from the oldest to the newest.
    var runs: [ViewRun] = []
    private var unsorted: UnsortedRows

    init(_ layout: ViewLayout, in space: RunSpace) {
        (self.layout, self.space, self.unsorted) = (layout, space, UnsortedRows(layout))
    }

    var memoryBytes: Int { self.runs.reduce(self.unsorted.byteCount) { $0 + $1.memoryBytes } }

    /// Adds changes, and returns whether they should be sorted now.
    mutating func add(_ changes: ChangeBatch) -> Bool {
        self.unsorted.append(changes)
        let range = Self.unsortedBytesRange
        return self.unsorted.byteCount >= min(max(self.space.limitBytes / 2, range.lowerBound), range.upperBound)
    }

    /// Adds a run, and merges the newest runs until each is at least twice as large as the next.
    mutating func sort(mergesAll: Bool = false) throws(QueryError) {
        if !self.unsorted.isEmpty {
            self.push(try exchange(&self.unsorted, with: UnsortedRows(self.layout)).sorted(in: self.space))
        }
        var (start, bytes) = (self.runs.count - 1, self.runs.last?.byteCount ?? 0)
        while start > 0, mergesAll || self.runs[start - 1].byteCount < max(2 * bytes, Self.runBytesMinimum) {
            start -= 1
            bytes += self.runs[start].byteCount
        }
        guard start < self.runs.count - 1 else { return }
        let merged = try ViewRun.merging(Array(self.runs[start...]), self.layout, in: self.space)
        self.runs.removeSubrange(start...)
        self.push(merged)
    }

    private mutating func push(_ run: ViewRun) { if run.rows.count > 0 { self.runs.append(run) } }
}
