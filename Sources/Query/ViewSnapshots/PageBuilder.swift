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
    mutating func take(omitsUnitWeights: Bool = true) -> ChangeBatch {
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
        let textBytes = column.outOfLineByteCount
        guard textBytes > 0 else { return column }
        var arena = TextArena()
        arena.grow(textBytes)
        let texts = column.texts
        for row in self.entries.indices where !texts[row].isInline { texts[row] = arena.store(texts[row].outOfLine) }
        column.owners = arena.blocks
        return column
    }

    private func copy<Element>(_ index: Int, to cells: Cells<Element>) {
        for row in self.entries.indices { cells[row] = self.entries[row].row.value(index, Element.self) }
    }
}
