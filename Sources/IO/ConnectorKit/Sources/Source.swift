/// An input from an external system.
///
/// A source lists its splits once and then creates a reader for each split.
public protocol Source: Sendable {
    /// The name of the source in plans and messages.
    ///
    /// It must not contain secrets.
    var summary: String { get }

    /// Lists the splits of a bounded source, limiting each to `targetBytes` if the framing allows splitting.
    ///
    /// - Throws: An error if no input matches or the input cannot be read. A failed call has no side effects.
    func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split]

    /// Lists the splits like ``enumerateSplits(framing:targetBytes:)``, and reports notices for the user.
    ///
    /// Each notice is passed to `note` as a sentence without a full stop.
    func enumerateSplits(
        framing: Framing,
        targetBytes: Int64,
        noting note: (String) -> Void
    ) throws(ConnectorError) -> [Split]

    /// Checks whether any input exists, without listing all of it.
    ///
    /// - Returns: A message that explains why there is no input, or nil if there is input.
    /// - Throws: An error if input exists but cannot be read.
    func missingInput() throws(ConnectorError) -> String?

    /// Returns a few splits to sample before a job runs, without listing the entire input.
    ///
    /// Each split covers a whole resource, such as a file.
    func sampleSplits() -> [Split]

    /// Opens a split for reading.
    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader

    /// Returns the record metadata that is derived from the split's path, or nil if the split is not part of a file.
    func place(of split: Split) -> SplitPlace?
}

extension Source {
    /// Returns nil by default, because no check is needed if every node sees the same input.
    public func missingInput() throws(ConnectorError) -> String? { nil }

    public func place(of split: Split) -> SplitPlace? { nil }

    /// Returns no splits by default, because not every source can be read twice.
    public func sampleSplits() -> [Split] { [] }

    public func enumerateSplits(
        framing: Framing,
        targetBytes: Int64,
        noting note: (String) -> Void
    ) throws(ConnectorError) -> [Split] {
        try self.enumerateSplits(framing: framing, targetBytes: targetBytes)
    }
}

/// A reader for one split.
///
/// ## Call sequence
/// `poll` is called until it returns `.end` or throws, and then `close` is called exactly once. All calls come from one
/// thread, one at a time, and must not block on anything except a local disk.
public protocol SourceReader: AnyObject {
    /// Replaces the block's contents with the next bytes of the split.
    ///
    /// - Throws: An error if reading fails. Earlier blocks remain valid, and the split can be read again from its
    ///   start.
    func poll(into block: SourceBlock) throws(ConnectorError) -> SourcePoll

    func close()
}

public enum SourcePoll: Hashable, Sendable {
    /// The block holds at least one byte.
    case block
    /// The end of the split was reached, and the block is empty.
    case end
}

/// A reader that returns no records, for a split in which no record starts.
package final class EmptyReader: SourceReader {
    private var uncounted: Int64

    /// Creates a reader that reports `bytes`, the size of the split, as consumed.
    package init(bytes: Int64) {
        self.uncounted = bytes
    }

    package func poll(into block: SourceBlock) throws(ConnectorError) -> SourcePoll {
        block.count = 0
        block.consumedBytes = self.uncounted
        self.uncounted = 0
        return .end
    }

    package func close() {}
}
