internal import Columns
internal import ConnectorKit
internal import Engine
internal import JobPlan
internal import SQLBinder
internal import TableKit
internal import WireFormat

/// The CSV format: delimited text with an optional header.
struct CSVFormat: TableFormat {
    let names = ["csv", "tsv"]
    let extensions = ["csv", "tsv"]
    let content = SinkContent.csv

    private static let separator = FormatOption(
        "delim",
        "sep",
        "delimiter",
        "separator",
        kind: .character(mayBeEmpty: false)
    )

    let readOptions =
        FormatOption.text + [
            Self.separator,
            FormatOption("comment", kind: .character(mayBeEmpty: true)),
            FormatOption("decimal_separator", kind: .word([".", ","])),
            FormatOption("escape", kind: .character(mayBeEmpty: true)),
            FormatOption("escape_formulas", kind: .flag),
            FormatOption("header", kind: .flag),
            FormatOption("names", "column_names", kind: .texts),
            FormatOption("null_padding", kind: .flag),
            FormatOption("nullstr", "null", kind: .texts),
            FormatOption("quote", kind: .word(["\"", ""])),
            FormatOption("skip", kind: .integer(0...1_000)),
            FormatOption("skip_empty_rows", kind: .flag),
            FormatOption("skip_totals", kind: .flag),
        ]

    let writeOptions = [
        Self.separator,
        FormatOption("compression", kind: .word(["none", "gzip", "zstd"])),
        FormatOption("escape_formulas", kind: .flag),
        FormatOption("header", kind: .flag),
        FormatOption("nullstr", "null", kind: .text),
    ]

    func recognises(_ head: [UInt8]) -> Bool { true }

    private static func separator(of options: FormatOptions) throws(QueryError) -> UInt8? {
        let separator = options.character("delim") ?? (options.formatName == "tsv" ? UInt8(ascii: "\t") : nil)
        guard separator == CSVDialect.quote else { return separator }
        throw QueryError("option-value", "the separator must not be the quote character")
    }

    static func settings(_ options: FormatOptions) throws(QueryError) -> CSVSettings {
        var settings = CSVSettings(hasHeader: options.flag("header"), skipsEmptyRows: options.flag("skip_empty_rows"))
        settings.dialect.separator = try self.separator(of: options)
        settings.dialect.escape = options.text("escape").map { $0.utf8.first ?? CSVDialect.quote }
        settings.dialect.quotes = options.text("quote").map { !$0.isEmpty }
        settings.dialect.comment = options.character("comment")
        settings.dialect.skippedLines = options.integer("skip")
        settings.dialect.allowsShortRows = options.flag("null_padding") ?? false
        settings.dialect.escapesFormulas = options.flag("escape_formulas") ?? !options.isForPrograms
        settings.nulls = NullTexts(options.texts("nullstr") ?? [""])
        settings.dialect.skipsTotals = options.flag("skip_totals")
        if options.isPostgresCopy, options.isFormatGiven, options.formatName != CopyText.name {
            settings.followPostgres()
        }
        settings.isHeaderDetected = settings.hasHeader == nil
        return settings
    }

    func open(
        _ input: TableInput,
        options: FormatOptions,
        columns declared: DeclaredColumns,
        description: inout MessageWriter
    ) throws(QueryError) -> any Table {
        var settings = try Self.settings(options)
        settings.declared = declared.fields
        var cellOptions = try options.cellOptions(isLoose: true)
        // PostgreSQL never writes a decimal comma, and a guess would turn 1.234 into 1234.
        if options.isPostgresCopy, options.isFormatGiven, cellOptions.decimalSeparator == nil {
            cellOptions.decimalSeparator = UInt8(ascii: ".")
        }
        var schema = TextSchema(declaring: declared.fields ?? [], isDeclared: declared.fields != nil)
        if input.isFiles {
            var sets = ColumnSets()
            let names =
                options.formatName == CopyText.name
                ? [] : try Self.names(in: input, &settings, sets: &sets, isAll: options.sampleRowCount == nil)
            if options.flag("union_by_name") != true { schema.columnSets = sets }
            if !schema.isDeclared { schema.columns = [TextColumn](keys: names) }
            if let given = options.texts("names") { try Self.rename(&schema, to: given) }
            if !schema.isDeclared,
                try input.sampledFiles(isAll: options.sampleRowCount == nil).count < input.files().count
            {
                schema.inference.missingColumns =
                    "the columns of '\(input.summary)' come from a sample of its files; set union_by_name => true to "
                    + "examine all of them"
            }
            var sampler = try CSVSampler(schema, types: declared.types(of: schema.columns.map(\.field.name)))
            if options.flag("all_varchar") == true { sampler.disableInference() }
            schema = try sampler.sample(
                input,
                makeReader: Self.readers(input, schema, settings, options),
                options: cellOptions,
                rowCount: options.sampleRowCount
            )
        }
        schema.write(to: &description)
        description.write(settings.hasHeader) { flag, writer in writer.write(flag) }
        schema.writeReadings(to: &description)
        let readers = try Self.readers(input, schema, settings, options)
        return TextTable(input, schema: schema, options: cellOptions, makeCellReader: readers)
    }

    /// Renames the leading columns, which are still matched with each file by their original names.
    private static func rename(_ schema: inout TextSchema, to names: [String]) throws(QueryError) {
        guard !schema.isDeclared else {
            throw QueryError(
                "option-value",
                "the option names cannot be combined with declared columns",
                help: "remove it"
            )
        }
        guard names.count <= schema.columns.count else {
            let message = "the option names lists \(names.count) columns, but the input has \(schema.columns.count)"
            throw QueryError("option-value", message, help: "the columns are \(schema.columns.map(\.key).listed)")
        }
        let unique = [TextColumn](keys: names + schema.columns.dropFirst(names.count).map(\.field.name))
        for index in unique.indices { schema.columns[index].field.name = unique[index].field.name }
    }

    func reopen(
        _ input: TableInput,
        options: FormatOptions,
        from description: inout MessageReader
    ) throws(QueryError) -> any Table {
        var settings = try Self.settings(options)
        var schema = try description.described(TextSchema.init(from:))
        settings.declared = schema.isDeclared ? schema.columns.map { Field($0.key, $0.field.type) } : nil
        settings.hasHeader = try description.described { reader throws(MessageError) in
            try reader.readOptional { reader throws(MessageError) in try reader.readFlag() }
        }
        try description.described { reader throws(MessageError) in try schema.readReadings(from: &reader) }
        let readers = try Self.readers(input, schema, settings, options)
        return TextTable(
            input,
            schema: schema,
            options: try options.cellOptions(isLoose: true),
            makeCellReader: readers
        )
    }

    private static func readers(
        _ input: TableInput,
        _ schema: TextSchema,
        _ settings: CSVSettings,
        _ options: FormatOptions
    ) throws(QueryError) -> @Sendable (CellRequest) -> any CellReader {
        let (starts, keys) = (CSVSplitStarts(input), schema.columns.map(\.key))
        guard options.formatName != CopyText.name else {
            let syntax = try CopyText(options, names: keys)
            return { CopyTextReader(input, syntax: syntax, request: $0) }
        }
        var settings: CSVSettings = settings
        settings.columnSets = schema.columnSets
        return { [settings] in CSVCellReader(input, settings: settings, keys: keys, request: $0, starts: starts) }
    }

    /// Returns the names of the columns in the sampled files.
    ///
    /// The first file determines whether the files have a header.
    private static func names(
        in input: TableInput,
        _ settings: inout CSVSettings,
        sets: inout ColumnSets,
        isAll: Bool
    ) throws(QueryError) -> [String] {
        let window = TextWindow(blockBytes: CSVLayout.headBytes)
        var names: [String] = []
        try input.visitHeads(of: input.sampledFiles(isAll: isAll)) { sampled throws(QueryError) in
            try window.open(sampled.part(0, of: 1), of: input.source, framing: .stream)
            let file = try CSVFile(window, resource: sampled.resource, settings: settings)
            guard !file.names.isEmpty else { return }
            try file.checkIsUnambiguous()
            sets.add(file.names)
            settings.hasHeader = file.hasHeader
            let used = Set(file.names.places(of: names))
            names += file.names.indices.filter { !used.contains($0) }.map { file.names[$0] }
        }
        guard names.isEmpty, settings.declaredNames == nil else { return names }
        throw TextSchema.noColumns(in: input)
    }

    func encoders(
        for fields: [Field],
        options: FormatOptions
    ) throws(QueryError) -> @Sendable () throws(QueryError) -> any TableEncoder {
        let settings = CSVEncoder.Settings(
            hasHeader: options.flag("header") ?? true,
            separator: try Self.separator(of: options) ?? CSVDialect.standardSeparator,
            nullText: options.text("nullstr") ?? "",
            escapesFormulas: options.flag("escape_formulas") ?? !options.isForPrograms
        )
        guard !settings.nullText.utf8.contains(where: [settings.separator, CSVDialect.quote, 0x0A, 0x0D].contains)
        else {
            throw QueryError("option-value", "nullstr must not contain the separator, a quote or a line break")
        }
        return { CSVEncoder(fields, settings: settings) }
    }
}
