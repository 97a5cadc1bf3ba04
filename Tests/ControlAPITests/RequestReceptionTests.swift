import APIClient
import ClusterService
import NIOCore
import NIOEmbedded
import NIOHTTP1
import NIOPosix
import Testing

@testable import ControlAPI

@Suite struct RequestReceptionTests {
    private static func head(_ headers: HTTPHeaders, version: HTTPVersion = .http1_1) -> HTTPServerRequestPart {
        var headers = headers
        headers.add(name: "Host", value: "localhost")
        return .head(HTTPRequestHead(version: version, method: .PUT, uri: "/v1/raft/a/b", headers: headers))
    }

    /// Returns the status codes of the responses sent to the client.
    private static func statuses(of channel: EmbeddedChannel) throws -> [UInt] {
        var statuses: [UInt] = []
        while let part = try channel.readOutbound(as: HTTPServerResponsePart.self) {
            if case .head(let head) = part { statuses.append(head.status.code) }
        }
        return statuses
    }

    @Test(
        arguments: [
            (["Expect": "100-Continue"], HTTPVersion.http1_1, [100]), (["Expect": "100-continue"], .http1_0, []),
            ([:], .http1_1, []),
        ] as [(HTTPHeaders, HTTPVersion, [UInt])]
    )
    func `an HTTP/1.1 client that expects 100 Continue receives it`(
        headers: HTTPHeaders,
        version: HTTPVersion,
        expected: [UInt]
    ) throws {
        let channel = EmbeddedChannel(handler: RequestReception())

        try channel.writeInbound(Self.head(headers, version: version))

        #expect(try Self.statuses(of: channel) == expected)
    }

    @Test func `a running node sends 100 Continue`() async throws {
        let reply = try await askingNode { client in
            let loop = MultiThreadedEventLoopGroup.singleton.next()
            let reply = loop.makePromise(of: String.self)
            let channel = try ClientBootstrap(group: loop)
                .channelInitializer { channel in
                    channel.eventLoop.makeCompletedFuture {
                        try channel.pipeline.syncOperations.addHandler(FirstBytes(reply))
                    }
                }
                .connect(host: client.server.host, port: client.server.port).wait()
            defer { channel.close(promise: nil) }
            let head =
                "PUT /v1/raft/a/b HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n"
            try channel.writeAndFlush(ByteBuffer(string: head)).wait()
            return try reply.futureResult.wait()
        }

        #expect(reply == "HTTP/1.1 100 Continue\r\n\r\n")
    }

    @Test func `a pipelined request gets 100 Continue only after the previous response`() throws {
        let channel = EmbeddedChannel(handler: RequestReception())
        try channel.writeInbound(Self.head([:]))
        try channel.writeInbound(HTTPServerRequestPart.end(nil))

        try channel.writeInbound(Self.head(["Expect": "100-continue"]))
        let early = try Self.statuses(of: channel)
        try channel.writeOutbound(HTTPServerResponsePart.head(HTTPResponseHead(version: .http1_1, status: .ok)))
        try channel.writeOutbound(HTTPServerResponsePart.end(nil))

        #expect(early == [])
        #expect(try Self.statuses(of: channel) == [200, 100])
    }

    @Test func `a slow body times out even if bytes keep arriving`() throws {
        let channel = EmbeddedChannel(handler: RequestReception())
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        try channel.writeInbound(Self.head(["Content-Length": "1000"]))

        for _ in 0..<89 {
            channel.embeddedEventLoop.advanceTime(by: .seconds(1))
            try channel.writeInbound(HTTPServerRequestPart.body(ByteBuffer(string: "a")))
        }
        let wasActive = channel.isActive
        channel.embeddedEventLoop.advanceTime(by: .seconds(1))

        #expect(wasActive)
        #expect(!channel.isActive)
        #expect(try Self.statuses(of: channel) == [408])
    }

    @Test func `the body timeout does not apply to the response`() throws {
        let channel = EmbeddedChannel(handler: RequestReception())
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        try channel.writeInbound(Self.head([:]))
        try channel.writeInbound(HTTPServerRequestPart.end(nil))

        channel.embeddedEventLoop.advanceTime(by: .seconds(3_600))

        #expect(channel.isActive)
        #expect(try Self.statuses(of: channel) == [])
    }

    @Test func `an idle connection is closed after a timeout`() throws {
        let channel = EmbeddedChannel(handler: RequestReception(idleTime: .seconds(90)))
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        channel.embeddedEventLoop.advanceTime(by: .seconds(60))
        try channel.writeInbound(Self.head([:]))
        try channel.writeInbound(HTTPServerRequestPart.end(nil))
        try channel.writeOutbound(HTTPServerResponsePart.head(HTTPResponseHead(version: .http1_1, status: .ok)))
        try channel.writeOutbound(HTTPServerResponsePart.end(nil))

        channel.embeddedEventLoop.advanceTime(by: .seconds(89))
        let wasActive = channel.isActive
        channel.embeddedEventLoop.advanceTime(by: .seconds(1))

        #expect(wasActive)
        #expect(!channel.isActive)
    }

    @Test func `a client's disconnection is detected`() throws {
        let reception = RequestReception()
        let channel = EmbeddedChannel(handler: reception)
        let before = reception.presence.isGone

        channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)

        #expect(!before)
        #expect(reception.presence.isGone)
    }
}

/// A handler that captures the first bytes received on a connection.
private final class FirstBytes: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let promise: EventLoopPromise<String>

    init(_ promise: EventLoopPromise<String>) { self.promise = promise }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.promise.succeed(String(buffer: self.unwrapInboundIn(data)))
    }

    func channelInactive(context: ChannelHandlerContext) { self.promise.fail(ChannelError.eof) }
}
