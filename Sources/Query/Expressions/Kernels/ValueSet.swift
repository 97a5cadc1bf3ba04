internal import CColumnKernels
internal import Columns

/// The constants of an `IN` list.
///
/// A short list is tested with one pass over the column per value. A longer list uses a hash table.
final class ValueSet {
    private static let passLimit = 8

    /// A sparse table makes the branch for an absent value predictable.
    private static let slotMinimum = 1_000

    private let type: SQLType
    private let isNegated: Bool
    private let hasNull: Bool
    private let keys: Column

    /// An open-addressing hash table whose slots hold an index into `keys` plus one, or nil for a short list.
    private var slots: Buffer?

    init(_ values: [Scalar], _ type: SQLType, isNegated: Bool) {
        var known: Set<Scalar> = [.null]
        self.type = type
        self.isNegated = isNegated
        self.hasNull = values.contains(.null)
        self.keys = Self.keys(Column(type.storage, values.filter { known.insert($0).inserted }), type)
        guard self.keys.count > Self.passLimit else { return }
        let capacity = 1 << (Int.bitWidth - max(4 * self.keys.count, Self.slotMinimum).leadingZeroBitCount)
        let buffer = Buffer(byteCount: capacity * 4, isZeroed: true)
        let (slots, hashes) = (buffer.cells(UInt32.self), RowHashes(of: [self.keys], count: self.keys.count))
        for position in 0..<self.keys.count {
            var slot = Int(hashes.values[position] >> 32) & (capacity - 1)
            while slots[slot] != 0 { slot = (slot + 1) & (capacity - 1) }
            slots[slot] = UInt32(position + 1)
        }
        self.slots = buffer
    }

    /// Normalises values so that equal numbers have identical bit patterns.
    private static func keys(_ column: Column, _ type: SQLType) -> Column {
        guard column.storage == .byte || column.storage == .double else {
            return type == .interval ? ComparisonKernel.lengths(column) : column.stored(as: type)
        }
        let result = Column(.int64, count: column.count)
        let words = result.values.cells(UInt64.self)
        for row in 0..<column.count {
            words[row] =
                column.storage == .byte ? UInt64(column.flags[row]) : RowHashes.canonicalBits(column.doubles[row])
        }
        return result
    }

    func contains(_ column: Column) -> Column {
        let (values, count) = (Self.keys(column, self.type), column.count)
        var result = Column(.byte, count: count, values: Buffer(byteCount: count, isZeroed: true))
        let flags = result.flags
        if let slots = self.slots {
            self.probe(values, slots.cells(), flags)
        } else {
            for position in 0..<self.keys.count { self.mark(values, position, flags) }
        }
        var nulls = column.nulls
        if self.hasNull {
            let buffer = column.copyOfNulls()
            let unknown = buffer.cells(UInt8.self)
            for row in 0..<count { unknown[row] |= flags[row] ^ 1 }
            nulls = buffer
        }
        if self.isNegated { for row in 0..<count { flags[row] ^= 1 } }
        result.setNulls(nulls)
        return result
    }

    private func mark(_ values: Column, _ position: Int, _ flags: Cells<UInt8>) {
        guard values.storage != .int64 else {
            let matches = ComparisonKernel.compare(.equal, values, self.keys[position])
            let found = matches.flags
            for row in 0..<values.count { flags[row] |= found[row] }
            return withExtendedLifetime(matches) {}
        }
        let key = self.keys.values.cells(TextView.self)[position]
        guard values.storage == .bytes, !key.isInline else {
            return unsafe weir_column_mark_pairs(
                values.values.cells(UInt64.self).base,
                values.count,
                key.head,
                key.tail,
                flags.base
            )
        }
        let (texts, bytes) = (values.texts, key.outOfLine)
        let last = bytes.word(at: bytes.count - 8)
        for row in 0..<values.count where texts[row].head == key.head {
            let text = texts[row].outOfLine
            var difference = text.word(at: bytes.count &- 8) ^ last
            var offset = 4
            while offset &+ 8 < bytes.count {
                difference |= text.word(at: offset) ^ bytes.word(at: offset)
                offset &+= 8
            }
            flags[row] |= difference == 0 ? 1 : 0
        }
    }

    private func probe(_ values: Column, _ slots: Cells<UInt32>, _ flags: Cells<UInt8>) {
        let hashes = RowHashes(of: [values], count: values.count)
        switch values.storage {
        case .bytes: Self.probe(values.texts, self.keys.texts, hashes, slots, flags) { $0.equals($1) }
        case .int128: Self.probe(values.int128s, self.keys.int128s, hashes, slots, flags) { $0 == $1 }
        default: Self.probe(values.int64s, self.keys.int64s, hashes, slots, flags) { $0 == $1 }
        }
    }

    @inline(__always) private static func probe<Value>(
        _ values: Cells<Value>,
        _ keys: Cells<Value>,
        _ rowHashes: RowHashes,
        _ slots: Cells<UInt32>,
        _ flags: Cells<UInt8>,
        _ areEqual: (Value, Value) -> Bool
    ) {
        let (hashes, mask) = (rowHashes.values, slots.count - 1)
        for row in 0..<hashes.count {
            var slot = Int(hashes[row] >> 32) & mask
            while slots[slot] != 0, !areEqual(keys[Int(slots[slot]) &- 1], values[row]) { slot = (slot &+ 1) & mask }
            flags[row] = slots[slot] != 0 ? 1 : 0
        }
        withExtendedLifetime(rowHashes) {}
    }
}
