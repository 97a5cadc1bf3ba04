package import CoreTypes
package import Credentials
package import Environment
package import NIOCore

/// Secures the connections of a node: TLS 1.3, on which both sides show a certificate of the cluster's authority.
///
/// Host names mean nothing: a node is who its certificate says, wherever it answers. Each function adds handlers to the end of
/// a channel's pipeline; those that come behind them get an ``AuthenticatedPeer`` as an event before they read anything, or a
/// ``PeerRefusal`` as an error, and then the channel is closed.
///
/// A value for the time of one certificate: after it was renewed, new connections take another.
///
/// Isolation: the event loop of the channel, as in an initializer of a bootstrap.
package struct NodeTLS: Sendable {
    private let authority: AuthorityCertificate
    private let clock: any WallClock
    private let client: TLSContext
    private let server: TLSContext
    private let openServer: TLSContext

    /// Prepares the contexts; takes a millisecond, and belongs on no event loop.
    package init(_ credentials: NodeCredentials, clock: any WallClock) throws(PeerRefusal) {
        self.authority = credentials.authority
        self.clock = clock
        do {
            self.server = try .node(isServer: true, credentials)
            self.openServer = try .node(isServer: true, credentials, requiresCertificate: false)
            self.client = try .node(isServer: false, credentials)
        } catch {
            throw .failed("the TLS library refuses the node's certificate: \(error)")
        }
    }

    /// Secures a channel that somebody opened to this node.
    ///
    /// `admitsNewcomers`: Whether a peer may come without a certificate; it is then announced as ``AuthenticatedPeer/newcomer``.
    package func secureServer(_ channel: any Channel, admitsNewcomers: Bool = false) throws {
        let authentication = PeerAuthentication(admitsNewcomers: admitsNewcomers) {
            chain throws(PeerRefusal) in try self.judge(chain)
        }
        try channel.pipeline.secure(admitsNewcomers ? self.openServer : self.server, authentication)
    }

    /// Secures a channel that this node opened to another.
    ///
    /// `expected`: Who has to answer there; nil where any node of the cluster will do.
    package func secureClient(_ channel: any Channel, expecting expected: ReplicaID?) throws {
        let authentication = PeerAuthentication { chain throws(PeerRefusal) in
            let certificate = try self.judge(chain)
            guard let expected, certificate.identity.id != expected else { return certificate }
            throw .otherNode(certificate.identity, expected: expected)
        }
        try channel.pipeline.secure(self.client, authentication)
    }

    private func judge(_ chain: [[UInt8]]) throws(PeerRefusal) -> NodeCertificate {
        do {
            return try self.authority.verify(chain[0], at: self.clock.millisecondsSince1970)
        } catch {
            throw .certificate(error)
        }
    }
}

/// Secures the connection over which a machine asks to join: it shows no certificate, and knows the cluster by its token.
package struct JoiningTLS: Sendable {
    private let token: JoinToken
    private let clock: any WallClock
    private let client: TLSContext

    package init(_ token: JoinToken, clock: any WallClock) throws(PeerRefusal) {
        self.token = token
        self.clock = clock
        do {
            self.client = try .node(isServer: false, nil)
        } catch {
            throw .failed("the TLS library can't be set up: \(error)")
        }
    }

    /// Secures a channel that was opened to a node of the cluster.
    ///
    /// Once the ``AuthenticatedPeer`` is announced, the token's secret may be sent, and not before.
    package func secureClient(_ channel: any Channel) throws {
        let authentication = PeerAuthentication { chain throws(PeerRefusal) in try self.judge(chain) }
        try channel.pipeline.secure(self.client, authentication)
    }

    /// Finds the authority by its fingerprint, and then holds the node's certificate against it.
    private func judge(_ chain: [[UInt8]]) throws(PeerRefusal) -> NodeCertificate {
        guard let bytes = chain.last, Digest(of: bytes) == self.token.authority else { throw .otherCluster }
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
