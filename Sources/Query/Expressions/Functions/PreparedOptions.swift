internal import Columns

/// A cache of the compiled forms of options that differ between rows, such as the patterns that a join cycles through.
struct PreparedOptions {
    private static let entryLimit = 1_024
    private static let bytesLimit = 1 << 20

    /// The number of slots, which is a power of two and leaves most of them empty.
    private static let slotCount = 4 * Self.entryLimit

    private struct Entry {
        let hash: UInt64

        /// The index of the entry's first option in ``PreparedOptions/texts``.
        let first: Int
    }

    private let positions: [Int]

    /// The index of an entry plus one, or zero.
    private var slots: [UInt16] = []
    private var entries: [Entry] = []
    private var values: [AnyObject] = []
    private var texts: [Buffer] = []
    private var byteCount = 0

    init(positions: [Int]) { self.positions = positions }

    private func hash(of row: Row) -> UInt64 {
        var hash: UInt64 = 0
        for position in self.positions {
            let text = row.text(position)
            for offset in 0..<text.count { hash = (hash ^ UInt64(text[offset])) &* 0x9E37_79B9_7F4A_7C15 }
        }
        return hash
    }

    private static func home(of hash: UInt64) -> Int { Int(truncatingIfNeeded: hash >> 40) & (Self.slotCount - 1) }

    func value(for row: Row) -> AnyObject? {
        guard !self.slots.isEmpty else { return nil }
        let hash = self.hash(of: row)
        var slot = Self.home(of: hash)
        while case let index = Int(self.slots[slot]) - 1, index >= 0 {
            let entry = self.entries[index]
            if entry.hash == hash,
                self.positions.indices.allSatisfy({
                    self.texts[entry.first + $0].bytes.equals(row.text(self.positions[$0]))
                })
            {
                return self.values[index]
            }
            slot = (slot + 1) & (Self.slotCount - 1)
        }
        return nil
    }

    /// Adds the value for a row's options, after emptying the cache if it is full.
    mutating func add(_ value: AnyObject, for row: Row) {
        if self.slots.isEmpty || self.entries.count == Self.entryLimit || self.byteCount > Self.bytesLimit {
            self = PreparedOptions(positions: self.positions)
            self.slots = Array(repeating: 0, count: Self.slotCount)
        }
        let hash = self.hash(of: row)
        var slot = Self.home(of: hash)
        while self.slots[slot] != 0 { slot = (slot + 1) & (Self.slotCount - 1) }
        self.entries.append(Entry(hash: hash, first: self.texts.count))
        self.values.append(value)
        self.slots[slot] = UInt16(self.entries.count)
        for position in self.positions {
            self.texts.append(Buffer(copying: row.text(position).array))
            self.byteCount += row.text(position).count
        }
    }
}
