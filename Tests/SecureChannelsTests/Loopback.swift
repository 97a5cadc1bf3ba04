import NIOCore
import NIOPosix

@testable import SecureChannels

/// The events that one end of a connection observed until it was closed.
struct Conversation: Sendable {
    var peer: AuthenticatedPeer?
    var received = ""
    var refusal: PeerRefusal?
    var otherErrors: [String] = []
}

/// A real loopback connection on which the client sends a word and the server echoes it.
enum Loopback {
    typealias Securing = @Sendable (any Channel) throws -> Void

    /// Connects, exchanges the word if both ends allow it, closes, and returns what each end observed.
    static func connect(
        server: @escaping Securing,
        client: @escaping Securing
    ) async throws -> (server: Conversation, client: Conversation) {
        let group = MultiThreadedEventLoopGroup.singleton
        let serverEnd = group.next().makePromise(of: Conversation.self)
        let clientEnd = group.next().makePromise(of: Conversation.self)
        let listener = try await ServerBootstrap(group: group)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try server(channel)
                    try channel.pipeline.syncOperations.addHandler(Talker(says: nil, end: serverEnd))
                }
            }
            .bind(host: "127.0.0.1", port: 0).get()
        let address = try listener.localAddress.unwrapped()
        _ = try await ClientBootstrap(group: group)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try client(channel)
                    try channel.pipeline.syncOperations.addHandler(Talker(says: "hello", end: clientEnd))
                }
            }
            .connect(to: address).get()
        let conversations = try await (serverEnd.futureResult.get(), clientEnd.futureResult.get())
        try await listener.close()
        return conversations
    }
}

/// A handler that sends its word once the peer is authenticated and closes after the echo.
///
/// Without a word, it echoes what it receives.
private final class Talker: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let word: String?
    private let end: EventLoopPromise<Conversation>
    private var conversation = Conversation()

    init(says word: String?, end: EventLoopPromise<Conversation>) {
        self.word = word
        self.end = end
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard let peer = event as? AuthenticatedPeer else { return }
        self.conversation.peer = peer
        guard let word = self.word else { return }
        context.writeAndFlush(self.wrapOutboundOut(ByteBuffer(string: word)), promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let buffer = self.unwrapInboundIn(data)
        self.conversation.received += String(buffer: buffer)
        if self.word == nil {
            context.writeAndFlush(data, promise: nil)
        } else if self.conversation.received == self.word {
            context.close(promise: nil)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if let refusal = error as? PeerRefusal {
            self.conversation.refusal = self.conversation.refusal ?? refusal
        } else {
            self.conversation.otherErrors.append("\(error)")
        }
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) { self.end.succeed(self.conversation) }
}

private struct NoAddress: Error {}

extension Optional where Wrapped == SocketAddress {
    fileprivate func unwrapped() throws -> SocketAddress {
        guard let self else { throw NoAddress() }
        return self
    }
}
