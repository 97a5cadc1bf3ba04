/// The rules that determine the byte length of a character in an encoding.
///
/// They allow a character that cannot be converted to be skipped as a whole.
enum CharacterFraming {
    case singleByte
    case shiftJIS
    /// Big5, GBK, Unified Hangul and Johab.
    case doubleByte
    case gb18030
    case eucJP
    case eucTW
    case iso2022

    /// Selects the rules for an encoding, given the encoding's name in the C library.
    init(_ name: String) {
        self =
            switch name {
            case "CP932": .shiftJIS
            case "CP936", "CP949", "CP950", "BIG5-HKSCS", "JOHAB": .doubleByte
            case "GB18030": .gb18030
            case "EUC-JP": .eucJP
            case "EUC-TW": .eucTW
            case "ISO-2022-JP": .iso2022
            default: .singleByte
            }
    }

    /// The maximum length of a character in bytes.
    static let lengthLimit = 4

    /// Returns the length of the invalid character at the start of `bytes`, which must not be empty.
    ///
    /// The character never includes an ASCII byte that could be a separator, a quote or a line end.
    func invalidLength(_ bytes: [UInt8]) -> Int {
        let lead = bytes[0]
        let length = { (most: Int, trail: ClosedRange<UInt8>) in
            1 + bytes.dropFirst().prefix(most - 1).prefix(while: trail.contains).count
        }
        switch (self, lead) {
        case (.gb18030, 0x81...0xFE) where Self.hasFourByteForm(bytes): return 4
        case (.shiftJIS, 0x81...0x9F), (.shiftJIS, 0xE0...0xFC), (.doubleByte, 0x81...0xFE), (.gb18030, 0x81...0xFE):
            return length(2, 0x80...0xFE)
        case (.eucJP, 0x8F): return length(3, 0xA1...0xFE)
        case (.eucTW, 0x8E): return length(4, 0xA1...0xFE)
        case (.eucJP, 0x8E), (.eucJP, 0xA1...0xFE), (.eucTW, 0xA1...0xFE): return length(2, 0xA1...0xFE)
        // A byte in this range can be invalid only while an escape sequence has selected two-byte mode.
        case (.iso2022, 0x21...0x7E): return length(2, 0x21...0x7E)
        default: return 1
        }
    }

    private static func hasFourByteForm(_ bytes: [UInt8]) -> Bool {
        let digits: ClosedRange<UInt8> = 0x30...0x39
        return bytes.count >= 4 && digits.contains(bytes[1]) && (0x81...0xFE).contains(bytes[2])
            && digits.contains(bytes[3])
    }
}
