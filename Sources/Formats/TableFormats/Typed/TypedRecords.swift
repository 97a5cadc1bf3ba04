package import Columns
package import ConnectorKit
internal import CoreTypes
internal import TableKit
internal import WireFormat

/// The adapters through which FluentAI jobs read and write typed files and tables as JSON records.
package enum TypedRecords {
    /// Creates the source of a call, and adapts it if its format or its connector has typed rows.
    package static func source(
        _ call: ConnectorSettings,
        of factory: any ConnectorFactory
    ) throws(ConnectorError) -> (any Source)? {
        guard let source = try factory.makeSource(call) else {
            guard let connector = factory as? any TableConnector, try factory.accepts(call, as: .batchSource) else {
                return nil
            }
            return TypedRecordSource(connector, call: call)
        }
        guard let format = Self.format(of: call), let files = source.capabilities.files else { return source }
        return try Self.checking(call) { () throws(QueryError) in
            var options = try FormatOptions(
                call.options(in: format.readOptions),
                known: format.readOptions,
                for: "reading"
            )
            options.rounding = AcceptedRounding(call)
            return TypedRecordSource(files, call: call) { [options] path throws(QueryError) in
                try format.openRecords(path, of: files, options: options)
            }
        }
    }

    /// Creates the batch sink of a call, and adapts it if its format or its connector has typed rows.
    package static func sink(
        _ call: ConnectorSettings,
        of factory: any ConnectorFactory
    ) throws(ConnectorError) -> (any Sink)? {
        guard let sink = try factory.makeSink(call) else {
            guard let connector = factory as? any TableConnector, try factory.accepts(call, as: .batchSink) else {
                return nil
            }
            return try Self.checking(call) { () throws(QueryError) in
                let schema = try connector.schema(of: call, declared: nil, isWritten: true)
                return TypedRecordSink(try connector.makeSink(call, writing: schema), fields: schema.fields)
            }
        }
        guard let files = sink.capabilities.variants.files else { return sink }
        guard let parts = try Self.parts(of: call, summary: sink.summary) else {
            guard let names = call.texts("partition-by") else { return sink }
            return try Self.checking(call) { () throws(QueryError) in try PartitionedTextSink(files, by: names, call) }
        }
        return try Self.checking(call) { () throws(QueryError) in
            try TypedRecordSink(files, parts: parts, partitionedBy: call.texts("partition-by"))
        }
    }

    /// Creates the stream sink of a call, and adapts it if its format or its connector has typed rows.
    package static func streamSink(
        _ call: ConnectorSettings,
        of factory: any ConnectorFactory
    ) throws(ConnectorError) -> (any StreamSink)? {
        guard let sink = try factory.makeStreamSink(call) else {
            guard let connector = factory as? any TableConnector, try factory.accepts(call, as: .streamSink) else {
                return nil
            }
            return try Self.checking(call) { () throws(QueryError) in
                let schema = try connector.schema(of: call, declared: nil, isWritten: true)
                return Self.transcoding(try connector.makeStreamSink(call, writing: schema), fields: schema.fields)
            }
        }
        guard let encoded = sink.capabilities.variants.encoded,
            let parts = try Self.parts(of: call, summary: sink.summary)
        else { return sink }
        return encoded(parts)
    }

    /// Returns the columns that the files of a typed sink store, or nil if its format has no types.
    static func storedFields(of call: ConnectorSettings) throws(ConnectorError) -> [Field]? {
        let partitions = call.texts("partition-by") ?? []
        return try Self.parts(of: call, summary: call.name)?.fields.filter { !partitions.contains($0.name) }
    }

    private static func transcoding(_ sink: any RowStreamSink, fields: [Field]) -> TranscodingSink {
        TranscodingSink(sink, taking: .lines) { () throws(ConnectorError) -> TranscodingSink.Transcoder in
            let rows = RecordRows(fields, summary: sink.summary)
            let encoder: any RowEncoder
            do throws(QueryError) { encoder = try sink.makeEncoder() } catch { throw ConnectorError(error) }
            return { records, first, output throws(ConnectorError) in
                let lines = unsafe records.withBytes(from: first) { unsafe Array($0) }
                do throws(QueryError) {
                    try rows.convert(lines) { batch throws(QueryError) in
                        try encoder.encode(ChangeBatch(batch), to: output)
                    }
                } catch {
                    throw ConnectorError(error)
                }
            }
        }
    }

    private static func checking<Value>(
        _ call: ConnectorSettings,
        _ body: () throws(QueryError) -> Value
    ) throws(ConnectorError) -> Value {
        do { return try body() } catch {
            throw error.cause == .query ? call.error(error.description) : ConnectorError(error)
        }
    }

    private static func format(of call: ConnectorSettings) -> (any TableFormat)? {
        FormatCatalog.formats.first { $0.content == .bytes && $0.names[0] == call.text("format") }
    }

    private static func parts(of call: ConnectorSettings, summary: String) throws(ConnectorError) -> TypedParts? {
        guard let format = Self.format(of: call) else { return nil }
        let schema = try Self.checking(call) { () throws(QueryError) in try format.recordSchema(call) }
        guard let fields = Self.columns(of: call) ?? schema?.fields else {
            let subject = "\(format.names[0].capitalisedName) output"
            throw call.error(
                "\(subject) needs the names and types of its columns, as in :columns \(OutputColumn.example)"
                    + (schema == nil ? "" : ", or the option :schema")
            )
        }
        var parts = try Self.checking(call) { () throws(QueryError) in
            try TypedParts(
                format: format.names[0],
                fields: fields,
                options: call.options(in: format.writeOptions),
                recordSink: summary
            )
        }
        parts.schema = schema
        return parts
    }

    /// Returns the fields that the option `:columns` declares, or nil if it is not set.
    package static func columns(of call: ConnectorSettings) -> [Field]? {
        call.options["columns"].flatMap { try? OutputColumn.list($0) }?.map { Field($0.name, Self.type(of: $0.kind)) }
    }

    private static func type(of kind: OutputColumn.Kind) -> SQLType {
        switch kind {
        case .string: .text
        case .integer: .bigint
        case .float: .double
        case .boolean: .boolean
        case .bytes: .bytea
        case .date: .date
        case .time: .timestamptz
        case .decimal(let precision, let scale): .decimal(precision: precision, scale: scale)
        case .nested: .json
        }
    }
}

extension FormatCatalog {
    /// The binary file formats, with their options as FluentAI spells them.
    package static let typedFormats = Self.formats.filter { $0.content == .bytes }.map {
        TypedFormat(
            $0.names[0],
            readOptions: $0.readOptions.map(\.declaration),
            writeOptions: $0.writeOptions.map(\.declaration)
        )
    }

    package static func isTyped(_ format: String) -> Bool { (try? Self.format(named: format))?.content == .bytes }
}

extension String {
    /// The name of a format as it is written in a sentence.
    package var capitalisedName: String { self.prefix(1).uppercased() + self.dropFirst() }
}

extension FormatOption {
    fileprivate var declaration: OptionDeclaration {
        let rule: SettingRule =
            switch self.kind {
            case .flag: .boolean
            case .integer(let range): .integer(Int64(range.lowerBound)...Int64(range.upperBound))
            case .text: .text("a string")
            case .texts: .texts("a string")
            case .character: .separator
            case .word(let words): .word(words)
            }
        return OptionDeclaration(self.names[0].replacing("_", with: "-"), rule)
    }
}

extension ConnectorSettings {
    /// Returns those options that a format implements, as SQL spells them.
    fileprivate func options(in known: [FormatOption]) -> [String: TableOption] {
        var options: [String: TableOption] = [:]
        for option in known {
            let name = option.declaration.name
            let text: String? = self.text(name) ?? self.integer(name)?.description ?? self.boolean(name)?.description
            let list = self.texts(name).map { TableOption(.list($0.map { .text($0) })) }
            options[option.names[0]] = text.map { TableOption(.text($0)) } ?? list
        }
        return options
    }
}

extension TableFormat {
    func recordSchema(_ call: ConnectorSettings) throws(QueryError) -> RecordSchema? { nil }

    func openRecords(_ path: String, of source: any FileSource, options: FormatOptions) throws(QueryError) -> any Table
    {
        try self.open([path], of: source, options: options)
    }

    /// Opens files that have already been listed.
    func open(_ paths: [String], of source: any FileSource, options: FormatOptions) throws(QueryError) -> any Table {
        let input = TableInput(
            ListedFiles(paths: paths, base: source),
            framing: .stream,
            options: options,
            splitBytes: TableInput.splitBytesDefault,
            warnings: TableWarnings { _ in }
        )
        var description = MessageWriter()
        return try self.open(input, options: options, columns: DeclaredColumns(), description: &description)
    }
}

/// A subset of the files of a source.
private struct ListedFiles: FileSource {
    let paths: [String]
    let base: any FileSource

    var summary: String { self.paths[0] }

    func openFile(_ resource: String) throws(ConnectorError) -> any RandomAccessFile {
        try self.base.openFile(resource)
    }

    func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        try self.paths.enumerated().map { index, path throws(ConnectorError) in
            let size = try self.base.openFile(path).byteCount
            return Split(id: SplitID(rawValue: index), resource: path, start: 0, end: nil, weightBytes: size)
        }
    }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        try self.base.makeReader(for: split, framing: framing)
    }
}
