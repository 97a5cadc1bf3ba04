private import CCrypto

/// A SHA-256 digest.
///
/// The digest of a certificate is its fingerprint.
package struct Digest: Hashable, Sendable, CustomStringConvertible {
    package static let byteCount = 32

    /// The 32 bytes of the digest.
    package let bytes: [UInt8]

    /// Computes the digest of `content`.
    package init(of content: [UInt8]) {
        var bytes = [UInt8](repeating: 0, count: Self.byteCount)
        let isDone = unsafe weir_digest(content, content.count, &bytes)
        precondition(isDone == 1, "libcrypto failed to compute a SHA-256 digest")
        self.bytes = bytes
    }

    /// Wraps a previously computed digest, or returns nil unless there are exactly 32 bytes.
    package init?(bytes: some Collection<UInt8>) {
        guard bytes.count == Self.byteCount else { return nil }
        self.bytes = Array(bytes)
    }

    package var description: String { Hexadecimal.text(self.bytes) }
}

/// Conversion between bytes and lower-case hexadecimal strings.
enum Hexadecimal {
    static func text(_ bytes: some Sequence<UInt8>) -> String {
        bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }

    /// Returns the decoded bytes, or nil unless `text` consists entirely of pairs of lower-case hexadecimal digits.
    static func bytes(_ text: some StringProtocol) -> [UInt8]? {
        let digits = text.utf8.map { digit -> UInt8? in
            switch digit {
            case UInt8(ascii: "0")...UInt8(ascii: "9"): digit - UInt8(ascii: "0")
            case UInt8(ascii: "a")...UInt8(ascii: "f"): digit - UInt8(ascii: "a") + 10
            default: nil
            }
        }
        guard digits.count.isMultiple(of: 2) else { return nil }
        var bytes: [UInt8] = []
        for index in stride(from: 0, to: digits.count, by: 2) {
            guard let high = digits[index], let low = digits[index + 1] else { return nil }
            bytes.append(high << 4 | low)
        }
        return bytes
    }
}

/// A source of cryptographically secure random bytes.
enum Secret {
    static func random(count: Int) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        let isDone = unsafe weir_random(&bytes, count)
        precondition(isDone == 1, "the system failed to provide random numbers")
        return bytes
    }
}
