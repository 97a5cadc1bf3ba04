package import Engine

/// A small, complete HTTP/1.1 request in the form that nearly all clients send.
///
/// The parser recognises a strict subset of what NIOHTTP1 accepts. It never rejects a request; all other input is left
/// to NIOHTTP1.
package struct SimpleRequest: Sendable {
    package enum Method: String, CaseIterable, Sendable {
        case get = "GET"
        case post = "POST"
        case put = "PUT"
        case delete = "DELETE"
        case patch = "PATCH"
        case head = "HEAD"
    }

    package let method: Method
    package let target: String
    package private(set) var headers: [(String, String)] = []
    package private(set) var body: [UInt8] = []

    /// The total length of the request head and body in bytes.
    package private(set) var byteCount: Int = 0

    package static let bytesLimit: Int = 16 << 10
    private static let headerCountLimit: Int = 64

    /// Parses the first request in `input`.
    ///
    /// Returns nil if the request is outside the supported HTTP subset or is longer than `limit`.
    package init?(_ input: Bytes, limit: Int) {
        var scanner = Scanner(bytes: input.slice(0, min(input.count, limit, Self.bytesLimit)))
        guard let method = scanner.method() else { return nil }
        let target = scanner.take { $0 > UInt8(ascii: " ") && $0 < 0x7F && $0 != UInt8(ascii: "#") }
        guard target.count > 0, target[0] == UInt8(ascii: "/"), scanner.skip(" HTTP/1.1\r\n") else { return nil }
        (self.method, self.target) = (method, target.string)
        self.headers.reserveCapacity(8)
        var length: Int?
        while !scanner.skip("\r\n") {
            guard self.headers.count < Self.headerCountLimit, let (name, value) = scanner.header() else { return nil }
            if name.equalsLowercase("content-length") {
                guard length == nil, let number = value.smallNumber else { return nil }
                length = number
            } else if Self.changesFraming(name, value) {
                return nil
            }
            self.headers.append((name.string, value.string))
        }
        self.byteCount = scanner.position + (length ?? 0)
        guard self.byteCount <= scanner.bytes.count else { return nil }
        if self.byteCount > scanner.position { self.body = input.slice(scanner.position, self.byteCount).array }
    }

    private static func changesFraming(_ name: Bytes, _ value: Bytes) -> Bool {
        if name.equalsLowercase("connection") { return !value.equalsLowercase("keep-alive") }
        return name.equalsLowercase("transfer-encoding") || name.equalsLowercase("content-encoding")
            || name.equalsLowercase("proxy-connection") || name.equalsLowercase("upgrade")
            || name.equalsLowercase("expect")
    }
}

private struct Scanner {
    let bytes: Bytes
    var position: Int = 0

    @inline(__always)
    mutating func take(while isPart: (UInt8) -> Bool) -> Bytes {
        let start = self.position
        while self.position < self.bytes.count, isPart(self.bytes[self.position]) { self.position += 1 }
        return self.bytes.slice(start, self.position)
    }

    @inline(__always)
    mutating func skip(_ text: StaticString) -> Bool {
        let count = text.utf8CodeUnitCount
        guard self.position + count <= self.bytes.count else { return false }
        for index in 0..<count where unsafe self.bytes[self.position + index] != text.utf8Start[index] { return false }
        self.position += count
        return true
    }

    mutating func method() -> SimpleRequest.Method? {
        if self.skip("GET ") { return .get }
        if self.skip("POST ") { return .post }
        if self.skip("PUT ") { return .put }
        if self.skip("DELETE ") { return .delete }
        if self.skip("PATCH ") { return .patch }
        return self.skip("HEAD ") ? .head : nil
    }

    /// Parses a `Name: value` header line.
    ///
    /// Returns nil unless the value is printable ASCII without leading or trailing spaces.
    mutating func header() -> (name: Bytes, value: Bytes)? {
        let name = self.take {
            ($0 | 0x20) &- UInt8(ascii: "a") < 26 || $0 &- UInt8(ascii: "0") < 10 || $0 == UInt8(ascii: "-")
        }
        guard name.count > 0, self.skip(": ") else { return nil }
        let space = UInt8(ascii: " ")
        let value = self.take { $0 >= space && $0 < 0x7F }
        guard value.count > 0, value[0] != space, value[value.count - 1] != space, self.skip("\r\n") else { return nil }
        return (name, value)
    }
}

extension Bytes {
    /// Compares printable ASCII with `text`, ignoring case.
    ///
    /// `text` must consist of lower-case letters and hyphens.
    @inline(__always)
    fileprivate func equalsLowercase(_ text: StaticString) -> Bool {
        self.count == text.utf8CodeUnitCount
            && (0..<self.count).allSatisfy { unsafe self[$0] | 0x20 == text.utf8Start[$0] }
    }

    /// The bytes parsed as a decimal number, or nil if they contain a non-digit or more than five digits.
    fileprivate var smallNumber: Int? {
        guard self.count <= 5, (0..<self.count).allSatisfy({ self[$0] &- UInt8(ascii: "0") < 10 }) else { return nil }
        return (0..<self.count).reduce(0) { 10 * $0 + Int(self[$1] - UInt8(ascii: "0")) }
    }
}
