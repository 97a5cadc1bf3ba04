internal import Columns
internal import SQLBinder
internal import TableFormats
internal import WireFormat

/// The schemas that connectors have provided, so that workers bind the same columns as the manager.
///
/// They are sent among the descriptions of the tables, under keys that no statement can contain.
struct ProvidedSchemas {
    var descriptions: [TableReference: [UInt8]] = [:]

    static func key(_ reference: TableReference, isWritten: Bool) -> TableReference {
        var key = reference.sent
        key.connector = "(Schema \(isWritten) \(reference.primaryKey)) \(reference.connector ?? "")"
        return key
    }

    subscript(key: TableReference) -> RowSchema? {
        get { self.descriptions[key].flatMap { try? Self.schema(from: $0) } }
        set { self.descriptions[key] = newValue.map(Self.description) }
    }

    private static func description(of schema: RowSchema) -> [UInt8] {
        var writer = MessageWriter()
        writer.write(schema.fields) { field, writer in field.write(to: &writer) }
        writer.write(schema.primaryKey) { index, writer in writer.write(Int64(index)) }
        writer.write(schema.hasDefaults)
        schema.fields.writeNarrowTypes(to: &writer)
        schema.fields.writeTextRules(to: &writer)
        return writer.bytes
    }

    private static func schema(from description: [UInt8]) throws(MessageError) -> RowSchema? {
        var reader = MessageReader(description)
        var schema = RowSchema(fields: try reader.readArray(Field.init(from:)))
        schema.primaryKey = try reader.readArray { reader throws(MessageError) in try reader.readCount() }
        schema.hasDefaults = try reader.readFlag()
        try schema.fields.readNarrowTypes(from: &reader)
        try schema.fields.readTextRules(from: &reader)
        return schema.primaryKey.allSatisfy(schema.fields.indices.contains) ? schema : nil
    }
}
