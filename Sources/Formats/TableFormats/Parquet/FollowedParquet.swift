internal import Columns
package import ConnectorKit
internal import Expressions
internal import Parquet
internal import TableKit

/// The messages of a followed Parquet file.
///
/// A message for FluentAI is one row as a JSON object, and a message for SQL is a batch in the form of `BatchCodec`.
package final class FollowedParquet: DecodedFile {
    package static let decoder: FileDecoder = { file, decoding throws(ConnectorError) in
        do throws(QueryError) { return try FollowedParquet(file, decoding) } catch { throw ConnectorError(error) }
    }

    private let path: String
    private let reader: any TableReader
    private let request: ScanRequest

    /// The encoder of FluentAI records, or nil for SQL.
    private let lines: RecordLines?

    /// The unopened splits that have rows to deliver.
    private var splits: ArraySlice<(split: TableSplit, rows: Range<Int64>)>
    private var isOpen = false

    /// The next row to decode, the next row to deliver, and the number of rows in the file.
    private var decodedRow: Int64 = 0
    private var nextRow: Int64
    private let rowCount: Int64

    /// The encoded batch, and the part of it that has not been delivered.
    private var buffer = Buffer(byteCount: 0)
    private var pending = 0..<0

    private init(_ file: any RandomAccessFile, _ decoding: FileDecoding) throws(QueryError) {
        let (source, path) = (SingleFile(file: file, location: decoding.place), decoding.place.file)
        let columns = try decoding.options[FileDecoding.columnsOption].map { text throws(QueryError) in
            try FollowedColumns(text)
        }
        let options = decoding.options.mapValues(SettingValue.string)
        let call = ConnectorSettings(name: StandardConnector.fileSource, arguments: [], options: options)
        let stored = try ParquetTable(
            files: [path],
            summary: path,
            readsNestedAsJSON: columns == nil,
            rounding: columns.map { AcceptedRounding(declared: $0.fields) } ?? AcceptedRounding(call),
            open: ParquetFormat.opener(source),
            warn: columns == nil ? { @Sendable _, _ in } : decoding.warn
        )
        let table = try columns?.table(stored, of: source, decoding) ?? stored
        let request = ScanRequest(columns: columns?.read ?? Array(stored.fields.indices))
        let splits = try table.splits(for: request).map { split throws(QueryError) in
            (split: split, rows: try stored.rows(of: split))
        }
        (self.path, self.request) = (path, request)
        (self.nextRow, self.rowCount) = (decoding.firstRow, splits.last?.rows.upperBound ?? 0)
        self.splits = splits.drop { $0.rows.upperBound <= decoding.firstRow }
        // A batch query also casts the columns of a file in UTC, whatever the session's time zone is.
        self.reader = try TimeContext(nil).apply { () throws(QueryError) in try table.makeReader(for: request) }
        guard columns == nil else {
            self.lines = nil
            return
        }
        self.lines = RecordLines(stored.fields, call)
        // The text without a path identifies the column in every file.
        for time in stored.integerTimes(in: path, for: request) {
            decoding.warn(time.recordWarning(source: path), time.recordWarning(source: ""))
        }
    }

    package var hasMessages: Bool { !self.pending.isEmpty }
    package var isAtEnd: Bool { self.nextRow >= self.rowCount }

    package func decode() throws(ConnectorError) {
        do throws(QueryError) {
            guard let batch = try self.nextBatch() else { return self.nextRow = self.rowCount }
            self.buffer = try self.encode(batch)
            self.pending = 0..<self.buffer.byteCount
        } catch {
            throw ConnectorError(error)
        }
    }

    /// Returns the next rows, and skips those that an earlier run has delivered without decoding them.
    private func nextBatch() throws(QueryError) -> ColumnBatch? {
        while self.isOpen || !self.splits.isEmpty {
            if !self.isOpen, let (split, rows) = self.splits.popFirst() {
                try self.reader.open(split)
                self.decodedRow = rows.lowerBound
            }
            let count = try self.reader.advance()
            let skipped = Int(max(self.nextRow - self.decodedRow, 0))
            (self.isOpen, self.decodedRow) = (count > 0, self.decodedRow + Int64(count))
            guard skipped < count else { continue }
            let rows = skipped == 0 ? nil : Selection(range: skipped..<count)
            let columns = try self.request.columns.indices.map { position throws(QueryError) in
                try self.reader.column(position, rows: rows)
            }
            return ColumnBatch(columns, count: count - skipped)
        }
        return nil
    }

    private func encode(_ batch: ColumnBatch) throws(QueryError) -> Buffer {
        guard let lines = self.lines else { return BatchCodec.encode(batch) }
        var text: [UInt8] = []
        do throws(QueryError) {
            try lines.encode(batch) { unsafe text += UnsafeRawBufferPointer(start: $0.base, count: $0.count) }
        } catch {
            let place = error.row.map { "row \(self.nextRow + Int64($0) + 1)" } ?? "a row"
            throw QueryError(error.code, "cannot read \(place) of '\(self.path)': \(error.message)", help: error.help)
        }
        let buffer = Buffer(byteCount: text.count)
        unsafe UnsafeMutableRawBufferPointer(start: buffer.base, count: text.count).copyBytes(from: text)
        return buffer
    }

    package func deliver(into block: MessageBlock, split: Int) {
        let (bytes, isOfLines) = (self.buffer.bytes, self.lines != nil)
        while !self.pending.isEmpty, !block.isFull {
            let start = self.pending.lowerBound
            let end = (isOfLines ? bytes.firstNewline(from: start) : nil) ?? self.pending.upperBound
            self.nextRow = isOfLines ? self.nextRow + 1 : self.decodedRow
            self.pending = self.pending.dropFirst(end + 1 - start)
            let value = unsafe UnsafeRawBufferPointer(start: bytes.base + start, count: end - start)
            unsafe block.append(
                StreamMessage(value: value, key: nil, timestamp: nil, position: self.nextRow - 1, split: split)
            )
        }
    }
}

/// A source of one open file.
private struct SingleFile: FileSource {
    let file: any RandomAccessFile
    let location: SplitPlace

    var summary: String { self.location.file }

    func place(of split: Split) -> SplitPlace? { self.location }
    func enumerateSplits(framing: Framing, targetBytes: Int64) -> [Split] { [] }

    func openFile(_ resource: String) throws(ConnectorError) -> any RandomAccessFile {
        guard resource == self.summary else { throw Self.unavailable(resource) }
        return self.file
    }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        throw Self.unavailable(split.resource)
    }

    private static func unavailable(_ resource: String) -> ConnectorError {
        ConnectorError(.internal, retry: .never, "cannot read '\(resource)' through a followed Parquet file")
    }
}

extension FormatCatalog {
    /// Returns whether files of a typed format can be followed, in which case their decoder delivers whole batches.
    package static func isFollowedInBatches(_ format: String?) -> Bool { format == "parquet" }
}
