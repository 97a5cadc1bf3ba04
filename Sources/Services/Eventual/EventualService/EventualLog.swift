internal import Compression
internal import Environment
internal import EventualCore

/// A replica's on-disk log, stored in numbered segment files.
///
/// Each frame consists of a four-byte length, a four-byte CRC-32 and a record. Each process start opens a new segment,
/// and compaction writes a snapshot to a new segment before it deletes the older ones.
///
/// Isolation: one thread at a time.
struct EventualLog: Sendable {
    private static let magic = Array("weir-eventual-1\n".utf8)
    private static let suffix = ".log"
    private static let headerBytes = 8

    /// The number of bytes by which the log may exceed twice the size of the live data.
    ///
    /// The log is compacted when it exceeds that size or has more than `segmentsLimit` segments.
    private static let slackBytes = 4 << 20
    private static let segmentsLimit = 16

    private let disk: any Disk
    private let directory: String
    private var segments: [UInt64] = []
    private var file: (any DiskFile)?
    private var offset: Int64 = 0
    private var isSynced = true
    private var isNameSynced = true

    /// The total size of all segments.
    ///
    /// `obsolete` describes the segments that the current compaction replaces.
    private var byteCount = 0
    private var obsolete: (segmentCount: Int, byteCount: Int)?
    private var compactedBytes = 0

    /// The files that contain a truncated frame or a checksum mismatch.
    private(set) var damaged: [String] = []

    /// Whether the directory is the original rather than a copy, such as a restored backup.
    ///
    /// The change time (ctime) of the file `origin` is recorded in the name of an empty file, and copying alters that
    /// time.
    private(set) var isOriginal = false
    private let changeTime: @Sendable (String) -> Int64?
    private static let origin = "origin"

    /// Opens the log and reads all records.
    ///
    /// No file is created before the first write.
    init(
        disk: any Disk,
        directory: String,
        changeTime: @escaping @Sendable (String) -> Int64?,
        restore: (EventualRecord) -> Void
    ) throws(EnvironmentError) {
        (self.disk, self.directory, self.changeTime) = (disk, directory, changeTime)
        let names: [String]
        do { names = try disk.list(directory) } catch {
            guard error.reason == .notFound else { throw error }
            return
        }
        self.segments = names.filter { $0.hasSuffix(Self.suffix) }.compactMap { UInt64($0.dropLast(Self.suffix.count)) }
        self.segments.sort()
        self.isOriginal =
            changeTime("\(directory)/\(Self.origin)").map { names.contains("\(Self.origin)-\($0)") } ?? false
        for segment in self.segments {
            let file = try disk.openFile(self.path(of: segment))
            self.byteCount += Int(try file.size)
            if try !Self.read(file, restore) { self.damaged.append(file.path) }
            // A killed process may have left records only in the page cache. Sync them before this run replicates them.
            try file.synchronize()
        }
    }

    private func path(of segment: UInt64) -> String { "\(self.directory)/\(segment)\(Self.suffix)" }

    /// Restores a file's records, and returns false if it is damaged.
    ///
    /// Records after a frame with a wrong checksum are still restored.
    private static func read(_ file: any DiskFile, _ restore: (EventualRecord) -> Void) throws(EnvironmentError) -> Bool
    {
        let size = try file.size
        let start = try file.read(at: 0, count: self.magic.count)
        guard start.count == self.magic.count else { return true }
        guard start == self.magic || !start.starts(with: self.magic.dropLast(2)) else {
            throw EnvironmentError(
                "read '\(file.path)'",
                reason: .other(code: 0),
                detail: "a newer version of Weir wrote it"
            )
        }
        var (offset, isIntact) = (Int64(start.count), start == self.magic)
        while offset < size {
            let header = try file.read(at: offset, count: self.headerBytes)
            guard header.count == self.headerBytes else { return false }
            let (length, checksum) = (Int(self.number(header[..<4])), self.number(header[4...]))
            offset += Int64(self.headerBytes)
            guard length > 0, Int64(length) <= size - offset else { return false }
            let bytes = try file.read(at: offset, count: length)
            offset += Int64(length)
            if self.checksum(bytes) == checksum, let record = try? EventualRecord(bytes) {
                restore(record)
            } else {
                isIntact = false
            }
        }
        return isIntact
    }

    private static func number(_ bytes: ArraySlice<UInt8>) -> UInt32 {
        bytes.reversed().reduce(0) { $0 << 8 | UInt32($1) }
    }

    private static func checksum(_ bytes: [UInt8]) -> UInt32 {
        unsafe bytes.withUnsafeBytes { unsafe CRC32.checksum($0) }
    }

    /// Appends records to the log.
    ///
    /// After an error, the next call must pass the same records.
    mutating func append(_ records: [EventualRecord], syncs: Bool) throws(EnvironmentError) {
        var bytes: [UInt8] = []
        if !records.isEmpty {
            let file = if let file = self.file { file } else { try self.createSegment() }
            if self.offset == 0 { bytes = Self.magic }
            for record in records {
                let encoded = record.encoded
                for number in [UInt32(encoded.count), Self.checksum(encoded)] {
                    for shift in [0, 8, 16, 24] { bytes.append(UInt8(truncatingIfNeeded: number >> shift)) }
                }
                bytes += encoded
            }
            self.isSynced = false
            try file.write(bytes, at: self.offset)
        }
        if syncs { try self.sync() }
        // These records include a header with this run's identity, so later runs may safely reuse that identity.
        if syncs, !records.isEmpty, !self.isOriginal { try self.markAsOriginal() }
        self.offset += Int64(bytes.count)
        self.byteCount += bytes.count
    }

    private mutating func markAsOriginal() throws(EnvironmentError) {
        for name in try self.disk.list(self.directory) where name.hasPrefix(Self.origin) {
            try self.disk.remove("\(self.directory)/\(name)")
        }
        let path = "\(self.directory)/\(Self.origin)"
        _ = try self.disk.createFile(path)
        if let time = self.changeTime(path) { _ = try self.disk.createFile("\(path)-\(time)") }
        self.isOriginal = true
    }

    private mutating func sync() throws(EnvironmentError) {
        if !self.isSynced { try self.file?.synchronize() }
        if !self.isNameSynced { try self.disk.synchronizeDirectory(self.directory) }
        (self.isSynced, self.isNameSynced) = (true, true)
    }

    private mutating func createSegment() throws(EnvironmentError) -> any DiskFile {
        let segment = (self.segments.last ?? 0) + 1
        try self.disk.createDirectory(self.directory)
        let file = try self.disk.createFile(self.path(of: segment))
        self.segments.append(segment)
        (self.file, self.offset, self.isNameSynced) = (file, 0, false)
        return file
    }

    // MARK: Compaction

    /// Returns whether the log should be compacted because it is damaged, has too many segments or is much larger than
    /// its data.
    func needsCompaction(liveBytes: Int) -> Bool {
        !self.damaged.isEmpty || self.segments.count > Self.segmentsLimit
            || self.byteCount > 2 * max(liveBytes, self.compactedBytes) + Self.slackBytes
    }

    /// Closes the current segment.
    ///
    /// The caller then appends a snapshot, which may be interleaved with other records.
    mutating func beginCompaction() throws(EnvironmentError) {
        try self.sync()
        self.file = nil
        self.obsolete = (self.segments.count, self.byteCount)
    }

    /// Deletes the segments that the snapshot replaces, oldest first, so that the segments that survive a crash form a
    /// contiguous tail of the log.
    mutating func endCompaction() throws(EnvironmentError) {
        try self.sync()
        while let count = self.obsolete?.segmentCount, count > 0 {
            do { try self.disk.remove(self.path(of: self.segments[0])) } catch {
                guard error.reason == .notFound else { throw error }
            }
            self.segments.removeFirst()
            self.obsolete?.segmentCount = count - 1
            try self.disk.synchronizeDirectory(self.directory)
        }
        self.byteCount -= self.obsolete?.byteCount ?? 0
        (self.obsolete, self.damaged, self.compactedBytes) = (nil, [], Int(self.offset) / 2)
    }
}
