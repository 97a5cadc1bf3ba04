package import HTTPCore
internal import NIOCore
internal import NIOPosix
internal import Synchronization

/// An asynchronous HTTP/1.1 client with keep-alive connections.
///
/// The clients of programs share one event loop, which starts when a client is first used.
///
/// Isolation: any thread. Completions and timers run on the event loop and must not block.
package final class OutboundClient: Sendable {
    package typealias Completion = @Sendable (Result<OutboundResponse, OutboundError>) -> Void

    package struct Configuration: Sendable {
        package var policy: HostPolicy
        package var resolver: any NameResolver = SystemResolver.shared
        package var limits = ConnectionPool.Limits()

        /// The path of a PEM file with trusted CA certificates, or nil to use the system's trust store.
        package var authoritiesPath: String?

        package var proxies = ProxyRules { _ in nil }

        /// Whether the client has its own event loop, which never ends, so that its transfers delay no other calls.
        package var isForBulkTransfers = false

        package init(policy: HostPolicy) { self.policy = policy }
    }

    private static let loop = MultiThreadedEventLoopGroup(numberOfThreads: 1).next()

    package let policy: HostPolicy
    private let dispatcher: CallDispatcher
    private let lastID = Atomic<UInt64>(0)

    package init(_ configuration: Configuration) {
        self.policy = configuration.policy
        let loop = configuration.isForBulkTransfers ? MultiThreadedEventLoopGroup(numberOfThreads: 1).next() : Self.loop
        self.dispatcher = CallDispatcher(configuration, loop: loop)
    }

    /// Starts an HTTP call.
    ///
    /// `completion` is called exactly once, and never synchronously.
    @discardableResult
    package func send(
        _ request: OutboundRequest,
        streamingTo receiver: (any BodyReceiver)? = nil,
        completion: @escaping Completion
    ) -> OutboundCall {
        if let refusal = TrialRun.writeRefusal, TrialRun.isIsolated || !["GET", "HEAD"].contains(request.method) {
            self.execute { completion(.failure(OutboundError(.invalidRequest(refusal), origin: request.url.origin))) }
            return OutboundCall {}
        }
        let id = self.lastID.add(1, ordering: .relaxed).newValue
        let dispatcher = self.dispatcher
        dispatcher.loop.execute { dispatcher.start(id, request, receiver, completion: completion) }
        return OutboundCall { dispatcher.loop.execute { dispatcher.cancel(id) } }
    }

    /// Calls `body` on the event loop, and never synchronously.
    package func execute(_ body: @escaping @Sendable () -> Void) { self.dispatcher.loop.execute(body) }

    /// Calls `body` after a delay, so that the caller can back off without needing its own thread.
    package func schedule(afterMilliseconds delay: Int64, _ body: @escaping @Sendable () -> Void) -> OutboundCall {
        let task = self.dispatcher.loop.scheduleTask(in: .milliseconds(delay), body)
        return OutboundCall { task.cancel() }
    }
}

/// The consumer of the body of a successful response, which is then neither buffered nor limited by the client.
///
/// Isolation: the event loop of the client.
package protocol BodyReceiver: Sendable {
    func start(_ head: OutboundResponse)

    /// Consumes the next bytes, or returns false to complete the call without the rest of the body.
    func receive(_ bytes: UnsafeRawBufferPointer) -> Bool
}

/// A call or a timer that can be cancelled.
package struct OutboundCall: Sendable {
    fileprivate let action: @Sendable () -> Void

    /// Ends the call with `cancelled` and closes its connection, unless the call has already completed.
    package func cancel() { self.action() }
}
