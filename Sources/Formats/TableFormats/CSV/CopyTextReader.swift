internal import Columns
internal import ConnectorKit

/// A cell reader for the text format of PostgreSQL's `COPY`.
///
/// The first split of a file reads all of it, because the end marker may be on any line.
final class CopyTextReader: CellReader {
    private let input: TableInput
    private let syntax: CopyText
    private let request: CellRequest
    private let window: TextWindow

    /// The current file, or nil after its last record.
    private var resource: String?
    private var isAtStart = true
    private var hasEmptyRow = false
    private var record: [Bytes] = []
    private var columns: [Column] = []
    private var offsets: [Int64] = []
    private(set) var rejectedCount: Int64 = 0

    /// `COPY` has no dead letters, so no record is kept.
    var rejections: [Rejection] = []

    init(_ input: TableInput, syntax: CopyText, request: CellRequest) {
        (self.input, self.syntax, self.request) = (input, syntax, request)
        self.window = TextWindow(blockBytes: request.blockBytes)
    }

    var offset: Int64 { self.window.offset }
    var separator: UInt8 { self.syntax.separator }
    var consumedBytes: Int64 { self.window.consumedBytes }

    func offset(ofRow row: Int) -> Int64 { self.offsets[row] }

    func record(ofRow row: Int) -> [UInt8] { [] }

    func cells(_ position: Int, rows: Selection?) -> Column {
        rows.map(self.columns[position].gathered) ?? self.columns[position]
    }

    func open(_ split: Split) throws(QueryError) {
        (self.resource, self.isAtStart) = (split.start == 0 ? split.resource : nil, true)
        guard split.start == 0 else { return }
        try self.window.open(split.unlimited, of: self.input.source, framing: .stream)
        try self.window.refill()
        self.window.index = CopyText.start(of: self.window.bytes)
    }

    func advance() throws(QueryError) -> Int {
        while let resource = self.resource {
            try self.readRecords(of: resource)
            guard self.offsets.isEmpty, !self.window.isAtEnd else { return self.offsets.count }
            guard self.window.count - self.window.index <= CellRequest.recordBytesLimit else {
                throw self.error("the record is longer than 16 MiB", help: "check the format of the file", in: resource)
            }
            try self.window.refill()
        }
        return 0
    }

    private func readRecords(of resource: String) throws(QueryError) {
        let (window, places) = (self.window, self.request.columns)
        let capacity = max(1, min(ColumnBatch.rowLimit, (1 << 18) / max(1, places.count)))
        var columns = places.map { _ in CellColumn(capacity: capacity) }
        self.offsets.removeAll(keepingCapacity: true)
        while self.offsets.count < capacity, self.resource != nil,
            let end = self.syntax.split(window.bytes, from: window.index, isAtEnd: window.isAtEnd, into: &self.record)
        {
            defer { window.index = end }
            guard try self.isRow(endingAt: end, in: resource) else { continue }
            for position in places.indices {
                let cell = self.record[places[position]]
                if self.syntax.nulls.contains(cell) {
                    columns[position].setNull(self.offsets.count)
                } else {
                    let view = CopyText.decode(cell, in: &columns[position].arena)
                    columns[position].set(self.offsets.count, view)
                }
            }
            self.offsets.append(window.offset)
        }
        self.columns = columns.map { $0.finish(count: self.offsets.count, owners: [window.buffer]) }
    }

    private func isRow(endingAt end: Int, in resource: String) throws(QueryError) -> Bool {
        if exchange(&self.isAtStart, with: false), self.syntax.hasHeader ?? self.syntax.isHeader(self.record) {
            return false
        }
        guard !CopyText.isEndMarker(self.record) else {
            if (end..<self.window.count).contains(where: { self.window.bytes[$0] > UInt8(ascii: " ") }) {
                self.input.warnings.report(
                    "the lines after the end marker \\. of '\(resource)' are ignored",
                    about: "end"
                )
            }
            self.resource = nil
            return false
        }
        let (count, expected) = (self.record.count, self.syntax.names.count)
        if count == expected, count > 1, !self.hasEmptyRow, self.record.allSatisfy({ $0.count == 0 }) {
            self.hasEmptyRow = true
            self.input.warnings.report(
                "'\(resource)' has a line without values, which is read as a row",
                about: "empty"
            )
        }
        guard count != expected, count > 1 || self.record[0].count > 0 else { return count == expected }
        guard self.request.skipsErrors else {
            let problem = "the record has \(count) field\(count == 1 ? "" : "s"), but the table has \(expected)"
            let help =
                "set DELIMITER, add FORMAT csv if the file is CSV, or set on_error => 'skip' to skip such records"
            throw self.error(problem, help: help, in: resource)
        }
        self.rejectedCount += 1
        return false
    }

    private func error(_ problem: String, help: String, in resource: String) -> QueryError {
        let place = self.input.location(of: self.window.offset, in: resource)
        return QueryError("invalid-record", "cannot read \(place): \(problem)", help: help)
    }
}
