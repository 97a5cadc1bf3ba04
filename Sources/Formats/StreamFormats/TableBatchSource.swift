internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import TableFormats
internal import TableKit

/// A source that reads the files of a batch table, such as Parquet files, and delivers each batch as one block.
///
/// Each split is one file, and positions are row numbers within it. Blocks are encoded with `BatchCodec`.
struct TableBatchSource: CapableSource {
    private let table: any Table
    private let request: ScanRequest
    private let files: [String]
    private let pieces: [String: [TableSplit]]

    init(_ table: any Table, fields: [Int]) throws(QueryError) {
        self.table = table
        self.request = ScanRequest(columns: fields)
        let splits = try table.splits(for: self.request)
        var seen: Set<String> = []
        self.files = splits.map(\.resource).filter { seen.insert($0).inserted }
        self.pieces = Dictionary(grouping: splits, by: \.resource)
    }

    var summary: String { self.table.summary }
    var sourceCapabilities: SourceCapabilities { .init { ($0.decodesRecords, $0.findRecord) = (true, self.record) } }

    func enumerateSplits(framing: Framing, targetBytes: Int64) -> [Split] {
        self.files.enumerated().map { index, file in
            let weight = self.pieces[file, default: []].reduce(0) { $0 + $1.weightBytes }
            // Specify an end, because only a split that has one can be opened at any position.
            return Split(id: SplitID(rawValue: index), resource: file, start: 0, end: .max, weightBytes: weight).with(
                version: self.pieces[file]?.first?.version
            )
        }
    }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        try self.reader(of: split.resource, from: split.start)
    }

    private func reader(of file: String, from row: Int64) throws(ConnectorError) -> Reader {
        guard let pieces = self.pieces[file] else {
            throw ConnectorError(.user, retry: .never, "cannot read '\(file)': it is no longer part of the table")
        }
        do {
            return Reader(try self.table.makeReader(for: self.request), self.request, pieces: pieces, firstRow: row)
        } catch {
            throw ConnectorError(error)
        }
    }

    func record(at position: Int64, in resource: String) throws(ConnectorError) -> (row: Int64, text: [UInt8])? {
        guard let batch = try? self.reader(of: resource, from: position).next() else { return nil }
        let values = zip(self.request.columns, batch[0..<1].columns).map { index, column in
            let field = self.table.fields[index]
            let text = TextConversion.format(column, field.type)
            return "\(field.name): \(column.isNull(0) ? "NULL" : text.texts.bytes(at: 0).quoted)"
        }
        return (position + 1, Array(values.joined(separator: ", ").utf8))
    }

    private final class Reader: SourceReader {
        private let reader: any TableReader
        private let request: ScanRequest
        private var pieces: ArraySlice<TableSplit>
        private let firstRow: Int64
        private var nextRow: Int64 = 0
        private var isOpen = false
        private var reportedBytes: Int64 = 0

        init(_ reader: any TableReader, _ request: ScanRequest, pieces: [TableSplit], firstRow: Int64) {
            self.reader = reader
            self.request = request
            self.pieces = pieces[...]
            self.firstRow = firstRow
        }

        /// Returns the next batch, skipping any rows before the start position without decoding them.
        func next() throws(QueryError) -> ColumnBatch? {
            while true {
                let count = self.isOpen ? try self.reader.advance() : 0
                guard count > 0 else {
                    self.isOpen = !self.pieces.isEmpty
                    guard let piece = self.pieces.popFirst() else { return nil }
                    try self.reader.open(piece)
                    continue
                }
                let skipped = Int(max(self.firstRow - self.nextRow, 0))
                self.nextRow += Int64(count)
                guard skipped < count else { continue }
                let rows = skipped == 0 ? nil : Selection(range: skipped..<count)
                let columns = try self.request.columns.indices.map { position throws(QueryError) in
                    try self.reader.column(position, rows: rows)
                }
                return ColumnBatch(columns, count: count - skipped)
            }
        }

        func poll(into block: SourceBlock) throws(ConnectorError) -> SourcePoll {
            let batch: ColumnBatch?
            do { batch = try self.next() } catch { throw ConnectorError(error) }
            block.reset()
            block.consumedBytes = self.reader.consumedBytes - self.reportedBytes
            self.reportedBytes += block.consumedBytes
            guard let batch else { return .end }
            let encoded = BatchCodec.encode(batch)
            defer { extendLifetime(encoded) }
            block.grow(to: encoded.byteCount, preserving: 0)
            unsafe block.base.copyMemory(from: encoded.base, byteCount: encoded.byteCount)
            block.count = encoded.byteCount
            block.position = self.nextRow - Int64(batch.count)
            return .block
        }

        func close() {}
    }
}
