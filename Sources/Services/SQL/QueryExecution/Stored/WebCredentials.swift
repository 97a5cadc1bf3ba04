internal import FluentSyntax
internal import SQLSyntax

/// A detector for credentials in HTTP headers and in the query of a URL, whose names each service chooses freely.
enum WebCredentials {
    private static let endings = [
        "auth", "authentication", "cookie", "jwt", "key", "pwd", "session", "sessionid", "signature",
    ]
    private static let words: Set<Substring> = ["appid", "hmac", "pass", "sid", "sig"]

    /// The last words that mark a credential even outside a request, where `key` and `session` have ordinary meanings.
    private static let lastWords = [
        "auth", "authentication", "cookie", "cookies", "jwt", "pwd", "access-key", "auth-key",
    ]

    /// The words that mark a key as an identifier of data.
    private static let publicWords = ["idempotency", "partition", "routing", "sort", "primary", "message", "cache"]

    /// The length from which the value of a `code`, as in Azure Functions, is assumed to be a token.
    private static let tokenLength = 32

    static func isHeader(_ option: String) -> Bool { option.hasPrefix("headers.") }

    static func areContained(in value: String, ofOption option: String) -> Bool {
        if self.isHeader(option), self.isCredential(option[...], value[...]) { return true }
        guard ["http://", "https://"].contains(where: value.lowercased().hasPrefix) else { return false }
        return value.drop { $0 != "?" }.dropFirst().split(separator: "&").contains { field in
            let parts = field.split(separator: "=", maxSplits: 1)
            // An unescaped ? in a password moves the rest of the password and the host into the query.
            return parts.first?.contains("@") == true || parts.count == 2 && self.isCredential(parts[0], parts[1])
        }
    }

    /// Returns a definition in which the strings with credentials are masked, together with the rest of their options.
    static func masking(_ definition: String) -> String {
        var bytes = Array(definition.utf8)
        guard let tokens = try? SQLParser.tokens(of: bytes) else { return definition }
        var (option, depth, masked) = ("", 0, [Range<Int>]())
        // These are the depths of the brackets at which the headers, the current option and its masked rest start.
        var (headers, start, rest): (Int?, Int, Int?) = (nil, 0, nil)
        for (token, next) in zip(tokens, tokens.dropFirst()) {
            if ["(", "{", "["].contains(where: token.matches) { depth += 1 }
            if [")", "}", "]"].contains(where: token.matches) { depth -= 1 }
            let level = token.matches(",") ? depth - 1 : depth
            if level < start { option = "" }
            if level < rest ?? .min { rest = nil }
            if level < headers ?? .min { headers = nil }
            if token.kind != .symbol, [":", "=", ":=", "=>"].contains(where: next.matches), rest == nil {
                let name = token.text.lowercased()
                (option, start) = (headers == nil ? name : "headers." + name, depth)
                if name == "headers" { headers = depth }
                continue
            }
            guard token.kind == .string || token.kind == .quotedName else { continue }
            // The credential may be concatenated to this string.
            if rest == nil,
                self.areContained(in: token.text + "x", ofOption: option) || Secret.isSecret("", value: token.text)
            {
                rest = option.isEmpty ? depth : start
            }
            if rest != nil { masked.append(token.range) }
        }
        for range in masked.reversed() { bytes.replaceSubrange(range, with: "'\(Secret.mask)'".utf8) }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Returns whether the name of a variable, parameter or option suggests a credential.
    static func isCredential(name: String) -> Bool {
        let words: [Substring] = name.lowercased().split { !$0.isLetter }
        let hyphenated: String = "-" + words.joined(separator: "-")
        return self.lastWords.contains { hyphenated.hasSuffix("-" + $0) }
    }

    /// Returns whether a value starts with an HTTP authentication scheme.
    static func hasScheme(_ value: String) -> Bool {
        ["bearer ", "basic "].contains(where: value.lowercased().hasPrefix)
    }

    /// Returns whether a string that is concatenated to `text` may be part of a credential.
    static func mayFollow(_ text: String) -> Bool {
        let start = text.hasPrefix("&") ? "http://?" : "http://"
        return self.hasScheme(text) || self.areContained(in: "\(start)\(text)x", ofOption: "")
    }

    /// Returns whether a header or a field of a query holds a credential.
    static func isCredential(_ name: Substring, _ value: Substring) -> Bool {
        let name = name.lowercased()
        if Secret.isSecret(name) || self.hasScheme(String(value)) { return true }
        if self.publicWords.contains(where: { name.contains($0) }) { return false }
        let words = name.split { !$0.isLetter }
        if words.contains(where: { word in self.words.contains(word) || self.endings.contains { word.hasSuffix($0) } })
        {
            return true
        }
        return words.last == "code" && value.count >= self.tokenLength
    }
}
