internal import ConnectorKit
internal import Platform
internal import TestFiles

/// A sink that keeps its records for the expectations of a test.
struct CapturingSink: StreamSink, Sink, CapableSink {
    let summary: String
    let recordForm: OutputForm
    let records: TestRecords
    var sinkCapabilities = SinkCapabilities()

    /// The function that is called when a stream has finished.
    var finish: @Sendable () throws(ConnectorError) -> Void = {}

    init(_ name: String, form: OutputForm, records: TestRecords) {
        (self.summary, self.recordForm, self.records) = (name, form, records)
        records.noteSink(name)
    }

    func prepareStream() {}
    func endStream() throws(ConnectorError) { try self.finish() }

    func makeStreamWriter(subtask: Int, content: SinkContent, wake: @escaping @Sendable () -> Void) -> any StreamWriter
    {
        CapturingWriter(self, partition: subtask)
    }

    func prepare() {}
    func commit(_ parts: [SinkPart]) {}
    func abort() {}

    func makeWriter(partition: Int, attempt: Int, contentType: SinkContent) -> any SinkWriter {
        CapturingWriter(self, partition: partition)
    }

    func write(lines: [UInt8]) throws(ConnectorError) {
        try self.records.write(RecordList.rows(of: lines).map { TestMessage(value: $0) }, to: self.summary)
    }
}

private final class CapturingWriter: StreamWriter, SinkWriter {
    private let sink: CapturingSink
    private let partition: Int

    init(_ sink: CapturingSink, partition: Int) { (self.sink, self.partition) = (sink, partition) }

    func write(_ records: OutputBlock, from first: Int) throws(ConnectorError) -> Int {
        let messages = (first..<records.count).map {
            Self.message($0, of: records, trims: self.sink.recordForm == .messages)
        }
        if self.sink.recordForm == .lines {
            try self.sink.write(lines: messages.flatMap { $0.value ?? [] })
        } else {
            try self.sink.records.write(messages, to: self.sink.summary)
        }
        return messages.count
    }

    private static func message(_ index: Int, of records: OutputBlock, trims: Bool) -> TestMessage {
        var message = TestMessage(value: nil)
        unsafe records.withRecord(index) { key, value, time in
            if let key = unsafe key { message.key = unsafe Array(key) }
            if let value = unsafe value { message.value = unsafe Array(value) }
            // Late records and dead letters end with a newline, which a row of a test cannot have.
            if trims, message.value?.last == 0x0A { message.value?.removeLast() }
            message.time = time ?? SystemWallClock().millisecondsSince1970
        }
        _ = unsafe records.withHeaders(index) { bytes in
            unsafe MessageHeaders.forEach(in: MessageHeaders.separatingPartition(bytes).headers) { name, value in
                var copy: [UInt8]?
                if let value = unsafe value { copy = unsafe Array(value) }
                message.headers.append((unsafe String(decoding: name, as: UTF8.self), copy))
            }
        }
        return message
    }

    func flush() -> Bool { true }
    func close() {}

    func write(_ bytes: UnsafeRawBufferPointer) throws(ConnectorError) {
        try self.sink.write(lines: unsafe Array(bytes))
    }
    func finish() -> SinkPart { SinkPart(partition: self.partition, attempt: 0, bytes: 0, token: "") }
    func discard() {}
}
