private import Glibc
internal import PathCalls

/// The lookup of the user who owns the client's end of a TCP connection within this machine.
///
/// The kernel reports user 0 for a socket that its process has closed, so only a socket with an inode has an owner.
enum SocketOwner {
    private struct Endpoint {
        let address: [UInt8]
        let port: UInt16

        init?(_ endpoint: LocalUsers.Endpoint) {
            var bytes = [UInt8](repeating: 0, count: 16)
            let isShort = unsafe inet_pton(AF_INET, endpoint.host, &bytes) == 1
            guard unsafe isShort || inet_pton(AF_INET6, endpoint.host, &bytes) == 1 else { return nil }
            (self.address, self.port) = (isShort ? Array(bytes.prefix(4)) : bytes, UInt16(clamping: endpoint.port))
        }

        var portBytes: [UInt8] { SocketOwner.bytes(self.port.bigEndian) }
        var paddedAddress: [UInt8] { self.address + [UInt8](repeating: 0, count: 16 - self.address.count) }

        /// The endpoint as `/proc/net/tcp` writes it, or as `tcp6` does, which maps IPv4 addresses.
        func text(isLong: Bool) -> String {
            let prefix: [UInt8] = isLong && self.address.count == 4 ? [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 255, 255] : []
            let bytes = prefix + self.address
            let words = stride(from: 0, to: bytes.count, by: 4).map { Self.digits(SocketOwner.word(bytes, at: $0)) }
            return words.joined() + ":" + Self.digits(UInt32(self.port)).suffix(4)
        }

        private static func digits(_ word: UInt32) -> String {
            String(String(1 << 32 | UInt64(word), radix: 16, uppercase: true).dropFirst())
        }
    }

    /// The request `SOCK_DIAG_BY_FAMILY` of sock_diag(7), and the places of fields in its reply.
    private static let messageType: UInt16 = 20
    private static let portsOffset = 20
    private static let userOffset = 80
    private static let inodeOffset = 84

    /// The maximum size of a table of sockets that is searched, which holds about 400,000.
    private static let tableBytesLimit = 64 << 20

    /// Returns nil if the client is on another machine or has closed its socket.
    static func user(of client: LocalUsers.Endpoint, connectedTo server: LocalUsers.Endpoint) -> UInt32? {
        guard let client = Endpoint(client), let server = Endpoint(server) else { return nil }
        // Some kernels and sandboxes lack the direct query.
        let found = self.query(client, server) ?? self.search(client, server, isLong: false)
        return (found ?? self.search(client, server, isLong: true)).flatMap { $0.hasInode ? $0.user : nil }
    }

    private static func query(_ client: Endpoint, _ server: Endpoint) -> (user: UInt32, hasInode: Bool)? {
        let netlinkSocketDiagnostics: Int32 = 4
        let descriptor = socket(
            AF_NETLINK,
            Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue),
            netlinkSocketDiagnostics
        )
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        let (family, ports) = (client.address.count == 4 ? AF_INET : AF_INET6, client.portBytes + server.portBytes)
        let parts: [[UInt8]] = [
            self.bytes(UInt32(72)), self.bytes(self.messageType), self.bytes(UInt16(1)), self.bytes(UInt64(0)),
            [UInt8(family), UInt8(IPPROTO_TCP), 0, 0], self.bytes(UInt32.max),
            ports, client.paddedAddress, server.paddedAddress, self.bytes(UInt32(0)), self.bytes(UInt64.max),
        ]
        let request = Array(parts.joined())
        var reply = [UInt8](repeating: 0, count: 1_024)
        guard unsafe send(descriptor, request, request.count, 0) == request.count,
            unsafe recv(descriptor, &reply, 1_024, Int32(MSG_DONTWAIT)) >= self.inodeOffset + 4,
            reply[4...].starts(with: self.bytes(self.messageType)),
            // Without such a connection, the kernel returns a listener on the client's port.
            reply[self.portsOffset...].starts(with: ports)
        else { return nil }
        return (self.word(reply, at: self.userOffset), self.word(reply, at: self.inodeOffset) != 0)
    }

    private static func search(_ client: Endpoint, _ server: Endpoint, isLong: Bool) -> (user: UInt32, hasInode: Bool)?
    {
        let descriptor = PathCalls.open(isLong ? "/proc/net/tcp6" : "/proc/net/tcp", O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        let (chunkBytes, wanted) = (1 << 16, [client.text(isLong: isLong), server.text(isLong: isLong)])
        var (chunk, rest, total) = ([UInt8](repeating: 0, count: chunkBytes), [UInt8](), 0)
        while total < self.tableBytesLimit, case let count = unsafe read(descriptor, &chunk, chunkBytes), count > 0 {
            total += count
            var lines = (rest + chunk[..<count]).split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
            rest = Array(lines.removeLast())
            for line in lines {
                let fields = line.split(separator: UInt8(ascii: " ")).map { String(decoding: $0, as: UTF8.self) }
                guard fields.count > 9, Array(fields[1...2]) == wanted, let user = UInt32(fields[7]) else { continue }
                return (user, fields[9] != "0")
            }
        }
        return nil
    }

    private static func bytes(_ number: some FixedWidthInteger) -> [UInt8] {
        (0..<number.bitWidth / 8).map { UInt8(truncatingIfNeeded: number.littleEndian >> (8 * $0)) }
    }

    private static func word(_ bytes: [UInt8], at offset: Int) -> UInt32 {
        UInt32(littleEndian: bytes[offset..<offset + 4].reversed().reduce(0) { $0 << 8 | UInt32($1) })
    }
}
