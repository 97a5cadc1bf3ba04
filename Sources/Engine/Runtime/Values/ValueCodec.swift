/// The binary encoding of values, used for shuffling, spilling and storage.
///
/// | tag  | payload                                                              |
/// | ---- | -------------------------------------------------------------------- |
/// | 0x01 | nil: none                                                            |
/// | 0x02 | false: none                                                          |
/// | 0x03 | true: none                                                           |
/// | 0x04 | integer: 8 bytes LE                                                  |
/// | 0x05 | float: 8 bytes LE, the IEEE bit pattern                              |
/// | 0x06 | string: u32 LE length and bytes if nested, else all remaining bytes  |
/// | 0x07 | keyword: like a string                                               |
/// | 0x08 | symbol: like a string                                                |
/// | 0x09 | list: u32 LE count, then the values                                  |
/// | 0x0A | map: u32 LE count, then the keys, each followed by its value         |
/// | 0x0B | set: u32 LE count, then the values                                   |
/// | 0x0C | integer wider than 64 bits: its digits, like a string                |
/// | 0x0D | function: its name, like a string; only in actor messages and state  |
///
/// A *key* is the canonical encoding of a value: two keys have the same bytes if and only if the values are equal.
/// Keywords become strings, integral floats become integers, NaN has a single bit pattern, and maps and sets are
/// sorted.
package enum ValueCodec {
    enum Mark {
        static let `nil`: UInt8 = 1
        static let `false`: UInt8 = 2
        static let `true`: UInt8 = 3
        static let integer: UInt8 = 4
        static let float: UInt8 = 5
        static let string: UInt8 = 6
        static let keyword: UInt8 = 7
        static let symbol: UInt8 = 8
        static let list: UInt8 = 9
        static let map: UInt8 = 10
        static let set: UInt8 = 11
        static let longInteger: UInt8 = 12
        static let function: UInt8 = 13
    }

    /// The maximum size of an encoded value in bytes.
    ///
    /// Larger values are rejected.
    package static let encodedBytesLimit = 1 << 30

    /// Appends the encoding of a value, without canonicalising it.
    ///
    /// - Throws: ``ValueWalkError``. The buffer then contains a partial encoding, which the caller must truncate.
    @inline(__always)
    package static func encode(_ value: Value, into buffer: inout ByteBuffer) throws(ValueWalkError) {
        if value.has(.string) {
            buffer.append(Mark.string)
            buffer.append(value.text)
        } else {
            var encoder = ValueEncoder(asKeys: false, walk: ValueWalk())
            try encoder.append(value, to: &buffer, isNested: false, depth: 0)
        }
    }

    /// Appends the encoding of an actor's message or state, in which named functions are encoded by name.
    ///
    /// - Throws: ``ValueWalkError``. The buffer then contains a partial encoding, which the caller must truncate.
    @inline(__always)
    package static func encodeNamingFunctions(_ value: Value, into buffer: inout ByteBuffer) throws(ValueWalkError) {
        var encoder = ValueEncoder(asKeys: false, namesFunctions: true, walk: ValueWalk())
        try encoder.append(value, to: &buffer, isNested: false, depth: 0)
    }

    /// Appends the canonical encoding of a value.
    ///
    /// - Throws: ``ValueWalkError``. The buffer then contains a partial encoding, which the caller must truncate.
    @inline(__always)
    package static func encodeKey(_ value: Value, into buffer: inout ByteBuffer) throws(ValueWalkError) {
        if value.isTextKey {
            buffer.append(Mark.string)
            buffer.append(value.text)
        } else if value.has(.integer) {
            buffer.append(Mark.integer)
            buffer.append(littleEndian: value.bits)
        } else {
            var walk = ValueWalk()
            try self.encodeKey(value, into: &buffer, walk: &walk)
        }
    }

    static func encodeKey(
        _ value: Value,
        into buffer: inout ByteBuffer,
        walk: inout ValueWalk
    ) throws(ValueWalkError) {
        var encoder = ValueEncoder(asKeys: true, walk: walk)
        defer { walk = encoder.walk }
        try encoder.append(value, to: &buffer, isNested: false, depth: 0)
    }

    /// Returns a 64-bit hash that is stable across machines and releases.
    package static func hash(_ bytes: Bytes) -> UInt64 {
        var state: UInt64 = 0x9E37_79B9_7F4A_7C15 ^ UInt64(truncatingIfNeeded: bytes.count)
        var position = 0
        while position &+ 8 <= bytes.count {
            let word = unsafe UnsafeRawPointer(bytes.start + position).loadUnaligned(as: UInt64.self)
            state = self.mix(state ^ UInt64(littleEndian: word), 0xA076_1D64_78BD_642F)
            position &+= 8
        }
        var tail: UInt64 = 0
        var shift: UInt64 = 0
        while position < bytes.count {
            tail |= UInt64(bytes[position]) &<< shift
            shift &+= 8
            position &+= 1
        }
        return self.mix(self.mix(state ^ tail, 0xE703_7ED1_A0B4_28DB), 0x8EBC_6AF0_9C88_C6E3)
    }

    @inline(__always)
    private static func mix(_ value: UInt64, _ factor: UInt64) -> UInt64 {
        let product = value.multipliedFullWidth(by: factor)
        return product.high ^ product.low
    }
}

/// The state of the encoder while it encodes one value.
struct ValueEncoder {
    let asKeys: Bool
    var namesFunctions = false
    var walk: ValueWalk

    mutating func append(
        _ value: Value,
        to buffer: inout ByteBuffer,
        isNested: Bool,
        depth: Int
    ) throws(ValueWalkError) {
        switch value.tag {
        case .nil: buffer.append(ValueCodec.Mark.nil)
        case .boolean: buffer.append(value.bits == 0 ? ValueCodec.Mark.false : ValueCodec.Mark.true)
        case .integer: self.append(number: value.bits, mark: ValueCodec.Mark.integer, to: &buffer)
        case .float: self.append(float: value.float, to: &buffer)
        case .string, .keyword, .symbol:
            try self.append(value.text, mark: self.mark(ofText: value), to: &buffer, isNested)
        case .longInteger: try self.append(value.text, mark: ValueCodec.Mark.longInteger, to: &buffer, isNested)
        case .list:
            try self.appendHeader(value, ValueCodec.Mark.list, to: &buffer, depth: depth)
            try self.append(value.elements, to: &buffer, depth: depth + 1)
        case .map: try self.appendGroups(value.pairs, by: 2, of: value, ValueCodec.Mark.map, to: &buffer, depth)
        case .set: try self.appendGroups(value.elements, by: 1, of: value, ValueCodec.Mark.set, to: &buffer, depth)
        case .function, .builtin: try self.append(function: value, to: &buffer, isNested)
        case .regex, .stream, .handle: throw .notStorable(value.tag)
        }
    }

    /// Appends the elements of a collection.
    ///
    /// Integers and short texts, the most common elements, take an inlined fast path.
    @inline(__always)
    private mutating func append(_ values: Elements, to buffer: inout ByteBuffer, depth: Int) throws(ValueWalkError) {
        var index: Int = 0
        while index < values.count {
            // A local position avoids a store and a load of the buffer's length for each part.
            var (end, spare) = unsafe (buffer.end, buffer.spareCount)
            while index < values.count, case let value = values[index], value.count &+ 9 <= spare {
                var size: Int = 9
                if value.has(.integer) {
                    unsafe end[0] = ValueCodec.Mark.integer
                    unsafe UnsafeMutableRawPointer(end + 1).storeBytes(of: value.bits.littleEndian, as: UInt64.self)
                } else {
                    guard value.isText, value.count <= UInt8.max else { break }
                    unsafe end[0] = self.mark(ofText: value)
                    unsafe UnsafeMutableRawPointer(end + 1).storeBytes(
                        of: UInt32(value.count).littleEndian,
                        as: UInt32.self
                    )
                    unsafe value.text.copy(to: end + 5)
                    size = 5 &+ value.count
                }
                unsafe end += size
                (spare, index) = (spare &- size, index &+ 1)
            }
            unsafe buffer.accept(upTo: end)
            if index < values.count { try self.append(values[index], to: &buffer, isNested: true, depth: depth) }
            index &+= 1
        }
    }

    @inline(__always)
    private func mark(ofText value: Value) -> UInt8 {
        if value.has(.symbol) { return ValueCodec.Mark.symbol }
        return value.has(.string) || self.asKeys ? ValueCodec.Mark.string : ValueCodec.Mark.keyword
    }

    @inline(never)
    private func append(function: Value, to buffer: inout ByteBuffer, _ isNested: Bool) throws(ValueWalkError) {
        guard self.namesFunctions, let name = function.functionName else { throw .notStorable(function.tag) }
        buffer.append(ValueCodec.Mark.function)
        if isNested { buffer.append(littleEndian: UInt32(name.utf8.count)) }
        buffer.append(utf8: name)
    }

    private mutating func appendHeader(
        _ value: Value,
        _ mark: UInt8,
        to buffer: inout ByteBuffer,
        depth: Int
    ) throws(ValueWalkError) {
        try self.walk.visit(value.count &+ 1, depth: depth)
        guard let count = UInt32(exactly: value.count), buffer.count < ValueCodec.encodedBytesLimit else {
            throw .tooLarge
        }
        buffer.append(mark)
        buffer.append(littleEndian: count)
    }

    @inline(__always)
    private func append(number bits: UInt64, mark: UInt8, to buffer: inout ByteBuffer) {
        buffer.append(mark)
        buffer.append(littleEndian: bits)
    }

    private func append(float: Double, to buffer: inout ByteBuffer) {
        if self.asKeys, let integer = Int64(exactly: float) {
            self.append(number: UInt64(bitPattern: integer), mark: ValueCodec.Mark.integer, to: &buffer)
        } else {
            let bits = self.asKeys && float.isNaN ? Double.nan.bitPattern : float.bitPattern
            self.append(number: bits, mark: ValueCodec.Mark.float, to: &buffer)
        }
    }

    @inline(__always)
    private func append(
        _ text: Bytes,
        mark: UInt8,
        to buffer: inout ByteBuffer,
        _ isNested: Bool
    ) throws(ValueWalkError) {
        guard let count = UInt32(exactly: text.count), buffer.count < ValueCodec.encodedBytesLimit else {
            throw .tooLarge
        }
        buffer.append(mark)
        if isNested { buffer.append(littleEndian: count) }
        buffer.append(text)
    }

    /// Appends map entries or set members, sorted if a key is being encoded and in insertion order otherwise.
    private mutating func appendGroups(
        _ values: Elements,
        by size: Int,
        of collection: Value,
        _ mark: UInt8,
        to buffer: inout ByteBuffer,
        _ depth: Int
    ) throws(ValueWalkError) {
        try self.appendHeader(collection, mark, to: &buffer, depth: depth)
        guard self.asKeys else { return try self.append(values, to: &buffer, depth: depth + 1) }
        try self.appendSorted(values, by: size, to: &buffer, depth)
    }

    @inline(never)
    private mutating func appendSorted(
        _ values: Elements,
        by size: Int,
        to buffer: inout ByteBuffer,
        _ depth: Int
    ) throws(ValueWalkError) {
        var groups = ByteBuffer()
        var ends: [Int] = [0]
        for index in 0..<values.count {
            try self.append(values[index], to: &groups, isNested: true, depth: depth + 1)
            if (index + 1) % size == 0 { ends.append(groups.count) }
        }
        let bytes = groups.bytes
        let order = (0..<(ends.count - 1)).sorted {
            ValueCodec.compareNestedKeys(bytes.slice(ends[$0], ends[$0 + 1]), bytes.slice(ends[$1], ends[$1 + 1])) < 0
        }
        for index in order { buffer.append(bytes.slice(ends[index], ends[index + 1])) }
    }
}
