internal import ConnectorKit
internal import Glibc
internal import HTTPCalls
internal import HTTPCore
internal import Synchronization

/// A sink that sends a stream's records to a URL with at-least-once delivery.
///
/// A checkpoint completes only after every writer has flushed, so it never covers a record that the server has not
/// accepted.
final class HTTPSink: StreamSink {
    /// The minimum interval between log messages about retries.
    private static let logIntervalMilliseconds: Int64 = 10_000

    private let configuration: SinkConfiguration
    fileprivate let client: OutboundClient
    fileprivate let log: @Sendable (String) -> Void
    private let start = ContinuousClock.now
    private let nextLogMilliseconds = Mutex<Int64>(0)

    init(_ configuration: SinkConfiguration, client: OutboundClient, log: @escaping @Sendable (String) -> Void) {
        self.configuration = configuration
        self.client = client
        self.log = log
    }

    var summary: String { self.configuration.request.url.origin.description }

    var recordForm: OutputForm { .lines }

    /// Checks the host against the allow-list before the stream starts reading, and throws if it is not allowed.
    func prepareStream() throws(ConnectorError) {
        let origin = self.configuration.request.url.origin
        guard !self.client.policy.allows(origin) else { return }
        throw ConnectorError(.user, retry: .never, "http-sink: \(OutboundError(.hostNotAllowed, origin: origin))")
    }

    func makeStreamWriter(
        subtask: Int,
        content: SinkContent,
        wake: @escaping @Sendable () -> Void
    ) throws(ConnectorError) -> any StreamWriter {
        let (framing, contentType) = self.configuration.layout(for: content)
        var request = self.configuration.request
        if request.headers.mediaType == nil {
            request.headers.append(OutboundHeader(unchecked: "content-type", contentType))
        }
        let queue = DeliveryQueue(framing: framing, limits: self.configuration.limits, seed: .random(in: 0 ... .max))
        return HTTPWriter(sink: self, request: request, queue: queue, wake: wake)
    }

    fileprivate var milliseconds: Int64 { Int64(self.start.duration(to: .now) / .milliseconds(1)) }

    fileprivate func logRetry(_ text: String) {
        let now = self.milliseconds
        let isDue = self.nextLogMilliseconds.withLock { next in
            guard now >= next else { return false }
            next = now + Self.logIntervalMilliseconds
            return true
        }
        if isDue { self.log(text) }
    }
}

/// A stream writer that sends HTTP requests and runs timers on behalf of a ``DeliveryQueue``.
///
/// Isolation: the subtask and the client's event loop share the state under a lock, which is acquired once per block.
private final class HTTPWriter: StreamWriter, Sendable {
    private struct State {
        var queue: DeliveryQueue

        /// The in-flight request, or the backoff timer that precedes the next attempt.
        var attempt: OutboundCall?
        var linger: OutboundCall?
        var warning: String?
        var failure: ConnectorError?
        var isClosed = false
    }

    private let sink: HTTPSink
    private let request: OutboundRequest
    private let wake: @Sendable () -> Void
    private let state: Mutex<State>

    /// The random prefix of idempotency keys.
    ///
    /// A restarted stream forms different batches, so its keys must differ from those of earlier writers.
    private let keyPrefix = (0..<2).map { _ in String(UInt64.random(in: 0 ... .max), radix: 16) }.joined()

    init(sink: HTTPSink, request: OutboundRequest, queue: DeliveryQueue, wake: @escaping @Sendable () -> Void) {
        self.sink = sink
        self.request = request
        self.wake = wake
        self.state = Mutex(State(queue: queue))
    }

    func write(_ records: OutputBlock, from first: Int) throws(ConnectorError) -> Int {
        let count = self.state.withLock { state in
            var next = first
            while next < records.count {
                let isTaken = unsafe records.withRecord(next) { _, line, _ in
                    unsafe state.queue.append(line ?? UnsafeRawBufferPointer(start: nil, count: 0))
                }
                guard isTaken else { break }
                next += 1
            }
            return next - first
        }
        self.step(.appended)
        if let failure = self.state.withLock({ $0.failure }) { throw failure }
        return count
    }

    func flush() throws(ConnectorError) -> Bool {
        self.step(.flush)
        let (failure, isEmpty) = self.state.withLock { ($0.failure, $0.queue.isEmpty) }
        if let failure { throw failure }
        return isEmpty
    }

    var warning: String? { self.state.withLock { $0.warning } }

    func close() {
        self.state.withLock { state in
            state.isClosed = true
            state.attempt.take()?.cancel()
            state.linger.take()?.cancel()
        }
    }

    private func step(_ input: DeliveryQueue.Input) {
        let effects = self.state.withLock { state -> [DeliveryQueue.Effect] in
            guard !state.isClosed else { return [] }
            let effects = state.queue.step(input)
            for effect in effects { self.perform(effect, &state) }
            return effects
        }
        for effect in effects {
            switch effect {
            case .wake: self.wake()
            case .backOff(let delay, let reason): self.sink.logRetry("http-sink: \(reason); retrying in \(delay) ms")
            // Log the failure now, because an idle stream does not call its writer until the next record or checkpoint.
            case .fail(let reason, _): self.sink.log("http-sink has stopped: \(reason)")
            case .send, .linger: break
            }
        }
    }

    /// Performs one effect of the delivery queue.
    ///
    /// It runs under the lock, which is safe because the client never calls back synchronously from `send` or
    /// `schedule`.
    private func perform(_ effect: DeliveryQueue.Effect, _ state: inout State) {
        let client = self.sink.client
        switch effect {
        case .send(let number, let body):
            var request = self.request
            request.body = body
            if request.headers[name: "idempotency-key"] == nil {
                request.headers.append(OutboundHeader(unchecked: "idempotency-key", "\(self.keyPrefix)-\(number)"))
            }
            state.attempt = client.send(request) { result in
                let now = Int64(time(nil)) * 1_000
                let outcome = DeliveryQueue.Outcome(result, of: self.request, millisecondsSince1970: now)
                self.step(.completed(outcome, milliseconds: self.sink.milliseconds))
            }
        case .linger(let delay):
            state.linger = client.schedule(afterMilliseconds: delay) { self.step(.lingerElapsed) }
        case .backOff(let delay, let reason):
            state.warning = reason
            state.attempt = client.schedule(afterMilliseconds: delay) { self.step(.backoffElapsed) }
        case .fail(let reason, let isPermanent):
            state.failure = ConnectorError(isPermanent ? .user : .external, retry: .never, "http-sink: \(reason)")
        case .wake: state.warning = nil
        }
    }
}
