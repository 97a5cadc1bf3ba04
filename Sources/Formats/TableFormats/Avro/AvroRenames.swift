internal import Columns
internal import RecordCodecs
internal import WireFormat

/// The aliases in the files of one table, which give a renamed field its newest name in every file.
struct AvroRenames {
    /// The maximum number of different schemas with aliases, beyond which the table is refused.
    private static let schemaLimit = 256

    private var schemas: [AvroSchema] = []

    /// The names of the declared columns and of their members.
    private let declared: [String]

    init(declared fields: [Field]) {
        func names(in type: SQLType) -> [String] { (type.members ?? []).map(\.name) + type.children.flatMap(names) }
        self.declared = fields.flatMap { [$0.name] + names(in: $0.type) }.map { $0.lowercased() }
    }

    init(from description: inout MessageReader) throws(QueryError) {
        let (names, texts) = try description.described { reader throws(MessageError) in
            let names = try reader.readArray { reader throws(MessageError) in try reader.readText() }
            return (names, try reader.readArray { reader throws(MessageError) in try reader.readBytes() })
        }
        self.declared = names
        for text in texts { try self.add(AvroSchema(parsing: text)) }
    }

    func write(to description: inout MessageWriter) {
        description.write(self.declared) { name, writer in writer.write(name) }
        description.write(self.schemas) { schema, writer in writer.write(Array(schema.document.text.utf8)) }
    }

    mutating func add(_ schema: AvroSchema) throws(QueryError) {
        guard schema.hasFieldAliases else { return }
        guard self.schemas.count < Self.schemaLimit else {
            let problem = "the files have more than \(Self.schemaLimit) different schemas with aliases"
            throw QueryError("limit-exceeded", problem, help: "set the option schema to a reader's schema")
        }
        self.schemas.append(schema)
    }

    func applied(to written: AvroSchema) -> AvroSchema {
        var schema = written
        let declared = Set(self.declared)
        // A field may have been renamed several times, and the files may be in any order.
        for _ in self.schemas {
            guard self.schemas.count(where: { schema.adoptNames(of: $0, declared: declared) }) > 0 else { break }
        }
        return schema
    }
}
