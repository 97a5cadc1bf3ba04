/// The base64 encoding with padding (RFC 4648 §4).
package enum Base64 {
    package enum Problem: String, Sendable {
        case invalidCharacter = "the text contains a character that is not valid in this encoding"
        case truncated = "the encoded text is truncated, because its last byte is incomplete"
    }

    @inlinable package static func encode(_ bytes: some Sequence<UInt8>, to output: (UInt8) -> Void) {
        var (bits, count): (Int, Int) = (0, 0)
        for byte in bytes {
            (bits, count) = ((bits << 8 | Int(byte)) & 0xFFFF, count + 8)
            while count >= 6 {
                count -= 6
                output(Self.digit(bits >> count))
            }
        }
        guard count > 0 else { return }
        output(Self.digit(bits << (6 - count)))
        for _ in 0..<(6 - count) / 2 { output(UInt8(ascii: "=")) }
    }

    package static func text(of bytes: [UInt8]) -> String {
        var digits: [UInt8] = []
        Self.encode(bytes) { digits.append($0) }
        return String(decoding: digits, as: UTF8.self)
    }

    /// Decodes text, in which white space is ignored and the padding is optional.
    @inlinable package static func decode(_ text: some Sequence<UInt8>, to output: (UInt8) -> Void) -> Problem? {
        var (bits, count, isPadded): (Int, Int, Bool) = (0, 0, false)
        for byte in text where byte != UInt8(ascii: " ") && !(9...13).contains(byte) {
            guard byte != UInt8(ascii: "=") else {
                isPadded = true
                continue
            }
            guard let value = Self.value(ofDigit: byte), !isPadded else { return .invalidCharacter }
            (bits, count) = ((bits << 6 | Int(value)) & 0xFFFF, count + 6)
            guard count >= 8 else { continue }
            count -= 8
            output(UInt8(truncatingIfNeeded: bits >> count))
        }
        return count < 6 ? nil : .truncated
    }

    @inlinable package static func value(ofDigit byte: UInt8) -> UInt8? {
        switch Unicode.Scalar(byte) {
        case "A"..."Z": byte - 65
        case "a"..."z": byte - 71
        case "0"..."9": byte + 4
        case "+": 62
        case "/": 63
        default: nil
        }
    }

    /// Returns the digit for the lowest six bits.
    @inlinable package static func digit(_ bits: Int) -> UInt8 {
        let alphabet: StaticString = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
        return unsafe alphabet.utf8Start[bits & 63]
    }
}
