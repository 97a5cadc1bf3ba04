import APIClient
import DataCore
import Engine
import FluentSyntax
import FoundationEssentials
import HTTPTypes
import Hummingbird

/// What the path and the query of a request say, as `/v1/maps/NAME/KEY?ttl=10s` does.
struct RequestPath {
    /// What stands behind `/v1/maps/`, up to the next slash.
    let name: String

    /// Everything behind that, with its slashes; nil where there is nothing.
    let rest: [UInt8]?

    private static let waitLimit: Int64 = 60_000

    init(_ request: Request) throws(Problem) { try self.init(request.uri.path) }

    /// `path`: Without a query.
    init(_ path: String) throws(Problem) {
        let parts = path.utf8.split(separator: UInt8(ascii: "/"), maxSplits: 3)
        let decoded = parts.dropFirst(2).compactMap { PercentCoding.decode($0) }
        guard parts.count > 2, decoded.count == parts.count - 2,
            let name = String(validating: decoded[0], as: UTF8.self)
        else {
            throw Problem(
                .badRequest,
                "can't read the path: '%' must be followed by two hexadecimal digits, and names are UTF-8"
            )
        }
        self.name = name
        self.rest = decoded.count > 1 ? decoded[1] : nil
    }

    /// The canonical encoding of what stands behind the name: a text, or with `key=json` any value.
    func key(of request: Request) throws -> [UInt8]? {
        guard let rest else { return nil }
        switch request.uri.queryParameters.get("key") {
        case nil, "text": return try ValueDocument.encodedKey(text: rest)
        case "json": return try ValueDocument.read(rest, "the key") { value, _ in try ValueDocument.encodedKey(value) }
        case let other?:
            throw Problem(.badRequest, "can't read the key as '\(other)': write key=json, or nothing for a text")
        }
    }

    // MARK: Queries

    /// A span of time such as `ttl=10s`, in milliseconds; nil where it is missing.
    static func span(_ name: Substring, of request: Request, atLeast minimum: Int64 = 0) throws(Problem) -> Int64? {
        guard let text = request.uri.queryParameters.get(String(name)) else { return nil }
        return try self.milliseconds(of: text, for: String(name), atLeast: minimum)
    }

    static func milliseconds(of text: String, for name: String, atLeast minimum: Int64 = 0) throws(Problem) -> Int64 {
        let value = Int64(text).map { Constant.integer($0) } ?? .string(Array(text.utf8))
        if let problem = TimeSpan.problem(with: value, atLeast: minimum) {
            throw Problem(.badRequest, "can't use \(name)=\(text): it \(problem); \(TimeSpan.advice)")
        }
        return TimeSpan.milliseconds(of: value) ?? 0
    }

    /// How long a request may wait for what it asks: a minute at most; nil where it doesn't.
    static func wait(of request: Request) throws(Problem) -> Int64? {
        try self.span("wait", of: request).map { min($0, self.waitLimit) }
    }

    /// Where a page begins: the `next` of the one before.
    static func after(of request: Request) throws(Problem) -> DataKey? {
        guard let text = request.uri.queryParameters.get("after") else { return nil }
        guard let key = self.key(fromCursor: text) else {
            throw Problem(.badRequest, "can't begin after '\(text)': it must be what the last answer had as next")
        }
        return key
    }

    /// What people pass on without looking into it.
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
