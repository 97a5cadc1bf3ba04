internal import NIOCore
internal import NIOHTTP1
internal import NIOPosix
internal import SecureChannels
internal import Synchronization

/// A server on loopback that records requests, and replies with whatever bytes a test chooses.
package final class ScriptedServer: Sendable {
    package struct Request: Sendable {
        package let method: String
        package let target: String

        /// The names are in lower case.
        package let headers: [String: String]
        package fileprivate(set) var body = ""

        /// The number of earlier requests to the server, and on this connection.
        package fileprivate(set) var number = 0
        package let numberOnConnection: Int
    }

    package enum Reply: Sendable {
        case send(String)
        case sendAndClose(String)
        /// Sends a head, and then a body that never ends.
        case endless(String)
        case ignore

        package static let close = Reply.sendAndClose("")

        package static func status(_ status: Int, _ body: String = "", headers: [String] = []) -> Reply {
            let lines = ["HTTP/1.1 \(status) Status", "Content-Length: \(body.utf8.count)"] + headers
            return .send(lines.joined(separator: "\r\n") + "\r\n\r\n" + body)
        }

        package static func json(_ body: String, status: Int = 200) -> Reply {
            .status(status, body, headers: ["Content-Type: application/json"])
        }

        package static func redirect(_ status: Int, to location: String) -> Reply {
            .status(status, headers: ["Location: \(location)"])
        }
    }

    fileprivate final class Log: Sendable {
        let requests = Mutex<[Request]>([])
        let connections = Mutex<[any Channel]>([])
    }

    package let port: Int
    private let listener: any Channel
    private let log: Log

    /// `pemPath` names a file with a certificate and its key, and makes the server use HTTPS.
    package init(pemPath: String? = nil, _ script: @escaping @Sendable (Request) -> Reply) throws {
        let tls = try pemPath.map { try TLSContext.server(chainPath: $0, keyPath: $0) }
        let log = Log()
        self.log = log
        self.listener = try ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelInitializer { channel in
                log.connections.withLock { $0.append(channel) }
                return channel.eventLoop.makeCompletedFuture {
                    try tls?.secureServer(channel)
                    try channel.pipeline.syncOperations.addHandlers(
                        ByteToMessageHandler(HTTPRequestDecoder()),
                        Responder(log: log, script: script)
                    )
                }
            }
            .bind(host: "127.0.0.1", port: 0).wait()
        self.port = self.listener.localAddress?.port ?? 0
    }

    deinit {
        self.listener.close(promise: nil)
        for channel in self.log.connections.withLock({ $0 }) { channel.close(promise: nil) }
    }

    package var url: String { "http://127.0.0.1:\(self.port)" }
    package var requests: [Request] { self.log.requests.withLock { $0 } }
    package var connectionCount: Int { self.log.connections.withLock { $0.count } }
    package var openConnectionCount: Int { self.log.connections.withLock { $0.count { $0.isActive } } }
}

private final class Responder: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart

    private let log: ScriptedServer.Log
    private let script: (ScriptedServer.Request) -> ScriptedServer.Reply
    private var head: HTTPRequestHead?
    private var body: [UInt8] = []
    private var count = 0

    init(log: ScriptedServer.Log, script: @escaping (ScriptedServer.Request) -> ScriptedServer.Reply) {
        self.log = log
        self.script = script
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch self.unwrapInboundIn(data) {
        case .head(let head): (self.head, self.body) = (head, [])
        case .body(let buffer): self.body += buffer.readableBytesView
        case .end: if let head { self.reply(to: head, on: context.channel) }
        }
    }

    private func reply(to head: HTTPRequestHead, on channel: any Channel) {
        var request = ScriptedServer.Request(
            method: head.method.rawValue,
            target: head.uri,
            headers: Dictionary(head.headers.map { ($0.name.lowercased(), $0.value) }) { "\($0), \($1)" },
            numberOnConnection: self.count
        )
        request.body = String(decoding: self.body, as: UTF8.self)
        self.count += 1
        self.log.requests.withLock { requests in
            request.number = requests.count
            requests.append(request)
        }
        switch self.script(request) {
        case .send(let text): channel.writeAndFlush(ByteBuffer(string: text), promise: nil)
        case .sendAndClose(let text):
            channel.writeAndFlush(ByteBuffer(string: text)).whenComplete { _ in channel.close(promise: nil) }
        case .endless(let text): Self.flood(channel, ByteBuffer(string: text))
        case .ignore: break
        }
    }

    private static func flood(_ channel: any Channel, _ bytes: ByteBuffer) {
        channel.writeAndFlush(bytes).whenSuccess {
            channel.eventLoop.execute { Self.flood(channel, ByteBuffer(repeating: 0x78, count: 4_096)) }
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}
