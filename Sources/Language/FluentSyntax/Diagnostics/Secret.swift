/// Functions that detect and mask secrets, which must never appear in a plan, a log or a web page.
package enum Secret {
    package static let mask = "********"

    private static let marks = [
        "password", "passwd", "secret", "token", "credential", "api-key", "apikey", "private-key", "key-pem",
        "authorization", "passphrase", "jaas", "oauthbearer-config", "keystore-key", "auth-user-info",
    ]

    /// The endings of the keys of Azure's and Google's storage, in the options that are passed to a library.
    private static let keySuffixes = ["account-key", "access-key", "master-key", "sas-key", "connection-string"]
    private static let libraryPrefixes = ["properties-", "fsspec-", "azure-", "google-"]

    /// The SASL properties that stay visible after a prefix such as `kafka.` or `properties.`.
    private static let visibleSuffixes = [".sasl.mechanism", ".sasl.mechanisms", ".sasl.username"]

    /// Returns whether an option with this name holds a secret.
    package static func isSecret(_ name: String) -> Bool {
        let name = name.lowercased()
        if Self.contains("." + name, ".sasl."), !Self.visibleSuffixes.contains(where: name.hasSuffix) { return true }
        let hyphenated = String(name.map { $0 == "_" || $0 == "." ? "-" : $0 })
        if Self.libraryPrefixes.contains(where: hyphenated.hasPrefix),
            Self.keySuffixes.contains(where: hyphenated.hasSuffix)
        {
            return true
        }
        return Self.marks.contains { Self.contains(hyphenated, $0) }
    }

    /// Returns whether a parameter is a secret or contains one.
    package static func isSecret(_ name: String, value: String) -> Bool {
        Self.isSecret(name) || !Self.credentials(in: Array(value.utf8)).isEmpty
    }

    /// Returns the text with its ``credentials(in:)`` masked.
    package static func withoutCredentials(_ text: String) -> String {
        var bytes = Array(text.utf8)
        for range in Self.credentials(in: bytes).reversed() { bytes.replaceSubrange(range, with: Self.mask.utf8) }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// The query fields that mark a presigned URL.
    private static let signatureFields = ["Signature=", "-signature=", "?sig=", "&sig=", "?token=", "&token="]

    /// Returns the ranges of `user:password` in a URL, of the query of a presigned URL, and of the value of each
    /// `password=` in a connection string.
    package static func credentials(in bytes: [UInt8]) -> [Range<Int>] {
        let scheme = Self.index(of: "://", in: bytes)
        var ranges = scheme.flatMap { Self.userInformation(in: bytes, schemeEnd: $0) }.map { [$0] } ?? []
        var rest = bytes[(ranges.last?.upperBound ?? 0)...]
        if scheme != nil, let mark = rest.firstIndex(of: UInt8(ascii: "?")),
            Self.signatureFields.contains(where: { rest[mark...].firstRange(of: $0.utf8) != nil })
        {
            let end = rest.last == UInt8(ascii: "\"") ? rest.endIndex - 1 : rest.endIndex
            return Self.credentials(in: Array(bytes[..<mark])) + [(mark + 1)..<end]
        }
        let (space, quote) = (UInt8(ascii: " "), UInt8(ascii: "'"))
        while let word = rest.firstRange(of: "password".utf8) {
            rest = rest[word.upperBound...].drop { $0 == space }
            guard rest.first == UInt8(ascii: "=") else { continue }
            rest = rest.dropFirst().drop { $0 == space }
            let isInURL = scheme ?? .max < word.lowerBound
            var end = rest.firstIndex(of: isInURL ? UInt8(ascii: "&") : space) ?? rest.endIndex
            // The escapes depend on the enclosing language, so the value is assumed to be as long as possible.
            if rest.first == quote || rest[..<end].last == UInt8(ascii: "\\") { end = rest.endIndex }
            if end > rest.startIndex { ranges.append(rest.startIndex..<end) }
            rest = rest[end...]
        }
        return ranges
    }

    private static func userInformation(in bytes: [UInt8], schemeEnd: Int) -> Range<Int>? {
        let (rest, colon, at) = (bytes[(schemeEnd + 3)...], UInt8(ascii: ":"), UInt8(ascii: "@"))
        var authority = rest.prefix { !"/?".utf8.contains($0) }
        let isDatabase = Self.index(of: "postgres", in: Array(bytes[..<schemeEnd])) != nil
        // A password that starts with digits and a ? or / looks like a port. An @ after an = belongs to a parameter.
        if isDatabase, !authority.contains(at), authority.contains(colon) {
            let candidates = [rest.prefix { $0 != UInt8(ascii: "/") }, rest.prefix { $0 != UInt8(ascii: "=") }]
            authority = candidates.first { $0.contains(at) } ?? authority
        }
        // A port that is not a number is the start of a password with an unescaped slash.
        if !authority.contains(at), let last = authority.lastIndex(of: colon),
            UInt16(String(decoding: authority[(last + 1)...], as: UTF8.self)) == nil
        {
            authority = rest
        }
        guard let end = authority.lastIndex(of: at) else { return nil }
        // A web service may take a token as the user name, whereas the name of a database's user is no secret.
        return isDatabase && !rest[..<end].contains(colon) ? nil : rest.startIndex..<end
    }

    /// Returns the given source line with the values of secrets masked.
    ///
    /// If a string literal follows a secret option name, each of its characters is masked. `former` is the previous
    /// line, which may end with such a name.
    static func masking(_ line: [Unicode.Scalar], after former: [Unicode.Scalar]) -> [Unicode.Scalar] {
        var scanner = SecretScanner()
        _ = scanner.masked(former)
        return scanner.masked(line)
    }

    private static func contains(_ text: String, _ part: String) -> Bool {
        Self.index(of: part, in: Array(text.utf8)) != nil
    }

    private static func index(of part: String, in bytes: [UInt8]) -> Int? {
        let part = Array(part.utf8)
        guard bytes.count >= part.count else { return nil }
        return (0...bytes.count - part.count).first { bytes[$0..<$0 + part.count].elementsEqual(part) }
    }
}

/// A scanner that tokenises source lines for ``Secret/masking(_:after:)``.
private struct SecretScanner {
    /// Whether the previous word is a secret option name.
    private var isAfterSecretName = false

    mutating func masked(_ line: [Unicode.Scalar]) -> [Unicode.Scalar] {
        var shown = line
        var place = 0
        while place < line.count {
            let start = place
            switch line[place] {
            case "\"":
                let end = Self.end(ofTextFrom: place + 1, in: line)
                if self.isAfterSecretName {
                    for index in (place + 1)..<end { shown[index] = "*" }
                    self.isAfterSecretName = false
                } else {
                    self.note(line[(place + 1)..<end])
                    let text = line[(place + 1)..<end].map { UInt8(clamping: $0.value) }
                    for index in Secret.credentials(in: text).joined() { shown[place + 1 + index] = "*" }
                }
                place = end + 1
            case ";": return shown
            case _ where Self.isWord(line[place]):
                while place < line.count, Self.isWord(line[place]) { place += 1 }
                self.note(line[start..<place])
            case " ", "\t", ",", "'": place += 1
            default:
                // A string literal inside a computed value is not the secret itself. It may be a parameter name, for
                // example.
                self.isAfterSecretName = false
                place += 1
            }
        }
        return shown
    }

    private mutating func note(_ word: ArraySlice<Unicode.Scalar>) {
        var name = String.UnicodeScalarView()
        name.append(contentsOf: word.drop { $0 == ":" })
        self.isAfterSecretName = Secret.isSecret(String(name))
    }

    /// Returns the index of the quote that closes a string, or the end of the line.
    private static func end(ofTextFrom start: Int, in line: [Unicode.Scalar]) -> Int {
        var place = start
        while place < line.count, line[place] != "\"" { place += line[place] == "\\" ? 2 : 1 }
        return min(place, line.count)
    }

    private static func isWord(_ scalar: Unicode.Scalar) -> Bool {
        !" \t,'\"();[]{}".unicodeScalars.contains(scalar)
    }
}
