public import ConnectorKit
internal import CoreTypes
internal import Environment
package import ObjectStorage
internal import Platform

/// The connector for files and directories.
///
/// `distributed-files` reads them, `distributed-path` writes them, and `stdin` reads standard input.
public struct FilesConnector: ConnectorFactory {
    public let declarations: [ConnectorDeclaration]

    /// The formats that an adapter implements on top of the bytes of the files.
    private let typed: [TypedFormat]

    /// The decoder of followed Parquet files, or nil if they cannot be followed.
    private let decoder: FileDecoder?

    /// The access to buckets and web servers, or nil if only local paths can be used.
    let stores: (any ObjectStores)?

    /// The parameters of the run.
    let defaults: [String: String]

    /// The nodes whose files the local patterns match, or nil if they match only those of this machine.
    private let cluster: (any FileCluster)? = FileClusterScope.current

    private static let plainDeclarations = [
        Self.files(
            as: .batchSource,
            follow: .refused("a batch job cannot follow files; remove the option, or use define-streaming-job")
        ),
        Self.files(as: .streamSource, follow: .boolean),
        ConnectorDeclaration(
            Self.standardInput,
            as: [.batchSource, .streamSource],
            options: OptionDeclaration.readFormat() + [Self.encoding]
        ).with(ConnectorTraits(.console)),
        Self.path(
            as: .batchSink,
            options: [
                OptionDeclaration("roll-after", .refused("it applies only to streams; remove the option")),
                OptionDeclaration("append", .refused("it applies only to streams; remove the option")),
                OptionDeclaration("overwrite-partitions", .boolean),
                OptionDeclaration.sorted, OptionDeclaration("partition-by", .texts("the name of a column")),
                OptionDeclaration(
                    "directories",
                    .refused("it applies only to streams, whose records have event times; remove the option")
                ),
            ]
        ),
        Self.path(
            as: .streamSink,
            options: [
                OptionDeclaration("append", .boolean),
                OptionDeclaration("directories", .word(DatedDirectories.allCases.map(\.rawValue))),
                OptionDeclaration(
                    "partition-by",
                    .refused("only batch jobs and SQL streams can partition by columns; remove the option")
                ),
                OptionDeclaration("roll-after", .duration),
                OptionDeclaration("overwrite-partitions", .refused("it applies only to batch jobs; remove the option")),
                OptionDeclaration("sorted", .refused("only a batch job can sort its output; remove the option")),
            ]
        ),
    ]

    private static let standardInput = "stdin"

    private static let encoding = OptionDeclaration(
        "encoding",
        .meaningful("the name of an encoding, such as \"windows-1252\"", check: TextEncoding.problem)
    )

    private static let fileFormats = OptionDeclaration.formats + ["parquet"]

    private static let readFormat =
        OptionDeclaration.readFormat(Self.fileFormats) + OptionDeclaration.typedValues
        + OptionDeclaration.binaryValues

    private static func files(as role: ConnectorRole, follow: SettingRule) -> ConnectorDeclaration {
        ConnectorDeclaration(
            "distributed-files",
            as: [role],
            arguments: ArgumentsDeclaration("a path or a pattern", count: 1...Int.max) { text, _ in
                ObjectURL(text) == nil || text.utf8.contains(0)
                    ? LocalPath.problem(with: text, home: HomeDirectory.path) : nil
            },
            options: Self.readFormat + [
                Self.encoding, OptionDeclaration("folders", .boolean), OptionDeclaration("follow", follow),
                OptionDeclaration("from", role == .streamSource ? .word(["earliest", "latest"]) : follow),
                OptionDeclaration("recursive", .boolean), OptionDeclaration("rotates", follow),
                OptionDeclaration("per-node", .boolean), OptionDeclaration("allow-partial", .boolean),
                OptionDeclaration("union-by-name", .boolean),
                OptionDeclaration("delimiter", .text("a string such as \"\\n\\n\"")),
            ]
        )
    }

    private static func path(as role: ConnectorRole, options: [OptionDeclaration]) -> ConnectorDeclaration {
        let written = role == .streamSink ? OptionDeclaration.writtenStreamFormat : OptionDeclaration.writtenFormat
        let format =
            written.filter { $0.name != "format" } + [
                OptionDeclaration("columns", OutputColumn.rule), OptionDeclaration("format", .format(Self.fileFormats)),
                OptionDeclaration("compression", .word(["none", "zstd", "snappy", "gzip"])),
            ]
        return ConnectorDeclaration(
            "distributed-path",
            as: [role],
            arguments: BucketFolder.argument,
            options: format + options + [
                OptionDeclaration("durable", .boolean),
                OptionDeclaration("overwrite", .boolean),
            ]
        )
    }

    public init() { self.init(adding: []) }

    /// Creates the connector with more typed formats than Parquet, whose options are built in.
    package init(
        adding formats: [TypedFormat],
        stores: (any ObjectStores)? = nil,
        defaults: [String: String] = [:],
        decoder: FileDecoder? = nil
    ) {
        (self.stores, self.defaults, self.decoder) = (stores, defaults, decoder)
        let added = formats.filter { !Self.fileFormats.contains($0.name) }
        self.typed = [TypedFormat("parquet")] + added
        self.declarations = Self.plainDeclarations.map {
            $0.name == Self.standardInput ? $0 : Self.extending($0, with: added)
        }
    }

    private static func extending(_ plain: ConnectorDeclaration, with formats: [TypedFormat]) -> ConnectorDeclaration {
        var rules = Dictionary(uniqueKeysWithValues: plain.options.map { ($0.name, $0.rule) })
        rules["format"] = .format(Self.fileFormats + formats.map(\.name))
        for option in formats.flatMap({ plain.roles[0].isSource ? $0.readOptions : $0.writeOptions }) {
            if case .word(let known)? = rules[option.name], case .word(let words) = option.rule {
                rules[option.name] = .word(known + words.filter { !known.contains($0) })
            } else {
                rules[option.name] = rules[option.name] ?? option.rule
            }
        }
        let options = rules.map { OptionDeclaration($0.key, $0.value) }
        return ConnectorDeclaration(plain.name, as: plain.roles, arguments: plain.arguments, options: options)
            .with(ConnectorTraits(.files, sqlNames: ["files"]) { $0.isReplayable = true })
    }

    public func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> (any Source)? {
        let (call, columns) = Self.taking(FileDecoding.columnsOption, from: call)
        // Only streams may follow files. Any other job that receives such a source reports an error.
        let followOption = ["from", "rotates"].first { call.options[$0] != nil }
        let role: ConnectorRole = call.options["follow"] == nil && followOption == nil ? .batchSource : .streamSource
        guard try self.accepts(call, as: role) else { return nil }
        try self.refuseUnlessTyped(
            ["bytes", "decimals", "floats", "times"].first { call.text($0) != nil }.map { ":\($0)" },
            of: call
        )
        try self.refuseOptionsOfOtherFormats(call)
        // The zero bytes of such a delimiter are no sign of another encoding.
        let implied: TextEncoding? = call.text("delimiter")?.utf8.contains(0) == true ? .utf8 : nil
        let encoding = call.text("encoding").flatMap { TextEncoding(name: $0) } ?? implied
        let ends = Self.recordEnds(of: call)
        guard call.name != Self.standardInput else { return StandardInputSource(encoding: encoding, ends: ends) }
        let (patterns, isRecursive) = (call.paths.filter { ObjectURL($0) == nil }, call.boolean("recursive"))
        var selection = FileSelection(patterns: patterns, isRecursive: isRecursive)
        selection.isPerNode = call.boolean("per-node") ?? false
        selection.allowsPartial =
            call.boolean("allow-partial") ?? (self.defaults[FileSelection.partialParameter] == "true")
        let files = FilesSource(
            patterns: patterns,
            isRecursive: isRecursive,
            encoding: encoding,
            readsFolders: call.boolean("folders") ?? false,
            ends: ends,
            delimiter: try Self.delimiter(of: call),
            remote: try self.remoteInput(of: call, allowsPartial: selection.allowsPartial),
            nodes: patterns.isEmpty ? nil : self.cluster.map { ($0, selection) },
            allowsPartial: selection.allowsPartial
        )
        guard call.boolean("follow") == true else {
            if let followOption { throw call.error(":\(followOption) applies only with :follow true") }
            return files
        }
        return try self.following(files, selection, as: self.typedFiles(of: call, columns: columns?.first), of: call)
    }

    /// Returns the decoding of followed files, or nil if they are text.
    private func typedFiles(of call: ConnectorSettings, columns: String?) throws(ConnectorError) -> TypedFiles? {
        guard let name = self.typedFormat(of: call)?.name else { return nil }
        guard name == "parquet", let decoder = self.decoder else {
            let title = name.prefix(1).uppercased() + name.dropFirst()
            throw call.error("\(title) files cannot be followed; remove :follow to read the files that exist")
        }
        var options: [String: String] = [:]
        for option in call.options.keys { options[option] = call.text(option) }
        options[FileDecoding.columnsOption] = columns
        return TypedFiles(options: options, decoder: decoder)
    }

    private func following(
        _ files: FilesSource,
        _ selection: FileSelection,
        as typed: TypedFiles?,
        of call: ConnectorSettings
    ) throws(ConnectorError) -> any Source {
        guard call.text("format") != "bytes" else {
            throw call.error(
                "with :format 'bytes each file is one record, so a growing file is never complete; read lines instead"
            )
        }
        if let remote = files.remote {
            // The rows of a lookup table replace the earlier ones with their keys.
            let rotates: Bool? = call.boolean("rotates") ?? (call.isLookup ? true : nil)
            let startsAtEnd: Bool = call.text("from") == "latest"
            return FollowedObjects(files, remote, startsAtEnd: startsAtEnd, rotates: rotates, typed: typed)
        }
        let settings = FollowSettings(
            source: SystemEntropy().next(),
            selection: selection,
            encoding: call.text("encoding"),
            ends: files.ends,
            startsAtEnd: call.text("from") == "latest",
            rotates: call.boolean("rotates"),
            decoding: typed?.options
        )
        var source = FollowingSource(
            patterns: files.patterns,
            isRecursive: files.isRecursive,
            encoding: files.encoding,
            ends: files.ends,
            readsFolders: files.readsFolders,
            startsAtEnd: settings.startsAtEnd,
            rotates: settings.rotates,
            allowsPartial: selection.allowsPartial,
            typed: typed
        )
        if let cluster { source.join(cluster, settings) }
        return source
    }

    private static func delimiter(of call: ConnectorSettings) throws(ConnectorError) -> RecordDelimiter? {
        guard let text = call.text("delimiter") else { return nil }
        guard call.options["format"] ?? .nil == .nil || call.text("format") == "text" else {
            throw call.error(":delimiter applies only with :format 'text; remove one of the options")
        }
        guard call.boolean("follow") != true else {
            throw call.error("files with :delimiter cannot be followed; remove :follow to read the files that exist")
        }
        guard let delimiter = RecordDelimiter(text) else {
            throw call.error(":delimiter must have 1 to \(RecordDelimiter.bytesLimit) bytes; use a shorter one")
        }
        return delimiter
    }

    /// Returns the rule for finding record boundaries in input that arrives incrementally.
    private static func recordEnds(of call: ConnectorSettings) -> RecordEnds {
        switch call.text("format") {
        case "json": return .json
        case "csv":
            let separator = call.text("separator")?.utf8.first ?? UInt8(ascii: ",")
            let hasQuotes = call.boolean("quote") ?? true
            return .csv(hasHeader: call.boolean("header") ?? false, separator: separator, hasQuotes: hasQuotes)
        default: return .lines
        }
    }

    public func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> (any Sink)? {
        let (call, superseded) = Self.taking("sql:append", from: call)
        guard try self.accepts(call, as: .batchSink), let path = call.paths.first else { return nil }
        var options = try self.options(of: call)
        if call.boolean("overwrite-partitions") == true { options.update = .replacePartitions }
        if let superseded { options.update = .append(superseding: superseded) }
        // The narrower option takes precedence, so that --overwrite does not remove the other partitions.
        if options.update != nil { options.replacesOutput = false }
        if options.replacesOutput || options.update == .replacePartitions { try self.checkMayReplace(path) }
        if let folder = try BucketFolder(path, in: self.stores) { return BucketSink(folder, options: options) }
        if options.update == nil { self.cluster?.noteOutput(path) }
        return PathSink(path: FileFinder.normalised(path), options: options)
    }

    public func makeStreamSink(_ call: ConnectorSettings) throws(ConnectorError) -> (any StreamSink)? {
        let (call, keys) = Self.taking("sql:folders", from: call)
        guard try self.accepts(call, as: .streamSink), let path = call.paths.first else { return nil }
        var options = try self.options(of: call)
        options.folderKeys = keys ?? []
        options.appends = call.boolean("append") == true || self.defaults[Self.keptOutputParameter] != nil
        options.assumesMoved = self.defaults[BucketStreamSink.movedParameter] == "true"
        if options.appends { options.replacesOutput = false }
        if let folder = try BucketFolder(path, in: self.stores) { return BucketStreamSink(folder, options: options) }
        return PathStreamSink(path: FileFinder.normalised(path), options: options)
    }

    /// Removes a list that SQL passes to a source or a sink.
    ///
    /// Such settings are not declared, because they need information that a FluentAI job does not provide.
    private static func taking(_ name: String, from call: ConnectorSettings) -> (ConnectorSettings, [String]?) {
        var options = call.options
        guard options.removeValue(forKey: name) != nil else { return (call, nil) }
        return (ConnectorSettings(name: call.name, arguments: call.arguments, options: options), call.texts(name) ?? [])
    }

    private func typedFormat(of call: ConnectorSettings) -> TypedFormat? {
        self.typed.first { $0.name == call.text("format") }
    }

    /// Throws if a setting that applies only to typed formats was given for another format.
    private func refuseUnlessTyped(_ setting: String?, of call: ConnectorSettings) throws(ConnectorError) {
        guard let setting, self.typedFormat(of: call) == nil else { return }
        throw call.error(
            "\(setting) applies only with :format " + self.typed.map { "'\($0.name)" }.joined(separator: " or ")
        )
    }

    private func refuseOptionsOfOtherFormats(_ call: ConnectorSettings) throws(ConnectorError) {
        let own = self.typedFormat(of: call).map { $0.readOptions + $0.writeOptions } ?? []
        let known = (own + Self.plainDeclarations.flatMap(\.options)).map(\.name)
        guard let name = call.options.keys.filter({ !known.contains($0) }).min() else { return }
        throw call.error(":\(name) does not apply to this format; remove the option")
    }

    /// Returns the options of the sink.
    ///
    /// The engine handles sorting and formatting.
    private func options(of call: ConnectorSettings) throws(ConnectorError) -> PathSinkOptions {
        try self.refuseOptionsOfOtherFormats(call)
        if case .list = call.options["columns"] { try self.refuseUnlessTyped(":columns", of: call) }
        let isPartitioned = call.texts("partition-by") != nil
        if isPartitioned, ["text", "bytes"].contains(call.text("format") ?? "text") {
            throw call.error(":partition-by needs records with fields; set :format to 'json, 'csv, 'parquet or 'avro")
        }
        let codec = call.text("compression").flatMap { ["none", "zstd"].contains($0) ? nil : $0 }
        try self.refuseUnlessTyped(codec.map { ":compression '\($0)" }, of: call)
        return PathSinkOptions(
            replacesOutput: call.boolean("overwrite") ?? false,
            // A typed format compresses individual pages rather than the whole file, and folders have their own encoder.
            compresses: call.text("compression") == "zstd" && self.typedFormat(of: call) == nil && !isPartitioned,
            isDurable: call.boolean("durable") ?? true,
            directories: call.text("directories").flatMap(DatedDirectories.init),
            rollAfter: call.duration("roll-after")
        )
    }
}
