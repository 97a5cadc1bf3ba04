internal import Columns
internal import ConnectorKit
internal import RecordCodecs
internal import WireFormat

/// Apache Avro's container files.
struct AvroFormat: TableFormat {
    private static let aliases: [String: AvroCodec] = [
        "none": .null, "uncompressed": .null, "zstd": .zstandard, "gzip": .deflate,
    ]

    private static let unions = FormatOption("unions", kind: .word(AvroSchema.unionForms))

    let names = ["avro"]
    let extensions = ["avro"]
    let content = SinkContent.bytes
    let readOptions = [FormatOption("schema", kind: .text), Self.unions]

    let writeOptions = [
        FormatOption(
            "compression",
            "codec",
            kind: .word(AvroCodec.allCases.map(\.rawValue) + Self.aliases.keys.sorted())
        ),
        FormatOption("schema", kind: .text),
        Self.unions,
    ]

    func recognises(_ head: [UInt8]) -> Bool { head.starts(with: AvroFileReader.magic) }

    func open(
        _ input: TableInput,
        options: FormatOptions,
        columns: DeclaredColumns,
        description: inout MessageWriter
    ) throws(QueryError) -> any Table {
        let reader = try Self.schema(options)
        var (fields, seen, statistics) = (try reader?.fields(), Set<[UInt8]>(), TableStatistics(rowCount: 0))
        var (renames, schemas) = (AvroRenames(declared: columns.fields ?? []), [(String, AvroSchema)]())
        try input.visitHeads(of: input.files().filter { $0.byteCount > 0 }) { file throws(QueryError) in
            try AvroTable.reading(file.resource) { () throws(QueryError) in
                let container = try AvroTable.open(file.resource, of: input)
                statistics.rowCount += try container.estimatedRecordCount()
                guard reader == nil, seen.insert(container.schemaText).inserted else { return }
                let schema = try container.schema()
                try renames.add(schema)
                schemas.append((file.resource, schema))
            }
        }
        var files: [(path: String, names: [String])] = []
        for (path, schema) in schemas {
            try AvroTable.reading(path) { () throws(QueryError) in
                let renamed: AvroSchema = renames.applied(to: schema)
                let own = try renamed.with(unions: options.text("unions")).fields()
                fields = try fields?.united(with: own) ?? own
                files.append((path, own.map(\.name) + renamed.columnAliases))
            }
        }
        guard let fields = fields ?? columns.fields, !fields.isEmpty else {
            throw QueryError("invalid-schema", "cannot read '\(input.summary)' as Avro: it is empty or has no fields")
        }
        renames.write(to: &description)
        description.write(Array((reader?.document.text ?? "").utf8))
        description.write(fields) { field, writer in field.write(to: &writer) }
        statistics.write(to: &description)
        fields.writeNarrowTypes(to: &description)
        return AvroTable(
            input,
            fields: fields,
            statistics: statistics,
            reader: reader,
            renames: renames,
            options: options,
            files: options.flag("union_by_name") == true ? [] : files
        )
    }

    func reopen(
        _ input: TableInput,
        options: FormatOptions,
        from description: inout MessageReader
    ) throws(QueryError) -> any Table {
        let renames = try AvroRenames(from: &description)
        let (text, fields, statistics) = try description.described { reader throws(MessageError) in
            let text = try reader.readBytes()
            var fields = try reader.readArray(Field.init(from:))
            let statistics = try TableStatistics(from: &reader)
            try fields.readNarrowTypes(from: &reader)
            return (text, fields, statistics)
        }
        return AvroTable(
            input,
            fields: fields,
            statistics: statistics,
            reader: try text.isEmpty ? nil : AvroSchema(parsing: text).with(unions: options.text("unions")),
            renames: renames,
            options: options
        )
    }

    func encoders(
        for fields: [Field],
        options: FormatOptions
    ) throws(QueryError) -> @Sendable () throws(QueryError) -> any TableEncoder {
        let schema = if let given = try Self.schema(options) { given } else { try AvroSchema(for: fields) }
        // Deflate is the only codec that every reader must support.
        let codec = options.text("compression").flatMap { Self.aliases[$0] ?? AvroCodec(rawValue: $0) } ?? .deflate
        _ = try AvroEncoder(schema, fields: fields)
        if options.text("unions") == nil { try schema.checkWidths() }
        return { () throws(QueryError) in try AvroFileWriter(schema, fields: fields, codec: codec) }
    }

    func recordSchema(_ call: ConnectorSettings) throws(QueryError) -> RecordSchema? {
        guard let option = call.text("schema") else { return RecordSchema(defaults: [:]) }
        let schema = try SchemaFile.load(option, AvroSchema.init(parsing:)).with(unions: call.text("unions"))
        return RecordSchema(fields: try schema.fields(), defaults: try schema.defaultValues())
    }

    private static func schema(_ options: FormatOptions) throws(QueryError) -> AvroSchema? {
        guard let option = options.text("schema") else { return nil }
        return try SchemaFile.load(option, AvroSchema.init(parsing:)).with(unions: options.text("unions"))
    }
}
