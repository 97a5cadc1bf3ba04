package import Columns

/// An immutable, sorted list of distinct rows, each with a weight other than zero.
package final class ViewRun: Sendable {
    package let memoryBytes: Int

    /// The sum of the weights, and of the rows' sizes multiplied by their weights.
    let netCount: Int128
    let netBytes: Int128

    /// The lowest and highest weight, extended to include 1.
    let weights: ClosedRange<Int64>

    /// The range of each column that is stored as 64-bit integers.
    let ranges: [ClosedRange<Int64>?]

    private let directory: RowDirectory

    var pages: [ChangeBatch] { self.directory.pages }
    var rows: RowAccess { self.directory.rows }

    init(_ pages: [ChangeBatch], _ layout: ViewLayout) {
        var (count, textBytes) = (Int128(0), Int128(0))
        for page in pages {
            guard let weights = page.weights?.int64s else {
                count += Int128(page.count)
                for column in page.rows.columns { textBytes += Int128(column.outOfLineByteCount) }
                continue
            }
            for row in 0..<page.count { count &+= Int128(weights[row]) }
            for column in page.rows.columns where !column.owners.isEmpty {
                let texts = column.texts
                for row in 0..<page.count where !texts[row].isInline {
                    textBytes &+= Int128(weights[row]) &* Int128(texts[row].count)
                }
            }
        }
        let weights = Self.range(of: pages.compactMap(\.weights)) ?? 1...1
        self.weights = min(weights.lowerBound, 1)...max(weights.upperBound, 1)
        (self.netCount, self.netBytes) = (count, count * Int128(layout.rowBytes) + textBytes)
        self.memoryBytes = pages.reduce(0) { $0 + $1.rows.byteCount + ($1.weights?.byteCount ?? 0) }
        self.ranges = layout.storages.indices.map { index in Self.range(of: pages.map { $0.rows.columns[index] }) }
        self.directory = RowDirectory(pages)
    }

    convenience init(merging runs: [ViewRun], _ layout: ViewLayout) {
        var (sum, page, pages) = (RunSum(layout, adding: runs), PageBuilder(layout.storages), [ChangeBatch]())
        while sum.fill(&page) { pages.append(page.take()) }
        extendLifetime(runs)
        self.init(pages, layout)
    }

    private static func range(of columns: [Column]) -> ClosedRange<Int64>? {
        var (lowest, highest) = (Int64.max, Int64.min)
        for column in columns where column.storage == .int64 {
            let (values, nulls) = (column.int64s, column.nullFlags)
            for row in 0..<column.count where nulls?[row] != 1 {
                (lowest, highest) = (min(lowest, values[row]), max(highest, values[row]))
            }
        }
        return lowest <= highest ? lowest...highest : nil
    }

    /// Writes each page as a chunk in the format of `BatchCodec`, with its weights as a last column unless all are 1.
    func encode<Failure>(_ write: ([UInt8]) throws(Failure) -> Void) throws(Failure) {
        for page in self.pages {
            let columns = page.rows.columns + (page.weights.map { [$0] } ?? [])
            let buffer = BatchCodec.encode(ColumnBatch(columns, count: page.count))
            defer { extendLifetime(buffer) }
            try write(buffer.bytes.array)
        }
    }
}

/// A decoder of a run's chunks, which may be damaged.
package struct RunDecoder {
    private let layout: ViewLayout
    private var pages: [ChangeBatch] = []

    package init(_ layout: ViewLayout) { self.layout = layout }

    package mutating func append(_ chunk: [UInt8]) throws(QueryError) {
        let (buffer, storages) = (Buffer(copying: chunk), self.layout.storages)
        defer { extendLifetime(buffer) }
        let hasWeights = chunk.count >= 8 && buffer.bytes.word(at: 0) >> 32 > storages.count
        guard var rows = try? BatchCodec.decode(buffer.bytes, as: storages + (hasWeights ? [.int64] : [])),
            (1...ColumnBatch.rowLimit).contains(rows.count),
            self.pages.isEmpty || self.pages.last?.count == ColumnBatch.rowLimit
        else { throw .damagedView("a page does not match its columns") }
        let weights = hasWeights ? rows.columns.removeLast() : nil
        self.pages.append(ChangeBatch(rows, weights: weights))
    }

    package func finish() throws(QueryError) -> ViewRun {
        guard !self.pages.isEmpty else { throw .damagedView("a run is missing") }
        let run = ViewRun(self.pages, self.layout)
        let rows = run.rows
        for position in 0..<rows.count {
            guard rows[position].weight != 0 else { throw .damagedView("a row has no weight") }
            guard position == 0 || self.layout.compare(rows[position &- 1], rows[position]) < 0 else {
                throw .damagedView("a run is not sorted")
            }
        }
        return run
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

    func sorted() -> ViewRun {
        let directory = RowDirectory([ChangeBatch(self.rows.batch, weights: self.weights.column)])
        let order = self.layout.sorted(self.rows.batch)
        defer { extendLifetime((directory, order)) }
        let (rows, positions) = (directory.rows, order.rows)
        var (page, pages, next) = (PageBuilder(self.layout.storages), [ChangeBatch](), 0)
        while next < order.count {
            let row = rows[Int(positions[next])]
            var weight: Int64 = 0
            repeat {
                weight &+= rows[Int(positions[next])].weight
                next &+= 1
            } while next < order.count && self.layout.compare(row, rows[Int(positions[next])]) == 0
            if weight != 0 { page.append(row, weight: weight) }
            if page.isFull || (next == order.count && page.count > 0) { pages.append(page.take()) }
        }
        return ViewRun(pages, self.layout)
    }
}
