public import CoreTypes

/// A unit of input that one reader processes, such as a byte range of a file.
public struct Split: Hashable, Sendable {
    public let id: SplitID

    /// The name of the underlying resource, such as a file path, as shown in messages.
    public let resource: String

    /// The inclusive start position.
    public let start: Int64

    /// The exclusive end position, or nil if it is unknown until the split has been read.
    public let end: Int64?

    /// The size on disk in bytes, which is used for load balancing and progress reporting.
    public let weightBytes: Int64

    /// The size and entity tag with which a remote object was listed, or nil for any other resource.
    package private(set) var version: String?

    /// The position before which a resumed stream discards the records of a split that is read from its start.
    package var resumedPosition: Int64 = 0

    public init(id: SplitID, resource: String, start: Int64, end: Int64?, weightBytes: Int64) {
        self.id = id
        self.resource = resource
        self.start = start
        self.end = end
        self.weightBytes = weightBytes
    }

    /// Returns the same range under another number, and optionally in a resource with another name.
    package func renumbered(_ index: Int, resource: String? = nil) -> Split {
        let id = SplitID(rawValue: index)
        var split = Split(
            id: id,
            resource: resource ?? self.resource,
            start: self.start,
            end: self.end,
            weightBytes: self.weightBytes
        )
        (split.version, split.resumedPosition) = (self.version, self.resumedPosition)
        return split
    }

    package func with(version: String?) -> Split {
        var split = self
        split.version = version
        return split
    }
}

/// The rule by which a source divides its data into blocks.
public enum Framing: Hashable, Sendable {
    /// Blocks contain whole lines, so each block ends after a `\n` or at the end of the resource.
    ///
    /// A line belongs to the split in which it starts, so every line is delivered exactly once regardless of the split
    /// boundaries.
    case lines(lengthLimit: Int)
    /// Blocks may end anywhere, and each split covers a whole resource.
    case stream
    /// Each block is a whole resource of at most `lengthLimit` bytes.
    case whole(lengthLimit: Int)
}
