internal import ConnectorKit
internal import CoreTypes

/// The detection of edits, which matter because a stream cannot retract the rows of a file.
extension FileTracker {
    /// The number of a file's first bytes that are hashed, which is also the number of bytes that one scan may hash.
    static let hashedBytesLimit: Int64 = 4 << 20

    /// Checks whether a file has changed between its head and its anchor, both of which still match.
    mutating func noteChange(of index: Int, from old: TrackedFile, _ scan: Scan, _ disk: some FileInspector) {
        let record: FileRecord = self.files[index].record
        guard let file = self.files[index].file, file.stamp != old.record.stamp else { return }
        guard record.kind != .typed else {
            // A run may end before the file has settled, and the next one would not see the change.
            if !record.signature.isKnown, record.anchor?.offset ?? 0 > record.head.end {
                self.effects.append(.touched(record.path))
            }
            return
        }
        // A truncation leaves a hole at the start, and a rotation copies or compresses the content.
        let isInPlace: Bool =
            scan.checksEdits && record.isAtHome && record.kind != .compressed && record.head.offset == 0
        let hasGrown: Bool = file.stamp.size != old.record.stamp.size || record.length > old.record.length
        self.files[index].mayBeEdited =
            isInPlace && !hasGrown && old.record.length > record.body?.end ?? 0 && file.stamp.size > record.head.end
        guard isInPlace, let body = record.body else { return self.files[index].record.body = nil }
        if hasGrown, old.isReadable, record.inode == old.record.inode {
            let isQuiet: Bool = scan.now - (old.changedAt ?? scan.now) >= Self.settleMilliseconds
            guard scan.checksAppends, isQuiet, body.end <= self.hashBudget else { return }
            self.hashBudget -= body.end
        }
        guard let bytes = disk.bytes(of: file, at: 0, count: body.length), bytes.count == body.length,
            !body.matches(bytes)
        else { return }
        (self.files[index].record.body, self.files[index].mayBeEdited) = (nil, false)
        self.effects.append(.edited(record.path))
    }

    /// Hashes the new content of files, and reports the doubtful changes of those that have settled.
    mutating func checkEdits(_ scan: Scan, _ disk: some FileInspector) {
        for index in self.awake.sorted() where self.files[index].isReadable {
            self.extendBody(of: index, disk)
            let tracked: TrackedFile = self.files[index]
            // An append sets the modification time before the size, and a rotation may use a temporary name.
            guard scan.now - (tracked.changedAt ?? scan.now) >= Self.settleMilliseconds else { continue }
            if tracked.isBackup { self.reportReplacement(of: index) }
            if tracked.mayBeEdited, self.configuration.rotates != true {
                self.files[index].mayBeEdited = false
                self.effects.append(.touched(tracked.record.path))
            }
        }
    }

    private mutating func extendBody(of index: Int, _ disk: some FileInspector) {
        let (tracked, count): (TrackedFile, Int64) = (self.files[index], Self.unhashedCount(of: self.files[index]))
        let body: ByteDigest = tracked.record.body ?? ByteDigest(of: [], at: 0)
        guard count > 0, count <= self.hashBudget, let file = tracked.file else { return }
        self.hashBudget -= count
        guard let bytes = disk.bytes(of: file, at: body.end, count: Int(count)), bytes.count == count else { return }
        self.files[index].record.body = body.appending(bytes)
    }

    private static func unhashedCount(of tracked: TrackedFile) -> Int64 {
        let record: FileRecord = tracked.record
        guard record.kind == .plain, record.head.offset == 0, record.isAtHome,
            tracked.readableLength > ByteDigest.headLimit
        else { return 0 }
        return min(tracked.readableLength, self.hashedBytesLimit) - (record.body?.end ?? 0)
    }

    /// Returns whether ``checkEdits(_:_:)`` has work left for a file that has settled.
    func awaitsEditCheck(_ file: TrackedFile) -> Bool {
        Self.unhashedCount(of: file) > 0 || file.isBackup && self.configuration.rotates == nil
    }

    /// Returns the error for a new file that would repeat records of the file which it has replaced.
    func correctionError(
        for file: DiskFile,
        _ sample: ContentSample,
        home: String,
        _ disk: some FileInspector
    ) -> ConnectorError? {
        guard self.configuration.rotates != true else { return nil }
        let replaced = (self.generations[home] ?? []).suffix(Self.generationLimit).map { self.files[$0] }.filter {
            $0.record.inode != 0 && !$0.record.isSkipped
                && ($0.isBackup || $0.state != .present && $0.record.location == home)
        }
        // The rows of two typed files cannot be compared by their bytes.
        let isRepeated = replaced.contains { old in
            sample.kind == .typed || old.record.signature.isRepeated(in: sample.head)
                || old.record.head.length == ByteDigest.headLimit && old.record.head == sample.headDigest
                || sample.kind == .plain && Self.contains(old.record.anchor, in: file, disk)
        }
        guard isRepeated else { return nil }
        let effect: String = sample.kind == .typed ? "may repeat" : "repeats"
        return .corrected(file.path, "it was rewritten, and \(effect) records that were already read")
    }

    /// Returns whether a file has the last lines that were read in another place, as an export of recent rows does.
    private static func contains(_ anchor: ByteDigest?, in file: DiskFile, _ disk: some FileInspector) -> Bool {
        guard let anchor, anchor.length == ByteDigest.anchorLimit,
            let bytes = disk.bytes(of: file, at: 0, count: Int(min(file.stamp.size, Self.hashedBytesLimit)))
        else { return false }
        return anchor.hasLines(in: bytes)
    }

    /// Reports a new file whose path has been read before, if the source declares that its files do not rotate.
    mutating func reportUndeclaredRotation(to record: FileRecord) {
        // Only the placeholder split has no inode.
        guard self.configuration.rotates == false,
            self.generations[record.home]?.contains(where: { self.files[$0].record.inode != 0 }) == true
        else { return }
        self.effects.append(.replaced(record.path))
    }

    mutating func reportReplacement(of index: Int) {
        guard self.configuration.rotates == nil else { return }
        let record = self.files[index].record
        let present = (self.generations[record.home] ?? []).filter { self.files[$0].state == .present }
        guard present.contains(where: { self.files[$0].record.isAtHome }) else { return }
        self.files[index].isBackup = false
        self.effects.append(.replaced(record.path))
    }
}

extension FileRecord {
    var isAtHome: Bool { self.location == self.home }

    /// Returns whether a path looks like an editor's backup of this file, because no rotation would produce its name.
    func isBackup(at path: String) -> Bool {
        guard path != self.home else { return false }
        let (name, original) = (PathParts(path).name, PathParts(self.home).name)
        let isRotated =
            name == original || RotatedName(name).isCompressed || name.filter(\.isNumber) != original.filter(\.isNumber)
            || [".tmp", ".done", ".processed"].contains(where: name.hasSuffix)
            || name.hasSuffix(".old") && name.split(separator: ".").contains("log")
        return !isRotated || name.hasSuffix("~")
    }
}

extension ConnectorError {
    /// Returns the error for a file whose records have changed after a stream has read them.
    static func corrected(
        _ path: String,
        _ reason: String,
        option: String = ":rotates true (rotates in SQL) to read the whole file again"
    ) -> ConnectorError {
        let message: String =
            "cannot follow '\(path)': \(reason); restore the file and append the correction, start the job again "
            + "without its output, or set \(option)"
        // A materialized view answers this fault with a rebuild.
        return ConnectorError(.user, retry: .never, message).with(.needsSnapshot)
    }
}
