internal import FluentSyntax

/// The locations of secrets in SQL text, which are the values of options such as `password`, and the credentials in
/// URLs.
///
/// The search is lexical, so it also works on text that does not parse.
package struct SQLSecrets {
    private let bytes: [UInt8]
    private var ranges: [Range<Int>] = []

    package init(in bytes: [UInt8]) {
        self.bytes = bytes
        var scanner = LenientScanner(bytes: bytes)
        var (previous, name): (LenientScanner.Token?, LenientScanner.Token?)
        // For each open parenthesis, whether it starts a list of options.
        var lists: [Bool] = []
        while let token = scanner.next() {
            defer { previous = token }
            if token.kind == .word, token.range.count == 6, self.text(of: token).lowercased() == "secret",
                self.takeSecret(after: previous, &scanner)
            {
                name = nil
                continue
            }
            // Outside options, a string such as '%password=%' is data, unless it is a URL.
            if token.kind == .string, lists.last == true || self.text(of: token).contains("://") {
                self.addCredentials(in: token.range)
            }
            switch token.kind {
            case .open:
                let keyword = previous.map { self.text(of: $0).lowercased() } ?? ""
                lists.append(previous?.kind == .string || ["with", "options", "set"].contains(keyword))
                name = nil
            case .close, .separator:
                if token.kind == .close { _ = lists.popLast() }
                name = nil
            case .assignment where lists.last != true: name = previous
            case .word, .string:
                if let name, self.isSecret(name) {
                    let isKeyword = lists.isEmpty && self.isWord(token, among: ["to"])
                    if !isKeyword { self.ranges.append(token.range) }
                } else {
                    let isSetting =
                        lists.isEmpty && self.isWord(previous, among: ["set"])
                        || name != nil && self.isWord(previous, among: ["local", "session"])
                    name = lists.last == true || isSetting ? token : nil
                }
            case .assignment, .parameter, .other: break
            }
        }
    }

    /// Handles the tokens after the word `SECRET`, or returns false if that word is not a keyword here.
    ///
    /// A reference to a secret stays visible, whereas a definition is masked from its name to its semicolon.
    private mutating func takeSecret(after previous: LenientScanner.Token?, _ scanner: inout LenientScanner) -> Bool {
        var ahead = scanner
        guard let previous, let first = ahead.next() else { return false }
        let keyword = previous.kind == .word ? self.text(of: previous).lowercased() : ""
        if Self.definingWords.contains(keyword) || keyword.sorted() == "create".sorted() {
            var hasName = first.kind != .word
            while let token = scanner.next(), token.kind != .separator || self.text(of: token) != ";" {
                let isKeyword = ["if", "not", "exists", "as"].contains(self.text(of: token).lowercased())
                if token.kind == .word, isKeyword { continue }
                if exchange(&hasName, with: true) || token.kind != .word { self.ranges.append(token.range) }
            }
            return true
        }
        guard first.kind == .word, previous.kind != .open, previous.kind != .separator, let last = ahead.next(),
            [",", ")", "}"].contains(self.text(of: last))
        else { return false }
        _ = scanner.next()
        return true
    }

    private static let definingWords = ["create", "replace", "alter", "temporary", "persistent"]

    package var isEmpty: Bool { self.ranges.isEmpty }

    /// The text with every secret masked byte for byte, so that all offsets stay valid.
    var masked: [UInt8] {
        var bytes = self.bytes
        for range in self.ranges {
            for index in range where bytes[index] != UInt8(ascii: "\n") { bytes[index] = UInt8(ascii: "*") }
        }
        return bytes
    }

    var values: [String] { self.ranges.map { String(decoding: self.bytes[$0], as: UTF8.self) } }

    /// Returns whether an option or a parameter with this name holds a secret.
    static func isSecret(_ name: String) -> Bool { Secret.isSecret(name) }

    private func isSecret(_ name: LenientScanner.Token) -> Bool { Self.isSecret(self.text(of: name)) }

    private func isWord(_ token: LenientScanner.Token?, among words: [String]) -> Bool {
        token.map { $0.kind == .word && words.contains(self.text(of: $0).lowercased()) } ?? false
    }

    private func text(of token: LenientScanner.Token) -> String {
        String(decoding: self.bytes[token.range], as: UTF8.self)
    }

    private mutating func addCredentials(in range: Range<Int>) {
        let start = range.lowerBound
        self.ranges += Secret.credentials(in: Array(self.bytes[range])).map {
            start + $0.lowerBound..<start + $0.upperBound
        }
    }
}
