package import ConnectorKit
package import FluentSyntax

/// The reason why a stage cannot continue.
package enum EngineError: Error, Sendable {
    /// A lambda failed on a record or key, and the job's error policy is `fail`.
    case evaluation(EvaluationError, RecordPlace)
    /// A record is not in the job's input format, and the error policy is `fail`.
    case undecodable(reason: String, RecordPlace)
    /// The rest of a file cannot be read at all.
    ///
    /// This is fatal under every policy.
    case unreadable(resource: String, reason: String)
    case connector(ConnectorError)
    case spill(SpillError)
    /// A shuffled batch or a spilled run contains invalid bytes, which indicates a bug or faulty memory.
    case corrupt(String)
    /// A stream that was assumed to be ordered by time has an out-of-order record.
    ///
    /// The stream must restart without that assumption.
    case disordered(TimedPlace)
    /// A lambda was interrupted because its job was cancelled.
    case cancelled
}

/// The location of a record, in enough detail for a user to find it.
package struct RecordPlace: Hashable, Sendable {
    /// The file name or, for an error in a reduce function, a description of the key.
    package let resource: String

    /// The offset of the record's first byte.
    ///
    /// For a compressed file, it is an offset in the decompressed data. It is -1 if the record was computed.
    package let offset: Int64

    package init(resource: String, offset: Int64) {
        self.resource = resource
        self.offset = offset
    }
}

/// The location and event time of a record, for error messages.
package struct TimedPlace: Hashable, Sendable {
    package let place: RecordPlace
    package let time: Int64

    package init(place: RecordPlace, time: Int64) {
        self.place = place
        self.time = time
    }
}

/// A record that was skipped under the `skip` or `dead-letter` error policy.
package struct RejectedRecord: Sendable {
    package let place: RecordPlace
    package let bytes: [UInt8]
    /// The key of the record's message, if it has one.
    package let key: [UInt8]?
    /// The reason for the rejection.
    ///
    /// If a lambda failed, `range` is its position in the program.
    package let reason: String
    package let range: SourceRange?

    package init(place: RecordPlace, bytes: [UInt8], key: [UInt8]? = nil, reason: String, range: SourceRange?) {
        self.place = place
        self.bytes = bytes
        self.key = key
        self.reason = reason
        self.range = range
    }
}
