internal import Encodings
internal import FluentSyntax

/// The builtins that pad, encode and decode text.
extension Workspace {
    mutating func performCoding(_ builtin: Builtin, _ value: Value) throws(Code) -> Value {
        let text: Bytes = try self.countedText(value, builtin)
        self.scratch.removeAll()
        var problem: String?
        switch builtin {
        case .base64Encode: unsafe Base64.encode(text.buffer) { self.scratch.append($0) }
        case .base64Decode: problem = unsafe Base64.decode(text.buffer) { self.scratch.append($0) }?.rawValue
        case .urlEncode: unsafe PercentEncoding.encode(text.buffer) { self.scratch.append($0) }
        case .urlDecode: if !self.decodePercent(text) { problem = "a % must be followed by two hexadecimal digits" }
        default: self.appendDigest(builtin == .md5 ? .md5 : .sha256, of: text)
        }
        if let problem { throw .invalidArgument(operation: builtin.name, reason: problem) }
        return try self.takeScratch()
    }

    private mutating func decodePercent(_ text: Bytes) -> Bool {
        unsafe PercentEncoding.decode(text.buffer, plusIsSpace: true) { self.scratch.append($0) }
    }

    private mutating func appendDigest(_ digest: Digest, of text: Bytes) {
        // The digest is written after the space for its hexadecimal digits.
        self.scratch.reserve(3 * Digest.bytesLimit)
        let bytes = unsafe self.scratch.end + 2 * Digest.bytesLimit
        for index in 0..<2 * (unsafe digest.write(of: text.start, count: text.count, to: bytes)) {
            let half: UInt8 = unsafe bytes[index / 2] >> (index.isMultiple(of: 2) ? 4 : 0) & 15
            self.scratch.append(half + (half < 10 ? 48 : 87))
        }
    }

    mutating func parseURL(_ value: Value) throws(Code) -> Value {
        let text: Bytes = try self.countedText(value, .parseURL)
        let url = unsafe URLParts(UnsafeRawBufferPointer(text.buffer))
        func part(_ range: Range<Int>?) -> Value {
            range.map { Value(.string, text: text.slice($0.lowerBound, $0.upperBound)) } ?? .nil
        }
        var port: Value = .nil
        if let digits = url.port, !digits.isEmpty {
            guard digits.allSatisfy({ text[$0] &- 48 < 10 }), let number = UInt16(part(digits).text.string) else {
                let isAddress: Bool = url.host.map { !$0.isEmpty && text[$0.lowerBound] == UInt8(ascii: "[") } ?? false
                let isUnclosed: Bool = unsafe isAddress && !text.buffer.contains(UInt8(ascii: "]"))
                let reason: String =
                    isUnclosed ? "the IPv6 address has no closing bracket" : "the port must be between 0 and 65535"
                throw .invalidArgument(operation: Builtin.parseURL.name, reason: reason)
            }
            port = Value(Int64(number))
        }
        let fields: [(name: StaticString, value: Value)] = [
            ("scheme", part(url.scheme)), ("user", part(url.user)), ("host", part(url.host)), ("port", port),
            ("path", part(url.path)), ("query", part(url.query)), ("fragment", part(url.fragment)),
            ("params", try self.parameters(url.query, of: text)),
        ]
        let pairs: Elements = try self.makeElements(2 * fields.count)
        for (index, field) in fields.enumerated() {
            let name = unsafe Bytes(start: field.name.utf8Start, count: field.name.utf8CodeUnitCount)
            guard let key = self.arena.makeText(.keyword, copying: name) else { throw self.memoryLimit }
            (pairs[2 * index], pairs[2 * index + 1]) = (key, field.value)
        }
        return Value(.map, of: pairs)
    }

    /// Returns a map from each name in a query to its first value.
    private mutating func parameters(_ query: Range<Int>?, of text: Bytes) throws(Code) -> Value {
        var (map, rest): (Value, Range<Int>?) = (try self.map(.nil, .parseURL), query)
        while let pair = unsafe URLParts.takeParameter(from: &rest, in: UnsafeRawBufferPointer(text.buffer)) {
            try self.count(1)
            guard !pair.before.isEmpty else { continue }
            let name: Value = try self.parameter(pair.before, of: text)
            guard try self.entryIndex(of: name, in: map, .parseURL) == nil else { continue }
            map = try self.adding(name, try self.parameter(pair.after ?? 0..<0, of: text), to: map)
        }
        return map
    }

    /// Decodes a name or a value of a query, or returns it unchanged if it is malformed.
    private mutating func parameter(_ range: Range<Int>, of text: Bytes) throws(Code) -> Value {
        let encoded: Bytes = text.slice(range.lowerBound, range.upperBound)
        self.scratch.removeAll()
        return self.decodePercent(encoded) ? try self.takeScratch() : Value(.string, text: encoded)
    }

    mutating func pad(_ builtin: Builtin, _ arguments: Elements) throws(Code) -> Value {
        let text: Bytes = try self.countedText(arguments[0], builtin)
        let width: Int64 = try self.integer(arguments[1], builtin)
        let padding: Bytes = try self.countedText(arguments.count == 3 ? arguments[2] : self.makeString(" "), builtin)
        guard padding.count > 0 else {
            throw .invalidArgument(operation: builtin.name, reason: "the padding must not be empty")
        }
        let missing: Int = max(Int(width), 0) - text.unitCount
        guard missing > 0 else { return arguments[0] }
        let (repeats, remainder): (Int, Int) = missing.quotientAndRemainder(dividingBy: padding.unitCount)
        guard repeats <= self.limits.memoryBytes / padding.count else { throw self.memoryLimit }
        self.scratch.removeAll()
        if builtin == .padRight { self.scratch.append(text) }
        for _ in 0..<repeats { self.scratch.append(padding) }
        self.scratch.append(padding.slice(0, padding.offset(ofUnit: remainder)))
        if builtin == .padLeft { self.scratch.append(text) }
        return try self.takeScratch()
    }
}
