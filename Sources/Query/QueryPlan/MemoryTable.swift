package import Columns

/// A table whose rows are in memory.
package final class MemoryTable: Table {
    package let summary: String
    package let fields: [Field]
    package let statistics: TableStatistics
    package let batches: [ColumnBatch]
    package let isSystemTable: Bool

    private static let batchesPerSplit = 32

    /// Creates a table from batches of any size.
    package init(_ name: String, _ fields: [Field], _ batches: [ColumnBatch], isSystemTable: Bool = false) {
        self.summary = name
        self.isSystemTable = isSystemTable
        self.fields = fields
        self.batches = batches.flatMap { batch in
            stride(from: 0, to: batch.count, by: ColumnBatch.rowLimit).map { start in
                batch[start..<min(start + ColumnBatch.rowLimit, batch.count)]
            }
        }
        self.statistics = TableStatistics(
            rowCount: Double(batches.reduce(0) { $0 + $1.count }),
            columns: fields.indices.map { field in Self.statistics(of: batches.map { $0.columns[field] }) }
        )
    }

    private static func statistics(of columns: [Column]) -> ColumnStatistics {
        var (lowest, highest) = (Int64.max, Int64.min)
        for column in columns where column.storage == .int64 {
            let values = column.int64s
            for row in 0..<column.count where !column.isNull(row) {
                (lowest, highest) = (min(lowest, values[row]), max(highest, values[row]))
            }
        }
        return ColumnStatistics(range: lowest <= highest ? Double(lowest)...Double(highest) : nil)
    }

    package func splits(for request: ScanRequest) -> [TableSplit] {
        stride(from: 0, to: self.batches.count, by: Self.batchesPerSplit).map { start in
            let end = min(start + Self.batchesPerSplit, self.batches.count)
            let weight = self.batches[start..<end].reduce(0) { $0 + Self.weight(of: $1) }
            return TableSplit(resource: self.summary, start: Int64(start), end: Int64(end), weightBytes: weight)
        }
    }

    package func makeReader(for request: ScanRequest) -> any TableReader { Reader(self, columns: request.columns) }

    private static func weight(of batch: ColumnBatch) -> Int64 {
        Int64(batch.columns.reduce(0) { $0 + $1.storage.width } * batch.count)
    }

    private final class Reader: TableReader {
        private let table: MemoryTable
        private let columns: [Int]
        private var remaining: ArraySlice<ColumnBatch> = []
        private var current = ColumnBatch([], count: 0)
        private(set) var consumedBytes: Int64 = 0
        var rejectedCount: Int64 { 0 }

        init(_ table: MemoryTable, columns: [Int]) {
            self.table = table
            self.columns = columns
        }

        func open(_ split: TableSplit) {
            let rest = self.table.batches.dropFirst(Int(split.start))
            self.remaining = rest.prefix(Int((split.end ?? split.start) - split.start))
        }

        func advance() -> Int {
            guard let batch = self.remaining.popFirst() else { return 0 }
            self.current = batch
            self.consumedBytes += MemoryTable.weight(of: batch)
            return batch.count
        }

        func column(_ position: Int, rows: Selection?) -> Column {
            let column = self.current.columns[self.columns[position]]
            return rows.map { column.gathered($0) } ?? column
        }

        func location(ofRow row: Int) -> String? { nil }
    }
}
