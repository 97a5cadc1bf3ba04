private import CCrypto

/// An Ed25519 public key, which verifies its owner's signatures.
package struct PublicKey: Hashable, Sendable, CustomStringConvertible {
    package static let byteCount = 32
    package static let signatureByteCount = 64

    /// The 32 bytes of the key.
    package let bytes: [UInt8]

    /// Creates a key, or returns nil unless there are exactly 32 bytes.
    ///
    /// An invalid curve point is detected only during verification.
    package init?(bytes: some Collection<UInt8>) {
        guard bytes.count == Self.byteCount else { return nil }
        self.bytes = Array(bytes)
    }

    /// Returns whether `signature` is a valid signature of the given fields for this key.
    package func verifies(_ signature: [UInt8], of fields: SignedFields) -> Bool {
        guard signature.count == Self.signatureByteCount else { return false }
        return unsafe weir_is_signed(self.bytes, fields.bytes, fields.bytes.count, signature) == 1
    }

    package var description: String { Hexadecimal.text(self.bytes) }
}

/// An Ed25519 private key, which never leaves the machine on which it was generated.
package struct PrivateKey: Sendable, CustomStringConvertible, CustomReflectable {
    package let publicKey: PublicKey
    private let bytes: [UInt8]

    package static func random() -> PrivateKey {
        guard let key = PrivateKey(bytes: Secret.random(count: PublicKey.byteCount)) else {
            preconditionFailure("any 32 bytes are a private key")
        }
        return key
    }

    init?(bytes: some Collection<UInt8>) {
        guard bytes.count == PublicKey.byteCount else { return nil }
        self.bytes = Array(bytes)
        var publicBytes = [UInt8](repeating: 0, count: PublicKey.byteCount)
        guard unsafe weir_public_key(self.bytes, &publicBytes) == 1, let key = PublicKey(bytes: publicBytes) else {
            return nil
        }
        self.publicKey = key
    }

    package func sign(_ fields: SignedFields) -> [UInt8] {
        var signature = [UInt8](repeating: 0, count: PublicKey.signatureByteCount)
        let isDone = unsafe weir_sign(self.bytes, fields.bytes, fields.bytes.count, &signature)
        precondition(isDone == 1, "libcrypto failed to sign a message")
        return signature
    }

    /// Returns a certificate with `content`, signed with this key.
    func certify(_ content: CertificateContent, issuer: String) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: CertificateContent.byteLimit)
        var plan = content.plan
        let count = unsafe weir_make_certificate(&plan, issuer, self.bytes, &bytes, bytes.count)
        precondition(count > 0, "libcrypto failed to create a certificate from validated names and times")
        return Array(bytes.prefix(count))
    }

    // MARK: Files

    /// The bytes that precede an Ed25519 key in its PKCS #8 form (RFC 8410 §7).
    private static let prefix: [UInt8] = [
        0x30, 0x2E, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2B, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20,
    ]

    /// The key in DER-encoded PKCS #8 form, which other programs can read.
    package var encoded: [UInt8] { Self.prefix + self.bytes }

    /// Parses the format of ``encoded``, or returns nil if the input is anything else.
    package init?(encoded: [UInt8]) {
        guard encoded.starts(with: Self.prefix) else { return nil }
        self.init(bytes: encoded.dropFirst(Self.prefix.count))
    }

    /// A description that identifies the key by its public key, so that the private key never appears in a log.
    package var description: String { "private key of \(self.publicKey)" }
    package var customMirror: Mirror { Mirror(self, children: ["publicKey": self.publicKey]) }
}

/// An unambiguous encoding of the fields that a signature covers.
///
/// Each field is an eight-byte little-endian length followed by its bytes. The first field is the purpose, so that a
/// signature for one purpose is invalid for another.
package struct SignedFields: Sendable {
    fileprivate private(set) var bytes: [UInt8] = []

    package init(purpose: String) {
        self.append(Array(purpose.utf8))
    }

    package mutating func append(_ field: [UInt8]) {
        self.append(length: UInt64(field.count))
        self.bytes += field
    }

    package mutating func append(_ number: UInt64) {
        self.append(length: 8)
        self.append(length: number)
    }

    private mutating func append(length number: UInt64) {
        for place in 0..<UInt64(8) { self.bytes.append(UInt8(truncatingIfNeeded: number >> (8 * place))) }
    }
}
