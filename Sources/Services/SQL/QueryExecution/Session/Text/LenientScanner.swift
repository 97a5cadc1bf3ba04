/// An error-tolerant SQL tokeniser, used to search text that may not parse.
struct LenientScanner {
    /// A token.
    ///
    /// Its range excludes any quotes and a parameter's dollar sign.
    struct Token {
        enum Kind { case word, string, parameter, open, close, separator, assignment, other }

        let kind: Kind
        let range: Range<Int>
    }

    /// The maximum length of the tag in a string such as `$tag$text$tag$`.
    private static let tagBytesLimit = 1_024

    private let bytes: [UInt8]
    private var offset = 0

    init(bytes: [UInt8]) { self.bytes = bytes }

    mutating func next() -> Token? {
        self.skipSpace()
        guard self.offset < self.bytes.count else { return nil }
        let start = self.offset
        if self.take("=>") || self.take(":=") { return Token(kind: .assignment, range: start..<self.offset) }
        if self.take("E'") || self.take("e'") { return self.quoted(until: [0x27], as: .string, hasEscapes: true) }
        if self.take("$") {
            self.skipWord(allowing: [])
            guard self.offset - start <= Self.tagBytesLimit, self.take("$") else {
                return Token(kind: .parameter, range: start + 1..<self.offset)
            }
            return self.quoted(until: Array(self.bytes[start..<self.offset]), as: .string)
        }
        self.skipWord(allowing: [".", "$"])
        guard self.offset == start else { return Token(kind: .word, range: start..<self.offset) }
        self.offset += 1
        let range = start..<self.offset
        return switch Unicode.Scalar(self.bytes[start]) {
        case "'": self.quoted(until: [self.bytes[start]], as: .string)
        case "\"", "`": self.quoted(until: [self.bytes[start]], as: .word)
        case "(": Token(kind: .open, range: range)
        case ")": Token(kind: .close, range: range)
        case ",", ";": Token(kind: .separator, range: range)
        default: Token(kind: .other, range: range)
        }
    }

    private mutating func quoted(until quote: [UInt8], as kind: Token.Kind, hasEscapes: Bool = false) -> Token {
        let start = self.offset
        while self.offset < self.bytes.count {
            let end = self.offset
            guard self.bytes[end] == quote[0], self.bytes[end...].starts(with: quote) else {
                self.offset += hasEscapes && self.bytes[end] == UInt8(ascii: "\\") && end + 1 < self.bytes.count ? 2 : 1
                continue
            }
            self.offset += quote.count
            // A doubled quote is an escaped quote.
            guard quote.count == 1, self.bytes[self.offset...].first == quote[0] else {
                return Token(kind: kind, range: start..<end)
            }
            self.offset += 1
        }
        return Token(kind: kind, range: start..<self.offset)
    }

    private mutating func skipSpace() {
        var commentDepth = 0
        while self.offset < self.bytes.count {
            if self.take("/*") {
                commentDepth += 1
            } else if commentDepth > 0, self.take("*/") {
                commentDepth -= 1
            } else if commentDepth > 0 || self.bytes[self.offset] <= UInt8(ascii: " ") {
                self.offset += 1
            } else if self.take("--") {
                self.offset = self.bytes[self.offset...].firstIndex { $0 == 0x0A || $0 == 0x0D } ?? self.bytes.count
            } else {
                return
            }
        }
    }

    private mutating func skipWord(allowing others: [Unicode.Scalar]) {
        while self.offset < self.bytes.count {
            switch Unicode.Scalar(self.bytes[self.offset]) {
            case "a"..."z", "A"..."Z", "0"..."9", "_", "\u{80}"...: self.offset += 1
            case let other where others.contains(other): self.offset += 1
            default: return
            }
        }
    }

    private mutating func take(_ text: String) -> Bool {
        guard self.offset < self.bytes.count, self.bytes[self.offset] == text.utf8.first,
            self.bytes[self.offset...].starts(with: text.utf8)
        else { return false }
        self.offset += text.utf8.count
        return true
    }
}
