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
}
