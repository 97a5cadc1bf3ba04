internal import Columns
internal import SQLSyntax

/// The text of `CREATE TABLE` or `CREATE MATERIALIZED VIEW`, with the places of its columns and options.
struct DefinitionText {
    /// A parenthesised list: the range between its parentheses, and each item with its first word in lower case.
    private struct List {
        var range: Range<Int>
        var items: [(name: String, range: Range<Int>)] = []
    }

    private let bytes: [UInt8]
    private var columns: List?
    private var options: List?

    /// The position of `WITH`, or of the `AS` before which it would stand.
    private var optionsStart: Int

    init(_ text: String) { self.init(Array(text.utf8)) }

    init(_ bytes: [UInt8]) {
        (self.bytes, self.optionsStart) = (bytes, bytes.count)
        var (scanner, isAfterWith) = (LenientScanner(bytes: bytes), false)
        while self.options == nil, let token = scanner.next() {
            if token.kind == .open {
                let list = Self.list(from: token.range.upperBound, in: bytes, &scanner)
                if isAfterWith { self.options = list } else { self.columns = list }
            }
            // The range of a quoted name omits its quotes.
            guard token.kind == .word, ![0x22, 0x60].contains(bytes[max(token.range.lowerBound - 1, 0)]) else {
                continue
            }
            let word = String(decoding: bytes[token.range], as: UTF8.self).lowercased()
            guard word == "with" || word == "as" else { continue }
            (self.optionsStart, isAfterWith) = (token.range.lowerBound, true)
            if word == "as" { return }
        }
    }

    private static func list(from start: Int, in bytes: [UInt8], _ scanner: inout LenientScanner) -> List {
        var (list, depth, itemStart, name) = (List(range: start..<bytes.count), 0, start, String?.none)
        while let token = scanner.next() {
            let mark =
                token.kind == .word || token.kind == .string ? 0 : bytes[min(token.range.lowerBound, bytes.count - 1)]
            if depth == 0, token.kind == .separator || token.kind == .close {
                if let name = name.take() { list.items.append((name, itemStart..<token.range.lowerBound)) }
                itemStart = token.range.upperBound
                guard token.kind == .close else { continue }
                list.range = start..<token.range.lowerBound
                break
            }
            depth += "([{".utf8.contains(mark) ? 1 : ")]}".utf8.contains(mark) ? -1 : 0
            name = name ?? String(decoding: bytes[token.range], as: UTF8.self).lowercased()
        }
        return list
    }

    /// The text before the options.
    var head: [UInt8] { Array(self.bytes[..<self.optionsStart]) }

    /// The definitions of the columns that have an expression.
    var computedColumns: [UInt8] {
        let items = (self.columns?.items ?? []).map { Array(self.bytes[$0.range]) + "\n,".utf8 }
        return items.filter { Self.tokens($0).contains(Array("as".utf8)) }.flatMap(\.self)
    }

    /// Returns the tokens of a text, in which only quoted names and strings keep their case.
    static func tokens(_ bytes: [UInt8]) -> [[UInt8]] {
        var (scanner, tokens) = (LenientScanner(bytes: bytes), [[UInt8]]())
        while let token = scanner.next() {
            let before = bytes[max(token.range.lowerBound - 1, 0)]
            let isQuoted = token.kind == .string || token.kind == .word && [0x22, 0x60].contains(before)
            tokens.append(
                isQuoted ? [before] + bytes[token.range] : bytes[token.range].map { $0 &- 0x41 < 26 ? $0 | 0x20 : $0 }
            )
        }
        return tokens
    }

    private func item(_ range: Range<Int>) -> String {
        let text = String(decoding: self.bytes[range], as: UTF8.self)
        let trimmed = String(text.drop(while: \.isWhitespace).reversed().drop(while: \.isWhitespace).reversed())
        // The item may end with a comment.
        return trimmed.contains("--") ? trimmed + "\n" : trimmed
    }

    private func replacing(_ range: Range<Int>, with text: String) -> String {
        String(decoding: self.bytes[..<range.lowerBound] + text.utf8 + self.bytes[range.upperBound...], as: UTF8.self)
    }

    /// Returns the text with the given options, after those of its own that `keeps` accepts by name.
    func withOptions(_ added: [String], keeping keeps: (String) -> Bool) -> String {
        let items = (self.options?.items ?? []).filter { keeps($0.name) }.map { self.item($0.range) } + added
        let end = self.options.map { min($0.range.upperBound + 1, self.bytes.count) } ?? self.optionsStart
        let list = items.isEmpty ? "" : "WITH (\(items.joined(separator: ", ")))"
        return self.replacing(self.optionsStart..<end, with: self.options == nil ? list + " " : list)
    }

    /// Returns the text with one more column, unless it declares none.
    func addingColumn(_ column: String) -> String {
        let end = self.columns?.range.upperBound
        return self.replacing(end.map { $0..<$0 } ?? 0..<0, with: end == nil ? "" : ", " + column)
    }
}

extension Statement {
    /// Returns the statement with a string in place of each parameter, which is read when the definition is stored.
    func substituting(_ parameters: [String: String]) throws(QueryError) -> Statement? {
        let written = Array(self.source[self.rangeWithHint])
        var (scanner, bytes, end) = (LenientScanner(bytes: written), [UInt8](), 0)
        while let token = scanner.next() {
            guard token.kind == .parameter else { continue }
            let name = String(decoding: written[token.range], as: UTF8.self)
            guard let value = parameters[name] else {
                let offset = self.rangeWithHint.lowerBound
                throw QueryError(
                    "invalid-definition",
                    "the parameter $\(name) of a stored definition has no value",
                    help: "write the value itself, or pass -D \(name)=VALUE to weir sql",
                    at: offset + token.range.lowerBound - 1..<offset + token.range.upperBound
                )
            }
            bytes += written[end..<token.range.lowerBound - 1] + value.asQuotedText.utf8
            end = token.range.upperBound
        }
        guard end > 0 else { return nil }
        return try self.relocating { () throws(QueryError) in try SQLParser.statements(bytes + written[end...]).first }
    }

    /// Runs `body` on a text that was derived from this statement, to which its errors are attributed.
    func relocating<Value>(_ body: () throws(QueryError) -> Value) throws(QueryError) -> Value {
        do { return try body() } catch {
            var error = error
            error.range = self.range
            throw error
        }
    }
}
