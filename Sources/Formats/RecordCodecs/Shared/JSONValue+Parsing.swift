package import Columns
package import WireFormat

extension JSONValue {
    /// Parses a schema or a response of a registry, which may have a byte order mark and comments.
    package init(parsing bytes: [UInt8]) throws(QueryError) {
        var bytes = bytes
        if bytes.starts(with: [0xFF, 0xFE]) || bytes.starts(with: [0xFE, 0xFF]) {
            let high = bytes[0] == 0xFF ? 1 : 0
            let units = stride(from: 0, to: bytes.count - 1, by: 2).map { (start: Int) -> UInt16 in
                UInt16(bytes[start + high]) << 8 | UInt16(bytes[start + 1 - high])
            }
            bytes = Array(String(decoding: units, as: UTF16.self).utf8)
        }
        guard String(validating: bytes, as: UTF8.self) != nil else { throw .invalidSchema("it is not valid UTF-8") }
        let buffer = Buffer(copying: bytes)
        defer { extendLifetime(buffer) }
        var cursor = TextCursor(buffer.bytes)
        if bytes.starts(with: [0xEF, 0xBB, 0xBF]) { cursor.offset = 3 }
        guard let value = cursor.takeDocument(depth: 0), cursor.isAtEnd else {
            throw .invalidSchema("line \(1 + bytes.prefix(cursor.offset).count { $0 == 10 }) is not valid JSON")
        }
        self = value
    }

    package subscript(member name: String) -> JSONValue? { self.objectMembers?.last { $0.name == name }?.value }
    package var objectMembers: [Member]? { if case .object(let members) = self { members } else { nil } }
    package var arrayElements: [JSONValue]? { if case .array(let elements) = self { elements } else { nil } }
    package var stringValue: String? { if case .string(let text) = self { text } else { nil } }

    /// The value of a whole number, which may be written as a string.
    package var integerValue: Int? {
        switch self {
        case .integer(let value): Int(value)
        case .number(let value): Int(exactly: value)
        default: self.stringValue.flatMap { Int($0) }
        }
    }
}

extension TextCursor {
    private mutating func skipComments() {
        self.skipJSONSpaces()
        while case let isLine = self.take(word: "//"), isLine || self.take(word: "/*") {
            while !self.isAtEnd, !self.take(word: isLine ? "\n" : "*/") { self.offset += 1 }
            self.skipJSONSpaces()
        }
    }

    fileprivate mutating func takeDocument(depth: Int) -> JSONValue? {
        self.skipComments()
        defer { self.skipComments() }
        let isObject = self.take("{")
        guard isObject || self.take("[") else { return self.takeJSONValue().flatMap(Self.scalar) }
        guard depth < Self.jsonDepthLimit else { return nil }
        var members: [JSONValue.Member] = []
        self.skipComments()
        while !self.take(isObject ? "}" : "]") {
            guard members.isEmpty || self.take(","),
                let name = isObject ? self.takeDocument(depth: depth + 1)?.stringValue : "",
                !isObject || self.take(":"), let value = self.takeDocument(depth: depth + 1)
            else { return nil }
            members.append(.init(name, value))
        }
        return isObject ? .object(members) : .array(members.map(\.value))
    }

    private static func scalar(_ text: Bytes) -> JSONValue? {
        switch Unicode.Scalar(text[0]) {
        case "n": return .null
        case "t": return .boolean(true)
        case "f": return .boolean(false)
        case "\"":
            var writer = TextWriter()
            writer.append(unescaping: text)
            return withExtendedLifetime(writer) { .string(writer.bytes.string) }
        default: return Int64(text.string).map { .integer($0) } ?? Double(text.string).map { .number($0) }
        }
    }
}
