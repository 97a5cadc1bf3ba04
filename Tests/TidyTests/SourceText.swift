/// A lexer that separates code, comments and string contents, which a line-based search cannot do.
///
/// It covers enough of Swift's lexical structure for the project rules: strings with escapes, interpolation and raw
/// delimiters, nested block comments, and names in backticks. A single-line string always ends with its line, so an
/// unsupported literal, such as a regular expression with a quote, affects only that line.
struct SourceText {
    private enum Mode {
        case code(parentheses: Int)
        case string(hashes: Int, isMultiline: Bool)
        case blockComment(depth: Int)
    }

    /// The code of each line, without comments and string contents.
    private(set) var code: [String] = []

    /// The comment of each line, including the slashes.
    private(set) var comments: [String] = []

    private var characters: [Character] = []
    private var index = 0
    private var modes: [Mode] = [.code(parentheses: 0)]

    init(_ text: String) {
        for line in text.lines { self.add(line) }
    }

    private mutating func add(_ line: String) {
        // Most lines are plain code followed by at most a comment, and need no character-by-character scan.
        let (plain, rest) = self.modes.count == 1 ? line.divided(atFirstOf: "\"#/`") : ("", line)
        let isComment = self.modes.count == 1 && rest.hasPrefix("//")
        self.code.append(plain)
        self.comments.append(isComment ? rest : "")
        guard !isComment, !rest.isEmpty else { return }
        (self.characters, self.index) = (Array(rest), 0)
        while self.index < self.characters.count { self.step() }
        while case .string(_, isMultiline: false) = self.modes[self.modes.count - 1] { self.modes.removeLast() }
    }

    private mutating func step() {
        switch self.modes[self.modes.count - 1] {
        case .code(let parentheses): self.stepCode(parentheses)
        case .string(let hashes, let isMultiline): self.stepString(hashes, isMultiline)
        case .blockComment(let depth): self.stepComment(depth)
        }
    }

    private mutating func stepCode(_ parentheses: Int) {
        if self.starts(with: "//") {
            self.comments[self.comments.count - 1] += String(self.characters[self.index...])
            self.index = self.characters.count
        } else if self.starts(with: "/*") {
            self.modes.append(.blockComment(depth: 0))
        } else if self.characters[self.index] == "`" {
            repeat {
                self.takeCode()
            } while self.index < self.characters.count && self.characters[self.index] != "`"
            if self.index < self.characters.count, self.characters[self.index] == "`" { self.takeCode() }
        } else if let hashes = self.hashesBeforeQuote {
            self.openString(hashes)
        } else {
            self.count(parentheses)
        }
    }

    /// Tracks parentheses to find the one that ends an interpolation.
    private mutating func count(_ parentheses: Int) {
        switch self.characters[self.index] {
        case "(":
            self.modes[self.modes.count - 1] = .code(parentheses: parentheses + 1)
        case ")" where parentheses == 0 && self.modes.count > 1:
            self.modes.removeLast()
        case ")":
            self.modes[self.modes.count - 1] = .code(parentheses: max(0, parentheses - 1))
        default:
            break
        }
        self.takeCode()
    }

    private mutating func openString(_ hashes: Int) {
        self.index += hashes
        let isMultiline = self.starts(with: "\"\"\"")
        self.index += isMultiline ? 3 : 1
        self.code[self.code.count - 1] += "\""
        self.modes.append(.string(hashes: hashes, isMultiline: isMultiline))
    }

    private mutating func stepString(_ hashes: Int, _ isMultiline: Bool) {
        guard self.characters[self.index] == "\\" || self.characters[self.index] == "\"" else {
            self.index += 1
            return
        }
        let pounds = String(repeating: "#", count: hashes)
        let end = (isMultiline ? "\"\"\"" : "\"") + pounds
        if self.starts(with: "\\" + pounds + "(") {
            self.index += hashes + 2
            self.code[self.code.count - 1] += "("
            self.modes.append(.code(parentheses: 0))
        } else if self.starts(with: "\\" + pounds), self.index + hashes + 1 < self.characters.count {
            self.index += hashes + 2
        } else if self.starts(with: end) {
            self.index += end.count
            self.code[self.code.count - 1] += "\""
            self.modes.removeLast()
        } else {
            self.index += 1
        }
    }

    private mutating func stepComment(_ depth: Int) {
        if self.starts(with: "/*") {
            self.modes[self.modes.count - 1] = .blockComment(depth: depth + 1)
            self.takeComment()
        } else if self.starts(with: "*/") {
            if depth == 1 {
                self.modes.removeLast()
            } else {
                self.modes[self.modes.count - 1] = .blockComment(depth: depth - 1)
            }
            self.takeComment()
        }
        self.takeComment()
    }

    /// The number of `#` characters before the quote of a string that starts here, or nil if no string starts here.
    private var hashesBeforeQuote: Int? {
        var hashes = 0
        while self.index + hashes < self.characters.count, self.characters[self.index + hashes] == "#" { hashes += 1 }
        guard self.index + hashes < self.characters.count else { return nil }
        return self.characters[self.index + hashes] == "\"" ? hashes : nil
    }

    private mutating func takeCode() {
        self.code[self.code.count - 1].append(self.characters[self.index])
        self.index += 1
    }

    private mutating func takeComment() {
        guard self.index < self.characters.count else { return }
        self.comments[self.comments.count - 1].append(self.characters[self.index])
        self.index += 1
    }

    private func starts(with text: String) -> Bool {
        self.index < self.characters.count && self.characters[self.index] == text.first
            && self.characters[self.index...].starts(with: text)
    }
}
