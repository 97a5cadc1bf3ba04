package import Columns
package import ConnectorKit

/// The columns that a ``MessageDecoder`` produces.
package struct DecodeRequest: Sendable {
    /// All columns that are stored in this part of a message.
    package var fields: [Field]

    /// The indexes of the ``fields`` to return, in order.
    package var columns: [Int]

    /// The indexes of the ``fields`` that form the primary key.
    package var primaryKey: [Int] = []

    /// Whether the other fields must be valid too, so that all queries skip the same messages.
    package var checksAllFields = false

    /// The fields in which a value that their type would round, such as a time with nanoseconds, is an error.
    package var exactNames: Set<String> = []

    package init(fields: [Field], columns: [Int]) {
        self.fields = fields
        self.columns = columns
    }
}

/// A decoder of message values.
///
/// Keys are presented to it as the values of another block. Isolation: one thread.
package protocol MessageDecoder: AnyObject {
    /// Decodes a range of at least one and at most `ColumnBatch.rowLimit` messages.
    ///
    /// A message without a value produces no row. The rows must not point into the messages. A decoder of a codec that
    /// carries changes may stop early, so that it returns at most `ColumnBatch.rowLimit` rows. Any other decoder
    /// consumes the whole range, and returns at most one row for each message.
    ///
    /// - Throws: An error that stops the job regardless of its policy for malformed records.
    func decode(_ block: MessageBlock, in range: Range<Int>) throws(QueryError) -> DecodedMessages
}

/// The rows of a range of messages.
package struct DecodedMessages {
    package var changes: ChangeBatch

    /// The index in the block of each row's message, in ascending order.
    package var records: Selection

    /// The messages that cannot be decoded, by their index in the block, in ascending order.
    package var malformed: [MalformedRecord]

    /// The index of the first message that was not decoded, if the decoder stopped early.
    package var end: Int?

    /// The messages whose value stands for a missing value, such as the JSON text `null`.
    package var tombstones: [Int] = []

    package init(_ changes: ChangeBatch, records: Selection, malformed: [MalformedRecord] = []) {
        self.changes = changes
        self.records = records
        self.malformed = malformed
    }
}

/// A record that cannot be decoded.
package struct MalformedRecord: Hashable, Sendable {
    /// The record's index within its block or batch.
    package var index: Int
    package var reason: String

    package init(_ index: Int, _ reason: String) {
        self.index = index
        self.reason = reason
    }
}
