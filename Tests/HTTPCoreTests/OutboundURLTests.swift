import HTTPCore
import Testing

@Suite struct OutboundURLTests {
    private static let valid: [[String]] = [
        ["http://Example.COM", "http://example.com", "/"],
        ["HTTPS://example.com:443?q=1#part", "https://example.com", "/?q=1"],
        ["http://example.com:8080/a b/ü%20", "http://example.com:8080", "/a%20b/%C3%BC%20"],
        ["http://[0:0:0:0:0:0:0:1]:81/", "http://[::1]:81", "/"],
        ["http://[::ffff:127.0.0.1]/", "http://127.0.0.1", "/"],
        ["http://allowed.example@other.example/", "http://other.example", "/"],
        ["http://other.example#@allowed.example/", "http://other.example", "/"],
    ]

    @Test(arguments: Self.valid)
    func `a URL is split into its origin and its target`(row: [String]) throws {
        let url = try OutboundURL(row[0])

        #expect([url.origin.description, url.target] == Array(row[1...]))
    }

    @Test(arguments: [
        "", "example.com", "file:///etc/hosts", "http:/a", "http://", "http://a:0", "http://a:65536", "http://a:+80",
        "http://a/\r\nx: y", "http://a b/", "http://a\\@b/", "http://::1/", "http://[a]/", "http://[::1%25lo]/",
        "http://2130706433/", "http://127.1/", "http://0177.0.0.1/", "http://0x7f.0x1/", "http://bücher.example/",
    ])
    func `a malformed or ambiguous URL is refused`(text: String) {
        #expect(throws: InvalidRequest.self) { try OutboundURL(text) }
    }

    /// Most rows are examples of RFC 3986, section 5.4.
    private static let references: [[String]] = [
        ["g", "http://a/b/c/g"], ["./g/", "http://a/b/c/g/"], ["/g", "http://a/g"], ["//g", "http://g/"],
        ["?y", "http://a/b/c/d;p?y"], ["#s", "http://a/b/c/d;p?q"], ["..", "http://a/b/"],
        ["../../../g", "http://a/g"], ["g?y/../x", "http://a/b/c/g?y/../x"], ["https://h/x", "https://h/x"],
        ["/g?u=http://h", "http://a/g?u=http://h"],
    ]

    @Test(arguments: Self.references)
    func `a location is resolved against the URL of the request`(row: [String]) throws {
        let url = try OutboundURL("http://a/b/c/d;p?q").resolving(row[0])

        #expect(url.origin.description + url.target == row[1])
    }

    @Test(arguments: ["::", "::1", "1::", "2001:db8::1:0:0:1", "1:2:3:4:5:6:7:8", "1:0:3:4:5:6:7:8", "10.0.0.255"])
    func `an address is printed as it was written`(text: String) {
        #expect(IPAddress(text)?.description == text)
    }

    @Test(arguments: [
        "", ":", ":::", "1::2::3", "1:2:3:4:5:6:7", "1::2:3:4:5:6:7:8", "12345::", "1.2.3.4::", "1.2.3.256",
    ])
    func `a malformed address is refused`(text: String) {
        #expect(IPAddress(text) == nil)
    }
}
