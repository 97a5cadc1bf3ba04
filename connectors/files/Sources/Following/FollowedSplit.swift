internal import ConnectorKit

/// The read progress of one followed file, from which its checkpoint state and warnings are derived.
struct FollowedSplit {
    /// A record boundary from which a later run can resume reading.
    struct Progress {
        /// The offset of the last delivered record plus one.
        var position: Int64
        var cursor: ReadCursor

        /// The digest of the bytes just before the read position.
        var anchor: ByteDigest?
    }

    let name: String
    var progress: Progress { didSet { self.checkpointName = nil } }
    var isPaused = false

    /// The number of the last scan at the time that the file was first seen or last delivered a record.
    var activeScan = 0

    /// The file's state as of the last scan, or nil before the first scan.
    private(set) var file: TrackedFile?

    /// The last version of the file that was read to the end.
    private var drainedVersion: TrackedFile.Version?

    /// The file's size and modification time at the point when all of its records had been delivered.
    ///
    /// It is nil if an incomplete last line remains.
    private var completeStamp: FileStamp?

    /// Whether the file no longer exists and any resulting data loss has been reported.
    private(set) var isRetired: Bool

    /// Whether the file has a version that has not been read, which is stored because every tick asks for it.
    private(set) var hasMoreToRead = false
    private(set) var isSuperseded: Bool = false
    private var isReadable = false

    /// The cached split name that encodes the current progress for a checkpoint.
    ///
    /// Caching helps because most files do not change between checkpoints.
    private var checkpointName: String?

    init(_ split: StreamSplit) {
        let bookmark = FileBookmark(split)
        self.name = split.name
        self.progress = Progress(
            position: split.position,
            cursor: bookmark?.cursor ?? ReadCursor(position: split.position)
        )
        self.isRetired = bookmark?.isRetired ?? true
        if let bookmark, bookmark.isDrained { self.completeStamp = bookmark.record.stamp }
        if let anchor = bookmark?.record.anchor, anchor.length > 0, anchor.end == self.progress.cursor.offset {
            self.progress.anchor = anchor
        }
    }

    /// Whether the file is unchanged since an earlier run read all of it, so that it need not be opened.
    var isComplete: Bool {
        guard let file = self.file else { return false }
        if file.record.kind == .plain { return self.progress.cursor.offset >= file.readableLength }
        return self.completeStamp == file.record.stamp
    }

    var isCaughtUp: Bool { self.isRetired || self.isReadable && !self.hasMoreToRead }

    private mutating func noteVersions() {
        guard let file = self.file else { return }
        self.isReadable = file.isReadable
        self.isSuperseded = file.isSuperseded
        self.hasMoreToRead = file.isReadable && !file.record.isSkipped && self.drainedVersion != file.version
    }

    /// Applies the result of a scan.
    mutating func update(_ file: TrackedFile) {
        if file.record != self.file?.record || file.state != self.file?.state
            || file.awaitsComparison != self.file?.awaitsComparison
        {
            self.checkpointName = nil
        }
        if file.isReadable { self.isRetired = false }
        self.file = file
        self.noteVersions()
    }

    /// Records that the given version of the file was read to the end.
    ///
    /// Returns the loss if that version is missing bytes that the file previously contained.
    mutating func drain(_ file: TrackedFile, hasRest: Bool) -> String? {
        self.drainedVersion = file.version
        self.noteVersions()
        self.completeStamp = hasRest ? nil : file.record.stamp
        self.checkpointName = nil
        guard file.isFinal, !hasRest, let warning = self.unreadBytesWarning(file.record) else { return nil }
        self.progress.cursor = ReadCursor(offset: file.record.length)
        return warning + ", and its copy '\(file.record.location)' does not contain them"
    }

    /// The records that are known to be lost because the file no longer exists, unless the split has been retired.
    var knownLoss: String? {
        guard let file = self.file, file.state == .gone, !self.isRetired, !file.record.isSkipped else { return nil }
        let record = file.record
        guard record.kind == .typed else {
            return self.unreadBytesWarning(record).map { $0 + ", and no copy was found" }
        }
        guard self.completeStamp != record.stamp else { return nil }
        return "'\(record.location)' was removed or replaced, so any rows after row \(self.progress.position) are lost"
    }

    /// Retires the split if its file no longer exists.
    ///
    /// Returns a warning unless all of the file's content is known to have been read.
    mutating func retireIfGone() -> String? {
        guard let file = self.file, file.state == .gone, !self.isRetired else { return nil }
        let (loss, record) = (self.knownLoss, file.record)
        (self.isRetired, self.checkpointName) = (true, nil)
        guard loss == nil, !record.isSkipped, record.kind != .typed else { return loss }
        guard record.isActive || record.kind != .plain && self.completeStamp != record.stamp else { return nil }
        return "'\(record.location)' was removed or truncated, and no copy was found; any content after byte "
            + "\(max(self.progress.cursor.offset, self.progress.position)) is lost"
    }

    private func unreadBytesWarning(_ record: FileRecord) -> String? {
        guard record.kind != .typed else { return nil }
        let cursor = self.progress.cursor
        // If a record still has to be skipped, its end offset is unknown.
        guard cursor.skip != .record || self.progress.position < record.length else { return nil }
        let count = record.length - max(cursor.offset, record.head.offset)
        guard count > 0 else { return nil }
        return
            "\(count) bytes of '\(record.path)' starting at byte \(record.length - count) are lost: the file was "
            + "removed or truncated before they were read"
    }

    /// Returns the split name to store in a checkpoint, which encodes the current progress.
    mutating func currentName() -> String {
        let name = self.checkpointName ?? self.name(at: self.progress, isCurrent: true)
        self.checkpointName = name
        return name
    }

    /// Returns the split name to store in a checkpoint for the given progress, which may be earlier than the current
    /// progress.
    func name(at progress: Progress, isCurrent: Bool) -> String {
        guard let file = self.file, !file.isLegacy || file.file != nil || self.isRetired else { return self.name }
        var bookmark = FileBookmark(record: file.record, position: progress.position, cursor: progress.cursor)
        // A copy may end before the cursor, and the bytes before the cursor may have been replaced by zeros.
        if let anchor = progress.anchor, anchor.length > 0, anchor.end > file.record.head.offset,
            file.record.kind != .plain || anchor.end <= file.readableLength || file.file == nil
        {
            bookmark.record.anchor = anchor
        }
        // A line that has not been read may be repaired, as after an error.
        if file.record.body?.end ?? 0 > progress.cursor.offset { bookmark.record.body = nil }
        // Another time makes the next run carry out the postponed comparison.
        if file.awaitsComparison {
            bookmark.record.stamp = FileStamp(size: file.record.stamp.size, modified: file.record.stamp.modified &- 1)
        }
        bookmark.isDrained = isCurrent && self.completeStamp == file.record.stamp
        bookmark.isRetired = isCurrent && self.isRetired
        return bookmark.name
    }
}

extension ConnectorError {
    /// Returns the error for records that are lost or repeated, which only the user can accept.
    static func unaccepted(_ damage: String) -> ConnectorError {
        let advice: String = "restore the file, or set :allow-partial true (allow_partial in SQL) to accept that"
        return ConnectorError(.user, retry: .never, "\(damage); \(advice)")
    }
}
