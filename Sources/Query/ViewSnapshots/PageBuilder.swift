internal import Columns

/// A builder that collects references to rows, and then copies the rows one column at a time.
struct PageBuilder {
    private struct Entry: BitwiseCopyable {
        let row: RowReference
        let weight: Int64
    }

    private let storages: [Storage]
    private var entries: [Entry] = []

    init(_ storages: [Storage]) { self.storages = storages }

    var count: Int { self.entries.count }

    var isFull: Bool { self.entries.count >= ColumnBatch.rowLimit }

    @inline(__always) mutating func append(_ row: RowReference, weight: Int64) {
        self.entries.append(Entry(row: row, weight: weight))
    }

    /// Removes the rows, and returns them in a page that owns its memory.
    mutating func take() -> ChangeBatch {
        var page = self.takeBorrowingText()
        page.copyText()
        return page
    }

    /// Removes the rows, and returns them in a page whose text is valid only while the original rows are alive.
    mutating func takeBorrowingText(omitsUnitWeights: Bool = true) -> ChangeBatch {
        defer { self.entries.removeAll(keepingCapacity: true) }
        let rows = ColumnBatch(self.storages.indices.map { self.column($0) }, count: self.count)
        if omitsUnitWeights, self.entries.allSatisfy({ $0.weight == 1 }) { return ChangeBatch(rows) }
        let weights = Column(.int64, count: self.count)
        let cells = weights.int64s
        for row in self.entries.indices { cells[row] = self.entries[row].weight }
        return ChangeBatch(rows, weights: weights)
    }

    private func column(_ index: Int) -> Column {
        var column = Column(self.storages[index], count: self.count)
        switch column.storage.width {
        case 1: self.copy(index, to: column.values.cells(UInt8.self))
        case 8: self.copy(index, to: column.values.cells(UInt64.self))
        default: self.copy(index, to: column.values.cells(TextView.self))
        }
        if self.entries.contains(where: { $0.row.isNull(index) }) {
            let nulls = Buffer(byteCount: self.count)
            let flags = nulls.cells(UInt8.self)
            for row in self.entries.indices { flags[row] = self.entries[row].row.isNull(index) ? 1 : 0 }
            column.nulls = nulls
        }
        return column
    }

    private func copy<Element>(_ index: Int, to cells: Cells<Element>) {
        for row in self.entries.indices { cells[row] = self.entries[row].row.value(index, Element.self) }
    }
}

extension ChangeBatch {
    /// The most text that is copied or encoded at a time, unless one row has more.
    private static let fragmentTextBytesLimit = 1 << 20

    var byteCount: Int { self.rows.byteCount + (self.weights?.byteCount ?? 0) }

    /// Divides the rows into batches with a bounded amount of text, which is not copied.
    func fragments() -> [ChangeBatch] {
        let limit = Self.fragmentTextBytesLimit
        guard self.rows.columns.reduce(0, { $0 + $1.outOfLineByteCount }) > limit else { return [self] }
        let texts: [Cells<TextView>] = self.rows.columns.filter { $0.storage == .bytes }.map(\.texts)
        var (starts, total) = ([0], 0)
        for row in 0..<self.count {
            let size: Int = texts.reduce(0) { $0 + ($1[row].isInline ? 0 : $1[row].count) }
            if row > 0, total + size > limit {
                starts.append(row)
                total = 0
            }
            total += size
        }
        return zip(starts, starts.dropFirst() + [self.count]).map { start, end in
            let rows = Selection(range: start..<end)
            return ChangeBatch(self.rows.gathered(rows), weights: self.weights?.gathered(rows))
        }
    }

    /// Gives the batch its own copy of its text; the views are changed in place, so no other batch may use them.
    mutating func copyText() {
        for (index, column) in self.rows.columns.enumerated() where column.storage == .bytes {
            var arena = TextArena()
            if case let textBytes = column.outOfLineByteCount, textBytes > 0 {
                arena.grow(textBytes)
                let texts = column.texts
                for row in 0..<self.count where !texts[row].isInline { texts[row] = arena.store(texts[row].outOfLine) }
            }
            self.rows.columns[index].owners = arena.blocks
        }
    }
}
