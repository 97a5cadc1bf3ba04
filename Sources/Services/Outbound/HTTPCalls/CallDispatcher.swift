internal import HTTPCore
internal import NIOCore
internal import SecureChannels

/// The dispatcher that runs the calls of one HTTP client.
///
/// It carries out the connection pool's decisions and follows redirects.
///
/// SAFETY: all state is accessed on the event loop only.
final class CallDispatcher: @unchecked Sendable {
    private final class Call {
        var request: OutboundRequest
        let firstOrigin: Origin
        let completion: OutboundClient.Completion
        var receiver: (any BodyReceiver)?
        var deadline: Scheduled<Void>?

        /// The connection in use, or nil while the call is waiting for a connection or is between requests.
        var connection: ConnectionPool.ConnectionID?
        var wasSent = false
        var redirectCount = 0
        var retryCount = 0

        init(_ request: OutboundRequest, completion: @escaping OutboundClient.Completion) {
            self.request = request
            self.firstOrigin = request.url.origin
            self.completion = completion
        }
    }

    /// The maximum number of times that a call is retried after the server closes a reused connection.
    private static let retryLimit = 2

    let configuration: OutboundClient.Configuration
    let loop: any EventLoop
    private var pool: ConnectionPool
    private var calls: [ConnectionPool.CallID: Call] = [:]
    private var connections: [ConnectionPool.ConnectionID: OutboundConnection] = [:]
    private var tls: TLSContext?

    init(_ configuration: OutboundClient.Configuration, loop: any EventLoop) {
        self.configuration = configuration
        self.loop = loop
        self.pool = ConnectionPool(limits: configuration.limits)
    }

    func start(
        _ id: ConnectionPool.CallID,
        _ request: OutboundRequest,
        _ receiver: (any BodyReceiver)?,
        completion: @escaping OutboundClient.Completion
    ) {
        let call = Call(request, completion: completion)
        call.receiver = receiver
        self.calls[id] = call
        let milliseconds = request.timeoutMilliseconds
        call.deadline = self.loop.scheduleTask(in: .milliseconds(milliseconds)) {
            if let connection = self.calls[id]?.connection { self.connections[connection]?.truncateResponse() }
            self.fail(id, .timeout(milliseconds: milliseconds))
        }
        self.acquire(for: id)
    }

    func cancel(_ id: ConnectionPool.CallID) { self.fail(id, .cancelled) }

    /// Returns the TLS context.
    ///
    /// It is created by the first HTTPS call, because loading the system's certificate authorities is slow.
    func tlsContext() throws(TLSError) -> TLSContext {
        if let tls { return tls }
        let tls = try TLSContext.client(trusting: self.configuration.authoritiesPath)
        self.tls = tls
        return tls
    }

    /// Validates the request of a call and acquires a connection for it.
    ///
    /// Every request passes through here, including one that follows a redirect.
    private func acquire(for id: ConnectionPool.CallID) {
        guard let request = self.calls[id]?.request else { return }
        do { try request.validate() } catch { return self.fail(id, .invalidRequest(error.description)) }
        guard self.configuration.policy.allows(request.url.origin) else { return self.fail(id, .hostNotAllowed) }
        self.step(.acquire(id, request.url.origin))
    }

    private func step(_ input: ConnectionPool.Input) {
        for effect in self.pool.step(input) {
            switch effect {
            case .open(let id, let call):
                guard let origin = self.calls[call]?.request.url.origin else {
                    preconditionFailure("the pool opens connections only for waiting calls")
                }
                self.connections[id] = OutboundConnection(id, to: origin, dispatcher: self)
                self.send(call, on: id)
            case .reuse(let id, let call): self.send(call, on: id)
            case .evict(let id): self.connections.removeValue(forKey: id)?.close()
            case .refuse(let call): self.fail(call, .overloaded)
            }
        }
    }

    private func send(_ id: ConnectionPool.CallID, on connectionID: ConnectionPool.ConnectionID) {
        guard let call = self.calls[id], let connection = self.connections[connectionID] else {
            preconditionFailure("the pool assigns only open connections to waiting calls")
        }
        call.connection = connectionID
        connection.send(call.request, for: id, call.receiver)
    }

    private func fail(_ id: ConnectionPool.CallID, _ reason: OutboundError.Reason) {
        guard let call = self.calls.removeValue(forKey: id) else { return }
        let origin = call.request.url.origin
        call.deadline?.cancel()
        if let connection = call.connection {
            if self.connections[connection]?.hasSent == true { call.wasSent = true }
            self.discard(connection)
        } else {
            self.step(.cancel(id, origin))
        }
        let first = call.firstOrigin == origin ? nil : call.firstOrigin
        call.completion(.failure(OutboundError(reason, origin: origin, redirectedFrom: first, wasSent: call.wasSent)))
    }

    // MARK: Connection events

    func release(_ id: ConnectionPool.ConnectionID) { self.step(.release(id)) }

    func discard(_ id: ConnectionPool.ConnectionID) {
        guard let connection = self.connections.removeValue(forKey: id) else { return }
        connection.close()
        self.step(.remove(id))
    }

    func receive(_ response: OutboundResponse, for id: ConnectionPool.CallID) {
        guard let call = self.calls[id] else { return }
        call.connection = nil
        call.wasSent = true
        do {
            guard let next = try call.request.redirected(by: response, after: call.redirectCount) else {
                self.calls[id] = nil
                call.deadline?.cancel()
                return call.completion(.success(response))
            }
            call.request = next
            call.redirectCount += 1
            // The connection is released first, so that the next request can reuse it.
            self.loop.execute { self.acquire(for: id) }
        } catch {
            self.fail(id, error)
        }
    }

    /// Handles a connection failure by failing or retrying the call.
    ///
    /// `isStale` means that a reused connection was closed before the response started.
    func receive(_ reason: OutboundError.Reason, for id: ConnectionPool.CallID, isStale: Bool) {
        guard isStale, let call = self.calls[id], call.retryCount < Self.retryLimit, let connection = call.connection,
            let hasSent = self.connections[connection]?.hasSent, call.request.isIdempotent || !hasSent
        else { return self.fail(id, reason) }
        call.connection = nil
        call.retryCount += 1
        if hasSent { call.wasSent = true }
        self.discard(connection)
        self.acquire(for: id)
    }
}
