internal import CCrypto

/// The unverified contents of a certificate.
struct CertificateContent: Hashable, Sendable {
    /// The maximum size of a certificate that can be parsed.
    ///
    /// Weir's certificates are about 400 bytes long.
    static let byteLimit = 2_048

    let key: PublicKey
    /// The single URI that identifies the certificate's subject.
    let name: String
    /// The validity period in milliseconds since 1970, with a resolution of one second.
    let validity: ClosedRange<Int64>
    let isAuthority: Bool

    init(key: PublicKey, name: String, validity: ClosedRange<Int64>, isAuthority: Bool) {
        precondition(name.utf8.count < WEIR_NAME_BYTES, "the caller must limit the length of the name")
        self.key = key
        self.name = name
        self.validity = validity
        self.isAuthority = isAuthority
    }

    /// Parses a certificate, or returns nil unless the bytes are exactly one certificate with an Ed25519 key and a URI.
    init?(reading bytes: [UInt8]) {
        var content = weir_certificate()
        guard bytes.count <= Self.byteLimit, unsafe weir_read_certificate(bytes, bytes.count, &content) == 1,
            content.not_before <= content.not_after, content.not_before >= 0,
            content.not_after < Int64.max / 1_000
        else { return nil }
        let key = unsafe withUnsafeBytes(of: content.public_key) { unsafe PublicKey(bytes: $0) }
        let name = unsafe withUnsafeBytes(of: content.name) { bytes in
            unsafe String(validating: bytes.prefix { $0 != 0 }, as: UTF8.self)
        }
        guard let key, let name else { return nil }
        self.key = key
        self.name = name
        self.validity = (content.not_before * 1_000)...(content.not_after * 1_000)
        self.isAuthority = content.is_authority == 1
    }

    var plan: weir_certificate {
        var plan = weir_certificate()
        unsafe withUnsafeMutableBytes(of: &plan.public_key) { unsafe $0.copyBytes(from: self.key.bytes) }
        unsafe withUnsafeMutableBytes(of: &plan.name) { unsafe $0.copyBytes(from: self.name.utf8) }
        plan.not_before = self.validity.lowerBound / 1_000
        plan.not_after = self.validity.upperBound / 1_000
        plan.is_authority = self.isAuthority ? 1 : 0
        return plan
    }

    /// Returns whether the certificate was signed by the owner of `key`.
    static func isIssued(_ bytes: [UInt8], by key: PublicKey) -> Bool {
        guard bytes.count <= Self.byteLimit else { return false }
        return unsafe weir_is_issued_by(bytes, bytes.count, key.bytes) == 1
    }
}
