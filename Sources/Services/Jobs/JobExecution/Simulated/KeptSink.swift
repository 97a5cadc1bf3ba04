package import ConnectorKit
internal import Locks

/// A sink that keeps a simulated job's output in memory, so that nothing outside this process changes.
///
/// Isolation: any thread.
package final class KeptSink: Sink {
    private struct State {
        var parts: [String: [UInt8]] = [:]
        var byteCount = 0
        var committed: [SinkPart] = []
    }

    package let summary: String
    private let state = Mutex(State())

    /// The limit on the total output size across all attempts.
    ///
    /// Simulations are meant for sample data.
    private static let bytesLimit = 1 << 30

    /// Creates a sink.
    ///
    /// `summary` describes the real sink that it replaces.
    package init(insteadOf summary: String) {
        self.summary = summary
    }

    package var ticket: String? { self.summary }

    package func joined(by ticket: String) throws(ConnectorError) -> (any Sink)? { self }

    package func prepare() throws(ConnectorError) {}

    package func makeWriter(
        partition: Int,
        attempt: Int,
        contentType: SinkContent
    ) throws(ConnectorError) -> any SinkWriter {
        KeptWriter(self, partition: partition, attempt: attempt)
    }

    package func commit(_ parts: [SinkPart]) throws(ConnectorError) { self.state.withLock { $0.committed = parts } }

    package func abort() { self.state.withLock { $0 = State() } }

    /// The committed lines, sorted so that the result does not depend on how records are distributed among parts.
    package var lines: [String] {
        let parts = self.state.withLock { state in state.committed.compactMap { state.parts[$0.token] } }
        return parts.flatMap { part in
            part.split(separator: UInt8(ascii: "\n")).map { String(decoding: $0, as: UTF8.self) }
        }.sorted()
    }

    fileprivate func keep(_ part: SinkPart, _ content: [UInt8]) throws(ConnectorError) {
        let isTooMuch = self.state.withLock { state in
            state.byteCount += content.count
            state.parts[part.token] = content
            return state.byteCount > Self.bytesLimit
        }
        guard isTooMuch else { return }
        let message = "cannot keep more than \(Self.bytesLimit) bytes of output; simulate the job with less input"
        throw ConnectorError(.user, retry: .never, message)
    }
}

private final class KeptWriter: SinkWriter {
    private let sink: KeptSink
    private let partition: Int
    private let attempt: Int
    private var content: [UInt8] = []

    init(_ sink: KeptSink, partition: Int, attempt: Int) {
        self.sink = sink
        self.partition = partition
        self.attempt = attempt
    }

    func write(_ bytes: UnsafeRawBufferPointer) throws(ConnectorError) { unsafe self.content.append(contentsOf: bytes) }

    func finish() throws(ConnectorError) -> SinkPart {
        let part = SinkPart(
            partition: self.partition,
            attempt: self.attempt,
            bytes: Int64(self.content.count),
            token: "\(self.partition).\(self.attempt)"
        )
        try self.sink.keep(part, self.content)
        return part
    }

    func discard() { self.content = [] }
}
