/// The tracking state of a followed (tailed) file, which follows its content across renames and copies.
struct TrackedFile: Sendable {
    enum State: Hashable, Sendable {
        case present
        /// The file was removed, but it is held open and can still be read.
        case unlinked
        /// The content was not found in the last scan, and the search for it continues.
        case missing
        case gone
    }

    /// A version stamp that changes whenever the file may have more data to read.
    struct Version: Hashable, Sendable {
        let stamp: FileStamp
        let readableLength: Int64
        let isFinal: Bool
    }

    /// The name of the file's split in this run.
    var name: String
    var record: FileRecord
    var state: State

    /// The file on disk that currently contains the content.
    ///
    /// It is nil after a restart until the content is found.
    var file: DiskFile?

    /// The offset up to which a plain text file has been fingerprinted.
    ///
    /// Readers do not read beyond it.
    var readableLength: Int64 = 0

    /// The modification time that determines the read order.
    ///
    /// A copy inherits it from its original.
    var contentTime: Int64 = 0

    /// The time of the last change to the state or the content, in milliseconds.
    var changedAt: Int64?

    /// The start position for a stream that has never read this file.
    var startPosition: Int64 = 0

    /// The number of the scan that first found the file.
    var firstScan = 0

    /// Whether the file has been deleted and has received no recent writes.
    var isAbandoned = false

    /// Whether the file was written to after rotation.
    ///
    /// If so, ``FileRecord/isActive`` is cleared once the writes stop.
    var isWrittenAfterRotation = false
    var isLegacy = false

    /// The time since which another file at the log's path has had content.
    var succeededAt: Int64?

    /// Whether the log's writers have moved on to that file, so that this one need not hold back event time.
    var isSuperseded: Bool = false

    /// Whether the content has moved to a backup, and a new file at its old path remains to be reported.
    var isBackup = false

    /// Whether the file was modified without growing, and ``FileRecord/body`` did not cover all of it.
    var mayBeEdited = false

    /// The number of bytes that have been examined for ``FileRecord/body``, which omits an unterminated line.
    var hashedLength: Int64 = 0

    /// The time at which growth last caused a comparison with that digest, and whether the file has grown since.
    var comparedAt: Int64?
    var awaitsComparison: Bool = false

    /// Whether the split is assigned to a reader in this process.
    ///
    /// `drainedVersion` is the last version that the reader has read to the end.
    var hasReader = false
    var drainedVersion: Version?

    var isReadable: Bool { self.state == .present || self.state == .unlinked }

    /// Whether scans search for another file that has the content.
    var isSought: Bool { self.state == .missing || self.state == .unlinked }

    /// Whether the file becomes inactive once its writes stop.
    var isActiveAfterRotation: Bool { self.record.isActive && (self.isWrittenAfterRotation || !self.record.isAtHome) }

    /// Whether the content cannot grow, so that a last line without a newline is complete.
    var isFinal: Bool { self.record.kind.isWhole || self.record.isCopy || self.isAbandoned }

    var version: Version {
        Version(stamp: self.record.stamp, readableLength: self.readableLength, isFinal: self.isFinal)
    }
}

/// The result of comparing a file's content with a fingerprint.
enum ContentMatch {
    case full
    /// The first bytes match, but the content is too short to contain the fingerprint's later range (the anchor).
    case shorter
    case different
    /// The file is temporarily unreadable.
    case unknown
}

extension FileRecord {
    private static let sectorBytes: Int64 = 512

    /// Creates the fingerprint of a file's current content.
    init(_ file: DiskFile, _ sample: ContentSample, path: String, home: String, location: String) {
        self.init(path: path, home: home, location: location, inode: file.id.inode, head: sample.headDigest)
        (self.stamp, self.kind, self.anchor) = (file.stamp, sample.kind, sample.tail)
        self.generation = sample.generation
        if sample.kind != .typed { self.signature = ContentSignature(ofText: sample.head) }
        self.length = sample.tail?.end ?? self.head.end
    }

    /// Compares a file on disk with this record's fingerprint.
    ///
    /// Pass the end of the file's leading run of zeros as `holeEnd` if the same file held the content previously.
    func match(
        _ file: DiskFile,
        on disk: some FileInspector,
        holeEnd: Int64 = 0,
        checksAnchor: Bool = true
    ) -> ContentMatch {
        // Bytes after the footer make a different file, whose rows need not continue those of this one.
        if self.kind == .typed, file.stamp.size > self.stamp.size { return .different }
        guard let head = disk.bytes(of: file, at: self.head.offset, count: self.head.length) else { return .unknown }
        let hasHead = self.head.matches(head)
        guard checksAnchor, let anchor = self.anchor, anchor.end > 0 else { return hasHead ? .full : .different }
        // `fallocate --punch-hole` frees whole sectors at the beginning of a log, and keeps the rest in place.
        let isPunched = holeEnd > self.head.offset && holeEnd.isMultiple(of: Self.sectorBytes) && anchor.length > 0
        guard hasHead || isPunched else { return .different }
        let count = max(anchor.length, 1)
        guard let bytes = disk.bytes(of: file, at: anchor.end - Int64(count), count: count) else { return .unknown }
        guard bytes.count == count else { return hasHead ? .shorter : .different }
        guard anchor.length == 0 || anchor.matches(bytes) else { return .different }
        return self.matchWhole(file, on: disk)
    }

    /// Compares all bytes of a typed file that may have been rewritten.
    private func matchWhole(_ file: DiskFile, on disk: some FileInspector) -> ContentMatch {
        guard self.kind == .typed, self.signature.isKnown, file.stamp != self.stamp || file.id.inode != self.inode
        else { return .full }
        return ContentSignature(ofTyped: file, on: disk).map { $0 == self.signature ? .full : .different } ?? .unknown
    }

    /// Returns whether `file` has the inode that last held the content, and that inode has not been reused since.
    func isSameInode(as file: DiskFile, _ sample: ContentSample) -> Bool {
        file.id.inode == self.inode
            && (sample.generation == self.generation || sample.generation == 0 || self.generation == 0)
    }

    /// Returns whether the given name could result from rotating or compressing this file.
    func isOrigin(of name: RotatedName) -> Bool {
        let current = PathParts(self.location).name
        if name.derives(from: PathParts(self.home).name) || name.derives(from: current) { return true }
        // Compression can also renumber a file, as from app.log.1 to app.log.2.gz.
        let previous = RotatedName(current)
        return name.isCompressed && previous.hasSuffix && previous.origins.contains { name.derives(from: $0.name) }
    }
}
