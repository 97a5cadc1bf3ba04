package import CoreTypes

/// The certificate of a cluster's certificate authority, which is sufficient to authenticate the cluster's nodes.
package struct AuthorityCertificate: Hashable, Sendable {
    /// The DER-encoded X.509 certificate.
    package let bytes: [UInt8]
    package let cluster: ClusterID

    /// The fingerprint of the certificate, which is included in join tokens.
    package let fingerprint: Digest
    let key: PublicKey

    /// Parses a self-signed authority certificate.
    ///
    /// This does not check that it is the expected authority. The caller must compare its ``fingerprint`` or trust its
    /// source.
    package init(bytes: [UInt8]) throws(CertificateError) {
        guard let content = CertificateContent(reading: bytes) else { throw .unreadable }
        let prefix = "weir://"
        guard content.isAuthority, content.name.hasPrefix(prefix), CertificateContent.isIssued(bytes, by: content.key),
            let cluster = ClusterID(content.name.dropFirst(prefix.count))
        else { throw .notAnAuthority }
        self.bytes = bytes
        self.cluster = cluster
        self.fingerprint = Digest(of: bytes)
        self.key = content.key
    }

    /// Parses a peer's certificate and verifies that it is valid for a node of this cluster.
    ///
    /// `time` is in milliseconds since 1970.
    package func verify(_ bytes: [UInt8], at time: Int64) throws(CertificateError) -> NodeCertificate {
        let certificate = try self.read(bytes)
        let (identity, validity) = (certificate.identity, certificate.validity)
        guard time >= validity.lowerBound else {
            throw .notYetValid(identity, forSeconds: (validity.lowerBound - time) / 1_000)
        }
        guard time <= validity.upperBound else {
            throw .expired(identity, sinceSeconds: (time - validity.upperBound) / 1_000)
        }
        return certificate
    }

    /// Parses and verifies a node's certificate without checking its validity period.
    func read(_ bytes: [UInt8]) throws(CertificateError) -> NodeCertificate {
        guard let content = CertificateContent(reading: bytes) else { throw .unreadable }
        guard CertificateContent.isIssued(bytes, by: self.key) else { throw .otherAuthority }
        guard !content.isAuthority, let identity = NodeIdentity(uri: content.name), identity.cluster == self.cluster
        else { throw .notANode }
        return NodeCertificate(bytes: bytes, identity: identity, key: content.key, validity: content.validity)
    }
}

/// The certificate of a node, as verified by ``AuthorityCertificate/verify(_:at:)``.
package struct NodeCertificate: Hashable, Sendable {
    /// The DER-encoded X.509 certificate.
    package let bytes: [UInt8]
    package let identity: NodeIdentity

    /// The public key that verifies the node's signatures.
    package let key: PublicKey

    /// The validity period in milliseconds since 1970.
    package let validity: ClosedRange<Int64>

    /// Returns whether half of the validity period has passed.
    ///
    /// Certificates are renewed at that point, so that a cluster can be offline for half the period before they expire.
    package func isRenewalDue(at time: Int64) -> Bool {
        time >= self.validity.lowerBound + (self.validity.upperBound - self.validity.lowerBound) / 2
    }
}

/// A cluster's certificate authority, including the private key that signs node certificates.
package struct Authority: Sendable {
    package let certificate: AuthorityCertificate
    package let key: PrivateKey

    /// The validity period of an authority's certificate in days.
    ///
    /// It must exceed the cluster's lifetime, because replacing the authority is not supported yet.
    private static let authorityDays: Int64 = 36_500

    /// The validity period of a node certificate in days.
    ///
    /// It is long enough for a cluster that is offline for months, and short enough that a lost disk does not remain a
    /// risk forever.
    private static let nodeDays: Int64 = 365

    /// The number of days by which new certificates are backdated, so that nodes with slow clocks accept them.
    private static let clockDifferenceDays: Int64 = 1

    /// Creates an authority, or returns nil if the key does not match the certificate.
    package init?(certificate: AuthorityCertificate, key: PrivateKey) {
        guard certificate.key == key.publicKey else { return nil }
        self.certificate = certificate
        self.key = key
    }

    /// Creates the authority of a new cluster.
    ///
    /// `time` is in milliseconds since 1970.
    package static func make(at time: Int64) throws(CertificateError) -> Authority {
        try self.make(.random(), key: .random(), at: time)
    }

    static func make(_ cluster: ClusterID, key: PrivateKey, at time: Int64) throws(CertificateError) -> Authority {
        let name = NodeIdentity.uri(of: cluster)
        let validity = Self.validity(from: time, days: Self.authorityDays)
        let content = CertificateContent(key: key.publicKey, name: name, validity: validity, isAuthority: true)
        let certificate = try AuthorityCertificate(bytes: key.certify(content, issuer: name))
        guard let authority = Authority(certificate: certificate, key: key) else { throw .notAnAuthority }
        return authority
    }

    /// Issues a certificate to a node that is already trusted, such as the cluster's first node or a node whose
    /// certificate is about to expire.
    package func certify(
        _ key: PublicKey,
        as id: ReplicaID,
        name: NodeName,
        at time: Int64
    ) throws(CertificateError) -> NodeCertificate {
        let identity = NodeIdentity(cluster: self.certificate.cluster, id: id, name: name)
        let validity = Self.validity(from: time, days: Self.nodeDays)
        let content = CertificateContent(key: key, name: identity.uri, validity: validity, isAuthority: false)
        let bytes = self.key.certify(content, issuer: NodeIdentity.uri(of: identity.cluster))
        return try self.certificate.verify(bytes, at: time)
    }

    /// Issues the certificate that a joining node requests.
    ///
    /// Its join token must already have been redeemed.
    package func certify(
        _ request: CertificateRequest,
        as id: ReplicaID,
        at time: Int64
    ) throws(CertificateError) -> NodeCertificate {
        guard request.isSigned(for: self.certificate.fingerprint) else { throw .requestNotSigned }
        return try self.certify(request.key, as: id, name: request.name, at: time)
    }

    /// Renews a valid certificate for another year, with the same key and identity.
    package func renew(_ certificate: NodeCertificate, at time: Int64) throws(CertificateError) -> NodeCertificate {
        let present = try self.certificate.verify(certificate.bytes, at: time)
        return try self.certify(present.key, as: present.identity.id, name: present.identity.name, at: time)
    }

    private static func validity(from time: Int64, days: Int64) -> ClosedRange<Int64> {
        let day: Int64 = 86_400_000
        let start = max(0, time - Self.clockDifferenceDays * day) / 1_000 * 1_000
        return start...(start + (days + Self.clockDifferenceDays) * day)
    }
}
