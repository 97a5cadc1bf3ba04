/// The evidence by which a later file at the same path is compared with content that no longer exists.
///
/// For a typed file, it is a hash of all bytes. For text, it has the number of lines in the file's head and short
/// hashes of four of them. Checkpoints store it, so the algorithms must not change; zero means that it is unknown.
struct ContentSignature: Hashable, Sendable {
    static let bitCount: UInt64 = 58

    private static let sampleCount = 4
    private static let hashBits: UInt64 = 12
    private static let hashMask: UInt64 = 0xFFF
    private static let lineLimit = 1_023

    /// The number of lines by which an insertion or a deletion may have moved a line that is still recognised.
    private static let shiftLimit = 2

    /// The number of bytes of a typed file that are hashed at a time.
    private static let chunkBytes = 1 << 20

    var bits: UInt64 = 0

    var isKnown: Bool { self.bits != 0 }

    /// Returns whether text that starts with `head` repeats at least two different lines in about the same places.
    ///
    /// One line is not enough, because every version of a file may have the same header or banner.
    func isRepeated(in head: [UInt8]) -> Bool {
        let hashes = Self.hashes(ofLines: head)
        var repeated: Set<UInt64> = []
        for (index, line) in Self.sampledLines(of: Int(self.bits >> 48)).enumerated() {
            let hash = self.bits >> (Self.hashBits * UInt64(index)) & Self.hashMask
            let nearby = hashes.prefix(line + Self.shiftLimit + 1).dropFirst(max(line - Self.shiftLimit, 0))
            if nearby.contains(hash) { repeated.insert(hash) }
        }
        return repeated.count >= 2
    }

    private static func sampledLines(of count: Int) -> [Int] {
        guard count > Self.sampleCount else { return Array(0..<count) }
        return (0..<Self.sampleCount).map { 1 + $0 * (count - 2) / (Self.sampleCount - 1) }
    }

    /// Hashes the complete lines that are not empty, without carriage returns, which an editor may add or remove.
    private static func hashes(ofLines head: [UInt8]) -> [UInt64] {
        var (hashes, hash, isEmpty) = ([UInt64](), RunningHash(), true)
        for byte in head where byte != UInt8(ascii: "\r") && hashes.count < Self.lineLimit {
            guard byte == UInt8(ascii: "\n") else {
                hash.add(byte)
                isEmpty = false
                continue
            }
            if !isEmpty { hashes.append((hash.value ^ hash.value >> 32) & Self.hashMask) }
            (hash, isEmpty) = (RunningHash(), true)
        }
        return hashes
    }
}

extension ContentSignature {
    init(ofText head: [UInt8]) {
        let hashes = Self.hashes(ofLines: head)
        self.bits = UInt64(hashes.count) << 48
        for (index, line) in Self.sampledLines(of: hashes.count).enumerated() {
            self.bits |= hashes[line] << (Self.hashBits * UInt64(index))
        }
    }

    /// Hashes a whole typed file, or returns nil if it cannot be read now.
    init?(ofTyped file: DiskFile, on disk: some FileInspector) {
        var hash: UInt64 = 0
        for offset in stride(from: 0, to: file.stamp.size, by: Self.chunkBytes) {
            let count = Int(min(Int64(Self.chunkBytes), file.stamp.size - offset))
            guard var bytes = disk.bytes(of: file, at: offset, count: count) else { return nil }
            bytes += repeatElement(0, count: -bytes.count & 7)
            unsafe bytes.withUnsafeBytes { memory in
                for start in stride(from: 0, to: memory.count, by: 8) {
                    let word = unsafe memory.loadUnaligned(fromByteOffset: start, as: UInt64.self)
                    hash = (hash ^ word.littleEndian) &* 0x9E37_79B9_7F4A_7C15
                    hash ^= hash >> 32
                }
            }
        }
        self.bits = hash >> (64 - Self.bitCount) | 1
    }
}
