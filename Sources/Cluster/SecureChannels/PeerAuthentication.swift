package import Credentials
internal import NIOCore

/// The identity of a channel's peer, fired once as a pipeline event before anything is read.
package enum AuthenticatedPeer: Hashable, Sendable {
    /// A node with a certificate of this cluster.
    ///
    /// The caller must still check that it is a member.
    case node(NodeCertificate)
    /// A peer without a certificate, which may only send a join request.
    case newcomer
}

/// A channel handler that verifies a peer's certificate and reports either the peer's identity or the reason for
/// refusing it.
///
/// It follows the TLS handler in the pipeline, and converts TLS errors that concern the peer to ``PeerRefusal``.
final class PeerAuthentication: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    /// A function that verifies a peer's certificate chain, which starts with the peer's own certificate.
    typealias Verification = (_ chain: [[UInt8]]) throws(PeerRefusal) -> NodeCertificate

    /// The time limit for a handshake, after which a silent connection is closed.
    static let handshakeTimeout = TimeAmount.seconds(10)

    private let judgement: Verification
    private let admitsNewcomers: Bool
    private var verdict: Result<NodeCertificate, PeerRefusal>?
    private var deadline: Scheduled<Void>?

    init(admitsNewcomers: Bool = false, judgement: @escaping Verification) {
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
        // Sessions are never resumed, so verification has always run unless the peer sent no certificate.
        switch self.verdict ?? .failure(.noCertificate) {
        case .success(let certificate):
            context.fireUserInboundEventTriggered(AuthenticatedPeer.node(certificate))
        case .failure(.noCertificate) where self.admitsNewcomers:
            context.fireUserInboundEventTriggered(AuthenticatedPeer.newcomer)
        case .failure(let refusal): self.refuse(refusal, context: context)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // The peer's process was killed. No error is needed, because the closed connection already signals this.
        if (error as? TLSError)?.kind == .truncated { return context.close(promise: nil) }
        // The certificate error is more informative than the handshake failure.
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
