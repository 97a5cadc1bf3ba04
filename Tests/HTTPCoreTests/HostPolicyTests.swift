import HTTPCore
import Testing

/// The policy is a pure function, so these tests open no socket.
@Suite struct HostPolicyTests {
    /// Each row is an allow-list, the host of a URL, and the address that it resolves to.
    private static let allowed = [
        "api.example API.example. 203.0.113.7", "api.example:80 api.example 10.1.2.3",
        "*.example a.b.example 2001:db8::1",
        "localhost localhost 127.0.0.1", "localhost localhost ::1", "api.example,127.0.0.0/8 api.example 127.0.1.1",
        "10.0.0.0/8 10.9.8.7 10.9.8.7", "[::1]:81 [::1]:81 ::1", "* any.example 203.0.113.7",
        "* 203.0.113.7 203.0.113.7",
        "*,::/0 any.example 127.0.0.1",
    ]

    private static let refused = [
        ", api.example 203.0.113.7", "api.example other.example 203.0.113.7", "api.example:443 api.example 203.0.113.7",
        "*.api.example evilapi.example 203.0.113.7", "*.api.example api.example 203.0.113.7",
        "api.example api.example.org 203.0.113.7", "127.0.0.1 localhost 127.0.0.1", "localhost 127.0.0.1 127.0.0.1",
        "localhost localhost 203.0.113.7", "10.0.0.0/8 11.0.0.1 11.0.0.1",
        "api.example,127.0.0.1:81 api.example 127.0.0.1",
        "* any.example 10.0.0.1", "* 127.0.0.1 127.0.0.1", "*,api.example other.example 192.168.0.1",
        "localhost,api.example api.example 127.0.0.1",
    ]

    @Test(arguments: Self.allowed)
    func `a listed host is allowed`(row: String) throws { #expect(try Self.allows(row)) }

    @Test(arguments: Self.refused)
    func `any other host is refused`(row: String) throws { #expect(try !Self.allows(row)) }

    @Test(arguments: [
        "127.0.0.1", "::1", "::ffff:127.0.0.1", "0.0.0.0", "::", "169.254.0.1", "fe80::1", "224.0.0.1", "ff02::1",
        "255.255.255.255", "64:ff9b::127.0.0.1", "2002:7f00:1::", "::127.0.0.1",
    ])
    func `a listed name may not resolve to a loopback or special address`(address: String) throws {
        #expect(try !Self.allows("api.example,*.example,* api.example \(address)"))
    }

    @Test(arguments: [
        "https://api.example", "api.example/path", "a*.example", "10.0.0.0/33", "api.example:0", "*.10.0.0.1",
    ])
    func `a malformed entry is an error`(list: String) {
        #expect(throws: InvalidRequest.self) { try HostPolicy(list) }
    }

    private static func allows(_ row: String) throws -> Bool {
        let words = row.split(separator: " ").map { String($0) }
        let address = try #require(IPAddress(words[2]))
        return try HostPolicy(words[0]).allows(address, for: try OutboundURL("http://\(words[1])").origin)
    }
}
