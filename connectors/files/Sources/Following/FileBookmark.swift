internal import ConnectorKit

/// The persistent identity of a followed (tailed) file, which is kept across runs.
///
/// It omits the device number, which can change after a reboot.
struct FileRecord: Hashable, Sendable {
    /// The path that matched the source's patterns.
    ///
    /// This path is shown to users.
    let path: String

    /// A serial number that distinguishes otherwise identical files.
    var serial: UInt32 = 0

    /// The path of the log file after resolving any symbolic link.
    ///
    /// The names of its rotated files are derived from this path.
    var home: String

    /// The path at which the file's content was last seen.
    var location: String
    var inode: UInt64

    /// The inode generation number, or 0 if it is unknown.
    var generation: UInt64 = 0
    var stamp = FileStamp(size: 0, modified: 0)
    var kind = ContentKind.plain

    /// The digest of the file's first bytes, excluding any leading run of zeros.
    ///
    /// The hashed range grows with the file, up to a limit.
    var head: ByteDigest

    /// The digest of a later byte range, which the content must match in addition to ``head``.
    ///
    /// A digest of length 0 requires only that the content extends to its offset.
    var anchor: ByteDigest?

    /// The digest of a plain file's start, if that is longer than ``head``, which reveals edits.
    var body: ByteDigest?

    var signature = ContentSignature()

    /// The largest content length observed so far.
    var length: Int64 = 0

    /// Whether a writer may still append to the file, in which case data may have been lost if the file disappears.
    var isActive = false

    /// Whether the content is now in a copy created by log rotation.
    ///
    /// Such a copy does not grow.
    var isCopy = false

    /// Whether the file is tracked but never read, which applies to old compressed files under `:from 'latest`.
    var isSkipped = false

    /// A record of the rotated files that existed before the stream started.
    ///
    /// It is stored only with a source's first file.
    var baseline: RotationBaseline?
}

/// A description of the rotated log files that existed before the stream first started and that matched no pattern.
struct RotationBaseline: Hashable, Sendable {
    /// The maximum number of file fingerprints (digests of the first bytes) to store.
    ///
    /// The newest files have priority.
    static let headLimit = 128

    /// The start time of the stream, in nanoseconds since 1970.
    var startTime: Int64

    /// The digests of the files' first bytes.
    ///
    /// They identify an old file even after compression has changed its modification time.
    var heads: [ByteDigest] = []
}

/// The position in a file at which reading resumes.
struct ReadCursor: Hashable, Sendable {
    enum Skip: UInt64, Sendable {
        case nothing
        /// The record at the offset was already delivered.
        case record
        /// The offset is within an oversized line.
        case restOfLine
    }

    var offset: Int64
    var skip = Skip.nothing
}

extension ReadCursor {
    /// Creates a cursor from a split position, which is the offset of the last delivered record plus one.
    init(position: Int64) {
        self.init(offset: max(position - 1, 0), skip: position > 0 ? .record : .nothing)
    }
}

/// The checkpointed state of a followed (tailed) file, which is encoded in the split's name.
///
/// The name is the path, a `#`, and hexadecimal fields separated by dots. Older releases wrote only the first three or
/// four fields, and ignore the others.
struct FileBookmark: Hashable, Sendable {
    var record: FileRecord

    /// The split position to which ``cursor`` corresponds.
    var position: Int64 = 0
    var cursor = ReadCursor(offset: 0)

    /// Whether the file had been fully delivered as of the size and modification time stored in `record`.
    var isDrained = false

    /// Whether the file no longer exists and any resulting data loss has been reported.
    var isRetired = false

    /// Whether the bookmark was written in the format of an older release.
    var isLegacy = false

    private static let version: UInt64 = 2
    private static let numberCount = 17

    /// The allowed range for the number of fields in a split name.
    ///
    /// The last field, the inode generation, is optional.
    private static let fieldCounts = 20...21

    /// The upper bound on offsets, which ensures that adding a length cannot overflow.
    private static let offsetLimit: UInt64 = 1 << 62

    /// The maximum length in bytes of a split name that can be parsed.
    private static let nameLimit = 64 << 10

    var name: String {
        let (record, anchor) = (self.record, self.record.anchor)
        // The signature shares a field with the six flags, above which every release ignores unknown bits.
        let flags = [record.isActive, record.isCopy, record.isSkipped, self.isDrained, self.isRetired, anchor != nil]
        let numbers: [UInt64] = [
            record.inode, UInt64(record.head.length), record.head.hash, UInt64(record.serial), Self.version,
            UInt64(record.head.offset), UInt64(anchor?.offset ?? 0), UInt64(anchor?.length ?? 0), anchor?.hash ?? 0,
            UInt64(record.stamp.size), UInt64(bitPattern: record.stamp.modified), UInt64(record.length),
            record.kind.rawValue, flags.reversed().reduce(record.signature.bits) { $0 << 1 | ($1 ? 1 : 0) },
            UInt64(self.position), UInt64(self.cursor.offset), self.cursor.skip.rawValue,
        ]
        let texts = [
            record.home == record.path ? "" : Self.hexadecimal(record.home),
            record.location == record.home ? "" : Self.hexadecimal(record.location),
            Self.digests(of: record), String(record.generation, radix: 16),
        ]
        return record.path + "#" + (numbers.map { String($0, radix: 16) } + texts).joined(separator: ".")
    }

    /// Extracts the file path from a split name.
    static func path(in name: String) -> String { name.lastIndex(of: "#").map { String(name[..<$0]) } ?? name }

    private static func hexadecimal(_ text: String) -> String {
        text.utf8.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }

    /// Encodes the baseline and the body, whose length distinguishes it from the heads of the baseline.
    private static func digests(of record: FileRecord) -> String {
        guard record.baseline != nil || record.body != nil else { return "" }
        let digests: [ByteDigest] = (record.baseline?.heads ?? []) + [record.body].compactMap(\.self)
        let numbers: [UInt64] = digests.flatMap { [UInt64($0.offset), UInt64($0.length), $0.hash] }
        return ([UInt64(bitPattern: record.baseline?.startTime ?? .max)] + numbers).map { String($0, radix: 16) }
            .joined(separator: "-")
    }
}

extension FileBookmark {
    /// Parses a split restored from a checkpoint, or returns nil if it does not describe a followed file.
    init?(_ split: StreamSplit) {
        let name = split.name
        guard name.utf8.count <= Self.nameLimit, split.position >= 0, split.position < Self.offsetLimit,
            let separator = name.lastIndex(of: "#")
        else { return nil }
        let fields = name[name.index(after: separator)...].split(separator: ".", omittingEmptySubsequences: false)
        let numbers = fields.prefix(Self.numberCount).compactMap { UInt64($0, radix: 16) }
        guard numbers.count >= 3, numbers.count == min(fields.count, Self.numberCount),
            let head = Self.digest(0, numbers[1], numbers[2], limit: ByteDigest.headLimit)
        else { return nil }
        let path = String(name[..<separator])
        self.init(record: FileRecord(path: path, home: path, location: path, inode: numbers[0], head: head))
        if fields.count <= 4 {
            self.isLegacy = true
            self.record.serial = UInt32(truncatingIfNeeded: ByteDigest(of: name.utf8, at: 0).hash)
            self.record.isActive = true
            self.record.length = head.end
        } else {
            guard Self.fieldCounts.contains(fields.count), self.read(numbers),
                self.read(Array(fields[Self.numberCount...]))
            else { return nil }
        }
        guard self.position != split.position else { return }
        // The position comes from `:from 'latest` or from an older release.
        (self.position, self.cursor) = (split.position, ReadCursor(position: split.position))
        self.isDrained = false
        self.record.anchor = self.record.anchor ?? ByteDigest(of: [], at: split.position)
    }

    private mutating func read(_ numbers: [UInt64]) -> Bool {
        let anchorLimit: Int =
            numbers[12] == ContentKind.typed.rawValue ? ByteDigest.footerLimit : ByteDigest.anchorLimit
        guard numbers[4] == Self.version, let serial = UInt32(exactly: numbers[3]),
            let head = Self.digest(numbers[5], numbers[1], numbers[2], limit: ByteDigest.headLimit),
            let anchor = Self.digest(numbers[6], numbers[7], numbers[8], limit: anchorLimit),
            [9, 11, 14, 15].allSatisfy({ numbers[$0] < Self.offsetLimit }),
            let kind = ContentKind(rawValue: numbers[12]), let skip = ReadCursor.Skip(rawValue: numbers[16])
        else { return false }
        let flags = (0..<6).map { (bit: UInt64) in numbers[13] >> bit & 1 == 1 }
        (self.record.serial, self.record.head, self.record.anchor) = (serial, head, flags[5] ? anchor : nil)
        self.record.stamp = FileStamp(size: Int64(numbers[9]), modified: Int64(bitPattern: numbers[10]))
        (self.record.length, self.record.kind) = (Int64(numbers[11]), kind)
        (self.record.isActive, self.record.isCopy, self.record.isSkipped) = (flags[0], flags[1], flags[2])
        (self.isDrained, self.isRetired) = (flags[3], flags[4])
        self.record.signature = ContentSignature(bits: numbers[13] >> UInt64(flags.count))
        (self.position, self.cursor) = (Int64(numbers[14]), ReadCursor(offset: Int64(numbers[15]), skip: skip))
        return true
    }

    private mutating func read(_ texts: [Substring]) -> Bool {
        guard let home = Self.path(hexadecimal: texts[0]), let location = Self.path(hexadecimal: texts[1]) else {
            return false
        }
        guard let generation = UInt64(texts.dropFirst(3).first ?? "0", radix: 16) else { return false }
        self.record.generation = generation
        if !home.isEmpty { self.record.home = home }
        self.record.location = location.isEmpty ? self.record.home : location
        guard !texts[2].isEmpty else { return true }
        let fields = texts[2].split(separator: "-")
        let numbers = fields.compactMap { UInt64($0, radix: 16) }
        guard numbers.count == fields.count, numbers.count % 3 == 1 else { return false }
        let digests: [ByteDigest] = stride(from: 1, to: numbers.count, by: 3).compactMap { index in
            Self.digest(
                numbers[index],
                numbers[index + 1],
                numbers[index + 2],
                limit: Int(FileTracker.hashedBytesLimit)
            )
        }
        self.record.body = digests.last { $0.offset == 0 && $0.length > ByteDigest.headLimit }
        let heads = Array(digests.filter { $0.length <= ByteDigest.headLimit }.prefix(RotationBaseline.headLimit))
        let startTime = Int64(bitPattern: numbers[0])
        if startTime != .max { self.record.baseline = RotationBaseline(startTime: startTime, heads: heads) }
        return true
    }

    private static func digest(_ offset: UInt64, _ length: UInt64, _ hash: UInt64, limit: Int) -> ByteDigest? {
        guard offset < self.offsetLimit, length <= limit else { return nil }
        return ByteDigest(offset: Int64(offset), length: Int(length), hash: hash)
    }

    private static func path(hexadecimal text: Substring) -> String? {
        let digits = text.compactMap(\.hexDigitValue)
        guard digits.count == text.count, digits.count.isMultiple(of: 2) else { return nil }
        let bytes = stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] << 4 | digits[$0 + 1]) }
        return String(decoding: bytes, as: UTF8.self)
    }
}
