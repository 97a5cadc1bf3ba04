internal import Encodings
internal import FluentSyntax

/// Conversion of a request to the value that a handler receives.
extension IncomingRequest {
    /// The reason why a request is rejected with status 400.
    package struct Malformed: Error {
        let message: String
    }

    /// The maximum number of fields in a query or a form.
    private static let fieldLimit = 1_000

    /// Returns `{:method :path :params :query :headers :body :client :raw-path}`.
    package func value(in arena: inout Arena) throws(Malformed) -> Value {
        do throws(EvaluationError.Code) {
            let parameters = try arena.elements(2 * self.parameters.count)
            for (index, parameter) in self.parameters.enumerated() {
                parameters[2 * index] = try arena.string(parameter.name)
                parameters[2 * index + 1] = try arena.string(parameter.value)
            }
            let headers = try self.headerMap(in: &arena)
            let (method, path) = (try arena.string(self.method), try arena.string(String(self.path)))
            let normal = self.normalPath ?? self.path
            let normalPath = normal == self.path ? path : try arena.string(String(normal))
            let query =
                self.query.isEmpty
                ? Value(.map, of: try arena.elements(0))
                : try Self.fields(Array(self.query.utf8), keepsAll: false, in: &arena)
            let body = self.body.isEmpty ? .nil : try self.bodyValue(type: headers.entry("content-type"), in: &arena)
            let client = try arena.string(self.client)
            return try arena.map([
                "method": method, "path": normalPath, "params": Value(.map, of: parameters), "query": query,
                "headers": headers, "body": body, "client": client, "raw-path": path,
            ])
        } catch {
            throw Malformed(message: error.message(evaluating: "the request"))
        }
    }

    /// Returns the headers as a map with lower-case names.
    ///
    /// The values of a repeated header are joined (RFC 9110 §5.3).
    private func headerMap(in arena: inout Arena) throws(EvaluationError.Code) -> Value {
        let pairs = try arena.elements(2 * self.headers.count)
        var count = 0
        for header in self.headers {
            let name = try arena.string(header.name)
            name.lowercaseInPlace()
            if let index = (0..<count).first(where: { Bytes.areEqual(pairs[2 * $0].text, name.text) }) {
                let separator = name.isCalled("cookie") ? "; " : ", "
                pairs[2 * index + 1] = try arena.string(pairs[2 * index + 1].text.string + separator + header.value)
            } else {
                (pairs[2 * count], pairs[2 * count + 1]) = (name, try arena.string(header.value))
                count += 1
            }
        }
        return Value(.map, of: pairs.slice(0, 2 * count))
    }

    private func bodyValue(type: Value?, in arena: inout Arena) throws(EvaluationError.Code) -> Value {
        let media = type?.text.string.prefix { $0 != ";" && $0 != " " }.lowercased() ?? ""
        if media == "application/json" || media.hasSuffix("+json") {
            let hasByteOrderMark = self.body.starts(with: [0xEF, 0xBB, 0xBF])
            return try arena.value(ofJSON: hasByteOrderMark ? Array(self.body.dropFirst(3)) : self.body)
        }
        return media == "application/x-www-form-urlencoded"
            ? try Self.fields(self.body, keepsAll: true, in: &arena) : try arena.string(self.body)
    }

    /// Decodes URL-encoded fields such as `a=1&b=2`, leaving a stray `%` unchanged.
    ///
    /// If a name is repeated, its values become a list if `keepsAll` is set. Otherwise the last value is used.
    private static func fields(
        _ text: [UInt8],
        keepsAll: Bool,
        in arena: inout Arena
    ) throws(EvaluationError.Code) -> Value {
        let fields = text.split(separator: UInt8(ascii: "&"), maxSplits: Self.fieldLimit)
        guard fields.count <= Self.fieldLimit else {
            throw .host(message: "a query or form may have at most \(Self.fieldLimit) fields")
        }
        let pairs = try arena.elements(2 * fields.count)
        var places: [[UInt8]: Int] = [:]
        var repeated: [Int: [Value]] = [:]
        for field in fields {
            let name = field.prefix { $0 != UInt8(ascii: "=") }
            let parts = [name, field.dropFirst(name.count + 1)].map {
                PercentEncoding.decoded($0, plusIsSpace: true) ?? Array($0)
            }
            let place = places[parts[0]] ?? places.count
            let value = try arena.string(parts[1])
            if places.updateValue(place, forKey: parts[0]) != nil, keepsAll {
                repeated[place, default: [pairs[2 * place + 1]]].append(value)
            }
            (pairs[2 * place], pairs[2 * place + 1]) = (try arena.string(parts[0]), value)
        }
        for place in 0..<places.count {
            if let values = repeated[place] { pairs[2 * place + 1] = try arena.list(values) }
        }
        return Value(.map, of: pairs.slice(0, 2 * places.count))
    }
}

extension Value {
    /// Converts ASCII letters to lower case in place.
    ///
    /// Use it only on a string that was just copied into an arena.
    func lowercaseInPlace() {
        let bytes = unsafe UnsafeMutablePointer(mutating: self.text.start)
        for index in 0..<self.count where unsafe bytes[index] &- UInt8(ascii: "A") < 26 { unsafe bytes[index] |= 0x20 }
    }
}
