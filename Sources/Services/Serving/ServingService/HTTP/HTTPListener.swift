internal import Engine
internal import Glibc
internal import Locks
internal import NIOCore
internal import NIOHTTP1
internal import NIOPosix
internal import SecureChannels

/// The listening sockets for one port, and their connections.
///
/// A listener outlives its service instance, so that requests can wait while the program is being replaced.
///
/// Isolation: any thread.
final class HTTPListener: Sendable {
    enum BindError: Error {
        case inUse
        case other(String)
    }

    private struct State {
        var instance: ServiceInstance?
        var limits: ServiceDefinition.Limits
        var tls: TLSContext?
        var cors: CORSPolicy?
        var sockets: [any Channel] = []
        var connections: [ObjectIdentifier: any Channel] = [:]

        /// The batch of pending tasks for each event loop.
        var batches: [ObjectIdentifier: TaskBatch] = [:]

        /// The callbacks that retry waiting requests.
        ///
        /// There is at most one per connection.
        var parked: [@Sendable () -> Void] = []
        var isClosed = false
    }

    let host: String
    private let state: Mutex<State>
    private let bufferedBytes = Atomic(0)

    /// The maximum number of bytes that all connections together may buffer for large request bodies and responses.
    private static let bufferLimit = 256 << 20

    init(host: String, limits: ServiceDefinition.Limits) {
        self.host = host
        self.state = Mutex(State(limits: limits))
    }

    /// The bound ports, in the order in which they were bound.
    var ports: [Int] { self.state.withLock { $0.sockets }.compactMap { $0.localAddress?.port } }
    var instance: ServiceInstance? { self.state.withLock { $0.instance } }

    /// Routes new and waiting requests to `instance`.
    ///
    /// If `instance` is nil, requests wait.
    func serve(_ instance: ServiceInstance?, tls: TLSContext? = nil) {
        self.state.withLock { state in
            state.instance = instance
            if let instance {
                (state.limits, state.cors, state.tls) = (instance.definition.limits, instance.definition.cors, tls)
            }
        }
        self.retryParked()
    }

    func retryParked() { for retry in self.state.withLock({ exchange(&$0.parked, with: []) }) { retry() } }

    /// Binds the given port, blocking until the operation completes.
    func bind(port: Int) throws(BindError) {
        let bootstrap = ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .serverChannelOption(.backlog, value: 4_096)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelOption(.maxMessagesPerRead, value: 64)
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelOption(.allowRemoteHalfClosure, value: true)
            .childChannelInitializer { channel in channel.eventLoop.makeCompletedFuture { try self.accept(channel) } }
        do {
            let socket = try bootstrap.bind(host: self.host, port: port).wait()
            self.state.withLock { $0.sockets.append(socket) }
        } catch let error as IOError {
            throw error.errnoCode == EADDRINUSE ? .inUse : .other(unsafe String(cString: strerror(error.errnoCode)))
        } catch {
            throw .other("the host name cannot be resolved")
        }
    }

    private func accept(_ channel: any Channel) throws {
        let id = ObjectIdentifier(channel)
        let (limits, tls, batch, isAdmitted) = self.state.withLock { state in
            let isAdmitted = !state.isClosed && state.connections.count < state.limits.connections
            if isAdmitted { state.connections[id] = channel }
            let batch = state.batches[ObjectIdentifier(channel.eventLoop)] ?? TaskBatch(on: channel.eventLoop)
            state.batches[ObjectIdentifier(channel.eventLoop)] = batch
            return (state.limits, state.tls, batch, isAdmitted)
        }
        channel.closeFuture.whenComplete { _ in self.state.withLock { $0.connections[id] = nil } }
        try tls?.secureServer(channel)
        let socket = try channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
            $0
        }
        let connection = HTTPConnection(
            channel,
            of: self,
            batch: batch,
            limits: limits,
            descriptor: tls == nil ? socket : nil,
            isAdmitted: isAdmitted
        )
        try channel.pipeline.syncOperations.addHandlers(SimpleRequestDecoder(connection, limits: limits), connection)
    }

    /// Starts a request, rejects it, or queues it for the next version of the service.
    ///
    /// Call this method on the request's event loop.
    func dispatch(_ exchange: HTTPExchange, body: [UInt8]) {
        let (instance, admission) = self.state.withLock { state -> (ServiceInstance?, ServiceInstance.Admission?) in
            guard !state.isClosed else { return (nil, nil) }
            let admission = state.instance?.admit(fromJob: nil) ?? .draining
            if admission == .draining {
                state.parked.append { exchange.connection.loop.execute { self.dispatch(exchange, body: body) } }
            }
            return (state.instance, admission)
        }
        switch admission {
        case .admitted: instance.map { exchange.start(on: $0, body: body) }
        case .draining: break
        case .overloaded:
            self.noteRefusal(status: 503)
            exchange.send(.error(503, "the service has reached its limit of concurrent requests; try again later"))
        case nil: exchange.send(.error(503, "the service has stopped"))
        }
    }

    func noteRefusal(status: Int) { self.instance?.noteRefusal(status: status) }

    /// Adds the CORS headers to an error that has not passed through the `cors` middleware.
    func addCORSHeaders(to response: inout OutgoingResponse, for head: HTTPRequestHead?) {
        guard response.status >= 400, let cors = self.state.withLock({ $0.cors }) else { return }
        let given = response.headers
        guard !given.contains(where: { $0.name.lowercased() == "access-control-allow-origin" }) else { return }
        response.headers += cors.headers(for: head?.headers.first(name: "origin")).filter { header in
            !given.contains { $0 == header }
        }
    }

    func reserve(bytes: Int) -> Bool {
        guard self.bufferedBytes.add(bytes, ordering: .relaxed).newValue > Self.bufferLimit else { return true }
        self.release(bytes: bytes)
        return false
    }

    func release(bytes: Int) { self.bufferedBytes.subtract(bytes, ordering: .relaxed) }

    /// Closes the listener and blocks until its ports are free.
    ///
    /// Waiting requests receive 503, and all connections are closed.
    func close() {
        let (sockets, connections) = self.state.withLock { state in
            (state.isClosed, state.instance) = (true, nil)
            return (exchange(&state.sockets, with: []), state.connections.values)
        }
        for socket in sockets { try? socket.close().wait() }
        self.retryParked()
        // Before a connection closes, its event loop writes any responses that are already queued.
        for connection in connections { connection.close(promise: nil) }
    }
}
