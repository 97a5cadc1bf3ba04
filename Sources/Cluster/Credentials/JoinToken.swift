/// A single-use token that admits one machine to a cluster.
///
/// Its text form is a single word: `weir1` followed by 84 base-32 characters. These encode the fingerprint of the
/// authority's certificate (32 bytes), the secret (16 bytes) and a checksum (the first 4 bytes of a digest of both).
/// The joining node uses the fingerprint to authenticate the cluster before it sends the secret. The checksum detects
/// copying errors.
///
/// Source: docs/decisions/0021-a-cluster-has-one-certificate-authority-and-uses-ed25519-keys.md
package struct JoinToken: Hashable, Sendable, CustomStringConvertible, CustomReflectable {
    package static let secretByteCount = 16
    private static let checkByteCount = 4
    private static let prefix = "weir1"
    private static let digitCount = 84

    /// The fingerprint of the authority's certificate.
    package let authority: Digest

    /// The secret, which the joining node sends only to the cluster.
    package let secret: [UInt8]

    /// Returns a new random token for joining the cluster that has the given certificate authority.
    package static func random(for authority: Digest) -> JoinToken {
        JoinToken(authority: authority, secret: Secret.random(count: Self.secretByteCount))
    }

    private init(authority: Digest, secret: [UInt8]) {
        self.authority = authority
        self.secret = secret
    }

    /// The digest that the cluster stores instead of the secret.
    package var digest: Digest { Self.digest(of: self.secret) }

    /// Returns the digest that the cluster uses to look up a received secret.
    package static func digest(of secret: [UInt8]) -> Digest {
        Digest(of: Array("weir join token 1".utf8) + secret)
    }

    // MARK: Text

    /// The token as a string for users to copy.
    ///
    /// Anyone who has it can join the cluster.
    package var text: String {
        Self.prefix + Base32.text(self.authority.bytes + self.secret + Self.check(self.authority.bytes + self.secret))
    }

    /// Parses a token that a user typed or pasted.
    package init(_ text: String) throws(JoinTokenError) {
        guard text.hasPrefix(Self.prefix) else { throw .notAToken }
        let digits = text.utf8.dropFirst(Self.prefix.utf8.count)
        guard digits.count == Self.digitCount else { throw .wrongLength(digits.count, expected: Self.digitCount) }
        guard let bytes = Base32.bytes(digits) else { throw .mistyped }
        let content = Array(bytes.dropLast(Self.checkByteCount))
        guard Array(bytes.suffix(Self.checkByteCount)) == Self.check(content),
            let authority = Digest(bytes: content.prefix(Digest.byteCount))
        else { throw .mistyped }
        self.init(authority: authority, secret: Array(content.dropFirst(Digest.byteCount)))
    }

    private static func check(_ content: [UInt8]) -> [UInt8] {
        Array(Digest(of: content).bytes.prefix(self.checkByteCount))
    }

    /// A description that identifies the token by its digest, so that the secret never appears in a log.
    package var description: String { "join token \(self.digest)" }
    package var customMirror: Mirror { Mirror(self, children: ["digest": self.digest]) }
}

/// An error in parsing a join token.
///
/// Error messages never quote the input, because it may contain most of a valid token.
package enum JoinTokenError: Error, Hashable, Sendable, CustomStringConvertible {
    case notAToken
    case wrongLength(Int, expected: Int)
    case mistyped

    package var description: String {
        let reason =
            switch self {
            case .notAToken: "it does not start with 'weir1'"
            case .wrongLength(let count, let expected):
                "it has \(count) characters after 'weir1' instead of \(expected), so part of it is missing or "
                    + "something was added"
            case .mistyped: "it contains an incorrect character"
            }
        return
            "cannot read the join token: \(reason); copy the whole line that 'weir cluster token' prints on a node of "
            + "the cluster"
    }
}

/// The base-32 encoding in lower case, with five bits per digit and no padding (RFC 4648 §6).
enum Base32 {
    private static let digits = Array("abcdefghijklmnopqrstuvwxyz234567".utf8)

    static func text(_ bytes: [UInt8]) -> String {
        var text: [UInt8] = []
        var bits: UInt32 = 0
        var count: UInt32 = 0
        for byte in bytes {
            bits = bits << 8 | UInt32(byte)
            count += 8
            while count >= 5 {
                count -= 5
                text.append(self.digits[Int(bits >> count & 31)])
            }
        }
        if count > 0 { text.append(self.digits[Int(bits << (5 - count) & 31)]) }
        return String(decoding: text, as: UTF8.self)
    }

    /// Decodes a string.
    ///
    /// Returns nil for invalid characters or non-zero leftover bits, so that each value has exactly one encoding.
    static func bytes(_ text: some Sequence<UInt8>) -> [UInt8]? {
        var bytes: [UInt8] = []
        var bits: UInt32 = 0
        var count: UInt32 = 0
        for digit in text {
            guard let value = self.digits.firstIndex(of: digit) else { return nil }
            bits = bits << 5 | UInt32(value)
            count += 5
            if count >= 8 {
                count -= 8
                bytes.append(UInt8(truncatingIfNeeded: bits >> count))
            }
        }
        guard count < 5, bits & (1 << count - 1) == 0 else { return nil }
        return bytes
    }
}
