/// A stream reader whose splits are files that grow.
package protocol FileStreamReader: StreamReader {
    /// Returns the name under which a checkpoint stores a split, which includes the file's current fingerprint.
    ///
    /// The next run gets that name through ``StreamSource/recall(_:)``. The position may be in the middle of the last block.
    func checkpointName(of split: Int, at position: Int64) -> String

    func place(of split: Int) -> SplitPlace

    /// Whether the file no longer exists, so that the split must not hold event time back.
    func isRetired(_ split: Int) -> Bool
}

/// A source that can have something to report while the stream runs, such as input that was lost.
package protocol WarningSource: StreamSource {
    /// Sets the function that logs warnings. It is called from any thread.
    func logWarnings(to log: @escaping @Sendable (String) -> Void)
}
