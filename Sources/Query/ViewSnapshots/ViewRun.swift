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
    private let memory: [RunSpace.Reservation]

    /// The runs whose pages this run shares, if it was merged in several steps.
    private let joined: [ViewRun]

    /// The disk that has some of the pages, or nil if all are in memory.
    private let disk: (any RunDisk)?

    var pages: [ChangeBatch] { self.directory.pages }
    var rows: RowAccess { self.directory.rows }
    var memoryBytes: Int { self.memory.reduce(0) { $0 + $1.byteCount } }
    var parts: [ViewRun] { self.joined.isEmpty ? [self] : self.joined }

    init(_ built: RunBuilder) {
        let totals = built.totals
        (self.byteCount, self.weights, self.ranges) = (totals.byteCount, totals.weights, totals.ranges)
        self.netCount = totals.count
        self.netBytes = totals.count &* Int128(built.layout.rowBytes) &+ totals.textBytes
        self.directory = RowDirectory(built.pages)
        self.fences = built.fences.map { RowDirectory([ChangeBatch($0.batch)]) }
        (self.memory, self.disk) = ([built.memory], built.isMapped ? built.memory.space.disk : nil)
        self.joined = []
    }

    private init(_ parts: [ViewRun], _ layout: ViewLayout) {
        func union(_ ranges: [ClosedRange<Int64>]) -> ClosedRange<Int64>? {
            guard let first = ranges.first else { return nil }
            return ranges.reduce(first) { min($0.lowerBound, $1.lowerBound)...max($0.upperBound, $1.upperBound) }
        }
        self.byteCount = parts.reduce(0) { $0 + $1.byteCount }
        self.netCount = parts.reduce(0) { $0 &+ $1.netCount }
        self.netBytes = parts.reduce(0) { $0 &+ $1.netBytes }
        self.weights = union(parts.map(\.weights)) ?? 1...1
        self.ranges = layout.storages.indices.map { column in union(parts.compactMap { $0.ranges[column] }) }
        self.directory = RowDirectory(parts.flatMap(\.pages))
        var fences = BatchBuilder(layout.storages)
        for (index, part) in parts.enumerated() {
            if index > 0 { fences.append(part.pages[0].rows, Selection(range: 0..<1)) }
            if let own = part.fences { fences.append(own.pages[0].rows) }
        }
        self.fences = RowDirectory([ChangeBatch(fences.batch)])
        (self.memory, self.disk, self.joined) = (parts.flatMap(\.memory), parts.compactMap(\.disk).first, parts)
    }

    /// Returns the run that consists of some parts, of which none is empty, without copying their rows.
    static func joining(_ parts: [ViewRun], _ layout: ViewLayout) throws(QueryError) -> ViewRun {
        for (left, right) in zip(parts, parts.dropFirst()) {
            guard left.rows.count % ColumnBatch.rowLimit == 0,
                layout.compare(left.rows[left.rows.count - 1], right.rows[0]) < 0
            else { throw .damagedView("the parts of a run are not consecutive") }
        }
        return parts.count == 1 ? parts[0] : ViewRun(parts, layout)
    }

    static func merging(_ runs: [ViewRun], _ layout: ViewLayout, in space: RunSpace) throws(QueryError) -> ViewRun {
        var merge = RunMerge(runs, layout)
        return try merge.step(byteCount: .max, in: space)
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

    /// Writes chunks in the format of `BatchCodec`, with the weights as a last column unless all of a page are 1.
    func encode<Failure>(as format: ViewFormat, _ write: ([UInt8]) throws(Failure) -> Void) throws(Failure) {
        for page in self.pages {
            for chunk in format == .whole ? [page] : page.fragments() {
                let columns = chunk.rows.columns + (chunk.weights.map { [$0] } ?? [])
                let buffer = BatchCodec.encode(ColumnBatch(columns, count: chunk.count))
                let bytes = withExtendedLifetime(buffer) { buffer.bytes.array }
                self.noteScan(of: chunk.count)
                try write(bytes)
            }
        }
    }
}

/// A decoder of a run's chunks, which may be damaged.
package struct RunDecoder {
    private var builder: RunBuilder

    /// A copy of the last row so far.
    private var previous: RowDirectory?

    package init(_ layout: ViewLayout, in space: RunSpace = RunSpace()) { self.builder = RunBuilder(layout, in: space) }

    package mutating func append(_ chunk: [UInt8]) throws(QueryError) {
        let storages = self.builder.layout.storages
        let decoded = unsafe chunk.withUnsafeBytes { raw -> ColumnBatch? in
            guard chunk.count >= 8, let base = raw.baseAddress else { return nil }
            let bytes = unsafe Bytes(base, count: chunk.count)
            let weights: [Storage] = bytes.word(at: 0) >> 32 > storages.count ? [.int64] : []
            return try? BatchCodec.decode(bytes, as: storages + weights)
        }
        guard var rows = decoded, (1...self.builder.missingCount).contains(rows.count) else {
            throw .damagedView("a page does not match its columns")
        }
        let weights = rows.columns.count > storages.count ? rows.columns.removeLast() : nil
        let page = RowDirectory([ChangeBatch(rows, weights: weights)])
        defer { extendLifetime(page) }
        try self.check(page)
        var last = ChangeBatch(rows.gathered(Selection(range: rows.count - 1..<rows.count)))
        last.copyText()
        try self.builder.append(page.pages[0], ownsText: true)
        self.previous = RowDirectory([last])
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

    package mutating func finish() throws(QueryError) -> ViewRun {
        guard self.previous != nil else { throw .damagedView("a run is missing") }
        return try self.builder.finish()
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
            if page.isFull || (next == order.count && page.count > 0) { try run.append(page.takeBorrowingText()) }
        }
        return try run.finish()
    }
}
