internal import Columns

/// The distinct values of one column chunk, in the order of their first occurrence.
///
/// Values are 8-byte numbers, which are compared by their bits, or byte strings.
struct ValueDictionary {
    private let storage: Storage
    private var values = ByteSink()
    private var arena = TextArena()

    /// A hash table with linear probing, in which each slot is 0 or an index plus 1.
    private var slots = Buffer(byteCount: 0)
    private(set) var count = 0

    /// The total length of the byte strings.
    private(set) var textBytes = 0

    init(_ storage: Storage) { self.storage = storage }

    var column: Column {
        Column(self.storage, count: self.count, values: self.values.buffer, owners: self.arena.blocks)
    }

    /// The allocated memory in bytes.
    var byteCount: Int { self.values.buffer.byteCount + self.arena.byteCount + self.slots.byteCount }

    /// Inserts a column's values, which must not be NULL, and writes their dictionary indexes to `indexes`.
    mutating func insert(_ column: Column, indexes: Cells<UInt32>) {
        var row = 0
        while row < column.count {
            if self.count * 16 >= self.slots.byteCount { self.grow() }
            // The table stays at most half full even if all of these values are new.
            let end = min(column.count, row + self.slots.byteCount / 8 - self.count)
            _ = self.values.reserve((end - row) * self.storage.width)
            if self.storage == .bytes {
                self.insertTexts(column.texts, row..<end, indexes)
            } else {
                self.insertWords(column.values.cells(), row..<end, indexes)
            }
            self.values.count = self.count * self.storage.width
            row = end
        }
    }

    private mutating func insertWords(_ words: Cells<UInt64>, _ rows: Range<Int>, _ indexes: Cells<UInt32>) {
        let (slots, known) = (self.slots.cells(UInt32.self), self.values.buffer.cells(UInt64.self))
        for row in rows {
            let word = words[row]
            var slot = Self.mix(word) & (slots.count &- 1)
            while slots[slot] != 0, known[Int(slots[slot] &- 1)] != word { slot = (slot &+ 1) & (slots.count &- 1) }
            if slots[slot] == 0 {
                known[self.count] = word
                self.count &+= 1
                slots[slot] = UInt32(truncatingIfNeeded: self.count)
            }
            indexes[row] = slots[slot] &- 1
        }
    }

    private mutating func insertTexts(_ texts: Cells<TextView>, _ rows: Range<Int>, _ indexes: Cells<UInt32>) {
        let (slots, known) = (self.slots.cells(UInt32.self), self.values.buffer.cells(TextView.self))
        for row in rows {
            let view = texts[row]
            var slot = Self.hash(view) & (slots.count &- 1)
            while slots[slot] != 0, !known[Int(slots[slot] &- 1)].equals(view) {
                slot = (slot &+ 1) & (slots.count &- 1)
            }
            if slots[slot] == 0 {
                known[self.count] = view.isInline ? view : self.arena.store(view.outOfLine)
                self.textBytes &+= view.count
                self.count &+= 1
                slots[slot] = UInt32(truncatingIfNeeded: self.count)
            }
            indexes[row] = slots[slot] &- 1
        }
    }

    private mutating func grow() {
        self.slots = Buffer(byteCount: max(self.slots.byteCount * 2, 1024), isZeroed: true)
        let (slots, values) = (self.slots.cells(UInt32.self), self.values.buffer)
        for index in 0..<self.count {
            let hash = self.storage == .bytes ? Self.hash(values.cells()[index]) : Self.mix(values.cells()[index])
            var slot = hash & (slots.count - 1)
            while slots[slot] != 0 { slot = (slot &+ 1) & (slots.count &- 1) }
            slots[slot] = UInt32(index + 1)
        }
    }

    @inline(__always) private static func mix(_ word: UInt64) -> Int {
        let product = word.multipliedFullWidth(by: 0x9E37_79B9_7F4A_7C15)
        let folded = product.high ^ product.low
        return Int(truncatingIfNeeded: folded ^ folded &>> 32)
    }

    @inline(__always) private static func hash(_ view: TextView) -> Int {
        var hash = UInt64(truncatingIfNeeded: self.mix(view.head))
        guard !view.isInline else { return self.mix(hash ^ view.tail) }
        let bytes = view.outOfLine
        for index in 0..<(bytes.count &- 5) / 8 {
            hash = UInt64(truncatingIfNeeded: self.mix(hash ^ bytes.word(at: 4 &+ index &* 8)))
        }
        return self.mix(hash ^ bytes.word(at: bytes.count &- 8))
    }
}
