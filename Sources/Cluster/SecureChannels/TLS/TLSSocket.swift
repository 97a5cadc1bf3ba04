package import Environment
internal import Locks
internal import NIOCore
package import Platform

// SAFETY: the channel's event loop stops using the connection before a ``TLSSocket`` takes it over.
/// The TLS state that a channel's handshake leaves for a ``TLSSocket``.
package struct TLSSession: @unchecked Sendable {
    let connection: TLSConnection
}

/// A connected stream socket with TLS and blocking calls.
///
/// One thread may read while another writes. A client must write before it waits for data, because its first write also
/// sends its last handshake message. The end of the connection is not authenticated, so the protocol needs its own end
/// marker.
package final class TLSSocket: Sendable {
    private struct State {
        let session: TLSSession

        /// The first error, after which OpenSSL must not be used.
        var failure: TLSError?
    }

    private let socket: StreamSocket

    /// The state that both threads use.
    ///
    /// The lock is never held during a blocking call.
    private let state: Mutex<State>

    /// The buffer for received ciphertext, which only the reading thread uses.
    private let received = Mutex(ByteBuffer())

    /// The number of bytes in one system call.
    ///
    /// With 64 KiB, the exchange benchmark loses a quarter of its throughput.
    private static let chunkBytes = 512 << 10

    package init(_ socket: StreamSocket, _ session: TLSSession) {
        self.socket = socket
        self.state = Mutex(State(session: session))
    }

    /// Performs the server's side of the handshake on an accepted socket.
    package static func accept(_ socket: StreamSocket, context: TLSContext) throws(EnvironmentError) -> TLSSocket {
        let connection: TLSConnection
        do { connection = try TLSConnection(context) } catch {
            throw EnvironmentError("accept \(socket.peer)", reason: .other(code: 0), detail: error.description)
        }
        let secured = TLSSocket(socket, TLSSession(connection: connection))
        while try secured.receive() {
            let isComplete = try secured.perform("accept") { tls throws(TLSError) in try tls.handshake() }
            try secured.send()
            if isComplete { return secured }
        }
        throw EnvironmentError("accept \(socket.peer)", reason: .other(code: 0), detail: "the connection has ended")
    }

    /// Sends `close_notify`, unless the connection has failed.
    package func shutDown() {
        try? self.perform("write to") { $0.shutDown() }
        try? self.send()
    }

    /// Waits for data, and returns the number of bytes read into `buffer`, or 0 at the end of the connection.
    package func read(into buffer: UnsafeMutableRawBufferPointer) throws(EnvironmentError) -> Int {
        while true {
            let count = try self.perform("read from") { tls throws(TLSError) in try unsafe tls.decrypt(into: buffer) }
            guard count == 0, unsafe !buffer.isEmpty else { return count ?? 0 }
            guard try self.receive() else { return 0 }
        }
    }

    /// Waits for more ciphertext, and returns false at the end of the connection.
    private func receive() throws(EnvironmentError) -> Bool {
        let ciphertext = try self.received.withLock { received throws(EnvironmentError) in
            var result = Result<Int, EnvironmentError>.success(0)
            received.clear(minimumCapacity: Self.chunkBytes)
            unsafe received.writeWithUnsafeMutableBytes(minimumWritableBytes: 1) { space in
                result = Result { () throws(EnvironmentError) in
                    try unsafe self.socket.read(into: space, then: UnsafeMutableRawBufferPointer(start: nil, count: 0))
                }
                return (try? result.get()) ?? 0
            }
            return try result.get() > 0 ? received : nil
        }
        guard let ciphertext else { return false }
        try self.perform("read from") { $0.receive(ciphertext) }
        return true
    }

    /// Writes all the given buffers in order.
    package func write(_ parts: [UnsafeRawBufferPointer]) throws(EnvironmentError) {
        var unsentCount = 0
        for index in unsafe parts.indices {
            var rest = unsafe parts[index]
            while unsafe !rest.isEmpty {
                let piece = unsafe UnsafeRawBufferPointer(rebasing: rest.prefix(Self.chunkBytes))
                unsafe rest = UnsafeRawBufferPointer(rebasing: rest[piece.count...])
                try self.perform("write to") { tls throws(TLSError) in try unsafe tls.encrypt(piece) }
                unsentCount += piece.count
                guard unsentCount >= Self.chunkBytes else { continue }
                try self.send()
                unsentCount = 0
            }
        }
        try self.send()
    }

    private func send() throws(EnvironmentError) {
        guard let ciphertext = try self.perform("write to", { $0.takeOutput() }) else { return }
        let result = unsafe ciphertext.withUnsafeReadableBytes { bytes in
            Result { () throws(EnvironmentError) in try unsafe self.socket.write([bytes]) }
        }
        try result.get()
    }

    private func perform<Value: Sendable>(
        _ action: StaticString,
        _ body: (TLSConnection) throws(TLSError) -> Value
    ) throws(EnvironmentError) -> Value {
        do throws(TLSError) {
            return try self.state.withLock { state throws(TLSError) in
                if let failure = state.failure { throw failure }
                do throws(TLSError) { return try body(state.session.connection) } catch {
                    state.failure = error
                    throw error
                }
            }
        } catch {
            let detail = PeerRefusal(error).description
            throw EnvironmentError("\(action) \(self.socket.peer)", reason: .other(code: 0), detail: detail)
        }
    }
}
