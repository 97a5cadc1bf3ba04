package import Environment
private import Glibc

/// A listening TCP socket whose connections use blocking calls.
package final class SocketListener: Sendable {
    package let descriptor: CInt

    /// Takes ownership of a socket, which is closed when this object is released.
    package init(adopting descriptor: CInt) {
        self.descriptor = descriptor
        _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
        _ = fcntl(descriptor, F_SETFL, fcntl(descriptor, F_GETFL) | O_NONBLOCK)
    }

    deinit { Glibc.close(self.descriptor) }

    /// Listens on the first address of `host`, and on any free port if `port` is 0.
    package static func bind(host: String, port: Int) throws(EnvironmentError) -> SocketListener {
        let attempt = "listen on \(host):\(port)"
        var hints = unsafe addrinfo()
        unsafe hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        guard unsafe getaddrinfo(host, String(port), &hints, &list) == 0, let first = unsafe list else {
            throw EnvironmentError(attempt, reason: .notFound, detail: "the host name cannot be resolved")
        }
        defer { unsafe freeaddrinfo(first) }
        let descriptor = unsafe socket(first.pointee.ai_family, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { throw .last(attempt) }
        let listener = SocketListener(adopting: descriptor)
        Self.set(descriptor, SOL_SOCKET, SO_REUSEADDR, 1)
        guard unsafe Glibc.bind(descriptor, first.pointee.ai_addr, first.pointee.ai_addrlen) == 0,
            listen(descriptor, SOMAXCONN) == 0
        else {
            let code = errno
            withExtendedLifetime(listener) {}
            throw .system(attempt, code: code)
        }
        return listener
    }

    /// The numeric address on which the socket listens.
    package var address: (host: String, port: Int) { Self.address(of: self.descriptor, isPeer: false) }

    /// Returns the next connection, or nil if none has arrived in time.
    ///
    /// Its writes are not delayed, and it fails about two minutes after an idle peer has become unreachable.
    package func accept(waitingMilliseconds: Int32) throws(EnvironmentError) -> StreamSocket? {
        var entry = pollfd(fd: self.descriptor, events: Int16(POLLIN), revents: 0)
        guard unsafe poll(&entry, 1, waitingMilliseconds) > 0 else { return nil }
        let descriptor = Glibc.accept(self.descriptor, nil, nil)
        guard descriptor >= 0 else {
            if errno == EAGAIN || errno == EINTR || errno == ECONNABORTED { return nil }
            throw .last("accept a connection")
        }
        _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
        Self.set(descriptor, SOL_SOCKET, SO_KEEPALIVE, 1)
        let options: [(CInt, CInt)] = [(TCP_NODELAY, 1), (TCP_KEEPIDLE, 60), (TCP_KEEPINTVL, 10), (TCP_KEEPCNT, 6)]
        for (option, value) in options { Self.set(descriptor, Int32(IPPROTO_TCP), option, value) }
        let peer = Self.address(of: descriptor, isPeer: true)
        return StreamSocket(adopting: descriptor, peer: "\(peer.host):\(peer.port)")
    }

    private static func set(_ descriptor: CInt, _ level: CInt, _ option: CInt, _ value: CInt) {
        var value = value
        _ = unsafe setsockopt(descriptor, level, option, &value, socklen_t(MemoryLayout<CInt>.size))
    }

    static func address(of descriptor: CInt, isPeer: Bool) -> (host: String, port: Int) {
        var count = socklen_t(MemoryLayout<sockaddr_storage>.size)
        var storage = [sockaddr](repeating: sockaddr(), count: Int(count) / MemoryLayout<sockaddr>.size)
        _ = unsafe isPeer ? getpeername(descriptor, &storage, &count) : getsockname(descriptor, &storage, &count)
        var (host, port) = ([CChar](repeating: 0, count: 64), [CChar](repeating: 0, count: 8))
        _ = unsafe getnameinfo(storage, count, &host, 64, &port, 8, NI_NUMERICHOST | NI_NUMERICSERV)
        func text(_ bytes: [CChar]) -> String {
            String(decoding: bytes.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
        }
        return (text(host), Int(text(port)) ?? 0)
    }
}

extension StreamSocket {
    /// Connects to a TCP port of this machine.
    package static func connect(loopbackPort port: UInt16) throws(EnvironmentError) -> StreamSocket {
        let (peer, descriptor) = (
            "127.0.0.1:\(port)", socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        )
        guard descriptor >= 0 else { throw .last("connect to \(peer)") }
        let connection = StreamSocket(adopting: descriptor, peer: peer)
        var address = sockaddr_in()
        (address.sin_family, address.sin_port) = (sa_family_t(AF_INET), port.bigEndian)
        address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        var generic = unsafe unsafeBitCast(address, to: sockaddr.self)
        guard unsafe Glibc.connect(descriptor, &generic, socklen_t(MemoryLayout<sockaddr>.size)) == 0 else {
            throw .last("connect to \(peer)")
        }
        return connection
    }

    /// Whether the peer has ended the connection, even if some of its data is still unread.
    package var hasPeerClosed: Bool {
        // Glibc does not export POLLRDHUP.
        var entry = pollfd(fd: self.descriptor, events: 0x2000, revents: 0)
        return unsafe poll(&entry, 1, 0) > 0
    }

    /// Wakes a blocked read, which returns 0, and leaves the socket writable.
    package func stopReading() { shutdown(self.descriptor, Int32(SHUT_RD)) }

    /// Waits for data, and returns the number of bytes read, or 0 if the connection has ended or failed.
    package func receive(into buffer: UnsafeMutableRawBufferPointer) -> Int {
        if let simulated { return (try? unsafe simulated.read(into: buffer)) ?? 0 }
        while true {
            let count = unsafe recv(self.descriptor, buffer.baseAddress, buffer.count, 0)
            if count >= 0 || errno != EINTR { return max(count, 0) }
        }
    }

    /// Writes all the bytes without allocating, and returns false if the connection has failed.
    package func send(all bytes: UnsafeRawBufferPointer) -> Bool {
        if let simulated { return (try? simulated.write(unsafe Array(bytes))) != nil }
        var offset = 0
        while offset < bytes.count, let start = bytes.baseAddress {
            let count = unsafe Glibc.send(self.descriptor, start + offset, bytes.count - offset, Int32(MSG_NOSIGNAL))
            guard count >= 0 || errno == EINTR else { return false }
            offset += max(count, 0)
        }
        return true
    }
}
