package import Columns
package import Expressions

/// The sort direction and NULL placement of one sort key.
package struct KeyOrder: Hashable {
    package var isDescending = false
    package var areNullsFirst = false

    package init(isDescending: Bool = false, areNullsFirst: Bool = false) {
        self.isDescending = isDescending
        self.areNullsFirst = areNullsFirst
    }

    /// The XOR mask that inverts the encoding of a descending key.
    var mask: UInt64 { self.isDescending ? .max : 0 }

    /// The first byte of a NULL's encoding.
    ///
    /// The first byte of any other value is 1.
    var nullMarker: UInt8 { self.areNullsFirst ? 0 : 2 }
}

extension SortKey {
    package var keyOrder: KeyOrder { KeyOrder(isDescending: self.isDescending, areNullsFirst: self.areNullsFirst) }
}

extension Column {
    /// Returns the values in a canonical form in which equal values have equal bytes.
    ///
    /// Only intervals need a conversion.
    package func asKey(of type: SQLType) -> Column {
        guard type == .interval else { return self }
        let intervals = self.int128s
        return .computed(.int128, count: self.count, nulls: self.nulls) { (intervals[$0] >> 64) << 64 }
    }
}

/// An order-preserving binary encoding of keys.
///
/// Each key has a marker byte, which determines the position of NULL, followed by its value, which is inverted for
/// descending order. A number is big-endian and unsigned, with a single encoding for zero and for NaN, which sorts as
/// the greatest double. Text ends with a zero byte, and its bytes 0 and 1 are written as `01 01` and `01 02`. No
/// encoding is a prefix of another.
package enum KeyEncoding {
    @inline(__always) static func word(_ value: Int64) -> UInt64 { UInt64(bitPattern: value) ^ (1 << 63) }

    @inline(__always) static func word(_ value: Double) -> UInt64 {
        let bits = RowHashes.canonicalBits(value)
        return bits >> 63 == 0 ? bits | (1 << 63) : ~bits
    }

    /// Returns a binary column with the encoded keys of each row.
    package static func encode(_ keys: [Column], _ orders: [KeyOrder], count: Int) -> Column {
        let fixedBytes = keys.reduce(0) { $0 + 1 + ($1.storage == .bytes ? 1 : $1.storage.width) }
        let positions = Buffer(byteCount: count * 8, isZeroed: true)
        defer { extendLifetime(positions) }
        let ends = positions.cells(Int.self)
        for key in keys where key.storage == .bytes { self.addLengths(of: key, to: ends) }
        var total = 0
        for row in 0..<count { (ends[row], total) = (total, total &+ ends[row] &+ fixedBytes) }
        let heap = Buffer(byteCount: total)
        for (key, order) in zip(keys, orders) { self.write(key, order, to: heap.cells(), at: ends) }
        var result = Column(.bytes, count: count)
        let (views, bytes) = (result.texts, heap.bytes)
        for row in 0..<count { views[row] = TextView(padded: bytes[(row == 0 ? 0 : ends[row &- 1])..<ends[row]]) }
        result.owners = [heap]
        return result
    }

    private static func addLengths(of key: Column, to lengths: Cells<Int>) {
        let texts = key.texts
        for row in 0..<lengths.count {
            let bytes = texts.bytes(at: row)
            var length = bytes.count
            for index in 0..<bytes.count { length &+= bytes[index] < 2 ? 1 : 0 }
            lengths[row] &+= length
        }
    }

    private static func write(_ key: Column, _ order: KeyOrder, to heap: Cells<UInt8>, at ends: Cells<Int>) {
        let (nulls, marker, mask) = (key.nullFlags, order.nullMarker, order.mask)
        func putByte(_ byte: UInt8, _ row: Int) {
            heap[ends[row]] = byte
            ends[row] &+= 1
        }
        func putWord(_ word: UInt64, _ row: Int) {
            unsafe UnsafeMutableRawPointer(heap.base + ends[row]).storeBytes(
                of: (word ^ mask).bigEndian,
                as: UInt64.self
            )
            ends[row] &+= 8
        }
        for row in 0..<ends.count { putByte(nulls?[row] == 1 ? marker : 1, row) }
        switch key.storage {
        case .byte:
            let flags = key.flags
            for row in 0..<ends.count { putByte(flags[row] ^ UInt8(truncatingIfNeeded: mask), row) }
        case .int64:
            let values = key.int64s
            for row in 0..<ends.count { putWord(self.word(values[row]), row) }
        case .double:
            let values = key.doubles
            for row in 0..<ends.count { putWord(self.word(values[row]), row) }
        case .int128:
            let values = key.int128s
            for row in 0..<ends.count {
                putWord(self.word(Int64(truncatingIfNeeded: values[row] >> 64)), row)
                putWord(UInt64(truncatingIfNeeded: values[row]), row)
            }
        case .bytes: self.write(key.texts, mask: UInt8(truncatingIfNeeded: mask), to: heap, at: ends)
        }
    }

    private static func write(_ texts: Cells<TextView>, mask: UInt8, to heap: Cells<UInt8>, at ends: Cells<Int>) {
        for row in 0..<ends.count {
            let bytes = texts.bytes(at: row)
            var end = ends[row]
            for index in 0..<bytes.count {
                var byte = bytes[index]
                if byte < 2 {
                    heap[end] = 1 ^ mask
                    end &+= 1
                    byte &+= 1
                }
                heap[end] = byte ^ mask
                end &+= 1
            }
            heap[end] = mask
            ends[row] = end &+ 1
        }
    }
}

/// A stored value whose comparison order matches that of ``KeyEncoding``.
protocol OrderedCell: BitwiseCopyable {
    func sortsBefore(_ other: Self) -> Bool
}

extension UInt8: OrderedCell {
    @inline(__always) func sortsBefore(_ other: UInt8) -> Bool { self < other }
}

extension Int64: OrderedCell {
    @inline(__always) func sortsBefore(_ other: Int64) -> Bool { self < other }
}

extension Int128: OrderedCell {
    @inline(__always) func sortsBefore(_ other: Int128) -> Bool { self < other }
}

extension Double: OrderedCell {
    @inline(__always) func sortsBefore(_ other: Double) -> Bool { self < other || (other.isNaN && !self.isNaN) }
}

extension TextView: OrderedCell {
    @inline(__always) func sortsBefore(_ other: TextView) -> Bool {
        let (left, right) = ((self.head >> 32).byteSwapped, (other.head >> 32).byteSwapped)
        guard left == right else { return left < right }
        guard self.isInline, other.isInline else { return self.compareBytes(with: other) < 0 }
        return self.tail == other.tail ? self.count < other.count : self.tail.byteSwapped < other.tail.byteSwapped
    }

    /// Returns a negative number, zero or a positive number if this value sorts before, equal to or after the other.
    func compareBytes(with other: TextView) -> Int {
        var pair = (self, other)
        return unsafe withUnsafeMutablePointer(to: &pair) { pointer in
            let views = unsafe Cells<TextView>(pointer, count: 2)
            return views.bytes(at: 0).compare(views.bytes(at: 1))
        }
    }
}
