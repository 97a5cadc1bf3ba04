internal import Encodings

/// An absolute `http` or `https` URL (RFC 3986).
package struct OutboundURL: Hashable, Sendable {
    package let origin: Origin

    /// The path and the query, percent-encoded, as they appear in the request line.
    package private(set) var target: String

    /// The decoded `user:password` of the URL, which is sent as basic authentication.
    package let credentials: [UInt8]?

    package var basicAuthorization: String? { self.credentials.map { "Basic " + Base64.text(of: $0) } }

    package static let bytesLimit = 16 << 10

    /// Parses a URL, and percent-encodes spaces and non-ASCII characters in its path and query.
    ///
    /// Errors never include the URL, because it may contain a password.
    package init(_ text: String) throws(InvalidRequest) {
        var rest = try Self.checked(text)
        let scheme = rest.prefix { $0 != UInt8(ascii: ":") }
        let name = String(decoding: scheme, as: UTF8.self).lowercased()
        guard name == "http" || name == "https", rest.dropFirst(scheme.count).starts(with: "://".utf8) else {
            throw InvalidRequest("the URL must start with http:// or https://")
        }
        rest = rest.dropFirst(scheme.count + 3)
        var authority = rest.prefix { $0 != UInt8(ascii: "/") && $0 != UInt8(ascii: "?") }
        rest = rest.dropFirst(authority.count)
        // Browsers end the host at a backslash, so they would read such a URL differently.
        guard !authority.contains(UInt8(ascii: "\\")) else { throw InvalidRequest("the URL has an invalid host") }
        var credentials: [UInt8]?
        if let sign = authority.lastIndex(of: UInt8(ascii: "@")) {
            let user = authority[..<sign]
            credentials = URLEncoding.decode(user) + (user.contains(UInt8(ascii: ":")) ? [] : [UInt8(ascii: ":")])
            authority = authority[(sign + 1)...]
        }
        guard let parts = Origin.split(authority) else {
            throw InvalidRequest("the port of the URL must be a number from 1 to 65535")
        }
        guard let host = Origin.Host(parts.host) else {
            throw InvalidRequest(
                "the URL has an invalid host; use an ASCII host name, an IPv4 address, or an IPv6 address in brackets"
            )
        }
        let isSecure = name == "https"
        self.origin = Origin(isSecure: isSecure, host: host, port: parts.port ?? Origin.defaultPort(isSecure: isSecure))
        self.target = (rest.first == UInt8(ascii: "/") ? "" : "/") + URLEncoding.encodeTarget(rest)
        self.credentials = credentials
    }

    /// Returns the bytes of a URL without its fragment.
    private static func checked(_ text: String) throws(InvalidRequest) -> ArraySlice<UInt8> {
        guard text.utf8.count <= self.bytesLimit else {
            throw InvalidRequest("the URL is longer than \(self.bytesLimit) bytes")
        }
        guard !text.utf8.contains(where: \.isControl) else {
            throw InvalidRequest("the URL contains a line break or another control character")
        }
        return ArraySlice(text.utf8.prefix { $0 != UInt8(ascii: "#") })
    }

    /// Appends percent-encoded fields to the query string.
    package mutating func appendQuery(_ fields: String) {
        guard !fields.isEmpty else { return }
        let separator = !self.target.contains("?") ? "?" : self.target.hasSuffix("?") ? "" : "&"
        self.target += separator + fields
    }

    /// Resolves the `Location` of a redirect against this URL (RFC 3986, section 5.2).
    package func resolving(_ reference: String) throws(InvalidRequest) -> OutboundURL {
        let bytes = try Self.checked(reference)
        let scheme = bytes.prefix { $0.isAlphanumeric(or: "+-.") }
        if !scheme.isEmpty, bytes.dropFirst(scheme.count).first == UInt8(ascii: ":") {
            return try OutboundURL(reference)
        }
        if bytes.starts(with: "//".utf8) {
            return try OutboundURL((self.origin.isSecure ? "https:" : "http:") + reference)
        }
        let relative = URLEncoding.encodeTarget(bytes)
        let path = relative.prefix { $0 != "?" }
        let query = relative.dropFirst(path.count)
        let base = self.target.prefix { $0 != "?" }
        var resolved = self
        if path.isEmpty {
            if !query.isEmpty { resolved.target = String(base) + query }
        } else {
            let directory = path.first == "/" ? "" : base.lastIndex(of: "/").map { base[...$0] } ?? "/"
            resolved.target = Self.removingDotSegments(String(directory) + path) + query
        }
        return resolved
    }

    private static func removingDotSegments(_ path: String) -> String {
        let segments = path.split(separator: "/", omittingEmptySubsequences: false).dropFirst()
        var kept: [Substring] = []
        for segment in segments where segment != "." {
            if segment == ".." { _ = kept.popLast() } else { kept.append(segment) }
        }
        if segments.last == "." || segments.last == ".." { kept.append("") }
        return "/" + kept.joined(separator: "/")
    }
}

/// Percent-encoding and Base64.
package enum URLEncoding {
    /// Percent-encodes the name or value of a query or form field.
    package static func encodeField(_ bytes: some Sequence<UInt8>) -> String {
        self.encode(bytes) { $0.isAlphanumeric(or: "-._~") }
    }

    /// Encodes the characters that a request line cannot contain, and keeps existing escapes.
    static func encodeTarget(_ bytes: ArraySlice<UInt8>) -> String {
        self.encode(bytes) { $0.isAlphanumeric(or: "-._~!$&'()*+,;=:@/?%[]") }
    }

    private static func encode(_ bytes: some Sequence<UInt8>, keeping isKept: (UInt8) -> Bool) -> String {
        let digits = Array("0123456789ABCDEF".utf8)
        var text: [UInt8] = []
        for byte in bytes {
            if isKept(byte) {
                text.append(byte)
            } else {
                text += [UInt8(ascii: "%"), digits[Int(byte >> 4)], digits[Int(byte & 15)]]
            }
        }
        return String(decoding: text, as: UTF8.self)
    }

    /// Decodes percent escapes.
    ///
    /// A `%` that does not start a valid escape is left unchanged.
    package static func decode(_ text: ArraySlice<UInt8>) -> [UInt8] {
        var bytes: [UInt8] = []
        var rest = text
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "%"), rest.count >= 2, let escaped = UInt8(digits: rest.prefix(2), radix: 16) {
                bytes.append(escaped)
                rest = rest.dropFirst(2)
            } else {
                bytes.append(byte)
            }
        }
        return bytes
    }
}
