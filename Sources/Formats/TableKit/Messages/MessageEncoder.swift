package import Columns

/// An encoder of message values or keys.
///
/// Isolation: one thread.
package protocol MessageEncoder: AnyObject {
    /// Encodes a non-empty batch, and calls `body` once with one message for each row, ignoring the weights.
    ///
    /// An encoder of a codec that carries changes encodes the weights too, and may produce any number of messages.
    func encode(_ changes: ChangeBatch, _ body: (EncodedMessages) throws(QueryError) -> Void) throws(QueryError)
}

/// Consecutive messages in memory that their encoder owns.
package struct EncodedMessages {
    package var bytes: Bytes
    package var lengths: [Int]

    /// Whether each length includes a final newline, which only sinks of lines write.
    package var areLines = false

    /// A column that is NULL for each row whose message has no value.
    package var absent: Column?

    package init(_ bytes: Bytes, lengths: [Int]) {
        self.bytes = bytes
        self.lengths = lengths
    }
}
