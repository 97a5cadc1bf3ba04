package import Columns

/// A table of evenly spaced 64-bit values.
package final class SeriesTable: Table {
    /// The minimum number of rows per split, except for the last split.
    private static let splitRows: Int64 = 1 << 18
    private static let splitLimit: Int64 = 4_096

    package let summary: String
    package let fields: [Field]
    let start: Int64
    let step: Int64
    let count: Int64

    package init(_ name: String, _ type: SQLType, start: Int64, step: Int64, count: Int64) {
        self.summary = name
        self.fields = [Field(name, type, isNullable: false)]
        self.start = start
        self.step = step
        self.count = count
    }

    package var statistics: TableStatistics {
        let (rows, first) = (Double(self.count), Double(self.start))
        let last = first + Double(self.step) * max(rows - 1, 0)
        let column = ColumnStatistics(range: min(first, last)...max(first, last), distinctCount: rows)
        return TableStatistics(rowCount: rows, columns: [column])
    }

    package func splits(for request: ScanRequest) -> [TableSplit] {
        let rows = max(Self.splitRows, self.count / Self.splitLimit + 1)
        return stride(from: 0, to: self.count, by: Int(rows)).map { first in
            let length = min(rows, self.count - first)
            return TableSplit(resource: self.summary, start: first, end: first + length, weightBytes: length)
        }
    }

    package func makeReader(for request: ScanRequest) -> any TableReader { SeriesReader(self) }
}

/// A reader for a ``SeriesTable``.
///
/// For progress reporting, each row counts as one byte.
private final class SeriesReader: TableReader {
    private let table: SeriesTable
    private var rows: Range<Int64> = 0..<0
    private var end: Int64 = 0
    private(set) var consumedBytes: Int64 = 0
    let rejectedCount: Int64 = 0

    init(_ table: SeriesTable) {
        self.table = table
    }

    func open(_ split: TableSplit) {
        self.rows = split.start..<split.start
        self.end = split.end ?? self.table.count
    }

    func advance() -> Int {
        let count = max(0, min(Int64(ColumnBatch.rowLimit), self.end - self.rows.upperBound))
        self.rows = self.rows.upperBound..<self.rows.upperBound + count
        self.consumedBytes += count
        return Int(count)
    }

    func column(_ position: Int, rows: Selection?) -> Column {
        let column = Column(.int64, count: self.rows.count)
        let (values, step) = (column.int64s, self.table.step)
        // The products may wrap, but every value of the series fits in 64 bits.
        var value = self.table.start &+ self.rows.lowerBound &* step
        var row = 0
        while row < column.count {
            values[row] = value
            value &+= step
            row += 1
        }
        return rows.map(column.gathered) ?? column
    }

    func location(ofRow row: Int) -> String? { nil }
}
