internal import CPageKernels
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

    /// Returns the bitmap of unread definition levels, unless they are wider than a bit or one run without NULLs.
    func nullBitmap(entries: Range<Int>) -> NullBitmap? {
        var copy = self
        guard self.width == 1, self.offset == 0, (try? copy.take(entries.count, ifAll: 1)) == false else { return nil }
        return NullBitmap(self.bytes, entries: entries)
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
    ///
    /// The output must have space for all values.
    mutating func read(_ count: Int, _ picks: Picks? = nil, into values: Cells<UInt32>) throws(QueryError) {
        // Unpacking all values with vector instructions is faster than extracting more than an eighth of them.
        if let picks, picks.count * 8 > count {
            try self.read(count, into: values)
            for index in 0..<picks.count { values[index] = values[picks[index]] }
            return
        }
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
        while done < count, bit & 7 != 0 {
            values[done] = Self.value(self.bytes, bit: bit, width: self.width)
            bit &+= self.width
            done &+= 1
        }
        guard done < count else { return }
        let groups = (count &- done &+ 7) / 8
        unsafe weir_page_unpack(self.bytes.base + bit / 8, groups, self.width, values.base + done)
    }
}

extension Cells where Element == UInt32 {
    /// Returns whether the first `count` values are all less than `limit`.
    func allAreBelow(_ limit: Int, count: Int) -> Bool {
        unsafe count == 0 || Int(weir_page_maximum(self.base, count)) < limit
    }
}
