/// A fast implementation of the ``ValueCodec`` format for typical messages and states.
///
/// It handles only values of limited size and depth that contain no function or long integer, and it reports no errors.
/// If it cannot handle a value, the caller must use ``ValueCodec``, which produces the same result or explains the
/// failure.
enum ShortValueCodec {
    private typealias Mark = ValueCodec.Mark

    /// The maximum size of an encoding.
    static var bytesLimit: Int { 64 << 10 }
    private static var depthLimit: Int { 8 }

    /// The free space that is reserved before a value is written.
    static var reservedBytes: Int { 256 }

    // MARK: Encoding

    /// Appends the encoding of a value, or returns false and appends nothing.
    @inline(__always)
    static func append(_ value: Value, to buffer: inout ByteBuffer) -> Bool {
        buffer.reserve(Self.reservedBytes)
        let start = unsafe buffer.end
        guard let end = unsafe Self.write(value, at: start, limit: start + min(buffer.spareCount, Self.bytesLimit))
        else { return false }
        unsafe buffer.accept(upTo: end)
        return true
    }

    /// Writes a value's encoding without going past `limit`, and returns the end position.
    @inline(__always)
    static func write(
        _ value: Value,
        at start: UnsafeMutablePointer<UInt8>,
        limit: UnsafeMutablePointer<UInt8>
    ) -> UnsafeMutablePointer<UInt8>? {
        guard value.isText else { return unsafe Self.writeNested(value, at: start, limit: limit, depth: 0) }
        guard unsafe value.count < limit - start else { return nil }
        unsafe start[0] = Self.mark(ofText: value)
        unsafe value.text.copy(to: start + 1)
        return unsafe start + 1 + value.count
    }

    @inline(__always)
    private static func mark(ofText value: Value) -> UInt8 {
        value.has(.string) ? Mark.string : value.has(.symbol) ? Mark.symbol : Mark.keyword
    }

    @inline(__always)
    private static func writeNested(
        _ value: Value,
        at start: UnsafeMutablePointer<UInt8>,
        limit: UnsafeMutablePointer<UInt8>,
        depth: Int
    ) -> UnsafeMutablePointer<UInt8>? {
        let (space, payload) = unsafe (limit - start, UnsafeMutableRawPointer(start + 1))
        guard space >= 9 else { return nil }
        if value.isText {
            guard value.count &+ 5 <= space else { return nil }
            unsafe start[0] = Self.mark(ofText: value)
            unsafe payload.storeBytes(of: UInt32(truncatingIfNeeded: value.count).littleEndian, as: UInt32.self)
            unsafe value.text.copy(to: start + 5)
            return unsafe start + 5 + value.count
        }
        if value.has(.integer) || value.has(.float) {
            unsafe start[0] = value.has(.integer) ? Mark.integer : Mark.float
            unsafe payload.storeBytes(of: value.bits.littleEndian, as: UInt64.self)
            return unsafe start + 9
        }
        guard value.isScalar else { return unsafe Self.writeCollection(value, at: start, limit: limit, depth: depth) }
        unsafe start[0] = value.has(.nil) ? Mark.nil : value.bits == 0 ? Mark.false : Mark.true
        return unsafe start + 1
    }

    @inline(never)
    private static func writeCollection(
        _ value: Value,
        at start: UnsafeMutablePointer<UInt8>,
        limit: UnsafeMutablePointer<UInt8>,
        depth: Int
    ) -> UnsafeMutablePointer<UInt8>? {
        guard value.isCollection, depth < Self.depthLimit else { return nil }
        unsafe start[0] = value.has(.list) ? Mark.list : value.has(.map) ? Mark.map : Mark.set
        let count = UInt32(truncatingIfNeeded: value.count)
        unsafe UnsafeMutableRawPointer(start + 1).storeBytes(of: count.littleEndian, as: UInt32.self)
        let parts = value.parts
        var (cursor, index) = unsafe (start + 5, 0)
        while index < parts.count {
            guard let end = unsafe Self.writeNested(parts[index], at: cursor, limit: limit, depth: depth &+ 1) else {
                return nil
            }
            unsafe cursor = end
            index &+= 1
        }
        return unsafe cursor
    }

    // MARK: Decoding

    /// Decodes a value that occupies all of `bytes`, or returns nil.
    ///
    /// Decoded strings point into `bytes`. The input may be malformed.
    @inline(__always)
    static func decode(_ bytes: Bytes, in arena: inout Arena) -> Value? {
        guard bytes.count > 0, bytes.count <= Self.bytesLimit else { return nil }
        if Self.isText(bytes[0]) { return Value(Self.tag(ofText: bytes[0]), text: bytes.slice(1, bytes.count)) }
        let limit = unsafe bytes.start + bytes.count
        let (value, end) = unsafe Self.readNested(at: bytes.start, limit: limit, depth: 0, in: &arena)
        return unsafe end == limit ? value : nil
    }

    @inline(__always)
    private static func isText(_ mark: UInt8) -> Bool { mark >= Mark.string && mark <= Mark.symbol }

    @inline(__always)
    private static func tag(ofText mark: UInt8) -> Value.Tag {
        mark == Mark.string ? .string : mark == Mark.symbol ? .symbol : .keyword
    }

    /// Reads the value at `start`, which must be before `limit`.
    ///
    /// The returned end position is nil if this codec cannot handle the value.
    @inline(__always)
    private static func readNested(
        at start: UnsafePointer<UInt8>,
        limit: UnsafePointer<UInt8>,
        depth: Int,
        in arena: inout Arena
    ) -> (Value, end: UnsafePointer<UInt8>?) {
        let rest = unsafe Bytes(start: start, count: limit - start)
        let mark = rest[0]
        if Self.isText(mark) {
            guard rest.count >= 5 else { return (.nil, nil) }
            let end = 5 &+ Int(rest.littleEndian(UInt32.self, at: 1))
            guard end <= rest.count else { return (.nil, nil) }
            return unsafe (Value(Self.tag(ofText: mark), text: rest.slice(5, end)), start + end)
        }
        if mark == Mark.integer || mark == Mark.float {
            guard rest.count >= 9 else { return (.nil, nil) }
            let bits = rest.littleEndian(UInt64.self, at: 1)
            return unsafe (Value(mark == Mark.integer ? .integer : .float, bits: bits), start + 9)
        }
        guard mark >= Mark.nil, mark <= Mark.true else { return unsafe Self.readCollection(rest, depth, in: &arena) }
        return unsafe (mark == Mark.nil ? .nil : Value(mark == Mark.true), start + 1)
    }

    @inline(never)
    private static func readCollection(
        _ rest: Bytes,
        _ depth: Int,
        in arena: inout Arena
    ) -> (Value, end: UnsafePointer<UInt8>?) {
        let mark = rest[0]
        guard mark >= Mark.list, mark <= Mark.set, rest.count >= 5, depth < Self.depthLimit else {
            return (.nil, nil)
        }
        let count = Int(rest.littleEndian(UInt32.self, at: 1)) &<< (mark == Mark.map ? 1 : 0)
        guard count < rest.count, let parts = arena.makeElements(count) else { return (.nil, nil) }
        let limit = unsafe rest.start + rest.count
        var (cursor, index) = unsafe (rest.start + 5, 0)
        while index < count {
            guard unsafe cursor < limit else { return (.nil, nil) }
            let (value, end) = unsafe Self.readNested(at: cursor, limit: limit, depth: depth &+ 1, in: &arena)
            guard let end = unsafe end else { return (.nil, nil) }
            parts[index] = value
            unsafe cursor = end
            index &+= 1
        }
        return unsafe (Value(mark == Mark.list ? .list : mark == Mark.map ? .map : .set, of: parts), cursor)
    }
}

extension Value {
    @inline(__always)
    var isCollection: Bool { self.rawTag >= Tag.list.rawValue && self.rawTag <= Tag.set.rawValue }

    /// The elements of a list or set, or the keys and values of a map.
    @inline(__always)
    var parts: Elements { self.has(.map) ? self.pairs : self.elements }
}
