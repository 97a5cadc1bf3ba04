internal import ConnectorKit
internal import Environment
internal import JobsCore
internal import Storage

/// An external sort of a checkpoint's output by event time, which keeps the order of each writer's records for a key.
///
/// The output of a writer is usually in order, and is then only merged with the others. It is sorted if its subtask has
/// read a backlog, whose splits arrive in large alternating pieces.
///
/// Source: docs/decisions/0160-exactly-once-output-is-ordered-by-event-time.md
final class OutboxSorter {
    /// The number of runs at which they are merged into one.
    private static let runLimit = 32

    /// The memory for a buffered record apart from its bytes, and for a key in ``keys``.
    private static let entryBytes = 64

    private let directory: String
    private let disk: any Disk
    private let memoryBytes: Int
    private let now: Int64
    private let buffer = OutputBlock()
    private var order: [(time: Int64, index: Int)] = []
    private var runs: [String] = []
    private var scratchPaths: [String] = []

    private struct KeyTimes {
        /// The time of the last record for each hash of a key.
        var times: [Int: Int64] = [:]

        /// The time that is shared by the keys that do not fit in ``times``, which therefore stay in the writer's order.
        var overflow: Int64 = .min

        mutating func add(_ other: Self) {
            self.times.merge(other.times, uniquingKeysWith: max)
            self.overflow = max(self.overflow, other.overflow)
        }
    }

    /// The keys of the current writer, and those of earlier layouts, whose records it must not overtake either.
    private var (keys, earlier) = (KeyTimes(), KeyTimes())
    private var keyLimit: Int = 0
    private(set) var hasOverflowed = false

    init(directory: String, on disk: any Disk, memoryBytes: Int, now: Int64) {
        self.directory = directory
        self.disk = disk
        self.memoryBytes = memoryBytes
        self.now = now
    }

    /// Returns the records of the given outbox files, which are only merged unless `sorts` is true.
    func merge(_ tokens: [String], sorts: Bool) throws(CheckpointError) -> RecordMerge {
        let open = { (names: [String]) in
            RecordCursor(names.map { "\(self.directory)/\($0)" }, .output(now: self.now), on: self.disk)
        }
        // A writer has several files if a checkpoint was abandoned.
        let writers = Dictionary(grouping: tokens) { OutboxLabel(token: $0) }.sorted { $0.key < $1.key }
        let hasLayouts = writers.first?.key.age ?? 0 > 0
        guard sorts || !hasLayouts else { return try RecordMerge([open(writers.flatMap(\.value))]) }
        var cursors: [RecordCursor] = []
        var (age, reached) = (Int.max, KeyTimes())
        for (label, names) in writers {
            if !hasLayouts, try sorts ? Self.isOrdered(open(names)) : true {
                cursors.append(open(names))
                continue
            }
            if exchange(&age, with: label.age ?? 0) != age { self.earlier = reached }
            // The keys of one layout's writers share the memory, because later layouts need all of them.
            self.keyLimit = self.memoryBytes / 2 / Self.entryBytes - (age > 0 ? reached.times.count : 0)
            try self.sort(open(names))
            if age > 0 { reached.add(self.keys) }
            self.keys = KeyTimes()
        }
        try self.spill()
        return try RecordMerge(cursors + self.openRuns())
    }

    /// Returns the path of a new file that ``removeScratchFiles()`` removes.
    func makeScratchPath() -> String {
        let path = "\(self.directory)/sort-\(self.now)-\(self.scratchPaths.count)"
        self.scratchPaths.append(path)
        return path
    }

    /// Removes the temporary files, or leaves them to the next run if that fails.
    func removeScratchFiles() { for path in self.scratchPaths { try? self.disk.remove(path) } }

    private static func isOrdered(_ cursor: RecordCursor) throws(CheckpointError) -> Bool {
        var newest = Int64.min
        while try cursor.advance() {
            guard cursor.time + OutputCut.disorderLimit >= newest else { return false }
            newest = max(newest, cursor.time)
        }
        return true
    }

    private func sort(_ cursor: RecordCursor) throws(CheckpointError) {
        while try cursor.advance() {
            self.order.append((self.time(at: cursor), self.buffer.count))
            self.buffer.append(cursor.index, of: cursor.block)
            // The keys get half of the memory, and an array can be twice as large as its content.
            if self.buffer.byteCount + self.buffer.count * Self.entryBytes >= self.memoryBytes / 4 { try self.spill() }
        }
    }

    /// Returns a record's time, or the time of the previous record with its key if that is later.
    private func time(at cursor: RecordCursor) -> Int64 {
        guard let hash = cursor.block.hashOfKey(cursor.index) else { return cursor.time }
        let previous = self.keys.times[hash]
        let time = max(cursor.time, previous ?? max(self.earlier.times[hash] ?? .min, self.earlier.overflow))
        guard previous != nil || self.keys.times.count < self.keyLimit else {
            (self.keys.overflow, self.hasOverflowed) = (max(self.keys.overflow, time), true)
            return self.keys.overflow
        }
        self.keys.times[hash] = time
        return time
    }

    private func spill() throws(CheckpointError) {
        guard !self.order.isEmpty else { return }
        self.order.sort { $0.time < $1.time }
        let path = self.makeScratchPath()
        let (file, pair) = (try RecordFileWriter(path: path, on: self.disk), OutputBlock())
        for (time, index) in self.order {
            pair.removeAll()
            unsafe pair.append(key: nil, value: nil, timestamp: time)
            pair.append(index, of: self.buffer)
            try file.append(pair, from: 0)
        }
        try file.finish()
        self.runs.append(path)
        self.order.removeAll(keepingCapacity: true)
        self.buffer.removeAll()
        guard self.runs.count >= Self.runLimit else { return }
        var merge = try RecordMerge(self.openRuns())
        let merged = self.makeScratchPath()
        try merge.write(to: merged, on: self.disk, asRun: true)
        for run in exchange(&self.runs, with: [merged]) { try? self.disk.remove(run) }
    }

    private func openRuns() -> [RecordCursor] { self.runs.map { RecordCursor([$0], .run, on: self.disk) } }
}

extension OutputBlock {
    func hashOfKey(_ index: Int) -> Int? {
        unsafe self.withRecord(index) { key, _, _ -> Int? in
            guard let key = unsafe key else { return nil }
            var hasher = Hasher()
            unsafe hasher.combine(bytes: key)
            return hasher.finalize()
        }
    }
}
