package import Engine
package import FluentSyntax
package import HTTPCore

extension OutboundResponse {
    static let formType = "application/x-www-form-urlencoded"

    /// Builds the result of an HTTP builtin, `{:status :headers :body}`, in an arena.
    package func value(at range: SourceRange, in arena: inout Arena) throws(EvaluationError) -> Value {
        do throws(EvaluationError.Code) {
            let pairs = [
                try arena.string("status".utf8, .keyword), Value(Int64(self.status)),
                try arena.string("headers".utf8, .keyword), try self.headerMap(in: &arena),
                try arena.string("body".utf8, .keyword), try self.bodyValue(in: &arena),
            ]
            return try arena.collection(.map, pairs)
        } catch {
            throw EvaluationError(error, at: range)
        }
    }

    private func headerMap(in arena: inout Arena) throws(EvaluationError.Code) -> Value {
        var pairs: [Value] = []
        for (name, values) in Self.grouped(self.headers.map { ($0.name, $0.value) }) {
            pairs.append(try arena.string(name.utf8))
            // Cookies contain commas, so they cannot be joined (RFC 9110, section 5.3).
            if name == "set-cookie" {
                pairs.append(try arena.list(values.map { Array($0.utf8) }))
            } else {
                pairs.append(try arena.string(values.joined(separator: ", ").utf8))
            }
        }
        return try arena.collection(.map, pairs)
    }

    private func bodyValue(in arena: inout Arena) throws(EvaluationError.Code) -> Value {
        guard !self.body.isEmpty else { return .nil }
        guard self.decodesBody else { return try arena.string(self.body) }
        guard self.headers[name: "content-encoding"].map({ ["identity", ""].contains($0.lowercased()) }) ?? true else {
            return try self.undecoded("the body is compressed", in: &arena)
        }
        let type = self.headers.mediaType ?? ""
        if type == Self.formType { return try self.formValue(in: &arena) }
        let text = try arena.string(self.utf8Body)
        guard type == "application/json" || type.hasSuffix("+json") else { return text }
        do {
            return try JSONReader.read(text.text, in: &arena)
        } catch .outOfMemory {
            throw .memoryLimit(bytes: Int64(arena.limitBytes))
        } catch {
            return try self.undecoded("\(error)", in: &arena)
        }
    }

    /// Handles a body that cannot be decoded by returning it as a string, or by throwing if the status is 2xx.
    ///
    /// Error pages often have the wrong content type, and their status matters more to the program than their body.
    private func undecoded(_ reason: String, in arena: inout Arena) throws(EvaluationError.Code) -> Value {
        guard self.isSuccess else { return try arena.string(self.body) }
        throw .host(
            message: "cannot decode the response from \(self.origin) with status \(self.status): \(reason); set "
                + ":decode false to get the body as a string"
        )
    }

    /// The body as UTF-8, without a byte order mark.
    ///
    /// An ISO 8859-1 body is transcoded.
    private var utf8Body: [UInt8] {
        let parameters = (self.headers[name: "content-type"] ?? "").lowercased().split { "; =\"".contains($0) }
        guard parameters.contains("iso-8859-1") || parameters.contains("latin1") else {
            return self.body.starts(with: "\u{FEFF}".utf8) ? Array(self.body.dropFirst(3)) : self.body
        }
        var bytes: [UInt8] = []
        for byte in self.body {
            if byte >= 0x80 { bytes.append(0xC0 | byte >> 6) }
            bytes.append(byte < 0x80 ? byte : byte & 0xBF)
        }
        return bytes
    }

    private func formValue(in arena: inout Arena) throws(EvaluationError.Code) -> Value {
        let text = self.body.map { $0 == UInt8(ascii: "+") ? UInt8(ascii: " ") : $0 }
        let fields = text.split(separator: UInt8(ascii: "&")).map { field in
            let name = field.prefix { $0 != UInt8(ascii: "=") }
            return (URLEncoding.decode(name), URLEncoding.decode(field.dropFirst(name.count + 1)))
        }
        var pairs: [Value] = []
        for (name, values) in Self.grouped(fields) {
            pairs.append(try arena.string(name))
            pairs.append(values.count == 1 ? try arena.string(values[0]) : try arena.list(values))
        }
        return try arena.collection(.map, pairs)
    }

    /// Groups values by name, in the order in which the names first appear.
    private static func grouped<Text: Hashable>(_ fields: [(Text, Text)]) -> [(Text, [Text])] {
        var indices: [Text: Int] = [:]
        var groups: [(Text, [Text])] = []
        for (name, value) in fields {
            if let index = indices[name] {
                groups[index].1.append(value)
            } else {
                indices[name] = groups.count
                groups.append((name, [value]))
            }
        }
        return groups
    }
}

extension OutboundError {
    /// The error code that is reported to the calling program.
    package var code: EvaluationError.Code { self.reason == .cancelled ? .cancelled : .host(message: self.description) }
}

extension Arena {
    fileprivate mutating func string(
        _ bytes: some Collection<UInt8>,
        _ tag: Value.Tag = .string
    ) throws(EvaluationError.Code) -> Value {
        guard let start = unsafe self.allocate(bytes.count) else { throw .memoryLimit(bytes: Int64(self.limitBytes)) }
        unsafe UnsafeMutableRawBufferPointer(start: start, count: bytes.count).copyBytes(from: bytes)
        return unsafe Value(tag, text: start, count: bytes.count)
    }

    fileprivate mutating func list(_ strings: [[UInt8]]) throws(EvaluationError.Code) -> Value {
        var values: [Value] = []
        for bytes in strings { values.append(try self.string(bytes)) }
        return try self.collection(.list, values)
    }

    fileprivate mutating func collection(_ tag: Value.Tag, _ values: [Value]) throws(EvaluationError.Code) -> Value {
        guard let elements = self.makeElements(values.count) else { throw .memoryLimit(bytes: Int64(self.limitBytes)) }
        for (index, value) in values.enumerated() { elements[index] = value }
        return Value(tag, of: elements)
    }
}
