internal import Columns
internal import ConnectorKit
internal import ObjectStorage
internal import RecordCodecs
internal import TableKit

/// A table of Avro container files, whose splits are ranges of bytes that are aligned to sync markers when read.
final class AvroTable: RangedTable {
    private static let splitBytes: Int64 = 4 << 20

    let fields: [Field]
    let statistics: TableStatistics
    private let input: TableInput
    private let reader: AvroSchema?
    private let renames: AvroRenames
    private let unions: String?
    private let exactNames: Set<String>

    /// The first file of each schema with its columns, unless the files are united by name.
    private let files: [(path: String, names: [String])]

    init(
        _ input: TableInput,
        fields: [Field],
        statistics: TableStatistics,
        reader: AvroSchema?,
        renames: AvroRenames,
        options: FormatOptions,
        files: [(path: String, names: [String])] = []
    ) {
        (self.renames, self.unions, self.files) = (renames, options.text("unions"), files)
        self.exactNames = Set<String>(fields.map(\.name).filter { !options.rounding.includes($0, isTime: true) })
        (self.input, self.fields, self.statistics, self.reader) = (input, fields, statistics, reader)
    }

    var summary: String { self.input.summary }

    func splits(for request: ScanRequest) throws(QueryError) -> [TableSplit] {
        var sets = ColumnSets()
        for file in self.files { sets.add(file.names) }
        for file in self.files {
            try sets.check(file.names, of: file.path, used: request.columns.map { self.fields[$0].name })
        }
        return try self.input.files().flatMap { file in
            stride(from: 0, to: file.byteCount, by: Int(Self.splitBytes)).map { start in
                let end = min(start + Self.splitBytes, file.byteCount)
                return TableSplit(
                    resource: file.resource,
                    start: start,
                    end: end,
                    weightBytes: end - start,
                    version: file.first.version
                )
            }
        }
    }

    func ranges(of split: TableSplit, for request: ScanRequest) -> [Range<Int64>] {
        ReadAhead.ranges(ofRecordsFrom: split.start, to: split.end ?? split.start)
    }

    func makeReader(for request: ScanRequest) -> any TableReader {
        Reader(self, fields: request.columns.map { self.fields[$0] })
    }

    /// Opens a file, which must still have at least `listedBytes`.
    static func open(_ path: String, of input: TableInput, listedBytes: Int64 = 0) throws(QueryError) -> AvroFileReader
    {
        guard let files = input.source.capabilities.files else { throw QueryError("unsupported", "it is not a file") }
        let file: any RandomAccessFile
        do {
            let opened = try files.openFile(path)
            ReadAhead.current?.fillRecords(from: path, of: files)
            file =
                opened.remote?.sequential(upTo: listedBytes + ReadAhead.marginBytes, readerCount: 1)
                ?? opened
        } catch {
            throw QueryError(error)
        }
        guard file.byteCount >= listedBytes else {
            throw QueryError("file-changed", "it shrank while it was being read")
        }
        return try AvroFileReader(byteCount: Int(file.byteCount)) { offset, buffer throws(QueryError) in
            let space = unsafe UnsafeMutableRawBufferPointer(start: buffer.base, count: buffer.byteCount)
            do throws(ConnectorError) { unsafe try file.read(at: Int64(offset), into: space) } catch {
                throw QueryError(error)
            }
        }
    }

    /// Adds the path of a file to the errors of `body`.
    static func reading<Value>(_ path: String, _ body: () throws(QueryError) -> Value) throws(QueryError) -> Value {
        do { return try body() } catch {
            throw error.code == "connector" ? error : error.prefixed(with: "cannot read '\(path)'")
        }
    }

    private final class Reader: TableReader {
        let rejectedCount: Int64 = 0
        private(set) var consumedBytes: Int64 = 0
        private let table: AvroTable
        private let fields: [Field]
        private var current: (split: TableSplit, file: AvroFileReader, decoder: AvroDecoder, earlierBytes: Int64)?

        init(_ table: AvroTable, fields: [Field]) { (self.table, self.fields) = (table, fields) }

        func open(_ split: TableSplit) throws(QueryError) {
            try AvroTable.reading(split.resource) { () throws(QueryError) in
                let file = try AvroTable.open(split.resource, of: self.table.input, listedBytes: split.end ?? 0)
                let decoder =
                    if let last = self.current, last.file.schemaText == file.schemaText { last.decoder } else {
                        try AvroDecoder(
                            writer: self.table.renames.applied(to: file.schema()).with(unions: self.table.unions),
                            reader: self.table.reader,
                            fields: self.fields,
                            exactNames: self.table.exactNames
                        )
                    }
                try file.select(Int(split.start)..<Int(split.end ?? .max))
                self.current = (split, file, decoder, self.consumedBytes)
            }
        }

        func advance() throws(QueryError) -> Int {
            guard let (split, file, decoder, earlierBytes) = self.current else { return 0 }
            defer { self.consumedBytes = earlierBytes + min(Int64(file.offset) - split.start, split.weightBytes) }
            return try AvroTable.reading(split.resource) { () throws(QueryError) in try file.advance(with: decoder) }
        }

        func column(_ position: Int, rows: Selection?) throws(QueryError) -> Column {
            guard let current = self.current else { preconditionFailure("a column can be read only after open") }
            return try AvroTable.reading(current.split.resource) { () throws(QueryError) in
                try current.file.column(position, rows: rows)
            }
        }

        func location(ofRow row: Int) -> String? {
            guard let current = self.current, let offset = current.file.blockOffset(ofRow: row) else { return nil }
            return "'\(current.split.resource)', block at byte \(offset)"
        }
    }
}
