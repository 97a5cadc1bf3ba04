internal import ConnectorKit
internal import CoreTypes

/// The detection of edits, which matter because a stream cannot retract the rows of a file.
extension FileTracker {
    /// Notes whether a file may have changed in a place that none of its digests covers.
    mutating func noteChange(of index: Int, from old: FileRecord) {
        let record: FileRecord = self.files[index].record
        guard record.stamp != old.stamp else { return }
        guard record.kind != .typed else {
            // A run may end before the file has settled, and the next one would not see the change.
            if !record.signature.isKnown, record.anchor?.offset ?? 0 > record.head.end {
                self.effects.append(.edited(record.path))
            }
            return
        }
        // A truncation leaves a hole at the start, and a rotation copies or compresses the content.
        let isInPlace: Bool = record.isAtHome && record.kind != .compressed && record.head.offset == 0
        if !isInPlace { (self.files[index].record.body, self.files[index].hashedLength) = (nil, 0) }
        self.files[index].mayBeEdited =
            isInPlace && record.stamp.size == old.stamp.size && record.length == old.length
            && record.anchor?.offset ?? record.stamp.size > (record.body ?? record.head).end
    }

    /// Reports the doubtful changes of the files that have settled.
    mutating func checkEdits(_ scan: Scan) {
        for index in self.awake.sorted() where self.files[index].isReadable {
            let tracked: TrackedFile = self.files[index]
            // An append sets the modification time before the size, and a rotation may use a temporary name.
            guard scan.now - (tracked.changedAt ?? scan.now) >= Self.settleMilliseconds else { continue }
            if tracked.isBackup { self.reportReplacement(of: index) }
            if tracked.mayBeEdited, self.configuration.rotates != true {
                self.files[index].mayBeEdited = false
                self.effects.append(.edited(tracked.record.path))
            }
        }
    }

    /// Returns whether ``checkEdits(_:)`` has work left for a file that has settled.
    func awaitsEditCheck(_ file: TrackedFile) -> Bool { file.isBackup && self.configuration.rotates == nil }

    /// Returns whether a file is the start of the one that it has replaced, as while a longer copy is being written.
    func mayBecomeCopy(_ file: DiskFile, home: String, _ disk: some FileInspector) -> Bool {
        (self.generations[home] ?? []).suffix(Self.generationLimit).contains {
            !self.files[$0].isReadable && self.files[$0].record.match(file, on: disk) == .shorter
        }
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
    static func corrected(_ path: String, _ reason: String) -> ConnectorError {
        let message: String =
            "cannot follow '\(path)': \(reason); restore the file and append the correction, start the job again "
            + "without its output, or set :rotates true (rotates in SQL) to read the whole file again"
        // A materialized view answers this fault with a rebuild.
        return ConnectorError(.user, retry: .never, message).with(.needsSnapshot)
    }
}
