internal import Columns

extension RowCodec {
    /// Decodes rows into a batch, whose strings may point into the list's memory.
    ///
    /// The first `skipped` bytes of each row are ignored. The function throws if a row is not a valid encoding.
    func decode(_ rows: ByteRows, skipping skipped: Int = 0) throws(QueryError) -> ColumnBatch {
        let count = rows.count
        var columns = self.types.map { type in
            var column = Column(type.storage, count: count)
            column.nulls = Buffer(byteCount: count, isZeroed: true)
            return column
        }
        let cursors = zip(self.fields, columns).map { Cursor($0, $1) }
        var arena = TextArena()
        for row in 0..<count {
            var reader = Reader(bytes: rows[row], offset: skipped)
            for cursor in cursors {
                guard reader.offset < reader.bytes.count, reader.readValue(cursor, row, &arena) else {
                    throw .damagedState
                }
            }
            guard reader.offset &+ self.formBytes == reader.bytes.count else { throw .damagedState }
            if self.formBytes > 0 { for cursor in cursors { reader.readForm(cursor, row) } }
        }
        for index in columns.indices {
            if columns[index].storage == .bytes { columns[index].owners = [rows.heap] + arena.blocks }
            guard let nulls = columns[index].nullFlags else { continue }
            var union: UInt8 = 0
            for row in 0..<count { union |= nulls[row] }
            if union == 0 { columns[index].nulls = nil }
        }
        return ColumnBatch(columns, count: count)
    }

    /// A read position in an encoded row.
    ///
    /// A fixed-size read may overrun into the padding after the row, which is safe because the caller checks the
    /// position afterwards.
    private struct Reader {
        let bytes: Bytes
        var offset: Int

        @inline(__always) mutating func byte() -> UInt8 {
            defer { self.offset &+= 1 }
            return UInt8(truncatingIfNeeded: self.bytes.word(at: self.offset))
        }

        @inline(__always) mutating func word(length: Int) -> UInt64 {
            defer { self.offset &+= length }
            return self.bytes.word(at: self.offset).bigEndian
        }

        @inline(__always) mutating func integer(tag: UInt8, _ field: Field) -> UInt64? {
            let tag = tag ^ field.byteMask
            let (length, sign) = (RowCodec.length(tag: tag), tag < RowCodec.valueTag ? UInt64.max : 0)
            guard length <= 8 else { return nil }
            let bits = (self.word(length: length) ^ field.mask ^ sign) &>> UInt64(truncatingIfNeeded: 64 &- 8 &* length)
            return length == 0 ? sign : bits ^ sign
        }

        /// Decodes the next value into the given row of a column, or returns false if the encoding is corrupt.
        @inline(__always) mutating func readValue(_ cursor: Cursor, _ row: Int, _ arena: inout TextArena) -> Bool {
            let (field, tag) = (cursor.field, self.byte())
            guard tag != field.nullTag else {
                unsafe cursor.nulls?[row] = 1
                switch field.kind {
                case .byte: cursor.cells(UInt8.self)[row] = 0
                case .int64, .double: cursor.cells(UInt64.self)[row] = 0
                case .int128, .interval, .text: cursor.cells(TextView.self)[row] = TextView()
                }
                return true
            }
            switch field.kind {
            case .byte: cursor.cells(UInt8.self)[row] = (tag ^ field.byteMask) & 1
            case .int64:
                guard let bits = self.integer(tag: tag, field) else { return false }
                cursor.cells(UInt64.self)[row] = bits
            case .int128, .interval:
                guard let high = self.integer(tag: tag, field),
                    let low = field.kind == .interval ? 0 : self.integer(tag: self.byte(), field)
                else { return false }
                cursor.cells(TextView.self)[row] = TextView(head: low, tail: high)
            case .double:
                let bits = self.word(length: 8) ^ field.mask
                cursor.cells(UInt64.self)[row] = bits >> 63 == 1 ? bits ^ 1 << 63 : ~bits
            case .text:
                guard let text = self.text(field, &arena) else { return false }
                cursor.cells(TextView.self)[row] = text
            }
            return true
        }

        @inline(__always) mutating func text(_ field: Field, _ arena: inout TextArena) -> TextView? {
            let start = self.offset
            var end = start
            while field.mask == 0, end < self.bytes.count {
                let special = RowCodec.specialBytes(in: self.bytes.word(at: end))
                guard special != 0 else {
                    end &+= 8
                    continue
                }
                end &+= special.trailingZeroBitCount &>> 3
                guard end < self.bytes.count, self.bytes[end] == 0 else { break }
                self.offset = end &+ 1
                return TextView(padded: self.bytes[start..<end])
            }
            guard let (text, length) = Self.unescaped(self.bytes.dropFirst(start), field.byteMask, &arena) else {
                return nil
            }
            self.offset = start &+ length
            return text
        }

        /// Decodes the escaped string at the start of `bytes`, and returns it with its encoded length.
        static func unescaped(_ bytes: Bytes, _ mask: UInt8, _ arena: inout TextArena) -> (TextView, Int)? {
            guard let end = (0..<bytes.count).first(where: { bytes[$0] == mask }) else { return nil }
            let text = arena.reserve(end)
            var (offset, count) = (0, 0)
            while offset < end {
                let isEscape = bytes[offset] ^ mask == 1
                text[count] = isEscape ? (bytes[offset + 1] ^ mask) &- 1 : bytes[offset] ^ mask
                offset += isEscape ? 2 : 1
                count += 1
            }
            return (arena.commit(count), end + 1)
        }

        @inline(__always) mutating func readForm(_ cursor: Cursor, _ row: Int) {
            switch cursor.field.kind {
            case .double: if self.byte() == 1 { cursor.cells(UInt64.self)[row] = 1 << 63 }
            case .interval: cursor.cells(TextView.self)[row].head = self.word(length: 8)
            default: break
            }
        }
    }
}

extension QueryError {
    /// The error for an operator state entry that does not match the expected layout.
    static let damagedState = QueryError(
        "damaged-state",
        "cannot read the state of an operator: an entry does not have the expected layout",
        help: "resume from an earlier checkpoint or savepoint",
        cause: .permanent
    )
}
