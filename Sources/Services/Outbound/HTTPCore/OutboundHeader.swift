/// A header field, with its name in lower case.
package struct OutboundHeader: Hashable, Sendable {
    package let name: String
    package let value: String

    /// The headers that callers may not set, because they define the destination and framing of a request.
    private static let reserved: Set<String> = [
        "host", "content-length", "transfer-encoding", "connection", "upgrade", "expect", "te", "trailer",
    ]

    /// Creates a header without validating it.
    ///
    /// Use this for headers that the response parser has validated or that the client generates.
    package init(unchecked name: String, _ value: String) {
        self.name = name.lowercased()
        self.value = value
    }

    /// Creates a request header and validates it.
    ///
    /// Errors never include the value, because it may be a secret.
    package init(_ name: String, _ value: String) throws(InvalidRequest) {
        guard Self.isToken(name) else {
            throw InvalidRequest("a header name is empty or contains a space, a colon or another invalid character")
        }
        self.init(unchecked: name, value)
        guard !Self.reserved.contains(self.name) else {
            throw InvalidRequest("the header \(self.name) is reserved for the HTTP client; remove it")
        }
        guard !value.utf8.contains(where: { $0.isControl && $0 != UInt8(ascii: "\t") }) else {
            throw InvalidRequest("the header \(self.name) contains a line break or another control character")
        }
    }

    /// Returns whether `text` is a token as defined in RFC 9110, section 5.6.2.
    static func isToken(_ text: String) -> Bool {
        !text.isEmpty && text.utf8.allSatisfy { $0.isAlphanumeric(or: "!#$%&'*+-.^_`|~") }
    }
}

extension [OutboundHeader] {
    /// The value of the first header with the given name, which must be lowercase.
    package subscript(name name: String) -> String? { self.first { $0.name == name }?.value }

    /// The `Content-Type` in lower case, without parameters.
    package var mediaType: String? {
        self[name: "content-type"].map { $0.prefix { $0 != ";" }.filter { !$0.isWhitespace }.lowercased() }
    }
}
