package import Columns
package import ConnectorKit
internal import CoreTypes
package import SQLBinder
internal import TableKit

/// The destination of `COPY … TO` or `INSERT`: a sink, and an encoder for each output part.
package struct TableDestination: Sendable {
    package let sink: any Sink

    /// Whether the sink accepts only one output part, which a single subtask must write in order.
    package let isSingleOutput: Bool

    /// The content type for the sink's writers.
    package let content: SinkContent

    /// Creates the encoder of one part, unless the output is partitioned.
    package let makeEncoder: @Sendable () throws(QueryError) -> any TableEncoder

    /// The partitioning of the output into folders, which provides the encoders for partitioned output.
    package let partitioning: Partitioning?
}

extension TableDestination {
    /// Creates a destination whose sink understands the bytes of the given encoders.
    package init(_ sink: any Sink, makeEncoder: @escaping @Sendable () throws(QueryError) -> any TableEncoder) {
        self.init(sink: sink, isSingleOutput: false, content: .bytes, makeEncoder: makeEncoder, partitioning: nil)
    }
}

extension FormatCatalog {
    /// The options for writing files of any format.
    static let destinationOptions = [
        FormatOption("durable", kind: .flag), FormatOption("overwrite", kind: .flag),
        FormatOption("partition_by", kind: .texts), FormatOption("append", kind: .flag),
        FormatOption("overwrite_partitions", "overwrite_or_ignore", kind: .flag),
    ]

    /// Returns an encoder with the default options of a format, such as `csv` or `json`.
    package func makeEncoder(format name: String, fields: [Field]) throws(QueryError) -> any TableEncoder {
        var options = try FormatOptions([:], known: [], for: "writing \(name)")
        options.formatName = name
        return try Self.format(named: name).encoders(for: fields, options: options)()
    }

    /// Returns the destination of rows with the given fields, without opening or modifying it.
    ///
    /// A path that ends in a format's extension denotes one file, `-` standard output, and any other path a directory.
    /// Partitioned output is always a directory.
    package func destination(_ reference: TableReference, fields: [Field]) throws(QueryError) -> TableDestination {
        if let typed = try self.typedDestination(reference, fields: fields) { return typed }
        var reference = reference
        if reference.paths == ["-"] || reference.paths == ["/dev/stdout"] {
            (reference.connector, reference.paths, reference.format) = (
                StandardConnector.output, [], reference.format ?? "csv"
            )
        }
        let named = reference.isOfFiles ? reference.paths.first.flatMap(Self.formatName(ofPath:)) : nil
        let formatName = reference.format == "csv" && named == "tsv" ? "tsv" : reference.format ?? named
        if formatName == nil, reference.isOfFiles { try Self.checkDirectoryName(reference.paths.first ?? "") }
        let format = try Self.format(named: formatName ?? (reference.isOfFiles ? "csv" : "json"))
        let known = format.writeOptions + (reference.isOfFiles ? Self.destinationOptions : [])
        var options = try FormatOptions(
            reference.isOfFiles ? reference.options : reference.options(in: known),
            known: known,
            ignoring: reference.fields == nil ? [] : format.readOptions + Self.fileOptions,
            for: "writing \(format.names[0])"
        )
        options.formatName = formatName ?? ""
        options.isForPrograms = !reference.isOfFiles
        if reference.isOfFiles { self.warnOfIgnoredOptions(writing: reference.options) }
        let compression = try Self.compression(of: named == nil ? "" : reference.paths[0], format, options)
        func encoders(_ fields: [Field]) throws(QueryError) -> @Sendable () throws(QueryError) -> any TableEncoder {
            let plain = try format.encoders(for: fields, options: options)
            guard let compression else { return plain }
            return { () throws(QueryError) in try CompressingEncoder(plain(), compression: compression) }
        }
        let partitioning = try options.texts("partition_by").map { names throws(QueryError) in
            try Partitioning(by: names, fields: fields, warnings: TableWarnings(self.warn), encoders: encoders)
        }
        let isFile = named != nil && partitioning == nil
        let sink: any Sink
        if reference.isOfFiles {
            let suffix = "." + (formatName == "tsv" ? "tsv" : format.extensions[0]) + (compression?.suffix ?? "")
            sink = try self.fileSink(reference, options: options, partSuffix: isFile ? nil : suffix, partitioning)
            try self.checkColumns(
                partitioning?.stored.map { fields[$0] } ?? fields,
                appendedTo: reference,
                format: format.names[0]
            )
        } else {
            do { sink = try self.connectors.makeSink(self.call(reference, as: .batchSink, format)) } catch {
                throw QueryError(error)
            }
        }
        return TableDestination(
            sink: sink,
            isSingleOutput: isFile || self.connector(of: reference).traits.resource == .console,
            content: compression == nil ? format.content : .bytes,
            makeEncoder: try encoders(fields),
            partitioning: partitioning
        )
    }

    private func typedDestination(_ reference: TableReference, fields: [Field]) throws(QueryError) -> TableDestination?
    {
        let connector = self.connector(of: reference)
        guard let typed = connector.typed else { return nil }
        let call = try connector.checkedCall(as: .batchSink, arguments: reference.paths, options: reference.options)
        let schema = RowSchema(fields: fields, primaryKey: reference.primaryKey, replacesRows: !reference.hasFoundKey)
        let sink = try typed.makeSink(call, writing: schema)
        return TableDestination(
            sink: sink,
            isSingleOutput: false,
            content: .bytes,
            makeEncoder: { () throws(QueryError) in try sink.makeEncoder() },
            partitioning: nil
        )
    }

    /// Throws if a path would be written as a directory of CSV files, but its name suggests a file in another format.
    private static func checkDirectoryName(_ path: String) throws(QueryError) {
        let parts = path.split(separator: "/").last?.split(separator: ".") ?? []
        guard !path.hasSuffix("/"), parts.count > 1, let suffix = parts.last, suffix.allSatisfy(\.isLetter) else {
            return
        }
        throw QueryError(
            "unknown-format",
            "cannot write '\(path)': Weir has no format with the extension '.\(suffix)'",
            help: "use a path that ends in .csv, .json or .parquet, or set the option 'format' to write a directory of "
                + "part files"
        )
    }

    private static func compression(
        of path: String,
        _ format: any TableFormat,
        _ options: FormatOptions
    ) throws(QueryError) -> FileCompression? {
        let named = FileName(path).compression
        guard let name = (format.content == .bytes ? nil : options.text("compression")) ?? named, name != "none" else {
            return nil
        }
        if format.content != .bytes, let compression = FileCompression(rawValue: name) { return compression }
        let help =
            format.content == .bytes ? "remove the file extension and set the 'compression' option" : "use .gz or .zst"
        throw QueryError("unsupported", "cannot write '\(path)': \(name) is not supported for this output", help: help)
    }

    /// Returns a sink for a directory of part files with the given suffix, or for a single file if the suffix is nil.
    private func fileSink(
        _ reference: TableReference,
        options: FormatOptions,
        partSuffix: String?,
        _ partitioning: Partitioning?
    ) throws(QueryError) -> any Sink {
        guard reference.paths.count == 1, let path = reference.paths.first, !path.contains("*") else {
            let message =
                "cannot write the output: "
                + "\(reference.paths.isEmpty ? "it has no path" : "it has a pattern or several paths")"
            throw QueryError("option-value", message, help: "specify one file or directory")
        }
        let modes = ["append", "overwrite", "overwrite_partitions"].filter { options.flag($0) == true }
        guard modes.count <= 1 else {
            let message = "the options \(modes[0]) and \(modes[1]) cannot be combined"
            throw QueryError(
                "option-value",
                message,
                help: "remove \(modes.contains("overwrite") ? "overwrite" : "one of them")"
            )
        }
        guard partSuffix != nil || modes != ["append"] else {
            let help = "write to a directory, as in TO 'name' (FORMAT parquet, APPEND)"
            throw QueryError("unsupported", "cannot append to the single file '\(path)'", help: help)
        }
        var settings: [String: SettingValue] = [
            "overwrite": .boolean(options.flag("overwrite") ?? (partSuffix == nil)),
            "durable": .boolean(options.flag("durable") ?? true),
        ]
        if modes == ["append"] { settings["sql:append"] = .list(self.supersededRuns.map { .string($0) }) }
        if modes == ["overwrite_partitions"], partSuffix != nil { settings["overwrite-partitions"] = .boolean(true) }
        let call = ConnectorSettings(name: StandardConnector.fileSink, arguments: [.string(path)], options: settings)
        let sink: any Sink
        do { sink = try self.connectors.makeSink(call) } catch { throw QueryError(error) }
        guard let files = sink.capabilities.variants.files else {
            throw QueryError("unsupported", "cannot write '\(path)': the connector does not support file formats")
        }
        guard let partSuffix else { return files.singleFile }
        guard let partitioning else { return files.namingParts(suffix: partSuffix) }
        return files.partitioned(suffix: partSuffix, columns: partitioning.encodedColumns)
    }
}

extension TableReference {
    /// The options with which a batch query adds to existing output.
    package static let updateOptions = ["append", "overwrite_partitions", "overwrite_or_ignore"]

    /// The first of ``updateOptions`` that is enabled.
    package var updateOption: String? { Self.updateOptions.first(where: self.isEnabled) }

    package func isEnabled(_ option: String) -> Bool {
        ["true", "on", "1"].contains(self.options[option]?.text?.lowercased())
    }
}
