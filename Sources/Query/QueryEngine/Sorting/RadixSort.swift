package import Columns

/// A stable in-memory radix sort, whose running time is linear in the total size of the keys.
///
/// The rows are sorted by the first 64 bits of their keys. Each run of ties is then sorted by the next 64 bits.
package struct RadixSort {
    /// The working memory for each row, including its entry in the result.
    static let rowBytes = 2 * MemoryLayout<SortEntry>.stride

    private static let insertionLimit = 24
    private static let digitBitsLimit = 11
    private static let digitBitsMinimum = 4

    /// A range of rows that has been sorted by one 64-bit word of a key.
    ///
    /// Ties at or after `next` have yet to be resolved.
    private struct Step {
        var next: Int
        let end: Int
        let key: Int
        let part: Int
    }

    private let entries: Cells<SortEntry>
    private let scratch: Cells<SortEntry>

    /// A stack of histograms, with one for each level of recursion.
    private let histograms: Cells<UInt32>

    /// Returns the first `limit` rows in the order of the keys.
    package static func order(_ keys: [Column], _ orders: [KeyOrder], count: Int, limit: Int = .max) -> Selection {
        guard !keys.isEmpty, count > 1 else { return Selection(range: 0..<min(count, limit)) }
        let byteCount = count * MemoryLayout<SortEntry>.stride
        let (entries, scratch) = (Buffer(byteCount: byteCount), Buffer(byteCount: byteCount))
        let histograms = Buffer(byteCount: (64 / self.digitBitsMinimum + 1) * min(count, 1 << self.digitBitsLimit) * 4)
        defer { extendLifetime((entries, scratch, histograms, keys)) }
        let sort = RadixSort(entries: entries.cells(), scratch: scratch.cells(), histograms: histograms.cells())
        for row in 0..<count { sort.entries[row].row = UInt32(truncatingIfNeeded: row) }
        sort.run(zip(keys, orders).map { SortWords($0, $1) }, limit: limit)
        var result = Selection(capacity: min(count, limit))
        result.count = min(count, limit)
        let rows = result.rows
        for index in 0..<result.count { rows[index] = sort.entries[index].row }
        return result
    }

    private func run(_ keys: [SortWords], limit: Int) {
        let entries = self.entries
        var suspended: [Step] = []
        var step = self.sort(0..<entries.count, keys, key: 0, part: keys[0].firstPart)
        while true {
            var start = step.next
            while start &+ 1 < step.end, entries[start].word != entries[start &+ 1].word { start &+= 1 }
            guard start &+ 1 < step.end, start < limit else {
                guard let outer = suspended.popLast() else { return }
                step = outer
                continue
            }
            let word = entries[start].word
            var end = start &+ 2
            while end < step.end, entries[end].word == word { end &+= 1 }
            step.next = end
            let isSameKey = keys[step.key].continues(after: step.part, word: word)
            let key = isSameKey ? step.key : step.key + 1
            guard key < keys.count else { continue }
            if end < step.end { suspended.append(step) }
            step = self.sort(start..<end, keys, key: key, part: isSameKey ? step.part + 1 : keys[key].firstPart)
        }
    }

    private func sort(_ range: Range<Int>, _ keys: [SortWords], key: Int, part: Int) -> Step {
        keys[key].load(part: part, into: self.entries, range)
        self.sortWords(range.lowerBound, range.upperBound, histogram: 0)
        return Step(next: range.lowerBound, end: range.upperBound, key: key, part: part)
    }

    /// Radix-sorts a range of entries by their key words, most significant digit first.
    private func sortWords(_ start: Int, _ end: Int, histogram base: Int) {
        let (entries, scratch, ends) = (self.entries, self.scratch, self.histograms)
        guard end &- start > Self.insertionLimit else { return self.insertionSort(start, end) }
        var (least, greatest, isSorted) = (UInt64.max, UInt64.min, true)
        for index in start..<end {
            let word = entries[index].word
            isSorted = isSorted && word >= greatest
            (least, greatest) = (min(least, word), max(greatest, word))
        }
        guard !isSorted else { return }
        let digitBits = min(Int.bitWidth - 1 - (end - start).leadingZeroBitCount, Self.digitBitsLimit)
        let shift = UInt64(max(64 - (greatest - least).leadingZeroBitCount - digitBits, 0))
        let top = base + Int((greatest - least) >> shift) + 1
        for digit in base..<top { ends[digit] = 0 }
        for index in start..<end {
            ends[base &+ Int(truncatingIfNeeded: (entries[index].word &- least) &>> shift)] &+= 1
        }
        var position = UInt32(start)
        for digit in base..<top { (ends[digit], position) = (position, position &+ ends[digit]) }
        for index in start..<end {
            let digit = base &+ Int(truncatingIfNeeded: (entries[index].word &- least) &>> shift)
            scratch[Int(ends[digit])] = entries[index]
            ends[digit] &+= 1
        }
        unsafe (entries.base + start).update(from: scratch.base + start, count: end - start)
        guard shift > 0 else { return }
        // Sort consecutive small buckets with a single insertion sort, which never moves an entry out of its bucket.
        var (unsorted, lower) = (start, start)
        for digit in base..<top {
            let upper = Int(ends[digit])
            if upper &- lower > Self.insertionLimit {
                self.insertionSort(unsorted, lower)
                self.sortWords(lower, upper, histogram: top)
                unsorted = upper
            }
            lower = upper
        }
        self.insertionSort(unsorted, end)
    }

    private func insertionSort(_ start: Int, _ end: Int) {
        let entries = self.entries
        for index in start..<end {
            let entry = entries[index]
            var position = index
            while position > start, entries[position &- 1].word > entry.word {
                entries[position] = entries[position &- 1]
                position &-= 1
            }
            entries[position] = entry
        }
    }
}

/// A 12-byte sort entry that holds a row index and one 64-bit word of the row's key.
struct SortEntry: BitwiseCopyable {
    private var low: UInt32
    private var high: UInt32
    var row: UInt32

    var word: UInt64 {
        @_transparent get { UInt64(self.low) | UInt64(self.high) &<< 32 }
        @_transparent set {
            self.low = UInt32(truncatingIfNeeded: newValue)
            self.high = UInt32(truncatingIfNeeded: newValue &>> 32)
        }
    }
}

/// A view of a key column that presents each value as a sequence of 64-bit words, in the same order as ``KeyEncoding``.
///
/// Part -1 is the NULL marker. Each part of a string consists of seven bytes followed by the remaining length, capped
/// at 8.
struct SortWords {
    private let storage: Storage
    private let values: Cells<UInt8>
    private let nulls: Cells<UInt8>?
    private let order: KeyOrder

    /// Creates a view, which does not keep the column alive.
    init(_ column: Column, _ order: KeyOrder) {
        (self.storage, self.values, self.nulls) = (column.storage, column.values.cells(), column.nullFlags)
        self.order = order
    }

    var firstPart: Int { self.nulls == nil ? 0 : -1 }

    /// Returns whether the key has more words after this one, so that tied rows may still differ.
    func continues(after part: Int, word: UInt64) -> Bool {
        guard part >= 0 else { return word == 1 }
        return self.storage == .bytes ? (word ^ self.order.mask) & 0xFF == 8 : self.storage == .int128 && part == 0
    }

    /// Loads the given key word into each entry in a range.
    func load(part: Int, into entries: Cells<SortEntry>, _ range: Range<Int>) {
        let mask = self.order.mask
        guard part >= 0 else {
            let marker = UInt64(self.order.nullMarker)
            for index in range { entries[index].word = self.nulls?[Int(entries[index].row)] == 1 ? marker : 1 }
            return
        }
        switch self.storage {
        case .byte:
            for index in range { entries[index].word = UInt64(self.values[Int(entries[index].row)]) ^ mask }
        case .int64:
            let values = self.cells(Int64.self)
            for index in range { entries[index].word = KeyEncoding.word(values[Int(entries[index].row)]) ^ mask }
        case .double:
            let values = self.cells(Double.self)
            for index in range { entries[index].word = KeyEncoding.word(values[Int(entries[index].row)]) ^ mask }
        case .int128:
            let (halves, flip) = (self.cells(UInt64.self), part == 0 ? mask ^ (1 << 63) : mask)
            for index in range { entries[index].word = halves[2 &* Int(entries[index].row) &+ 1 &- part] ^ flip }
        case .bytes:
            let (texts, offset) = (self.cells(TextView.self), 7 * part)
            for index in range {
                let bytes = texts.bytes(at: Int(entries[index].row))
                let remaining = UInt64(truncatingIfNeeded: min(bytes.count &- offset, 8))
                let kept = ~(UInt64.max &>> (8 &* min(remaining, 7)))
                entries[index].word = (bytes.word(at: offset).bigEndian & kept | remaining) ^ mask
            }
        }
    }

    private func cells<Element>(_: Element.Type) -> Cells<Element> {
        unsafe Cells(self.values.base, count: self.values.count / MemoryLayout<Element>.stride)
    }
}
