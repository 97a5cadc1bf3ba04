package import Engine
package import FluentSyntax
package import HTTPCore

extension OutboundRequest {
    /// Creates a request from the arguments of `http-get`, `http-post` or `http-request`.
    ///
    /// The request copies all data that it needs, so it can outlive the arena that holds the arguments.
    package init(_ builtin: Builtin, _ arguments: [Value], at range: SourceRange) throws(EvaluationError) {
        do {
            self = try RequestArguments(builtin, arguments).request()
        } catch {
            throw EvaluationError(.invalidArgument(operation: builtin.name, reason: error.description), at: range)
        }
    }
}

/// The arguments of an HTTP builtin, keyed by the names used in `http-request`'s option map.
private struct RequestArguments {
    private var values: [String: Value] = [:]
    private var method = "GET"

    private static let timeoutMillisecondsLimit: Int64 = 86_400_000
    private static let responseBytesLimit: Int64 = 1 << 30
    private static let redirectLimit: Int64 = 20

    init(_ builtin: Builtin, _ arguments: [Value]) throws(InvalidRequest) {
        let positional = builtin == .httpRequest ? [] : builtin == .httpPost ? ["url", "body"] : ["url"]
        let names = (builtin == .httpRequest ? ["url", "method", "body"] : []) + Builtin.httpOptionNames
        let options = arguments.dropFirst(positional.count).first ?? .nil
        for (name, value) in try Self.entries(of: options, builtin == .httpRequest ? "the request" : "the options") {
            guard names.contains(name) else {
                throw InvalidRequest("there is no option :\(name); the options are :\(names.joined(separator: " :"))")
            }
            self.values[name] = value
        }
        for (name, value) in zip(positional, arguments) where !value.has(.nil) { self.values[name] = value }
        if builtin == .httpPost { self.method = "POST" }
        if let method = self.values["method"] {
            guard method.isText else { throw InvalidRequest(":method must be a string or a keyword") }
            self.method = method.text.string
        }
    }

    func request() throws(InvalidRequest) -> OutboundRequest {
        guard let url = self.values["url"], url.has(.string) else {
            throw InvalidRequest("the URL must be a string, found \((self.values["url"] ?? .nil).typeName)")
        }
        var request = OutboundRequest(method: self.method, url: try OutboundURL(url.text.string))
        request.url.appendQuery(try Self.form(self.values["query"] ?? .nil, ":query"))
        for (name, bytes) in try Self.fields(of: self.values["headers"] ?? .nil, ":headers") {
            request.headers.append(try OutboundHeader(name, String(decoding: bytes, as: UTF8.self)))
        }
        if let body = self.values["body"] { try Self.set(body, of: &request) }
        try self.setLimits(of: &request)
        try request.validate()
        return request
    }

    private func setLimits(of request: inout OutboundRequest) throws(InvalidRequest) {
        if let value = self.values["timeout"] {
            guard let time = Self.amount(value, TimeSpan.milliseconds(ofText:)),
                (1...Self.timeoutMillisecondsLimit).contains(time)
            else { throw InvalidRequest(":timeout must be a duration from 1 ms to 1 d, such as 5000 or \"5 s\"") }
            request.timeoutMilliseconds = time
        }
        if let value = self.values["max-bytes"] {
            guard let size = Self.amount(value, MemorySize.bytes(of:)), (1...Self.responseBytesLimit).contains(size)
            else { throw InvalidRequest(":max-bytes must be a size from 1 byte to 1 GiB, such as \"64 MiB\"") }
            request.responseBytesLimit = Int(size)
        }
        if let value = self.values["redirects"] {
            guard value.has(.integer), (0...Self.redirectLimit).contains(value.integer) else {
                throw InvalidRequest(":redirects must be an integer from 0 to \(Self.redirectLimit)")
            }
            request.redirectLimit = Int(value.integer)
        }
        if let value = self.values["decode"] {
            guard value.has(.boolean) else { throw InvalidRequest(":decode must be true or false") }
            request.decodesResponse = value.isTruthy
        }
    }

    private static func amount(_ value: Value, _ parse: (String) -> Int64?) -> Int64? {
        value.has(.integer) ? value.integer : value.has(.string) ? parse(value.text.string) : nil
    }

    private static func set(_ body: Value, of request: inout OutboundRequest) throws(InvalidRequest) {
        let type = request.headers.mediaType
        if body.has(.string) {
            request.body = body.text.array
        } else if type == OutboundResponse.formType {
            request.body = Array(try self.form(body, "the body of a form").utf8)
        } else {
            request.body = try self.json(body)
        }
        guard type == nil else { return }
        let standard = body.has(.string) ? "text/plain; charset=utf-8" : "application/json"
        request.headers.append(OutboundHeader(unchecked: "content-type", standard))
    }

    private static func json(_ value: Value) throws(InvalidRequest) -> [UInt8] {
        var buffer = ByteBuffer()
        var json = ValueJSON(byteLimit: OutboundRequest.bodyBytesLimit)
        do {
            try json.append(value, to: &buffer)
        } catch .notStorable(let tag) {
            throw InvalidRequest("the body contains \(tag.typeName), which cannot be represented in JSON")
        } catch {
            throw InvalidRequest(
                "the body is larger than \(OutboundRequest.bodyBytesLimit >> 20) MiB or nested too deeply"
            )
        }
        return buffer.bytes.array
    }

    private static func form(_ map: Value, _ role: String) throws(InvalidRequest) -> String {
        try self.fields(of: map, role).map { URLEncoding.encodeField($0.utf8) + "=" + URLEncoding.encodeField($1) }
            .joined(separator: "&")
    }

    /// Returns the fields of a query, form or header map.
    ///
    /// A list value produces one field per element.
    private static func fields(of map: Value, _ role: String) throws(InvalidRequest) -> [(String, [UInt8])] {
        var fields: [(String, [UInt8])] = []
        var byteCount = 0
        for (name, value) in try self.entries(of: map, role) {
            for element in value.has(.list) ? (0..<value.count).map({ value.elements[$0] }) : [value] {
                guard element.isText || element.isNumber || element.has(.boolean) else {
                    throw InvalidRequest(
                        "\(role) can contain only strings, numbers and booleans, found \(element.typeName)"
                    )
                }
                let bytes = element.isText ? element.text.array : try self.json(element)
                byteCount += name.utf8.count + bytes.count
                guard byteCount <= OutboundRequest.bodyBytesLimit else { throw InvalidRequest("\(role) is too large") }
                fields.append((name, bytes))
            }
        }
        return fields
    }

    /// Returns the entries of a map, omitting those with nil values.
    private static func entries(of map: Value, _ role: String) throws(InvalidRequest) -> [(String, Value)] {
        if map.has(.nil) { return [] }
        guard map.has(.map) else { throw InvalidRequest("\(role) must be a map, found \(map.typeName)") }
        var entries: [(String, Value)] = []
        for index in 0..<map.count {
            let (key, value) = (map.pairs[2 * index], map.pairs[2 * index + 1])
            guard key.isText else { throw InvalidRequest("the keys of \(role) must be strings or keywords") }
            if !value.has(.nil) { entries.append((key.text.string, value)) }
        }
        return entries
    }
}
