internal import Columns
internal import ConnectorKit
internal import Engine
internal import JobPlan
internal import ObjectStorage
internal import Platform
internal import QueryEngine
internal import TableKit

/// A sink that divides the JSON lines of a FluentAI batch job among partition folders, and writes JSON or CSV there.
struct PartitionedTextSink: ForwardingSink {
    private(set) var base: any Sink
    private let names: [String]
    private let partitioning: Partitioning

    init(_ files: any FileSink, by names: [String], _ call: ConnectorSettings) throws(QueryError) {
        var dialect = CSVDialect(separator: call.text("separator")?.utf8.first)
        dialect.names = call.texts("header")
        dialect.hasHeader = call.boolean("header") ?? (dialect.names != nil)
        dialect.escapesFormulas = call.boolean("escape-formulas") ?? true
        let format: RecordFormat = call.text("format") == "csv" ? .csv(dialect) : .json
        let (compresses, warnings) = (call.text("compression") == "zstd", DataWarnings())
        // Each row has the names of the folders, and then the whole line.
        let fields = (names + ["the line of the record"]).map { Field($0, .text) }
        self.partitioning = try Partitioning(by: names, fields: fields) { _ in
            {
                let encoder = LineEncoder(FolderRecords(names: names, format: format, warnings: warnings))
                return compresses ? CompressingEncoder(encoder, compression: .zstd) : encoder
            }
        }
        self.base = files.partitioned(suffix: "." + format.name + (compresses ? ".zst" : ""), columns: "")
        self.names = names
    }

    func joined(by ticket: String) throws(ConnectorError) -> (any Sink)? {
        guard let sink = try self.base.joined(by: ticket) else { return nil }
        var joined = self
        joined.base = sink
        return joined
    }

    func makeWriter(partition: Int, attempt: Int, contentType: SinkContent) throws(ConnectorError) -> any SinkWriter {
        FolderWriter(
            names: self.names,
            encoder: self.partitioning.makeEncoder(ofRecordsFor: self.base),
            writer: try self.base.makeWriter(partition: partition, attempt: attempt, contentType: .bytes)
        )
    }
}

extension Partitioning {
    /// The memory in which one writer of a FluentAI job sorts its rows.
    private static let sortBytes = 16 << 20

    /// Creates the encoder for one part of a FluentAI job's output.
    func makeEncoder(ofRecordsFor sink: any Sink) -> any TableEncoder {
        let memory = MemoryBudget(limitBytes: .max, threadCount: 1, tableBytes: Self.sortBytes)
        let directory = ObjectURL(sink.summary) != nil ? LocalScratchSpace.standardDirectory : sink.summary
        return self.makeEncoder(OperatorContext(memory: memory, spill: TemporaryRuns(directory: directory)))
    }
}

/// The encoder of one file, whose only column has the JSON lines.
private final class LineEncoder: TableEncoder {
    private let records: FolderRecords
    private var text = TextWriter()

    init(_ records: FolderRecords) { self.records = records }

    func encode(_ batch: ColumnBatch, to output: (Columns.Bytes) throws(QueryError) -> Void) throws(QueryError) {
        let lines = batch.columns[0].texts
        self.text.count = 0
        for row in 0..<batch.count {
            let content: Engine.Bytes
            do { content = try self.records.content(of: lines.bytes(at: row).engineBytes) } catch {
                throw QueryError("invalid-value", error.folderMessage)
            }
            self.text.append(unsafe Columns.Bytes(content.start, count: content.count))
        }
        guard !self.text.isTooLong else { throw QueryError("invalid-value", "a batch of records exceeds 1 GiB") }
        try output(self.text.bytes)
    }

    func finish(to output: (Columns.Bytes) throws(QueryError) -> Void) {}
}

private final class FolderWriter: SinkWriter {
    private let folderCount: Int
    private let records: FolderRecords
    private let encoder: any TableEncoder
    private let writer: any SinkWriter

    init(names: [String], encoder: any TableEncoder, writer: any SinkWriter) {
        self.folderCount = names.count
        self.records = FolderRecords(names: names, format: .json, warnings: DataWarnings())
        self.encoder = encoder
        self.writer = writer
    }

    func write(_ bytes: UnsafeRawBufferPointer) throws(ConnectorError) {
        let buffer = unsafe Buffer(copying: Array(bytes))
        let text = buffer.bytes
        var start = 0
        while start < text.count {
            var columns = (0...self.folderCount).map { _ in CellColumn(capacity: ColumnBatch.rowLimit) }
            var row = 0
            while row < ColumnBatch.rowLimit, start < text.count {
                let end = text.firstNewline(from: start) ?? text.count
                try self.add(text[start..<end], as: row, to: &columns)
                (row, start) = (row + 1, end + 1)
            }
            let batch = ColumnBatch(columns.map { $0.finish(count: row, owners: [buffer]) }, count: row)
            do { try self.encoder.encode(batch, to: self.writer.pass) } catch { throw ConnectorError(error) }
        }
    }

    private func add(_ line: Columns.Bytes, as row: Int, to columns: inout [CellColumn]) throws(ConnectorError) {
        columns[self.folderCount].set(row, TextView(padded: line))
        do throws(EngineError) {
            try self.records.visitFolders(of: line.engineBytes) { index, text in
                guard let text else { return columns[index].setNull(row) }
                let view = unsafe columns[index].arena.store(Columns.Bytes(text.start, count: text.count))
                columns[index].set(row, view)
            }
        } catch {
            throw ConnectorError(.user, retry: .never, error.folderMessage)
        }
    }

    func finish() throws(ConnectorError) -> SinkPart {
        do { try self.encoder.finish(to: self.writer.pass) } catch { throw ConnectorError(error) }
        return try self.writer.finish()
    }

    func discard() { self.writer.discard() }
}

extension EngineError {
    fileprivate var folderMessage: String { if case .connector(let error) = self { error.message } else { "\(self)" } }
}
