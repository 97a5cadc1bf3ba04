internal import Columns
internal import ConnectorCatalog
internal import ConnectorKit
internal import StreamFormats
internal import TableKit
internal import TestFiles

/// The connectors of a test, which read and write nothing but local files.
struct TestConnectors: ListingResolver {
    static let topicConnector = "kafka-topic"

    let inputs: TestInputs
    let records: TestRecords
    let folder: TestFolder
    let factories: [any ConnectorFactory]
    private let catalog: ConnectorCatalog

    init(_ inputs: TestInputs, _ records: TestRecords, _ folder: TestFolder) {
        (self.inputs, self.records, self.folder, self.catalog) = (inputs, records, folder, .standard)
        // The entries without declarations provide buckets and schema registries.
        self.factories = self.catalog.factories.filter { !$0.declarations.isEmpty }.map {
            DeclaredConnector($0, records)
        }
    }

    private func traits(of call: ConnectorSettings) -> ConnectorTraits {
        self.factories.lazy.flatMap(\.declarations).first { $0.name == call.name }?.traits ?? ConnectorTraits()
    }

    /// Returns the name under which a test refers to a sink or a typed table.
    private func name(of call: ConnectorSettings) -> String { call.texts.first.map(TestFolder.name) ?? call.name }

    /// Returns the call of a topic whose messages have the same text, or are JSON instead of a binary format.
    private func topicCall(_ call: ConnectorSettings) -> ConnectorSettings {
        let isTopic = self.traits(of: call).resource == .messages
        var options = call.options.filter { isTopic || ["format", "header"].contains($0.key) }
        if call.hasBinaryFormat { options["format"] = .string("json") }
        if !["raw", "json"].contains(call.text("key-format")) { options["key-format"] = nil }
        return ConnectorSettings(name: Self.topicConnector, arguments: [.string(self.name(of: call))], options: options)
    }

    // MARK: Sources

    func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> any Source {
        let traits = self.traits(of: call)
        switch traits.resource {
        case .files where call.boolean("follow") != true: return try self.files(call)
        case .console: return try self.table(call, options: call.options)
        case .other where traits.hasTypedRows && !traits.isUnbounded:
            return try self.table(call, options: ["format": .string("json")])
        default:
            let names = traits.resource == .other ? [self.name(of: call)] : call.texts.map(TestFolder.name)
            if let name = names.first(where: self.records.lacksInput) {
                throw ConnectorError(
                    .user,
                    retry: .never,
                    "cannot read the table '\(name)': \(Self.advice(about: name))"
                )
            }
            for name in names { self.records.noteSource(name, isStreamed: true, isLookup: call.isLookup) }
            if traits.resource == .files, call.boolean("header") == true { self.inputs.noteHeader(of: names) }
            if ["text", "bytes", "raw"].contains(call.text("format")) { self.inputs.noteVerbatim(names) }
            var topic = TestTopic(names: names, records: self.records)
            topic.scan.isText = call.text("format") == "text"
            return try MessageRecords(self.topicCall(call), self).adapted(topic)
        }
    }

    private func missingInput(_ name: String, of call: ConnectorSettings) -> ConnectorError {
        call.error(Self.advice(about: name))
    }

    private static func advice(about name: String) -> String {
        "a test does not read other systems; give this source its records with the step: input \(name)"
    }

    private func table(_ call: ConnectorSettings, options: [String: SettingValue]) throws(ConnectorError) -> any Source
    {
        let name = self.name(of: call)
        self.records.noteSource(name, isStreamed: false)
        guard let path = try self.inputs.file(for: name, in: self.folder) else {
            throw self.missingInput(name, of: call)
        }
        return try self.catalog.makeSource(
            ConnectorSettings(name: StandardConnector.fileSource, arguments: [.string(path)], options: options)
        )
    }

    private func files(_ call: ConnectorSettings) throws(ConnectorError) -> any Source {
        var (paths, options, isJSON) = ([SettingValue](), call.options, false)
        for written in call.texts {
            let name = TestFolder.name(of: written)
            if self.folder.contains(written) || self.inputs.paths.contains(written) {
                paths.append(.string(written))
                continue
            }
            self.records.noteSource(name, isStreamed: false)
            if let path = try self.inputs.file(for: name, in: self.folder) {
                paths.append(.string(path))
                isJSON = isJSON || self.folder.contains(path) || path.hasSuffix(".jsonl") || path.hasSuffix(".json")
            } else if let (pattern, output) = self.folder.redirected(name) {
                paths.append(.string(pattern))
                isJSON = isJSON || output.isCaptured
            } else if written.contains("://") {
                throw self.missingInput(name, of: call)
            } else {
                paths.append(.string(written))
            }
        }
        if isJSON, call.hasBinaryFormat { options = ["format": .string("json")] }
        return try self.catalog.makeSource(ConnectorSettings(name: call.name, arguments: paths, options: options))
    }

    // MARK: Sinks

    private func redirected(_ call: ConnectorSettings, isCaptured: Bool) -> ConnectorSettings {
        let output = TestFolder.Output(isCaptured: isCaptured, hasHeader: call.boolean("header") == true)
        let path = self.folder.redirect(self.name(of: call), as: output)
        self.records.noteSink(self.name(of: call))
        return ConnectorSettings(name: call.name, arguments: [.string(path)], options: call.options)
            .setting("compression", to: nil)
    }

    func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> any Sink {
        let resource = self.traits(of: call).resource
        if resource == .files { return try self.catalog.makeSink(self.redirected(call, isCaptured: false)) }
        if resource == .messages, let factory = self.factories.first(where: { $0.names.contains(Self.topicConnector) }),
            let sink = try MessageRecords(self.topicCall(call), self).batchSink(of: factory)
        {
            return sink
        }
        return CapturingSink(self.name(of: call), form: .lines, records: self.records)
    }

    func makeStreamSink(_ call: ConnectorSettings) throws(ConnectorError) -> any StreamSink {
        let (name, resource) = (self.name(of: call), self.traits(of: call).resource)
        var sink = CapturingSink(name, form: resource == .messages ? .messages : .lines, records: self.records)
        guard resource == .files else { return sink }
        // A later job of the program may read the files.
        let redirected = self.redirected(call, isCaptured: true)
        sink.finish = { [records] () throws(ConnectorError) in
            try TestFolder.write(records.written(to: name).compactMap(\.value), to: redirected.texts[0] + "/part-0")
        }
        let real = try self.catalog.makeStreamSink(redirected)
        guard let encoded = real.capabilities.variants.encoded else { return sink }
        sink.sinkCapabilities.variants.encoded = { [self] encoding in
            _ = self.redirected(call, isCaptured: false)
            return encoded(encoding)
        }
        return sink
    }
}

/// A connector that only has the declarations of another, so that planners cannot reach its system.
private struct DeclaredConnector: OptionTranslator {
    private let original: any ConnectorFactory
    private let records: TestRecords

    init(_ original: any ConnectorFactory, _ records: TestRecords) {
        (self.original, self.records) = (original, records)
    }

    var declarations: [ConnectorDeclaration] { self.original.declarations }

    var tableOptions: [String] {
        (self.original as? any OptionTranslator)?.tableOptions
            ?? self.declarations.flatMap(\.options).map { $0.name.replacing("-", with: "_") }
    }

    func translate(_ table: inout TableOptions) throws(QueryError) {
        guard self.declarations.first?.traits.hasTypedRows != true else {
            let help = "declare it with CREATE TABLE, and give it records with the step 'input'"
            throw QueryError("unsupported", "a test does not contact the system of this table", help: help)
        }
        try (self.original as? any OptionTranslator)?.translate(&table)
    }

    func makeSource(_ call: ConnectorSettings) -> (any Source)? { nil }
    func makeSink(_ call: ConnectorSettings) -> (any Sink)? { nil }

    func makeStreamSink(_ call: ConnectorSettings) -> (any StreamSink)? {
        call.texts.first.map { CapturingSink($0, form: .messages, records: self.records) }
    }
}

extension ConnectorSettings {
    fileprivate var hasBinaryFormat: Bool {
        self.text("format").map { !(OptionDeclaration.formats + ["raw"]).contains($0) } ?? false
    }
}
