internal import ConnectorKit

/// The read-only view of the file system on which ``FileTracker`` bases its decisions.
protocol FileInspector {
    /// Returns the regular file at a path, following symbolic links.
    func file(at path: String) -> DiskFile?

    /// Returns a file that is held open, with the path that it has now.
    func heldFile(_ id: FileID) -> (file: DiskFile, isUnlinked: Bool)?

    /// Returns the target of a symbolic link, and any other path unchanged.
    func target(of path: String) -> String

    /// Returns the sorted names in a directory, which is given as in ``PathParts``.
    func names(in directory: String) -> [String]

    func isDirectory(_ path: String) -> Bool

    func inspect(_ file: DiskFile) -> Inspection

    /// Returns a range of the content, which is shorter if the content ends before it, or nil if the file can't be read.
    func bytes(of file: DiskFile, at offset: Int64, count: Int) -> [UInt8]?

    /// Reads a file to its end and returns the length of its content.
    func length(of file: DiskFile) -> Int64?
}

/// Identifies a file within one run.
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

/// A regular file as a directory scan found it.
struct DiskFile: Hashable, Sendable {
    var path: String
    let id: FileID
    let stamp: FileStamp
}

/// How the bytes of a file relate to its content.
///
/// Checkpoints store the raw values.
enum ContentKind: UInt64, Sendable {
    case plain
    case encoded
    case compressed
}

/// The parts of a file's content from which its fingerprint is computed.
struct ContentSample {
    let kind: ContentKind

    /// The offset of the content after any leading hole, and the first bytes there.
    let start: Int64
    let head: [UInt8]

    /// The digest of the last bytes before any trailing zeros.
    ///
    /// It is nil unless the file is plain, because computing it would require a full read.
    let tail: ByteDigest?

    /// The generation of the inode, or 0 if it is unknown.
    var generation: UInt64 = 0

    var headDigest: ByteDigest { ByteDigest(of: self.head, at: self.start) }
}

enum Inspection {
    case content(ContentSample)
    /// The file has no bytes other than zeros.
    case empty
    /// The file is compressed and ends within its head, so it is probably still being written.
    case incomplete(ConnectorError)
    case failed(ConnectorError)
    /// The file was renamed or removed after it was listed.
    case moved
}
