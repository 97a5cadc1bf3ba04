/// A fixed-size Bloom filter that avoids most disk lookups for absent keys.
///
/// Its false positive rate rises with the number of keys. Keys are never removed, so with high key turnover it degrades
/// until only the table's own filters remain effective.
///
/// Source: the blocked filter of Putze, Sanders and Singler, "Cache-, Hash- and Space-Efficient Bloom Filters", 2007,
/// in which all bits of a key are in one cache line.
@safe
struct ColdFilter: ~Copyable {
    private let words: UnsafeMutablePointer<UInt64>
    private let lineCount: UInt64

    private static let wordsPerLine = 8

    /// The number of bits that a key sets in its cache line.
    ///
    /// Each is selected by nine bits of the hash.
    private static let bitCount = 4

    /// Creates a filter of the given size, rounded down to whole cache lines, with a minimum of one line.
    init(bytes: Int) {
        let lineCount = max(bytes / (Self.wordsPerLine * MemoryLayout<UInt64>.stride), 1)
        self.lineCount = UInt64(lineCount)
        unsafe self.words = .allocate(capacity: lineCount * Self.wordsPerLine)
        unsafe self.words.initialize(repeating: 0, count: lineCount * Self.wordsPerLine)
    }

    deinit { unsafe self.words.deallocate() }

    var bytes: Int { Int(self.lineCount) * Self.wordsPerLine * MemoryLayout<UInt64>.stride }

    /// Remixes a key's hash, because the keys of one subtask have some hash bits in common.
    private static func spread(_ hash: UInt64) -> UInt64 {
        KeyWords.mix(hash ^ 0xA076_1D64_78BD_642F, 0xE703_7ED1_A0B4_28DB)
    }

    private func line(_ spread: UInt64) -> Int {
        Int(spread.multipliedFullWidth(by: self.lineCount).high) * Self.wordsPerLine
    }

    /// Returns the position of one of a key's filter bits, as a word index within the cache line and a bit mask.
    private static func place(_ spread: UInt64, _ number: Int) -> (word: Int, bit: UInt64) {
        let bits = spread &>> UInt64(9 * number)
        return (Int(bits & 7), 1 &<< (bits &>> 3 & 63))
    }

    mutating func insert(_ hash: UInt64) {
        let spread = Self.spread(hash)
        let line = self.line(spread)
        for number in 0..<Self.bitCount {
            let (word, bit) = Self.place(spread, number)
            unsafe self.words[line + word] |= bit
        }
    }

    /// Returns whether a key with this hash may have been inserted.
    func mayContain(_ hash: UInt64) -> Bool {
        let spread = Self.spread(hash)
        let line = self.line(spread)
        for number in 0..<Self.bitCount {
            let (word, bit) = Self.place(spread, number)
            if unsafe self.words[line + word] & bit == 0 { return false }
        }
        return true
    }
}
