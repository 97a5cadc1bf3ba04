package import Columns

/// The schema with which a format such as Avro writes the records of FluentAI.
package struct RecordSchema: Sendable {
    /// The columns, or nil if the sink must declare them.
    let fields: [Field]?

    /// The JSON text of each default value other than null, by the names of the fields that lead to it.
    let defaults: [[String]: [UInt8]]

    package init(fields: [Field]? = nil, defaults: [[String]: [UInt8]]) {
        (self.fields, self.defaults) = (fields, defaults)
    }
}

/// The default values of a field and of the fields that it contains.
struct FieldDefaults {
    let value: Buffer?

    /// Whether a nested field has a default value.
    let hasNested: Bool
    private let key: Buffer
    private let isStructure: Bool

    /// The members of a structure, or the only element type of a list or a map.
    private let children: [FieldDefaults]

    init(_ type: SQLType, path: [String], isElement: Bool = false, in defaults: [[String]: [UInt8]]) {
        let children =
            type.members?.map { FieldDefaults($0.type, path: path + [$0.name], in: defaults) }
            ?? type.children.suffix(1).map { FieldDefaults($0, path: path, isElement: true, in: defaults) }
        self.value = isElement ? nil : defaults[path].map { Buffer(copying: $0) }
        self.key = Buffer(copying: TextConversion.json(name: path.last ?? ""))
        (self.children, self.isStructure) = (children, type.members != nil)
        self.hasNested = children.contains { $0.hasNested || $0.value != nil }
    }

    /// Appends compact JSON, with the default values of the members that it omits.
    func complete(_ json: Bytes, to writer: inout TextWriter) {
        var cursor = TextCursor(json)
        let (isObject, start) = (cursor.take("{"), writer.count)
        guard self.hasNested, isObject || !self.isStructure && cursor.take("[") else { return writer.append(json) }
        var omitted = self.children.indices.filter { self.children[$0].value != nil }
        writer.append(byte: json[0])
        while cursor.offset < json.count - 1 {
            let first = cursor.offset
            _ = cursor.take(",")
            let key = isObject ? cursor.takeJSONValue() : nil
            _ = cursor.take(":")
            writer.append(json[first..<min(cursor.offset, json.count)])
            guard let value = cursor.takeJSONValue() else {
                writer.count = start
                return writer.append(json)
            }
            let index = self.isStructure ? key.flatMap(self.member) : 0
            omitted.removeAll { $0 == index }
            if let index { self.children[index].complete(value, to: &writer) } else { writer.append(value) }
        }
        for index in omitted {
            if writer.count > start + 1 { writer.append(",") }
            writer.append(self.children[index].key.bytes)
            writer.append(":")
            if let value = self.children[index].value { writer.append(value.bytes) }
        }
        writer.append(byte: json[json.count - 1])
    }

    /// Finds a member as the parser of nested values does, which ignores case unless a name matches exactly.
    private func member(_ key: Bytes) -> Int? {
        self.children.firstIndex { $0.key.bytes.equals(key) }
            ?? self.children.firstIndex { $0.key.bytes.string.lowercased() == key.string.lowercased() }
    }
}

extension Bytes {
    /// Whether the text is `\x` followed by pairs of hexadecimal digits.
    var isHexLiteral: Bool {
        self.count >= 2 && self.count % 2 == 0 && self[0] == UInt8(ascii: "\\") && self[1] == UInt8(ascii: "x")
            && (2..<self.count).allSatisfy { TextCursor.hexValue(self[$0]) != nil }
    }
}
