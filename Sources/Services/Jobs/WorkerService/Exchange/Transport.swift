internal import Environment
internal import EventLoops
internal import JobsCore
internal import Locks
internal import NIOCore
internal import Platform
internal import SecureChannels
internal import SimulationSwitch

/// The address on which the worker with a given index accepts connections from other workers.
package struct WorkerAddress: Hashable, Sendable {
    package let place: Int
    package let host: String
    package let port: Int

    package init(place: Int, host: String, port: Int) {
        self.place = place
        self.host = host
        self.port = port
    }
}

/// The network transport between the processes of a job.
///
/// Control message connections share one I/O thread. Data connections, which carry batches, have their own threads.
///
/// ## Order of calls
///
/// Call ``close()`` last, and not from the transport's own thread.
final class Transport: Sendable {
    /// What must be ended on a thread that continues.
    private struct Open {
        var channels: [ObjectIdentifier: any Channel] = [:]
    }

    private static let sharedGroup = ProcessLocal { Loops.makeGroup() }

    private let group: any EventLoopGroup
    private let sharesThread: Bool

    /// The resources on the shared thread, or nil once they have been closed.
    private let open = Mutex<Open?>(Open())
    private let security: NodeTLS?
    private let sockets = SocketThreads()

    /// Creates a transport with the TLS configuration of this process's node.
    ///
    /// If the configuration is nil, connections are not encrypted. The transports with `sharesThread` use the same I/O
    /// thread, because a process may have hundreds of them.
    init(_ security: NodeTLS? = nil, sharesThread: Bool = false) {
        (self.security, self.sharesThread) = (security, sharesThread)
        self.group = sharesThread ? Self.sharedGroup.value : Loops.makeGroup()
    }

    /// Records a channel that ``close()`` must close, and throws if that has already been called.
    private func track(_ channel: any Channel) throws {
        guard self.sharesThread else { return }
        let id = ObjectIdentifier(channel)
        guard self.open.withLock({ ($0?.channels[id] = channel) != nil }) else { throw ChannelError.ioOnClosedChannel }
        channel.closeFuture.whenComplete { _ in self.open.withLock { $0?.channels[id] = nil } }
    }

    /// The options of all connections.
    ///
    /// They make a connection fail if the remote machine disappears, even while the connection is idle. The timeout also
    /// applies to a suspended process once its buffers are full.
    private static let options = TCPOptions(
        silenceSeconds: 60 * FailureTimeouts.scale,
        keepsAlive: true,
        readBytes: 256 << 10
    )

    /// Sets up a control message connection.
    private func build(
        _ channel: any Channel,
        isServer: Bool,
        _ makeEnd: () -> any ChannelHandler
    ) -> EventLoopFuture<Void> {
        channel.eventLoop.makeCompletedFuture {
            try self.track(channel)
            if isServer {
                try self.security?.secureServer(channel)
            } else {
                try self.security?.secureClient(channel, expecting: nil)
            }
            try channel.pipeline.syncOperations.addHandler(makeEnd())
        }
    }

    /// Listens for control message connections, each with its own handler, and returns the port.
    ///
    /// If the port is 0, the system chooses one.
    func listen(
        on host: String,
        port: Int = 0,
        makeEnd: @escaping @Sendable () -> any ChannelHandler
    ) throws(EnvironmentError) -> Int {
        try self.listen(on: host, port: port) { self.build($0, isServer: true, makeEnd) }
    }

    private func listen(
        on host: String,
        port: Int,
        prepare: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>
    ) throws(EnvironmentError) -> Int {
        do {
            let channel = try Self.options.listen(on: host, port: port, loop: self.group.next(), prepare: prepare)
                .waitForResult()
            try self.track(channel)
            return channel.localAddress?.port ?? port
        } catch {
            throw EnvironmentError("listen on \(host):\(port)", reason: .other(code: 0), detail: "\(error)")
        }
    }

    /// Opens a control message connection, and calls `fail` if the connection cannot be established.
    func connect(
        to address: WorkerAddress,
        makeEnd: @escaping @Sendable () -> any ChannelHandler,
        fail: @escaping @Sendable (any Error) -> Void
    ) { self.connect(to: address, fail: fail) { self.build($0, isServer: false, makeEnd) } }

    private func connect(
        to address: WorkerAddress,
        fail: @escaping @Sendable (any Error) -> Void,
        prepare: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>
    ) {
        Self.options.connect(to: address.host, port: address.port, on: self.group.next(), prepare: prepare).whenFailure(
            fail
        )
    }

    // MARK: Batches

    /// Listens for data connections, and returns the port that the system chose.
    ///
    /// `makeEnd` creates the handler of each connection.
    func listen(
        on host: String,
        makeEnd: @escaping @Sendable () -> any ConnectionEnd
    ) throws(EnvironmentError) -> Int {
        try self.listen(on: host, port: 0) { self.build($0, isServer: true, makeEnd, fail: { _ in }) }
    }

    /// Opens a data connection, and calls `fail` if the connection cannot be established.
    func connect(
        to address: WorkerAddress,
        makeEnd: @escaping @Sendable () -> any ConnectionEnd,
        fail: @escaping @Sendable (any Error) -> Void
    ) { self.connect(to: address, fail: fail) { self.build($0, isServer: false, makeEnd, fail: fail) } }

    /// Sets up a data connection.
    ///
    /// The NIO channel only connects and performs the TLS handshake. Threads then use the socket directly, which is
    /// faster.
    private func build(
        _ channel: any Channel,
        isServer: Bool,
        _ makeEnd: @escaping @Sendable () -> any ConnectionEnd,
        fail: @escaping @Sendable (any Error) -> Void
    ) -> EventLoopFuture<Void> {
        channel.eventLoop.makeCompletedFuture {
            let session = try self.security?.authenticate(channel, isServer: isServer)
            let handler = SocketHandOver(waitsForHandshake: session != nil) { [sockets] result in
                switch result {
                case .success(let socket):
                    sockets.add(socket, session, isServer: isServer, makeEnd: makeEnd, fail: fail)
                case .failure(let error): fail(error)
                }
            }
            try channel.pipeline.syncOperations.addHandler(handler)
        }
    }

    /// Calls `body` periodically on the transport's thread.
    func every(milliseconds: Int64, _ body: @escaping @Sendable () -> Void) {
        let period = TimeAmount.milliseconds(milliseconds)
        guard self.sharesThread else {
            self.group.next().scheduleRepeatedTask(initialDelay: period, delay: period) { _ in body() }
            return
        }
        // All transports of the thread use the same deadlines, so that the thread and its peers wake only once.
        let elapsed: Int64 = Int64(SystemMonotonicClock().nanoseconds) % period.nanoseconds
        self.group.next().scheduleTask(in: period - .nanoseconds(elapsed)) {
            guard self.open.withLock({ $0 != nil }) else { return }
            body()
            self.every(milliseconds: milliseconds, body)
        }
    }

    /// Calls `body` on the transport's thread after a delay, unless the transport is closed first.
    func after(milliseconds: Int64, _ body: @escaping @Sendable () -> Void) {
        self.group.next().scheduleTask(in: .milliseconds(milliseconds), body)
    }

    /// Closes all connections and stops the threads.
    func close() {
        self.sockets.close()
        guard self.sharesThread else { return self.group.shutDownAndWait() }
        guard let open = self.open.withLock({ $0.take() }) else { return }
        for channel in open.channels.values { channel.close(promise: nil) }
        // No callback may follow, as if the thread had ended.
        let end = Wakeup()
        self.group.next().execute { end.signal() }
        end.wait()
    }
}
