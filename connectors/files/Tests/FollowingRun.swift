import ConnectorKit
import CoreTypes
import Locks

@testable import FilesConnector

/// A clock that a test advances, and the warnings of all runs that use it.
final class FollowingEnvironment: Sendable {
    private let milliseconds = Mutex<Int64>(0)
    private let logged = Mutex<[String]>([])
    private let advised = Mutex<[String]>([])
    private let reported = Mutex<[String]>([])
    private let epoch: Int64
    let rotates: Bool?
    private let encoding: TextEncoding?
    private let watchedMinimum: Int

    /// Creates the environment.
    ///
    /// `epoch` is the initial wall time in seconds since 1970.
    init(epoch: Int64 = 1_700_000_000, rotates: Bool? = nil, isWatched: Bool = false, encoding: TextEncoding? = nil) {
        self.encoding = encoding
        self.watchedMinimum = isWatched ? 0 : .max
        self.rotates = rotates
        self.epoch = epoch
    }

    var now: Int64 { self.milliseconds.withLock { $0 } }
    var wallTime: Int64 { (self.epoch * 1_000 + self.now) * 1_000_000 }
    var warnings: [String] { self.logged.withLock { $0 } }
    var advice: [String] { self.advised.withLock { $0 } }
    var replacements: [String] { self.reported.withLock { $0 } }

    func pass(_ milliseconds: Int64) { self.milliseconds.withLock { $0 += milliseconds } }

    func makeFiles(_ pattern: String, heldLimit: Int, startsAtEnd: Bool) -> FollowedFiles {
        let files = FollowedFiles(
            patterns: [pattern],
            isRecursive: nil,
            encoding: self.encoding,
            startsAtEnd: startsAtEnd,
            rotates: self.rotates,
            heldLimit: heldLimit,
            watchedMinimum: self.watchedMinimum,
            clock: FollowedFiles.Clock(now: { self.now }, wallTime: { self.wallTime })
        )
        files.setLog(
            { warning in self.logged.withLock { $0.append(warning) } },
            advice: { text in self.advised.withLock { $0.append(text) } }
        )
        files.setReport { text in self.reported.withLock { $0.append(text) } }
        return files
    }
}

/// One run of a stream with one reading subtask, driven as the engine drives it.
final class FollowingRun {
    let environment: FollowingEnvironment
    let reader: FollowingReader
    let files: FollowedFiles
    private let block: MessageBlock
    private let restored: [StreamSplit]
    private(set) var splits: [StreamSplit] = []

    /// The number of messages in the block that were processed.
    private var processedCount = 0

    /// Creates a run.
    ///
    /// If `isDistributed` is true, the reader gets its own tracker, as in a worker process.
    init(
        _ pattern: String,
        _ ends: RecordEnds = .lines,
        from restored: [StreamSplit] = [],
        in environment: FollowingEnvironment = FollowingEnvironment(),
        heldLimit: Int = FileTracker.heldLimit,
        startsAtEnd: Bool = false,
        isDistributed: Bool = false,
        blockCapacity: Int = 3
    ) {
        let make = { environment.makeFiles(pattern, heldLimit: heldLimit, startsAtEnd: startsAtEnd) }
        self.environment = environment
        self.files = make()
        self.reader = FollowingReader(isDistributed ? make() : self.files, ends: ends)
        self.block = MessageBlock(capacity: blockCapacity)
        self.restored = restored
        self.files.recall(restored, isRead: false)
    }

    /// Processes at most `limit` records, which can end in the middle of a block.
    func process(limit: Int = .max) throws -> [String] {
        let found = try self.files.discover(all: false).map { split in
            self.restored.first { $0.name == split.name } ?? split
        }
        if !found.isEmpty { try self.reader.add(found) }
        self.splits += found
        var records: [String] = []
        while records.count < limit {
            if self.processedCount == self.block.count {
                self.processedCount = 0
                try self.reader.poll(into: self.block)
                if self.block.count == 0 { break }
            }
            let message = self.block[self.processedCount]
            self.processedCount += 1
            self.splits[message.split] = StreamSplit(
                name: self.splits[message.split].name,
                position: message.position + 1
            )
            guard let value = unsafe message.value else { continue }
            records.append(message.exceededLimit > 0 ? "oversized" : unsafe String(decoding: value, as: UTF8.self))
        }
        return records
    }

    /// Advances the clock, and reads all available records.
    func read(after milliseconds: Int64 = 60_000) throws -> [String] {
        self.environment.pass(milliseconds)
        return try self.process()
    }

    /// Reads until the timeouts of a rotation have passed.
    func settle() throws -> [String] { try (0..<5).flatMap { _ in try self.read(after: 2_600) } }

    var checkpoint: [StreamSplit] {
        self.splits.enumerated().map { index, split in
            StreamSplit(name: self.reader.checkpointName(of: index, at: split.position), position: split.position)
        }
    }

    /// The number of files that the last scan has examined.
    var examinedCount: Int { self.files.changes(after: self.files.scanNumber - 1, including: []).files.count }

    var warning: String? { self.reader.warning }

    var areCaughtUp: Bool { self.splits.indices.allSatisfy { self.reader.advance(of: $0) == .caughtUp } }

    /// Whether each split reports the position after its last record as its end.
    var areAtEnd: Bool {
        self.splits.indices.allSatisfy { self.reader.endPosition(of: $0) == self.splits[$0].position }
    }

    func pause(_ isPaused: Bool) throws {
        for index in self.splits.indices { try self.reader.setPaused(index, isPaused) }
    }
}

/// A gzip writer that does not compress, which is much faster than starting a process.
enum StoredGzip {
    private static let table: [UInt32] = (0..<256).map { (index: UInt32) in
        (0..<8).reduce(index) { value, _ in value & 1 == 1 ? value >> 1 ^ 0xEDB8_8320 : value >> 1 }
    }

    static func make(_ bytes: [UInt8]) -> [UInt8] {
        var result: [UInt8] = [0x1F, 0x8B, 8, 0, 0, 0, 0, 0, 0, 3]
        var crc = UInt32.max
        var index = 0
        while index < bytes.count {
            crc = self.table[Int((crc ^ UInt32(bytes[index])) & 0xFF)] ^ crc >> 8
            index += 1
        }
        for start in stride(from: 0, to: bytes.count, by: 0xFFFF) {
            let count = UInt32(min(0xFFFF, bytes.count - start))
            result += [0] + self.littleEndian(count | ~count << 16)
            result += bytes[start..<start + Int(count)]
        }
        return result + [1, 0, 0, 0xFF, 0xFF] + self.littleEndian(~crc) + self.littleEndian(UInt32(bytes.count))
    }

    private static func littleEndian(_ value: UInt32) -> [UInt8] {
        (0..<4).map { UInt8(truncatingIfNeeded: value >> (8 * $0)) }
    }
}
