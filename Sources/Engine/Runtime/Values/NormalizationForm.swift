// This imports the normalisation that the standard library uses for string comparison; see docs/decisions/0044.
@_spi(_Unicode) import Swift

/// A Unicode normalisation form (NFC, NFD, NFKC or NFKD), which maps equivalent strings to the same bytes.
enum NormalizationForm {
    case composed
    case decomposed
    case compatiblyComposed
    case compatiblyDecomposed

    static let names = "nfc, nfd, nfkc or nfkd"

    init?(name: String) {
        switch name {
        case "nfc": self = .composed
        case "nfd": self = .decomposed
        case "nfkc": self = .compatiblyComposed
        case "nfkd": self = .compatiblyDecomposed
        default: return nil
        }
    }

    private var isComposed: Bool { self == .composed || self == .compatiblyComposed }
    private var isCompatible: Bool { self == .compatiblyComposed || self == .compatiblyDecomposed }

    /// Appends text normalised to this form.
    ///
    /// Invalid UTF-8 bytes are copied unchanged.
    ///
    /// - Returns: False if the buffer would exceed `bytesLimit`.
    func append(_ text: Bytes, to buffer: inout ByteBuffer, bytesLimit: Int) -> Bool {
        var offset = 0
        while offset < text.count {
            var end = offset
            while end < text.count, text[end] < 0x80 { end &+= 1 }
            guard end < text.count else {
                buffer.append(text.slice(offset, end))
                return buffer.count <= bytesLimit
            }
            // Combining marks attach to the preceding character. An ASCII character never combines with what precedes
            // it.
            let start = max(offset, end - 1)
            buffer.append(text.slice(offset, start))
            while end < text.count, text[end] >= 0x80 { end &+= 1 }
            guard self.appendPart(text.slice(start, end), to: &buffer, bytesLimit: bytesLimit) else { return false }
            offset = end
        }
        return true
    }

    private func appendPart(_ text: Bytes, to buffer: inout ByteBuffer, bytesLimit: Int) -> Bool {
        var scalars = String.UnicodeScalarView()
        var count = 0
        var offset = 0
        while offset < text.count {
            let length = text.unitLength(at: offset)
            if let scalar = text.scalar(at: offset, length: length) {
                let known = self.isCompatible ? CompatibilityMappings.plain[scalar.value] : nil
                if let plain = known ?? Self.vowels(of: scalar) {
                    scalars.append(contentsOf: plain)
                    count &+= plain.count
                } else {
                    scalars.append(scalar)
                    count &+= 1
                }
            } else {
                self.flush(&scalars, to: &buffer)
                buffer.append(text[offset])
            }
            guard buffer.count + count <= bytesLimit else { return false }
            offset &+= length
        }
        self.flush(&scalars, to: &buffer)
        return buffer.count <= bytesLimit
    }

    /// Returns the decomposition of a composite Tibetan vowel.
    ///
    /// The standard library does not reorder marks across these vowels, and every normalisation form decomposes them.
    private static func vowels(of scalar: Unicode.Scalar) -> [Unicode.Scalar]? {
        switch scalar {
        case "\u{F73}": ["\u{F71}", "\u{F72}"]
        case "\u{F75}": ["\u{F71}", "\u{F74}"]
        case "\u{F81}": ["\u{F71}", "\u{F80}"]
        default: nil
        }
    }

    private func flush(_ scalars: inout String.UnicodeScalarView, to buffer: inout ByteBuffer) {
        guard !scalars.isEmpty else { return }
        let text = String(scalars)
        scalars = self.isComposed ? String.UnicodeScalarView(text._nfc) : String.UnicodeScalarView(text._nfd)
        buffer.append(utf8: String(scalars))
        scalars = String.UnicodeScalarView()
    }
}

/// The Unicode compatibility decompositions, such as `ﬁ` to `fi` and `①` to `1`.
enum CompatibilityMappings {
    /// The full decomposition of each code point that has one.
    static let plain: [UInt32: [Unicode.Scalar]] = {
        var plain: [UInt32: [Unicode.Scalar]] = [:]
        var next: UInt32 = 0
        for entry in Self.entries.split(separator: " ") {
            let sides = entry.split(separator: "=")
            let run = sides[0].split(separator: "*").map { UInt32($0, radix: 16) ?? 0 }
            let text = sides[1].split(separator: ",").compactMap { UInt32($0, radix: 16) }
            next += run[0]
            for step in 0..<(run.count > 1 ? run[1] : 1) {
                var scalars = text.compactMap { Unicode.Scalar($0) }
                if let last = text.last, let moved = Unicode.Scalar(last + step) { scalars[scalars.count - 1] = moved }
                plain[next] = scalars
                next += 1
            }
        }
        return plain
    }()
}
