package import CoreTypes
package import Credentials
package import Environment
package import NIOCore

/// The mutual TLS 1.3 configuration for a node's connections, in which both sides present a certificate from the
/// cluster's authority.
///
/// Host names are ignored, and a node is identified by its certificate alone. Each function adds handlers to the end of
/// a channel's pipeline. Later handlers receive either an ``AuthenticatedPeer`` event before any data, or a
/// ``PeerRefusal`` error, after which the channel is closed.
///
/// An instance is tied to one certificate, so create a new instance for connections opened after a renewal.
///
/// Isolation: the event loop of the channel, as in a bootstrap's channel initializer.
package struct NodeTLS: Sendable {
    private let authority: AuthorityCertificate
    private let clock: any WallClock
    private let client: TLSContext
    private let server: TLSContext
    private let openServer: TLSContext

    /// Creates the TLS contexts.
    ///
    /// This takes about a millisecond, so it should not run on an event loop.
    package init(_ credentials: NodeCredentials, clock: any WallClock) throws(PeerRefusal) {
        self.authority = credentials.authority
        self.clock = clock
        do {
            self.server = try .node(isServer: true, credentials)
            self.openServer = try .node(isServer: true, credentials, requiresCertificate: false)
            self.client = try .node(isServer: false, credentials)
        } catch {
            throw .failed("the TLS library rejected the node's certificate: \(error)")
        }
    }

    /// Secures an inbound channel.
    ///
    /// If `admitsNewcomers` is true, a peer without a certificate is accepted and reported as
    /// ``AuthenticatedPeer/newcomer``.
    package func secureServer(_ channel: any Channel, admitsNewcomers: Bool = false) throws {
        let authentication = PeerAuthentication(admitsNewcomers: admitsNewcomers) {
            chain throws(PeerRefusal) in try self.judge(chain)
        }
        try channel.pipeline.secure(admitsNewcomers ? self.openServer : self.server, authentication)
    }

    /// Secures an outbound channel.
    ///
    /// `expected` is the node that must be at the other end, or nil to accept any node of the cluster.
    package func secureClient(_ channel: any Channel, expecting expected: ReplicaID?) throws {
        let authentication = PeerAuthentication { chain throws(PeerRefusal) in
            let certificate = try self.judge(chain)
            guard let expected, certificate.identity.id != expected else { return certificate }
            throw .otherNode(certificate.identity, expected: expected)
        }
        try channel.pipeline.secure(self.client, authentication)
    }

    /// Performs only the handshake on a channel, with any node of the cluster.
    ///
    /// On the ``AuthenticatedPeer`` event, the caller must pass the result and a duplicate of the channel's socket to a
    /// ``TLSSocket``, and close the channel.
    package func authenticate(_ channel: any Channel, isServer: Bool) throws -> TLSSession {
        let authentication = PeerAuthentication { chain throws(PeerRefusal) in try self.judge(chain) }
        let connection = try TLSConnection(isServer ? self.server : self.client, verifier: authentication.verify)
        let codec = TLSChannelCodec(connection)
        codec.stopsAfterHandshake = true
        try channel.pipeline.syncOperations.addHandlers(codec, authentication)
        return TLSSession(connection: connection)
    }

    private func judge(_ chain: [[UInt8]]) throws(PeerRefusal) -> NodeCertificate {
        do {
            return try self.authority.verify(chain[0], at: self.clock.millisecondsSince1970)
        } catch {
            throw .certificate(error)
        }
    }
}

/// The TLS configuration for a join request.
///
/// The joining machine presents no certificate, and authenticates the cluster with its join token or secret.
package struct JoiningTLS: Sendable {
    private let isTrusted: @Sendable (_ authority: [UInt8]) -> Bool
    private let refusal: PeerRefusal
    private let clock: any WallClock
    private let client: TLSContext

    package init(_ token: JoinToken, clock: any WallClock) throws(PeerRefusal) {
        try self.init(clock: clock, refusal: .otherCluster) { Digest(of: $0) == token.authority }
    }

    package init(secret: ClusterSecret, clock: any WallClock) throws(PeerRefusal) {
        try self.init(clock: clock, refusal: .otherSecret) { bytes in
            guard let certificate = try? AuthorityCertificate(bytes: bytes) else { return false }
            return secret.authority(of: certificate) != nil
        }
    }

    private init(
        clock: any WallClock,
        refusal: PeerRefusal,
        isTrusted: @escaping @Sendable ([UInt8]) -> Bool
    ) throws(PeerRefusal) {
        self.isTrusted = isTrusted
        self.refusal = refusal
        self.clock = clock
        do {
            self.client = try .node(isServer: false, nil)
        } catch {
            throw .failed("the TLS library cannot be set up: \(error)")
        }
    }

    /// Secures an outbound channel to a node of the cluster.
    ///
    /// Do not send the token's secret before the ``AuthenticatedPeer`` event.
    package func secureClient(_ channel: any Channel) throws {
        let authentication = PeerAuthentication { chain throws(PeerRefusal) in try self.judge(chain) }
        try channel.pipeline.secure(self.client, authentication)
    }

    /// Verifies that the chain ends with a trusted authority, and that this authority issued the peer's certificate.
    private func judge(_ chain: [[UInt8]]) throws(PeerRefusal) -> NodeCertificate {
        guard let bytes = chain.last, self.isTrusted(bytes) else { throw self.refusal }
        do {
            let authority = try AuthorityCertificate(bytes: bytes)
            return try authority.verify(chain[0], at: self.clock.millisecondsSince1970)
        } catch {
            throw .certificate(error)
        }
    }
}

extension ChannelPipeline {
    fileprivate func secure(_ context: TLSContext, _ authentication: PeerAuthentication) throws {
        let connection = try TLSConnection(context, verifier: authentication.verify)
        try self.syncOperations.addHandlers(TLSChannelCodec(connection), authentication)
    }
}
