internal import Columns
internal import Engine

/// A cell-by-cell batch builder that can roll back the rows of a failed record.
final class RowBuilder {
    private let storages: [Storage]

    /// The cells in row-major order, each stored as a two-word view.
    private var cells: [TextView] = []
    private var nulls: [Bool] = []
    private var arena = TextArena()
    private var scratch = ByteBuffer()
    private(set) var count = 0

    /// The size above which a batch is emitted even if it has fewer than the maximum number of rows.
    private static let batchBytes = 512 << 10

    init(_ types: [SQLType]) { self.storages = types.map(\.storage) }

    var byteCount: Int { self.arena.byteCount + self.cells.count * MemoryLayout<TextView>.stride + self.count }

    var isFull: Bool { self.count >= ColumnBatch.rowLimit || self.arena.byteCount >= Self.batchBytes }

    private func append(_ cell: TextView, isNull: Bool = false) {
        self.cells.append(cell)
        self.nulls.append(isNull)
    }

    func appendNull() { self.append(TextView(), isNull: true) }

    func append(word: UInt64) { self.append(TextView(head: word)) }

    func append(wide: Int128) {
        self.append(TextView(head: UInt64(truncatingIfNeeded: wide), tail: UInt64(truncatingIfNeeded: wide >> 64)))
    }

    func append(bytes: Engine.Bytes) { self.append(self.arena.store(Columns.Bytes(bytes))) }

    /// Appends a cell whose contents `write` produces in an initially empty buffer.
    func appendBytes(_ write: (inout ByteBuffer) throws(ValueWalkError) -> Void) throws(ValueWalkError) {
        self.scratch.removeAll(capacityLimit: Self.batchBytes)
        try write(&self.scratch)
        guard self.scratch.count < TextView.lengthLimit else { throw .tooLarge }
        self.append(bytes: self.scratch.bytes)
    }

    /// Completes a row, filling its remaining cells with NULL.
    func endRow() {
        self.count += 1
        while self.cells.count < self.count * self.storages.count { self.appendNull() }
    }

    /// Appends a row in which only the last cell has a value.
    func appendRow(last bytes: Engine.Bytes) {
        for _ in 1..<self.storages.count { self.appendNull() }
        self.append(bytes: bytes)
        self.endRow()
    }

    /// Removes all cells after the given number of rows.
    func truncate(to count: Int) {
        self.count = count
        self.cells.removeLast(self.cells.count - count * self.storages.count)
        self.nulls.removeLast(self.nulls.count - self.cells.count)
    }

    /// Removes and returns all rows, whose number may exceed `ColumnBatch.rowLimit`.
    func take() -> ColumnBatch {
        let batch = ColumnBatch(self.storages.indices.map(self.column), count: self.count)
        self.truncate(to: 0)
        self.arena = TextArena()
        return batch
    }

    private func column(_ position: Int) -> Column {
        let (storage, width) = (self.storages[position], self.storages.count)
        var column = Column(storage, count: self.count)
        for row in 0..<self.count {
            let cell = self.cells[row * width + position]
            switch storage.width {
            case 1: column.values.cells(UInt8.self)[row] = UInt8(truncatingIfNeeded: cell.head)
            case 8: column.values.cells(UInt64.self)[row] = cell.head
            default: column.values.cells(TextView.self)[row] = cell
            }
            guard self.nulls[row * width + position] else { continue }
            if column.nulls == nil { column.nulls = Buffer(byteCount: self.count, isZeroed: true) }
            column.nullFlags?[row] = 1
        }
        if storage == .bytes { column.owners = self.arena.blocks }
        return column
    }
}
