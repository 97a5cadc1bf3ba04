internal import Environment
internal import Locks
internal import Platform
internal import SecureChannels

/// A connection that uses a socket directly, with one thread for reading and one for writing.
final class SocketConnection: ExchangeConnection, ByteSource {
    private let socket: StreamSocket
    private let tls: TLSSocket?

    /// The writing thread.
    ///
    /// It starts on the first send, so that no writing thread is spent on an unauthenticated peer.
    private let writer = Mutex<WorkThread?>(nil)
    private let gauge = Mutex(LinkGauge())
    private let clock = SystemMonotonicClock()

    /// Creates a connection, which is encrypted unless `session` is nil.
    init(_ socket: StreamSocket, _ session: TLSSession?) {
        self.socket = socket
        self.tls = session.map { TLSSocket(socket, $0) }
    }

    /// Closes the socket, because the writing thread may be blocked on it.
    deinit { self.socket.close() }

    var peer: String { self.socket.peer }

    var linkCost: Double? {
        self.gauge.withLock { $0.cost(at: self.clock.now) { StreamSocket.networkRate(of: self.socket.descriptor) } }
    }

    func schedule(_ work: @escaping @Sendable () -> Void) {
        do {
            try self.writer.withLock { writer throws(EnvironmentError) in
                if writer == nil {
                    writer = try WorkThread(name: "weir-send")
                    self.socket.setReadTimeout(nil)
                }
                writer?.post(work)
            }
        } catch {
            // The reading thread will detect that the socket is closed.
            self.socket.close()
        }
    }

    func write(_ parts: [UnsafeRawBufferPointer]) {
        do {
            if let tls { try unsafe tls.write(parts) } else { try unsafe self.socket.write(parts) }
        } catch {
            self.socket.close()
        }
    }

    func read(
        into buffer: UnsafeMutableRawBufferPointer,
        then next: UnsafeMutableRawBufferPointer
    )
        throws(EnvironmentError) -> Int
    {
        guard let tls else { return try unsafe self.socket.read(into: buffer, then: next) }
        return try unsafe tls.read(into: buffer.isEmpty ? next : buffer)
    }

    func close() { self.socket.close() }
}

/// The set of direct socket connections, each with its own reading thread.
///
/// Isolation: any thread. ``close()`` must not be called from one of the reading threads.
final class SocketThreads: Sendable {
    private final class Reader: Sendable {
        let number: Int
        let socket: StreamSocket
        let thread = Mutex<PinnedThreads?>(nil)

        init(_ socket: StreamSocket, number: Int) {
            self.number = number
            self.socket = socket
        }
    }

    private struct State {
        var open: [Int: Reader] = [:]
        var isClosed = false
    }

    private let state = Mutex(State())
    private let readerCount = Atomic(0)

    /// The maximum number of connections.
    ///
    /// Each takes two threads, whichever side opened it.
    private static let limit = 4_096

    /// The read timeout for an incoming connection, which applies until this side has sent its first frame.
    ///
    /// It prevents an unauthenticated peer from occupying a thread.
    private static let firstMilliseconds: Int64 = 10_000

    /// Starts the threads of a connection, or closes it if the limit has been reached.
    ///
    /// - Parameters:
    ///   - socket: The socket of the connection.
    ///   - session: The result of the TLS handshake, or nil if the connection is not encrypted.
    ///   - isServer: Whether the peer opened the connection, and must therefore send first.
    ///   - makeEnd: Creates the handler of the connection.
    ///   - fail: Called if the connection cannot be served.
    func add(
        _ socket: StreamSocket,
        _ session: TLSSession?,
        isServer: Bool,
        makeEnd: @escaping @Sendable () -> any ConnectionEnd,
        fail: @escaping @Sendable (any Error) -> Void
    ) {
        let reader = Reader(socket, number: self.readerCount.wrappingAdd(1, ordering: .relaxed).newValue)
        let isTaken = self.state.withLock { state in
            guard !state.isClosed, state.open.count < Self.limit else { return false }
            state.open[reader.number] = reader
            return true
        }
        guard isTaken else {
            socket.close()
            let detail = "the limit of \(Self.limit) connections has been reached, or the job is ending"
            return fail(EnvironmentError("accept a connection", reason: .other(code: 0), detail: detail))
        }
        if isServer { socket.setReadTimeout(Self.firstMilliseconds) }
        do {
            try reader.thread.withLock { thread throws(EnvironmentError) in
                thread = try PinnedThreads(count: 1, name: "weir-receive", isPinned: false) { _ in
                    let connection = SocketConnection(socket, session)
                    let frames = ConnectionReader(connection, makeEnd())
                    frames.takeAll(from: connection)
                    frames.lose(nil)
                    self.remove(reader)
                }
            }
        } catch {
            self.remove(reader)
            fail(error)
        }
    }

    private func remove(_ reader: Reader) {
        reader.socket.close()
        self.state.withLock { $0.open[reader.number] = nil }
    }

    /// Closes all connections and waits for their threads.
    func close() {
        let open = self.state.withLock { state in
            state.isClosed = true
            return state.open.values.map { $0 }
        }
        for reader in open { reader.socket.close() }
        for reader in open { reader.thread.withLock { $0 = nil } }
    }
}
