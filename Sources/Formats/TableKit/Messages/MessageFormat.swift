package import Columns
package import ConnectorKit

/// An encoding of rows as the values or keys of messages.
///
/// Tombstones, upserts, Debezium's envelope, keys and metadata are implemented once, around any format.
package protocol MessageFormat: Sendable {
    /// The accepted values of the option `format`, of which the first is the canonical name.
    var names: [String] { get }

    /// The options for reading and writing, with hyphens in their names.
    var options: [OptionDeclaration] { get }

    /// The option that selects this format instead of a later one with the same name, such as `registry`.
    var selectingOption: String? { get }

    /// Checks the options, without contacting another system.
    func makeCodec(_ context: MessageContext) throws(QueryError) -> any MessageCodec
}

extension MessageFormat {
    package var selectingOption: String? { nil }
}

extension [any MessageFormat] {
    /// The options of all formats, each also with the prefix `key-`.
    package var declaredOptions: [OptionDeclaration] {
        var names: Set<String> = []
        return self.flatMap(\.options).filter { names.insert($0.name).inserted }.flatMap {
            [OptionDeclaration($0.name, $0.rule), OptionDeclaration("key-\($0.name)", $0.rule)]
        }
    }
}

/// The part of a table's messages that a codec reads or writes.
package struct MessageContext: Sendable {
    package enum Part: String, Sendable {
        case key
        case value
    }

    /// The name by which the format was selected, without the prefix `debezium-`.
    package var formatName: String
    package var part = Part.value

    /// The connector's name and arguments, with the options of the format.
    ///
    /// For keys, an option such as `key-schema` appears as `schema`.
    package var settings: ConnectorSettings

    /// The name of the input or output in messages.
    package var summary: String

    /// The JSON format, for formats that only add a frame to it.
    package var json: (any MessageFormat)?
    package var warn: @Sendable (String) -> Void = { _ in }

    package init(formatName: String, settings: ConnectorSettings, summary: String) {
        self.formatName = formatName
        self.settings = settings
        self.summary = summary
    }
}

/// A format with its options, which all subtasks of a process share for one table.
package protocol MessageCodec: Sendable {
    /// Whether the messages themselves describe inserts and deletions, so that no envelope or key is applied.
    var carriesChanges: Bool { get }

    /// The bytes that stand for a value that an update has not changed, if the changes may contain them.
    var unchangedMarker: [UInt8]? { get }

    /// Whether ``delay(before:wake:)`` must be called before a block is decoded.
    var mayWait: Bool { get }

    /// Returns the columns of a table that declares none, or nil if they must be declared.
    ///
    /// It may block on another system, with its own timeout. `sample` reads some of the existing messages.
    func fields(sample: () throws(QueryError) -> [[UInt8]]) throws(QueryError) -> [Field]?

    /// Starts to fetch whatever is needed to decode the values of a block, without blocking.
    ///
    /// - Returns: Nil if every decoder of this codec can now decode the block. Otherwise, the result is the reason
    ///   for `weir why`, which is empty for an ordinary short wait. The call is repeated after `wake` and at intervals.
    /// - Throws: An error that stops the job regardless of its policy for malformed records.
    func delay(before block: MessageBlock, wake: @escaping @Sendable () -> Void) throws(QueryError) -> String?

    func makeDecoder(_ request: DecodeRequest) throws(QueryError) -> any MessageDecoder

    /// Checks that the columns can be written, without contacting another system.
    func checkWritable(_ fields: [Field]) throws(QueryError)

    /// Creates the encoder of one subtask when the job starts.
    ///
    /// It may block on another system, with its own timeout.
    func makeEncoder(_ fields: [Field], primaryKey: [Int]) throws(QueryError) -> any MessageEncoder
}

extension MessageCodec {
    package var carriesChanges: Bool { false }
    package var unchangedMarker: [UInt8]? { nil }
    package var mayWait: Bool { false }
    package func fields(sample: () throws(QueryError) -> [[UInt8]]) throws(QueryError) -> [Field]? { nil }
    package func checkWritable(_ fields: [Field]) throws(QueryError) {}

    package func delay(
        before block: MessageBlock,
        wake: @escaping @Sendable () -> Void
    ) throws(QueryError) -> String? { nil }
}
