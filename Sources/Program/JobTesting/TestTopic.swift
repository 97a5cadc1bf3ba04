internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import TestFiles

/// A log that delivers the records of a test, in place of a topic or another unbounded source.
struct TestTopic: LogSource {
    /// The end of the name of a split that has all records, whereas a stream receives them step by step.
    fileprivate static let wholeSuffix = "/all"

    let names: [String]
    let records: TestRecords
    var scan = LogScan()

    var summary: String { self.names.joined(separator: ", ") }

    func discoverSplits() -> [StreamSplit] { self.names.map { StreamSplit(name: $0 + "/0", position: 0) } }

    func ranges(isWhole: Bool, noting note: (String) -> Void) -> [LogRange] {
        self.names.map { LogRange($0 + Self.wholeSuffix, 0..<self.records.count(of: $0, isWhole: true)) }
            .filter { !$0.offsets.isEmpty }
    }

    func makeLogReader(wake: @escaping @Sendable () -> Void) -> any LogReader { TestTopicReader(self.records) }
    func makeStreamReader(wake: @escaping @Sendable () -> Void) -> any StreamReader { TestTopicReader(self.records) }

    func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] { throw self.refusal }
    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        throw self.refusal
    }

    private var refusal: ConnectorError {
        ConnectorError(.internal, retry: .never, "cannot read \(self.summary) without a decoder")
    }
}

private final class TestTopicReader: LogReader {
    private let records: TestRecords
    private var splits: [(topic: String, isWhole: Bool, position: Int64)] = []

    /// The bytes of the last poll.
    private var buffers: [Buffer] = []

    init(_ records: TestRecords) { self.records = records }

    func add(_ splits: [StreamSplit]) {
        self.records.loadTables()
        if self.splits.isEmpty, splits.contains(where: { !$0.name.hasSuffix(TestTopic.wholeSuffix) }) {
            self.records.noteStreamReader()
        }
        self.splits += splits.map { split in
            let topic = split.name[..<(split.name.lastIndex(of: "/") ?? split.name.endIndex)]
            return (String(topic), split.name.hasSuffix(TestTopic.wholeSuffix), split.position)
        }
    }

    private func message(_ position: Int64, of split: Int) -> TestMessage? {
        self.records.message(position, of: self.splits[split].topic, isWhole: self.splits[split].isWhole)
    }

    private func keep(_ bytes: [UInt8]?) -> UnsafeRawBufferPointer? {
        guard let bytes else { return nil }
        let buffer = Buffer(copying: bytes)
        self.buffers.append(buffer)
        return unsafe UnsafeRawBufferPointer(start: buffer.bytes.base, count: bytes.count)
    }

    func poll(into block: MessageBlock) {
        block.removeAll()
        (block.reader, self.buffers) = (self, [])
        for split in self.splits.indices {
            while !block.isFull, let message = self.message(self.splits[split].position, of: split) {
                block.append(
                    unsafe StreamMessage(
                        value: self.keep(message.value),
                        key: self.keep(message.key),
                        timestamp: message.time,
                        position: self.splits[split].position,
                        split: split
                    )
                )
                self.splits[split].position += 1
            }
        }
    }

    func header(_ name: UnsafeRawBufferPointer, of message: StreamMessage) -> UnsafeRawBufferPointer? {
        let wanted = unsafe String(decoding: name, as: UTF8.self)
        let header = self.message(message.position, of: message.split)?.headers.last { $0.name == wanted }
        return unsafe self.keep(header?.value)
    }

    func appendHeaders(of message: StreamMessage, to bytes: inout [UInt8]) {
        for header in self.message(message.position, of: message.split)?.headers ?? [] {
            guard let name = unsafe self.keep(Array(header.name.utf8)) else { continue }
            unsafe MessageHeaders.append(name: name, value: self.keep(header.value), to: &bytes)
        }
    }

    func endPosition(of split: Int) -> Int64? {
        self.records.count(of: self.splits[split].topic, isWhole: self.splits[split].isWhole)
    }

    func advance(of split: Int) -> SplitAdvance {
        self.splits[split].position >= self.endPosition(of: split) ?? 0 ? .caughtUp : .reading
    }

    func partition(of split: Int) -> (topic: String, number: Int) { (self.splits[split].topic, 0) }
    func confirmEnds() -> Int64? { 0 }
    func gap(of split: Int) -> Int64 { 0 }
    func setPaused(_ split: Int, _ isPaused: Bool) {}
    func publish(_ positions: [StreamSplit]) {}
    func close() {}
}
