internal import CPlatform
package import Environment
internal import Glibc

/// A connected stream socket with blocking calls.
///
/// One thread may read while another writes.
package final class StreamSocket: Sendable {
    package let descriptor: CInt

    /// A human-readable name for the other end.
    package let peer: String
    let simulated: (any SimulatedSocket)?

    /// Takes ownership of a connected socket, which is closed when this object is released.
    package init(adopting descriptor: CInt, peer: String) {
        self.descriptor = descriptor
        self.peer = peer
        self.simulated = nil
        // Switch the socket to blocking mode.
        _ = fcntl(descriptor, F_SETFL, fcntl(descriptor, F_GETFL) & ~O_NONBLOCK)
    }

    package init(_ simulated: any SimulatedSocket, peer: String) {
        self.descriptor = -1
        self.peer = peer
        self.simulated = simulated
    }

    deinit { if let simulated { simulated.close() } else { Glibc.close(self.descriptor) } }

    package func read(
        into buffer: UnsafeMutableRawBufferPointer,
        then next: UnsafeMutableRawBufferPointer
    )
        throws(EnvironmentError) -> Int
    {
        if let simulated { return try unsafe simulated.read(into: buffer.isEmpty ? next : buffer) }
        var parts = unsafe [
            iovec(iov_base: buffer.baseAddress, iov_len: buffer.count),
            iovec(iov_base: next.baseAddress, iov_len: next.count),
        ]
        while true {
            let count = unsafe readv(self.descriptor, &parts, 2)
            if count >= 0 { return count }
            guard errno == EINTR else { throw .system("read from \(self.peer)", code: errno) }
        }
    }

    /// Writes all the given buffers in order.
    package func write(_ parts: [UnsafeRawBufferPointer]) throws(EnvironmentError) {
        if let simulated { return try simulated.write(unsafe parts.reduce(into: []) { unsafe $0 += $1 }) }
        var vectors = unsafe parts.map { part in
            unsafe iovec(iov_base: UnsafeMutableRawPointer(mutating: part.baseAddress), iov_len: part.count)
        }
        var first = 0
        while unsafe first < vectors.count {
            var written = try unsafe self.send(&vectors, from: first)
            while unsafe first < vectors.count, unsafe written >= vectors[first].iov_len {
                unsafe written -= vectors[first].iov_len
                first += 1
            }
            guard unsafe first < vectors.count, written > 0 else { continue }
            unsafe vectors[first].iov_base += written
            unsafe vectors[first].iov_len -= written
        }
    }

    private func send(_ vectors: inout [iovec], from first: Int) throws(EnvironmentError) -> Int {
        while true {
            let count = unsafe vectors.withUnsafeMutableBufferPointer { vectors in
                var message = unsafe msghdr()
                unsafe message.msg_iov = vectors.baseAddress.map { unsafe $0 + first }
                unsafe message.msg_iovlen = min(vectors.count - first, Self.partsLimit)
                return unsafe sendmsg(self.descriptor, &message, Int32(MSG_NOSIGNAL))
            }
            if count >= 0 { return count }
            guard errno == EINTR else { throw .system("write to \(self.peer)", code: errno) }
        }
    }

    /// The maximum number of buffers that the kernel accepts in one `sendmsg` call.
    private static let partsLimit = 1_024

    /// Returns the network throughput of a TCP connection in bytes per second.
    ///
    /// Returns nil if the rate is unknown or the sender is slower than the network. `descriptor` must be an open
    /// socket.
    package static func networkRate(of descriptor: CInt) -> Int64? {
        let rate = weir_network_rate(descriptor)
        return rate > 0 ? rate : nil
    }

    /// Sets the timeout for reads.
    ///
    /// With nil, reads wait indefinitely.
    package func setReadTimeout(_ milliseconds: Int64?) {
        if let simulated { return simulated.setReadTimeout(milliseconds) }
        let limit = milliseconds ?? 0
        var time = timeval(tv_sec: Int(limit / 1_000), tv_usec: Int(limit % 1_000) * 1_000)
        unsafe setsockopt(self.descriptor, SOL_SOCKET, SO_RCVTIMEO, &time, socklen_t(MemoryLayout<timeval>.size))
    }

    /// Shuts down the connection immediately in both directions.
    ///
    /// This may be called from any thread, and more than once.
    package func close() {
        if let simulated { return simulated.close() }
        shutdown(self.descriptor, Int32(SHUT_RDWR))
    }
}
