internal import ConnectorKit

/// The read-only view of the file system on which ``FileTracker`` bases its decisions.
protocol FileInspector {
    /// Returns the regular file at a path, following symbolic links.
    func file(at path: String) -> DiskFile?

    /// Returns a file that this process has open, with its current path.
    func heldFile(_ id: FileID) -> (file: DiskFile, isUnlinked: Bool)?

    /// Returns the target if `path` is a symbolic link, or otherwise `path` itself.
    func target(of path: String) -> String

    /// Returns the sorted entry names in a directory.
    ///
    /// The directory has the same form as in ``PathParts``.
    func names(in directory: String) -> [String]

    func isDirectory(_ path: String) -> Bool

    func inspect(_ file: DiskFile) -> Inspection

    /// Returns up to `count` bytes of content starting at `offset`, or nil if the file cannot be read.
    func bytes(of file: DiskFile, at offset: Int64, count: Int) -> [UInt8]?

    /// Reads a file to its end and returns the length of its content.
    func length(of file: DiskFile) -> Int64?
}

/// The device and inode numbers that identify a file within one run.
struct FileID: Hashable, Sendable {
    let device: UInt64
    let inode: UInt64
}

/// The size and modification time of a file, which change whenever it is written.
struct FileStamp: Hashable, Sendable {
    let size: Int64

    /// The modification time in nanoseconds since 1970.
    let modified: Int64
}

/// A regular file found by a directory scan.
struct DiskFile: Hashable, Sendable {
    var path: String
    let id: FileID
    let stamp: FileStamp
}

/// The storage format of a file's content: plain text, text in another encoding, compressed data, or typed rows.
///
/// Checkpoints store the raw values.
enum ContentKind: UInt64, Sendable {
    case plain
    case encoded
    case compressed
    /// A complete Parquet file, whose fingerprint covers its raw bytes and whose positions are row numbers.
    case typed

    /// Whether a file cannot grow, so that it is either read whole or skipped.
    var isWhole: Bool { self == .compressed || self == .typed }
}

/// The parts of a file's content from which its fingerprint is computed.
struct ContentSample {
    let kind: ContentKind

    /// The offset of the content after any leading run of zeros.
    ///
    /// `head` holds the first bytes at that offset.
    let start: Int64
    let head: [UInt8]

    /// The digest of the last bytes, excluding trailing zeros.
    ///
    /// It is nil for a compressed or converted file, because computing it would require a full read.
    let tail: ByteDigest?

    /// The inode generation number, or 0 if it is unknown.
    var generation: UInt64 = 0

    var headDigest: ByteDigest { ByteDigest(of: self.head, at: self.start) }
}

enum Inspection {
    case content(ContentSample)
    /// The file is empty or contains only zero bytes.
    case empty
    /// The file is compressed and is truncated near its start, so it is probably still being written.
    case incomplete(ConnectorError)
    /// The file is a Parquet file that has no footer yet.
    case unfinished
    case failed(ConnectorError)
    /// The file was renamed or removed after it was listed.
    case moved
}
