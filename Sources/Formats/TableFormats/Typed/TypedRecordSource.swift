internal import CKernels
internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import Locks
internal import ObjectStorage
internal import Parquet
internal import TableKit

/// A table that knows the row numbers of its splits without reading them.
protocol NumberedTable: Table {
    func rows(of split: TableSplit) throws(QueryError) -> Range<Int64>
}

/// A table that knows which bytes of a file a scan reads.
protocol RangedTable: Table {
    func ranges(of split: TableSplit, for request: ScanRequest) -> [Range<Int64>]
}

/// A source that delivers each row of typed files, or of a connector's table, as a JSON object on its own line.
///
/// A split of a file is a range of bytes, so that a node can list it without reading the file's metadata. It owns a
/// proportional share of the table's splits. The position of a block is the number of its first row, shifted by
/// ``rowShift``.
///
/// A streaming job instead reads each file as a single split, as it does a compressed file. Positions are then byte
/// offsets in the generated JSON lines.
struct TypedRecordSource: CapableSource {
    fileprivate typealias Run = (split: TableSplit, rows: Range<Int64>)

    /// A cache of the most recently opened table, shared by its splits.
    private final class Cache: Sendable {
        let entry = Mutex<(path: String, table: any Table)?>(nil)

        /// The columns of all files, which are collected only if one of them lacks a required field.
        let columnSets = Mutex<ColumnSets?>(nil)
    }

    /// The number of low bits in a position that hold the record's offset within its block.
    fileprivate static let rowShift = 18

    /// The number of row numbers that are reserved for a split whose length is unknown.
    private static let reservedRows: Int64 = 1 << 26

    /// The size up to which a remote file is fetched whole, before its columns are known.
    private static let smallFileBytes: Int64 = 256 << 10

    let summary: String
    var losses = LossWarnings()
    fileprivate let call: ConnectorSettings
    private let files: (any FileSource)?
    private let open: @Sendable (_ path: String) throws(QueryError) -> any Table
    private let cache = Cache()

    /// The fields that the job reads, or nil if it reads whole records.
    private var wanted: [String]?
    private var required: [String] = []
    fileprivate var isStreamed = false
    private var hasSnapshots = false
    private var hasNamedSplits: @Sendable () -> Bool = { false }
    private var isDatabase: Bool = false

    /// The flag of ``AddressedLines``, or nil unless a stream's positions are offsets in the JSON lines.
    fileprivate var offsetFlag: Int64?

    init(
        _ files: any FileSource,
        call: ConnectorSettings,
        open: @escaping @Sendable (String) throws(QueryError) -> any Table
    ) {
        self.summary = files.summary
        self.call = call
        self.files = files
        self.open = open
    }

    init(_ connector: any TableConnector, call: ConnectorSettings) {
        self.summary = ([call.name] + call.texts).joined(separator: " ")
        self.call = call
        self.files = nil
        (self.hasSnapshots, self.isDatabase) = (!connector.snapshotOptions.isEmpty, connector.isDatabase)
        self.hasNamedSplits = { connector.hasNamedSplits(call) }
        self.open = { _ throws(QueryError) in
            try connector.openForRecords(call)
        }
    }

    var sourceCapabilities: SourceCapabilities {
        SourceCapabilities {
            ($0.decodesRecords, $0.findRecord, $0.isDatabase) = (true, self.record, self.isDatabase)
            ($0.variants.projected, $0.variants.streamed) = (self.reading, self.streamed)
            $0.variants.reportingLosses = { losses in
                var source = self
                source.losses = losses
                return source
            }
        }
    }

    private func streamed() -> any Source {
        var source = self
        // The position in a connector's table also holds the index of a split.
        source.offsetFlag = self.files == nil ? 1 << 36 : 1 << 56
        guard self.files != nil else {
            let positions = OnePassSource.Positions.bytes { () throws(ConnectorError) in
                let conversions = OptionDeclaration.typedValues.map { self.call.text($0.name) ?? "" }
                return (try self.table("").fields.map { "\($0.name) \($0.type)" } + conversions).joined(separator: ",")
            }
            return OnePassSource(
                source,
                emptyBlock: [UInt8(ascii: "\n")],
                positions: positions,
                isStable: self.hasSnapshots,
                hasNamedSplits: self.hasNamedSplits()
            )
        }
        source.isStreamed = true
        return source
    }

    func missingInput() throws(ConnectorError) -> String? { try self.files?.missingInput() }
    func sampleSplits() -> [Split] { self.files?.sampleSplits() ?? [] }
    func place(of split: Split) -> SplitPlace? { self.files?.place(of: split) }

    func reading(_ fields: [String], required: [String]) -> any Source {
        var source = self
        (source.wanted, source.required) = (fields, required)
        return source
    }

    func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        try self.enumerateSplits(framing: framing, targetBytes: targetBytes) { _ in }
    }

    func enumerateSplits(
        framing: Framing,
        targetBytes: Int64,
        noting note: (String) -> Void
    ) throws(ConnectorError) -> [Split] {
        // A lookup table is read again and again, and its definition may have changed in between.
        if self.isDatabase, self.call.isLookup { self.cache.entry.withLock { $0 = nil } }
        guard let source = self.files else { return try self.tableSplits() }
        // With this framing, the connector does not examine the files as text.
        let files = try source.enumerateSplits(framing: .whole(lengthLimit: .max), targetBytes: .max, noting: note)
        try self.checkRequiredFields(in: files)
        guard !self.isStreamed else {
            return files.map {
                Split(id: $0.id, resource: $0.resource, start: 0, end: nil, weightBytes: $0.weightBytes).with(
                    version: $0.version
                )
            }
        }
        var splits: [Split] = []
        for file in files {
            for start in stride(from: 0, to: max(file.weightBytes, 1), by: Int(min(targetBytes, 1 << 60))) {
                let weight = min(targetBytes, file.weightBytes - start)
                let id = SplitID(rawValue: splits.count)
                splits.append(
                    Split(id: id, resource: file.resource, start: start, end: start + weight, weightBytes: weight).with(
                        version: file.version
                    )
                )
            }
        }
        return splits
    }

    /// Throws if the job reads a field that has no default and is missing from every file.
    private func checkRequiredFields(in files: [Split]) throws(ConnectorError) {
        var (missing, known) = (self.required, [String]())
        for file in files where !missing.isEmpty {
            let names = try self.table(file.resource).fields.map(\.name) + (self.place(of: file)?.fieldNames ?? [])
            missing.removeAll(where: names.contains)
            known += names.filter { !known.contains($0) }
        }
        guard let name = missing.first, !files.isEmpty else { return }
        let nearest = NearestName.of(name, among: known).map { "did you mean '\($0)'? " } ?? ""
        let problem = self.files == nil ? "it has no column" : "no file has the column"
        let message =
            "cannot read '\(self.summary)': \(problem) '\(name)'; \(nearest)the columns are \(known.listed) "
            + "(if the column is optional, give a default value)"
        throw ConnectorError(.user, retry: .never, message)
    }

    /// Throws if a file lacks a field that the job reads without a default, and has another in its place.
    private func checkRenamedFields(in table: any Table, of split: Split) throws(ConnectorError) {
        let names: [String] = table.fields.map(\.name)
        let present: [String] = names + (self.place(of: split)?.fieldNames ?? [])
        let missing: [String] = self.required.filter { !present.contains($0) }
        guard !missing.isEmpty, self.call.boolean("union-by-name") != true, let files = self.files else { return }
        do throws(QueryError) {
            let sets: ColumnSets = try self.cache.columnSets.withLock { known throws(QueryError) in
                if let known { return known }
                let all: [Split]
                do throws(ConnectorError) {
                    all = try files.enumerateSplits(framing: .whole(lengthLimit: .max), targetBytes: .max)
                } catch {
                    throw QueryError(error)
                }
                var sets = ColumnSets()
                for file in all where file.weightBytes > 0 { sets.add(try self.open(file.resource).fields.map(\.name)) }
                known = sets
                return sets
            }
            try sets.check(names, of: split.resource, used: missing, option: ":union-by-name true")
        } catch {
            throw ConnectorError(error)
        }
    }

    private func table(_ resource: String) throws(ConnectorError) -> any Table {
        let path = self.files == nil ? "" : resource
        if let entry = self.cache.entry.withLock({ $0 }), entry.path == path { return entry.table }
        let table: any Table
        do { table = try self.open(path) } catch { throw ConnectorError(error) }
        self.cache.entry.withLock { $0 = (path, table) }
        return table
    }

    fileprivate func request(for table: any Table) -> ScanRequest {
        let fields = table.fields
        return ScanRequest(columns: fields.indices.filter { self.wanted?.contains(fields[$0].name) ?? true })
    }

    private func runs(of table: any Table) throws(ConnectorError) -> [Run] {
        do throws(QueryError) {
            return try table.splits(for: self.request(for: table)).enumerated().map {
                index,
                split throws(QueryError) -> Run in
                if let table = table as? any NumberedTable { return (split, try table.rows(of: split)) }
                let first = Int64(index) * Self.reservedRows
                return (split, first..<first + Self.reservedRows)
            }
        } catch {
            throw ConnectorError(error)
        }
    }

    private func tableSplits() throws(ConnectorError) -> [Split] {
        let splits = try self.runs(of: self.table("")).map(\.split).enumerated().map {
            Split(
                id: SplitID(rawValue: $0),
                resource: $1.resource,
                start: $1.start,
                end: $1.end,
                weightBytes: $1.weightBytes
            ).with(version: $1.version)
        }
        try self.checkRequiredFields(in: Array(splits.prefix(1)))
        return splits
    }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        let size = try self.files?.openFile(split.resource).byteCount
        let table = try self.table(split.resource)
        guard let size else {
            let own = TableSplit(
                resource: split.resource,
                start: split.start,
                end: split.end,
                weightBytes: split.weightBytes,
                version: split.version
            )
            let first = Int64(split.id.rawValue) * Self.reservedRows
            return try TypedRecordReader(
                self,
                table,
                [(own, first..<first + Self.reservedRows)],
                weightBytes: split.weightBytes,
                resumedPosition: split.resumedPosition
            )
        }
        try self.checkRenamedFields(in: table, of: split)
        let runs = try self.runs(of: table)
        for time in (table as? ParquetTable)?.integerTimes(in: split.resource, for: self.request(for: table)) ?? [] {
            self.losses.report(time.recordWarning(source: self.summary))
        }
        func owned(by split: Split) -> [Run] {
            runs.indices.filter { index in
                let place = Int64(Double(size) * Double(index) / Double(runs.count))
                return place >= split.start && place < split.end ?? .max
            }.map { runs[$0] }
        }
        ReadAhead.current?.fill(from: split.resource) { next in
            guard let file = try? self.files?.openFile(next.resource).remote else { return nil }
            guard file.byteCount > Self.smallFileBytes else { return .init(file, [0..<file.byteCount]) }
            let metadata = table is ParquetTable ? ParquetTable.tail(of: file) : 0..<ReadAhead.headBytes
            guard next.resource == split.resource, !self.isStreamed, let table = table as? any RangedTable else {
                return .init(file, [metadata], isPreliminary: true)
            }
            let request = self.request(for: table)
            return .init(file, [metadata] + owned(by: next).flatMap { table.ranges(of: $0.split, for: request) })
        }
        return try TypedRecordReader(
            self,
            table,
            owned(by: split),
            weightBytes: split.weightBytes,
            resumedPosition: split.resumedPosition
        )
    }

    func record(at position: Int64, in resource: String) throws(ConnectorError) -> (row: Int64, text: [UInt8])? {
        guard self.files != nil else { return nil }
        let table = try self.table(resource)
        let isCounted = self.isStreamed || !(table is any NumberedTable)
        let runs = try self.runs(of: table).filter { isCounted || $0.rows.contains(position >> Self.rowShift) }
        let reader = try TypedRecordReader(self, table, runs, weightBytes: 0, resumedPosition: position)
        let block = SourceBlock(capacity: 1 << Self.rowShift)
        while try reader.poll(into: block) == .block {
            let (row, offset) = (reader.blockRow, Int(position - block.position))
            guard self.isStreamed || row == position >> Self.rowShift, (0..<block.count).contains(offset) else {
                continue
            }
            let (text, newline) = unsafe (Bytes(block.base, count: block.count).array, UInt8(ascii: "\n"))
            return (
                (isCounted ? row - reader.skippedRows : row) + 1 + Int64(text[..<offset].count { $0 == newline }),
                Array(text[offset...].prefix { $0 != newline })
            )
        }
        return nil
    }
}

private final class TypedRecordReader: SourceReader {
    private let reader: any TableReader
    private let encoder: RecordLines
    private var addressed: AddressedLines?

    /// The splits that remain to be opened, in reverse order.
    private var runs: [TypedRecordSource.Run]
    private var isOpen = false

    /// The JSON lines of the current batch, and how many of their bytes have been delivered.
    private var text: [UInt8] = []
    private var deliveredBytes = 0
    private var nextRow: Int64 = 0
    private var rowsLeft: Int64 = 0
    private var weightLeft: Int64

    /// The byte offset of the next block in the file's JSON lines, or nil if positions are row numbers.
    private var nextOffset: Int64?

    /// The first row of the last block.
    private(set) var blockRow: Int64 = 0

    /// The number of row numbers before the last block for which this reader has delivered no row.
    private(set) var skippedRows: Int64 = 0

    init(
        _ source: TypedRecordSource,
        _ table: any Table,
        _ runs: [TypedRecordSource.Run],
        weightBytes: Int64,
        resumedPosition: Int64
    ) throws(ConnectorError) {
        let (request, fields) = (source.request(for: table), table.fields)
        let columns: [Field] = request.columns.map { fields[$0] }
        self.encoder = RecordLines(columns, source.call)
        self.addressed = source.offsetFlag.map {
            AddressedLines(columns, source.call, flag: $0, resumedPosition: resumedPosition)
        }
        self.weightLeft = weightBytes
        self.runs = runs.reversed()
        self.rowsLeft = runs.reduce(0) { $0 + Int64($1.rows.count) }
        do { self.reader = try table.makeReader(for: request) } catch { throw ConnectorError(error) }
    }

    func poll(into block: SourceBlock) throws(ConnectorError) -> SourcePoll {
        block.reset()
        block.consumedBytes = 0
        do {
            if self.deliveredBytes == self.text.count { block.consumedBytes = try self.decodeBatch() }
        } catch {
            throw ConnectorError(error)
        }
        guard self.deliveredBytes < self.text.count else { return .end }
        // Limit the block size, so that each record's offset fits in the bits reserved for it in a position.
        var end = min(self.text.count, self.deliveredBytes + 1 << TypedRecordSource.rowShift)
        while self.text[end - 1] != UInt8(ascii: "\n") { end += 1 }
        let lines = self.text[self.deliveredBytes..<end]
        block.grow(to: lines.count, preserving: 0)
        unsafe UnsafeMutableRawBufferPointer(start: block.base, count: lines.count).copyBytes(from: lines)
        block.count = lines.count
        block.position = self.nextOffset ?? self.nextRow << TypedRecordSource.rowShift
        self.nextOffset? += Int64(lines.count)
        self.blockRow = self.nextRow
        let start = unsafe block.base.assumingMemoryBound(to: UInt8.self)
        unsafe self.nextRow += Int64(weir_line_statistics(start, block.count).newlines)
        self.deliveredBytes = end
        return .block
    }

    /// Decodes the next batch, if any, into the text buffer, and returns the number of split bytes that it accounts
    /// for.
    private func decodeBatch() throws(QueryError) -> Int64 {
        self.text.removeAll(keepingCapacity: true)
        self.deliveredBytes = 0
        var count = self.isOpen ? try self.reader.advance() : 0
        while count == 0, let run = self.runs.popLast() {
            try self.reader.open(run.split)
            self.skippedRows += run.rows.lowerBound - self.nextRow
            (self.isOpen, self.nextRow) = (true, run.rows.lowerBound)
            count = try self.reader.advance()
        }
        self.isOpen = count > 0
        let share = count > 0 ? Double(count) / Double(max(self.rowsLeft, Int64(count))) : 1
        let weight = Int64(Double(self.weightLeft) * share)
        self.weightLeft -= weight
        self.rowsLeft -= Int64(count)
        guard count > 0 else { return weight }
        let columns = try self.encoder.fields.indices.map { position throws(QueryError) in
            try self.reader.column(position, rows: nil)
        }
        do throws(QueryError) {
            let batch = ColumnBatch(columns, count: count)
            self.nextOffset = try self.addressed?.encode(batch, into: &self.text)
            if self.addressed == nil { try self.encoder.encode(batch, into: &self.text) }
        } catch {
            let place = error.row.flatMap(self.reader.location(ofRow:)) ?? "a row"
            throw QueryError(error.code, "cannot read \(place): \(error.message)", help: error.help)
        }
        return weight
    }

    func close() {}
}
