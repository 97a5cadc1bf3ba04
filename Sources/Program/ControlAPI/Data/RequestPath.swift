import APIClient
import DataCore
import Engine
import FluentSyntax
import FoundationEssentials
import HTTPTypes
import Hummingbird

/// The parsed path and query of a request, such as `/v1/maps/NAME/KEY?ttl=10s`.
struct RequestPath {
    /// The path segment after `/v1/maps/`.
    let name: String

    /// The rest of the path after the name, including slashes, or nil if there is none.
    let rest: [UInt8]?

    private static let waitLimit: Int64 = 60_000

    init(_ request: Request) throws(Problem) { try self.init(request.uri.path) }

    /// Parses a path without a query.
    init(_ path: String) throws(Problem) {
        let parts = path.utf8.split(separator: UInt8(ascii: "/"), maxSplits: 3)
        let decoded = parts.dropFirst(2).compactMap { PercentCoding.decode($0) }
        guard parts.count > 2, decoded.count == parts.count - 2,
            let name = String(validating: decoded[0], as: UTF8.self)
        else {
            throw Problem(
                .badRequest,
                "cannot parse the path: '%' must be followed by two hexadecimal digits, and names must be UTF-8"
            )
        }
        self.name = name
        self.rest = decoded.count > 1 ? decoded[1] : nil
    }

    /// Returns the canonical encoding of the key that follows the name in the path.
    ///
    /// The key is treated as a string, or as any JSON value if the query has `key=json`.
    func key(of request: Request) throws -> [UInt8]? {
        guard let rest else { return nil }
        switch request.uri.queryParameters.get("key") {
        case nil, "text": return try ValueDocument.encodedKey(text: rest)
        case "json": return try ValueDocument.read(rest, "the key") { value, _ in try ValueDocument.encodedKey(value) }
        case let other?:
            throw Problem(.badRequest, "unknown key format '\(other)': use key=json, or omit it for a string key")
        }
    }

    // MARK: Queries

    /// Returns a duration parameter such as `ttl=10s` in milliseconds, or nil if it is missing.
    static func span(_ name: Substring, of request: Request, atLeast minimum: Int64 = 0) throws(Problem) -> Int64? {
        guard let text = request.uri.queryParameters.get(String(name)) else { return nil }
        return try self.milliseconds(of: text, for: String(name), atLeast: minimum)
    }

    static func milliseconds(of text: String, for name: String, atLeast minimum: Int64 = 0) throws(Problem) -> Int64 {
        let value = Int64(text).map { Constant.integer($0) } ?? .string(Array(text.utf8))
        if let problem = TimeSpan.problem(with: value, atLeast: minimum) {
            throw Problem(.badRequest, "cannot use \(name)=\(text): it \(problem); \(TimeSpan.advice)")
        }
        return TimeSpan.milliseconds(of: value) ?? 0
    }

    /// Returns the `wait` parameter, capped at one minute, or nil if the request does not wait.
    static func wait(of request: Request) throws(Problem) -> Int64? {
        try self.span("wait", of: request).map { min($0, self.waitLimit) }
    }

    /// Returns the key after which to resume listing, decoded from the previous page's `next` cursor.
    static func after(of request: Request) throws(Problem) -> DataKey? {
        guard let text = request.uri.queryParameters.get("after") else { return nil }
        guard let key = self.key(fromCursor: text) else {
            throw Problem(
                .badRequest,
                "invalid cursor after=\(text): use the value of \"next\" from the previous response"
            )
        }
        return key
    }

    /// Returns an opaque pagination cursor for a key.
    static func cursor(of key: DataKey) -> String {
        Data(key.bytes).base64EncodedString().filter { $0 != "=" }
            .replacing("+", with: "-").replacing("/", with: "_")
    }

    private static func key(fromCursor text: String) -> DataKey? {
        let standard = text.replacing("-", with: "+").replacing("_", with: "/")
        let padding = String(repeating: "=", count: (4 - standard.utf8.count % 4) % 4)
        return Data(base64Encoded: standard + padding).flatMap { DataKey(bytes: Array($0)) }
    }
}
