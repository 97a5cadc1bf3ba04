import ClusterCore
private import Glibc
import NIOCore

extension NodeAddress {
    /// Whether the host is a name rather than an IP address.
    var isHostName: Bool { (try? SocketAddress(ipAddress: self.host, port: 0)) == nil }

    /// Returns the IP addresses of the host, or an empty array if it cannot be resolved.
    ///
    /// The call blocks. It returns only the preferred address family, because a node listens on only one address.
    func resolved() -> [NodeAddress] {
        var hints = unsafe addrinfo()
        unsafe hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        guard unsafe getaddrinfo(self.host, nil, &hints, &list) == 0 else { return [] }
        defer { unsafe freeaddrinfo(list) }
        var addresses: [NodeAddress] = []
        var next = unsafe list
        while let entry = unsafe next?.pointee, addresses.count < ClusterDirectory.nodesLimit {
            unsafe next = entry.ai_next
            var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
            let size = socklen_t(text.count)
            guard unsafe entry.ai_family == list?.pointee.ai_family,
                unsafe getnameinfo(entry.ai_addr, entry.ai_addrlen, &text, size, nil, 0, NI_NUMERICHOST) == 0
            else { continue }
            let bytes = text.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }
            addresses.append(NodeAddress(host: String(decoding: bytes, as: UTF8.self), port: self.port))
        }
        return addresses
    }
}
