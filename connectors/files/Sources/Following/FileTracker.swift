internal import ConnectorKit

/// A state machine that detects new files and tracks where the content of each known file has moved.
///
/// The tracker performs no I/O itself: it accesses the file system only through a ``FileInspector``, and receives
/// the time as input. A scan has three phases.
///
/// 1. Each known file is looked up by device and inode, and its fingerprint is verified if it has changed.
/// 2. If a file no longer holds its content, all untracked files nearby are searched, regardless of their names.
/// 3. The remaining untracked files become splits, unless they are copies of known files.
///
/// The fingerprint covers the end of the file as of the last scan, so the decisions do not depend on the progress
/// of a reader, which may be in another process.
struct FileTracker: Sendable {
    enum Input {
        /// Splits restored from a checkpoint or received from another process.
        ///
        /// `isRead` is true if they are assigned to a reader in this process.
        case recall([StreamSplit], isRead: Bool)
        /// A reader has read the given version of a file to the end.
        case drained(name: String, TrackedFile.Version, anchor: ByteDigest?)
        case scan(Scan)
    }

    struct Scan {
        /// The files that match the source's patterns.
        let matched: [DiskFile]

        /// The monotonic time in milliseconds.
        ///
        /// `wallTime` is in nanoseconds since 1970.
        let now: Int64
        let wallTime: Int64

        /// Whether this process creates splits for new files.
        ///
        /// Worker processes only track the splits that are assigned to them.
        let createsSplits: Bool
        var checksEdits = false

        /// The paths that have changed since the last scan, if `matched` omits the other dormant files.
        var changedPaths: Set<String>?

        /// The matched files whose next change will be in `changedPaths`.
        var watched: Set<DiskFile> = []
    }

    enum Effect {
        /// Keeps these files open and closes all others.
        case hold([DiskFile])
        case warn(String)
        /// Reports records that are lost or may be repeated, which is an error unless the source accepts it.
        case damage(String)
        /// Reports a path that has new content, although its old content was not rotated.
        case replaced(String)
        /// Reports a path whose existing content may have changed.
        case edited(String)
        case fail(ConnectorError)
    }

    struct Configuration {
        /// The user-facing description of the source.
        var summary: String
        var startsAtEnd = false

        /// Whether a new file at a known path is a rotation, or nil to infer this from the name of the old file.
        ///
        /// Unless it is true, a file that corrects one that was read is an error.
        var rotates: Bool?

        /// The maximum number of files to keep open.
        ///
        /// The most recently written files have priority.
        var heldLimit = FileTracker.heldLimit
    }

    /// A file that has been seen but is not tracked, and the state of its inspection.
    struct UntrackedFile {
        var file: DiskFile

        /// The time at which the file was first seen with its current size and modification time.
        var since: Int64

        /// The index of the tracked file of which this file is a rotated copy.
        var original: Int?

        /// Whether the file needs no further inspection until it changes.
        var isDecided = false

        /// Whether the file lacks its footer, and this has not been reported yet.
        var isUnfinished = false
        var lastScan = 0
    }

    /// A log that is checked for rotated files on each scan until a deadline.
    struct Watch {
        let path: String
        var until: Int64
    }

    static let heldLimit = 256

    /// The settling period.
    ///
    /// It determines how long the tracker searches for missing content, and how long a file must be unchanged to be
    /// considered complete.
    static let settleMilliseconds: Int64 = 2_000

    /// The time for which a deleted file is kept open after its last write.
    static let unlinkedMilliseconds: Int64 = 5_000

    /// The assumed maximum duration of a log rotation.
    static let rotationMilliseconds: Int64 = 60_000

    /// The time for which a rotated file must be unchanged beside its successor before it counts as superseded.
    static let supersededMilliseconds: Int64 = 10_000

    let configuration: Configuration
    var files: [TrackedFile] = []
    var indexByName: [String: Int] = [:]
    var heads = HeadIndex()

    /// The indices of the files that scans examine, which are neither dormant nor gone.
    var awake: Set<Int> = []

    /// The indices of the dormant files by their paths.
    var dormant: [String: Int] = [:]

    /// The indices of the files that may have changed since the caller last emptied this set.
    var examined: Set<Int> = []
    private var held: [Int] = []

    /// The indices of the tracked files, grouped by ``FileRecord/home``.
    ///
    /// Each group contains the current and rotated files of one log.
    var generations: [String: [Int]] = [:]

    /// The IDs of the files on disk that are associated with a tracked file.
    var claimed: Set<FileID> = []
    var untracked: [FileID: UntrackedFile] = [:]
    var watches: [String: Watch] = [:]
    var baseline: RotationBaseline?
    var scanCount = 0

    /// The number of bytes that the current scan may still hash.
    var hashBudget: Int64 = 0

    /// Whether this is the first scan of a stream that started without a checkpoint.
    var isFirstRun = false
    var effects: [Effect] = []

    init(_ configuration: Configuration) {
        self.configuration = configuration
    }

    mutating func step(_ input: Input, disk: some FileInspector) -> [Effect] {
        switch input {
        case .recall(let splits, let isRead):
            for split in splits { self.recall(split, isRead: isRead, disk) }
        case .drained(let name, let version, let anchor):
            guard let index = self.indexByName[name] else { break }
            self.files[index].drainedVersion = version
            // Take the reader's anchor, because a scan does not read a compressed or converted file to its end.
            guard self.files[index].record.kind != .plain, let anchor else { break }
            self.files[index].record.anchor = anchor
            self.examined.insert(index)
        case .scan(let scan):
            self.scanCount += 1
            self.hashBudget = Self.hashedBytesLimit
            self.wakeFiles(scan)
            self.locateFiles(scan, disk)
            self.findSuccessors(scan, disk)
            self.admitFiles(scan, disk)
            self.extendBodies(scan, disk)
            if scan.checksEdits { self.checkEdits(scan) }
            self.expire(scan)
            self.supersedeFiles(scan, disk)
            self.holdFiles()
            self.restFiles(scan)
        }
        defer { self.effects = [] }
        return self.effects
    }

    private mutating func recall(_ split: StreamSplit, isRead: Bool, _ disk: some FileInspector) {
        if self.indexByName[split.name] == nil, let bookmark = FileBookmark(split) {
            var file = TrackedFile(name: split.name, record: bookmark.record, state: .missing)
            if bookmark.isRetired { file.state = .gone }
            if bookmark.isLegacy {
                file.isLegacy = true
                file.record.home = disk.target(of: file.record.path)
                file.record.location = file.record.home
            }
            if let stored = file.record.baseline {
                let startTime = min(stored.startTime, self.baseline?.startTime ?? .max)
                self.baseline = RotationBaseline(
                    startTime: startTime,
                    heads: stored.heads + (self.baseline?.heads ?? [])
                )
            }
            self.append(file)
        }
        if isRead, let index = self.indexByName[split.name] { self.files[index].hasReader = true }
    }

    mutating func append(_ file: TrackedFile) {
        let index = self.files.count
        self.indexByName[file.name] = index
        self.heads.insert(index, head: file.record.head)
        self.generations[file.record.home, default: []].append(index)
        self.notePath(of: file.record, at: index)
        if let id = file.file?.id { self.claimed.insert(id) }
        self.files.append(file)
        self.awake.insert(index)
    }

    /// Lists a renamed typed file under its new path too, because a later file at that path replaces it.
    private mutating func notePath(of record: FileRecord, at index: Int) {
        guard record.kind == .typed, self.generations[record.location]?.contains(index) != true else { return }
        self.generations[record.location, default: []].append(index)
    }

    // MARK: Known files

    private mutating func locateFiles(_ scan: Scan, _ disk: some FileInspector) {
        let matched = Dictionary(scan.matched.map { ($0.id, $0) }) { first, _ in first }
        var recalled: [Int] = []
        for index in self.awake.sorted() {
            if self.scanCount == 1 { self.watch(index, scan) }
            if self.files[index].isReadable {
                self.locate(index, among: matched, scan, disk)
            } else if self.files[index].state == .missing, self.files[index].changedAt == nil {
                self.files[index].changedAt = scan.now
                recalled.append(index)
            }
        }
        guard !recalled.isEmpty else { return }
        // First try a file whose path is unchanged, because a file on another device may have the same inode number.
        for index in recalled {
            let record = self.files[index].record
            guard let file = disk.file(at: record.location),
                file.id.inode == record.inode || file.stamp == record.stamp
            else { continue }
            self.resume(index, in: matched[file.id] ?? file, isMatched: matched[file.id] != nil, scan, disk)
        }
        let byInode = Dictionary(grouping: scan.matched, by: \.id.inode)
        for index in recalled {
            for file in byInode[self.files[index].record.inode] ?? [] {
                self.resume(index, in: file, isMatched: true, scan, disk)
            }
        }
    }

    /// Associates a tracked file restored from a checkpoint with the given file on disk, if their fingerprints match.
    private mutating func resume(
        _ index: Int,
        in file: DiskFile,
        isMatched: Bool,
        _ scan: Scan,
        _ disk: some FileInspector
    ) {
        guard self.files[index].state == .missing, !self.claimed.contains(file.id),
            case .content(let sample) = disk.inspect(file)
        else { return }
        let record = self.files[index].record
        guard record.isSameInode(as: file, sample) || file.stamp == record.stamp && file.path == record.location else {
            return
        }
        // It is not worth decompressing a whole unchanged file just to verify its anchor.
        let checksAnchor = file.stamp != record.stamp || record.kind == .typed && file.id.inode != record.inode
        let match = record.match(file, on: disk, holeEnd: sample.start, checksAnchor: checksAnchor)
        guard match == .full, !checksAnchor || !record.isEdited(in: file, on: disk) else { return }
        self.bind(index, to: Candidate(file: file, isMatched: isMatched), sample, scan, disk)
    }

    private mutating func locate(
        _ index: Int,
        among matched: [FileID: DiskFile],
        _ scan: Scan,
        _ disk: some FileInspector
    ) {
        guard let previous = self.files[index].file else { return }
        let found = matched[previous.id].map { (file: $0, isUnlinked: false) } ?? self.find(index, previous.id, disk)
        guard let (file, isUnlinked) = found, !self.findsEdit(of: index, in: file, scan, disk) else {
            return self.lose(index, scan)
        }
        if file.stamp != previous.stamp {
            // The sample is taken before the verification, so that a truncation between the two cannot go unnoticed.
            switch disk.inspect(file) {
            case .content(let sample):
                guard self.files[index].record.isSameInode(as: file, sample) else { return self.lose(index, scan) }
                switch self.files[index].record.match(file, on: disk, holeEnd: sample.start) {
                case .full:
                    // The attribute cache of a network file system can report an earlier size.
                    if let end = sample.tail?.end, end < self.files[index].readableLength { return }
                    self.bind(index, to: Candidate(file: file, isMatched: matched[file.id] != nil), sample, scan, disk)
                case .shorter, .different: return self.lose(index, scan)
                case .unknown: return
                }
            case .empty, .unfinished: return self.lose(index, scan)
            case .failed(let error): return self.effects.append(.fail(error))
            case .incomplete, .moved: return
            }
        } else if file.path != previous.path {
            self.move(index, to: file, scan, disk)
        }
        guard isUnlinked else { return }
        if previous.stamp == file.stamp, self.files[index].state == .unlinked { return }
        self.files[index].state = .unlinked
        self.files[index].changedAt = scan.now
        self.files[index].record.isActive = false
        self.watch(index, scan)
    }

    /// Locates a tracked file that no pattern matches, using its last known path or its open descriptor.
    private func find(_ index: Int, _ id: FileID, _ disk: some FileInspector) -> (file: DiskFile, isUnlinked: Bool)? {
        let location = self.files[index].record.location
        if let file = disk.file(at: location), file.id == id { return (file, false) }
        guard var held = disk.heldFile(id) else { return nil }
        // The descriptor gives an absolute path, but checkpoints should keep a relative one.
        let sibling = PathParts(location).directory + PathParts(held.file.path).name
        if held.isUnlinked {
            held.file.path = location
        } else if disk.file(at: sibling)?.id == id {
            held.file.path = sibling
        }
        return held
    }

    private mutating func lose(_ index: Int, _ scan: Scan) {
        if let id = self.files[index].file?.id { self.claimed.remove(id) }
        self.files[index].state = .missing
        self.files[index].changedAt = scan.now
        self.watch(index, scan)
    }

    private mutating func move(_ index: Int, to file: DiskFile, _ scan: Scan, _ disk: some FileInspector) {
        self.files[index].file = file
        let location = disk.target(of: file.path)
        self.files[index].isBackup = self.files[index].record.isBackup(at: location)
        guard location != self.files[index].record.location else { return }
        self.files[index].record.location = location
        self.notePath(of: self.files[index].record, at: index)
        self.files[index].record.isActive = location == self.files[index].record.home && !self.files[index].isFinal
        self.watch(index, scan)
    }

    /// Associates a tracked file with the file on disk that contains its content, and extends the fingerprint to the
    /// current end of that file.
    mutating func bind(
        _ index: Int,
        to candidate: Candidate,
        _ sample: ContentSample,
        _ scan: Scan,
        _ disk: some FileInspector
    ) {
        let (file, old) = (candidate.file, self.files[index])
        let isSameFile = old.record.isSameInode(as: file, sample)
        if old.isReadable, let id = old.file?.id { self.claimed.remove(id) }
        self.claimed.insert(file.id)
        self.untracked[file.id] = nil
        // A short fingerprint may cover only a banner that the next log file repeats, which would hide a truncation.
        if old.record.head.length < ByteDigest.headLimit { self.watch(index, scan) }
        var new = old
        (new.state, new.changedAt, new.isAbandoned) = (.present, scan.now, false)
        (new.record.inode, new.record.stamp, new.record.kind) = (file.id.inode, file.stamp, sample.kind)
        new.record.generation = sample.generation
        new.readableLength = sample.tail?.end ?? 0
        let hasGrown = isSameFile && new.readableLength > old.record.length
        if hasGrown, old.record.isCopy, !candidate.isMatched,
            !old.record.isOrigin(of: RotatedName(PathParts(file.path).name))
        {
            // A real copy does not grow. This file only resembles one, and may be the output of this stream.
            new.readableLength = old.record.length
        } else {
            if hasGrown { new.record.isCopy = false }
            new.record.head = sample.headDigest
            new.record.anchor = sample.tail ?? old.record.anchor
            new.record.length = max(old.record.length, new.readableLength)
        }
        if isSameFile || old.contentTime == 0 { new.contentTime = file.stamp.modified }
        if new.isFinal {
            new.record.isActive = false
        } else if hasGrown, !new.record.isActive {
            (new.record.isActive, new.isWrittenAfterRotation) = (true, true)
        }
        if sample.kind == .plain, !new.isFinal, new.readableLength < new.record.length {
            let lost = new.record.length - new.readableLength
            self.effects.append(.damage("'\(file.path)' was truncated, and \(lost) unread bytes were lost"))
            new.record.length = new.readableLength
        }
        if new.record.head != old.record.head {
            if sample.kind != .typed { new.record.signature = ContentSignature(ofText: sample.head) }
            self.heads.remove(index, head: old.record.head)
            self.heads.insert(index, head: new.record.head)
        }
        self.files[index] = new
        self.awake.insert(index)
        self.move(index, to: file, scan, disk)
        self.noteChange(of: index, from: old.record)
    }

    mutating func watch(_ index: Int, _ scan: Scan) {
        self.watch(home: self.files[index].record.home, path: self.files[index].record.path, scan)
    }

    mutating func watch(home: String, path: String, _ scan: Scan) {
        self.watches[home] = Watch(path: path, until: scan.now + Self.settleMilliseconds)
    }

    // MARK: Timeouts

    private mutating func expire(_ scan: Scan) {
        for index in self.awake.sorted() {
            let quiet = scan.now - (self.files[index].changedAt ?? scan.now)
            switch self.files[index].state {
            case .present where quiet >= Self.rotationMilliseconds && self.files[index].isActiveAfterRotation:
                (self.files[index].record.isActive, self.files[index].isWrittenAfterRotation) = (false, false)
            case .unlinked where quiet >= Self.unlinkedMilliseconds:
                self.files[index].isAbandoned = true
                let file = self.files[index]
                // A split without a reader has not been assigned yet, or belongs to another process.
                let isDone = file.hasReader ? file.drainedVersion == file.version : quiet >= Self.rotationMilliseconds
                if isDone || file.record.isSkipped { self.lose(index, scan) }
            case .missing where quiet >= Self.settleMilliseconds:
                self.markGone(index)
            default: continue
            }
        }
    }

    private mutating func supersedeFiles(_ scan: Scan, _ disk: some FileInspector) {
        for index in self.awake {
            let file = self.files[index]
            var since: Int64?
            if file.state == .present, !file.record.isAtHome {
                since = file.succeededAt ?? (disk.file(at: file.record.home)?.stamp.size ?? 0 > 0 ? scan.now : nil)
            }
            let quiet: Int64 = since.map { scan.now - max($0, file.changedAt ?? $0) } ?? 0
            self.files[index].succeededAt = since
            self.files[index].isSuperseded = quiet >= Self.supersededMilliseconds
        }
    }

    private mutating func markGone(_ index: Int) {
        self.files[index].state = .gone
        if self.files[index].record.isAtHome || self.files[index].isBackup { self.reportReplacement(of: index) }
        // Older releases kept deleted files in checkpoints. Rotation deletes the oldest first, so if another file of
        // the same log was found, this one was deleted long ago.
        guard self.files[index].isLegacy, self.files[index].file == nil,
            self.generations[self.files[index].record.home]?.contains(where: {
                self.files[$0].isLegacy && self.files[$0].file != nil
            }) == true
        else { return }
        (self.files[index].record.isActive, self.files[index].record.length) = (false, 0)
    }

    private mutating func holdFiles() {
        // Deleted files have priority, because they cannot be reopened.
        let ranks = (self.held.filter { !self.awake.contains($0) } + self.awake)
            .filter { self.files[$0].isReadable && !self.files[$0].record.isSkipped }
            .map { (self.files[$0].state == .unlinked ? Int64.max : self.files[$0].record.stamp.modified, $0) }
        self.held = ranks.sorted { $0 > $1 }.prefix(self.configuration.heldLimit).map(\.1)
        self.effects.append(.hold(self.held.compactMap { self.files[$0].file }))
    }
}
