/// A joining node's request for a certificate.
///
/// | offset | bytes | field                                           |
/// | -----: | ----: | ----------------------------------------------- |
/// |      0 |     1 | version, 1                                      |
/// |      1 |    32 | public key                                      |
/// |     33 |    64 | signature by that key, over authority and name  |
/// |     97 |     – | name of the node, up to the end, 1…63 bytes     |
///
/// Source: docs/decisions/0021-a-cluster-has-one-certificate-authority-and-uses-ed25519-keys.md
package struct CertificateRequest: Hashable, Sendable {
    package let key: PublicKey
    package let name: NodeName
    private let signature: [UInt8]

    private static let version: UInt8 = 1
    private static let headerBytes = 1 + PublicKey.byteCount + PublicKey.signatureByteCount

    /// Creates a request, signed with `key`, for the authority with the given fingerprint.
    package init(name: NodeName, key: PrivateKey, authority: Digest) {
        self.key = key.publicKey
        self.name = name
        self.signature = key.sign(Self.fields(name: name, authority: authority))
    }

    /// Parses a request, or returns nil if the bytes are malformed.
    package init?(bytes: [UInt8]) {
        guard bytes.count > Self.headerBytes, bytes.count <= Self.headerBytes + NodeName.byteLimit,
            bytes[0] == Self.version, let key = PublicKey(bytes: bytes[1..<(1 + PublicKey.byteCount)]),
            let text = String(validating: bytes[Self.headerBytes...], as: UTF8.self), let name = NodeName(text)
        else { return nil }
        self.key = key
        self.name = name
        self.signature = Array(bytes[(1 + PublicKey.byteCount)..<Self.headerBytes])
    }

    package var bytes: [UInt8] { [Self.version] + self.key.bytes + self.signature + Array(self.name.text.utf8) }

    /// Returns whether the requester has the private key and signed the request for this authority.
    func isSigned(for authority: Digest) -> Bool {
        self.key.verifies(self.signature, of: Self.fields(name: self.name, authority: authority))
    }

    private static func fields(name: NodeName, authority: Digest) -> SignedFields {
        var fields = SignedFields(purpose: "weir certificate request 1")
        fields.append(authority.bytes)
        fields.append(Array(name.text.utf8))
        return fields
    }
}
