public import ConnectorKit
internal import CoreTypes
internal import Foundation

/// A connector for all four roles that is compiled without package access, so it can use only the released API.
public struct LogConnector: ConnectorFactory {
    private static let path = ArgumentsDeclaration("a path", count: 1...1)

    /// An option that shows whether digits arrive unchanged.
    private static let password = OptionDeclaration(
        "password",
        .meaningful("a password") { $0 == "012345" ? nil : "is wrong" },
        isRequired: true
    )

    public let declarations = [
        ConnectorDeclaration(
            "line-log",
            as: [.batchSource, .streamSource],
            arguments: Self.path,
            options: OptionDeclaration.readFormat() + [Self.password]
        ),
        ConnectorDeclaration(
            "line-log",
            as: [.batchSink, .streamSink],
            arguments: Self.path,
            options: OptionDeclaration.writtenFormat + [Self.password]
        ),
    ]

    public init() {}

    public func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> (any Source)? {
        try self.accepts(call, as: .batchSource) ? LineLog(call) : nil
    }

    public func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> (any Sink)? {
        try self.accepts(call, as: .batchSink) ? LineLog(call) : nil
    }
}

/// A file whose first line is the delivery marker, and which each commit replaces atomically.
public struct LineLog: StreamSource, Sink, ExactlyOnceSink {
    private static let lock = NSLock()

    public let summary: String
    public let recordForm = OutputForm.lines
    public let wantsExactlyOnce: Bool? = nil

    public init(_ call: ConnectorSettings) { self.summary = call.texts[0] }

    private var content: [String] {
        ((try? String(contentsOfFile: self.summary, encoding: .utf8)) ?? "-").split(separator: "\n").map { String($0) }
    }

    /// The committed records.
    public var lines: [String] { Array(self.content.dropFirst()) }
    fileprivate var marker: Int64? { Int64(self.content[0]) }

    fileprivate func append(_ text: String, marker: Int64? = nil) throws(ConnectorError) {
        Self.lock.lock()
        defer { Self.lock.unlock() }
        let lines = [marker?.description ?? self.content[0]] + self.lines + [text]
        do { try lines.joined(separator: "\n").write(toFile: self.summary, atomically: true, encoding: .utf8) } catch {
            throw ConnectorError(.external, retry: .never, "cannot write \(self.summary): \(error)")
        }
    }

    public func enumerateSplits(framing: Framing, targetBytes: Int64) -> [Split] {
        [Split(id: SplitID(rawValue: 0), resource: self.summary, start: 0, end: nil, weightBytes: 1)]
    }

    public func makeReader(for split: Split, framing: Framing) -> any SourceReader { Reader(self) {} }
    public func discoverSplits() -> [StreamSplit] { [StreamSplit(name: "log", position: 0)] }
    public func makeStreamReader(wake: @escaping @Sendable () -> Void) -> any StreamReader { Reader(self, wake: wake) }

    public func prepare() {}
    public func abort() {}
    public func commit(_ parts: [SinkPart]) throws(ConnectorError) { try self.append(parts.map(\.token).joined()) }

    public func makeWriter(partition: Int, attempt: Int, contentType: SinkContent) -> any SinkWriter {
        Writer(self, partition: partition, attempt: attempt)
    }

    public func prepareStream() {}
    public func makeDelivery(_ identity: DeliveryIdentity) -> any StreamDelivery { Writer(self) }

    public func makeStreamWriter(
        subtask: Int,
        content: SinkContent,
        wake: @escaping @Sendable () -> Void
    ) -> any StreamWriter {
        Writer(self)
    }
}

/// A reader of the lines that exist when it is created.
private final class Reader: SourceReader, StreamReader {
    private let lines: [String]
    private let wake: @Sendable () -> Void
    private let buffer = SourceBlock(capacity: 64)
    private var next: Int?

    init(_ log: LineLog, wake: @escaping @Sendable () -> Void) {
        self.lines = log.lines
        self.wake = wake
    }

    func poll(into block: SourceBlock) -> SourcePoll {
        block.fill(with: self.next == nil ? Array(self.lines.map { $0 + "\n" }.joined().utf8) : [])
        self.next = self.lines.count
        return block.count == 0 ? .end : .block
    }

    func poll(into block: MessageBlock) {
        block.removeAll()
        guard let next = self.next, next < self.lines.count else { return }
        self.buffer.fill(with: Array(self.lines[next].utf8))
        let value = unsafe UnsafeRawBufferPointer(start: self.buffer.base, count: self.buffer.count)
        unsafe block.append(StreamMessage(value: value, key: nil, timestamp: nil, position: Int64(next), split: 0))
        self.next = next + 1
        self.wake()
    }

    func add(_ splits: [StreamSplit]) { self.next = splits.first.map { Int($0.position) } ?? self.next }
    func endPosition(of split: Int) -> Int64? { Int64(self.lines.count) }
    func advance(of split: Int) -> SplitAdvance { self.next == self.lines.count ? .caughtUp : .reading }
    func setPaused(_ split: Int, _ isPaused: Bool) {}
    func publish(_ positions: [StreamSplit]) {}
    func close() {}
}

private final class Writer: SinkWriter, StreamWriter, StreamDelivery {
    private let log: LineLog
    private let part: (partition: Int, attempt: Int)
    private var text = ""

    init(_ log: LineLog, partition: Int = 0, attempt: Int = 0) {
        self.log = log
        self.part = (partition, attempt)
    }

    func write(_ bytes: UnsafeRawBufferPointer) { self.text += unsafe String(decoding: bytes, as: UTF8.self) }

    func finish() -> SinkPart {
        SinkPart(partition: self.part.partition, attempt: self.part.attempt, bytes: 0, token: self.text)
    }

    func write(_ records: OutputBlock, from first: Int) -> Int {
        unsafe records.withBytes(from: first) { unsafe self.write($0) }
        return records.count - first
    }

    func flush() throws(ConnectorError) -> Bool {
        try self.log.append(exchange(&self.text, with: ""))
        return true
    }

    func open() -> Int64? { self.log.marker }

    func deliver(
        checkpoint: Int64,
        recorded: Int64?,
        records: () throws(ConnectorError) -> OutputBlock?
    ) throws(ConnectorError) -> DeliveryOutcome {
        if let marker = self.log.marker, marker >= checkpoint {
            return marker == checkpoint ? .wasDelivered : .markerAbove(marker)
        }
        self.text = ""
        while let block = try records() { _ = self.write(block, from: 0) }
        try self.log.append(self.text, marker: checkpoint)
        return .delivered
    }

    func discard() {}
    func renew() {}
    func interrupt() {}
    func close() {}
}
