package import HTTPCore
internal import NIOCore
internal import NIOPosix
internal import Synchronization

/// An asynchronous HTTP/1.1 client with keep-alive connections.
///
/// All clients of a process share one event loop, which starts when a client is first used.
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

        package init(policy: HostPolicy) { self.policy = policy }
    }

    private static let loop = MultiThreadedEventLoopGroup(numberOfThreads: 1).next()

    package let policy: HostPolicy
    private let dispatcher: CallDispatcher
    private let lastID = Atomic<UInt64>(0)

    package init(_ configuration: Configuration) {
        self.policy = configuration.policy
        self.dispatcher = CallDispatcher(configuration, loop: Self.loop)
    }

    /// Starts an HTTP call.
    ///
    /// `completion` is called exactly once, and never synchronously.
    @discardableResult
    package func send(_ request: OutboundRequest, completion: @escaping Completion) -> OutboundCall {
        let id = self.lastID.add(1, ordering: .relaxed).newValue
        let dispatcher = self.dispatcher
        Self.loop.execute { dispatcher.start(id, request, completion: completion) }
        return OutboundCall { Self.loop.execute { dispatcher.cancel(id) } }
    }

    /// Calls `body` after a delay, so that the caller can back off without needing its own thread.
    package func schedule(afterMilliseconds delay: Int64, _ body: @escaping @Sendable () -> Void) -> OutboundCall {
        let task = Self.loop.scheduleTask(in: .milliseconds(delay), body)
        return OutboundCall { task.cancel() }
    }
}

/// A call or a timer that can be cancelled.
package struct OutboundCall: Sendable {
    fileprivate let action: @Sendable () -> Void

    /// Ends the call with `cancelled` and closes its connection, unless the call has already completed.
    package func cancel() { self.action() }
}
