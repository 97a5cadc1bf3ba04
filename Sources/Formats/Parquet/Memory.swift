internal import CPageKernels
internal import Columns

extension Bytes {
    /// An empty view.
    static var none: Bytes { unsafe Bytes(("" as StaticString).utf8Start, count: 0) }

    /// Loads a little-endian value at the given offset.
    ///
    /// The load may extend into the buffer's padding.
    @inline(__always) func load<Value: BitwiseCopyable>(_ type: Value.Type, at offset: Int) -> Value {
        unsafe self.base.loadUnaligned(fromByteOffset: offset, as: type)
    }

    @inline(__always) func slice(at offset: Int, count: Int) -> Bytes {
        assert(offset >= 0 && count >= 0 && offset + count <= self.count)
        return unsafe Bytes(self.base + offset, count: count)
    }

    @inline(__always) func dropping(_ count: Int) -> Bytes { self.slice(at: count, count: self.count &- count) }

    var pointer: UnsafeRawBufferPointer { unsafe UnsafeRawBufferPointer(start: self.base, count: self.count) }

    /// Reads an unsigned LEB128 integer, or returns nil if it is truncated or too long.
    @inline(__always) func varint(at offset: inout Int) -> UInt64? {
        var (value, shift): (UInt64, UInt64) = (0, 0)
        while offset < self.count, shift < 70 {
            let byte = self[offset]
            offset &+= 1
            value |= UInt64(byte & 0x7F) &<< shift
            if byte < 0x80 { return value }
            shift &+= 7
        }
        return nil
    }

    /// Reads a signed integer in zigzag form, or returns nil if it is truncated or too long.
    func zigzag(at offset: inout Int) -> Int? {
        guard let value = self.varint(at: &offset) else { return nil }
        return Int(truncatingIfNeeded: (value >> 1) ^ (0 &- (value & 1)))
    }

    var isASCII: Bool {
        var bits: UInt64 = 0
        for index in 0..<self.count / 8 { bits |= self.word(at: index &* 8) }
        for offset in self.count & ~7..<self.count { bits |= UInt64(self[offset]) }
        return bits & 0x8080_8080_8080_8080 == 0
    }

    var isValidUTF8: Bool { unsafe weir_page_is_utf8(self.base, self.count) }
}

extension Cells {
    @inline(__always) func dropping(_ count: Int) -> Cells {
        unsafe Cells(UnsafeMutableRawPointer(self.base + count), count: self.count &- count)
    }

    /// Copies bytes to the start of this view.
    ///
    /// The source and destination may overlap.
    @inline(__always) func copy(_ bytes: Bytes) {
        assert(bytes.count <= self.count * MemoryLayout<Element>.stride)
        unsafe UnsafeMutableRawPointer(self.base).copyMemory(from: bytes.base, byteCount: bytes.count)
    }
}

extension Buffer {
    func prefix(_ count: Int) -> Bytes { self.bytes.slice(at: 0, count: count) }

    /// Reuses the buffer in `slot` if it is large enough and no column refers to it, or otherwise replaces it with a
    /// new buffer.
    static func reusing(_ slot: inout Buffer?, byteCount: Int) -> Buffer {
        if isKnownUniquelyReferenced(&slot), let buffer = slot, buffer.byteCount >= byteCount { return buffer }
        slot = nil
        // Page sizes vary slightly, so allocate some slack to let later pages reuse the buffer.
        let buffer = Buffer(byteCount: byteCount + byteCount / 16)
        slot = buffer
        return buffer
    }
}

/// A growable sequence of bytes that is followed by the padding of a ``Buffer``.
///
/// Do not append to a copy of a sink.
struct ByteSink {
    private(set) var buffer = Buffer(byteCount: 0)

    /// The number of bytes.
    ///
    /// The caller may reduce it, or increase it to include space that ``reserve(_:)`` returned.
    var count = 0

    var bytes: Bytes { self.buffer.prefix(self.count) }

    /// Returns space for `added` bytes after the current ones.
    @inline(__always) mutating func reserve(_ added: Int) -> Cells<UInt8> {
        if self.count &+ added > self.buffer.byteCount { self.grow(added) }
        return self.buffer.cells(UInt8.self).dropping(self.count)
    }

    private mutating func grow(_ added: Int) {
        let larger = Buffer(byteCount: max(self.count + added, self.count * 2, 64))
        larger.cells(UInt8.self).copy(self.bytes)
        self.buffer = larger
    }

    @inline(__always) mutating func append(_ byte: UInt8) {
        self.reserve(1)[0] = byte
        self.count &+= 1
    }

    @inline(__always) mutating func append(_ bytes: Bytes) {
        self.reserve(bytes.count).copy(bytes)
        self.count &+= bytes.count
    }

    mutating func append(_ bytes: [UInt8]) {
        unsafe UnsafeMutableRawBufferPointer(start: self.reserve(bytes.count).base, count: bytes.count).copyBytes(
            from: bytes
        )
        self.count += bytes.count
    }

    /// Appends the lowest `count` bytes of a word in little-endian order.
    @inline(__always) mutating func append(_ word: UInt64, count: Int) {
        unsafe UnsafeMutableRawPointer(self.reserve(count).base).storeBytes(of: word, as: UInt64.self)
        self.count &+= count
    }

    mutating func appendVarint(_ value: UInt64) {
        var rest = value
        while rest >= 0x80 {
            self.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        self.append(UInt8(truncatingIfNeeded: rest))
    }
}
