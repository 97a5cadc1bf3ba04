internal import Columns

/// A cursor over binary data, which must be followed by readable padding.
///
/// A failed read moves the cursor to the end and returns an arbitrary value, so a loop needs only one check per record.
struct BinaryCursor {
    enum Problem: String {
        case truncated = "the data ends inside a value"
        case longNumber = "a number has more than 64 bits"
        case unknownBranch = "a union refers to a branch that its schema does not have"
        case tooDeep = "a value has more than 200 levels of nesting"
        case tooMany = "an array has too many empty elements"
        case trailingBytes = "bytes remain after the last value"
        case invalidTag = "a field has an invalid tag"
        case wrongWireType = "a field does not have the wire type of its schema"
    }

    /// The maximum nesting depth of a value, beyond which it is malformed.
    static var depthLimit: Int { 200 }

    let bytes: Bytes
    var offset = 0
    private(set) var problem: Problem?

    init(_ bytes: Bytes) { self.bytes = bytes }

    var remaining: Int { self.bytes.count &- self.offset }

    @inline(__always) mutating func fail(_ problem: Problem) {
        if case .none = self.problem { self.problem = problem }
        self.offset = self.bytes.count
    }

    @inline(__always) var isValid: Bool { if case .none = self.problem { true } else { false } }

    @inline(__always) func check() throws(QueryError) {
        if let problem = self.problem { throw .malformed(problem.rawValue) }
    }

    /// Throws unless all bytes have been read successfully.
    @inline(__always) mutating func finish() throws(QueryError) {
        if self.remaining > 0 { self.fail(.trailingBytes) }
        try self.check()
    }

    @inline(__always) mutating func skip(_ count: Int) {
        if UInt(bitPattern: count) <= UInt(bitPattern: self.remaining) {
            self.offset &+= count
        } else {
            self.fail(.truncated)
        }
    }

    @inline(__always) func bytes(since start: Int) -> Bytes {
        unsafe Bytes(self.bytes.base + start, count: self.offset &- start)
    }

    @inline(__always) mutating func take(_ count: Int) -> Bytes {
        let start = self.offset
        self.skip(count)
        return self.bytes(since: start)
    }

    /// Reads a little-endian number of 1 to 8 bytes.
    @inline(__always) mutating func word(_ count: Int) -> UInt64 {
        let word = self.bytes.word(at: self.offset)
        self.skip(count)
        return word & (UInt64.max &>> UInt64(truncatingIfNeeded: 64 &- 8 &* count))
    }

    /// Reads a number in base 128, without a branch on its length if it has at most 8 bytes.
    @inline(__always) mutating func varint() -> UInt64 {
        let word = self.bytes.word(at: self.offset)
        let stops = ~word & 0x8080_8080_8080_8080
        var value = word & (stops ^ (stops &- 1))
        value = (value & 0x007F_007F_007F_007F) | (value & 0x7F00_7F00_7F00_7F00) &>> 1
        value = (value & 0x0000_3FFF_0000_3FFF) | (value & 0x3FFF_0000_3FFF_0000) &>> 2
        value = (value & 0x0FFF_FFFF) | (value & 0x0FFF_FFFF_0000_0000) &>> 4
        if _fastPath(stops != 0) {
            self.skip(stops.trailingZeroBitCount &>> 3 &+ 1)
            return value
        }
        let rest = self.bytes.word(at: self.offset &+ 8)
        let last: UInt64 = rest & 0x80 == 0 ? 0 : (rest &>> 8) & 0xFF
        self.skip(rest & 0x80 == 0 ? 9 : 10)
        if last > 1 { self.fail(.longNumber) }
        value |= (rest & 0x7F) &<< 56
        return value | last &<< 63
    }

    /// Reads a number in base 128 that usually has one byte.
    @inline(__always) mutating func shortVarint() -> UInt64 {
        _fastPath(self.bytes.word(at: self.offset) & 0x80 == 0) ? self.word(1) : self.varint()
    }

    /// Reads a length, a count or an index in Avro's encoding.
    @inline(__always) mutating func count() -> Int { Int(self.shortVarint().zigzagDecoded) }

    /// Reads bytes that follow their length in Avro's encoding.
    @inline(__always) mutating func counted() -> Bytes { self.take(self.count()) }

    /// Reads the header of a block of an Avro array or map, and returns its number of elements, which is 0 at the end.
    @inline(__always) mutating func blockCount() -> Int {
        let count = self.count()
        if count < 0 { _ = self.varint() }
        return self.isValid ? Int(clamping: count.magnitude) : 0
    }
}

extension UInt64 {
    @inline(__always) var zigzagDecoded: Int64 { Int64(bitPattern: (self &>> 1) ^ (0 &- (self & 1))) }
}

extension TextWriter {
    /// Appends a signed number in Avro's encoding.
    @inline(__always) mutating func append(zigzag value: some BinaryInteger) {
        let value = Int64(truncatingIfNeeded: value)
        var rest = UInt64(bitPattern: (value &<< 1) ^ (value &>> 63))
        while rest >= 0x80 {
            self.append(byte: UInt8(truncatingIfNeeded: rest) | 0x80)
            rest &>>= 7
        }
        self.append(byte: UInt8(truncatingIfNeeded: rest))
    }

    /// Appends a little-endian number of at most 8 bytes.
    @inline(__always) mutating func append(word: UInt64, count: Int) {
        guard self.reserve(8) else { return }
        unsafe UnsafeMutableRawPointer(self.cells.base + self.count).storeBytes(of: word, as: UInt64.self)
        self.count &+= count
    }

    mutating func append(counted bytes: some Collection<UInt8>) {
        self.append(zigzag: bytes.count)
        for byte in bytes { self.append(byte: byte) }
    }
}
