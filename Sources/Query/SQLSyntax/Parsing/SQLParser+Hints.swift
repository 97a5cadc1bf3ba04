package import Columns

extension SQLParser {
    private static let hintHelp = "write FROM name /*+ OPTIONS('key' = 'value', …) */"

    /// Returns the options of the `OPTIONS` hint that directly follows a table's name, if there is one.
    package static func hintedOptions(after name: Name, in bytes: [UInt8]) throws(QueryError) -> [OptionSyntax] {
        let rest = bytes.dropFirst(name.range.upperBound).drop { $0 <= 0x20 }
        guard rest.starts(with: "/*+".utf8),
            let end = rest.indices.dropFirst(3).first(where: { bytes[$0...].starts(with: "*/".utf8) }),
            case let range = rest.startIndex..<end + 2, Self.mentions("options", bytes[range])
        else { return [] }
        let invalid = QueryError("syntax", "the hint OPTIONS is not valid", help: Self.hintHelp, at: range)
        guard let all = try? Lexer.tokens(of: Array(bytes[rest.startIndex + 3..<end])),
            let start = all.firstIndex(where: { $0.matches("options") }), all[start + 1].partner > 0
        else { throw invalid }
        let tokens = Array(all[start + 2...Int(all[start + 1].partner)])
        guard tokens.count % 4 == 0 else { throw invalid }
        return try stride(from: 0, to: tokens.count, by: 4).map { index throws(QueryError) in
            guard tokens[index + 1].matches("="), tokens[index + 3].matches(index + 4 == tokens.count ? ")" : ","),
                [.string, .number, .word].contains(tokens[index + 2].kind)
            else { throw invalid }
            let value = Name(tokens[index + 2].text, at: range)
            return OptionSyntax(name: Name(tokens[index].text, at: range), value: .word(value))
        }
    }

    /// Throws if the text has a hint that would change the result of a stream, but that is not applied.
    package static func refuseHints(in bytes: [UInt8], mayHaveState: Bool = true) throws(QueryError) {
        let hints = try Lexer.hints(in: bytes)
        guard !hints.isEmpty else { return }
        let tokens = try Lexer.tokens(of: bytes)
        let tableEnds = Set(
            zip(tokens, tokens.dropFirst()).filter { before, name in
                [.word, .quotedName].contains(name.kind) && !name.matches("select")
                    && ["from", "join", "into", "table", ",", ".", "("].contains(where: before.matches)
            }.map { Int($0.1.end) }
        )
        for range in hints {
            if mayHaveState, Self.mentions("state_ttl", bytes[range]) {
                throw .unsupportedSyntax("the hint STATE_TTL", "use SET state_ttl", at: range)
            }
            let previous = bytes[..<range.lowerBound].lastIndex { $0 > 0x20 } ?? 0
            if Self.mentions("options", bytes[range]), !tableEnds.contains(previous + 1) {
                throw .unsupportedSyntax("the hint OPTIONS in this position", Self.hintHelp, at: range)
            }
        }
    }

    /// Returns an error if the text has an `OPTIONS` hint that is misspelt or misplaced, because it selects the input.
    package static func error(aboutHintsIn text: ArraySlice<UInt8>) -> QueryError? {
        guard text.indices.contains(where: { text[$0] == UInt8(ascii: "/") && text[$0...].starts(with: "/*+".utf8) })
        else { return nil }
        let bytes = Array(text)
        do { try Self.refuseHints(in: bytes, mayHaveState: false) } catch {
            return QueryError(error.code, error.message, help: error.help)
        }
        for range in (try? Lexer.hints(in: bytes)) ?? [] {
            let name = String(decoding: bytes[range].dropFirst(3), as: UTF8.self).uppercased().drop(
                while: \.isWhitespace
            )
            .prefix { $0.isLetter || $0 == "_" }
            guard name != "OPTIONS", Spelling.nearest(to: String(name), among: ["OPTIONS"]) != nil else { continue }
            return QueryError("syntax", "there is no hint \(name)", help: Self.hintHelp)
        }
        return nil
    }

    private static func mentions(_ word: Substring, _ hint: ArraySlice<UInt8>) -> Bool {
        String(decoding: hint, as: UTF8.self).lowercased().split { !$0.isLetter && $0 != "_" }.contains(word)
    }
}

extension Statement {
    /// The statement's range, including a hint after its last token.
    package var rangeWithHint: Range<Int> {
        let rest = self.source[self.range.upperBound...].drop { $0 <= 0x20 }
        guard rest.starts(with: "/*+".utf8), let end = rest.firstRange(of: "*/".utf8) else { return self.range }
        return self.range.lowerBound..<end.upperBound
    }
}
