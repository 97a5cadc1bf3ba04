package import Environment
private import Glibc
internal import PathCalls

/// A Unix socket on which a process serves its child processes.
///
/// The socket's abstract name is derived from the parent's process ID, so a child needs no argument to find it. The
/// parent accepts only processes of the same user, and the child checks that it has reached its parent.
package final class ParentSocket: Sendable {
    /// The `SO_PEERCRED` option (see socket(7)), which the Glibc module does not export on every architecture.
    private static let peerCredentials: Int32 = 17

    private let descriptor: Int32
    private let simulated: (any SimulatedListener)?

    package init(service: String) throws(EnvironmentError) {
        self.simulated = OperatingSystem.simulated?.listenForChildren(service: service)
        guard self.simulated == nil else {
            self.descriptor = -1
            return
        }
        let descriptor = try unsafe Self.open(service, of: getpid()) { descriptor, address, length in
            unsafe bind(descriptor, address, length) == 0 && listen(descriptor, SOMAXCONN) == 0
        }
        self.descriptor = descriptor
    }

    deinit { if let simulated { simulated.close() } else { Glibc.close(self.descriptor) } }

    /// Waits for a connection, and returns nil after ``close()``.
    package func accept() -> StreamSocket? {
        if let simulated { return simulated.accept().map { StreamSocket($0, peer: "a worker process") } }
        while true {
            let descriptor = Glibc.accept(self.descriptor, nil, nil)
            guard descriptor >= 0 else {
                guard errno != EINVAL else { return nil }
                // The process may have temporarily run out of descriptors.
                usleep(10_000)
                continue
            }
            _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
            let socket = StreamSocket(adopting: descriptor, peer: "a worker process")
            if Self.peer(of: descriptor)?.user == geteuid() { return socket }
        }
    }

    package func close() {
        if let simulated { return simulated.close() }
        shutdown(self.descriptor, Int32(SHUT_RDWR))
    }

    /// Connects this process to its parent's socket for the given service.
    package static func connect(service: String) throws(EnvironmentError) -> StreamSocket {
        if let system = OperatingSystem.simulated {
            return StreamSocket(try system.connectToParent(service: service), peer: "the parent process")
        }
        let parent = getppid()
        let descriptor = try unsafe self.open(service, of: parent) { descriptor, address, length in
            unsafe Glibc.connect(descriptor, address, length) == 0
        }
        let socket = StreamSocket(adopting: descriptor, peer: "the parent process")
        guard self.peer(of: descriptor)?.process == parent else {
            throw .system("connect to the parent process", code: EACCES)
        }
        return socket
    }

    private static func open(
        _ service: String,
        of process: pid_t,
        _ attach: (Int32, UnsafePointer<sockaddr>, socklen_t) -> Bool
    ) throws(EnvironmentError) -> Int32 {
        // Processes in different containers on one network may have the same process ID.
        var namespace = stat()
        _ = PathCalls.status("/proc/self/ns/pid", &namespace, followsLinks: true)
        let name = [0] + Array("weir-\(service)-\(namespace.st_ino)-\(process)".utf8)
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        unsafe withUnsafeMutableBytes(of: &address.sun_path) { unsafe $0.copyBytes(from: name) }
        let length = socklen_t(MemoryLayout<sa_family_t>.size + name.count)
        let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { throw .last("create a socket") }
        let isAttached = unsafe withUnsafePointer(to: address) { pointer in
            unsafe attach(descriptor, UnsafeRawPointer(pointer).assumingMemoryBound(to: sockaddr.self), length)
        }
        guard isAttached else {
            let error = EnvironmentError.last("use the \(service) socket of process \(process)")
            Glibc.close(descriptor)
            throw error
        }
        return descriptor
    }

    private static func peer(of descriptor: Int32) -> (process: pid_t, user: uid_t)? {
        var words = [UInt32](repeating: 0, count: 3)
        var length = socklen_t(words.count * MemoryLayout<UInt32>.size)
        guard unsafe getsockopt(descriptor, SOL_SOCKET, self.peerCredentials, &words, &length) == 0 else { return nil }
        return (pid_t(bitPattern: words[0]), words[1])
    }
}
