internal import Columns

/// A sorted selection of positions within a sequence of encoded values.
struct Picks {
    let rows: Cells<UInt32>
    let count: Int

    /// The row number, as used in `rows`, of the first value in the sequence.
    let base: Int

    @inline(__always) subscript(index: Int) -> Int { Int(self.rows[index]) &- self.base }
}

/// A decoder for the RLE/bit-packing hybrid encoding, in which levels and dictionary indexes are stored.
///
/// Both the input bytes and the output cells must be followed by the padding of a ``Buffer``.
///
/// Source: `Encodings.md` in the Apache Parquet format repository.
struct HybridDecoder {
    private let bytes: Bytes
    private let width: Int

    /// The offset of the next run's header.
    private var offset = 0

    /// The number of values that are left in the current run.
    private var left = 0

    /// The repeated value of an RLE run, or nil for a bit-packed run.
    private var repeated: UInt32?

    /// The position of the next value of a bit-packed run, in bits.
    private var bit = 0

    init(_ bytes: Bytes, width: Int) {
        precondition(width >= 0 && width <= 32, "the caller must validate the bit width")
        self.bytes = bytes
        self.width = width
    }

    /// Creates a decoder for one bit-packed run without a header.
    init(packed bytes: Bytes, width: Int) {
        self.init(bytes, width: width)
        self.offset = bytes.count
        self.left = bytes.count * 8 / width
    }

    static func width(ofMaximum maximum: Int) -> Int { Int.bitWidth - maximum.leadingZeroBitCount }

    private mutating func startRun() throws(QueryError) {
        while self.left == 0 {
            guard let header = self.bytes.varint(at: &self.offset), header <= UInt32.max else { throw Self.truncated }
            let (length, available) = (Int(header >> 1), self.bytes.count - self.offset)
            if header & 1 == 0 || self.width == 0 {
                let size = (self.width + 7) / 8
                guard size <= available else { throw Self.truncated }
                self.repeated = UInt32(self.bytes.word(at: self.offset) & ((1 << UInt64(size * 8)) - 1))
                self.left = header & 1 == 0 ? length : length * 8
                self.offset += size
            } else {
                // Some writers omit the padding of the last run.
                let size = length * self.width
                (self.repeated, self.bit) = (nil, self.offset * 8)
                self.left = size <= available ? length * 8 : available * 8 / self.width
                self.offset += min(size, available)
            }
        }
    }

    private static var truncated: QueryError { .damaged("a page has fewer levels or indexes than its header states") }

    @inline(__always) private mutating func consume(_ count: Int) {
        self.left &-= count
        self.bit &+= count &* self.width
    }

    /// Skips the next `count` values if they are all in one RLE run of `value`, and returns whether it did.
    mutating func take(_ count: Int, ifAll value: Int) throws(QueryError) -> Bool {
        if self.left == 0 { try self.startRun() }
        guard self.left >= count, self.repeated == UInt32(value) else { return false }
        self.left -= count
        return true
    }

    mutating func skip(_ count: Int) throws(QueryError) {
        var rest = count
        while rest > 0 {
            if self.left == 0 { try self.startRun() }
            let step = min(rest, self.left)
            self.consume(step)
            rest -= step
        }
    }

    /// Consumes `count` values, and stores either all of them or only those that `picks` selects.
    mutating func read(_ count: Int, _ picks: Picks? = nil, into values: Cells<UInt32>) throws(QueryError) {
        var (done, picked) = (0, 0)
        while done < count {
            if self.left == 0 { try self.startRun() }
            let step = min(count &- done, self.left)
            if let picks {
                picked = self.pick(picks, from: picked, in: done..<done &+ step, into: values)
            } else if let value = self.repeated {
                for index in done..<done &+ step { values[index] = value }
            } else {
                self.unpack(step, into: values.dropping(done))
            }
            self.consume(step)
            done &+= step
        }
    }

    /// Stores the selected values of the current run, and returns the index of the next entry of `picks`.
    private func pick(_ picks: Picks, from first: Int, in range: Range<Int>, into values: Cells<UInt32>) -> Int {
        var index = first
        if let value = self.repeated {
            while index < picks.count, picks[index] < range.upperBound {
                values[index] = value
                index &+= 1
            }
            return index
        }
        let (bytes, width) = (self.bytes, self.width)
        let origin = self.bit &- range.lowerBound &* width
        while index < picks.count, picks[index] < range.upperBound {
            values[index] = Self.value(bytes, bit: origin &+ picks[index] &* width, width: width)
            index &+= 1
        }
        return index
    }

    @inline(__always) private static func value(_ bytes: Bytes, bit: Int, width: Int) -> UInt32 {
        let word = bytes.word(at: bit &>> 3) &>> UInt64(truncatingIfNeeded: bit & 7)
        return UInt32(truncatingIfNeeded: word & ((1 &<< UInt64(truncatingIfNeeded: width)) &- 1))
    }

    /// Unpacks the next values of a bit-packed run.
    ///
    /// It may overwrite up to seven elements past the end of the output.
    private func unpack(_ count: Int, into values: Cells<UInt32>) {
        var (bit, done) = (self.bit, 0)
        while done < count, bit & 7 != 0 || self.width > 20 {
            values[done] = Self.value(self.bytes, bit: bit, width: self.width)
            bit &+= self.width
            done &+= 1
        }
        guard done < count else { return }
        let groups = (count &- done &+ 7) / 8
        let from = self.bytes.dropping(bit / 8)
        let to = unsafe Cells<UInt32>(UnsafeMutableRawPointer(values.dropping(done).base), count: groups * 8)
        switch self.width {
        case 1: Self.unpack(groups, 1, from, to)
        case 2: Self.unpack(groups, 2, from, to)
        case 3: Self.unpack(groups, 3, from, to)
        case 4: Self.unpack(groups, 4, from, to)
        case 5: Self.unpack(groups, 5, from, to)
        case 6: Self.unpack(groups, 6, from, to)
        case 7: Self.unpack(groups, 7, from, to)
        case 8: Self.unpack(groups, 8, from, to)
        case 9: Self.unpack(groups, 9, from, to)
        case 10: Self.unpack(groups, 10, from, to)
        case 11: Self.unpack(groups, 11, from, to)
        case 12: Self.unpack(groups, 12, from, to)
        case 13: Self.unpack(groups, 13, from, to)
        case 14: Self.unpack(groups, 14, from, to)
        case 15: Self.unpack(groups, 15, from, to)
        case 16: Self.unpack(groups, 16, from, to)
        case 17: Self.unpack(groups, 17, from, to)
        case 18: Self.unpack(groups, 18, from, to)
        case 19: Self.unpack(groups, 19, from, to)
        default: Self.unpack(groups, 20, from, to)
        }
    }

    /// Unpacks groups of eight values, using shifts that become constants after inlining.
    @inline(__always) private static func unpack(_ groups: Int, _ width: Int, _ from: Bytes, _ to: Cells<UInt32>) {
        for group in 0..<groups {
            let (source, target) = (from.dropping(group &* width), to.dropping(group &* 8))
            for index in 0..<8 { target[index] = self.value(source, bit: index &* width, width: width) }
        }
    }
}

extension Cells where Element == UInt32 {
    /// Returns whether the first `count` values are all less than `limit`, which is at most `Int32.max`.
    func allAreBelow(_ limit: Int, count: Int) -> Bool {
        let last = UInt32(truncatingIfNeeded: limit &- 1)
        var signs: UInt32 = 0
        for index in 0..<count { signs |= self[index] | (last &- self[index]) }
        return signs >> 31 == 0
    }
}
