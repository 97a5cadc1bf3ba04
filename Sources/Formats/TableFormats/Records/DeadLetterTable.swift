package import Columns
internal import ConnectorKit
package import Engine

/// A table that can list the malformed records that its scans skip.
package protocol RejectingTable: Table {
    /// Returns a reader for the splits of a scan without columns, or nil if the table has no such records.
    func makeRejectionReader() throws(QueryError) -> (any RejectionReader)?
}

/// A reader of the malformed records of a table.
package protocol RejectionReader: AnyObject {
    func open(_ split: TableSplit) throws(QueryError)

    /// Returns the malformed records of the next batch, which may have none, or nil at the end of the split.
    func nextRejected() throws(QueryError) -> [RejectedRecord]?
}

/// The malformed records of another table, each as a line for a dead-letter sink.
package final class DeadLetterTable: Table {
    package let fields: [Field] = [Field("line", .bytea, isNullable: false)]
    package let statistics = TableStatistics(rowCount: 1_000)
    private let base: any RejectingTable

    package init(_ base: any RejectingTable) { self.base = base }

    package var summary: String { self.base.summary }

    /// Creates the encoder that writes the lines unchanged.
    package static func makeEncoder() -> any TableEncoder { Encoder() }

    package func splits(for request: ScanRequest) throws(QueryError) -> [TableSplit] {
        try self.base.splits(for: ScanRequest(columns: []))
    }

    package func makeReader(for request: ScanRequest) throws(QueryError) -> any TableReader {
        Reader(try self.base.makeRejectionReader())
    }

    private final class Reader: TableReader {
        let consumedBytes: Int64 = 0
        let rejectedCount: Int64 = 0
        private let base: (any RejectionReader)?
        private var pending: ArraySlice<RejectedRecord> = []
        private var lines = Column(.bytes, count: 0)

        init(_ base: (any RejectionReader)?) { self.base = base }

        func open(_ split: TableSplit) throws(QueryError) {
            self.pending = []
            try self.base?.open(split)
        }

        func advance() throws(QueryError) -> Int {
            while self.pending.isEmpty, let next = try self.base?.nextRejected() { self.pending = next[...] }
            self.lines = Column(.bytes, self.pending.prefix(ColumnBatch.rowLimit).map { .bytes($0.line) })
            self.pending.removeFirst(self.lines.count)
            return self.lines.count
        }

        func column(_ position: Int, rows: Selection?) -> Column { rows.map(self.lines.gathered) ?? self.lines }
        func location(ofRow row: Int) -> String? { nil }
    }

    private final class Encoder: TableEncoder {
        func encode(_ batch: ColumnBatch, to output: (Columns.Bytes) throws(QueryError) -> Void) throws(QueryError) {
            for row in 0..<batch.count { try output(batch.columns[0].texts.bytes(at: row)) }
        }

        func finish(to output: (Columns.Bytes) throws(QueryError) -> Void) {}
    }
}

extension TextTable: RejectingTable {
    func makeRejectionReader() -> (any RejectionReader)? { TextRejectionReader(self) }
}

private final class TextRejectionReader: RejectionReader {
    private let table: TextTable
    private let cells: any CellReader
    private var converters: [CellConverter] = []
    private var resource: String = ""

    init(_ table: TextTable) {
        let all: [Int] = Array(table.fields.indices)
        self.table = table
        self.cells = table.makeCellReader(
            CellRequest(columns: all, skipsErrors: true, keepsRejections: true, usedCount: 0)
        )
    }

    func open(_ split: TableSplit) throws(QueryError) {
        self.resource = split.resource
        try self.cells.open(self.table.input.split(for: split))
        let separator: UInt8 = self.cells.separator
        self.converters = self.table.schema.columns.map {
            CellConverter($0, options: self.table.options, separator: separator)
        }
    }

    func nextRejected() throws(QueryError) -> [RejectedRecord]? {
        let count: Int = try self.cells.advance()
        var found: [Rejection] = exchange(&self.cells.rejections, with: [])
        guard count > 0 || !found.isEmpty else { return nil }
        var seen: Set<Int> = []
        for (position, column) in self.table.schema.columns.enumerated() where count > 0 {
            let cells: Column = self.cells.cells(position, rows: nil)
            for row in try self.converters[position].convert(cells).invalidRows where seen.insert(row).inserted {
                let (offset, reason) = (self.cells.offset(ofRow: row), column.problem(with: cells.texts.bytes(at: row)))
                found.append(Rejection(offset: offset, bytes: self.cells.record(ofRow: row), reason: reason))
            }
        }
        return found.sorted { $0.offset < $1.offset }.map {
            let place = RecordPlace(resource: self.resource, offset: $0.offset)
            return RejectedRecord(place: place, bytes: $0.bytes, reason: $0.reason, range: nil)
        }
    }
}
