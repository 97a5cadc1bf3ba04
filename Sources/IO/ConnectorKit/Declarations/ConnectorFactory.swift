public import CoreTypes

/// A connector's entry in the catalogue, which declares its constructor names and creates its sources and sinks.
public protocol ConnectorFactory: Sendable {
    /// The FluentAI constructors that the connector provides, such as `distributed-files`, with their parameters.
    var declarations: [ConnectorDeclaration] { get }

    /// Creates the source for a call.
    ///
    /// - Returns: Nil if `call.name` is not a source of this connector.
    /// - Throws: An error if a setting is missing, unknown or invalid. The message names it and lists the valid ones.
    func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> (any Source)?

    /// Creates the batch sink for a call.
    ///
    /// - Returns: Nil if `call.name` is not a sink of this connector.
    /// - Throws: The same errors as ``makeSource(_:)``.
    func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> (any Sink)?

    /// Creates the stream sink for a call.
    ///
    /// - Returns: Nil if `call.name` is not a sink of this connector or does not support streams.
    /// - Throws: The same errors as ``makeSource(_:)``.
    func makeStreamSink(_ call: ConnectorSettings) throws(ConnectorError) -> (any StreamSink)?
}

extension ConnectorFactory {
    /// The sorted names of the FluentAI constructors that the connector provides.
    public var names: [String] { Set(self.declarations.map(\.name)).sorted() }

    /// Validates a call against the declarations.
    ///
    /// Call this first in `makeSource` and similar methods.
    ///
    /// - Returns: Whether the call's name is declared for any of these roles.
    /// - Throws: An error if a setting is missing, unknown or invalid.
    public func accepts(_ call: ConnectorSettings, as roles: ConnectorRole...) throws(ConnectorError) -> Bool {
        let declaration = self.declarations.first { declaration in
            declaration.name == call.name && declaration.roles.contains { roles.contains($0) }
        }
        guard let declaration else { return false }
        if let problem = declaration.problems(with: KnownSettings(call)).first {
            throw call.error(problem.explanation)
        }
        return true
    }

    public func makeStreamSink(_ call: ConnectorSettings) throws(ConnectorError) -> (any StreamSink)? {
        try self.makeSink(call) as? any StreamSink
    }
}

/// The name, arguments and options of a source or sink call in a program.
public struct ConnectorSettings: Hashable, Sendable {
    public let name: String
    public let arguments: [SettingValue]
    public let options: [String: SettingValue]

    /// Whether the source is that of a lookup table.
    package var isLookup: Bool = false

    public init(name: String, arguments: [SettingValue], options: [String: SettingValue]) {
        self.name = name
        self.arguments = arguments
        self.options = options
    }
}

/// The parts of a source or sink call that are known statically, before the call is evaluated.
public struct KnownSettings: Sendable {
    public let name: String

    /// The arguments, with nil for each one that is not known yet.
    public let arguments: [SettingValue?]

    /// The options that appear in the call, with nil for each value that is not known yet.
    public let options: [String: SettingValue?]

    public init(name: String, arguments: [SettingValue?], options: [String: SettingValue?]) {
        self.name = name
        self.arguments = arguments
        self.options = options
    }

    public init(_ call: ConnectorSettings) {
        self.init(name: call.name, arguments: call.arguments, options: call.options.mapValues { $0 })
    }
}

/// An evaluated argument or option of a connector.
public indirect enum SettingValue: Hashable, Sendable {
    case `nil`
    case boolean(Bool)
    case integer(Int64)
    case float(Double)
    /// A string, symbol or keyword.
    ///
    /// The three are interchangeable as option values.
    case string(String)
    case list([SettingValue])
    case map([String: SettingValue])
    /// A nested call, such as the format `(csv :header true)`.
    case call(String)
    /// A value of a type that connectors do not accept.
    ///
    /// The string describes it for error messages, such as `a function`.
    case other(String)
}

/// The interface through which lower layers look up a call's connector in the catalogue.
public protocol ConnectorResolver: Sendable {
    func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> any Source
    func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> any Sink
    func makeStreamSink(_ call: ConnectorSettings) throws(ConnectorError) -> any StreamSink
}
