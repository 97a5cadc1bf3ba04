package import Columns

/// A buffer that divides a client's bytes into messages.
///
/// It grows with the bytes that arrive, and never with the length that a message announces.
package struct MessageFramer {
    private var buffer = TextWriter()
    private var offset = 0

    private static let readBytes = 8 << 10

    package init() {}

    var isEmpty: Bool { self.offset == self.buffer.count }

    /// Appends the bytes that `read` stores, and returns their number.
    ///
    /// This invalidates earlier messages.
    package mutating func fill(_ read: (Cells<UInt8>) -> Int) -> Int {
        let rest = self.buffer.bytes[self.offset..<self.buffer.count]
        if self.isEmpty, self.buffer.cells.count > ProtocolLimits.idleBufferBytes {
            self.buffer = TextWriter()
        } else if self.offset > 0 {
            self.buffer.count = 0
            self.buffer.append(rest)
        }
        self.offset = 0
        guard self.buffer.reserve(Self.readBytes) else { return 0 }
        let (cells, used) = (self.buffer.cells, self.buffer.count)
        let count = read(unsafe Cells(cells.base + used, count: cells.count - used))
        self.buffer.count += count
        return count
    }

    /// Removes the next message, or returns nil if it is incomplete.
    mutating func next(hasKind: Bool, byteLimit: Int) throws(QueryError) -> (kind: Unicode.Scalar, body: FieldReader)? {
        var reader = FieldReader(self.buffer.bytes[self.offset..<self.buffer.count])
        guard reader.remaining >= (hasKind ? 5 : 4) else { return nil }
        let kind = Unicode.Scalar(hasKind ? try reader.integer(UInt8.self) : 0)
        guard !hasKind || Self.isKnown(kind) else { throw .malformed("the type \(kind.value) is unknown") }
        let length = Int(try reader.integer(Int32.self))
        guard length >= 4, length <= byteLimit else {
            throw .malformed("its length is \(length) bytes, but must be between 4 and \(byteLimit)")
        }
        guard reader.remaining >= length - 4 else { return nil }
        self.offset += length + (hasKind ? 1 : 0)
        return (kind, FieldReader(try reader.take(length - 4)))
    }

    private static func isKnown(_ kind: Unicode.Scalar) -> Bool {
        switch kind {
        case "B", "C", "D", "E", "F", "H", "P", "Q", "S", "X", "c", "d", "f", "p": true
        default: false
        }
    }
}

/// A reader of the big-endian fields of a message or a binary value.
struct FieldReader {
    private let bytes: Bytes
    private var offset = 0

    init(_ bytes: Bytes) { self.bytes = bytes }

    var remaining: Int { self.bytes.count - self.offset }

    mutating func take(_ count: Int) throws(QueryError) -> Bytes {
        guard count >= 0, count <= self.remaining else { throw .malformed("a field does not fit into it") }
        self.offset += count
        return self.bytes[self.offset - count..<self.offset]
    }

    mutating func rest() throws(QueryError) -> Bytes { try self.take(self.remaining) }

    mutating func integer<Value: FixedWidthInteger & BitwiseCopyable>(_: Value.Type) throws(QueryError) -> Value {
        Value(bigEndian: try unsafe self.take(Value.bitWidth / 8).base.loadUnaligned(as: Value.self))
    }

    /// Reads text that ends with a zero byte.
    mutating func string() throws(QueryError) -> String {
        var end = self.offset
        while end < self.bytes.count, self.bytes[end] != 0 { end += 1 }
        let field = try self.take(end + 1 - self.offset)
        return field.count == 1 ? "" : try field[0..<field.count - 1].validated()
    }

    /// Reads a value that follows its length, or returns nil for NULL.
    mutating func value() throws(QueryError) -> Bytes? {
        let length = try self.integer(Int32.self)
        return length == -1 ? nil : try self.take(Int(length))
    }

    mutating func list<Element>(_ read: (inout Self) throws(QueryError) -> Element) throws(QueryError) -> [Element] {
        var elements: [Element] = []
        for _ in 0..<(try self.integer(UInt16.self)) { elements.append(try read(&self)) }
        return elements
    }

    func finish() throws(QueryError) {
        guard self.remaining == 0 else { throw .malformed("it has bytes after its last field") }
    }
}

/// The formats of a list of values, in which a single entry applies to all of them.
struct ValueFormats {
    private var codes: [Int16] = []

    /// Whether decimals have all places of their type.
    ///
    /// A binary `COPY` describes no types, so DuckDB scales its digits as `pg_attribute` says.
    var padsDecimals = false

    init(isBinary: Bool = false) { if isBinary { self.codes = [1] } }

    init(reading reader: inout FieldReader) throws(QueryError) {
        self.codes = try reader.list { reader throws(QueryError) in try reader.integer(Int16.self) }
        guard self.codes.allSatisfy({ $0 == 0 || $0 == 1 }) else {
            throw QueryError(state: .invalidValue, "a format code must be 0 for text or 1 for binary")
        }
    }

    func check(count: Int) throws(QueryError) {
        guard self.codes.count > 1, self.codes.count != count else { return }
        throw QueryError(state: .protocolViolation, "there are \(self.codes.count) formats for \(count) values")
    }

    func isBinary(_ index: Int) -> Bool { !self.codes.isEmpty && self.codes[min(index, self.codes.count - 1)] == 1 }
}

extension Bytes {
    func validated() throws(QueryError) -> String {
        let bytes = unsafe UnsafeBufferPointer(start: self.base.assumingMemoryBound(to: UInt8.self), count: self.count)
        guard !self.has({ $0 == 0 }), let text = unsafe String(validating: bytes, as: UTF8.self) else {
            throw QueryError(state: .invalidEncoding, "the text is not valid UTF-8, or contains a zero byte")
        }
        return text
    }

    @inline(__always) func has(_ condition: (UInt8) -> Bool) -> Bool {
        for index in 0..<self.count where condition(self[index]) { return true }
        return false
    }
}
