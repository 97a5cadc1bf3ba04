/// The hash of a byte range in a file's content, after decompression and conversion to UTF-8.
struct ByteDigest: Hashable, Sendable {
    /// The maximum number of leading bytes that are hashed to fingerprint a file.
    static let headLimit = 4_096

    /// The maximum length of an anchor: the bytes just before a position, which are hashed to verify that position.
    static let anchorLimit = 256

    /// The length of a typed file's anchor, which covers the statistics in its footer.
    static let footerLimit: Int = 64 << 10

    let offset: Int64
    let length: Int
    let hash: UInt64

    var end: Int64 { self.offset + Int64(self.length) }

    func matches(_ bytes: [UInt8]) -> Bool { ByteDigest(of: bytes, at: self.offset) == self }

    /// Returns the digest of this range together with the bytes that follow it.
    func appending(_ bytes: ArraySlice<UInt8>) -> ByteDigest {
        var hash = RunningHash(value: self.hash)
        for byte in bytes { hash.add(byte) }
        return ByteDigest(offset: self.offset, length: self.length + bytes.count, hash: hash.value)
    }

    /// Returns whether a text has the lines of this anchor in any place.
    func hasLines(in bytes: [UInt8]) -> Bool {
        guard self.length == Self.anchorLimit else { return false }
        let newline = UInt8(ascii: "\n")
        let found: [ArraySlice<UInt8>] = bytes.indices.dropFirst(self.length - 1).filter { bytes[$0] == newline }
            .map { bytes[($0 + 1 - self.length)...$0] }.filter { ByteDigest(of: $0, at: self.offset) == self }
        // Different records may share a long ending or an indented stack trace.
        guard found.count == 1, case let lines = found[0].split(separator: newline).dropFirst() else { return false }
        return lines.count >= 2 && lines.allSatisfy { $0.first ?? 0 > UInt8(ascii: " ") }
    }
}

extension ByteDigest {
    init(of bytes: some Collection<UInt8>, at offset: Int64) {
        var hash = RunningHash()
        for byte in bytes { hash.add(byte) }
        self.init(offset: offset, length: bytes.count, hash: hash.value)
    }
}

/// An incremental 64-bit FNV-1a hash.
///
/// Its values are stored in checkpoints, so the algorithm must not change.
struct RunningHash {
    var value: UInt64 = 0xCBF2_9CE4_8422_2325

    mutating func add(_ byte: UInt8) { self.value = (self.value ^ UInt64(byte)) &* 0x100_0000_01B3 }
}

/// An index of files by the digest of their first bytes (their head).
///
/// It finds the files whose head is a prefix of the given bytes.
struct HeadIndex: Sendable {
    /// The maximum number of files indexed under the same head digest.
    ///
    /// At the limit, the oldest entry is dropped.
    static let collisionLimit = 64

    private var files: [ByteDigest: [Int]] = [:]
    private var lengths: Set<Int> = []

    mutating func insert(_ file: Int, head: ByteDigest) {
        guard head.length > 0 else { return }
        if self.files[head]?.count == Self.collisionLimit { self.files[head]?.removeFirst() }
        self.files[head, default: []].append(file)
        self.lengths.insert(head.length)
    }

    mutating func remove(_ file: Int, head: ByteDigest) {
        self.files[head]?.removeAll { $0 == file }
        if self.files[head]?.isEmpty == true { self.files[head] = nil }
    }

    /// Returns the files whose fingerprinted leading bytes (head) are a prefix of `bytes`, longest first.
    func files(matching bytes: [UInt8], at offset: Int64) -> [Int] {
        var hash = RunningHash()
        var found: [Int] = []
        for (index, byte) in bytes.enumerated() {
            hash.add(byte)
            guard self.lengths.contains(index + 1) else { continue }
            found += self.files[ByteDigest(offset: offset, length: index + 1, hash: hash.value)] ?? []
        }
        return found.reversed()
    }
}
