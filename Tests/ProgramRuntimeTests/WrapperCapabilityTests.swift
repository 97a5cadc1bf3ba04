import Columns
import ConnectorKit
import CoreTypes
import EngineTestKit
import JobPlan
import Platform
import TableKit
import Testing

@testable import Engine
@testable import JobExecution
@testable import ProgramRuntime
@testable import StreamFormats
@testable import TableFormats
@testable import WorkerService

/// Checks which capabilities each wrapper has if its base has all of them.
struct WrapperCapabilityTests {
    struct Row: Sendable, CustomTestStringConvertible {
        let testDescription: String
        let expected: Set<String>
        let capabilities: @Sendable () throws -> Any

        init(_ name: String, has expected: Set<String>, _ capabilities: @escaping @Sendable () throws -> Any) {
            (self.testDescription, self.expected, self.capabilities) = (name, expected, capabilities)
        }
    }

    /// The entries other than the variants, which a wrapper preserves by default.
    private static let ofSource: Set<String> = [
        "files", "log", "transactions", "inference", "decodesRecords", "findRecord", "isDocument", "logWarnings",
        "reportReplacements", "pace", "acknowledge", "release", "followsFiles", "takeExpired", "checkDiscovery",
        "isDatabase",
    ]
    private static let ofSink: Set<String> = [
        "constraints", "writesFiles", "probe", "checkpointInterval", "validate", "writerMarkers",
        "publishedOutput", "sharing", "partitioning", "staging", "outputEnds", "hasKey",
    ]

    static let rows = [
        Row("NotedSource", has: Self.ofSource) { NotedSource(base: CompleteSource()) { _ in }.capabilities },
        Row("JSONDocumentSource", has: Self.ofSource) {
            JSONDocumentSource(CompleteSource(), use: .fields).capabilities
        },
        Row("DividedTables", has: Self.ofSource) {
            DividedTables(CompleteSource(), TableParts(CSVDialect(), required: [])).capabilities
        },
        Row("InferringSource", has: Self.ofSource) {
            var dialect = CSVDialect()
            dialect.types = .inferred
            return InferringSource.wrapping(BatchSource(), decodedBy: DecodeStep(format: .csv(dialect))).capabilities
        },
        Row("DecodedLog", has: Self.ofSource.union(["variants.reportingLosses"])) {
            DecodedLog(base: CompleteSource(), values: nil, keys: nil).capabilities
        },
        Row("OnePassSource", has: ["decodesRecords"]) {
            OnePassSource(CompleteSource(), emptyBlock: [], positions: .rows, isStable: true).capabilities
        },
        Row("GatheredSink", has: Self.ofSink) {
            GatheredSink(CompleteSink(), store: InMemorySpillStore()).capabilities
        },
        Row("TypedRecordSink", has: Self.ofSink) { TypedRecordSink(CompleteSink(), fields: []).capabilities },
        Row("TranscodingSink", has: Self.ofSink.subtracting(["validate"]).union(["variants.transcoding"])) {
            CompleteSink().transcoding.capabilities
        },
        Row("WatchedSink", has: Self.ofSink) {
            WatchedSink(base: CompleteSink(), watch: DisorderWatch(inputDelay: 0) { _ in }).capabilities
        },
        Row("HeldStreamSink", has: Self.ofSink) {
            HeldStreamSink(CompleteSink(), hold: OutputHold(sourceCount: 1), spill: nil).capabilities
        },
        Row("OutboxSink", has: Self.ofSink) {
            OutboxSink(CompleteSink(), disk: LocalDisk(), directory: "unused", order: nil).capabilities
        },
    ]

    @Test(arguments: Self.rows)
    func `a wrapper has exactly the listed capabilities`(row: Row) throws {
        let entries = Self.entries(of: try row.capabilities())

        #expect(Set(entries.filter(\.value).keys) == row.expected)
    }

    /// Ensures that a new capability is added to the table.
    @Test func `the wrapped source and sink have every capability`() {
        for capabilities: Any in [CompleteSource().sourceCapabilities, CompleteSink().sinkCapabilities] {
            #expect(Self.entries(of: capabilities).filter { !$0.value }.keys.sorted() == [])
        }
    }

    /// Returns whether each entry of a structure of capabilities is present, by its name.
    private static func entries(of capabilities: Any) -> [String: Bool] {
        var entries: [String: Bool] = [:]
        for case (let name?, let value) in Mirror(reflecting: capabilities).children {
            if name == "variants" {
                for (variant, isPresent) in Self.entries(of: value) { entries["variants.\(variant)"] = isPresent }
            } else {
                entries[name] = value as? Bool ?? !Mirror(reflecting: value).children.isEmpty
            }
        }
        return entries
    }
}

private let unused = ConnectorError(.internal, retry: .never, "the tests do not use this method")

private struct CompleteSource: FileSource, LogSource, TransactionalSource, TypeInference {
    typealias Wake = @Sendable () -> Void

    let summary = "source"
    let scan = LogScan()
    let group = "group"
    let retainedBytes: Int64? = nil
    let fingerprint: [String: UInt64] = [:]
    let evidence: [UInt8]? = nil

    func separate(as table: any SeparateTable) {}

    var sourceCapabilities: SourceCapabilities {
        var all = SourceCapabilities()
        (all.files, all.log, all.transactions, all.inference) = (self, self, self, self)
        (all.decodesRecords, all.followsFiles, all.isDatabase) = (true, true, true)
        all.checkDiscovery = {}
        all.takeExpired = { _ in [] }
        all.findRecord = { _, _ in nil }
        all.isDocument = { _ in false }
        all.logWarnings = { _ in }
        all.reportReplacements = { _ in }
        all.pace = { _, _ in }
        all.acknowledge = { _ in }
        all.release = { _ in }
        all.variants.projected = { _, _ in self }
        all.variants.streamed = { self }
        all.variants.readingPipes = { self }
        all.variants.pipeStream = { self }
        all.variants.spooled = { self }
        all.variants.reportingLosses = { _ in self }
        return all
    }

    func enumerateSplits(framing: Framing, targetBytes: Int64) -> [Split] { [] }
    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader { throw unused }
    func openFile(_ resource: String) throws(ConnectorError) -> any RandomAccessFile { throw unused }
    func discoverSplits() -> [StreamSplit] { [] }
    func makeStreamReader(wake: @escaping Wake) throws(ConnectorError) -> any StreamReader { throw unused }
    func makeLogReader(wake: @escaping Wake) throws(ConnectorError) -> any LogReader { throw unused }
    func ranges(isWhole: Bool, noting note: (String) -> Void) -> [LogRange] { [] }
    func compare(with fingerprint: [String: UInt64], reporting report: @escaping @Sendable (String) -> Void) {}
    func discoverSplits(of: [any TransactionalSource], known: [[StreamSplit]], owner: String?) -> [StreamSplit] { [] }
    func infer(_ splits: [Split], isCancelled: @escaping @Sendable () -> Bool, noting note: (String) -> Void) {}
    func adopt(_ evidence: [UInt8]?) {}

    func makeReaders(
        of members: [any TransactionalSource],
        scratchDirectory: String?,
        wake: @escaping Wake
    ) -> [any TransactionalReader] { [] }
}

/// A source with every capability except inference, and which is not a stream, so that its types are inferred.
private struct BatchSource: ForwardingSource {
    let base: any Source = CompleteSource()

    var sourceCapabilities: SourceCapabilities {
        var capabilities = self.base.capabilities
        capabilities.inference = nil
        return capabilities
    }
}

private struct CompleteSink: FileSink, RowSink, ExactlyOnceSink, ConstrainedSink {
    let summary = "sink"
    let recordForm = OutputForm.lines
    let wantsExactlyOnce: Bool? = nil

    var singleFile: any Sink { self }
    var transcoding: TranscodingSink { TranscodingSink(self, taking: .lines) { { _, _, _ in } } }

    var sinkCapabilities: SinkCapabilities {
        var all = SinkCapabilities()
        (all.constraints, all.writesFiles) = (self, true)
        all.probe = { _ in }
        all.checkpointInterval = { _ in 0 }
        all.validate = { _, _ in }
        all.hasKey = { true }
        all.writerMarkers = WriterMarkers(writer: { _ in nil }, record: { _, _ in })
        all.outputEnds = OutputEnds(current: { [] }, restore: { _ in })
        all.publishedOutput = { _ in .empty }
        all.sharing = WriterSharing()
        all.partitioning = OutputPartitioning(count: { 1 }, assign: { _, _, _, _ in })
        all.staging = DeliveryStaging(ticket: { "" }, reaches: { _ in true })
        (all.variants.files, all.variants.transcoding) = (self, self.transcoding)
        all.variants.encoded = { _ in self }
        return all
    }

    func prepare() {}
    func prepareStream() {}
    func commit(_ parts: [SinkPart]) {}
    func abort() {}
    func namingParts(suffix: String) -> any Sink { self }
    func partitioned(suffix: String, columns: String) -> any Sink { self }
    func warnings(among sinks: [any ConstrainedSink]) -> [String] { [] }
    func makeEncoder() throws(QueryError) -> any TableEncoder { throw QueryError("internal", unused.message) }
    func makeDelivery(_ identity: DeliveryIdentity) throws(ConnectorError) -> any StreamDelivery { throw unused }

    func makeWriter(partition: Int, attempt: Int, contentType: SinkContent) throws(ConnectorError) -> any SinkWriter {
        throw unused
    }

    func makeStreamWriter(
        subtask: Int,
        content: SinkContent,
        wake: @escaping @Sendable () -> Void
    ) throws(ConnectorError) -> any StreamWriter { throw unused }
}
