internal import ConnectorKit

/// The fingerprint of the text that has been fetched from a followed object, after decompression.
///
/// Checkpoints store it, so the algorithms must not change.
struct ObjectContent: Equatable, Sendable {
    /// The relation of another object to this content.
    enum Relation {
        /// It starts with the same text.
        case continues
        /// It starts with the same text, but a last line that was read without a newline has grown.
        case extendsLine
        case repeats
        case differs
    }

    /// The number of leading bytes in which an edit is detected, and in which the last lines are searched.
    static let hashedBytesLimit: Int = 4 << 20

    private var head = ByteDigest(offset: 0, length: 0, hash: 0)
    private var anchor = ByteDigest(offset: 0, length: 0, hash: 0)
    private var signature = ContentSignature()

    /// The hash of the leading words, which is several times quicker to compute than a ``ByteDigest``.
    private var hash: UInt64 = 0
    private var hashedBytes: Int = 0

    /// Whether the last record was delivered without a newline.
    var endsInLine: Bool = false

    var byteCount: Int64 { self.anchor.end }

    /// Returns the offset from which ``add(_:at:after:)`` needs the bytes, if reading resumes at `offset`.
    static func start(forResumingAt offset: Int64) -> Int64 {
        offset < ByteDigest.headLimit ? 0 : (offset - Int64(ByteDigest.anchorLimit)) & ~7
    }

    /// Adds a block of the text, which may overlap the earlier ones; `tail` is the end of the block before it.
    mutating func add(_ bytes: [UInt8], at offset: Int64, after tail: [UInt8] = []) {
        let end: Int64 = offset + Int64(bytes.count)
        guard end > self.byteCount else { return }
        if offset == 0 {
            let head = Array(bytes.prefix(ByteDigest.headLimit))
            (self.head, self.signature) = (
                ByteDigest(of: head, at: 0), ContentSignature(ofText: Self.records(in: head))
            )
        }
        if offset <= self.hashedBytes, case let limit = Int(min(end, Int64(Self.hashedBytesLimit))) & ~7 {
            self.hash = Self.hash(bytes[(self.hashedBytes - Int(offset))..<(limit - Int(offset))], after: self.hash)
            self.hashedBytes = limit
        }
        let last = (tail + bytes.suffix(ByteDigest.anchorLimit)).suffix(ByteDigest.anchorLimit)
        (self.anchor, self.endsInLine) = (ByteDigest(of: last, at: end - Int64(last.count)), false)
    }

    /// Returns the head of a text without the newlines in quoted fields, because different records may share a line.
    private static func records(in text: [UInt8]) -> [UInt8] {
        var (isQuoted, mayOpen): (Bool, Bool) = (false, true)
        return text.prefix(ByteDigest.headLimit).filter { byte in
            if byte == UInt8(ascii: "\"") {
                (isQuoted, mayOpen) = (!isQuoted && mayOpen, isQuoted)
            } else {
                mayOpen = "\n,;\t|".utf8.contains(byte)
            }
            return !isQuoted || byte != UInt8(ascii: "\n")
        }
    }

    private static func hash(_ bytes: ArraySlice<UInt8>, after start: UInt64) -> UInt64 {
        unsafe bytes.withUnsafeBytes { memory in
            var hash: UInt64 = start
            for offset in stride(from: 0, to: memory.count - 7, by: 8) {
                let word = unsafe memory.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
                hash = (hash ^ word.littleEndian) &* 0x9E37_79B9_7F4A_7C15
                hash ^= hash >> 32
            }
            return hash
        }
    }

    /// Returns whether a text has the same first bytes.
    func hasHead(of bytes: [UInt8]) -> Bool { self.head.matches(Array(bytes.prefix(self.head.length))) }

    /// Compares another object, of which `read` returns up to `count` bytes.
    ///
    /// Unless `checksMiddle` is true, an object that has the same head and anchor continues this content.
    func relation(
        checksMiddle: Bool,
        read: (_ offset: Int64, _ count: Int) throws(ConnectorError) -> [UInt8]
    ) throws(ConnectorError) -> Relation {
        var start: [UInt8] = try read(0, checksMiddle ? Self.hashedBytesLimit : ByteDigest.headLimit)
        if self.hasHead(of: start), !checksMiddle || Self.hash(start.prefix(self.hashedBytes), after: 0) == self.hash {
            let end: [UInt8] =
                self.anchor.end < start.count
                ? Array(start[Int(self.anchor.offset)...Int(self.anchor.end)])
                : try read(self.anchor.offset, self.anchor.length + 1)
            if self.anchor.matches(Array(end.prefix(self.anchor.length))) {
                let hasGrown: Bool = end.dropFirst(self.anchor.length).contains { !"\r\n".utf8.contains($0) }
                return self.endsInLine && hasGrown ? .extendsLine : .continues
            }
        }
        if !checksMiddle, start.count == ByteDigest.headLimit { start = try read(0, Self.hashedBytesLimit) }
        let isRepeated: Bool =
            self.signature.isRepeated(in: Self.records(in: start))
            || self.head.length == ByteDigest.headLimit && self.hasHead(of: start) || self.anchor.hasLines(in: start)
        return isRepeated ? .repeats : .differs
    }

    /// The stored form.
    var fields: [UInt64] {
        [self.head.length, self.anchor.length, self.hashedBytes, self.endsInLine ? 1 : 0].map(UInt64.init) + [
            UInt64(self.anchor.offset), self.head.hash, self.anchor.hash, self.hash, self.signature.bits,
        ]
    }
}

extension ObjectContent {
    init?(fields: [UInt64]) {
        guard fields.count == 9, fields[0] <= ByteDigest.headLimit, fields[1] <= ByteDigest.anchorLimit,
            fields[4] < 1 << 60, fields[2] <= min(UInt64(Self.hashedBytesLimit), fields[4] + fields[1]),
            fields[2].isMultiple(of: 8)
        else { return nil }
        self.head = ByteDigest(offset: 0, length: Int(fields[0]), hash: fields[5])
        self.anchor = ByteDigest(offset: Int64(fields[4]), length: Int(fields[1]), hash: fields[6])
        (self.hashedBytes, self.endsInLine) = (Int(fields[2]), fields[3] == 1)
        (self.hash, self.signature) = (fields[7], ContentSignature(bits: fields[8]))
    }
}
