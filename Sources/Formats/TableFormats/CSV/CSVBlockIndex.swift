internal import CKernels
internal import Columns
internal import Engine

/// An index of the cell boundaries in a run of regular CSV records, built 64 bytes at a time.
///
/// A record is regular if it has the expected number of fields and its quotes enclose whole fields. The index stops at
/// the first irregular record, which `CSVScanner` then reads.
struct CSVBlockIndex {
    /// The state carried over from one 64-byte chunk to the next.
    private struct Carry {
        /// A mask with all bits set if the previous chunk ended inside quotes.
        var inQuotes: UInt64 = 0
        var mayOpen: UInt64 = 1
        var afterClose: UInt64 = 0
        var afterReturn: UInt64 = 0
    }

    /// The maximum number of cells in an index, unless a single record exceeds it.
    private static let cellLimit = 1 << 16

    /// The number of spare entries, which allows one 64-byte chunk to write past the limit.
    private static let slack = 80

    private let syntax: CSVSyntax
    private let fieldCount: Int
    private let headerLength: Int
    private let header: RepeatedHeader
    private let capacity: Int

    /// The position before the first record, followed by the position of the delimiter after each cell.
    private let cellEnds: Buffer
    private let lineEnds = Buffer(byteCount: 4 * (ColumnBatch.rowLimit + Self.slack))
    private var hasDoubledQuotes = false

    private(set) var rowCount = 0

    /// Whether indexing stopped at an irregular record.
    private(set) var isBlocked = false

    init(_ syntax: CSVSyntax, fieldCount: Int, header: RepeatedHeader) {
        self.syntax = syntax
        self.fieldCount = fieldCount
        self.headerLength = header.length
        self.header = header
        self.capacity = max(min(Self.cellLimit, ColumnBatch.rowLimit * fieldCount), fieldCount)
        self.cellEnds = Buffer(byteCount: 4 * (self.capacity + Self.slack))
    }

    /// Returns the byte offset of a record.
    ///
    /// Passing `rowCount` gives the end of the indexed bytes.
    func start(ofRow row: Int) -> Int { Int(self.cellEnds.cells(Int32.self)[row * self.fieldCount]) + 1 }

    /// Indexes the records that start within `starts`.
    ///
    /// The first record must start at the lower bound of that range.
    mutating func build(_ text: Columns.Bytes, starts: Range<Int>) {
        let (cellCount, lineCount, hasIrregularQuote) = self.findDelimiters(text, from: starts.lowerBound)
        let (ends, lines) = (self.cellEnds.cells(Int32.self), self.lineEnds.cells(Int32.self))
        let (fieldCount, rowLimit) = (self.fieldCount, min(lineCount, ColumnBatch.rowLimit))
        var (row, start) = (0, starts.lowerBound)
        while row < rowLimit, start < starts.upperBound {
            let (last, end) = ((row &+ 1) &* fieldCount, Int(lines[row]))
            guard last <= cellCount, ends[last] == lines[row], !self.isSpecial(text, start, end) else { break }
            start = end &+ 1
            row &+= 1
        }
        self.rowCount = row
        self.isBlocked = row < rowLimit || hasIrregularQuote || row == 0 && cellCount >= self.capacity
    }

    /// Returns whether a line may be empty, a comment or a repetition of the header.
    @inline(__always) private func isSpecial(_ text: Columns.Bytes, _ start: Int, _ end: Int) -> Bool {
        let hasReturn = end > start && text[end &- 1] == UInt8(ascii: "\r")
        let (length, first) = (end &- start &- (hasReturn ? 1 : 0), text[start])
        if length < self.fieldCount || first == self.syntax.comment || first == 0x1A { return true }
        return length == self.headerLength && self.header.mayStart(with: first) && self.isHeader(text, start, length)
            || length == self.headerLength &+ 3 && first == 0xEF
    }

    @inline(never) private func isHeader(_ text: Columns.Bytes, _ start: Int, _ length: Int) -> Bool {
        self.header.match(text[start..<start + length].engineBytes, self.syntax) != .other
    }

    private mutating func findDelimiters(_ text: Columns.Bytes, from start: Int) -> (Int, Int, Bool) {
        let (ends, lines) = (self.cellEnds.cells(Int32.self), self.lineEnds.cells(Int32.self))
        let (separator, lineEnd, capacity) = (self.syntax.separator, self.syntax.lineEnd, self.capacity)
        let quoteMask: UInt64 = self.syntax.hasQuotes ? .max : 0
        let distrustMask: UInt64 = self.syntax.distrustsQuotes ? .max : 0
        var (cellCount, lineCount, window) = (0, 0, start)
        var (irregular, doubled): (UInt64, UInt64) = (0, 0)
        var carry = Carry()
        ends[0] = Int32(truncatingIfNeeded: start &- 1)
        while window < text.count, lineCount < ColumnBatch.rowLimit, cellCount < capacity, irregular == 0 {
            let base = unsafe (text.base + window).assumingMemoryBound(to: UInt8.self)
            let valid: UInt64 = text.count &- window >= 64 ? .max : (1 &<< UInt64(text.count &- window)) &- 1
            let quotes = unsafe weir_byte_mask(base, UInt8(ascii: "\"")) & quoteMask
            let newlines = unsafe weir_byte_mask(base, lineEnd)
            let inQuotes = Self.prefixParity(quotes) ^ carry.inQuotes
            var stops = unsafe (weir_byte_mask(base, separator) | newlines) & ~inQuotes
            let (opens, closes) = (quotes & inQuotes, quotes & ~inQuotes)
            let afterClose = closes &<< 1 | carry.afterClose
            let strays = afterClose & ~(stops | quotes)
            irregular = opens & ~((stops | closes) &<< 1 | carry.mayOpen) | newlines & inQuotes & distrustMask
            if strays | carry.afterReturn != 0 {
                let returns = unsafe strays & weir_byte_mask(base, UInt8(ascii: "\r"))
                irregular |= strays & ~returns | (returns &<< 1 | carry.afterReturn) & ~newlines
                carry.afterReturn = returns &>> 63
            }
            irregular &= valid
            doubled |= opens & afterClose
            carry.inQuotes = 0 &- (inQuotes &>> 63)
            carry.mayOpen = (stops | closes) &>> 63
            carry.afterClose = closes &>> 63
            stops &= valid & (irregular &- 1) & ~irregular
            Self.append(stops, at: window, to: ends, from: cellCount &+ 1)
            cellCount &+= stops.nonzeroBitCount
            var rest = stops & newlines
            repeat {
                lines[lineCount] = Int32(truncatingIfNeeded: window &+ (rest | 1 << 63).trailingZeroBitCount)
                lineCount &+= rest == 0 ? 0 : 1
                rest &= rest &- 1
            } while rest != 0
            window &+= 64
        }
        self.hasDoubledQuotes = doubled != 0
        return (cellCount, lineCount, irregular != 0)
    }

    /// Returns the prefix XOR of a mask, in which each bit is the parity of all bits up to and including it.
    @inline(__always) private static func prefixParity(_ bits: UInt64) -> UInt64 {
        var mask = bits ^ bits &<< 1
        mask ^= mask &<< 2
        mask ^= mask &<< 4
        mask ^= mask &<< 8
        mask ^= mask &<< 16
        return mask ^ mask &<< 32
    }

    /// Appends the positions of the set bits several at a time, because a branch per bit would often be mispredicted.
    @inline(__always) private static func append(_ bits: UInt64, at window: Int, to ends: Cells<Int32>, from: Int) {
        var (rest, index) = (bits, from)
        repeat {
            for step in 0..<12 {
                ends[index &+ step] = Int32(truncatingIfNeeded: window &+ (rest | 1 << 63).trailingZeroBitCount)
                rest &= rest &- 1
            }
            index &+= 12
        } while rest != 0
    }

    /// Returns the cells of a field, for all indexed records or the selected ones.
    func cells(_ field: Int, rows: Selection?, of window: TextWindow, nulls: NullTexts) -> Column {
        let (text, ends, fieldCount) = (window.bytes, self.cellEnds.cells(Int32.self), self.fieldCount)
        let (count, selected) = (rows?.count ?? self.rowCount, rows?.rows)
        let mayEndInReturn = field == fieldCount - 1 && self.syntax.lineEnd != UInt8(ascii: "\r")
        let (hasQuotes, nullLengths) = (self.syntax.hasQuotes, nulls.lengths)
        var column = CellColumn(capacity: count)
        for index in 0..<count {
            let cell = (selected.map { Int($0[index]) } ?? index) &* fieldCount &+ field
            let start = Int(ends[cell]) &+ 1
            var end = Int(ends[cell &+ 1])
            if mayEndInReturn, end > start, text[end &- 1] == UInt8(ascii: "\r") { end &-= 1 }
            if text[start] == UInt8(ascii: "\""), hasQuotes {
                let content = unsafe Columns.Bytes(text.base + start + 1, count: end &- start &- 2)
                let view =
                    self.hasDoubledQuotes ? Self.undoubled(content, in: &column.arena) : TextView(padded: content)
                column.set(index, view)
                continue
            }
            let content = unsafe Columns.Bytes(text.base + start, count: end &- start)
            if nullLengths &>> UInt64(truncatingIfNeeded: content.count) & 1 != 0, nulls.contains(content) {
                column.setNull(index)
            } else {
                column.set(index, TextView(padded: content))
            }
        }
        return column.finish(count: count, owners: [window.buffer])
    }

    private static func undoubled(_ text: Columns.Bytes, in arena: inout TextArena) -> TextView {
        let output = arena.reserve(text.count)
        var (index, count) = (0, 0)
        while index < text.count {
            output[count] = text[index]
            count &+= 1
            index &+= text[index] == UInt8(ascii: "\"") ? 2 : 1
        }
        return arena.commit(count)
    }
}

/// The strings that represent NULL in an unquoted cell.
struct NullTexts: Sendable {
    private let texts: [[UInt8]]

    /// A bit set of the lengths of the strings, modulo 64.
    let lengths: UInt64

    init(_ texts: [String]) {
        self.texts = texts.map { Array($0.utf8) }
        self.lengths = self.texts.reduce(0) { $0 | 1 &<< UInt64($1.count) }
    }

    func contains(_ cell: Columns.Bytes) -> Bool { self.texts.contains { cell.equals($0) } }
}
