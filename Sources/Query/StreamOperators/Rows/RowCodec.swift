internal import Columns
internal import QueryEngine

/// A compact, reversible and order-preserving encoding of rows.
///
/// Each value starts with a tag, which is 0 or 255 for NULL. For an integer, the tag holds the length and is followed
/// by the significant bytes. Text ends with a zero byte, and its bytes 0 and 1 are written as `01 01` and `01 02`. All
/// bytes of a descending value are inverted. No encoding is a prefix of another.
///
/// Equal values have equal encodings. Values that compare equal can still differ in their *form*: the sign of a zero,
/// or the months and days of an interval. The forms are stored in ``formBytes`` bytes after the last value. This format
/// is persisted in checkpoints.
struct RowCodec {
    enum Kind: UInt8 {
        case byte
        case int64
        case int128
        case interval
        case double
        case text
    }

    /// The encoding of one column.
    struct Field {
        let kind: Kind
        let nullTag: UInt8
        /// A mask with all bits set for a descending column, and zero otherwise.
        let mask: UInt64

        var byteMask: UInt8 { UInt8(truncatingIfNeeded: self.mask) }
        var formBytes: Int { self.kind == .double ? 1 : self.kind == .interval ? 8 : 0 }
    }

    /// A field with pointers to a column's memory, for loops that must avoid reference counting.
    @safe struct Cursor {
        let field: Field
        let values: UnsafeMutableRawPointer
        let nulls: UnsafeMutablePointer<UInt8>?

        init(_ field: Field, _ column: Column) {
            self.field = field
            unsafe self.values = unsafe column.values.base
            unsafe self.nulls = unsafe column.nullFlags?.base
        }

        @inline(__always) func cells<Element>(_: Element.Type) -> Cells<Element> {
            unsafe Cells(self.values, count: .max)
        }
    }

    static let valueTag: UInt8 = 0x80

    /// The maximum encoded length of one value, including its representation details but excluding string contents.
    private static let valueBytesLimit = 18

    let types: [SQLType]
    let fields: [Field]

    /// The length of the row suffix that records representation details, such as the sign of a zero.
    let formBytes: Int

    /// Creates a codec.
    ///
    /// Columns without an entry in `orders` sort in ascending order, with NULL last.
    ///
    /// Without `keepsForms`, a decoded value compares equal to the original but may be represented differently, for
    /// example as 0.0 instead of -0.0.
    init(_ types: [SQLType], orders: [KeyOrder] = [], keepsForms: Bool = true) {
        self.types = types
        self.fields = types.enumerated().map { index, type in
            let order = index < orders.count ? orders[index] : KeyOrder()
            let kind: Kind =
                switch type.storage {
                case .byte: .byte
                case .int64: .int64
                case .int128: type == .interval ? .interval : .int128
                case .double: .double
                case .bytes: .text
                }
            return Field(kind: kind, nullTag: order.areNullsFirst ? 0 : 255, mask: order.isDescending ? .max : 0)
        }
        self.formBytes = keepsForms ? self.fields.reduce(0) { $0 + $1.formBytes } : 0
    }

    /// Returns the encoding of each row.
    func encode(_ batch: ColumnBatch) -> ByteRows {
        var rows = ByteRows()
        self.append(batch, to: &rows)
        return rows
    }

    /// Appends the encoding of each row to a list.
    func append(_ batch: ColumnBatch, to rows: inout ByteRows) {
        precondition(batch.columns.count == self.fields.count, "the rows must have the column types of the codec")
        defer { extendLifetime(batch) }
        var (cursors, texts) = ([Cursor](), [Cells<TextView>]())
        for (index, column) in batch.columns.enumerated() {
            precondition(
                column.storage == self.types[index].storage,
                "the rows must have the column types of the codec"
            )
            cursors.append(Cursor(self.fields[index], column))
            if column.storage == .bytes { texts.append(column.texts) }
        }
        let fixedBytes = Self.valueBytesLimit * cursors.count
        for row in 0..<batch.count {
            var limit = fixedBytes
            for column in texts { limit &+= 2 &* column[row].count }
            var writer = unsafe Writer(base: rows.reserve(limit))
            for cursor in cursors { writer.putValue(cursor, row) }
            if self.formBytes > 0 { for cursor in cursors { writer.putForm(cursor, row) } }
            rows.commit(writer.count)
        }
    }

    /// Returns the length of the first `count` values of an encoded row, or the row's length if it is corrupt.
    func length(ofFirst count: Int, in row: Bytes) -> Int {
        var end = 0
        for index in 0..<count {
            guard end < row.count else { return row.count }
            let (field, tag) = (self.fields[index], row[end])
            end &+= 1
            guard tag != field.nullTag else { continue }
            switch field.kind {
            case .byte: break
            case .int64, .interval: end &+= Self.length(tag: tag ^ field.byteMask)
            case .int128:
                end &+= Self.length(tag: tag ^ field.byteMask)
                if end < row.count { end &+= 1 &+ Self.length(tag: row[end] ^ field.byteMask) }
            case .double: end &+= 8
            case .text:
                while end < row.count, row[end] != field.byteMask { end &+= 1 }
                end &+= 1
            }
        }
        return min(end, row.count)
    }

    /// Returns the number of bytes that follow the tag of an integer.
    @inline(__always) static func length(tag: UInt8) -> Int {
        Int(tag >= Self.valueTag ? tag &- Self.valueTag : Self.valueTag &- 1 &- tag)
    }

    /// Returns a mask with the high bit set in each byte of `word` that is 0 or 1.
    ///
    /// Only the lowest set bit is guaranteed to be correct.
    @inline(__always) static func specialBytes(in word: UInt64) -> UInt64 {
        (word &- 0x0202_0202_0202_0202) & ~word & 0x8080_8080_8080_8080
    }

    /// A write position in reserved space, which has enough padding for writes of whole words.
    @safe private struct Writer {
        let base: UnsafeMutableRawPointer
        var count = 0

        @inline(__always) mutating func put(_ byte: UInt8) {
            unsafe self.base.storeBytes(of: byte, toByteOffset: self.count, as: UInt8.self)
            self.count &+= 1
        }

        @inline(__always) mutating func put(_ word: UInt64, length: Int) {
            unsafe self.base.storeBytes(of: word, toByteOffset: self.count, as: UInt64.self)
            self.count &+= length
        }

        @inline(__always) mutating func putInteger(_ bits: UInt64, isNegative: Bool, _ field: Field) {
            let sign: UInt64 = isNegative ? .max : 0
            let length = (71 &- (bits ^ sign).leadingZeroBitCount) &>> 3
            let tag = RowCodec.valueTag &+ UInt8(truncatingIfNeeded: length)
            self.put(tag ^ UInt8(truncatingIfNeeded: sign ^ field.mask))
            self.put(((bits ^ field.mask) &<< UInt64(truncatingIfNeeded: 64 &- 8 &* length)).bigEndian, length: length)
        }

        @inline(__always) mutating func putValue(_ cursor: Cursor, _ row: Int) {
            let field = cursor.field
            if let nulls = unsafe cursor.nulls, unsafe nulls[row] == 1 { return self.put(field.nullTag) }
            switch field.kind {
            case .byte: self.put((RowCodec.valueTag &+ cursor.cells(UInt8.self)[row]) ^ field.byteMask)
            case .int64:
                let value = cursor.cells(Int64.self)[row]
                self.putInteger(UInt64(bitPattern: value), isNegative: value < 0, field)
            case .int128, .interval:
                let words = cursor.cells(TextView.self)[row]
                self.putInteger(words.tail, isNegative: words.tail >> 63 == 1, field)
                if field.kind == .int128 { self.putInteger(words.head, isNegative: false, field) }
            case .double:
                let bits = RowHashes.canonicalBits(cursor.cells(Double.self)[row])
                self.put(RowCodec.valueTag)
                self.put(((bits >> 63 == 0 ? bits | 1 << 63 : ~bits) ^ field.mask).bigEndian, length: 8)
            case .text: self.putText(cursor.cells(TextView.self).bytes(at: row), field)
            }
        }

        @inline(__always) mutating func putText(_ text: Bytes, _ field: Field) {
            self.put(RowCodec.valueTag)
            var offset = 0
            while offset < text.count {
                let word = text.word(at: offset)
                let special = RowCodec.specialBytes(in: word)
                if special == 0, offset &+ 8 <= text.count {
                    self.put(word ^ field.mask, length: 8)
                    offset &+= 8
                    continue
                }
                let length = min(special.trailingZeroBitCount &>> 3, text.count &- offset)
                self.put(word ^ field.mask, length: length)
                offset &+= length
                guard offset < text.count else { break }
                self.put(1 ^ field.byteMask)
                self.put((text[offset] &+ 1) ^ field.byteMask)
                offset &+= 1
            }
            self.put(field.byteMask)
        }

        @inline(__always) mutating func putForm(_ cursor: Cursor, _ row: Int) {
            switch cursor.field.kind {
            case .double: self.put(cursor.cells(UInt64.self)[row] == 1 << 63 ? 1 : 0)
            case .interval: self.put(cursor.cells(TextView.self)[row].head.bigEndian, length: 8)
            default: break
            }
        }
    }
}
