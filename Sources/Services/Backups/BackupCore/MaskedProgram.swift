internal import FluentSyntax

/// The text of a FluentAI program without the string literals that hold secrets.
package struct MaskedProgram: Sendable {
    package private(set) var bytes: [UInt8]

    /// Whether a secret outside the comments was masked, so that the text no longer means the same.
    package private(set) var isChanged = false

    private static let separators = Set(" \t\r\n,'\"();[]{}".utf8)

    package init(_ source: [UInt8]) {
        self.bytes = source
        self.scan(source[...], isComment: false)
    }

    private mutating func scan(_ text: ArraySlice<UInt8>, isComment: Bool) {
        var (rest, previous, isValueSecret) = (text, "", false)
        while let first = rest.first {
            var token = rest.prefix(1)
            if first == UInt8(ascii: ";"), !isComment {
                token = rest.prefix { $0 != UInt8(ascii: "\n") }
                self.scan(token, isComment: true)
                self.maskCredentials(in: token, isComment: true)
            } else if first == UInt8(ascii: "\"") {
                let content = Self.literal(rest.dropFirst())
                token = rest.prefix(content.count + 2)
                if isValueSecret { self.mask(content.indices, isComment: isComment) }
                self.maskCredentials(in: content, isComment: isComment)
                previous = String(decoding: content, as: UTF8.self)
                isValueSecret = !isValueSecret && !previous.contains(where: " /".contains) && Secret.isSecret(previous)
            } else if !Self.separators.contains(first) {
                token = rest.prefix { !Self.separators.contains($0) }
                let word = String(decoding: token, as: UTF8.self)
                // A symbol names the next value only in a binding, and not in a call such as (split token " ").
                let isName = first == UInt8(ascii: ":") || ["(", "[", "define", "set!", "param"].contains(previous)
                isValueSecret = isName && Secret.isSecret(String(word.drop { $0 == ":" }))
                previous = word
            } else if "()[]{}".utf8.contains(first) {
                (previous, isValueSecret) = (String(decoding: token, as: UTF8.self), false)
            }
            rest = rest.dropFirst(token.count)
        }
    }

    /// Returns the bytes before the quote that closes a string.
    private static func literal(_ text: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        var end = text.startIndex
        while end < text.endIndex, text[end] != UInt8(ascii: "\"") { end += text[end] == UInt8(ascii: "\\") ? 2 : 1 }
        return text[..<min(end, text.endIndex)]
    }

    private mutating func maskCredentials(in text: ArraySlice<UInt8>, isComment: Bool) {
        for range in Secret.credentials(in: Array(text)) {
            self.mask(text.startIndex + range.lowerBound..<text.startIndex + range.upperBound, isComment: isComment)
        }
    }

    private mutating func mask(_ range: Range<Int>, isComment: Bool) {
        for index in range { self.bytes[index] = UInt8(ascii: "*") }
        if !range.isEmpty, !isComment { self.isChanged = true }
    }
}
