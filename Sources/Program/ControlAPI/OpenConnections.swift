import HummingbirdCore
import Locks
import Logging
import NIOCore

/// The connections that an HTTP server has accepted.
///
/// They are tracked so that shutdown does not drop a connection before it has been served.
final class OpenConnections: Sendable {
    private struct State {
        var listener: (any Channel)?
        var open: [Int: any Channel] = [:]
        var lastKey = 0
        var isClosing = false
        var isAborted = false
    }

    private let state = Mutex(State())

    /// How long a newly accepted connection is given to send its request after shutdown starts.
    private static let requestTime = TimeAmount.milliseconds(250)

    var isClosing: Bool { self.state.withLock { $0.isClosing } }

    /// Records the listening channel.
    func listen(on channel: any Channel) {
        let isClosing = self.state.withLock { state in
            state.listener = channel
            return state.isClosing
        }
        if isClosing { self.close() }
    }

    fileprivate func add(_ channel: any Channel) {
        let (key, isAborted) = self.state.withLock { state in
            state.lastKey += 1
            state.open[state.lastKey] = channel
            return (state.lastKey, state.isAborted)
        }
        channel.closeFuture.whenComplete { _ in self.state.withLock { $0.open[key] = nil } }
        if isAborted { channel.close(promise: nil) }
    }

    /// Stops accepting connections, and closes each open connection once its pending request has been answered.
    func close() {
        let listener = self.state.withLock { state in
            state.isClosing = true
            return state.listener
        }
        guard let listener else { return }
        listener.close(promise: nil)
        listener.eventLoop.scheduleTask(in: Self.requestTime) {
            for channel in self.channels {
                channel.eventLoop.execute {
                    channel.pipeline.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
                }
            }
        }
    }

    /// Closes all connections, even if requests are in progress.
    func abort() {
        self.state.withLock { $0.isAborted = true }
        for channel in self.channels { channel.close(promise: nil) }
    }

    /// Waits until all connections have closed.
    func waitForEnd() async {
        // The close future never fails.
        while let channel = self.channels.first { try? await channel.closeFuture.get() }
    }

    private var channels: [any Channel] { self.state.withLock { Array($0.open.values) } }
}

/// A channel wrapper that serves every accepted connection, even if the server discards it.
///
/// During shutdown, the server discards connections that it has just accepted. Such a connection must still be read to
/// the end, or NIO terminates the process.
struct ServedChannel<Base: ServerChildChannel>: ServerChildChannel {
    private let base: Base
    private let connections: OpenConnections

    init(_ base: Base, in connections: OpenConnections) {
        self.base = base
        self.connections = connections
    }

    func setup(channel: any Channel, logger: Logger) -> EventLoopFuture<AcceptedConnection> {
        let (base, connections) = (self.base, self.connections)
        return base.setup(channel: channel, logger: logger).map { value in
            connections.add(channel)
            return AcceptedConnection(channel) { await base.handle(value: value, logger: logger) }
        }
    }

    func handle(value: AcceptedConnection, logger: Logger) async { await value.serve() }
}

/// A connection that is served exactly once: by the server, or on deinitialisation if the server never served it.
final class AcceptedConnection: ServerChildChannelValue {
    let channel: any Channel
    private let service: Mutex<(@Sendable () async -> Void)?>  // tidy:allow it is taken once

    init(_ channel: any Channel, service: @escaping @Sendable () async -> Void) {
        self.channel = channel
        self.service = Mutex(service)
    }

    deinit {
        guard let service = self.service.withLock({ $0.take() }) else { return }
        // The task is not awaited directly, but shutdown waits for its connection to close.
        Task { await service() }
    }

    func serve() async { await self.service.withLock { $0.take() }?() }
}
