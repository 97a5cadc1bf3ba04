internal import Environment
internal import EventLoops
internal import Glibc
internal import NIOCore
internal import Platform
internal import SecureChannels

/// A handler that takes over a channel's socket before any data is delivered.
///
/// Isolation: the transport's thread.
final class SocketHandOver: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let waitsForHandshake: Bool
    private var completion: ((Result<StreamSocket, any Error>) -> Void)?

    /// Creates a handler that calls `completion` at most once, after the channel has connected.
    init(waitsForHandshake: Bool, completion: @escaping (Result<StreamSocket, any Error>) -> Void) {
        self.waitsForHandshake = waitsForHandshake
        self.completion = completion
    }

    func channelActive(context: ChannelHandlerContext) { if !self.waitsForHandshake { self.takeSocket(context) } }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is AuthenticatedPeer { self.takeSocket(context) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { self.finish(.failure(error), context) }

    private func takeSocket(_ context: ChannelHandlerContext) {
        let peer = context.remoteAddress.map { "\($0)" } ?? "an unknown peer"
        if let socket = Loops.simulated?.takeSocket(of: context.channel) {
            return self.finish(.success(StreamSocket(socket, peer: peer)), context)
        }
        let copy = try? context.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
            fcntl($0, F_DUPFD_CLOEXEC, 0)
        }
        guard let copy, copy >= 0 else {
            let error = EnvironmentError.system("take over a connection from the transport", code: EMFILE)
            return self.finish(.failure(error), context)
        }
        self.finish(.success(StreamSocket(adopting: copy, peer: peer)), context)
    }

    private func finish(_ result: Result<StreamSocket, any Error>, _ context: ChannelHandlerContext) {
        self.completion.take()?(result)
        // This closes only the channel's descriptor. The connection stays open through the duplicate.
        context.close(promise: nil)
    }
}
