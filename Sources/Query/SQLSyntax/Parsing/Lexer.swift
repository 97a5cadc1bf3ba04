internal import Columns

/// One word, literal or symbol of SQL text.
package struct Token {
    package enum Kind: UInt8 {
        /// A keyword or an unquoted name, whose text is in lower case.
        case word
        case quotedName
        case string
        case number
        case parameter
        case symbol
        case end
    }

    package let text: String
    let start: Int32
    let end: Int32

    /// For an opening parenthesis, the index of the matching closing parenthesis, or 0.
    package var partner: Int32 = 0
    package let kind: Kind

    package var range: Range<Int> { Int(self.start)..<Int(self.end) }

    /// Whether the token is this keyword or symbol.
    package func matches(_ text: String) -> Bool { (self.kind == .word || self.kind == .symbol) && self.text == text }
}

/// The scanner that splits SQL text into tokens.
struct Lexer {
    /// The error code for a string, quoted name or comment that is not closed before the end of the text.
    static let unterminatedCode = "unterminated"

    private static let longSymbols = [
        "#>>", "#>",
        "->>", "!~*", "::", "<=", ">=", "<>", "!=", "==", "=>", ":=", "||", "->", "<<", ">>", "//", "**", "~*", "!~",
        "@>", "<@", "&&", "?|", "?&",
    ].map { Array($0.utf8) }
    private static let shortSymbols = Array("(),;.+-*/%^<>=[]{}:&|~?@".utf8)
    private static let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]
    private static let noBreakSpace: [UInt8] = [0xC2, 0xA0]

    private let bytes: [UInt8]
    private var position = 0
    private var tokens: [Token] = []
    private var openParentheses: [Int] = []
    private var hints: [Range<Int>] = []

    /// Returns the tokens of a text, the last of which has the kind `end`.
    static func tokens(of bytes: [UInt8]) throws(QueryError) -> [Token] {
        guard bytes.count <= SQLLimits.textBytes else {
            throw QueryError(
                "limit-exceeded",
                "the SQL text is longer than \(SQLLimits.textBytes >> 20) MiB",
                help: "put the data in a file, and read it with FROM 'path'"
            )
        }
        let lexer = try Lexer(scanning: bytes)
        let end = lexer.tokens.last?.end ?? 0
        return lexer.tokens + [Token(text: "", start: end, end: end, kind: .end)]
    }

    /// Returns the ranges of the block comments that start with a plus sign.
    static func hints(in bytes: [UInt8]) throws(QueryError) -> [Range<Int>] { try Lexer(scanning: bytes).hints }

    private init(scanning bytes: [UInt8]) throws(QueryError) {
        self.bytes = bytes
        while true {
            try self.skipSpace()
            guard self.position < bytes.count else { break }
            try self.scanToken()
        }
    }

    private func peek(_ distance: Int = 0) -> UInt8 {
        self.position + distance < self.bytes.count ? self.bytes[self.position + distance] : 0
    }

    private func isAt(_ character: Unicode.Scalar, _ distance: Int = 0) -> Bool {
        UInt32(self.peek(distance)) == character.value
    }

    private func isAt(_ sequence: [UInt8]) -> Bool {
        self.peek() == sequence[0] && self.bytes[self.position...].starts(with: sequence)
    }

    private func isAtDigit(_ distance: Int = 0) -> Bool { self.peek(distance) &- 0x30 < 10 }

    private var isAtTypographicQuote: Bool {
        self.peek() == 0xE2 && self.peek(1) == 0x80 && (0x98...0x9F).contains(self.peek(2))
    }

    private var isAtLetter: Bool {
        let byte = self.peek()
        guard byte >= 0x80 else { return (byte | 0x20) &- 0x61 < 26 || byte == 0x5F }
        return !self.isAt(Self.noBreakSpace) && !self.isAtTypographicQuote
    }

    private mutating func skipSpace() throws(QueryError) {
        while self.position < self.bytes.count {
            let byte = self.peek()
            if byte == 0x20 || byte &- 9 < 5 {
                self.position += 1
            } else if self.isAt("-"), self.isAt("-", 1) {
                while self.position < self.bytes.count, !self.isAt("\n"), !self.isAt("\r") { self.position += 1 }
            } else if self.isAt("/"), self.isAt("*", 1) {
                try self.skipBlockComment()
            } else if self.isAt(Self.byteOrderMark) {
                self.position += 3
            } else if self.isAt(Self.noBreakSpace) {
                self.position += 2
            } else {
                return
            }
        }
    }

    private mutating func skipBlockComment() throws(QueryError) {
        let start = self.position
        var depth = 0
        repeat {
            guard self.position < self.bytes.count else { throw Self.unterminated("comment", "*/", at: start) }
            let change = self.isAt("/") && self.isAt("*", 1) ? 1 : self.isAt("*") && self.isAt("/", 1) ? -1 : 0
            depth += change
            self.position += change == 0 ? 1 : 2
        } while depth > 0
        if self.bytes[start + 2] == UInt8(ascii: "+") { self.hints.append(start..<self.position) }
    }

    private mutating func scanToken() throws(QueryError) {
        let start = self.position
        if self.isAt("'") {
            try self.add(.string, self.quoted("string", hasEscapes: false), from: start)
        } else if self.isAt("'", 1), self.isAt("e") || self.isAt("E") {
            self.position += 1
            try self.add(.string, self.quoted("string", hasEscapes: true), from: start)
        } else if self.isAt("\"") || self.isAt("`") {
            let name = try self.quoted("quoted name", hasEscapes: false)
            guard !name.isEmpty else {
                throw self.error("a quoted name cannot be empty", "write '' for an empty string", from: start)
            }
            try self.add(.quotedName, name, from: start)
        } else if self.isAtDigit() || (self.isAt(".") && self.isAtDigit(1)) {
            try self.add(.number, self.number(), from: start)
        } else if self.isAtLetter {
            while self.isAtLetter || self.isAtDigit() || self.isAt("$") { self.position += 1 }
            let word = self.bytes[start..<self.position].map { $0 &- 0x41 < 26 ? $0 | 0x20 : $0 }
            try self.add(.word, word, from: start)
        } else if self.isAt("$") {
            try self.scanDollar()
        } else {
            try self.scanSymbol()
        }
    }

    private mutating func add(_ kind: Token.Kind, _ bytes: [UInt8], from start: Int) throws(QueryError) {
        guard let text = String(validating: bytes, as: UTF8.self) else {
            throw self.error("the SQL text is not valid UTF-8", "save it as UTF-8", from: start)
        }
        guard kind == .string || bytes.count <= SQLLimits.nameBytes else {
            let message = "a name or number is longer than \(SQLLimits.nameBytes) bytes"
            throw QueryError("limit-exceeded", message, help: "shorten it", at: start..<self.position)
        }
        self.tokens.append(Token(text: text, start: Int32(start), end: Int32(self.position), kind: kind))
    }

    private mutating func scanSymbol() throws(QueryError) {
        let start = self.position
        let byte = self.peek()
        let isPunctuation = self.isAt("(") || self.isAt(")") || self.isAt(",")
        if !isPunctuation, let symbol = Self.longSymbols.first(where: { self.isAt($0) }) {
            self.position += symbol.count
            return try self.add(.symbol, symbol, from: start)
        }
        if self.isAtTypographicQuote {
            self.position += 3
            throw self.error("a typographic quotation mark is not valid in SQL", "write ' or \" instead", from: start)
        }
        self.position += 1
        guard isPunctuation || Self.shortSymbols.contains(byte) else {
            let shown = byte > 0x20 && byte < 0x7F ? "'\(Unicode.Scalar(byte))'" : "with code \(byte)"
            let help = byte == 0 ? "save the text as UTF-8" : byte == 0x23 ? "a comment starts with --" : ""
            throw self.error("unexpected character \(shown)", help, from: start)
        }
        if byte == UInt8(ascii: "(") {
            guard self.openParentheses.count < SQLLimits.nesting else { throw .nestedTooDeeply(at: start..<start + 1) }
            self.openParentheses.append(self.tokens.count)
        } else if byte == UInt8(ascii: ")"), let open = self.openParentheses.popLast() {
            self.tokens[open].partner = Int32(self.tokens.count)
        }
        try self.add(.symbol, [byte], from: start)
    }

    /// Scans a parameter, or a string such as `$tag$text$tag$`.
    private mutating func scanDollar() throws(QueryError) {
        let start = self.position
        self.position += 1
        while self.isAtLetter || self.isAtDigit() { self.position += 1 }
        guard self.isAt("$"), self.position - start <= SQLLimits.nameBytes else {
            guard self.position > start + 1 else {
                throw self.error("a parameter needs a name", "write it as $name", from: start)
            }
            return try self.add(.parameter, Array(self.bytes[start + 1..<self.position]), from: start)
        }
        self.position += 1
        let delimiter = Array(self.bytes[start..<self.position])
        while !self.isAt(delimiter) {
            guard self.position < self.bytes.count else {
                throw Self.unterminated("string", String(decoding: delimiter, as: UTF8.self), at: start)
            }
            self.position += 1
        }
        let contents = Array(self.bytes[start + delimiter.count..<self.position])
        self.position += delimiter.count
        try self.add(.string, contents, from: start)
    }

    private mutating func number() throws(QueryError) -> [UInt8] {
        let start = self.position
        self.skipDigits()
        if self.isAt(".") {
            self.position += 1
            self.skipDigits()
        }
        let signLength = self.isAt("+", 1) || self.isAt("-", 1) ? 1 : 0
        if self.isAt("e") || self.isAt("E"), self.isAtDigit(1 + signLength) {
            self.position += 1 + signLength
            self.skipDigits()
        }
        guard !self.isAtLetter, !self.isAt(".") else {
            while self.isAtLetter || self.isAtDigit() || self.isAt(".") { self.position += 1 }
            let help = "put a name that starts with a digit in double quotes, and a path in single quotes"
            throw self.error("this is not a valid number", help, from: start)
        }
        return self.bytes[start..<self.position].filter { $0 != 0x5F }
    }

    private mutating func skipDigits() {
        guard self.isAtDigit() else { return }
        while self.isAtDigit() || (self.isAt("_") && self.isAtDigit(1)) { self.position += 1 }
    }

    /// Scans quoted text, in which a doubled quote represents a literal quote.
    private mutating func quoted(_ subject: String, hasEscapes: Bool) throws(QueryError) -> [UInt8] {
        let start = self.position
        let quote = self.peek()
        var contents: [UInt8] = []
        self.position += 1
        while self.position < self.bytes.count {
            let byte = self.peek()
            self.position += 1
            if byte == quote {
                guard self.peek() == quote else { return contents }
                self.position += 1
            } else if hasEscapes, byte == UInt8(ascii: "\\"), self.position < self.bytes.count {
                contents += try self.escape()
                continue
            }
            contents.append(byte)
        }
        throw Self.unterminated(subject, String(Unicode.Scalar(quote)), at: start)
    }

    /// Scans the escape sequence after a backslash.
    private mutating func escape() throws(QueryError) -> [UInt8] {
        let start = self.position - 1
        if let octal = self.digits(1...3, radix: 8) { return [UInt8(truncatingIfNeeded: octal)] }
        let byte = self.peek()
        self.position += 1
        switch Unicode.Scalar(byte) {
        case "b": return [8]
        case "t": return [9]
        case "n": return [10]
        case "f": return [12]
        case "r": return [13]
        case "x": return [self.digits(1...2, radix: 16).map { UInt8($0) } ?? byte]
        case "u", "U":
            var code = self.digits(byte == UInt8(ascii: "u") ? 4...4 : 8...8, radix: 16)
            if let high = code, (0xD800..<0xDC00).contains(high), self.isAt("\\"), self.isAt("u", 1) {
                self.position += 2
                let low = self.digits(4...4, radix: 16) ?? 0
                code = (0xDC00..<0xE000).contains(low) ? 0x10000 + (high - 0xD800) << 10 + (low - 0xDC00) : nil
            }
            guard let scalar = code.flatMap({ Unicode.Scalar($0) }) else {
                throw self.error("this is not a valid Unicode escape", "write \\uXXXX or \\UXXXXXXXX", from: start)
            }
            return Array(String(scalar).utf8)
        default: return [byte]
        }
    }

    private mutating func digits(_ count: ClosedRange<Int>, radix: Int) -> UInt32? {
        var value: UInt32 = 0
        var length = 0
        while length < count.upperBound, let digit = Character(Unicode.Scalar(self.peek(length))).hexDigitValue,
            digit < radix
        {
            value = value * UInt32(radix) + UInt32(digit)
            length += 1
        }
        guard length >= count.lowerBound else { return nil }
        self.position += length
        return value
    }

    private func error(_ message: String, _ help: String, from start: Int) -> QueryError {
        QueryError("syntax", message, help: help, at: start..<self.position)
    }

    private static func unterminated(_ subject: String, _ closer: String, at start: Int) -> QueryError {
        let message = "the \(subject) that starts here is not closed"
        return QueryError(Self.unterminatedCode, message, help: "close it with \(closer)", at: start..<start + 1)
    }
}
