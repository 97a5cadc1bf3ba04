package import Columns

/// The rows of a materialized view at one checkpoint, which are the sum of a few runs.
///
/// Each retraction is matched with the row of an older run when the snapshot is created. Scans and lookups can then
/// read every run on its own.
package final class ViewSnapshot: Sendable {
    /// The number of copies of a row that a newer run retracts.
    struct Deletion: BitwiseCopyable {
        let position: Int
        let count: Int64
    }

    /// The deletions that one run makes in another, in ascending order.
    struct Deletions: RandomAccessCollection, Sendable {
        /// The entries, or nil if there are none.
        let buffer: Buffer?

        var startIndex: Int { 0 }
        var endIndex: Int { (self.buffer?.byteCount ?? 0) / MemoryLayout<Deletion>.stride }

        @inline(__always) subscript(index: Int) -> Deletion {
            self.buffer?.cells(Deletion.self)[index] ?? Deletion(position: 0, count: 0)
        }
    }

    /// The limits on the size of a view and on its runs, which keep all sums within 64 bits.
    package static let byteLimit: Int64 = 1 << 40
    package static let runLimit = 64

    package let layout: ViewLayout

    /// The runs, from the oldest to the newest.
    package let runs: [ViewRun]

    let draft: RunDraft

    /// The parts of the runs and of the draft by their stored identities, if they were loaded from a checkpoint.
    let pieces: [String: ViewRun]

    package let rowCount: Int64

    /// The size of the rows, including each duplicate.
    package let byteCount: Int64

    /// For each run, its deletions by each newer run.
    let deletions: [[Deletions]]

    /// For each part of the draft, the deletions that it will make in each older run.
    private let draftDeletions: [[Deletions]]
    let space: RunSpace

    package convenience init(_ layout: ViewLayout, runs: [ViewRun], in space: RunSpace = RunSpace()) throws(QueryError)
    {
        try self.init(layout, runs: runs, draft: RunDraft(), in: space, after: nil)
    }

    /// Creates a snapshot, and reuses the work for the oldest runs and for the draft if `previous` has them too.
    init(
        _ layout: ViewLayout,
        runs: [ViewRun],
        draft: RunDraft,
        pieces: [String: ViewRun] = [:],
        in space: RunSpace,
        after previous: ViewSnapshot?
    ) throws(QueryError) {
        let byteCount = runs.reduce(0) { $0 + $1.netBytes }
        guard runs.count <= Self.runLimit, byteCount <= Self.byteLimit,
            (runs + draft.parts).allSatisfy({
                $0.weights.lowerBound >= -Self.byteLimit && $0.weights.upperBound <= Self.byteLimit
            })
        else { throw .damagedView("it has too many rows") }
        let sharedCount = Array(zip(runs, previous?.runs ?? [])).prefix { $0.0 === $0.1 }.count
        var deletions = Self.deletions(previous?.deletions ?? [], amongFirst: sharedCount)
        func match(_ part: ViewRun, at position: Int) throws(QueryError) -> [Deletions] {
            if let previous, previous.draft.position == position, position <= sharedCount,
                let index = previous.draft.parts.firstIndex(where: { $0 === part })
            {
                return previous.draftDeletions[index]
            }
            return try Self.match(part, with: runs, Self.deletions(deletions, amongFirst: position), layout, space)
        }
        for position in sharedCount..<runs.count {
            let lists = try runs[position].parts.map { part throws(QueryError) in try match(part, at: position) }
            for older in 0..<position { deletions[older].append(try Self.join(lists.map { $0[older] }, in: space)) }
            deletions.append([])
        }
        self.draftDeletions = try draft.parts.map { part throws(QueryError) in try match(part, at: draft.position) }
        (self.layout, self.runs, self.deletions) = (layout, runs, deletions)
        (self.draft, self.pieces) = (draft, pieces)
        self.rowCount = Int64(runs.reduce(0) { $0 + $1.netCount })
        (self.byteCount, self.space) = (Int64(byteCount), space)
    }

    /// Returns the changes since a snapshot with the same columns, or all rows if there is none.
    package func changes(since old: ViewSnapshot?) throws(QueryError) -> ViewDifference {
        try ViewDifference(from: old, to: self)
    }

    /// Returns the lowest value of the first key column, an integer without NULLs, that is at least `lower`.
    ///
    /// The row may have been retracted.
    package func lowestKey(from lower: Int64) -> Int64? {
        let (column, ranges) = (self.layout.key[0], self.ranges(from: [.int64(lower)], through: []) ?? [])
        return zip(self.runs, ranges).compactMap { run, range -> Int64? in
            guard let position = range.first, case let page = run.pages[position / ColumnBatch.rowLimit].rows,
                case .int64(let value) = page.columns[column][position % ColumnBatch.rowLimit]
            else { return nil }
            return value
        }.min()
    }

    private static func deletions(_ all: [[Deletions]], amongFirst count: Int) -> [[Deletions]] {
        all.prefix(count).enumerated().map { index, lists in Array(lists.prefix(count - 1 - index)) }
    }

    /// Concatenates the deletions that the parts of a run make in one older run.
    private static func join(_ lists: [Deletions], in space: RunSpace) throws(QueryError) -> Deletions {
        let buffers = lists.compactMap(\.buffer)
        guard buffers.count > 1 else { return Deletions(buffer: buffers.first) }
        defer { extendLifetime(buffers) }
        var joined = SpillingBuffer(capacity: buffers.reduce(0) { $0 + $1.byteCount }, in: space)
        for buffer in buffers {
            for start in stride(from: 0, to: buffer.byteCount, by: RunSpace.smallBytes) {
                try joined.append(buffer.bytes[start..<min(start + RunSpace.smallBytes, buffer.byteCount)])
            }
        }
        return Deletions(buffer: try joined.finish())
    }

    /// Returns the rows that a run deletes from each of the older runs, whose earlier deletions are given.
    private static func match(
        _ run: ViewRun,
        with runs: [ViewRun],
        _ earlier: [[Deletions]],
        _ layout: ViewLayout,
        _ space: RunSpace
    ) throws(QueryError) -> [Deletions] {
        guard run.weights.lowerBound < 0 else { return earlier.map { _ in Deletions(buffer: nil) } }
        let (changes, older) = (run.rows, runs.map { $0.rows })
        var found = earlier.map { _ in DeletionBuilder(capacity: changes.count, in: space) }
        var starts = earlier.map { _ in 0 }
        defer { run.noteScan(of: changes.count) }
        for change in 0..<changes.count where changes[change].weight < 0 {
            let row = changes[change]
            var missing = -row.weight
            for index in earlier.indices where missing > 0 {
                let rows = older[index]
                let position = (starts[index]..<rows.count).nearPartitionPoint { layout.compare(rows[$0], row) < 0 }
                if position / ColumnBatch.rowLimit != starts[index] / ColumnBatch.rowLimit {
                    runs[index].noteLookups(1)
                }
                starts[index] = position
                guard position < rows.count, layout.compare(rows[position], row) == 0 else { continue }
                let count = min(missing, rows[position].weight - self.deletedCount(at: position, earlier[index]))
                guard count > 0 else { continue }
                try found[index].append(Deletion(position: position, count: count))
                missing -= count
            }
            guard missing == 0 else { throw .damagedView("a row was retracted that had not been inserted") }
        }
        return try found.indices.map { index throws(QueryError) in try found[index].finish() }
    }

    static func deletedCount(at position: Int, _ lists: [Deletions]) -> Int64 {
        var count: Int64 = 0
        for list in lists {
            let index = list.indices.partitionPoint { list[$0].position < position }
            if index < list.count, list[index].position == position { count += list[index].count }
        }
        return count
    }

    /// Returns the positions in each run whose keys are between two prefixes, or nil if their types are wrong.
    func ranges(from lower: [Scalar], through upper: [Scalar]) -> [Range<Int>]? {
        let layout = self.layout
        guard let from = layout.probe(lower), let through = lower == upper ? from : layout.probe(upper) else {
            return nil
        }
        defer { extendLifetime((from, through)) }
        let (first, last) = (from.rows[0], through.rows[0])
        return self.runs.map { run in
            let rows = run.rows
            let start = run.partitionPoint { layout.compare($0, first, keyCount: lower.count) < 0 }
            run.noteLookups(1)
            guard lower == upper else {
                return start..<max(start, run.partitionPoint { layout.compare($0, last, keyCount: upper.count) <= 0 })
            }
            let end = (start..<rows.count).nearPartitionPoint {
                layout.compare(rows[$0], last, keyCount: upper.count) <= 0
            }
            return start..<end
        }
    }
}

/// A builder of one list of deletions, which moves to the disk if it is large.
private struct DeletionBuilder {
    private static let batchCount = 256

    private var batch: Buffer?
    private var count = 0
    private var contents: SpillingBuffer

    init(capacity: Int, in space: RunSpace) {
        self.contents = SpillingBuffer(capacity: capacity * MemoryLayout<ViewSnapshot.Deletion>.stride, in: space)
    }

    mutating func append(_ deletion: ViewSnapshot.Deletion) throws(QueryError) {
        if self.batch == nil {
            self.batch = Buffer(byteCount: Self.batchCount * MemoryLayout.stride(ofValue: deletion))
        }
        self.batch?.cells(ViewSnapshot.Deletion.self)[self.count] = deletion
        self.count += 1
        if self.count == Self.batchCount { try self.flush() }
    }

    private mutating func flush() throws(QueryError) {
        guard let batch = self.batch else { return }
        let byteCount = exchange(&self.count, with: 0) * MemoryLayout<ViewSnapshot.Deletion>.stride
        try self.contents.append(batch.bytes[0..<byteCount])
    }

    mutating func finish() throws(QueryError) -> ViewSnapshot.Deletions {
        try self.flush()
        return ViewSnapshot.Deletions(buffer: self.batch == nil ? nil : try self.contents.finish())
    }
}
