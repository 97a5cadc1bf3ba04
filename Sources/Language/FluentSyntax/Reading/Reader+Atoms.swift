extension Reader {
    /// Reads an atom.
    ///
    /// Returns nil after an error for which there is no placeholder.
    mutating func readAtom() -> SyntaxNode? {
        let byte = self.bytes[self.position]
        switch byte {
        case UInt8(ascii: "\""): return self.readString()
        case UInt8(ascii: "#"): return self.readHash()
        case UInt8(ascii: ":"): return self.readKeyword()
        default:
            if TextByte.isDigit(byte) || (byte == UInt8(ascii: "-") && self.peek(1).map(TextByte.isDigit) == true) {
                return self.readNumber()
            }
            return TextByte.startsSymbol(byte) ? self.readSymbol() : self.skipUnexpected()
        }
    }

    /// Reads `#t`, `#f`, or a regular expression that starts with `#"`.
    private mutating func readHash() -> SyntaxNode? {
        if self.peek(1) == UInt8(ascii: "\"") { return self.readRegex() }
        let start = self.position
        self.position += 1
        let word = self.takeWord()
        let range = SourceRange(start: start, end: self.position)
        switch word {
        case "t": return SyntaxNode(.boolean(true), range: range)
        case "f": return SyntaxNode(.boolean(false), range: range)
        default:
            self.diagnostics.error(
                "unexpected-character",
                "expected #t, #f or a regular expression #\"…\", found #\(word)",
                help: "booleans are written true and false, and comments start with ;",
                at: range
            )
            return nil
        }
    }

    private mutating func readKeyword() -> SyntaxNode? {
        let start = self.position
        self.position += 1
        let name = self.takeWord()
        let range = SourceRange(start: start, end: self.position)
        guard let first = name.utf8.first, first != UInt8(ascii: ":"), first != UInt8(ascii: "'") else {
            self.diagnostics.error(
                "invalid-keyword",
                "expected a name right after the colon of a keyword",
                help: "write it like :user-id",
                at: range
            )
            return nil
        }
        return SyntaxNode(.keyword(name), range: range)
    }

    private mutating func readSymbol() -> SyntaxNode {
        let start = self.position
        let name = self.takeWord()
        let range = SourceRange(start: start, end: self.position)
        switch name {
        case "true": return SyntaxNode(.boolean(true), range: range)
        case "false": return SyntaxNode(.boolean(false), range: range)
        case "nil": return SyntaxNode(.nil, range: range)
        default: return SyntaxNode(.symbol(name), range: range)
        }
    }

    private mutating func skipUnexpected() -> SyntaxNode? {
        let start = self.position
        guard let length = UTF8Scan.scalarLength(in: self.bytes, at: start) else {
            // The byte has already been reported as invalid UTF-8.
            self.position += 1
            return nil
        }
        self.position += length
        let text = String(decoding: self.bytes[start..<start + length], as: UTF8.self)
        self.diagnostics.error(
            "unexpected-character",
            "unexpected character \(Self.shown(text))",
            help: Self.adviceOnCharacter(text),
            at: SourceRange(start: start, end: self.position)
        )
        return nil
    }

    private static func shown(_ text: String) -> String {
        guard let scalar = text.unicodeScalars.first else { return "" }
        let code = String(scalar.value, radix: 16, uppercase: true)
        let padded = String(repeating: "0", count: max(0, 4 - code.count)) + code
        let isPrintable = scalar.value > 0x20 && scalar.value != 0x7F && !scalar.properties.isDefaultIgnorableCodePoint
        return isPrintable ? "\(text) (U+\(padded))" : "U+\(padded)"
    }

    private static func adviceOnCharacter(_ text: String) -> String {
        switch text {
        case ",": "separate elements with spaces, not commas"
        case "\u{201C}", "\u{201D}", "\u{201E}": "enclose strings in straight quotes: \""
        case "\u{2018}", "\u{2019}", "`": "quote data with a straight single quote: 'name"
        case "\\": "a backslash is only valid inside strings and regular expressions"
        case "\u{A0}": "this is a no-break space; replace it with a normal space"
        default:
            "names consist of ASCII letters, digits and + - * / = < > ! ? % & | . _ : '; put other text into a string"
        }
    }

    // MARK: Numbers

    private mutating func readNumber() -> SyntaxNode {
        let start = self.position
        let word = self.takeWord()
        let range = SourceRange(start: start, end: self.position)
        switch NumberText.parse(word) {
        case .integer(let value): return SyntaxNode(.integer(value), range: range)
        case .longInteger(let digits): return SyntaxNode(.longInteger(digits), range: range)
        case .float(let value): return SyntaxNode(.float(value), range: range)
        case .outOfRange:
            self.diagnostics.error(
                "number-range",
                "\(word) is too large for a float",
                help: "the largest float is 1.7976931348623157e308",
                at: range
            )
            return SyntaxNode(.float(0), range: range)
        case .malformed(let advice):
            self.diagnostics.error("invalid-number", "\(word) is not a number", help: advice, at: range)
            return SyntaxNode(.integer(0), range: range)
        }
    }

    /// Consumes and returns the longest run of bytes that are valid inside a symbol.
    private mutating func takeWord() -> String {
        let start = self.position
        while let byte = self.peek(), TextByte.continuesSymbol(byte) { self.position += 1 }
        return String(decoding: self.bytes[start..<self.position], as: UTF8.self)
    }

    // MARK: Encoding

    /// The threshold for detecting binary files.
    ///
    /// A file is treated as binary if more than `1 / zeroShare` of its bytes are zero.
    private static let zeroShare = 16

    /// Reports a single error if the file appears to be binary, instead of one error per zero byte.
    ///
    /// Returns whether the error was reported.
    mutating func reportsBinary() -> Bool {
        guard let zero = self.bytes.firstIndex(of: 0),
            self.bytes.count(where: { $0 == 0 }) > self.bytes.count / Self.zeroShare
        else { return false }
        self.diagnostics.error(
            "invalid-utf8",
            "expected text, found a NUL byte",
            help: "save the file as UTF-8, or check that this is the program file",
            at: SourceRange(start: zero, end: zero + 1)
        )
        return true
    }

    /// The maximum number of encoding errors to report.
    ///
    /// Without a limit, a file in another encoding would produce an error for every non-ASCII character.
    private static let shownInvalidCount = 3

    mutating func reportInvalidEncoding() {
        let ranges = UTF8Scan.invalidRanges(in: self.bytes)
        for (index, range) in ranges.prefix(Self.shownInvalidCount).enumerated() {
            let shown = self.bytes[range.start..<min(range.end, range.start + 4)].map { byte in
                (byte < 16 ? "0" : "") + String(byte, radix: 16, uppercase: true)
            }
            let rest = range.end - range.start > shown.count ? " …" : ""
            let otherCount = index + 1 == Self.shownInvalidCount ? ranges.count - Self.shownInvalidCount : 0
            let others = otherCount > 0 ? ", and invalid bytes in \(otherCount) other places" : ""
            self.diagnostics.error(
                "invalid-utf8",
                "expected UTF-8, found byte\(shown.count == 1 ? "" : "s") \(shown.joined(separator: " "))\(rest)\(others)",
                help: "save the file as UTF-8",
                at: range
            )
        }
    }

    mutating func skipByteOrderMark() {
        self.position = ProgramText.markLength(of: self.bytes)
    }
}
