internal import ConnectorKit
internal import Engine
internal import Locks

/// A proxy for a stream's sink in a worker process.
///
/// The stream's manager writes to the actual sink.
final class RelayedStreamSink: StreamSink, CapableSink {
    private let sink: WrittenOutput.Sink
    let recordForm: OutputForm
    private let relay: SinkRelay

    init(_ description: StreamOpening.Sink, _ relay: SinkRelay) {
        self.sink = description.sink
        self.recordForm = description.form
        self.relay = relay
    }

    var summary: String { self.sink.rawValue }

    var sinkCapabilities: SinkCapabilities {
        SinkCapabilities { [sink, relay] capabilities in
            guard !ReleasedStreams.areRequired else { return }
            capabilities.hasKey = { () throws(ConnectorError) in try relay.requests.ask(.hasKey(sink)) == .number(1) }
        }
    }

    func prepareStream() throws(ConnectorError) {}

    func makeStreamWriter(
        subtask: Int,
        content: SinkContent,
        wake: @escaping @Sendable () -> Void
    ) throws(ConnectorError) -> any StreamWriter {
        let number = self.relay.add(wake)
        _ = try self.relay.requests.ask(.makeWriter(number, self.sink, subtask: subtask, content))
        return RelayedStreamWriter(number, self.relay.requests)
    }
}

/// A registry of this process's proxy writers, which forward their output to the stream's manager.
///
/// Isolation: any thread.
final class SinkRelay: Sendable {
    let requests: ManagerRequests
    private let wakes = Mutex<[@Sendable () -> Void]>([])

    init(_ requests: ManagerRequests) {
        self.requests = requests
    }

    /// Registers a writer and returns its number.
    func add(_ wake: @escaping @Sendable () -> Void) -> Int {
        self.wakes.withLock { wakes in
            wakes.append(wake)
            return wakes.count - 1
        }
    }

    func wake(_ number: Int) {
        let wake = self.wakes.withLock { $0.indices.contains(number) ? $0[number] : nil }
        wake?()
    }
}

/// A writer that forwards each call to the manager.
///
/// The calling subtask blocks during the network round trip, as it would during disk I/O.
private final class RelayedStreamWriter: StreamWriter {
    private let number: Int
    private let requests: ManagerRequests

    /// The size limit for the records in one message.
    private static let bytesLimit = 1 << 20

    init(_ number: Int, _ requests: ManagerRequests) {
        self.number = number
        self.requests = requests
    }

    func write(_ records: OutputBlock, from first: Int) throws(ConnectorError) -> Int {
        var next = first
        while next < records.count {
            let part = SentRecords(records, from: next, bytesLimit: Self.bytesLimit)
            let taken = try self.count(.write(self.number, part))
            next += taken
            if taken < part.count { break }
        }
        return next - first
    }

    func flush() throws(ConnectorError) -> Bool { try self.count(.flush(self.number)) > 0 }

    private func count(_ request: StreamWorkerRequest) throws(ConnectorError) -> Int {
        guard case .number(let number) = try self.requests.ask(request) else { throw Self.protocolError }
        return Int(number)
    }

    func endEpoch(_ checkpoint: Int64) throws(ConnectorError) -> [String] {
        guard case .texts(let tokens) = try self.requests.ask(.endEpoch(self.number, checkpoint)) else {
            throw Self.protocolError
        }
        return tokens
    }

    private static var protocolError: ConnectorError {
        ConnectorError(.internal, retry: .never, "the stream's manager sent an unexpected reply")
    }

    func close() {
        // If the manager does not reply, there is nothing left to close.
        _ = try? self.requests.ask(.close(self.number))
    }
}
