package import FluentSyntax

/// The format in which records are decoded from bytes and encoded to bytes.
package enum RecordFormat: Hashable, Sendable {
    /// Each record is a line.
    ///
    /// A pair is written as `key TAB value`.
    case text
    /// Each record is a JSON value on its own line.
    case json
    case csv(CSVDialect)
    /// Each record is the raw content of a whole resource.
    ///
    /// Values are written unchanged.
    case bytes
    /// Keys and values in the encoding of the transactional store.
    ///
    /// Only sinks use this format.
    case stored
    /// JSON lines that the sink converts to typed rows, and whose strings may therefore hold any bytes.
    ///
    /// Only sinks use this format.
    case typed

    /// The name of the format in programs.
    package var name: String {
        switch self {
        case .text: "text"
        case .json, .typed: "json"
        case .csv: "csv"
        case .bytes: "bytes"
        case .stored: "values"
        }
    }

    package static let names = ["text", "json", "csv", "bytes"]
}

/// The policy for a record that cannot be decoded, or on which a function fails.
package enum ErrorPolicy: Hashable, Sendable {
    /// Fails the job with a message that includes the location.
    case fail
    /// Skips the record, counts it and continues.
    case skip
    /// Writes the record, with its location and error, to a separate sink.
    case deadLetter(ConnectorCall)
}
