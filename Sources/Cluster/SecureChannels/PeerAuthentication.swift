package import Credentials
internal import NIOCore

/// Who is at the other end of a channel: an event of its pipeline, fired once, before anything is read.
package enum AuthenticatedPeer: Hashable, Sendable {
    /// A node of this cluster; whether it is a member still is for the membership to say.
    case node(NodeCertificate)
    /// Somebody without a certificate, who may ask to join and nothing else.
    case newcomer
}

/// Judges the certificate of a peer, and says who it is or why it is refused.
///
/// Stands behind the TLS handler of a channel. What that reports becomes a ``PeerRefusal`` where it concerns the peer.
final class PeerAuthentication: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    /// Judges the certificates that a peer shows, its own first.
    typealias Judgement = (_ chain: [[UInt8]]) throws(PeerRefusal) -> NodeCertificate

    /// How long a handshake may take; a connection is given up that says nothing.
    static let handshakeTimeout = TimeAmount.seconds(10)

    private let judgement: Judgement
    private let admitsNewcomers: Bool
    private var verdict: Result<NodeCertificate, PeerRefusal>?
    private var deadline: Scheduled<Void>?

    init(admitsNewcomers: Bool = false, judgement: @escaping Judgement) {
        self.admitsNewcomers = admitsNewcomers
        self.judgement = judgement
    }

    /// Verifies the peer during the handshake, so that a refused peer receives an alert.
    func verify(_ chain: [[UInt8]]) -> Bool {
        let verdict = Result { () throws(PeerRefusal) in try self.judgement(chain) }
        self.verdict = verdict
        return (try? verdict.get()) != nil
    }

    // MARK: Events

    func handlerAdded(context: ChannelHandlerContext) {
        let context = NIOLoopBound(context, eventLoop: context.eventLoop)
        self.deadline = context.value.eventLoop.assumeIsolated().scheduleTask(in: Self.handshakeTimeout) {
            self.refuse(PeerRefusal.silent, context: context.value)
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.deadline?.cancel() }

    func channelInactive(context: ChannelHandlerContext) {
        self.deadline?.cancel()
        context.fireChannelInactive()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        context.fireUserInboundEventTriggered(event)
        guard event is TLSHandshakeCompleted else { return }
        self.deadline?.cancel()
        // Sessions are never resumed, so there is a verdict unless the peer has sent no certificate.
        switch self.verdict ?? .failure(.noCertificate) {
        case .success(let certificate):
            context.fireUserInboundEventTriggered(AuthenticatedPeer.node(certificate))
        case .failure(.noCertificate) where self.admitsNewcomers:
            context.fireUserInboundEventTriggered(AuthenticatedPeer.newcomer)
        case .failure(let refusal): self.refuse(refusal, context: context)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // The process at the other end was killed, which the end of the connection says as well.
        if (error as? TLSError)?.kind == .truncated { return context.close(promise: nil) }
        // What was said of the certificate tells more than that the handshake failed.
        if case .failure(let refusal) = self.verdict {
            self.verdict = nil
            context.fireErrorCaught(refusal)
        } else {
            context.fireErrorCaught((error as? TLSError).map { PeerRefusal($0) } ?? error)
        }
    }

    private func refuse(_ refusal: PeerRefusal, context: ChannelHandlerContext) {
        context.fireErrorCaught(refusal)
        context.close(promise: nil)
    }
}
