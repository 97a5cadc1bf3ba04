private import Glibc

/// The users of this machine whom a server without tokens serves: its own user, root, and the members of a group.
package struct LocalUsers: Sendable, Codable {
    /// One end of a TCP connection, with a numeric address.
    package typealias Endpoint = (host: String, port: Int)

    private let group: String?

    /// The maximum size of an entry in the databases of users and groups.
    private static let entryBytes = 1 << 18
    private static let groupLimit = 4_096

    /// Returns nil if the machine has no such group.
    package init?(group: String?) {
        if let group, Self.number(ofGroup: group) == nil { return nil }
        self.group = group
    }

    /// Returns the reason for refusing the client of a connection, or nil if it is served.
    package func refusal(of client: Endpoint, at server: Endpoint) -> String? {
        guard OperatingSystem.simulated == nil else { return nil }
        let rule = "without tokens, this node serves only its own user, root and "
        guard let user = SocketOwner.user(of: client, connectedTo: server) else {
            return rule + "a group, but the client is not a process of this machine; start the node with --http-tokens"
        }
        guard user != 0, user != geteuid() else { return nil }
        let account = Self.account(of: user)
        let name = account?.name ?? String(user)
        guard let group else {
            return rule + "the group that --client-group names; start it with that option, and run "
                + "'sudo usermod -aG GROUP \(name)'"
        }
        if let number = Self.number(ofGroup: group), account?.groups.contains(number) == true { return nil }
        return rule + "the group \(group); to add this user, run 'sudo usermod -aG \(group) \(name)'"
    }

    /// Returns the reason for refusing the client of an accepted socket, or nil if it is served.
    package func refusal(of socket: StreamSocket) -> String? {
        self.refusal(
            of: SocketListener.address(of: socket.descriptor, isPeer: true),
            at: SocketListener.address(of: socket.descriptor, isPeer: false)
        )
    }

    private static func number(ofGroup name: String) -> gid_t? {
        let buffer = UnsafeMutablePointer<CChar>.allocate(capacity: self.entryBytes)
        defer { unsafe buffer.deallocate() }
        var entry = unsafe Glibc.group()
        var found: UnsafeMutablePointer<Glibc.group>?
        guard unsafe getgrnam_r(name, &entry, buffer, self.entryBytes, &found) == 0, unsafe found != nil else {
            return nil
        }
        return unsafe entry.gr_gid
    }

    /// Reads the databases instead of the client's process, so that a new member need not log in again.
    private static func account(of user: uid_t) -> (name: String, groups: [gid_t])? {
        let buffer = UnsafeMutablePointer<CChar>.allocate(capacity: self.entryBytes)
        defer { unsafe buffer.deallocate() }
        var entry = unsafe passwd()
        var found: UnsafeMutablePointer<passwd>?
        guard unsafe getpwuid_r(user, &entry, buffer, self.entryBytes, &found) == 0, unsafe found != nil else {
            return nil
        }
        var (groups, count) = ([gid_t](repeating: 0, count: self.groupLimit), Int32(self.groupLimit))
        _ = unsafe getgrouplist(entry.pw_name, entry.pw_gid, &groups, &count)
        return (unsafe String(cString: entry.pw_name), Array(groups.prefix(max(0, Int(count)))))
    }
}
