import HTTPCore
import Testing

@Suite struct OutboundRequestTests {
    @Test(arguments: [
        ["x", "a\r\nb: c"], ["x", "a\nb"], ["x", "a\0"], ["x\r\ny", "a"], ["", "a"], ["Content-Length", "1"],
    ])
    func `a header that could change the framing is refused`(header: [String]) {
        #expect(throws: InvalidRequest.self) { try OutboundHeader(header[0], header[1]) }
    }

    @Test func `the user and password of a URL are sent as basic authentication`() throws {
        let request = OutboundRequest(method: "get", url: try OutboundURL("http://Aladdin:open%20sesame@a/"))

        #expect(request.sentHeaders[name: "authorization"] == "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==")
    }

    @Test(arguments: ["https://b/", "https://a:8443/", "//sub.a/"])
    func `credentials are not sent to another origin`(location: String) throws {
        let names = try Self.follow(307, to: location)?.sentHeaders.map(\.name).sorted()

        #expect(names == ["accept", "accept-encoding", "content-length", "content-type", "host", "user-agent"])
    }

    @Test func `credentials are kept within the origin`() throws {
        let headers = try #require(try Self.follow(307, to: "/other")).sentHeaders

        #expect(headers[name: "x-api-key"] == "key")
        #expect(headers[name: "authorization"] != nil)
    }

    @Test(arguments: [301, 302, 303, 307, 308])
    func `only 307 and 308 keep a POST and its body`(status: Int) throws {
        let next = try #require(try Self.follow(status, to: "/other"))

        let isKept = status >= 307
        #expect(next.method == (isKept ? "POST" : "GET"))
        #expect((next.body != nil) == isKept)
    }

    @Test(arguments: ["http://a/", "file:///etc/hosts"])
    func `a redirect from HTTPS to another scheme is refused`(location: String) {
        #expect(throws: OutboundError.Reason.self) { try Self.follow(307, to: location) }
    }

    @Test func `a delay is read from seconds, or from a date by the clock of the server`() throws {
        func delay(_ value: String, date: String = "") throws -> Int64? {
            let headers = [OutboundHeader(unchecked: "Retry-After", value), OutboundHeader(unchecked: "Date", date)]
            return OutboundResponse(to: try Self.request(), status: 429, headers: headers)
                .retryAfterMilliseconds(millisecondsSince1970: 784_111_770_000)
        }

        #expect(try delay("120") == 120_000)
        #expect(try delay("Sun, 06 Nov 1994 08:49:37 GMT") == 7_000)
        #expect(try delay("Fri, 01 Mar 2024 00:00:01 GMT", date: "Thu, 29 Feb 2024 23:59:59 GMT") == 2_000)
        #expect(try delay("Thu, 01 Jan 1970 00:00:00 GMT") == 0)
        #expect(try delay("-1") == nil)
    }

    private static func request() throws -> OutboundRequest {
        var request = OutboundRequest(method: "POST", url: try OutboundURL("https://user:password@a/path"))
        request.headers = try ["x-api-key", "cookie", "content-type"].map { try OutboundHeader($0, "key") }
        request.body = [1]
        return request
    }

    private static func follow(_ status: Int, to location: String) throws -> OutboundRequest? {
        let request = try self.request()
        let headers = [OutboundHeader(unchecked: "location", location)]
        return try request.redirected(by: OutboundResponse(to: request, status: status, headers: headers), after: 0)
    }
}
