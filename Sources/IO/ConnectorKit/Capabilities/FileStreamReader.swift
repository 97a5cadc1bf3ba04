/// A stream reader whose splits are growing files.
package protocol FileStreamReader: CapableReader {
    /// Returns the name that identifies a split in a checkpoint.
    ///
    /// The name includes the file's current fingerprint, and the next run receives it through
    /// ``StreamSource/recall(_:)``. The position may be in the middle of the last block.
    func checkpointName(of split: Int, at position: Int64) -> String

    func place(of split: Int) -> SplitPlace

    /// Returns whether the file is gone or has a successor, in which case the split must not hold back event time.
    func isRetired(_ split: Int) -> Bool

    /// Whether the source has no file yet or an empty one, which becomes a split only when it is written.
    var expectsSplit: Bool { get }

    /// Removes retired splits, given in ascending order, between two blocks; the later splits move up.
    func remove(_ splits: [Int])

    /// Reads only the unterminated last lines from now on, and returns whether any of them are left.
    func finishLines() throws(ConnectorError) -> Bool
}

extension FileStreamReader {
    package func finishLines() -> Bool { false }
}

/// A function that opens a followed file of a typed format, whose positions are row numbers.
package typealias FileDecoder = @Sendable (any RandomAccessFile, FileDecoding) throws(ConnectorError) -> any DecodedFile

/// The arguments of a ``FileDecoder``.
package struct FileDecoding {
    /// The option in which SQL describes the columns that it reads.
    package static let columnsOption = "sql:columns"

    package let place: SplitPlace

    /// The options that determine the messages, as text because they may be sent to the node that has the file.
    package let options: [String: String]
    package let firstRow: Int64

    /// The receiver of a warning and of the name of its column, which may be called many times from any thread.
    package let warn: @Sendable (_ text: String, _ column: String) -> Void

    package init(
        place: SplitPlace,
        options: [String: String],
        firstRow: Int64,
        warn: @escaping @Sendable (String, String) -> Void
    ) {
        (self.place, self.options, self.firstRow, self.warn) = (place, options, firstRow, warn)
    }
}

/// The rows of a followed file, which are decoded one batch at a time.
///
/// The position of a message is the zero-based number of its last row. Isolation: one thread at a time.
package protocol DecodedFile: AnyObject {
    /// Whether the current batch has messages that have not been delivered.
    var hasMessages: Bool { get }

    /// Whether all rows have been delivered.
    var isAtEnd: Bool { get }

    /// Decodes the next batch, which may block and invalidates the delivered messages.
    func decode() throws(ConnectorError)

    /// Appends the messages of the current batch until the block is full.
    func deliver(into block: MessageBlock, split: Int)
}
