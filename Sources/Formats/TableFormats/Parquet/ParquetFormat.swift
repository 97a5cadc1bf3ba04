internal import Columns
internal import ConnectorKit
internal import Parquet
internal import TableKit
internal import WireFormat

/// The Apache Parquet format.
struct ParquetFormat: TableFormat {
    let names = ["parquet"]
    let extensions = ["parquet", "parq", "pq"]
    let content = SinkContent.bytes
    let readOptions: [FormatOption] = []

    let writeOptions = [
        FormatOption("compression", "codec", kind: .word(["zstd", "snappy", "gzip", "none", "uncompressed"])),
        FormatOption("compression_level", kind: .integer(1...22)),
        FormatOption("row_group_size", kind: .integer(1...100_000_000)),
        FormatOption("legacy_types", kind: .flag),
    ]

    func recognises(_ head: [UInt8]) -> Bool { head.starts(with: "PAR1".utf8) && head.contains { $0 < 0x09 } }

    func open(
        _ input: TableInput,
        options: FormatOptions,
        columns: DeclaredColumns,
        description: inout MessageWriter
    ) throws(QueryError) -> any Table {
        let paths = try input.files().map(\.resource)
        func open(isSampled: Bool) throws(QueryError) -> ParquetTable {
            let opener = try Self.opener(input.source)
            return try ParquetTable(
                files: paths,
                summary: input.summary,
                readsConflictsAsText: options.flag("union_by_name") == true,
                isSampled: isSampled,
                rounding: options.rounding,
                open: opener,
                warn: Self.warn(input)
            )
        }
        // The footers of remote partitions are read only if a scan needs them.
        let isSampled =
            try input.hasRemotePartitions() && options.flag("union_by_name") != true
            && options.flag("hive_partitioning") != false
        var table = try open(isSampled: isSampled)
        let declared = ((columns.fields ?? []) + columns.types).map(\.name)
        if isSampled,
            table.fields.map(\.name).places(of: declared).contains(nil)
                || table.fields.contains(where: { $0.type == .null })
        {
            table = try open(isSampled: false)
        }
        description.write(table.files) { file, writer in
            writer.write(file.path)
            writer.write(file.size) { size, writer in writer.write(size) }
            writer.write(file.footerChecksum) { checksum, writer in writer.write(checksum) }
        }
        description.write(table.fields) { field, writer in field.write(to: &writer) }
        table.statistics.write(to: &description)
        // The narrow types come last, where earlier versions ignore them.
        table.fields.writeNarrowTypes(to: &description)
        return table
    }

    func reopen(
        _ input: TableInput,
        options: FormatOptions,
        from description: inout MessageReader
    ) throws(QueryError) -> any Table {
        let opener = try Self.opener(input.source)
        return try description.described { reader throws(MessageError) in
            let files = try reader.readArray { reader throws(MessageError) in
                ParquetFileVersion(
                    path: try reader.readText(),
                    size: try reader.readOptional { reader throws(MessageError) in try reader.read(Int64.self) },
                    footerChecksum: try reader.readOptional { reader throws(MessageError) in
                        try reader.read(UInt32.self)
                    }
                )
            }
            var fields = try reader.readArray(Field.init(from:))
            let statistics = try TableStatistics(from: &reader)
            try fields.readNarrowTypes(from: &reader)
            return ParquetTable(
                files: files,
                summary: input.summary,
                fields: fields,
                statistics: statistics,
                readsConflictsAsText: options.flag("union_by_name") == true,
                rounding: options.rounding,
                open: opener,
                warn: Self.warn(input)
            )
        }
    }

    func openRecords(_ path: String, of source: any FileSource, options: FormatOptions) throws(QueryError) -> any Table
    {
        try ParquetTable(
            files: [path],
            summary: path,
            readsNestedAsJSON: true,
            rounding: options.rounding,
            open: Self.opener(source)
        )
    }

    private static func warn(_ input: TableInput) -> ParquetTable.Warn {
        { [warnings = input.warnings] text, column in warnings.report(text, about: column) }
    }

    static func opener(_ source: any Source) throws(QueryError) -> ByteRangeOpener {
        guard let files = source.capabilities.files else {
            throw QueryError("unsupported", "cannot read '\(source.summary)' as Parquet: it is not a file source")
        }
        return { path throws(QueryError) in
            do throws(ConnectorError) { return ConnectorFile(name: path, file: try files.openFile(path)) } catch {
                throw QueryError(error)
            }
        }
    }

    func encoders(
        for fields: [Field],
        options: FormatOptions
    ) throws(QueryError) -> @Sendable () throws(QueryError) -> any TableEncoder {
        let settings = try Self.settings(options, for: fields)
        return { () throws(QueryError) in try ParquetEncoder(fields: fields, options: settings) }
    }

    /// Returns the settings of an encoder, and reports invalid fields and compression levels before the query runs.
    static func settings(_ options: FormatOptions, for fields: [Field]) throws(QueryError) -> ParquetEncoder.Options {
        var chosen = ParquetEncoder.Options(compressionLevel: options.integer("compression_level"))
        if let name = options.text("compression") { chosen.compression = .init(rawValue: name) ?? .none }
        if let count = options.integer("row_group_size") { chosen.rowGroupRowCount = count }
        chosen.hasLegacyTypes = options.flag("legacy_types") ?? false
        _ = try ParquetEncoder(fields: fields, options: chosen)
        return chosen
    }
}

extension ParquetTable: NumberedTable, RangedTable {}
