internal import Columns
internal import SQLSyntax

/// The formatter of SQL, which indents lines, normalises spaces and starts each statement on its own line.
///
/// Only whitespace changes, and the author's line breaks and comments are preserved. Formatting is idempotent.
package enum SQLFormatter {
    /// Returns the formatted text, or nil if the text cannot be divided into tokens.
    package static func format(_ bytes: [UInt8]) -> [UInt8]? {
        guard let pieces = SQLPiece.all(in: bytes) else { return nil }
        var writer = SQLWriter(newline: bytes.contains([0x0D, 0x0A]) ? [0x0D, 0x0A] : [0x0A])
        let formatted = writer.write(pieces)
        // A mistake in the rules must not change what a file means.
        return SQLPiece.all(in: formatted)?.map(\.bytes) == pieces.map(\.bytes) ? formatted : nil
    }
}

/// A token or a comment, with the whitespace before it.
private struct SQLPiece {
    let bytes: ArraySlice<UInt8>

    /// The lower-case text of a keyword or symbol, an empty string for other tokens, or nil for a comment.
    let word: String?
    let space: ArraySlice<UInt8>

    var lineBreakCount: Int { max(self.space.count { $0 == 0x0A }, self.space.contains(0x0D) ? 1 : 0) }

    static func all(in bytes: [UInt8]) -> [SQLPiece]? {
        guard let tokens = try? SQLParser.tokens(of: bytes) else { return nil }
        var (pieces, end) = ([SQLPiece](), 0)
        for token in tokens {
            var gap = bytes[end..<(token.kind == .end ? bytes.count : token.range.lowerBound)]
            while let start = gap.firstIndex(where: { "-/".utf8.contains($0) }) {
                let comment = Self.comment(startingIn: gap[start...])
                pieces.append(SQLPiece(bytes: comment, word: nil, space: gap[..<start]))
                gap = gap[comment.endIndex...]
            }
            guard token.kind != .end else { break }
            let word = token.kind == .word || token.kind == .symbol ? token.text : ""
            pieces.append(SQLPiece(bytes: bytes[token.range], word: word, space: gap))
            end = token.range.upperBound
        }
        return pieces
    }

    private static func comment(startingIn text: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        guard text.starts(with: "/*".utf8) else {
            let line = text.prefix { $0 != 0x0A && $0 != 0x0D }
            return line.dropLast(line.reversed().prefix { $0 == 0x20 || $0 == 0x09 }.count)
        }
        var (rest, depth) = (text, 0)
        repeat {
            let change = rest.starts(with: "/*".utf8) ? 1 : rest.starts(with: "*/".utf8) ? -1 : 0
            (rest, depth) = (rest.dropFirst(change == 0 ? 1 : 2), depth + change)
        } while depth > 0 && !rest.isEmpty
        return text[..<rest.startIndex]
    }
}

private struct SQLWriter {
    /// A statement, or the contents of brackets or of a `CASE`.
    private struct Level {
        /// The word that closes the level, and the indentation of the line that opened it.
        var closer = ";"
        var outerIndentation = -2

        /// The latest keyword that started a clause, whose further lines are indented.
        var clause: String?

        /// Whether an enclosing level is in a select list.
        var isInColumn = false
    }

    private static let closers = ["(": ")", "[": "]", "{": "}", "case": "end"]
    private static let comparisons: Set = ["=", "<=", ">=", "<>", "!=", "=>"]
    private static let joins: Set = ["anti", "asof", "cross", "full", "inner", "left", "natural", "right", "semi"]
    private static let clauses: Set = [
        "alter", "copy", "create", "drop", "except", "explain", "fetch", "from", "group", "having", "insert",
        "intersect", "join", "limit", "offset", "order", "qualify", "select", "union", "values", "where", "window",
        "with",
    ]

    /// The reserved words that end a select list without `FROM`.
    private static let selectListEnds: Set = ["except", "intersect", "limit", "order", "union", "where"]

    /// The maximum indentation, which bounds the size of the output for deeply nested input.
    private static let indentationLimit = 80

    private let newline: [UInt8]
    private var output: [UInt8] = []
    private var level = Level()
    private var outer: [Level] = []
    private var indentation = 0
    private var previousWord = ";"
    private var hasPivot = false

    init(newline: [UInt8]) { self.newline = newline }

    mutating func write(_ pieces: [SQLPiece]) -> [UInt8] {
        self.hasPivot = pieces.contains { $0.word == "pivot" || $0.word == "unpivot" }
        var next = 0
        for (index, piece) in pieces.enumerated() {
            // A comment is indented like the token after it.
            while next < pieces.count, next < index || pieces[next].word == nil { next += 1 }
            let words = pieces.dropFirst(next).prefix(2).map { $0.word ?? "" } + ["", ""]
            let startsClause = self.startsClause(words[0], before: words[1])
            let startsStatement = self.previousWord == ";" && piece.word != nil && piece.word != ";"
            let lineBreakCount = min(max(piece.lineBreakCount, startsStatement ? 1 : 0), 2)
            if index > 0, lineBreakCount > 0 {
                self.breakLine(lineBreakCount, before: piece, startsClause: startsClause)
            } else if index > 0 {
                self.output += repeatElement(0x20, count: self.spaceCount(between: pieces[index - 1], piece))
            }
            self.output += piece.bytes
            if let word = piece.word { self.pass(word, startsClause: startsClause) }
        }
        return pieces.isEmpty ? [] : self.output + self.newline
    }

    private func startsClause(_ word: String, before next: String) -> Bool {
        guard word != "select" else { return self.previousWord != "." }
        let startsQuery = word == "with" || word == "values"
        // Keywords also occur in `t.from`, `AS limit`, `IS DISTINCT FROM`, `WITHIN GROUP` and `left(s, 1)`.
        guard ![".", "distinct", "within"].contains(self.previousWord) else { return false }
        guard self.previousWord != "as" else { return startsQuery }
        guard self.level.clause != nil || self.outer.isEmpty else { return startsQuery && self.previousWord == "(" }
        if self.level.clause == "select" { return Self.selectListEnds.contains(word) && next != "(" || word == "from" }
        if Self.joins.contains(word) { return ["join", "outer"].contains(next) || Self.joins.contains(next) }
        return Self.clauses.contains(word) || word == "as" && ["select", "with"].contains(next)
    }

    private mutating func breakLine(_ count: Int, before piece: SQLPiece, startsClause: Bool) {
        let isContinued = self.level.clause != nil && !startsClause
        let change = piece.word == self.level.closer && !self.outer.isEmpty ? 0 : isContinued ? 4 : 2
        self.indentation = min(self.level.outerIndentation + change, Self.indentationLimit)
        self.output += repeatElement(self.newline, count: count).joined()
        self.output += repeatElement(0x20, count: self.indentation)
    }

    private func spaceCount(between previous: SQLPiece, _ piece: SQLPiece) -> Int {
        guard let word = piece.word else { return piece.space.count }
        let written = min(piece.space.count, 1)
        guard let before = previous.word else { return written }
        // A column without an alias is named after its text, in which only the number of spaces does not matter.
        guard !self.level.isInColumn, !self.hasPivot else { return written }
        if [",", ";"].contains(word) { return 0 }
        if before == "," { return 1 }
        guard self.level.clause != "select" else { return written }
        if word == ")" || before == "(" { return 0 }
        return Self.comparisons.contains(word) || Self.comparisons.contains(before) ? 1 : written
    }

    private mutating func pass(_ word: String, startsClause: Bool) {
        defer { self.previousWord = word }
        if word == ";" {
            (self.level, self.outer) = (Level(), [])
        } else if let closer = Self.closers[word], word != "case" || ![".", "as"].contains(self.previousWord) {
            self.outer.append(self.level)
            let isInColumn = self.level.isInColumn || self.level.clause == "select"
            self.level = Level(closer: closer, outerIndentation: self.indentation, isInColumn: isInColumn)
        } else if word == self.level.closer, let outer = self.outer.popLast() {
            self.level = outer
        } else if startsClause {
            self.level.clause = word
        }
    }
}
