internal import ConnectorKit
internal import Environment
internal import HTTPCalls
internal import HTTPCore
internal import ObjectStorage
internal import Platform

/// A request that is built again for each attempt, and the interpretation of its responses.
///
/// Its functions run on an event loop. The messages of their errors are reasons, which follow the subject.
struct RemoteOperation<Value: Sendable>: Sendable {
    /// The action in a message, such as `read 's3://lake/a'`.
    let subject: String
    var receiver: (any BodyReceiver)?
    var isRepeatable = true
    let request: @Sendable () throws(ConnectorError) -> Pending<OutboundRequest>
    let interpret: @Sendable (OutboundRequest, OutboundResponse) throws(ConnectorError) -> Value
}

/// The cause of an error that is retried only ``RetryPolicy/briefRetryLimit`` times.
private struct BriefFailure: Error {}

extension ConnectorError {
    static func permanent(_ reason: String) -> ConnectorError { ConnectorError(.user, retry: .never, reason) }
    static func transient(_ reason: String) -> ConnectorError {
        ConnectorError(.external, retry: .after(.seconds(1)), reason)
    }
    static func brief(_ reason: String) -> ConnectorError {
        ConnectorError(.external, retry: .never, reason, cause: BriefFailure())
    }

    init(_ error: OutboundError) {
        switch error.reason {
        case .responseTooLarge(let limit): self = .permanent("the response is larger than \(limit) bytes")
        case .addressNotAllowed(let address) where address.scope == .special:
            self = .permanent("programs on a node cannot use the link-local or reserved address \(address)")
        case .timeout(let milliseconds):
            self = .transient("\(error.origin) stalled: it timed out after \(milliseconds) ms")
        case .disconnected: self = .transient("\(error.origin) closed the connection before the response was complete")
        default: self = error.isTransient ? .transient("\(error)") : .permanent("\(error)")
        }
    }

    func prefixed(_ prefix: String) -> ConnectorError {
        ConnectorError(self.domain, retry: self.retry, "\(prefix): \(self.message)", cause: self.cause)
    }
}

extension OutboundResponse {
    /// Whether the status indicates a failure that may end by itself.
    var isTransientFailure: Bool {
        [408, 429].contains(self.status) || self.status >= 500 && ![501, 505].contains(self.status)
    }
}

/// The attempts of one operation.
///
/// SAFETY: after ``start()``, all state is accessed on the event loop of the client only.
final class RetriedCall<Value: Sendable>: @unchecked Sendable {
    /// The time for which a request fails before the user is warned.
    private static var warningMilliseconds: Int64 { 2_000 }

    /// The timeout of an attempt that keeps making progress; a whole download cannot be resumed, and so has a day.
    private static var attemptMilliseconds: Int64 { 10 * 60_000 }
    private static var downloadMilliseconds: Int64 { 24 * 3_600_000 }

    /// The operation, which is released as soon as the call ends because it holds the body.
    private var operation: RemoteOperation<Value>?
    private let queue: RequestQueue
    private let client: OutboundClient
    private let caller = ConnectorCaller.current
    private weak var result: Pending<Value>?
    private var preparation: Pending<OutboundRequest>?
    private var running: OutboundCall?
    private var failingSince: Int64?
    private var receivedBytes = 0
    private var counts = (failures: 0, briefFailures: 0, stalls: 0)

    init(_ operation: RemoteOperation<Value>, queue: RequestQueue, client: OutboundClient) {
        (self.operation, self.queue, self.client) = (operation, queue, client)
    }

    func start() -> Pending<Value> {
        let result = Pending<Value>()
        self.result = result
        result.onCancel { self.client.execute { self.end() } }
        self.enqueue()
        return result
    }

    private func enqueue() {
        self.queue.enter(isRetry: self.failingSince != nil) { self.client.execute { self.prepare() } }
    }

    private func prepare() {
        guard let operation else { return self.queue.leave(status: nil) }
        do { self.preparation = try operation.request() } catch { self.preparation = .failure(error) }
        self.preparation?.notify { self.client.execute { self.send() } }
    }

    private func send() {
        guard let prepared = self.preparation.take()?.result, let operation else {
            return self.queue.leave(status: nil)
        }
        switch prepared {
        case .failure(let error):
            self.queue.leave(status: nil)
            self.retry(after: error)
        case .success(var request):
            let isRead = request.method == "GET" || request.method == "HEAD"
            request.stallMilliseconds = self.queue.policy.stallMilliseconds(after: self.counts.stalls, isRead: isRead)
            request.timeoutMilliseconds =
                operation.receiver is Download ? Self.downloadMilliseconds : Self.attemptMilliseconds
            self.running = self.client.send(request, streamingTo: operation.receiver) { [request] in
                self.receive($0, for: request)
            }
        }
    }

    private func receive(_ outcome: Result<OutboundResponse, OutboundError>, for request: OutboundRequest) {
        self.running = nil
        self.queue.leave(status: try? outcome.get().status)
        guard let operation else { return }
        switch outcome {
        case .success(let response):
            do {
                let value = try operation.interpret(request, response)
                ExternalAddresses.note("\(request.url.origin.host):\(request.url.origin.port)")
                self.end()
                self.result?.finish(.success(value))
            } catch {
                let now = SystemWallClock().millisecondsSince1970
                self.retry(after: error, delay: response.retryAfterMilliseconds(millisecondsSince1970: now))
            }
        case .failure(let error):
            guard operation.isRepeatable || !error.wasSent else { return self.fail(ConnectorError(error)) }
            if case .timeout = error.reason { self.counts.stalls += 1 }
            var isUnreachable = !error.wasSent
            if case .tls = error.reason { isUnreachable = true }
            if case .invalidResponse = error.reason { isUnreachable = true }
            self.retry(after: ConnectorError(error), isFirstContact: isUnreachable && !self.queue.hasResponded)
        }
    }

    private func retry(after error: ConnectorError, delay: Int64? = nil, isFirstContact: Bool = false) {
        let isBrief = error.cause is BriefFailure
        if isBrief { self.counts.briefFailures += 1 }
        guard let operation, isBrief ? self.counts.briefFailures <= RetryPolicy.briefRetryLimit : error.retry != .never
        else { return self.fail(error) }
        let (now, isFirst) = (RequestQueue.now, self.failingSince == nil)
        let received = (operation.receiver as? RangeReceiver)?.receivedBytes ?? 0
        if isFirst || received > self.receivedBytes { (self.failingSince, self.counts.failures) = (now, 0) }
        self.receivedBytes = received
        let elapsed = now - (self.failingSince ?? now)
        let callerLimit = self.caller?.outageLimit.map { Int64($0 / .milliseconds(1)) } ?? .max
        let limit = min(
            callerLimit,
            self.queue.policy.timeoutMilliseconds,
            isFirstContact ? RetryPolicy.firstContactMilliseconds : .max
        )
        let text = "retrying to \(operation.subject) (\(elapsed / 1_000) s of at most \(limit / 1_000) s): \(error)"
        self.queue.report(text, adding: isFirst ? 1 : 0)
        guard elapsed < limit else {
            let remedy = limit == callerLimit ? "try again later" : "s3.retry-timeout sets this limit"
            let advice = isFirstContact ? "check the address of the server" : remedy
            return self.fail(
                .transient("\(error); \(self.counts.failures + 1) attempts failed in \(elapsed / 1_000) s; \(advice)")
            )
        }
        if elapsed >= Self.warningMilliseconds || self.counts.stalls > 0 { self.queue.warn(text, to: self.caller) }
        let backoff = Int64.random(in: RetryPolicy.backoffMilliseconds(after: self.counts.failures, retryAfter: delay))
        self.counts.failures += 1
        self.running = self.client.schedule(afterMilliseconds: min(backoff, limit - elapsed)) { self.enqueue() }
    }

    private func fail(_ error: ConnectorError) {
        guard let subject = self.operation?.subject else { return }
        self.end()
        self.result?.finish(.failure(error.prefixed("cannot \(subject)")))
    }

    private func end() {
        self.operation = nil
        self.running.take()?.cancel()
        if self.failingSince.take() != nil { self.queue.report(nil, adding: -1) }
    }
}
