package import CoreTypes
internal import Units

/// The capabilities of a connector and its spelling in SQL, which planners use instead of its name.
package struct ConnectorTraits: Sendable {
    /// The kind of resource that a connector reads or writes.
    package enum Resource: Sendable {
        /// Files under paths, in any file format.
        case files
        /// The standard input or output of the process.
        case console
        /// Partitioned logs of messages that have keys, timestamps and headers.
        case messages
        /// A collection of FluentAI values with one entry for each key.
        case entries
        /// A sink that discards its rows.
        case nothing
        case other
    }

    /// What a new job reads of the records that an earlier job has read from the same source.
    package enum NewJobInput: Sendable {
        case all

        /// The job starts at the end, or at a position that the other system stores.
        case later

        /// The earlier job has removed its records by acknowledging them.
        case unacknowledged
    }

    package var resource: Resource

    /// The values of SQL's option `connector` that select the connector, in addition to its own name.
    package var sqlNames: [String]

    /// The SQL option that provides the positional argument, such as `table_name`.
    package var argumentOption: String?

    /// The SQL option for which each alias stands.
    package var aliases: [String: String] = [:]

    /// Whether the connector exchanges typed rows as a `TableConnector`, and therefore has no option `format`.
    package var hasTypedRows = false

    /// Whether a source never ends.
    package var isUnbounded = false

    /// Whether a table with a primary key is read and written as upserts and deletions.
    package var hasUpserts = false

    /// Whether `weir verify` can read a source again from its start to the positions of a checkpoint.
    package var isReplayable = false

    package var newJobInput: @Sendable (ConnectorSettings) -> NewJobInput = { _ in .all }

    /// The options and parameters that select the server, which distinguish resources of the same name.
    package var serverSettings: [String] = []

    /// Whether a stream sink has ``SinkCapabilities/writerMarkers``.
    package var hasWriterMarkers: Bool = false

    package init(_ resource: Resource = .other, sqlNames: [String] = [], _ change: (inout Self) -> Void = { _ in }) {
        self.resource = resource
        self.sqlNames = sqlNames
        change(&self)
    }
}

extension ConnectorDeclaration {
    /// Returns the declaration with the given traits.
    package func with(_ traits: ConnectorTraits) -> ConnectorDeclaration {
        var declaration = self
        declaration.traits = traits
        return declaration
    }
}

/// A resolver that exposes its connectors, so that planners can read their declarations.
package protocol ListingResolver: ConnectorResolver {
    var factories: [any ConnectorFactory] { get }
}

extension ConnectorResolver {
    /// The connectors of a ``ListingResolver``, or none for any other resolver.
    package var listed: [any ConnectorFactory] { (self as? any ListingResolver)?.factories ?? [] }
}

extension ConnectorFactory {
    package func declaration(of name: String, as role: ConnectorRole) -> ConnectorDeclaration? {
        self.declarations.first { $0.name == name && $0.roles.contains(role) }
    }
}

/// The settings and restrictions of the run for which a connector is created.
package struct ConnectorContext: Sendable {
    /// The settings from `-D` and the environment, under names such as `postgres.password`.
    package var defaults: [String: String]

    /// Whether the program runs on a node, whose files, sockets and credentials it must not use.
    package var isRestricted = false

    /// The reason why a test run must not change external systems, or nil if the run may do so.
    package var writeRefusal: String?

    /// Returns the numeric addresses of a host that the node's allow-list permits, or nil if there is no restriction.
    ///
    /// It throws if none is permitted. Connect to these addresses, because the name may resolve differently next time.
    package var allowedAddresses: @Sendable (_ host: String, _ port: UInt16) throws(ConnectorError) -> [String]? = {
        _,
        _ in nil
    }

    package init(defaults: [String: String] = [:]) { self.defaults = defaults }
}

/// A format of typed rows, which an adapter converts to and from the records of FluentAI.
package struct TypedFormat: Sendable {
    package let name: String
    package let readOptions: [OptionDeclaration]
    package let writeOptions: [OptionDeclaration]

    package init(_ name: String, readOptions: [OptionDeclaration] = [], writeOptions: [OptionDeclaration] = []) {
        self.name = name
        self.readOptions = readOptions
        self.writeOptions = writeOptions
    }
}

extension OptionDeclaration {
    /// The options that select how typed values become FluentAI values.
    package static let typedValues = [
        OptionDeclaration("decimals", .word(["text", "scaled", "rounded"])),
        OptionDeclaration("times", .word(["millis", "micros", "text"])),
    ]

    /// The options that select how the values that JSON cannot represent become FluentAI values.
    package static let binaryValues = [
        OptionDeclaration("bytes", .word(["string", "hex"])), OptionDeclaration("floats", .word(["number", "text"])),
    ]
}

extension SettingRule {
    /// A positive duration, which ``ConnectorSettings/duration(_:)`` returns.
    package static let duration = SettingRule.meaningful("a duration such as \"10 min\"") { text in
        DurationText.milliseconds(text) ?? 0 > 0 ? nil : "must be a positive number and a unit, such as \"10 min\""
    }
}

extension ConnectorSettings {
    package func duration(_ option: String) -> Duration? {
        self.text(option).flatMap(DurationText.milliseconds).map { .milliseconds($0) }
    }

    /// Returns the call with an option replaced, or removed if the value is nil.
    package func setting(_ option: String, to value: SettingValue?) -> ConnectorSettings {
        var options = self.options
        options[option] = value
        return ConnectorSettings(name: self.name, arguments: self.arguments, options: options)
    }
}
