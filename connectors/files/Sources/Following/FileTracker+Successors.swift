/// The search for content that has moved to another file through a rename, a copy or compression.
extension FileTracker {
    /// A file on disk that is not yet associated with any tracked file.
    struct Candidate {
        let file: DiskFile

        /// Whether a pattern matches the file.
        let isMatched: Bool
    }

    /// A tracked file paired with a candidate file that may contain its content.
    private struct Pairing {
        let index: Int
        let candidate: Candidate

        /// The sort key, which is compared lexicographically.
        ///
        /// The smallest is tried first.
        let order: [Int64]
    }

    /// The maximum number of entries to examine in one directory.
    ///
    /// Rotated files with conventional names are found even beyond this limit.
    private static let entryLimit = 10_000

    /// The maximum number of subdirectories of a log's directory to search for logrotate's `olddir`.
    private static let subdirectoryLimit = 64

    /// The maximum number of unmatched files whose first bytes are read in one scan, newest first.
    private static let nearbyLimit = 1_024

    /// The tolerance for file systems and compressors that round modification times.
    private static let timeToleranceNanoseconds: Int64 = 2_000_000_000

    /// The number of leading bytes that a fingerprint must cover to identify a file without further evidence.
    static let distinctiveLength = 1_024

    mutating func findSuccessors(_ scan: Scan, _ disk: some FileInspector) {
        let seeking = self.awake.filter { self.files[$0].isSought }.sorted()
        guard !seeking.isEmpty else { return }
        var heads = HeadIndex()
        for index in seeking { heads.insert(index, head: self.files[index].record.head) }
        let matched = scan.matched.filter { !self.claimed.contains($0.id) }.map { Candidate(file: $0, isMatched: true) }
        var pairings: [Pairing] = []
        for candidate in matched + self.nearbyFiles(of: seeking, scan, disk) {
            guard case .content(let sample) = disk.inspect(candidate.file) else { continue }
            var indices = heads.files(matching: sample.head, at: sample.start)
            if let original = self.untracked[candidate.file.id]?.original { indices.append(original) }
            for index in indices where candidate.isMatched || !self.predates(candidate.file, sample, index) {
                pairings.append(
                    Pairing(index: index, candidate: candidate, order: self.order(index, candidate, sample))
                )
            }
        }
        pairings.sort { $0.order.lexicographicallyPrecedes($1.order) }
        for acceptsShorter in [false, true] {
            for pairing in pairings where self.files[pairing.index].state != .present {
                _ = self.adopt(pairing.candidate, for: pairing.index, acceptsShorter: acceptsShorter, scan, disk)
            }
        }
    }

    /// Returns the sort key for matching a tracked file with a candidate file.
    ///
    /// Matches are ordered by the most specific fingerprint, and then by the most plausible candidate file.
    private func order(_ index: Int, _ candidate: Candidate, _ sample: ContentSample) -> [Int64] {
        let (record, file) = (self.files[index].record, candidate.file)
        let (name, isAtHome) = (PathParts(file.path).name, record.location == record.home)
        let isRotated = record.isOrigin(of: RotatedName(name))
        // A short log may contain only a banner, which the next log file repeats after rotation.
        let isWholeBanner = record.length < Self.distinctiveLength && sample.headDigest.end == record.length
        // A replacement file at the same path is tried before a rotated file, which may be an unfinished copy of that
        // replacement.
        let evidence = [
            record.isSameInode(as: file, sample), isRotated && isWholeBanner,
            file.path == record.location || file.path == record.path && isAtHome, isRotated,
            candidate.isMatched, name.hasPrefix(PathParts(record.home).stem),
        ]
        return [
            -(record.anchor ?? record.head).end, Int64(index), Int64(evidence.firstIndex(of: true) ?? evidence.count),
            sample.kind == .compressed ? 1 : 0, -file.stamp.size,
        ]
    }

    /// Returns whether a file is too old to be a rotated or copied version of a tracked file.
    private func predates(_ file: DiskFile, _ sample: ContentSample, _ index: Int) -> Bool {
        guard !self.files[index].record.isSameInode(as: file, sample) else { return false }
        return file.stamp.modified < self.earliestCopyTime(of: index)
            || sample.headDigest != self.files[index].record.head && self.isInBaseline(sample)
    }

    private func earliestCopyTime(of index: Int) -> Int64 {
        let time = min(self.files[index].record.stamp.modified, self.baseline?.startTime ?? .max)
        return max(time, 0) - Self.timeToleranceNanoseconds
    }

    func isInBaseline(_ sample: ContentSample) -> Bool { self.baseline?.heads.contains(sample.headDigest) == true }

    /// Rebinds a tracked file to the candidate if the candidate contains its content, and returns whether it did so.
    ///
    /// If `acceptsShorter` is true, a copy made before the last writes, as with `copytruncate`, is also accepted.
    mutating func adopt(
        _ candidate: Candidate,
        for index: Int,
        acceptsShorter: Bool,
        _ scan: Scan,
        _ disk: some FileInspector
    ) -> Bool {
        let (file, record) = (candidate.file, self.files[index].record)
        guard !self.claimed.contains(file.id), case .content(let sample) = disk.inspect(file) else { return false }
        let isRotated = record.isOrigin(of: RotatedName(PathParts(file.path).name))
        let isSameFile = record.isSameInode(as: file, sample) && sample.kind == record.kind
        let match = record.match(file, on: disk)
        if record.kind == .typed {
            // A new file with the same first and last bytes as a deleted one has rows of its own.
            let isRelated = isSameFile || file.stamp == record.stamp || file.path == record.location
            if match == .full, !isRelated, acceptsShorter, candidate.isMatched, scan.createsSplits {
                let text =
                    "'\(file.path)' may be a copy of the removed '\(record.location)', so its rows may be repeated"
                self.effects.append(.damage(text))
            }
            guard match == .full, isRelated else { return false }
        }
        if match == .full {
            guard !record.isEdited(in: file, on: disk) else {
                // Whatever was appended is in the edited file, and is not lost.
                self.files[index].record.isActive = false
                return false
            }
            guard isSameFile || self.isConvincing(record, in: file, isRotated: isRotated, disk) else { return false }
            let isCompressedLog: Bool = isRotated && sample.kind != record.kind
            if candidate.isMatched, !isSameFile, !isCompressedLog, self.isCoincidence(record, file, disk) {
                return false
            }
        } else {
            let isKnownCopy =
                self.untracked[file.id].map { $0.original == index && $0.file.stamp == file.stamp } == true
            let isPrefix = match == .shorter && isRotated && record.anchor?.length != 0
            let isRecent = file.stamp.modified >= record.stamp.modified &- Self.rotationMilliseconds * 1_000_000
            // A deleted file that is still open contains more data than its shorter copy.
            guard acceptsShorter, match != .unknown, self.files[index].state != .unlinked, isRecent,
                isKnownCopy || isPrefix
            else { return false }
            self.files[index].record.anchor = nil
        }
        if !isSameFile {
            let hasStayed = file.path == record.location
            self.files[index].record.isCopy = hasStayed ? record.isCopy : isRotated || !candidate.isMatched
        }
        // If the copy reuses the original's inode number, it must not be mistaken for the original once it has grown.
        if !isSameFile, file.id.inode == record.inode { self.files[index].record.inode = ~record.inode }
        self.bind(index, to: candidate, sample, scan, disk)
        if self.files[index].record.location == record.home, !self.files[index].isFinal {
            self.files[index].record.isActive = true
        }
        self.watch(index, scan)
        return true
    }

    /// Returns whether a file with another name only happens to start with the few lines of a deleted one.
    private func isCoincidence(_ record: FileRecord, _ file: DiskFile, _ disk: some FileInspector) -> Bool {
        record.length < Self.distinctiveLength && file.stamp != record.stamp
            && PathParts(file.path).name != PathParts(record.location).name && file.path != record.path
            && disk.file(at: record.home) == nil
    }

    /// Returns whether a fingerprint match is reliable.
    ///
    /// A fingerprint from an older release may cover only a few bytes, so it requires additional evidence.
    private func isConvincing(
        _ record: FileRecord,
        in file: DiskFile,
        isRotated: Bool,
        _ disk: some FileInspector
    ) -> Bool {
        guard let anchor = record.anchor, anchor.length == 0, anchor.offset > record.head.end,
            record.head.length < Self.distinctiveLength
        else { return true }
        // The last delivered record must begin after a newline.
        return (isRotated || file.path == record.location)
            && disk.bytes(of: file, at: max(anchor.offset - 2, 0), count: 1) == [UInt8(ascii: "\n")]
    }

    /// Returns the files that match no pattern and are located in the given tracked files' directories or their
    /// immediate subdirectories.
    private func nearbyFiles(of seeking: [Int], _ scan: Scan, _ disk: some FileInspector) -> [Candidate] {
        let matched = Set(scan.matched.map(\.path))
        // A partial scan omits the dormant files, all of which match a pattern.
        let isUnmatched = { (path: String) -> Bool in self.dormant[path] == nil && !matched.contains(path) }
        let homes = Set(seeking.map { self.files[$0].record.home })
        var paths: Set<String> = []
        var directories = Set(seeking.map { PathParts(self.files[$0].record.location).directory })
        for home in homes {
            directories.formUnion(self.directories(ofLog: home, disk))
            paths.formUnion(self.rotatedPaths(ofLog: home, disk).filter(isUnmatched))
        }
        for directory in directories {
            var examined: [String] = []
            for name in disk.names(in: directory) {
                guard examined.count < Self.entryLimit else { break }
                if case let path = directory + name, isUnmatched(path) { examined.append(path) }
            }
            paths.formUnion(examined)
            for subdirectory in examined.filter(disk.isDirectory).prefix(Self.subdirectoryLimit) {
                let names = disk.names(in: subdirectory + "/").suffix(Self.entryLimit)
                paths.formUnion(names.map { subdirectory + "/" + $0 }.filter(isUnmatched))
            }
        }
        let earliest = seeking.map { self.earliestCopyTime(of: $0) }.min() ?? .min
        let known = Set(scan.matched.map(\.id)).union(self.claimed)
        let files = paths.compactMap(disk.file(at:)).filter { !known.contains($0.id) && $0.stamp.modified >= earliest }
        return files.sorted { ($0.stamp.modified, $0.path) > ($1.stamp.modified, $1.path) }
            .prefix(Self.nearbyLimit).map { Candidate(file: $0, isMatched: false) }
    }
}
