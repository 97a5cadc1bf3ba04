/// Percent-encoding (RFC 3986 §2.1).
package enum PercentEncoding {
    /// Encodes every byte except letters, digits and `-._~`.
    @inlinable package static func encode(_ bytes: some Sequence<UInt8>, to output: (UInt8) -> Void) {
        for byte in bytes {
            switch Unicode.Scalar(byte) {
            case "A"..."Z", "a"..."z", "0"..."9", "-", ".", "_", "~": output(byte)
            default:
                output(UInt8(ascii: "%"))
                for half in [byte >> 4, byte & 15] { output(half + (half < 10 ? 48 : 55)) }
            }
        }
    }

    /// Decodes text, and returns false if a `%` is not followed by two hexadecimal digits.
    @inlinable package static func decode(
        _ text: some Sequence<UInt8>,
        plusIsSpace: Bool,
        to output: (UInt8) -> Void
    ) -> Bool {
        var bytes = text.makeIterator()
        while let byte = bytes.next() {
            guard byte == UInt8(ascii: "%") else {
                output(plusIsSpace && byte == UInt8(ascii: "+") ? UInt8(ascii: " ") : byte)
                continue
            }
            guard let high = bytes.next().flatMap(Self.digit), let low = bytes.next().flatMap(Self.digit) else {
                return false
            }
            output(high << 4 | low)
        }
        return true
    }

    /// Returns the decoded bytes, or nil if the text is malformed.
    @inlinable package static func decoded(_ text: some Sequence<UInt8>, plusIsSpace: Bool) -> [UInt8]? {
        var decoded: [UInt8] = []
        return Self.decode(text, plusIsSpace: plusIsSpace) { decoded.append($0) } ? decoded : nil
    }

    @inlinable package static func digit(_ byte: UInt8) -> UInt8? {
        if byte &- UInt8(ascii: "0") < 10 { return byte - UInt8(ascii: "0") }
        return (byte | 0x20) &- UInt8(ascii: "a") < 6 ? (byte | 0x20) - UInt8(ascii: "a") + 10 : nil
    }
}
