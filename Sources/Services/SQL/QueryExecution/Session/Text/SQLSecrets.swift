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
            // Outside options, a string such as '%password=%' is data, unless it is a URL.
            if token.kind == .string, lists.last == true || self.text(of: token).contains("://") {
                self.addCredentials(in: token.range)
            }
            switch token.kind {
            case .open:
                let keyword = previous.map { self.text(of: $0).lowercased() } ?? ""
                lists.append(previous?.kind == .string || keyword == "with" || keyword == "options")
                name = nil
            case .close, .separator:
                if token.kind == .close { _ = lists.popLast() }
                name = nil
            case .assignment where lists.last != true: name = previous
            case .word, .string:
                if let name, self.isSecret(name) {
                    self.ranges.append(token.range)
                } else {
                    name = lists.last == true ? token : nil
                }
            case .assignment, .parameter, .other: break
            }
        }
    }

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
