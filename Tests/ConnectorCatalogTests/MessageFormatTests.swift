import Columns
import ConnectorCatalog
import ConnectorKit
import CoreTypes
import SQLBinder
import StreamFormats
import StreamQuery
import Synchronization
import TableFormats
import TableKit
import Testing

/// Checks that one catalogue entry makes a binary format available to both languages.
@Suite struct MessageFormatTests {
    private let log = MemoryLog()
    private let format = BinaryFormat()
    private var catalog: ConnectorCatalog { ConnectorCatalog([self.log, FormatProvider([self.format])]) }
    private var streams: StreamFormats {
        StreamFormats(formats: FormatCatalog(connectors: self.catalog), connectors: self.catalog)
    }

    /// Writes changes, in which a missing text deletes its key.
    private func write(_ changes: [(Int64, String?)], as format: String) throws -> TableReference {
        var table = TableReference(paths: ["t"], connector: "memory", format: format, fields: BinaryFormat.fields)
        (table.primaryKey, table.options) = ([0], ["key_format": TableOption(.text("binary"))])
        let columns = [
            Column(.int64, changes.map { .int64($0.0) }),
            Column(.bytes, changes.map { $0.1.map(Scalar.text) ?? .null }),
        ]
        let weights = Column(.int64, changes.map { .int64($0.1 == nil ? -1 : 1) })
        try self.streams.destination(table, fields: BinaryFormat.fields, primaryKey: [0])
            .makeEncoder(mode: .upsert(keys: [0]), form: .messages)
            .encode(ChangeBatch(ColumnBatch(columns, count: changes.count), weights: weights), to: self.log.records)
        return table
    }

    @Test(arguments: ["binary", "debezium-binary", "json", "debezium-json", "csv"], 1...3 as ClosedRange<UInt64>)
    func `changes that are written in any format give the same table when they are read`(
        format: String,
        seed: UInt64
    ) throws {
        var state = seed
        let changes = (0..<300).map { step -> (Int64, String?) in
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return (Int64(state >> 60), state >> 40 & 3 == 0 ? nil : "the first line\nand line \(step)")
        }
        let model = Dictionary(changes.map { (Scalar.int64($0), $1.map(Scalar.text)) }) { $1 }.compactMapValues(\.self)

        let formats = FormatCatalog(connectors: self.catalog)
        let table = try self.streams.table(self.write(changes, as: format), opening: formats.table)
        let request = ScanRequest(columns: [1, 0])
        let reader = try table.makeReader(for: request)
        try reader.open(table.splits(for: request)[0])
        _ = try reader.advance()

        let rows = try zip(reader.column(1, rows: nil).scalars, reader.column(0, rows: nil).scalars)
        #expect(Dictionary(uniqueKeysWithValues: rows) == model)
    }

    @Test func `a program waits for the format, and then receives JSON records`() throws {
        _ = try self.write([(1, "a\nb"), (2, nil)], as: "binary")
        let call = ConnectorSettings(name: "memory", arguments: [.string("t")], options: ["format": .string("binary")])
        let source = try #require(try self.catalog.makeSource(call) as? any StreamSource)
        let (reader, block) = (try source.makeStreamReader {}, MessageBlock(capacity: 8))
        self.format.outage.withLock { $0 = "the registry is down" }

        try reader.poll(into: block)
        #expect(block.count == 0)
        #expect(reader.warning == "the registry is down")
        #expect(reader.advance(of: 0) == .reading)
        self.format.outage.withLock { $0 = nil }
        try reader.poll(into: block)

        let values = (0..<block.count).map { unsafe block[$0].value.map { unsafe String(decoding: $0, as: UTF8.self) } }
        #expect(values == [#"{"id":1,"text":"a\nb"}"#, nil])
        #expect(reader.warning == nil)
    }
}

/// A format in which a message is a batch of one row.
private final class BinaryFormat: MessageFormat, MessageCodec {
    static let fields = [Field("id", .bigint), Field("text", .text)]

    let names = ["binary"]
    let options: [OptionDeclaration] = []
    let mayWait = true
    let outage = Mutex<String?>(nil)

    func makeCodec(_ context: MessageContext) -> any MessageCodec { self }
    func fields(sample: () throws(QueryError) -> [[UInt8]]) -> [Field]? { Self.fields }
    func delay(before block: MessageBlock, wake: @escaping @Sendable () -> Void) -> String? {
        self.outage.withLock { $0 }
    }
    func makeDecoder(_ request: DecodeRequest) -> any MessageDecoder { Coder(request) }

    func makeEncoder(_ fields: [Field], primaryKey: [Int]) -> any MessageEncoder {
        Coder(DecodeRequest(fields: fields, columns: []))
    }

    private final class Coder: MessageDecoder, MessageEncoder {
        private let request: DecodeRequest

        init(_ request: DecodeRequest) { self.request = request }

        func encode(_ changes: ChangeBatch, _ body: (EncodedMessages) throws(QueryError) -> Void) throws(QueryError) {
            let messages = (0..<changes.count).map { row in
                withExtendedLifetime(BatchCodec.encode(changes.rows[row..<row + 1])) { $0.bytes.array }
            }
            let buffer = Buffer(copying: messages.flatMap(\.self))
            defer { extendLifetime(buffer) }
            try body(EncodedMessages(buffer.bytes, lengths: messages.map(\.count)))
        }

        func decode(_ block: MessageBlock, in range: Range<Int>) throws(QueryError) -> DecodedMessages {
            let storages = self.request.fields.map(\.type.storage)
            var (builder, records) = (BatchBuilder(storages), [Int]())
            for index in range {
                guard let value = unsafe block[index].value else { continue }
                let buffer = Buffer(copying: unsafe Array(value))
                defer { extendLifetime(buffer) }
                builder.append(try BatchCodec.decode(buffer.bytes, as: storages))
                records.append(index)
            }
            var rows = builder.batch
            let written = SQLType.structure(BinaryFormat.fields.map { .init($0.name, $0.type) })
            for (index, field) in self.request.fields.enumerated() where field.type.isNested {
                rows.columns[index] = try rows.columns[index].converted(from: written, to: field.type) { column, _, _ in
                    column
                }
            }
            return DecodedMessages(
                ChangeBatch(rows.selecting(columns: self.request.columns)),
                records: Selection(records)
            )
        }
    }
}

/// A topic of one partition, which is its own connector, source, sink and reader.
// SAFETY: each test uses its log from one thread.
private final class MemoryLog: ConnectorFactory, LogSource, LogReader, StreamSink, @unchecked Sendable {
    let declarations = [
        ConnectorDeclaration("memory", as: ConnectorRole.allCases, arguments: .init("a topic", count: 1...1))
            .with(ConnectorTraits(.messages) { ($0.isUnbounded, $0.hasUpserts) = (true, true) })
    ]
    let summary = "memory"
    let scan = LogScan()
    let recordForm = OutputForm.messages
    let records = OutputBlock()
    private let unused = ConnectorError(.internal, retry: .never, "the tests do not use this method")
    private var next = 0

    func poll(into block: MessageBlock) {
        block.removeAll()
        while self.next < self.records.count, block.count < 70, !block.isFull {
            unsafe self.records.withRecord(self.next) {
                unsafe block.append(
                    StreamMessage(value: $1, key: $0, timestamp: $2, position: Int64(self.next), split: 0)
                )
            }
            self.next += 1
        }
    }

    func makeSource(_ call: ConnectorSettings) -> (any Source)? { self }
    func makeSink(_ call: ConnectorSettings) -> (any Sink)? { nil }
    func makeStreamSink(_ call: ConnectorSettings) -> (any StreamSink)? { self }
    func ranges(isWhole: Bool, noting note: (String) -> Void) -> [LogRange] {
        [LogRange("t/0", 0..<Int64(self.records.count))]
    }
    func discoverSplits() -> [StreamSplit] { [StreamSplit(name: "t/0", position: 0)] }
    func enumerateSplits(framing: Framing, targetBytes: Int64) -> [Split] { [] }
    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader { throw self.unused }
    func makeLogReader(wake: @escaping @Sendable () -> Void) -> any LogReader { self }
    func makeStreamReader(wake: @escaping @Sendable () -> Void) -> any StreamReader { self }
    func add(_ splits: [StreamSplit]) {}
    func setPaused(_ split: Int, _ isPaused: Bool) {}
    func endPosition(of split: Int) -> Int64? { Int64(self.records.count) }
    func advance(of split: Int) -> SplitAdvance { self.next == self.records.count ? .caughtUp : .reading }
    func confirmEnds() -> Int64? { 0 }
    func gap(of split: Int) -> Int64 { 0 }
    func partition(of split: Int) -> (topic: String, number: Int) { ("t", 0) }
    func appendHeaders(of message: StreamMessage, to bytes: inout [UInt8]) {}
    func publish(_ positions: [StreamSplit]) {}
    func close() {}
    func prepareStream() {}

    func makeStreamWriter(
        subtask: Int,
        content: SinkContent,
        wake: @escaping @Sendable () -> Void
    ) throws(ConnectorError) -> any StreamWriter { throw self.unused }
}
