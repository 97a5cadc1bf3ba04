/// The content of one followed file, in whichever file it is now.
struct TrackedFile: Sendable {
    enum State: Hashable, Sendable {
        case present
        /// The file was removed, but it is held open and can still be read.
        case unlinked
        /// The content was not found in the last scan, and the search for it continues.
        case missing
        case gone
    }

    /// A value that changes whenever there may be more to read.
    struct Version: Hashable, Sendable {
        let stamp: FileStamp
        let readableLength: Int64
        let isFinal: Bool
    }

    /// The name of the split in this run.
    var name: String
    var record: FileRecord
    var state: State

    /// The file that has the content.
    ///
    /// It is nil after a restart until the content is found.
    var file: DiskFile?

    /// The length up to which a plain file was fingerprinted.
    ///
    /// Readers do not read beyond it.
    var readableLength: Int64 = 0

    /// The modification time by which reading is ordered, which a copy inherits from its original.
    var contentTime: Int64 = 0

    /// The time of the last change to the state or the content, in milliseconds.
    var changedAt: Int64?

    /// The position at which a stream that has never read the file starts.
    var startPosition: Int64 = 0

    /// The number of the scan that first found the file.
    var firstScan = 0

    /// Whether the file was removed and has not been written for a while.
    var isAbandoned = false

    /// Whether ``FileRecord/isActive`` is cleared after a while without writes.
    var isWrittenAfterRotation = false
    var isLegacy = false

    /// Whether a reader in this process has the split, and which version it has read to the end.
    var hasReader = false
    var drainedVersion: Version?

    var isReadable: Bool { self.state == .present || self.state == .unlinked }

    /// Whether the content can't grow, so that a last line without a newline is complete.
    var isFinal: Bool { self.record.kind == .compressed || self.record.isCopy || self.isAbandoned }

    var version: Version {
        Version(stamp: self.record.stamp, readableLength: self.readableLength, isFinal: self.isFinal)
    }
}

/// The result of comparing the content of a file with a fingerprint.
enum ContentMatch {
    case full
    /// The head matches, but the content ends before the anchor does.
    case shorter
    case different
    /// The file can't be read at the moment.
    case unknown
}

extension FileRecord {
    private static let sectorBytes: Int64 = 512

    /// Compares a file with the fingerprint.
    ///
    /// `holeEnd` is the end of the file's leading hole, if the file is the one that had the content before.
    func match(
        _ file: DiskFile,
        on disk: some FileInspector,
        holeEnd: Int64 = 0,
        checksAnchor: Bool = true
    ) -> ContentMatch {
        guard let head = disk.bytes(of: file, at: self.head.offset, count: self.head.length) else { return .unknown }
        let hasHead = self.head.matches(head)
        guard checksAnchor, let anchor = self.anchor, anchor.end > 0 else { return hasHead ? .full : .different }
        // `fallocate --punch-hole` frees whole sectors at the beginning of a log, and keeps the rest in place.
        let isPunched = holeEnd > self.head.offset && holeEnd.isMultiple(of: Self.sectorBytes) && anchor.length > 0
        guard hasHead || isPunched else { return .different }
        let count = max(anchor.length, 1)
        guard let bytes = disk.bytes(of: file, at: anchor.end - Int64(count), count: count) else { return .unknown }
        guard bytes.count == count else { return hasHead ? .shorter : .different }
        return anchor.length == 0 || anchor.matches(bytes) ? .full : .different
    }

    /// Whether a file has the inode that last held the content, and that inode has not been reused since.
    func isSameInode(as file: DiskFile, _ sample: ContentSample) -> Bool {
        file.id.inode == self.inode
            && (sample.generation == self.generation || sample.generation == 0 || self.generation == 0)
    }

    /// Returns whether rotation or compression of this file could have produced a name.
    func isOrigin(of name: RotatedName) -> Bool {
        let current = PathParts(self.location).name
        if name.derives(from: PathParts(self.home).name) || name.derives(from: current) { return true }
        // A compression can also renumber, as from app.log.1 to app.log.2.gz.
        let previous = RotatedName(current)
        return name.isCompressed && previous.hasSuffix && previous.origins.contains { name.derives(from: $0.name) }
    }
}
