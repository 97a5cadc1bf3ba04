internal import ConnectorKit

/// The rules that decide which untracked files become splits.
extension FileTracker {
    /// The number of leading bytes that are compared to determine whether one file is a copy of another.
    private static let comparedBytes = 256 << 10

    /// The maximum number of rotated files to examine for each log, newest first.
    static let generationLimit = 16

    /// The common name prefixes of logrotate `olddir` directories.
    ///
    /// At most `archiveLimit` names are examined for each prefix.
    private static let archivePrefixes = ["archiv", "old", "rotated"]
    private static let archiveLimit = 2

    /// The time for which a file without a footer may be unchanged before a warning reports it.
    static let abandonedMilliseconds: Int64 = 60_000

    mutating func admitFiles(_ scan: Scan, _ disk: some FileInspector) {
        self.isFirstRun = self.baseline == nil && self.files.isEmpty
        for file in Self.originalsFirst(scan.matched.filter { !self.claimed.contains($0.id) }) {
            self.consider(Candidate(file: file, isMatched: true), log: nil, scan, disk)
        }
        if self.isFirstRun, self.configuration.startsAtEnd { self.skipToEnds(disk) }
        let oldHeads = self.admitRotatedFiles(scan, disk)
        if self.baseline == nil { self.createBaseline(oldHeads, scan) }
        self.watches = self.watches.filter { $0.value.until > scan.now }
        self.untracked = self.untracked.filter { id, entry in
            entry.lastScan == self.scanCount || entry.original != nil && disk.file(at: entry.file.path)?.id == id
        }
    }

    /// Sorts files so that an original is tracked before its copies, whose names are longer.
    private static func originalsFirst(_ files: [DiskFile]) -> [DiskFile] {
        files.sorted { ($0.path.utf8.count, $0.path) < ($1.path.utf8.count, $1.path) }
    }

    /// Starts tracking the rotated files of watched logs that were both written and rotated between two scans.
    ///
    /// - Returns: The fingerprints of the older rotated files, if no ``RotationBaseline`` has been recorded yet.
    private mutating func admitRotatedFiles(_ scan: Scan, _ disk: some FileInspector) -> [ByteDigest] {
        guard !self.watches.isEmpty else { return [] }
        let (matchedPaths, matchedIDs) = (Set(scan.matched.map(\.path)), Set(scan.matched.map(\.id)))
        var old: [DiskFile] = []
        for (home, watch) in self.watches.sorted(by: { $0.key < $1.key }) {
            let paths = self.rotatedPaths(ofLog: home, disk).filter {
                !matchedPaths.contains($0) && self.dormant[$0] == nil
            }
            guard !paths.isEmpty else { continue }
            let startTime = self.startTime(ofLog: home, scan)
            for file in Self.originalsFirst(paths.compactMap(disk.file(at:))) where !matchedIDs.contains(file.id) {
                let isOld = file.stamp.modified < startTime
                // The first scan may run in the middle of a rotation, after the log is copied but before it is
                // truncated.
                guard !isOld || self.baseline == nil else { continue }
                self.consider(Candidate(file: file, isMatched: false), log: (home, watch.path, isOld), scan, disk)
                if isOld, let entry = self.untracked[file.id], entry.original == nil { old.append(file) }
            }
        }
        old.sort { ($0.stamp.modified, $0.path) > ($1.stamp.modified, $1.path) }
        return old.prefix(RotationBaseline.headLimit).compactMap { file in
            if case .content(let sample) = disk.inspect(file) { sample.headDigest } else { nil }
        }
    }

    /// Returns the cutoff time for a log.
    ///
    /// Rotated files that were last modified before it are not read.
    private func startTime(ofLog home: String, _ scan: Scan) -> Int64 {
        if let baseline = self.baseline { return baseline.startTime }
        // A checkpoint from an older release has no baseline, but any file rotated later is newer than the known files.
        let known = (self.generations[home] ?? []).lazy.map { self.files[$0] }.filter { $0.isLegacy && $0.isReadable }
        return known.map(\.record.stamp.modified).min() ?? .max
    }

    private mutating func createBaseline(_ heads: [ByteDigest], _ scan: Scan) {
        let baseline = RotationBaseline(startTime: scan.wallTime, heads: heads)
        guard scan.createsSplits || self.files.contains(where: \.isLegacy) else { return }
        self.baseline = baseline
        guard let first = self.files.first else {
            // A placeholder split lets the next run detect that it is not the first run.
            let path = self.configuration.summary
            var record = FileRecord(path: path, home: path, location: path, inode: 0, head: ByteDigest(of: [], at: 0))
            record.baseline = baseline
            let name = FileBookmark(record: record, isRetired: true).name
            return self.append(TrackedFile(name: name, record: record, state: .gone))
        }
        self.files[0].record.baseline = baseline
        self.examined.insert(0)
        guard first.firstScan == self.scanCount else { return }
        // The split name is the only way to pass the baseline to a reader in another process.
        self.indexByName[first.name] = nil
        self.files[0].name = FileBookmark(record: self.files[0].record).name
        self.indexByName[self.files[0].name] = 0
    }

    private mutating func skipToEnds(_ disk: some FileInspector) {
        for index in self.files.indices {
            guard let file = self.files[index].file else { continue }
            switch self.files[index].record.kind {
            case .plain: self.files[index].startPosition = self.files[index].readableLength
            case .encoded: self.files[index].startPosition = disk.length(of: file) ?? 0
            case .compressed, .typed: continue
            }
        }
    }

    // MARK: One file

    /// Decides whether to start tracking an untracked file.
    ///
    /// For a rotated file that no pattern matches, `log` identifies its log and indicates whether the file predates the
    /// stream.
    private mutating func consider(
        _ candidate: Candidate,
        log: (home: String, path: String, isOld: Bool)?,
        _ scan: Scan,
        _ disk: some FileInspector
    ) {
        let file = candidate.file
        guard !self.claimed.contains(file.id) else { return }
        var entry = UntrackedFile(file: file, since: scan.now)
        if let known = self.untracked[file.id], known.file.stamp == file.stamp {
            entry = known
            if candidate.isMatched, known.file.path != file.path { entry.isDecided = false }
        }
        (entry.file, entry.lastScan) = (file, self.scanCount)
        defer {
            self.untracked[file.id] = self.claimed.contains(file.id) ? nil : entry
            if let log, !entry.isDecided, !self.claimed.contains(file.id) {
                self.watch(home: log.home, path: log.path, scan)
            }
        }
        defer { if candidate.isMatched { self.warnIfAbandoned(&entry, scan) } }
        guard !entry.isDecided else { return }
        switch disk.inspect(file) {
        case .moved: return
        case .unfinished: (entry.isDecided, entry.isUnfinished) = (true, true)
        case .empty:
            entry.isDecided = true
            // The log may have been written and rotated since the last scan.
            if candidate.isMatched { self.watch(home: disk.target(of: file.path), path: file.path, scan) }
        case .failed(let error) where candidate.isMatched:
            let isSettled = self.scanCount == 1 || scan.now - entry.since >= Self.settleMilliseconds
            if isSettled { self.effects.append(.fail(error)) }
        case .failed(let error), .incomplete(let error):
            entry.isDecided = log?.isOld == true || self.isStale(entry, scan, after: Self.settleMilliseconds)
            if entry.isDecided, log?.isOld != true, scan.createsSplits { self.effects.append(.warn(error.message)) }
        case .content(let sample):
            if self.continuesLostFile(candidate, sample, scan, disk) { return }
            // Typed files are not rotated, so only the patterns decide which of them are read.
            let isLog = sample.kind != .typed
            if isLog, self.isCopy(candidate, sample, log: log?.home, &entry, scan, disk) { return }
            let home = log?.home ?? disk.target(of: file.path)
            // A worker may be the only process that has read the earlier file.
            if candidate.isMatched, let error = self.correctionError(for: file, sample, home: home, disk) {
                let isSettled: Bool = self.scanCount == 1 || scan.now - entry.since >= Self.settleMilliseconds
                if isSettled || !self.mayBecomeCopy(file, home: home, disk) { self.effects.append(.fail(error)) }
                return
            }
            entry.isDecided = true
            guard isLog || candidate.isMatched else { return }
            guard scan.createsSplits, candidate.isMatched || log?.isOld == false && !self.isInBaseline(sample) else {
                return
            }
            self.admit(candidate, sample, path: log?.path ?? file.path, home: home, scan, disk)
        }
    }

    private mutating func warnIfAbandoned(_ entry: inout UntrackedFile, _ scan: Scan) {
        guard entry.isUnfinished, self.isStale(entry, scan, after: Self.abandonedMilliseconds) else { return }
        entry.isUnfinished = false
        if scan.createsSplits { self.effects.append(.warn(ParquetEnvelope.unfinishedWarning(entry.file.path))) }
    }

    /// Returns whether a file has been unchanged for the given time.
    ///
    /// The first scan can rely only on the modification time.
    private func isStale(_ entry: UntrackedFile, _ scan: Scan, after milliseconds: Int64) -> Bool {
        scan.now - entry.since >= milliseconds
            || self.scanCount == 1 && entry.file.stamp.modified < scan.wallTime - milliseconds * 1_000_000
    }

    /// Resumes tracking a lost file if the candidate file contains its content, and returns whether it does.
    ///
    /// This happens, for example, if a file is moved away and back.
    private mutating func continuesLostFile(
        _ candidate: Candidate,
        _ sample: ContentSample,
        _ scan: Scan,
        _ disk: some FileInspector
    ) -> Bool {
        for index in self.heads.files(matching: sample.head, at: sample.start) where !self.files[index].isReadable {
            let record = self.files[index].record
            let isUnchanged = candidate.file.id.inode == record.inode && candidate.file.stamp == record.stamp
            guard isUnchanged || record.head.length >= Self.distinctiveLength else { continue }
            if self.adopt(candidate, for: index, acceptsShorter: false, scan, disk) { return true }
        }
        return false
    }

    /// Returns whether a file must be skipped, temporarily or permanently, because its content is a prefix of a tracked
    /// file.
    private mutating func isCopy(
        _ candidate: Candidate,
        _ sample: ContentSample,
        log: String?,
        _ entry: inout UntrackedFile,
        _ scan: Scan,
        _ disk: some FileInspector
    ) -> Bool {
        let (file, parts) = (candidate.file, PathParts(candidate.file.path))
        let name = RotatedName(parts.name)
        let names = name.origins.map(\.name) + (name.isCompressed ? [name.uncompressed] : [])
        let homes = log.map { [$0] } ?? names.flatMap { [parts.directory + $0, parts.parent + $0] }
        let indices =
            homes.flatMap { (self.generations[$0] ?? []).suffix(Self.generationLimit).reversed() }
            + self.heads.files(matching: sample.head, at: sample.start).prefix(Self.generationLimit)
        for index in indices where self.files[index].isReadable {
            let original = self.files[index]
            let isRotation = original.record.isOrigin(of: name) && (log != nil || name.isCompressed || name.isCertain)
            // A new log may start with the same bytes as its predecessor, and files that appear at the same time are
            // not copies of each other.
            let isSeparate = original.firstScan == self.scanCount || original.record.path == file.path
            guard isRotation || !isSeparate, let source = original.file else { continue }
            guard let isPrefix = Self.isPrefix(file, at: sample.start, of: source, original.record, disk) else {
                return true
            }
            guard isPrefix else { continue }
            entry.original = original.record.isOrigin(of: name) ? index : nil
            guard isRotation else { return scan.now - entry.since < Self.settleMilliseconds }
            entry.isDecided = self.isStale(entry, scan, after: Self.rotationMilliseconds)
            if entry.isDecided, candidate.isMatched, scan.createsSplits {
                let text = "'\(file.path)' is not read, because it is a rotated copy of '\(original.record.location)'"
                self.effects.append(.warn(text + "; if it is a separate file, give it an unrelated name"))
            }
            return true
        }
        entry.original = nil
        return false
    }

    /// Returns whether the leading bytes of `file` match those of `source`, or nil if they cannot currently be
    /// compared.
    private static func isPrefix(
        _ file: DiskFile,
        at start: Int64,
        of source: DiskFile,
        _ record: FileRecord,
        _ disk: some FileInspector
    ) -> Bool? {
        guard start == record.head.offset else { return false }
        for count in [ByteDigest.headLimit, self.comparedBytes] {
            guard let copy = disk.bytes(of: file, at: start, count: count),
                let original = disk.bytes(of: source, at: start, count: copy.count)
            else { return nil }
            // A mismatch is inconclusive if the original was truncated after this scan verified it.
            guard copy == original else {
                return record.match(source, on: disk, checksAnchor: record.kind == .plain) == .full ? false : nil
            }
            if copy.count < count { break }
        }
        return true
    }

    private mutating func admit(
        _ candidate: Candidate,
        _ sample: ContentSample,
        path: String,
        home: String,
        _ scan: Scan,
        _ disk: some FileInspector
    ) {
        let file = candidate.file
        let name = RotatedName(PathParts(file.path).name)
        self.reportIfAmbiguous(file, name, sample, home: home)
        let location = candidate.isMatched ? home : file.path
        var record = FileRecord(file, sample, path: path, home: home, location: location)
        record.serial = UInt32(truncatingIfNeeded: scan.wallTime / 1_000 &+ Int64(self.files.count))
        record.isActive = candidate.isMatched && !sample.kind.isWhole && !name.hasSuffix
        record.isSkipped = self.configuration.startsAtEnd && self.isFirstRun && sample.kind.isWhole
        // The head and the anchor cover a small file completely.
        if sample.kind == .typed, !record.isSkipped, record.anchor?.offset ?? 0 > record.head.end {
            record.signature = ContentSignature(ofTyped: file, on: disk) ?? ContentSignature()
        }
        var tracked = TrackedFile(name: FileBookmark(record: record).name, record: record, state: .present, file: file)
        (tracked.readableLength, tracked.contentTime) = (sample.tail?.end ?? 0, file.stamp.modified)
        (tracked.changedAt, tracked.firstScan) = (scan.now, self.scanCount)
        self.reportUndeclaredRotation(to: record)
        self.append(tracked)
        self.watch(home: home, path: path, scan)
    }

    /// Reports a rotated file that is too short to be compared with the fingerprint of a missing file.
    private mutating func reportIfAmbiguous(
        _ file: DiskFile,
        _ name: RotatedName,
        _ sample: ContentSample,
        home: String
    ) {
        let parts = PathParts(file.path)
        let homes = [home] + name.origins.flatMap { [parts.directory + $0.name, parts.parent + $0.name] }
        let missing = homes.flatMap { self.generations[$0] ?? [] }.first { index in
            let record = self.files[index].record
            return self.files[index].state == .missing && !self.files[index].isLegacy && record.isActive
                && record.isOrigin(of: name) && sample.head.count < record.head.length
        }
        guard let missing else { return }
        let text = "cannot determine whether '\(file.path)' is a partial copy of '\(self.files[missing].record.path)'"
        self.effects.append(.damage(text + ", so its lines may be repeated"))
    }

    // MARK: Rotated files

    /// Returns the directories that may contain a log's files: its own directory, its recent rotation destinations and
    /// its archive directories.
    func directories(ofLog home: String, _ disk: some FileInspector) -> Set<String> {
        let log = PathParts(home)
        let names = disk.names(in: log.directory)
        let archives = Self.archivePrefixes.flatMap { Self.names(names, withPrefix: $0, limit: Self.archiveLimit) }
            .map { log.directory + $0 + "/" }
            // A directory that contains a log with the same name belongs to that other log.
            .filter { disk.isDirectory($0) && disk.file(at: $0 + log.name) == nil }
        return Set(self.rotatedLocations(ofLog: home).map(\.directory) + archives + [log.directory])
    }

    private func rotatedLocations(ofLog home: String) -> [PathParts] {
        (self.generations[home] ?? []).suffix(Self.generationLimit).map { self.files[$0].record.location }
            .filter { $0 != home }.map(PathParts.init)
    }

    /// Returns the paths whose names look like rotated files of the given log.
    func rotatedPaths(ofLog home: String, _ disk: some FileInspector) -> [String] {
        let log = PathParts(home)
        let shapes = self.rotatedLocations(ofLog: home).map { RotatedName($0.name).shape }
        var paths: [String] = []
        for directory in self.directories(ofLog: home, disk).sorted() {
            let names = disk.names(in: directory)
            for prefix in ["-", ".", "_"].map({ log.stem + $0 }) {
                for text in Self.names(names, withPrefix: prefix) where text != log.name {
                    let name = RotatedName(text)
                    guard let origin = name.origins.first(where: { $0.name == log.name }),
                        origin.isCertain || shapes.contains(name.shape)
                    else { continue }
                    paths.append(directory + text)
                }
            }
        }
        return paths
    }

    private static func names(_ sorted: [String], withPrefix prefix: String, limit: Int = .max) -> ArraySlice<String> {
        sorted.suffix(notBelow: prefix).prefix(limit).prefix { $0.hasPrefix(prefix) }
    }
}
