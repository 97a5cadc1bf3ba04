internal import Columns

/// A batch of rows whose values are in PostgreSQL's text format.
///
/// Do not append to a copy of a batch.
struct TextRows {
    /// The size of the values at which a batch is full, even if it has few rows.
    private static let bytesLimit = 1 << 20

    /// The placeholder for NULL, whose length no value can have.
    private static var null: TextView { TextView(head: .max) }

    let width: Int
    private(set) var count = 0
    private var arena = TextArena()

    /// The values, row by row.
    private let buffer: Buffer
    private let views: Cells<TextView>

    init(width: Int) {
        self.width = width
        self.buffer = Buffer(byteCount: width * ColumnBatch.rowLimit * Storage.bytes.width)
        self.views = self.buffer.cells()
    }

    /// Whether the caller should take the batch, which it must do at ``ColumnBatch/rowLimit`` rows.
    var isFull: Bool { self.count == ColumnBatch.rowLimit || self.arena.byteCount >= Self.bytesLimit }

    /// Copies a value, or nil for NULL, into the next row.
    ///
    /// Set every column before ``endRow()``.
    @inline(__always) mutating func set(_ column: Int, to value: Bytes?) {
        precondition(column < self.width && self.count < ColumnBatch.rowLimit)
        self.views[self.count &* self.width &+ column] = if let value { self.arena.store(value) } else { Self.null }
    }

    mutating func endRow() { self.count += 1 }

    /// Appends a row of COPY's text format, including its newline, or returns false if it is malformed.
    mutating func append(copyLine line: Bytes) -> Bool {
        precondition(self.count < ColumnBatch.rowLimit)
        guard line.count > 0, line.count <= TextView.lengthLimit, line[line.count - 1] == 10 else { return false }
        let space = self.arena.reserve(line.count)
        _ = self.arena.store(line)
        let text = unsafe Bytes(space.base, count: line.count)
        var offset = 0
        for index in self.count &* self.width..<(self.count &+ 1) &* self.width {
            guard offset < text.count else { return false }
            let start = offset
            offset = Self.nextSpecial(in: text, from: offset)
            if text[offset] &- 9 < 2 {
                self.views[index] = TextView(padded: text[start..<offset])
            } else if offset == start, text[offset] == 92, text[offset &+ 1] == UInt8(ascii: "N"),
                text[offset &+ 2] &- 9 < 2
            {
                self.views[index] = Self.null
                offset &+= 2
            } else {
                self.views[index] = TextView(padded: text[start..<Self.unescape(space, &offset)])
            }
            offset &+= 1
        }
        guard max(offset, 1) == text.count else { return false }
        self.count &+= 1
        return true
    }

    /// Returns the offset of the next backslash or byte below 14 in padded text, or an offset that is not before its end.
    @inline(__always) static func nextSpecial(in text: Bytes, from start: Int) -> Int {
        let ones: UInt64 = 0x0101_0101_0101_0101
        var offset = start
        while offset < text.count {
            let word = text.word(at: offset)
            let other = word ^ (ones &* 92)
            let low: UInt64 = (word &- ones &* 14) & ~word
            let found: UInt64 = (low | (other &- ones) & ~other) & 0x8080_8080_8080_8080
            if found != 0 { return offset &+ found.trailingZeroBitCount &>> 3 }
            offset &+= 8
        }
        return offset
    }

    /// Decodes the rest of a value in place, moves `offset` to its delimiter, and returns the end of the decoded value.
    static func unescape(_ text: Cells<UInt8>, _ offset: inout Int) -> Int {
        var end = offset
        while text[offset] &- 9 >= 2 {
            var byte = text[offset]
            if byte == 92, offset &+ 2 < text.count {
                offset &+= 1
                switch Unicode.Scalar(text[offset]) {
                case "b": byte = 8
                case "t": byte = 9
                case "n": byte = 10
                case "v": byte = 11
                case "f": byte = 12
                case "r": byte = 13
                default: byte = text[offset]
                }
            }
            text[end] = byte
            (end, offset) = (end &+ 1, offset &+ 1)
        }
        return end
    }

    /// Removes the rows, and returns them as columns of text.
    mutating func take() -> ColumnBatch {
        let (views, count, width, owners) = (self.views, self.count, self.width, self.arena.blocks)
        let columns = (0..<width).map { position in
            var column = Column(.bytes, count: count)
            let nulls = Buffer(byteCount: count)
            let (texts, flags) = (column.texts, nulls.cells(UInt8.self))
            var hasNulls = false
            for row in 0..<count {
                let view = views[row &* width &+ position]
                let isNull = view.head == Self.null.head
                texts[row] = isNull ? TextView() : view
                flags[row] = isNull ? 1 : 0
                hasNulls = hasNulls || isNull
            }
            column.nulls = hasNulls ? nulls : nil
            column.owners = owners
            return column
        }
        (self.count, self.arena) = (0, TextArena())
        return ColumnBatch(columns, count: count)
    }
}
