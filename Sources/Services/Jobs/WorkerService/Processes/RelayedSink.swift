package import ConnectorKit

/// A chunk of complete output records that a worker relays to the job's manager because it cannot write them itself.
package struct RelayedPiece: Hashable, Sendable {
    package let partition: Int
    package let attempt: Int
    package let content: SinkContent
    package let bytes: [UInt8]

    /// The index of the job's sink to which the records belong.
    package var sink = 0

    private static let tokenPrefix = "relayed "

    /// The token that identifies the output part until the manager has written it.
    package var token: String { Self.token(partition: self.partition, attempt: self.attempt) }

    static func token(partition: Int, attempt: Int) -> String { "\(Self.tokenPrefix)\(partition).\(attempt)" }

    /// Returns whether a token identifies a relayed part, as opposed to one that a worker wrote directly.
    package static func isToken(_ token: String) -> Bool { token.hasPrefix(Self.tokenPrefix) }

    package init(partition: Int, attempt: Int, content: SinkContent, bytes: [UInt8]) {
        self.partition = partition
        self.attempt = attempt
        self.content = content
        self.bytes = bytes
    }
}

/// A proxy for a sink that this worker cannot write to, such as standard output or an inaccessible directory.
///
/// It relays the output to the job's manager.
struct RelayedSink: Sink {
    let summary: String

    /// A function that sends a chunk and blocks until it is in transit, so that a writer never has more than one chunk
    /// pending.
    let send: @Sendable (RelayedPiece) throws(ConnectorError) -> Void

    func prepare() throws(ConnectorError) {}

    func makeWriter(partition: Int, attempt: Int, contentType: SinkContent) throws(ConnectorError) -> any SinkWriter {
        RelayedWriter(sink: self, partition: partition, attempt: attempt, content: contentType)
    }

    func commit(_ parts: [SinkPart]) throws(ConnectorError) {}

    func abort() {}
}

private final class RelayedWriter: SinkWriter {
    /// The number of bytes that are buffered before they are sent.
    private static let bufferLimit = 256 << 10

    private let sink: RelayedSink
    private let partition: Int
    private let attempt: Int
    private let content: SinkContent
    private var buffer: [UInt8] = []
    private var byteCount: Int64 = 0

    init(sink: RelayedSink, partition: Int, attempt: Int, content: SinkContent) {
        self.sink = sink
        self.partition = partition
        self.attempt = attempt
        self.content = content
    }

    func write(_ bytes: UnsafeRawBufferPointer) throws(ConnectorError) {
        unsafe self.buffer.append(contentsOf: bytes)
        self.byteCount += Int64(bytes.count)
        if self.buffer.count >= Self.bufferLimit { try self.flush() }
    }

    private func flush() throws(ConnectorError) {
        guard !self.buffer.isEmpty else { return }
        defer { self.buffer.removeAll(keepingCapacity: true) }
        try self.sink.send(
            RelayedPiece(partition: self.partition, attempt: self.attempt, content: self.content, bytes: self.buffer)
        )
    }

    func finish() throws(ConnectorError) -> SinkPart {
        try self.flush()
        let token = RelayedPiece.token(partition: self.partition, attempt: self.attempt)
        return SinkPart(partition: self.partition, attempt: self.attempt, bytes: self.byteCount, token: token)
    }

    /// Drops the buffer.
    ///
    /// The data that was already sent is never committed.
    func discard() { self.buffer = [] }
}
