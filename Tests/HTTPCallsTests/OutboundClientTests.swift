import Foundation
import HTTPCalls
import HTTPCore
import HTTPTestKit
import Synchronization
import Testing

/// Resolves every name to a fixed list of loopback addresses, and records the names.
final class FixedResolver: NameResolver {
    let names = Mutex<[String]>([])
    private let addresses: [IPAddress]

    init(_ addresses: [IPAddress] = [IPAddress(version4: 0x7F00_0001)]) { self.addresses = addresses }

    func resolve(_ name: String, completion: @escaping Completion) {
        self.names.withLock { $0.append(name) }
        completion(.success(self.addresses))
    }
}

extension OutboundClient {
    static func make() -> OutboundClient { self.make { _ in } }

    static func make(_ change: (inout Configuration) throws -> Void) rethrows -> OutboundClient {
        var configuration = Configuration(policy: .unrestricted)
        configuration.resolver = FixedResolver()
        try change(&configuration)
        return OutboundClient(configuration)
    }

    func call(
        _ url: String,
        method: String = "GET",
        _ change: (inout OutboundRequest) -> Void = { _ in }
    ) async throws -> OutboundResponse {
        var request = OutboundRequest(method: method, url: try OutboundURL(url))
        change(&request)
        return try await withCheckedContinuation { done in self.send(request) { done.resume(returning: $0) } }.get()
    }

    func failure(
        _ url: String,
        method: String = "GET",
        _ change: (inout OutboundRequest) -> Void = { _ in }
    ) async -> OutboundError? {
        do { _ = try await self.call(url, method: method, change) } catch { return error as? OutboundError }
        return nil
    }
}

extension OutboundResponse {
    var text: String { String(decoding: self.body, as: UTF8.self) }
}

@Suite struct OutboundClientTests {
    private let client = OutboundClient.make()

    @Test func `consecutive calls share one connection`() async throws {
        let server = try ScriptedServer { .status(200, "\($0.method) \($0.target) \($0.body)") }

        let first = try await self.client.call(server.url + "/a?b")
        let second = try await self.client.call(server.url, method: "POST") { $0.body = Array("text".utf8) }

        #expect([first.text, second.text] == ["GET /a?b ", "POST / text"])
        #expect(server.connectionCount == 1)
    }

    @Test(arguments: [
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\no\r\n1\r\nk\r\n0\r\nTrailer: x\r\n\r\n",
        "HTTP/1.0 200 OK\r\n\r\nok",
        "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Hints\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok",
    ])
    func `every framing of a body is read`(reply: String) async throws {
        let server = try ScriptedServer { _ in .sendAndClose(reply) }

        #expect(try await self.client.call(server.url).text == "ok")
    }

    @Test(arguments: [("HEAD", 200), ("GET", 204), ("GET", 304)])
    func `a response that cannot have a body does not wait for one`(method: String, status: Int) async throws {
        let server = try ScriptedServer { _ in .send("HTTP/1.1 \(status) S\r\nContent-Length: 5\r\n\r\n") }

        #expect(try await self.client.call(server.url, method: method).status == status)
    }

    @Test(arguments: [
        "", "HTTP/1.1 200", "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nab",
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\no\r\n",
    ])
    func `a truncated response is an error`(reply: String) async throws {
        let server = try ScriptedServer { _ in .sendAndClose(reply) }

        #expect(await self.client.failure(server.url)?.reason == .disconnected)
    }

    @Test(arguments: [
        "SSH-2.0\r\n", "HTTP/1.1 101 Switching\r\n\r\n",
        "HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nab",
    ])
    func `a malformed response is an error`(reply: String) async throws {
        let server = try ScriptedServer { _ in .send(reply) }

        let text = await self.client.failure(server.url)?.description ?? ""

        #expect(text.contains("not valid HTTP/1.1"))
    }

    @Test func `an endless body or header ends at its limit`() async throws {
        let server = try ScriptedServer {
            .endless($0.target == "/" ? "HTTP/1.1 200 OK\r\n\r\n" : "HTTP/1.1 200 OK\r\nX: ")
        }

        let body = await self.client.failure(server.url) { $0.responseBytesLimit = 10_000 }
        let header = await self.client.failure(server.url + "/header")

        #expect(body?.reason == .responseTooLarge(limitBytes: 10_000))
        #expect(header?.reason == .invalidResponse("it has too many headers, or they are too large"))
    }

    @Test func `a surplus response is not given to the next call`() async throws {
        let server = try ScriptedServer { request in
            let head = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n"
            return .send(head + request.target + head + "no")
        }
        let client = OutboundClient.make { $0.limits.connectionCountPerOrigin = 1 }

        async let first = client.call(server.url + "/a")
        async let second = client.call(server.url + "/b")

        let texts = try await [first.text, second.text]
        #expect(texts == ["/a", "/b"])
    }

    @Test func `a body that stalls ends at the deadline, and its connection is not reused`() async throws {
        let server = try ScriptedServer {
            $0.target == "/" ? .send("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\na") : .status(200, "next")
        }

        let failure = await self.client.failure(server.url) { $0.timeoutMilliseconds = 50 }

        #expect(failure?.reason == .timeout(milliseconds: 50))
        #expect(try await self.client.call(server.url + "/next").text == "next")
    }

    @Test func `a GET is retried if the server closes a reused connection, and a POST is not`() async throws {
        let server = try ScriptedServer { $0.numberOnConnection == 0 ? .status(200) : .close }
        _ = try await self.client.call(server.url)

        let read = try await self.client.call(server.url)
        let write = await self.client.failure(server.url, method: "POST")

        #expect(read.status == 200)
        #expect(write?.reason == .disconnected && write?.wasSent == true)
        #expect(server.requests.map(\.method) == ["GET", "GET", "GET", "POST"])
    }

    @Test func `a connection is not reused after the server has announced its close`() async throws {
        let server = try ScriptedServer { _ in .status(200, headers: ["Connection: close"]) }

        for _ in 0..<2 { _ = try await self.client.call(server.url, method: "POST") }

        #expect(server.connectionCount == 2)
    }

    @Test func `concurrent calls get their own responses over a bounded number of connections`() async throws {
        let server = try ScriptedServer { .status(200, $0.target) }
        let client = OutboundClient.make { $0.limits.connectionCountPerOrigin = 3 }

        try await withThrowingTaskGroup { group in
            for number in 0..<200 {
                group.addTask {
                    let text = try await client.call("\(server.url)/\(number)").text
                    #expect(text == "/\(number)")
                }
            }
            try await group.waitForAll()
        }

        #expect(server.connectionCount <= 3)
    }

    @Test func `a call beyond the queue is refused, and cancelling frees a connection for the next call`() async throws
    {
        let server = try ScriptedServer { $0.target == "/slow" ? .ignore : .status(200) }
        let client = OutboundClient.make { ($0.limits.connectionCount, $0.limits.waitingCount) = (1, 1) }
        let (results, sink) = AsyncStream<String>.makeStream()
        var calls: [OutboundCall] = []

        for path in ["/slow", "/waiting", "/refused"] {
            let request = OutboundRequest(method: "GET", url: try OutboundURL(server.url + path))
            calls.append(client.send(request) { sink.yield("\(path) \($0.map(\.status).mapError(\.reason))") })
        }
        calls[0].cancel()

        var texts: [String] = []
        for await text in results.prefix(3) { texts.append(text) }
        #expect(texts[0].hasPrefix("/refused") && texts[0].contains("overloaded"))
        #expect(texts[1].hasPrefix("/slow") && texts[1].contains("cancelled"))
        #expect(texts[2] == "/waiting success(200)")
    }

    @Test func `a loop of redirects ends at the limit`() async throws {
        let server = try ScriptedServer { _ in .redirect(302, to: "/again") }

        #expect(await self.client.failure(server.url)?.reason == .tooManyRedirects(5))
        #expect(server.requests.count == 6)
    }

    // MARK: The allow-list

    @Test func `a host that is not listed is not even resolved`() async throws {
        let server = try ScriptedServer { _ in .status(200) }
        let resolver = FixedResolver()
        let client = try OutboundClient.make {
            ($0.policy, $0.resolver) = (try HostPolicy("a.test,127.0.0.1"), resolver)
        }

        #expect(await client.failure("http://b.test:\(server.port)")?.reason == .hostNotAllowed)
        #expect(resolver.names.withLock { $0.isEmpty })
    }

    @Test func `a listed name that resolves to loopback is refused without a connection`() async throws {
        let server = try ScriptedServer { _ in .status(200) }
        let client = try OutboundClient.make { $0.policy = try HostPolicy("a.test") }

        let failure = await client.failure("http://a.test:\(server.port)")

        #expect(failure?.reason == .addressNotAllowed(IPAddress(version4: 0x7F00_0001)))
        #expect(server.connectionCount == 0)
    }

    @Test func `a call resolves its name once and connects to that address`() async throws {
        let server = try ScriptedServer { .status(200, $0.headers["host"] ?? "") }
        let resolver = FixedResolver()
        let client = try OutboundClient.make {
            ($0.policy, $0.resolver) = (try HostPolicy("a.test,127.0.0.1"), resolver)
        }

        #expect(try await client.call("http://a.test:\(server.port)").text == "a.test:\(server.port)")
        #expect(resolver.names.withLock { $0 } == ["a.test"])
    }

    @Test(arguments: ["127.0.0.1", "a.test"])
    func `a redirect to a host or an address that is not allowed is refused`(host: String) async throws {
        let other = try ScriptedServer { _ in .status(200) }
        let server = try ScriptedServer { _ in .redirect(302, to: "http://\(host):\(other.port)/") }
        let client = try OutboundClient.make { $0.policy = try HostPolicy("a.test,127.0.0.1:\(server.port)") }

        let text = await client.failure(server.url)?.description ?? ""

        #expect(text.contains("not allowed") && text.contains("redirected from \(server.url)"))
        #expect(other.connectionCount == 0)
    }
}
