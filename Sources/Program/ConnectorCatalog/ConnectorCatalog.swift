package import ConnectorKit
internal import FilesConnector
internal import GeneratorConnector
internal import HTTPConnector
internal import IcebergConnector
internal import KafkaConnector
internal import Locks
internal import ObjectStorage
internal import Platform
internal import PostgresConnector
internal import SchemaRegistry
internal import StdoutConnector
internal import StreamFormats
internal import TableFormats
internal import TableKit
internal import PythonConnector

/// The catalogue of all connectors in this build.
///
/// To exclude a connector, remove its entry from the list.
package struct ConnectorCatalog: ListingResolver {
    package static var standard: ConnectorCatalog { ConnectorCatalog(defaults: [:]) }

    /// The parameter that keeps a restored job from deleting output.
    package static var keptOutputParameter: String { FilesConnector.keptOutputParameter }

    /// The setting that names the brokers to which the Kafka password in the environment belongs.
    package static var passwordBrokersSetting: String { KafkaConnector.passwordBrokersSetting }

    /// The connectors added by an application that embeds Weir.
    private static let added = Mutex<[any ConnectorFactory]>([])

    /// Makes more connectors available to all programs in this process.
    ///
    /// Call it before the first command runs.
    package static func add(_ connectors: [any ConnectorFactory]) {
        let names = self.standard.names + connectors.flatMap(\.names)
        for (name, same) in Dictionary(grouping: names, by: { $0 }) {
            precondition(same.count == 1, "two connectors are named \(name); rename one of them")
        }
        self.added.withLock { $0 += connectors }
    }

    /// Creates the catalogue of this build's connectors.
    ///
    /// `defaults` supplies the settings that programs omit, under names such as `kafka.brokers`.
    package init(defaults: [String: String], isForSubmittedProgram: Bool = false) {
        self.init(ConnectorContext(defaults: defaults, isForSubmittedProgram: isForSubmittedProgram))
    }

    init(_ context: ConnectorContext) {
        var defaults = context.defaults
        // Outside a node, the environment belongs to the user who chooses the brokers.
        if !context.isRestricted { defaults[Self.passwordBrokersSetting] = nil }
        let stores = Self.makeStores(context)
        let formats = SchemaFormat.all(context)
        let own: [any ConnectorFactory] = [
            FilesConnector(
                adding: FormatCatalog.typedFormats,
                stores: stores,
                defaults: defaults,
                decoder: FollowedParquet.decoder
            ),
            FileServiceProvider { NodeFileService(decoder: FollowedParquet.decoder) },
            GeneratorConnector(),
            HTTPConnector(isForSubmittedProgram: context.isRestricted),
            IcebergConnector(context, stores: stores),
            KafkaConnector(defaults: defaults, formats: formats, isReadOnly: context.writeRefusal != nil),
            FormatProvider(formats),
            PostgresConnector(context),
            PostgresChangesConnector(context),
            PythonConnector(context),
            StdoutConnector(),
            StoreProvider(stores),
        ]
        self.init(own + Self.added.withLock { $0 })
        (self.writeRefusal, self.hasDevelopmentBroker) = (
            context.writeRefusal, defaults[DevelopmentBroker.setting] != nil
        )
    }

    package let factories: [any ConnectorFactory]
    private var writeRefusal: String?
    private var hasDevelopmentBroker = false

    /// Creates a catalogue of the given connectors, for tests.
    package init(_ factories: [any ConnectorFactory]) {
        self.factories = factories
    }

    /// The sorted names of the constructors that programs may call.
    package var names: [String] {
        self.factories.flatMap(\.names).sorted()
    }

    /// Reserves standard input so that jobs cannot read it.
    ///
    /// `reader` names the component that reserves it, for use in error messages.
    package static func takeStandardInput(for reader: String) throws(ConnectorError) {
        try StandardInput.take(for: reader)
    }

    /// Whether a closed connector still has threads, in which case the process must not run its exit handlers.
    package static var hasBackgroundThreads: Bool { KafkaConnector.hasBackgroundThreads }

    /// The argument declarations of all connectors.
    package var declarations: [ConnectorDeclaration] {
        self.factories.flatMap(\.declarations)
    }

    /// Creates the source that a program specifies.
    ///
    /// - Throws: An error if no connector has that name, the connector is only a sink, or a setting is invalid.
    package func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> any Source {
        for factory in try self.factories(of: call, as: "source") {
            if let source = try TypedRecords.source(call, of: factory) {
                return try MessageRecords(call, self).adapted(source)
            }
        }
        throw call.error("it is a sink, and cannot be read")
    }

    /// Creates the sink that a program specifies.
    ///
    /// - Throws: An error if no connector has that name, the connector is only a source, or a setting is invalid.
    package func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> any Sink {
        for factory in try self.sinkFactories(of: call) {
            if let sink = try MessageRecords(call, self).batchSink(of: factory) { return sink }
            if let sink = try TypedRecords.sink(call, of: factory) { return sink }
        }
        throw call.error("it is a source, and cannot be written")
    }

    /// Creates the sink that a program specifies for a stream.
    ///
    /// - Throws: The errors of ``makeSink(_:)``, or an error if the sink does not support streams.
    package func makeStreamSink(_ call: ConnectorSettings) throws(ConnectorError) -> any StreamSink {
        for factory in try self.sinkFactories(of: call) {
            if let sink = try TypedRecords.streamSink(call, of: factory) {
                try FormatCatalog(connectors: self).checkColumns(appendedBy: call)
                return try MessageRecords(call, self).adapted(stream: sink)
            }
        }
        throw call.error("this sink does not support streams")
    }

    /// Returns the connectors of a sink, unless a trial run would change another system through it.
    ///
    /// Buckets and typed tables are refused where they connect, because some of them are local files.
    private func sinkFactories(of call: ConnectorSettings) throws(ConnectorError) -> [any ConnectorFactory] {
        let factories = try self.factories(of: call, as: "sink")
        let traits = factories.flatMap(\.declarations).first { $0.name == call.name }?.traits
        if self.hasDevelopmentBroker, traits?.resource == .messages { DevelopmentRun.noteWritten(call.texts) }
        guard let refusal = self.writeRefusal, let traits else { return factories }
        switch traits.resource {
        case .files, .console, .nothing: return factories
        case .messages where self.hasDevelopmentBroker, .other where traits.hasTypedRows: return factories
        default: throw call.error(refusal)
        }
    }

    private func factories(
        of call: ConnectorSettings,
        as role: String
    ) throws(ConnectorError) -> [any ConnectorFactory] {
        let matching = self.factories.filter { $0.names.contains(call.name) }
        guard matching.isEmpty else { return matching }
        let nearest = NearestName.of(call.name, among: self.names).map { "; did you mean (\($0) …)?" } ?? "."
        let list = self.names.joined(separator: ", ")
        let message =
            "cannot use (\(call.name) …) as a \(role): there is no such connector\(nearest) The connectors are \(list)"
        throw ConnectorError(.user, retry: .never, message)
    }
}
