import APIClient
import ClusterService
import Foundation
import Locks
import NIOCore
import NIOEmbedded
import NIOHTTP1
import ServingService
import Testing

@testable import ControlAPI

/// Tests the fast path for key requests, which bypasses the router.
@Suite struct PlainKeyRequestsTests {
    /// A stub for the groups, whose replies the test supplies.
    private final class Groups: Sendable {
        private let asked = Mutex<[@Sendable (KeyService.Reply) -> Void]>([])

        var count: Int { self.asked.withLock { $0.count } }

        func reply(_ reply: KeyService.Reply) { self.asked.withLock { $0.removeFirst() }(reply) }

        var service: KeyService {
            KeyService(
                maps: KnownMaps(["maps", ".data"]),
                call: { _, _, give in self.asked.withLock { $0.append(give) } },
                origins: OriginMiddleware(hosts: [], isOpen: true),
                access: nil
            )
        }
    }

    private static func send(
        _ uri: String,
        _ headers: HTTPHeaders = [:],
        method: HTTPMethod = .PUT,
        on channel: EmbeddedChannel
    ) throws {
        var all: HTTPHeaders = ["Host": "localhost", "Content-Length": "1"]
        for (name, value) in headers { all.replaceOrAdd(name: name, value: value) }
        let head = HTTPRequestHead(version: .http1_1, method: method, uri: uri, headers: all)
        try channel.writeInbound(HTTPServerRequestPart.head(head))
        try channel.writeInbound(HTTPServerRequestPart.body(ByteBuffer(string: "a")))
        try channel.writeInbound(HTTPServerRequestPart.end(nil))
    }

    /// Returns the paths of the requests that were passed to the router.
    private static func routed(on channel: EmbeddedChannel) throws -> [String] {
        var paths: [String] = []
        while let part = try channel.readInbound(as: HTTPServerRequestPart.self) {
            if case .head(let head) = part { paths.append(head.uri) }
        }
        return paths
    }

    private static func statuses(on channel: EmbeddedChannel) throws -> [UInt] {
        var statuses: [UInt] = []
        while let part = try channel.readOutbound(as: HTTPServerResponsePart.self) {
            if case .head(let head) = part { statuses.append(head.status.code) }
        }
        return statuses
    }

    @Test func `a plain request goes directly to its group`() throws {
        let groups = Groups()
        let channel = EmbeddedChannel(handler: PlainKeyRequests(groups.service))

        try Self.send("/v1/raft/maps/a/b", ["User-Agent": "curl"], on: channel)
        groups.reply(.failure(.overloaded))
        channel.embeddedEventLoop.run()

        #expect(try Self.statuses(on: channel) == [429])
        #expect(try Self.routed(on: channel) == [])
    }

    @Test(
        arguments: [
            ("/v1/raft/maps/a", ["If-Match": "1"], .PUT), ("/v1/raft/maps/a", ["Idempotency-Key": "1"], .PUT),
            ("/v1/raft/maps/a", ["Origin": "https://evil.example"], .PUT), ("/v1/raft/maps/a", [:], .DELETE),
            ("/v1/raft/maps/a", ["Host": "evil.example"], .PUT), ("/v1/raft/maps/a", ["Connection": "close"], .PUT),
            ("/v1/raft/maps/a", ["Content-Length": "1000000"], .PUT), ("/v1/raft/maps/%", [:], .PUT),
            ("/v1/raft/maps/a?consistency=stale", [:], .GET), ("/v1/raft/maps", [:], .PUT),
            ("/v1/raft/unknown/a", [:], .PUT), ("/v1/jobs", [:], .GET), ("/v1/maps/m", [:], .GET),
            ("/v1/maps/m/a?ttl=1s", [:], .PUT), ("/v1/maps/m/a", ["If-None-Match": "*"], .PUT),
        ] as [(String, HTTPHeaders, HTTPMethod)]
    )
    func `a request that is not plain goes to the router`(uri: String, headers: HTTPHeaders, method: HTTPMethod) throws
    {
        let groups = Groups()
        let channel = EmbeddedChannel(handler: PlainKeyRequests(groups.service))

        try Self.send(uri, headers, method: method, on: channel)

        #expect(groups.count == 0)
        #expect(try Self.routed(on: channel) == [uri])
    }

    @Test func `a request for a map entry takes the fast path, and invalid JSON is refused`() throws {
        let groups = Groups()
        let channel = EmbeddedChannel(handler: PlainKeyRequests(groups.service))

        try Self.send("/v1/maps/m/a/b", on: channel)
        try Self.send("/v1/maps/m/a/b", method: .GET, on: channel)
        groups.reply(.success([0]))
        channel.embeddedEventLoop.run()

        #expect(try Self.statuses(on: channel) == [400, 404])
        #expect(try Self.routed(on: channel) == [])
    }

    @Test func `requests pipelined after a plain request wait for its response`() throws {
        let groups = Groups()
        let channel = EmbeddedChannel(handler: PlainKeyRequests(groups.service))
        try Self.send("/v1/raft/maps/a", on: channel)

        try Self.send("/v1/jobs", on: channel)
        try Self.send("/v1/raft/maps/b", on: channel)
        let early = try Self.routed(on: channel)
        groups.reply(.failure(.unknownOutcome))
        channel.embeddedEventLoop.run()

        // The second plain request follows one that the router has not yet answered.
        #expect(early == [])
        #expect(try Self.routed(on: channel) == ["/v1/jobs", "/v1/raft/maps/b"])
        #expect(try Self.statuses(on: channel) == [504])
        #expect(groups.count == 0)
    }

    @Test func `a client that half-closes its connection still gets its response`() throws {
        let groups = Groups()
        let events = EventCount()
        let channel = EmbeddedChannel(handlers: [PlainKeyRequests(groups.service), events])
        try Self.send("/v1/raft/maps/a", on: channel)

        channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        let early = events.count
        groups.reply(.failure(.overloaded))
        channel.embeddedEventLoop.run()

        #expect(early == 0)
        #expect(events.count == 1)
    }

    @Test func `a node that shuts down in the middle of a body reads the rest of it`() throws {
        let reads = ReadCount()
        let channel = EmbeddedChannel(handlers: [reads, PlainKeyRequests(Groups().service)])
        let headers: HTTPHeaders = ["Host": "localhost", "Content-Length": "1"]
        let head = HTTPRequestHead(version: .http1_1, method: .PUT, uri: "/v1/raft/maps/a", headers: headers)
        try channel.writeInbound(HTTPServerRequestPart.head(head))

        channel.pipeline.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
        channel.read()

        #expect(reads.count == 1)
    }

    @Test func `the fast path and the router return the same responses`() async throws {
        let replies = try await askingNode { client in
            let path = "/v1/raft/settings/limit"
            _ = try client.send(.put, path, body: [1])
            // Requests with `Connection: close` go to the router.
            return try ["close", "keep-alive"].map { connection in
                let headers = [(name: "Connection", value: connection)]
                let found = try client.send(.get, path, headers: headers)
                let missing = try client.send(.get, "\(path)/none", headers: headers)
                let changed = try client.send(.put, "\(path)/\(connection)", body: [1], headers: headers)
                let again = try client.send(.put, "\(path)/\(connection)", body: [], headers: headers)
                return [
                    "\(found.status) \(found.entityTag ?? "") \(found.body)",
                    "\(missing.status) \(missing.entityTag ?? "") \(missing.body)",
                    "\(changed.status) \(changed.body.count) \(again.status)",
                ]
            }
        }

        #expect(replies[0] == replies[1])
    }

    @Test func `a plain request needs a token if other requests do`() async throws {
        let token = "0123456789abcdef"
        let path = FileManager.default.temporaryDirectory.path + "/weir-tokens-\(UUID().uuidString)"
        try token.write(toFile: path, atomically: false, encoding: .utf8)
        defer { try? FileManager.default.removeItem(atPath: path) }  // A leftover temporary file is harmless.
        var access = ControlAccess()
        try access.readTokens(path)

        let statuses = try await askingNode(access) { client in
            try [token, token, "other"].map { token in
                let headers = [("Authorization", "Bearer \(token)"), ("Connection", "keep-alive")]
                return try client.send(.put, "/v1/raft/a/b", body: [1], headers: headers.map { ($0.0, $0.1) }).status
            }
        }

        #expect(statuses == [201, 200, 401])
    }

    @Test func `dates are formatted as HTTP dates`() {
        #expect(Date(timeIntervalSince1970: 784_111_777).httpText == "Sun, 06 Nov 1994 08:49:37 GMT")
    }
}

private final class EventCount: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart

    private(set) var count = 0

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) { self.count += 1 }
}

private final class ReadCount: ChannelOutboundHandler {
    typealias OutboundIn = HTTPServerResponsePart

    private(set) var count = 0

    func read(context: ChannelHandlerContext) { self.count += 1 }
}
