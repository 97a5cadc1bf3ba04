package import CoreTypes

/// The purpose of a signed message.
///
/// A signature for one purpose is invalid for another.
package enum MessagePurpose: String, CaseIterable, Sendable {
    case memberRecord = "weir member record 1"
    case probeRequest = "weir probe request 1"
    case probeResponse = "weir probe response 1"
}

/// The signed content of a message, which lets any node verify the message's origin even if it was relayed.
package struct SignedContent: Hashable, Sendable {
    package let purpose: MessagePurpose
    package let origin: ReplicaID
    private let subject: ReplicaID
    private let values: [UInt64]

    /// Creates the content to sign.
    ///
    /// `subject` is the node that the message is about.
    package init(_ purpose: MessagePurpose, origin: ReplicaID, subject: ReplicaID, values: [UInt64]) {
        self.purpose = purpose
        self.origin = origin
        self.subject = subject
        self.values = values
    }

    fileprivate func fields(in cluster: ClusterID) -> SignedFields {
        var fields = SignedFields(purpose: self.purpose.rawValue)
        fields.append(cluster.bytes)
        for node in [self.origin, self.subject] {
            fields.append(UInt64(node.node))
            fields.append(UInt64(node.incarnation))
        }
        for value in self.values { fields.append(value) }
        return fields
    }
}

/// A signer of the messages that originate on a node.
package struct MessageSigner: Sendable {
    private let credentials: NodeCredentials

    package init(_ credentials: NodeCredentials) { self.credentials = credentials }

    /// The certificate that accompanies each signature, so that receivers can verify it without prior contact with this
    /// node.
    package var certificate: [UInt8] { self.credentials.certificate.bytes }

    package func sign(_ content: SignedContent) -> [UInt8] {
        self.credentials.key.sign(content.fields(in: self.credentials.identity.cluster))
    }
}

/// A verifier that checks that a message was signed by the node on which it originated.
///
/// It does not check validity periods, because a relayed message may carry a certificate that has since been renewed
/// with the same key.
package struct MessageVerifier: Sendable {
    /// The maximum number of cached certificates.
    ///
    /// The cache is cleared when it is full.
    private static let certificateLimit = 4_096

    private let authority: AuthorityCertificate
    private var certificates: [[UInt8]: NodeCertificate] = [:]

    package init(authority: AuthorityCertificate) { self.authority = authority }

    /// Returns whether `certificate` is a valid certificate of the message's origin and `signature` was created with
    /// its key.
    package mutating func verifies(_ signature: [UInt8], of content: SignedContent, certificate: [UInt8]) -> Bool {
        guard let signer = self.read(certificate), signer.identity.id == content.origin else { return false }
        return signer.key.verifies(signature, of: content.fields(in: self.authority.cluster))
    }

    private mutating func read(_ bytes: [UInt8]) -> NodeCertificate? {
        if let known = self.certificates[bytes] { return known }
        guard let certificate = try? self.authority.read(bytes) else { return nil }
        if self.certificates.count >= Self.certificateLimit { self.certificates = [:] }
        self.certificates[bytes] = certificate
        return certificate
    }
}
