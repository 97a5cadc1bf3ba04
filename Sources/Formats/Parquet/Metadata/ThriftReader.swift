internal import Columns

/// The type of a value in Thrift's compact protocol.
enum ThriftType: UInt8 {
    case `true` = 1
    case `false`, byte, int16, int32, int64, double, binary, list, set, map, structure, uuid
}

/// A reader of Thrift's compact protocol.
///
/// After the first error, the reader returns zeros and reports no more fields, so the caller only needs to check
/// ``failure`` once at the end.
///
/// Source: `thrift-compact-protocol.md` in the Apache Thrift repository.
struct ThriftReader {
    /// The maximum nesting depth when skipping values.
    private static let depthLimit = 32

    let bytes: Bytes
    private(set) var offset = 0
    private(set) var failure: String?

    /// Whether the failure was an unexpected end of input, so that a retry with more bytes may succeed.
    private(set) var isTruncated = false

    /// The type of the next value.
    private var type = ThriftType.structure

    init(_ bytes: Bytes) { self.bytes = bytes }

    mutating func fail(_ reason: String) {
        if self.failure == nil { self.failure = reason }
    }

    private mutating func failAtEnd() {
        if self.failure == nil { self.isTruncated = true }
        self.fail("it is truncated")
    }

    private mutating func expect(_ isExpected: Bool) -> Bool {
        if !isExpected { self.fail("a field has the wrong type") }
        return self.failure == nil
    }

    private mutating func byte() -> UInt8 { self.take(1).first.map { self.bytes[$0] } ?? 0 }

    private mutating func take(_ count: Int) -> Range<Int> {
        if count > self.bytes.count - self.offset { self.failAtEnd() }
        guard self.failure == nil else { return 0..<0 }
        self.offset += count
        return self.offset - count..<self.offset
    }

    private mutating func varint() -> UInt64 {
        if let value = self.bytes.varint(at: &self.offset) { return value }
        if self.offset == self.bytes.count { self.failAtEnd() } else { self.fail("an integer is too long") }
        return 0
    }

    private mutating func zigzag() -> Int {
        let value = self.varint()
        return Int(truncatingIfNeeded: (value >> 1) ^ (0 &- (value & 1)))
    }

    private mutating func type(_ code: UInt8) -> ThriftType {
        if let type = ThriftType(rawValue: code & 15) { return type }
        self.fail("a field has an unknown type")
        return .true
    }

    /// Moves to the next field of a structure, or returns false at its end.
    ///
    /// `field` is nil before the first field, and is set to the field's identifier.
    mutating func next(_ field: inout Int?) -> Bool {
        guard self.expect(field != nil || self.type == .structure) else { return false }
        let header = self.byte()
        guard header != 0 else { return false }
        self.type = self.type(header)
        field = header >> 4 == 0 ? self.zigzag() : (field ?? 0) &+ Int(header >> 4)
        return self.failure == nil
    }

    mutating func boolean() -> Bool { self.expect(self.type == .true || self.type == .false) && self.type == .true }

    mutating func integer() -> Int {
        if self.type == .byte { return Int(Int8(bitPattern: self.byte())) }
        return self.expect(self.type == .int32 || self.type == .int64 || self.type == .int16) ? self.zigzag() : 0
    }

    var isAtBinary: Bool { self.type == .binary }

    /// Returns the position of a binary value in ``bytes``.
    mutating func binary() -> Range<Int> {
        guard self.expect(self.type == .binary) else { return 0..<0 }
        return self.take(Int(clamping: self.varint()))
    }

    mutating func string() -> String {
        let range = self.binary()
        return self.bytes[range].string
    }

    /// Reads a union and returns the field ID of its member, skipping the member's contents.
    mutating func union() -> Int {
        var (field, member): (Int?, Int) = (nil, 0)
        while self.next(&field) {
            member = field ?? 0
            self.skip()
        }
        return member
    }

    /// Calls `element` for each element of a list.
    ///
    /// Each element takes at least one byte, so the size of the input limits the number of calls.
    mutating func list(_ element: (inout ThriftReader) -> Void) {
        guard self.expect(self.type == .list || self.type == .set) else { return }
        let header = self.byte()
        let count = header >> 4 == 15 ? Int(clamping: self.varint()) : Int(header >> 4)
        guard count > 0 else { return }
        let type = self.elementType(header)
        for _ in 0..<count {
            guard self.failure == nil else { return }
            self.type = type
            element(&self)
        }
    }

    /// Decodes the element type of a collection.
    ///
    /// Inside collections, each boolean occupies one byte.
    private mutating func elementType(_ code: UInt8) -> ThriftType {
        let type = self.type(code)
        return type == .true || type == .false ? .byte : type
    }

    mutating func skip(depth: Int = 0) {
        guard depth < Self.depthLimit else { return self.fail("it is nested too deeply") }
        switch self.type {
        case .true, .false: break
        case .byte, .int16, .int32, .int64: _ = self.integer()
        case .double: _ = self.take(8)
        case .uuid: _ = self.take(16)
        case .binary: _ = self.binary()
        case .list, .set: self.list { $0.skip(depth: depth + 1) }
        case .structure:
            var field: Int?
            while self.next(&field) { self.skip(depth: depth + 1) }
        case .map:
            var count = self.varint()
            let types = count == 0 ? 0 : self.byte()
            while count > 0, self.failure == nil {
                self.type = self.elementType(types >> 4)
                self.skip(depth: depth + 1)
                self.type = self.elementType(types)
                self.skip(depth: depth + 1)
                count -= 1
            }
        }
    }
}
