import ClusterMessages
import CoreTypes
import Credentials
import Environment
import EventLoops
import FoundationEssentials
import NIOCore
import Platform
import SecureChannels

/// Certificate handling.
///
/// A node that has a certificate communicates only with peers that also have one.
extension ClusterNode {
    nonisolated var store: CredentialsStore {
        var store = CredentialsStore(dataDirectory: self.configuration.directory)
        store.secret = self.configuration.secret
        return store
    }

    /// The name for this node's certificate.
    ///
    /// It is only for display. Some hosts, such as IPv6 addresses, are not valid node names.
    nonisolated var name: NodeName {
        guard let name = NodeName(self.configuration.listen.host) ?? NodeName("node") else {
            preconditionFailure("'node' is a valid name")
        }
        return name
    }

    nonisolated var time: Int64 { self.configuration.clock.millisecondsSince1970 }

    /// The cluster named in this node's certificate, or nil if the node has none.
    var securedCluster: String? { self.credentials.map { "\($0.identity.cluster)" } }

    func loadCredentials() throws(ClusterError) {
        do {
            try self.use(self.store.load(at: self.time))
        } catch {
            throw .node("\(error)")
        }
    }

    /// Sets the credentials that secure new connections.
    private func use(_ credentials: NodeCredentials?) throws {
        self.tls = try credentials.map { try NodeTLS($0, clock: self.configuration.clock) }
        self.credentials = credentials
    }

    // MARK: Renewal

    /// Renews this node's certificate for another year once half of its validity period has passed.
    ///
    /// A node that has the certificate authority's key issues its own certificate. Other nodes send a request to all
    /// members, one of which has the key.
    func renewCertificateIfDue() async {
        guard let credentials = self.credentials, credentials.certificate.isRenewalDue(at: self.time) else { return }
        let (store, time) = (self.store, self.time)
        do {
            let own = try await self.files.runIfActive { try store.load(at: time) }
            guard own?.certificate.isRenewalDue(at: time) != false else { return try self.use(own) }
            var request = Weir_Cluster_JoinRequest()
            request.version = Self.protocolVersion
            request.certificateRequest = Array(
                CertificateRequest(
                    name: credentials.identity.name,
                    key: credentials.key,
                    authority: credentials.authority.fingerprint
                ).bytes
            )
            for node in self.addresses.keys.sorted() { self.send(.join(request), to: node) }
            self.flushLinks()
        } catch {
            self.log("cannot renew this node's certificate: \(error)")
        }
    }

    /// Issues a new certificate to the requesting member if this node has the certificate authority's key.
    func renewCertificate(of node: ReplicaID, _ request: Weir_Cluster_JoinRequest) async {
        guard self.credentials != nil, let request = CertificateRequest(bytes: Array(request.certificateRequest)) else {
            return
        }
        let (store, time) = (self.store, self.time)
        do {
            let certificate = try await self.files.runIfActive {
                try store.loadAuthority()?.certify(request, as: node, at: time)
            }
            guard let certificate else { return }
            var reply = Weir_Cluster_JoinReply()
            reply.certificate = Array(certificate.bytes)
            self.send(.joined(reply), to: node)
            self.flushLinks()
        } catch {
            self.log("cannot renew the certificate of node \(node): \(error)")
        }
    }

    func takeCertificate(_ reply: Weir_Cluster_JoinReply) async {
        // Several nodes may reply to one renewal request, so ignore the reply if the certificate is already renewed.
        guard self.credentials?.certificate.isRenewalDue(at: self.time) == true else { return }
        let (store, time) = (self.store, self.time)
        do {
            try self.use(try await self.files.runIfActive { try store.renew(Array(reply.certificate), at: time) })
            self.log("this node's certificate was renewed")
        } catch {
            self.log("cannot use the received certificate: \(error)")
        }
    }

    // MARK: Joining

    /// Adds the join token's secret and a certificate request to the given join request, and returns the private key
    /// for the certificate.
    func prepareJoining(_ request: inout Weir_Cluster_JoinRequest) throws(ClusterError) -> PrivateKey? {
        guard let token = self.configuration.joinToken else { return nil }
        do {
            let key = try self.store.joiningKey(at: self.time)
            request.secret = Array(token.secret)
            request.certificateRequest = Array(
                CertificateRequest(name: self.name, key: key, authority: token.authority).bytes
            )
            return key
        } catch {
            throw .node("\(error)")
        }
    }

    func keepCredentials(_ reply: Weir_Cluster_JoinReply, _ key: PrivateKey?) throws {
        guard let token = self.configuration.joinToken, key != nil else { return }
        _ = try self.store.join(
            token,
            authority: Array(reply.authority),
            certificate: Array(reply.certificate),
            at: self.time
        )
        try self.loadCredentials()
    }

    // MARK: Admitting

    /// Checks the token or signature of a joining node before the node is assigned a number.
    func checkToken(_ request: Weir_Cluster_JoinRequest) async throws {
        guard self.credentials != nil else { return }
        let (store, time) = (self.store, self.time)
        let newcomer = try Self.newcomer(request)
        try await self.files.runIfActive {
            guard let authority = try store.loadAuthority() else {
                throw ClusterError.refused(
                    "this node cannot issue certificates; join through the node on which 'weir cluster init' ran"
                )
            }
            guard request.signature.isEmpty else {
                if authority.key.publicKey.verifies(request.signature, of: request.signedFields) { return }
                throw ClusterError.refused("the join request was not signed with this cluster's secret")
            }
            try store.changeTokens { tokens throws(JoinRefusal) in
                var tried = tokens
                _ = try tried.redeem(newcomer.digest, for: newcomer.request.key, as: ReplicaID(node: 0), at: time)
            }
        }
    }

    /// Redeems a joining node's token, and adds its new certificate to the reply.
    func certify(
        _ id: ReplicaID,
        _ request: Weir_Cluster_JoinRequest,
        _ reply: inout Weir_Cluster_JoinReply
    ) async throws {
        guard self.credentials != nil else { return }
        let (store, time) = (self.store, self.time)
        let newcomer = try Self.newcomer(request)
        let (authority, certificate) = try await self.files.runIfActive {
            guard let authority = try store.loadAuthority() else {
                throw ClusterError.refused("the key of the certificate authority is missing")
            }
            if request.signature.isEmpty {
                _ = try store.changeTokens { tokens throws(JoinRefusal) in
                    try tokens.redeem(newcomer.digest, for: newcomer.request.key, as: id, at: time)
                }
            }
            let certificate = try authority.certify(newcomer.request, as: id, at: time)
            return (authority.certificate.bytes, certificate.bytes)
        }
        reply.authority = Array(authority)
        reply.certificate = Array(certificate)
    }

    private static func newcomer(
        _ request: Weir_Cluster_JoinRequest
    ) throws(ClusterError) -> (digest: Digest, request: CertificateRequest) {
        guard let certificateRequest = CertificateRequest(bytes: Array(request.certificateRequest)) else {
            throw .refused(
                "this cluster requires secured connections; join with --token and the token that 'weir cluster token' "
                    + "prints"
            )
        }
        return (JoinToken.digest(of: Array(request.secret)), certificateRequest)
    }
}
