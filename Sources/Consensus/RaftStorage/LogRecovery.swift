import CoreTypes
import RaftCore

/// The last saved position up to which the log is known to be durable.
struct KnownEnd: Hashable {
    /// The number of the first record that is not known to be durable.
    var nextRecord: UInt64 = 1

    /// The log position of the last durable record.
    var position = LogPosition.zero
}

/// The procedure that recovers the log from its segment files, and distinguishes a torn tail from corruption.
///
/// A batch starts at a ``blockBytes`` boundary, and only after the previous batch is durable. An unreadable batch is
/// therefore torn and was never acknowledged, unless part of a later batch exists, in which case the batch was once
/// durable and has been corrupted. For the last batch, only the ``KnownEnd``, which is written when the log is idle,
/// can reveal corruption. Without it the batch is treated as torn.
///
/// If a segment's first record continues from the point where the previous segment becomes unreadable, the process that
/// created the segment had already detected the unreadable data and recorded any loss.
///
/// Source: Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018 (distinguishing crashes
/// from corruption).
struct LogRecovery {
    /// The block size of disk and page cache writes.
    ///
    /// It is a multiple of the sector size at which a write may be torn.
    static let blockBytes = 4_096

    /// The recovered entries, up to the first missing entry.
    private(set) var entries: [LogEntry] = []

    /// The position of the next record, which starts a new batch.
    private(set) var next = LogRecord.Place()

    /// The position at which the log originally ended, or nil if it is not damaged.
    ///
    /// The recovered entries end before the damaged part.
    private(set) var damagedEnd: LogPosition?

    /// The number of segments that contain the recovered entries.
    private(set) var usedCount = 0

    /// The segments that were read, each updated with the highest log index that it contains.
    private(set) var segments: [LogSegment]

    /// The snapshot position in the most recent reset record.
    private var base = LogPosition.zero

    /// The end of the recovered log.
    var lastPosition: LogPosition { self.entries.last?.position ?? self.base }

    /// The log position of the last readable record, even if earlier records are missing.
    ///
    /// `newestNumber` is its record number.
    private var newest = LogPosition.zero
    private var newestNumber: UInt64 = 0

    /// Recovers a log.
    ///
    /// - Parameters:
    ///   - segments: The segments in order of their numbers, without gaps.
    ///   - contents: The bytes of each segment.
    ///   - known: The last recorded point up to which the log was durable.
    init(_ segments: [LogSegment], contents: [[UInt8]], known: KnownEnd) {
        self.segments = segments
        guard let first = segments.first else {
            if known.nextRecord > 1 { self.damagedEnd = known.position }
            return
        }
        self.next = LogRecord.Place(batch: first.firstBatch, number: first.firstRecord)
        if let found = contents.first.flatMap({ LogRecord.read($0, at: 0) }) {
            self.next.formerChecksum = found.record.place.formerChecksum
        }
        var isDamaged = false
        for index in segments.indices {
            if isDamaged {
                self.noteReadable(Self.batches(in: contents[index], from: 0))
                continue
            }
            self.usedCount = index + 1
            let following = index + 1 < segments.count ? segments[index + 1] : nil
            isDamaged = !self.read(contents[index], index, before: following)
        }
        if self.next.number < known.nextRecord {
            isDamaged = true
            if known.nextRecord > self.newestNumber { self.newest = known.position }
        }
        if isDamaged { self.damagedEnd = max(self.newest, self.lastPosition) }
    }

    /// Reads one segment.
    ///
    /// Returns false if data that was once durable is missing.
    private mutating func read(_ bytes: [UInt8], _ index: Int, before following: LogSegment?) -> Bool {
        var offset = 0
        var openBatch: UInt64?
        while let found = self.record(bytes, at: offset, in: openBatch) {
            guard self.take(found, index) else { break }
            offset = found.end
            openBatch = found.record.isLastOfBatch ? nil : found.record.place.batch
            self.next.batch = found.record.place.batch + 1
        }
        // The number of the unreadable batch, if there is one.
        let unreadable = openBatch ?? self.next.batch
        self.next.batch = unreadable + 1
        let rest = Self.batches(in: bytes, from: offset)
        guard let following else {
            let isLater = rest.contains { $0.record.place.batch > unreadable }
            if isLater { self.noteReadable(rest) }
            return !isLater
        }
        if following.firstRecord == self.next.number {
            self.next.batch = following.firstBatch
            return true
        }
        self.noteReadable(rest)
        return false
    }

    /// Returns the next record of the current batch, or the first record of the next batch, which starts at the next
    /// block boundary.
    private func record(_ bytes: [UInt8], at offset: Int, in openBatch: UInt64?) -> LogRecord.Found? {
        let start = openBatch == nil ? Self.blockStart(from: offset) : offset
        guard let found = LogRecord.read(bytes, at: start) else { return nil }
        let place = found.record.place
        let isExpected =
            place.batch == openBatch ?? self.next.batch && place.number == self.next.number
            && place.formerChecksum == self.next.formerChecksum
        return isExpected ? found : nil
    }

    static func blockStart(from offset: Int) -> Int {
        (offset + Self.blockBytes - 1) / Self.blockBytes * Self.blockBytes
    }

    /// Adds a record to the recovered log.
    ///
    /// Returns false for an entry that cannot follow the previous ones.
    private mutating func take(_ found: LogRecord.Found, _ segment: Int) -> Bool {
        switch found.record.content {
        case .entry(let entry):
            if let last = self.entries.last {
                guard entry.index <= last.index.next() else { return false }
                let kept = self.entries[0].index.distance(to: entry.index)
                self.entries.removeSubrange(max(0, kept)...)
            }
            self.entries.append(entry)
            self.segments[segment].lastIndex = max(self.segments[segment].lastIndex, entry.index)
        case .reset(let position):
            self.entries = []
            self.base = position
            for index in self.segments.indices { self.segments[index].lastIndex = .zero }
        }
        self.next.number = found.record.place.number + 1
        self.next.formerChecksum = found.checksum
        return true
    }

    // MARK: Scanning past unreadable data

    /// Scans the blocks at or after `offset` and returns the intact records of each batch that starts in one of them.
    private static func batches(in bytes: [UInt8], from offset: Int) -> [LogRecord.Found] {
        var found: [LogRecord.Found] = []
        var start = Self.blockStart(from: offset)
        while start < bytes.count {
            var position = start
            while let record = LogRecord.read(bytes, at: position) {
                found.append(record)
                position = record.end
            }
            start = Self.blockStart(from: max(position, start + 1))
        }
        return found
    }

    private mutating func noteReadable(_ records: [LogRecord.Found]) {
        for found in records where found.record.place.number > self.newestNumber {
            self.newestNumber = found.record.place.number
            switch found.record.content {
            case .entry(let entry): self.newest = entry.position
            case .reset(let position): self.newest = position
            }
        }
    }
}
