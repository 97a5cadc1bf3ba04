internal import FluentSyntax

/// The return value of a handler, interpreted as a response.
///
/// An explicit response is a map in which at least one key is a symbol. JSON cannot produce a symbol, so data from a
/// client is never mistaken for a response.
struct ResponseValue {
    enum Kind: Int64 { case plain, automatic, events }

    private(set) var kind = Kind.plain
    private var status = Value.nil
    private(set) var body: Value
    private var headers = Value.nil

    /// The maximum size in bytes of a response body or of one event.
    static let bodyBytesLimit = 64 << 20
    private static var marker: Value { Value(.symbol, lasting: "weir:response") }

    /// The headers that the server writes itself.
    ///
    /// Any values that a program sets for them are ignored.
    private static let framingHeaders: Set = ["content-length", "transfer-encoding", "connection", "date"]

    init(_ value: Value) {
        self.body = value
        for index in 0..<(value.has(.map) ? value.count : 0) where value.pairs[2 * index].has(.symbol) {
            guard Bytes.areEqual(value.pairs[2 * index].text, Self.marker.text) else { continue }
            self.kind = Kind(rawValue: value.pairs[2 * index + 1].integer) ?? .plain
            self.status = value.entry("status") ?? .nil
            self.body = value.entry("body") ?? .nil
            self.headers = value.entry("headers") ?? .nil
        }
    }

    init(_ kind: Kind = .plain, status: Value, body: Value, headers: Value = .nil) {
        (self.kind, self.status, self.body, self.headers) = (kind, status, body, headers)
    }

    /// Returns the response as a FluentAI map.
    ///
    /// Throws if the status or a header is invalid.
    func value(in arena: inout Arena) throws(EvaluationError.Code) -> Value {
        _ = try (self.statusCode(isRead: false), self.headerFields())
        let headers = self.headers.has(.nil) ? Value(.map, of: try arena.elements(0)) : self.headers
        let map = try arena.map([
            "": Value(self.kind.rawValue), "status": self.status, "body": self.body, "headers": headers,
        ])
        map.pairs[0] = Self.marker
        return map
    }

    /// Adds the given headers, replacing existing headers with the same names.
    mutating func add(headers added: Value, in arena: inout Arena) throws(EvaluationError.Code) {
        let names = Set(try Self(status: .nil, body: .nil, headers: added).headerFields().map { $0.name.lowercased() })
        let old = self.headers
        let kept = (0..<(old.has(.map) ? old.count : 0)).filter {
            old.pairs[2 * $0].isText && !names.contains(old.pairs[2 * $0].text.string.lowercased())
        }
        let pairs =
            kept.flatMap { [old.pairs[2 * $0], old.pairs[2 * $0 + 1]] }
            + (0..<(2 * added.count)).map { added.pairs[$0] }
        self.headers = Value(.map, of: try arena.list(pairs).elements)
    }

    /// Returns the HTTP status code.
    ///
    /// `isRead` is true for `GET` and `HEAD` requests, for which a nil body means 404 Not Found.
    func statusCode(isRead: Bool) throws(EvaluationError.Code) -> Int {
        if self.status.has(.nil) { return self.body.has(.nil) ? (isRead ? 404 : 204) : 200 }
        guard self.status.has(.integer), (200...599).contains(self.status.integer) else {
            throw Self.invalid("the status must be an integer from 200 to 599")
        }
        return Int(self.status.integer)
    }

    /// Returns the response to send.
    ///
    /// `scratch` is overwritten.
    func outgoing(isRead: Bool, scratch: inout ByteBuffer) throws(EvaluationError.Code) -> OutgoingResponse {
        let body: OutgoingResponse.Body =
            switch self.kind {
            case .automatic: .automatic
            case .events: .events
            case .plain where self.body.has(.nil): .empty
            case .plain where self.body.has(.string): .text(try Self.bytes(of: self.body, scratch: &scratch))
            case .plain: .json(try Self.bytes(of: self.body, scratch: &scratch))
            }
        return OutgoingResponse(
            status: try self.statusCode(isRead: isRead),
            headers: try self.headerFields(),
            body: body
        )
    }

    /// Returns the bytes of a string unchanged, and any other value as JSON.
    static func bytes(of value: Value, scratch: inout ByteBuffer) throws(EvaluationError.Code) -> [UInt8] {
        scratch.removeAll()
        defer { scratch.removeAll(capacityLimit: 64 << 10) }
        var json = ValueJSON(byteLimit: Self.bodyBytesLimit)
        do throws(ValueWalkError) {
            if !value.has(.string) { try json.append(value, to: &scratch) }
            let bytes = value.has(.string) ? value.text : scratch.bytes
            guard bytes.count <= Self.bodyBytesLimit else { throw .tooLarge }
            return bytes.array
        } catch .tooLarge {
            throw self.invalid("the body is larger than \(Self.bodyBytesLimit >> 20) MiB")
        } catch {
            throw error.code(operation: Builtin.response.name, expected: "a value that JSON can represent")
        }
    }

    private func headerFields() throws(EvaluationError.Code) -> [HTTPHeader] {
        guard self.headers.has(.map) else {
            guard self.headers.has(.nil) else { throw Self.invalid("the headers must be a map") }
            return []
        }
        var fields: [HTTPHeader] = []
        for index in 0..<self.headers.count {
            let (key, given) = (self.headers.pairs[2 * index], self.headers.pairs[2 * index + 1])
            let name = key.isText ? key.text.string : ""
            guard !name.isEmpty, name.utf8.allSatisfy(Self.isTokenByte) else {
                throw Self.invalid("a header name may contain only letters, digits and characters such as -")
            }
            guard !Self.framingHeaders.contains(name.lowercased()), !given.has(.nil) else { continue }
            for value in given.has(.list) ? (0..<given.count).map({ given.elements[$0] }) : [given] {
                guard value.isText || value.has(.integer) else {
                    throw Self.invalid("the header \(name) must be a string or an integer, not \(value.typeName)")
                }
                let text = value.isText ? value.text.string : "\(value.integer)"
                guard text.utf8.allSatisfy({ ($0 >= 0x20 && $0 != 0x7F) || $0 == 0x09 }) else {
                    throw Self.invalid("the header \(name) contains a line break or another control character")
                }
                fields.append((name, text))
            }
        }
        return fields
    }

    /// Returns whether a byte may appear in a header name (RFC 9110 §5.6.2).
    private static func isTokenByte(_ byte: UInt8) -> Bool {
        byte > 0x20 && byte < 0x7F && !"\"(),/:;<=>?@[\\]{}".utf8.contains(byte)
    }

    private static func invalid(_ reason: String) -> EvaluationError.Code {
        .invalidArgument(operation: Builtin.response.name, reason: reason)
    }
}
