/// An error that occurred while decoding a value from bytes.
package enum ValueDecodingError: Error, Hashable, Sendable {
    /// The input ends in the middle of a value.
    case truncated(offset: Int)
    case unknownTag(UInt8, offset: Int)
    /// The input has trailing bytes after the value.
    case trailingBytes(offset: Int)
    /// The value is nested deeper than ``ValueWalk/depthLimit``.
    case tooDeep(offset: Int)
    /// The fields of an aggregate state are inconsistent, or an encoded number or name is invalid.
    case impossible(offset: Int)
    /// The arena is full.
    case outOfMemory
}

extension ValueCodec {
    /// The storage mode for decoded strings, which either point into the encoded bytes or are copied.
    package enum TextStorage: Sendable {
        /// The text points into the encoded bytes, which the caller must keep alive as long as the value.
        case borrowed
        case copied
    }

    /// Decodes a value that occupies all of `bytes`, allocating it in `arena`.
    package static func decode(
        _ bytes: Bytes,
        in arena: inout Arena,
        text: TextStorage
    ) throws(ValueDecodingError) -> Value {
        var decoder = ValueDecoder(bytes: bytes, text: text)
        guard bytes.count > 0 else { throw .truncated(offset: 0) }
        if let tag = decoder.textTag(bytes[0]) {
            return try decoder.makeText(tag, bytes.slice(1, bytes.count), in: &arena)
        }
        if bytes[0] == Mark.function {
            return try decoder.function(decoder.makeText(.string, bytes.slice(1, bytes.count), in: &arena), in: &arena)
        }
        let value = try decoder.decode(in: &arena, depth: 0)
        guard decoder.offset == bytes.count else { throw .trailingBytes(offset: decoder.offset) }
        return value
    }
}

private struct ValueDecoder {
    let bytes: Bytes
    let text: ValueCodec.TextStorage
    var offset = 0
    /// The number of elements that remain to be decoded in the enclosing collections.
    private var pendingElementCount = 0

    init(bytes: Bytes, text: ValueCodec.TextStorage) {
        self.bytes = bytes
        self.text = text
    }

    func textTag(_ mark: UInt8) -> Value.Tag? {
        switch mark {
        case ValueCodec.Mark.string: .string
        case ValueCodec.Mark.keyword: .keyword
        case ValueCodec.Mark.symbol: .symbol
        case ValueCodec.Mark.longInteger: .longInteger
        default: nil
        }
    }

    @inline(__always)
    func makeText(_ tag: Value.Tag, _ slice: Bytes, in arena: inout Arena) throws(ValueDecodingError) -> Value {
        if tag == .longInteger, !LongInteger.isCanonical(slice) { throw .impossible(offset: self.offset) }
        switch self.text {
        case .borrowed: return Value(tag, text: slice)
        case .copied:
            guard let value = arena.makeText(tag, copying: slice) else { throw .outOfMemory }
            return value
        }
    }

    @inline(never)
    func function(_ name: Value, in arena: inout Arena) throws(ValueDecodingError) -> Value {
        guard name.count > 0, name.text.string.utf8.elementsEqual(name.text.array) else {
            throw .impossible(offset: self.offset)
        }
        guard let function = Value.function(named: name, in: &arena) else { throw .outOfMemory }
        return function
    }

    /// Decodes the next value.
    ///
    /// The code for all types except collections is inlined.
    @inline(__always)
    mutating func decode(in arena: inout Arena, depth: Int) throws(ValueDecodingError) -> Value {
        guard self.offset < self.bytes.count else { throw .truncated(offset: self.offset) }
        let mark = self.bytes[self.offset]
        self.offset += 1
        if let tag = self.textTag(mark) { return try self.decodeText(tag, in: &arena) }
        switch mark {
        case ValueCodec.Mark.nil: return .nil
        case ValueCodec.Mark.false: return .false
        case ValueCodec.Mark.true: return .true
        case ValueCodec.Mark.integer: return Value(.integer, bits: try self.number(UInt64.self))
        case ValueCodec.Mark.float: return Value(.float, bits: try self.number(UInt64.self))
        case ValueCodec.Mark.list: return try self.decodeElements(.list, perEntry: 1, in: &arena, depth: depth)
        case ValueCodec.Mark.map: return try self.decodeElements(.map, perEntry: 2, in: &arena, depth: depth)
        case ValueCodec.Mark.set: return try self.decodeElements(.set, perEntry: 1, in: &arena, depth: depth)
        case ValueCodec.Mark.function:
            let name = try self.decodeText(.string, in: &arena)
            return try self.function(name, in: &arena)
        default: throw .unknownTag(mark, offset: self.offset - 1)
        }
    }

    @inline(__always)
    private mutating func number<Number: FixedWidthInteger & BitwiseCopyable>(
        _ type: Number.Type
    ) throws(ValueDecodingError) -> Number {
        let size = MemoryLayout<Number>.size
        guard self.bytes.count - self.offset >= size else { throw .truncated(offset: self.offset) }
        defer { self.offset += size }
        return self.bytes.littleEndian(Number.self, at: self.offset)
    }

    @inline(__always)
    private mutating func decodeText(_ tag: Value.Tag, in arena: inout Arena) throws(ValueDecodingError) -> Value {
        let count = Int(try self.number(UInt32.self))
        guard count <= self.bytes.count - self.offset else { throw .truncated(offset: self.offset) }
        defer { self.offset += count }
        return try self.makeText(tag, self.bytes.slice(self.offset, self.offset + count), in: &arena)
    }

    @inline(never)
    private mutating func decodeElements(
        _ tag: Value.Tag,
        perEntry: Int,
        in arena: inout Arena,
        depth: Int
    ) throws(ValueDecodingError) -> Value {
        // As in the encoder, only collections count towards the depth, so that every encoded value can be decoded.
        guard depth <= ValueWalk.depthLimit else { throw .tooDeep(offset: self.offset - 1) }
        let count = Int(try self.number(UInt32.self)) * perEntry
        // Every value takes at least one byte, so reject an element count that exceeds the remaining bytes before
        // allocating.
        guard count <= self.bytes.count - self.offset - self.pendingElementCount else {
            throw .truncated(offset: self.offset)
        }
        guard let elements = arena.makeElements(count) else { throw .outOfMemory }
        let (bytes, pending): (Bytes, Int) = (self.bytes, self.pendingElementCount)
        let borrows: Bool = self.text == .borrowed
        var offset: Int = self.offset
        // Integers, strings and keywords, whose marks differ in the last bit, need no state of the decoder.
        for index in 0..<count {
            if offset &+ 9 <= bytes.count, bytes[offset] == ValueCodec.Mark.integer {
                elements[index] = Value(.integer, bits: bytes.littleEndian(UInt64.self, at: offset &+ 1))
                offset &+= 9
                continue
            }
            if borrows, offset &+ 5 <= bytes.count, bytes[offset] & ~1 == ValueCodec.Mark.string {
                let (start, tag): (Int, Value.Tag) = (offset &+ 5, bytes[offset] & 1 == 0 ? .string : .keyword)
                let end: Int = start &+ Int(bytes.littleEndian(UInt32.self, at: offset &+ 1))
                guard end <= bytes.count else { throw .truncated(offset: start) }
                (elements[index], offset) = (Value(tag, text: bytes.slice(start, end)), end)
                continue
            }
            (self.offset, self.pendingElementCount) = (offset, pending &+ count &- index &- 1)
            elements[index] = try self.decode(in: &arena, depth: depth + 1)
            offset = self.offset
        }
        (self.offset, self.pendingElementCount) = (offset, pending)
        return Value(tag, of: elements)
    }
}
