package import Columns
package import ConnectorKit
internal import CoreTypes
internal import ObjectStorage
package import SQLBinder
package import TableKit
internal import WireFormat

/// The entry point for reading and writing tables in files and through other connectors.
package struct FormatCatalog: TableResolver, Sendable {
    /// All formats, in the order in which they are tried on a file with an unknown extension.
    static let formats: [any TableFormat] = [
        ParquetFormat(),
        AvroFormat(),
        JSONFormat(),
        CSVFormat(),
    ]

    /// The options for reading files of any format.
    static let fileOptions = [
        FormatOption("filename", kind: .text), FormatOption("hive_partitioning", "folders", kind: .flag),
        FormatOption("recursive", kind: .flag), FormatOption("union_by_name", kind: .flag),
        FormatOption("hive_types_autocast", kind: .flag), FormatOption("per_node", kind: .flag),
        FormatOption("allow_partial", kind: .flag),
    ]

    /// DuckDB's options that control its buffers and its detection, and have no effect here.
    private static let ignoredOptions = [
        FormatOption("auto_detect", "buffer_size", "max_line_size", "maximum_line_size", kind: .text),
        FormatOption("maximum_object_size", "new_line", "parallel", kind: .text),
    ]

    package let connectors: any ConnectorResolver
    package let warn: @Sendable (String) -> Void
    private let readsPipes: Bool

    /// The size of the splits into which text files are divided.
    package var splitBytes = TableInput.splitBytesDefault

    /// The sink tickets of this job's earlier attempts on a cluster, whose files an append replaces.
    package var supersededRuns: [String] = []

    /// Creates a catalogue.
    ///
    /// - Parameters:
    ///   - connectors: The connectors through which all input and output passes.
    ///   - readsPipes: Whether standard input and named pipes may be read, which requires that the query runs in this
    ///     process only.
    ///   - warn: The receiver of warnings about the data, which is called from any thread.
    package init(
        connectors: any ConnectorResolver,
        readsPipes: Bool = false,
        warn: @escaping @Sendable (String) -> Void = { _ in }
    ) {
        self.connectors = connectors
        self.readsPipes = readsPipes
        self.warn = warn
    }

    package func table(_ reference: TableReference) throws(QueryError) -> any Table { try self.open(reference).table }

    /// Opens a table by listing and sampling its files.
    ///
    /// - Returns: The table, and a description from which ``reopen(_:from:)`` recreates it in another process.
    /// - Throws: An error if an option is invalid, or if the input is missing or unreadable.
    package func open(_ reference: TableReference) throws(QueryError) -> (table: any Table, description: [UInt8]) {
        if let (connector, call, schema) = try self.typedInput(reference) {
            return try connector.open(call, as: schema)
        }
        var (format, input, options) = try self.input(of: reference, formatName: self.formatName(of: reference))
        if reference.isOfFiles, try input.splits().isEmpty {
            let table = try self.emptyResult(reference, summary: input.summary, fileName: options.fileNameColumn)
            return (table, table.description)
        }
        if format.content == .csv, try CopyText.isDetected(in: input, of: reference, options) {
            options.formatName = CopyText.name
        }
        if reference.isOfFiles { self.warnOfIgnoredOptions(reading: reference, as: format) }
        var folders = try PathColumns.folders(of: input, isEnabled: options.flag("hive_partitioning"))
        if options.flag("hive_types_autocast") == false { folders = folders.map { Field($0.name, .text) } }
        let paths = PathColumns(folders: folders, fileName: options.fileNameColumn)
        let columns = DeclaredColumns(fields: reference.fields, types: reference.fieldTypes)
        var writer = MessageWriter()
        writer.write(options.formatName)
        writer.write(folders) { field, writer in field.write(to: &writer) }
        let samples = format.content == .bytes ? [] : try input.prefetchSamples()
        defer { extendLifetime(samples) }
        let stored = try format.open(input, options: options, columns: paths.stored(of: columns), description: &writer)
        let files = try input.hasRemotePartitions() ? input.files().map(\.resource) : []
        return (try paths.table(stored, columns: columns, source: input.source, remoteFiles: files), writer.bytes)
    }

    /// Opens a table using the fields, statistics and dialect that another process has already inferred for it.
    package func reopen(_ reference: TableReference, from description: [UInt8]) throws(QueryError) -> any Table {
        if let (connector, call, schema) = try self.typedInput(reference) {
            return try connector.reopen(call, as: schema, from: description)
        }
        var reader = MessageReader(description)
        let (formatName, folders) = try reader.described { reader throws(MessageError) in
            (try reader.readText(), try reader.readArray(Field.init(from:)))
        }
        // The description of an empty result lists all of its columns in place of the folders.
        if formatName == EmptyResult.formatName {
            return EmptyResult(folders, summary: try self.source(of: reference).summary)
        }
        let (format, input, options) = try self.input(of: reference, formatName: formatName)
        let stored = try format.reopen(input, options: options, from: &reader)
        let columns = DeclaredColumns(fields: reference.fields, types: reference.fieldTypes)
        return try PathColumns(folders: folders, fileName: options.fileNameColumn)
            .table(stored, columns: columns, source: input.source)
    }

    package var fileFormats: [String] { Self.formats.map { $0.names[0] } }

    package func connector(of reference: TableReference) -> SQLConnector {
        SQLConnector(reference.connector, among: self.connectors.listed)
    }

    private func typedInput(
        _ reference: TableReference
    ) throws(QueryError) -> (any TableConnector, ConnectorSettings, RowSchema)? {
        let connector = self.connector(of: reference)
        guard let typed = connector.typed else { return nil }
        let call = try connector.checkedCall(as: .batchSource, arguments: reference.paths, options: reference.options)
        guard let fields = reference.fields else {
            return (typed, call, try typed.schema(of: call, declared: nil, isWritten: false))
        }
        return (typed, call, RowSchema(fields: fields, primaryKey: reference.primaryKey))
    }

    /// Returns the call for a connector other than files, built from the options that the format does not implement.
    func call(_ reference: TableReference, as role: ConnectorRole, _ format: any TableFormat) -> ConnectorSettings {
        let connector = self.connector(of: reference)
        let own = reference.options(in: role.isSource ? format.readOptions : format.writeOptions)
        let call = connector.call(
            as: role,
            arguments: reference.paths,
            options: reference.options.filter { own[$0.key] == nil }
        )
        return connector.declares("format", as: role)
            ? call.setting("format", to: .string(format.content.rawValue)) : call
    }

    /// Returns the settings of the connector that provides the files of a table, or nil if it does not read files.
    package static func filesCall(of reference: TableReference) -> ConnectorSettings? {
        guard reference.isOfFiles, !reference.isStandardInput else { return nil }
        var options: [String: SettingValue] = ["folders": .boolean(true)]
        for (name, setting) in [
            ("recursive", "recursive"), ("per_node", "per-node"), ("allow_partial", "allow-partial"),
        ] {
            let flag = reference.options[name]?.text?.lowercased()
            options[setting] = flag.map { .boolean(["true", "on", "1"].contains($0)) }
        }
        options["encoding"] = reference.options["encoding"]?.text.map { .string($0) }
        return ConnectorSettings(
            name: StandardConnector.fileSource,
            arguments: reference.paths.map { .string($0) },
            options: options
        )
    }

    static func format(named name: String) throws(QueryError) -> any TableFormat {
        if let format = self.formats.first(where: { $0.names.contains(name) }) { return format }
        let nearest = NearestName.of(name, among: self.formats.flatMap(\.names)).map { "did you mean '\($0)'? " } ?? ""
        let help =
            nearest + "the formats are " + self.formats.map { $0.names[0] }.sorted().listed
            + (name == CopyText.name ? "; only COPY … FROM reads 'text', after SET dialect = 'postgres'" : "")
        throw QueryError("unknown-format", "there is no format '\(name)'", help: help)
    }

    /// Returns the name of the format that the extension of a path indicates.
    package static func formatName(ofPath path: String) -> String? {
        guard let suffix = FileName(path).formatExtension else { return nil }
        return self.formats.first { $0.extensions.contains(suffix) }.map {
            $0.names.contains(suffix) ? suffix : $0.names[0]
        }
    }

    /// Returns the format of a table.
    ///
    /// It is taken from the `format` option, from the file extensions, or from the content of the first file, in that
    /// order.
    package func formatName(of reference: TableReference) throws(QueryError) -> String {
        if let name = reference.format { return name }
        guard reference.isOfFiles else { return "json" }
        var paths = reference.paths
        if paths.isEmpty || paths.contains(where: { Self.formatName(ofPath: $0) == nil }) {
            let source = try self.source(of: reference)
            do throws(ConnectorError) {
                let files = try source.enumerateSplits(framing: .whole(lengthLimit: .max), targetBytes: .max)
                paths = files.map(\.resource).filter { Self.formatName(ofPath: $0) != nil }
                if paths.isEmpty { return try Self.detectFormat(of: files, in: source) }
            } catch {
                throw QueryError(error)
            }
        }
        let formats = try paths.map { path throws(QueryError) in
            try Self.format(named: Self.formatName(ofPath: path) ?? "")
        }
        guard let other = formats.firstIndex(where: { $0.names != formats[0].names }) else {
            return formats[0].names[0]
        }
        paths = paths.map { ObjectURL($0)?.description ?? $0 }
        if let metadata = paths.first(where: { $0.hasSuffix(".metadata.json") }) {
            let message = "cannot read the files of an Iceberg table directly: '\(metadata)' is its metadata"
            throw QueryError("mixed-formats", message, help: "use iceberg_scan, which omits deleted and replaced rows")
        }
        let message = "cannot read '\(paths[0])' and '\(paths[other])' as one table: they have different formats"
        throw QueryError("mixed-formats", message, help: "use a pattern such as '*.\(formats[0].extensions[0])'")
    }

    private static func detectFormat(of files: [Split], in source: any Source) throws(ConnectorError) -> String {
        guard let first = files.first(where: { $0.weightBytes > 0 }) ?? files.first else { return "csv" }
        let block = SourceBlock(capacity: 4 << 10)
        let head = { unsafe Bytes(block.base, count: block.count).array }
        if let file = try source.capabilities.files?.openFile(first.resource) {
            block.count = Int(min(file.byteCount, Int64(block.capacity)))
            unsafe try file.read(at: 0, into: UnsafeMutableRawBufferPointer(start: block.base, count: block.count))
            let binary = self.formats.first { $0.content == .bytes && $0.recognises(head()) }
            if let binary { return binary.names[0] }
        }
        let reader = try source.makeReader(for: first, framing: .stream)
        defer { reader.close() }
        _ = try reader.poll(into: block)
        return self.formats.first { $0.recognises(head()) }?.names[0] ?? "csv"
    }

    private func input(
        of reference: TableReference,
        formatName: String
    ) throws(QueryError) -> (any TableFormat, TableInput, FormatOptions) {
        let isCopyText = reference.isPostgresCopy && formatName == CopyText.name
        let format = try Self.format(named: isCopyText ? "csv" : formatName)
        let known = (isCopyText ? CopyText.options : format.readOptions) + (reference.isOfFiles ? Self.fileOptions : [])
        var options = try FormatOptions(
            reference.isOfFiles ? reference.options : reference.options(in: known),
            known: known,
            ignoring: Self.ignoredOptions
                + (reference.fields == nil && reference.tableName == nil
                    ? [] : format.writeOptions + Self.destinationOptions),
            for: "reading \(isCopyText ? formatName : format.names[0])"
        )
        options.formatName = formatName
        let declared: [Field] = reference.hasStoredFields ? [] : reference.fields ?? []
        options.rounding = AcceptedRounding(declared: declared + reference.fieldTypes)
        (options.isPostgresCopy, options.isFormatGiven) = (reference.isPostgresCopy, reference.format != nil)
        options.isForPrograms = !reference.isOfFiles && self.connector(of: reference).traits.resource != .console
        let source =
            reference.isOfFiles ? try self.source(of: reference) : try self.source(of: reference, format)
        // CSV input can be split only if it is a file, because finding a split's first record requires random access.
        let isDivided = format.content == .json || format.content == .csv && reference.isOfFiles
        let input = TableInput(
            source,
            framing: isDivided ? .lines(lengthLimit: CellRequest.recordBytesLimit) : .stream,
            options: options,
            splitBytes: self.splitBytes,
            warnings: TableWarnings(self.warn)
        )
        return (format, input, options)
    }

    private func source(of reference: TableReference) throws(QueryError) -> any Source {
        guard !reference.paths.isEmpty || reference.isStandardInput else {
            throw QueryError("missing-option", "the table has no path", help: "set the option 'path'")
        }
        guard self.readsPipes || !reference.isStandardInput else {
            let message = "cannot read standard input: the query may run in other processes, which have no access to it"
            throw QueryError("unsupported", message, help: "write the input to a file first")
        }
        let encoding = reference.options["encoding"]?.text.map { ["encoding": SettingValue.string($0)] } ?? [:]
        let call =
            Self.filesCall(of: reference)
            ?? ConnectorSettings(name: StandardConnector.input, arguments: [], options: encoding)
        do throws(ConnectorError) {
            let source = try self.connectors.makeSource(call)
            return self.readsPipes ? try source.capabilities.variants.spooled?() ?? source : source
        } catch {
            throw QueryError(error)
        }
    }

    /// Returns the source for a non-file connector.
    private func source(
        of reference: TableReference,
        _ format: any TableFormat
    ) throws(QueryError) -> any Source {
        let source: any Source
        do { source = try self.connectors.makeSource(self.call(reference, as: .batchSource, format)) } catch {
            throw QueryError(error)
        }
        let start = "cannot read '\(source.summary)' as a table: "
        guard (source as? any StreamSource)?.isBounded != false || self.connector(of: reference).supports(.batchSource)
        else {
            let help = "declare it with CREATE TABLE, and run the query as a stream"
            throw QueryError("unsupported", start + "it is unbounded", help: help)
        }
        guard reference.fields != nil else {
            throw QueryError(
                "missing-option",
                start + "its columns are not declared",
                help: "list them in CREATE TABLE"
            )
        }
        return source
    }
}

extension FormatOptions {
    fileprivate var fileNameColumn: String? {
        let text = self.text("filename") ?? "false"
        return ["true", "1"].contains(text.lowercased())
            ? "filename" : ["false", "0", ""].contains(text.lowercased()) ? nil : text
    }
}

extension TableReference {
    private static let fileConnectors = StandardConnector.fileNames + [StandardConnector.input]

    /// Whether the reference is to files or standard input, rather than to another connector.
    package var isOfFiles: Bool { self.connector.map(Self.fileConnectors.contains) ?? true }

    fileprivate var isStandardInput: Bool {
        self.connector == StandardConnector.input || self.paths == ["-"] || self.paths == ["/dev/stdin"]
    }

    /// Returns the subset of the options that are in `known`.
    func options(in known: [FormatOption]) -> [String: TableOption] {
        self.options.filter { name, _ in known.contains { $0.names.contains(name) } }
    }
}
