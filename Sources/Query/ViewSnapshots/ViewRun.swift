package import Columns

/// An immutable, sorted list of distinct rows, each with a weight other than zero.
package final class ViewRun: Sendable {
    /// The size of the pages, whether they are in memory or on disk.
    package let byteCount: Int

    /// The sum of the weights, and of the rows' sizes multiplied by their weights.
    let netCount: Int128
    let netBytes: Int128

    /// The lowest and highest weight, extended to include 1.
    let weights: ClosedRange<Int64>

    /// The range of each column that is stored as 64-bit integers.
    let ranges: [ClosedRange<Int64>?]

    private let directory: RowDirectory

    /// The first row of each page after the first, which stays in memory so that a search reads only one page.
    private let fences: RowDirectory?
    private let memory: RunSpace.Reservation

    /// The disk that has some of the pages, or nil if all are in memory.
    private let disk: (any RunDisk)?

    var pages: [ChangeBatch] { self.directory.pages }
    var rows: RowAccess { self.directory.rows }
    var memoryBytes: Int { self.memory.byteCount }

    init(_ built: RunBuilder) {
        let totals = built.totals
        (self.byteCount, self.weights, self.ranges) = (totals.byteCount, totals.weights, totals.ranges)
        self.netCount = totals.count
        self.netBytes = totals.count &* Int128(built.layout.rowBytes) &+ totals.textBytes
        self.directory = RowDirectory(built.pages)
        self.fences = built.fences.map { RowDirectory([ChangeBatch($0.batch)]) }
        (self.memory, self.disk) = (built.memory, built.isMapped ? built.memory.space.disk : nil)
    }

    static func merging(_ runs: [ViewRun], _ layout: ViewLayout, in space: RunSpace) throws(QueryError) -> ViewRun {
        var (sum, page) = (RunSum(layout, adding: runs), PageBuilder(layout.storages))
        var builder = RunBuilder(layout, in: space)
        while sum.fill(&page) { try builder.append(page.take()) }
        extendLifetime(runs)
        return builder.finish()
    }

    /// Records that some rows were read in order.
    func noteScan(of rowCount: Int) { self.disk?.noteRead(rowCount * (self.byteCount / self.rows.count)) }

    /// Records that some rows were read from different places.
    func noteLookups(_ count: Int) { self.disk?.noteRead(count * self.ranges.count * RunSpace.faultBytes) }

    /// Returns the first position for which `isBefore` is false.
    @inline(__always) func partitionPoint(_ isBefore: (RowReference) -> Bool) -> Int {
        let rows = self.rows
        let page = self.fences.map(\.rows).map { firsts in (0..<firsts.count).partitionPoint { isBefore(firsts[$0]) } }
        let start = (page ?? 0) * ColumnBatch.rowLimit
        return (start..<min(start + ColumnBatch.rowLimit, rows.count)).partitionPoint { isBefore(rows[$0]) }
    }

    /// Writes each page as a chunk in the format of `BatchCodec`, with its weights as a last column unless all are 1.
    func encode<Failure>(_ write: ([UInt8]) throws(Failure) -> Void) throws(Failure) {
        for page in self.pages {
            let columns = page.rows.columns + (page.weights.map { [$0] } ?? [])
            let buffer = BatchCodec.encode(ColumnBatch(columns, count: page.count))
            defer { extendLifetime(buffer) }
            self.noteScan(of: page.count)
            try write(buffer.bytes.array)
        }
    }
}

/// A decoder of a run's chunks, which may be damaged.
package struct RunDecoder {
    private var builder: RunBuilder
    private var previous: RowDirectory?

    package init(_ layout: ViewLayout, in space: RunSpace = RunSpace()) { self.builder = RunBuilder(layout, in: space) }

    package mutating func append(_ chunk: [UInt8]) throws(QueryError) {
        let (buffer, storages) = (Buffer(copying: chunk), self.builder.layout.storages)
        defer { extendLifetime(buffer) }
        let hasWeights = chunk.count >= 8 && buffer.bytes.word(at: 0) >> 32 > storages.count
        guard var rows = try? BatchCodec.decode(buffer.bytes, as: storages + (hasWeights ? [.int64] : [])),
            (1...ColumnBatch.rowLimit).contains(rows.count),
            self.previous == nil || self.previous?.rows.count == ColumnBatch.rowLimit
        else { throw .damagedView("a page does not match its columns") }
        let weights = hasWeights ? rows.columns.removeLast() : nil
        let page = RowDirectory([ChangeBatch(rows, weights: weights)])
        try self.check(page)
        try self.builder.append(page.pages[0])
        self.previous = page
    }

    private func check(_ page: RowDirectory) throws(QueryError) {
        let (layout, rows) = (self.builder.layout, page.rows)
        var last = self.previous.map { $0.rows[$0.rows.count - 1] }
        for position in 0..<rows.count {
            let row = rows[position]
            guard row.weight != 0 else { throw .damagedView("a row has no weight") }
            if let last, layout.compare(last, row) >= 0 { throw .damagedView("a run is not sorted") }
            last = row
        }
    }

    package func finish() throws(QueryError) -> ViewRun {
        guard self.previous != nil else { throw .damagedView("a run is missing") }
        return self.builder.finish()
    }
}

/// A buffer of the changes that become the next run.
struct UnsortedRows {
    private static let unitWeights = Column(.int64, repeating: .int64(1), count: ColumnBatch.rowLimit)

    private let layout: ViewLayout
    private var rows: BatchBuilder
    private var weights = ColumnBuilder(.int64)

    init(_ layout: ViewLayout) {
        self.layout = layout
        self.rows = BatchBuilder(layout.storages)
    }

    var isEmpty: Bool { self.rows.count == 0 }

    var byteCount: Int { self.rows.byteCount + self.weights.byteCount }

    mutating func append(_ changes: ChangeBatch) {
        precondition(changes.count <= ColumnBatch.rowLimit, "a batch must not exceed the row limit")
        self.rows.append(changes.rows)
        self.weights.append(changes.weights ?? Self.unitWeights[0..<changes.count])
    }

    func sorted(in space: RunSpace) throws(QueryError) -> ViewRun {
        let directory = RowDirectory([ChangeBatch(self.rows.batch, weights: self.weights.column)])
        let order = self.layout.sorted(self.rows.batch)
        defer { extendLifetime((directory, order)) }
        let (rows, positions) = (directory.rows, order.rows)
        var (page, run, next) = (PageBuilder(self.layout.storages), RunBuilder(self.layout, in: space), 0)
        while next < order.count {
            let row = rows[Int(positions[next])]
            var weight: Int64 = 0
            repeat {
                weight &+= rows[Int(positions[next])].weight
                next &+= 1
            } while next < order.count && self.layout.compare(row, rows[Int(positions[next])]) == 0
            if weight != 0 { page.append(row, weight: weight) }
            if page.isFull || (next == order.count && page.count > 0) { try run.append(page.take()) }
        }
        return run.finish()
    }
}
