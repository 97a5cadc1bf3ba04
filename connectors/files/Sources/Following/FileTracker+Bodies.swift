/// The hashes that reveal an edit between a file's head and its anchor, after which the file counts as replaced.
extension FileTracker {
    /// The number of a file's first bytes that are hashed, which is also the number of bytes that one scan may hash.
    static let hashedBytesLimit: Int64 = 4 << 20

    /// The minimum time between two comparisons of a file that grows.
    private static let comparisonMilliseconds: Int64 = 5_000

    /// Returns whether a file has been edited, or postpones the comparison if it is growing.
    mutating func findsEdit(of index: Int, in file: DiskFile, _ scan: Scan, _ disk: some FileInspector) -> Bool {
        let (tracked, record): (TrackedFile, FileRecord) = (self.files[index], self.files[index].record)
        self.files[index].awaitsComparison = false
        guard let body = record.body, file.stamp != record.stamp || tracked.awaitsComparison else { return false }
        // A preallocated file grows without a new size.
        if file.stamp == record.stamp || file.stamp.size != record.length {
            let isDue: Bool = tracked.comparedAt.map { scan.now - $0 >= Self.comparisonMilliseconds } ?? true
            self.files[index].awaitsComparison = !isDue || body.end > self.hashBudget
            guard !self.files[index].awaitsComparison else { return false }
            (self.files[index].comparedAt, self.hashBudget) = (scan.now, self.hashBudget - body.end)
        }
        return record.isEdited(in: file, on: disk)
    }

    /// Extends the hashes to the complete lines that files have gained.
    mutating func extendBodies(_ scan: Scan, _ disk: some FileInspector) {
        for index in self.awake.sorted() where self.awaitsHash(self.files[index], scan) {
            let tracked: TrackedFile = self.files[index]
            let body: ByteDigest = tracked.record.body ?? ByteDigest(of: [], at: 0)
            let count: Int64 = min(tracked.readableLength, Self.hashedBytesLimit) - body.end
            guard count <= self.hashBudget, let file = tracked.file else { continue }
            self.hashBudget -= count
            guard let bytes = disk.bytes(of: file, at: body.end, count: Int(count)), bytes.count == count else {
                continue
            }
            self.files[index].hashedLength = body.end + count
            guard let last = bytes.lastIndex(of: UInt8(ascii: "\n")), body.length + last >= ByteDigest.headLimit else {
                continue
            }
            self.files[index].record.body = body.appending(bytes[...last])
        }
    }

    func awaitsHash(_ tracked: TrackedFile, _ scan: Scan) -> Bool {
        let record: FileRecord = tracked.record
        // If an edit starts a new split, a reader in another process could find it without the process that creates splits.
        guard self.configuration.rotates != true || scan.createsSplits && tracked.hasReader else { return false }
        let hashed: Int64 = max(tracked.hashedLength, record.body?.end ?? Int64(ByteDigest.headLimit))
        return tracked.isReadable && record.kind == .plain && record.head.offset == 0 && record.isAtHome
            && min(tracked.readableLength, Self.hashedBytesLimit) > hashed
    }
}

extension FileRecord {
    /// Returns whether a file at the log's own path has all bytes of ``body``, but with other content.
    func isEdited(in file: DiskFile, on disk: some FileInspector) -> Bool {
        guard let body = self.body, disk.target(of: file.path) == self.home,
            let bytes = disk.bytes(of: file, at: 0, count: body.length)
        else { return false }
        // A hole at the start is no edit.
        return bytes.count == body.length && bytes[0] != 0 && !body.matches(bytes)
    }
}
