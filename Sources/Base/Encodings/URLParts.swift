/// The byte ranges of the parts of a URL or a relative reference (RFC 3986 §3), which are nil if they are absent.
///
/// Any text can be divided, because logs contain malformed URLs. Only `://` marks a scheme and an authority.
package struct URLParts: Sendable {
    package private(set) var scheme: Range<Int>?
    package private(set) var authority: Range<Int>?
    package private(set) var user: Range<Int>?
    package private(set) var host: Range<Int>?
    package private(set) var port: Range<Int>?
    package private(set) var path: Range<Int>
    package private(set) var query: Range<Int>?
    package private(set) var fragment: Range<Int>?

    package init(_ text: UnsafeRawBufferPointer) {
        (self.path, self.fragment) = unsafe Self.split(0..<text.count, at: "#", in: text)
        (self.path, self.query) = unsafe Self.split(self.path, at: "?", in: text)
        guard case (let first, let second?) = unsafe Self.split(self.path, at: "/", in: text), !first.isEmpty,
            !second.isEmpty, unsafe text[first.upperBound - 1] == UInt8(ascii: ":"),
            unsafe text[second.lowerBound] == UInt8(ascii: "/")
        else { return }
        var server: Range<Int> = unsafe Self.split(second.dropFirst(), at: "/", in: text).before
        (self.scheme, self.authority) = (first.dropLast(), server)
        self.path = server.upperBound..<second.upperBound
        // As in a browser, the last `@` ends the user.
        if let sign = server.last(where: { unsafe text[$0] == UInt8(ascii: "@") }) {
            (self.user, server) = (server.lowerBound..<sign, (sign + 1)..<server.upperBound)
        }
        // An IPv6 address contains colons, and is in brackets.
        let (name, port) = unsafe Self.split(Self.split(server, at: "]", in: text).after ?? server, at: ":", in: text)
        (self.host, self.port) = (server.lowerBound..<name.upperBound, port)
    }

    /// Removes the first pair from a query, and returns its name and its value, which is nil without `=`.
    package static func takeParameter(
        from query: inout Range<Int>?,
        in text: UnsafeRawBufferPointer
    ) -> (before: Range<Int>, after: Range<Int>?)? {
        guard let pairs = query else { return nil }
        let (pair, others) = unsafe Self.split(pairs, at: "&", in: text)
        query = others
        return unsafe Self.split(pair, at: "=", in: text)
    }

    private static func split(
        _ range: Range<Int>,
        at mark: Unicode.Scalar,
        in text: UnsafeRawBufferPointer
    ) -> (before: Range<Int>, after: Range<Int>?) {
        guard let index = range.first(where: { unsafe text[$0] == UInt8(ascii: mark) }) else { return (range, nil) }
        return (range.lowerBound..<index, (index + 1)..<range.upperBound)
    }
}
