internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import FluentSyntax
internal import JobExecution
internal import JobPlan
internal import JobsCore
internal import QueryPlan
internal import WorkerService

/// A table that exposes a dataflow source, with the steps that directly follow the source already applied.
final class RecordTable: Table {
    let summary: String
    let fields: [Field]
    let statistics: TableStatistics
    fileprivate let name: String
    fileprivate let code: RecordCode
    fileprivate let function: SourceFunction

    /// The source that is used to list the splits and to reread failed records.
    fileprivate let source: any Source

    /// The source that is used to read the splits.
    fileprivate let records: any Source
    private let note: @Sendable (String) -> Void

    static let splitBytes: Int64 = 16 << 20
    static let lines = Framing.lines(lengthLimit: CompiledJob.lineBytesLimit)

    /// The estimated size of a record, both in a file and in a column.
    static let recordBytes: Int64 = 100

    init(
        _ name: String,
        source: any Source,
        function: SourceFunction,
        code: RecordCode,
        estimatedRows: Int64,
        note: @escaping @Sendable (String) -> Void
    ) {
        self.name = name
        self.summary = source.summary
        self.fields = code.fields
        self.code = code
        self.function = function
        self.source = InferringSource.wrapping(source, decodedBy: function.decode)
        self.records = function.splittable(self.source)
        self.note = note
        let columns = code.outputs.flatMap { output in
            let bytes = output.encoding == .value ? Double(Self.recordBytes) : nil
            return output.fields.map { _ in ColumnStatistics(averageBytes: bytes) }
        }
        self.statistics = TableStatistics(
            rowCount: Double(estimatedRows),
            columns: columns + (code.policy == .deadLetter ? [ColumnStatistics()] : [])
        )
    }

    fileprivate var framing: Framing {
        switch self.function.decode.format {
        case .text, .json, .typed: Self.lines
        case .csv: .stream
        case .bytes, .stored: .whole(lengthLimit: self.code.limits.memoryBytes)
        }
    }

    func splits(for request: ScanRequest) throws(QueryError) -> [TableSplit] {
        let isCSV = self.function.tableParts != nil
        do {
            let framing = isCSV ? Self.lines : self.framing
            var splits = try self.source.enumerateSplits(
                framing: framing,
                targetBytes: request.splitBytes ?? Self.splitBytes,
                noting: self.note
            )
            if isCSV { splits = TableParts.withWholeTables(splits) }
            try self.source.capabilities.inference?.infer(splits, isCancelled: { false }, noting: self.note)
            return splits.map {
                TableSplit(
                    resource: $0.resource,
                    start: $0.start,
                    end: $0.end,
                    weightBytes: $0.weightBytes,
                    version: $0.version
                )
            }
        } catch {
            throw self.failure(.connector(error))
        }
    }

    func makeReader(for request: ScanRequest) throws(QueryError) -> any TableReader {
        try RecordTableReader(self, columns: request.columns)
    }

    fileprivate func failure(_ error: EngineError) -> QueryError {
        QueryError(error, FailureText(source: self.code.source, sight: RecordExcerpt([self.source])))
    }
}

extension QueryError {
    /// The error code for errors whose message already includes the position in the program.
    static let renderedCode = "job-failed"

    init(_ error: EngineError, _ text: FailureText) {
        let failure = text.failure(of: error)
        self.init(Self.renderedCode, failure.message, cause: failure.cause == .userError ? .query : .permanent)
        if case .cancelled = error { self = .cancelled }
    }
}

/// A reader that decodes records from splits and applies the dataflow steps to them.
private final class RecordTableReader: TableReader {
    private let table: RecordTable
    private let positions: [Int]
    private let rows: RowBuilder
    private let failure = OutputFailure()
    private let records: SourceRecords
    private let block = SourceBlock(capacity: 256 << 10)
    private var input: (reader: any SourceReader, split: Split)?

    /// Whether the decoder may still hold records from the current block.
    private var hasRecords = false

    /// The most recently produced batch of rows.
    ///
    /// `current` selects the rows that are being read.
    private var batch = ColumnBatch([], count: 0)
    private var current = 0..<0
    private(set) var consumedBytes: Int64 = 0
    private(set) var rejectedCount: Int64 = 0
    private var recordCount: Int64 = 0

    var inputCount: Int64? { self.recordCount }

    init(_ table: RecordTable, columns: [Int]) throws(QueryError) {
        self.table = table
        self.positions = columns
        self.rows = RowBuilder(table.fields.map(\.type))
        let machine = try table.code.makeMachine(self.rows, failure: self.failure)
        self.records = SourceRecords(table.function, machine: machine, warnings: table.code.limits.warnings)
        self.block.acceptsOversizedLines = true
    }

    deinit { self.input?.reader.close() }

    func open(_ part: TableSplit) throws(QueryError) {
        self.input.take()?.reader.close()
        (self.batch, self.current, self.hasRecords) = (ColumnBatch([], count: 0), 0..<0, false)
        let id = SplitID(rawValue: 0)
        let split = Split(
            id: id,
            resource: part.resource,
            start: part.start,
            end: part.end,
            weightBytes: part.weightBytes
        )
        do {
            self.input = (try self.table.records.makeReader(for: split, framing: self.table.framing), split)
        } catch {
            throw self.table.failure(.connector(error))
        }
        self.records.beginSplit(at: self.table.records.place(of: split), sourceName: self.table.name)
    }

    func advance() throws(QueryError) -> Int {
        var start = self.current.upperBound
        if start == self.batch.count {
            do { try self.fill() } catch { throw self.table.failure(error) }
            try self.table.code.checkOrder()
            (self.batch, start) = (self.rows.take(), 0)
        }
        self.current = start..<min(start + ColumnBatch.rowLimit, self.batch.count)
        return self.current.count
    }

    private func fill() throws(EngineError) {
        while !self.rows.isFull {
            if self.hasRecords {
                self.hasRecords = try self.nextRecord()
                if self.hasRecords { self.recordCount += 1 }
                continue
            }
            guard let (reader, split) = self.input else { return }
            self.block.consumedBytes = 0
            let reply: SourcePoll
            do { reply = try reader.poll(into: self.block) } catch { throw .connector(error) }
            self.consumedBytes += self.block.consumedBytes
            self.hasRecords = true
            if reply == .end {
                self.input.take()?.reader.close()
                self.records.endSplit()
            } else {
                self.records.begin(self.block, of: split)
            }
        }
    }

    private func nextRecord() throws(EngineError) -> Bool {
        let (mark, code) = (self.rows.count, self.table.code)
        self.failure.startBytes = self.rows.byteCount
        let reason: String
        do {
            return try self.records.next()
        } catch {
            switch error {
            case .evaluation(let reported, let place):
                let cause = self.failure.error.take() ?? reported
                guard code.tolerates(cause.code) else { throw .evaluation(cause, place) }
                reason = cause.code.message
            case .undecodable(let text, _) where code.policy != .fail: reason = text
            default: throw error
            }
        }
        self.rows.truncate(to: mark)
        self.rejectedCount += 1
        guard code.policy == .deadLetter else { return true }
        var line = ByteBuffer()
        self.records.appendDeadLetter(reason: reason, to: &line)
        self.rows.appendRow(last: line.bytes)
        line.removeAll()
        return true
    }

    func column(_ position: Int, rows: Selection?) -> Column {
        let column = self.batch.columns[self.positions[position]][self.current]
        return rows.map { column.gathered($0) } ?? column
    }

    func location(ofRow row: Int) -> String? { nil }
}

/// An encoder that writes a column of records, or a column of preformatted lines if it has no record writer.
///
/// An optional second column holds the field names that ``RecordPadding`` uses to pad each record.
final class RecordEncoder: TableEncoder {
    private let writer: RecordLineWriter?
    private let source: SourceFile
    private var padding: RecordPadding?

    /// The content of the part until it has a record.
    private var emptyPart: [UInt8]

    init(_ writer: RecordLineWriter?, source: SourceFile, emptyPart: [UInt8] = []) {
        self.emptyPart = emptyPart
        self.writer = writer
        self.source = source
    }

    func encode(_ batch: ColumnBatch, to output: (Columns.Bytes) throws(QueryError) -> Void) throws(QueryError) {
        defer { withExtendedLifetime(batch) {} }
        let texts = batch.columns[0].texts
        if batch.count > 0 { self.emptyPart = [] }
        guard let writer = self.writer else {
            for row in 0..<batch.count { try output(texts.bytes(at: row)) }
            return
        }
        if self.padding == nil, batch.count > 0, batch.columns.count > 1, !batch.columns[1].isNull(0) {
            self.padding = try RecordPadding(names: Engine.Bytes(batch.columns[1].texts.bytes(at: 0)))
        }
        for row in 0..<batch.count {
            let record = Engine.Bytes(texts.bytes(at: row))
            do { try writer.append(encoded: self.padding?.padded(record) ?? record) } catch {
                throw QueryError(error, FailureText(source: self.source))
            }
        }
        try output(Columns.Bytes(writer.bytes))
        writer.removeAll()
    }

    func finish(to output: (Columns.Bytes) throws(QueryError) -> Void) throws(QueryError) {
        guard !self.emptyPart.isEmpty else { return }
        let content = Buffer(copying: self.emptyPart)
        defer { extendLifetime(content) }
        try output(content.bytes)
    }
}
