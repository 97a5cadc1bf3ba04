internal import CKernels

/// The 16 bytes that represent a text or binary value in a column.
///
/// `head` holds the length in its low half and the first four bytes in its high half. If the value has at most 12
/// bytes, `tail` holds the rest, padded with zeros. Otherwise `tail` is the address of the whole value, in a buffer
/// that the column keeps alive. Two values of at most 12 bytes are therefore equal if and only if both words match.
@usableFromInline
package struct TextView: BitwiseCopyable, Sendable {
    @usableFromInline package var head: UInt64
    @usableFromInline package var tail: UInt64

    @inlinable package static var inlineLimit: Int { 12 }

    /// The maximum length of a value in bytes.
    @inlinable package static var lengthLimit: Int { 1 << 30 }

    @inlinable package init(head: UInt64 = 0, tail: UInt64 = 0) {
        self.head = head
        self.tail = tail
    }

    /// Creates a view of bytes in a ``Buffer``, whose padding allows reading past their end.
    @inlinable @inline(__always) package init(padded bytes: Bytes) {
        let count = bytes.count
        let first = unsafe UInt64(bytes.base.loadUnaligned(as: UInt32.self))
        guard count <= Self.inlineLimit else {
            unsafe self.init(
                head: UInt64(truncatingIfNeeded: count) | first &<< 32,
                tail: UInt64(UInt(bitPattern: bytes.base))
            )
            return
        }
        let rest = unsafe bytes.base.loadUnaligned(fromByteOffset: 4, as: UInt64.self)
        let firstMask = count >= 4 ? 0xFFFF_FFFF : (UInt64(1) &<< UInt64(truncatingIfNeeded: 8 &* count)) &- 1
        let restMask = count <= 4 ? 0 : UInt64.max &>> UInt64(truncatingIfNeeded: 96 &- 8 &* count)
        self.init(head: UInt64(truncatingIfNeeded: count) | (first & firstMask) &<< 32, tail: rest & restMask)
    }

    @inlinable package var count: Int { Int(UInt32(truncatingIfNeeded: self.head)) }
    @inlinable package var isInline: Bool { self.count <= Self.inlineLimit }

    /// The bytes of an out-of-line value.
    @inlinable package var outOfLine: Bytes {
        unsafe Bytes(UnsafeRawPointer(bitPattern: UInt(self.tail)).unsafelyUnwrapped, count: self.count)
    }

    @inlinable @inline(__always) package func equals(_ other: TextView) -> Bool {
        guard self.head == other.head else { return false }
        return self.tail == other.tail || (!self.isInline && self.outOfLine.equals(other.outOfLine))
    }
}

/// A view of bytes that another object owns.
@safe @usableFromInline
package struct Bytes {
    @usableFromInline package let base: UnsafeRawPointer
    @usableFromInline package let count: Int

    @inlinable package init(_ base: UnsafeRawPointer, count: Int) {
        unsafe self.base = unsafe base
        self.count = count
    }

    @inlinable package subscript(index: Int) -> UInt8 {
        @_transparent get {
            assert(index >= 0 && index < self.count)
            return unsafe self.base.load(fromByteOffset: index, as: UInt8.self)
        }
    }

    @inlinable package subscript(range: Range<Int>) -> Bytes {
        assert(range.lowerBound >= 0 && range.upperBound <= self.count)
        return unsafe Bytes(self.base + range.lowerBound, count: range.upperBound &- range.lowerBound)
    }

    /// Returns the 8 bytes at an offset, in little-endian order.
    @inlinable package func word(at offset: Int) -> UInt64 {
        unsafe self.base.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
    }

    @inlinable package func equals(_ other: Bytes) -> Bool {
        guard self.count == other.count else { return false }
        guard self.count >= 8 else { return self.compare(other) == 0 }
        var offset = self.count &- 8
        while offset > 0, self.word(at: offset) == other.word(at: offset) { offset &-= 8 }
        return offset <= 0 && self.word(at: 0) == other.word(at: 0)
    }

    /// Returns a negative number, zero or a positive number if these bytes are less than, equal to or greater than
    /// `other`.
    @inlinable package func compare(_ other: Bytes) -> Int {
        let common = min(self.count, other.count)
        var offset = 0
        while offset &+ 8 <= common, self.word(at: offset) == other.word(at: offset) { offset &+= 8 }
        while offset < common {
            if self[offset] != other[offset] { return Int(self[offset]) &- Int(other[offset]) }
            offset &+= 1
        }
        return self.count &- other.count
    }

    package var array: [UInt8] { unsafe Array(UnsafeRawBufferPointer(start: self.base, count: self.count)) }

    /// The bytes as a string, with invalid UTF-8 replaced.
    package var string: String {
        unsafe String(decoding: UnsafeRawBufferPointer(start: self.base, count: self.count), as: UTF8.self)
    }
}

extension Cells where Element == TextView {
    /// Returns the bytes of a row, which are valid while the column is alive and are followed by readable padding.
    @inlinable @inline(__always) package func bytes(at row: Int) -> Bytes {
        let view = self[row]
        return unsafe view.isInline ? Bytes(UnsafeRawPointer(self.base + row) + 4, count: view.count) : view.outOfLine
    }

    /// Starts to load the text of a later row, because the rows of a join or a partition are scattered in memory.
    @inline(__always) func prefetchText(after row: Int, below end: Int) {
        unsafe weir_prefetch(self.bytes(at: Swift.min(row &+ 8, end &- 1)).base)
    }
}

extension Buffer {
    package convenience init(copying bytes: [UInt8]) {
        self.init(byteCount: bytes.count)
        unsafe UnsafeMutableRawBufferPointer(start: self.base, count: bytes.count).copyBytes(from: bytes)
    }

    @inlinable package var bytes: Bytes { unsafe Bytes(self.base, count: self.byteCount) }
}

/// Storage for text values that grows in blocks, so that earlier values never move.
@safe @usableFromInline
package struct TextArena {
    /// The allocated blocks, which must be retained by any column that refers to this arena.
    package private(set) var blocks: [Buffer] = []
    package private(set) var byteCount = 0
    @usableFromInline var next: UnsafeMutableRawPointer
    @usableFromInline var free = -1

    private static let blockBytesLimit = 256 << 10

    package init() {
        unsafe self.next = unsafe UnsafeMutableRawPointer(mutating: UnsafeRawPointer(("" as StaticString).utf8Start))
    }

    /// Reserves space for a value of at most `count` bytes.
    ///
    /// Call ``commit(_:)`` after writing the value.
    @inlinable @inline(__always) package mutating func reserve(_ count: Int) -> Cells<UInt8> {
        if count > self.free { self.grow(count) }
        return unsafe Cells(self.next, count: count)
    }

    /// Returns a view of the first `count` bytes of the reserved space.
    @inlinable @inline(__always) package mutating func commit(_ count: Int) -> TextView {
        let view = unsafe TextView(padded: Bytes(self.next, count: count))
        if !view.isInline {
            unsafe self.next += count
            self.free &-= count
        }
        return view
    }

    /// Copies bytes and returns a view of the copy.
    @inlinable @inline(__always) package mutating func store(_ bytes: Bytes) -> TextView {
        unsafe UnsafeMutableRawPointer(self.reserve(bytes.count).base).copyMemory(
            from: bytes.base,
            byteCount: bytes.count
        )
        return self.commit(bytes.count)
    }

    /// Copies the text of an out-of-line value, and returns the ``TextView/tail`` of the copy.
    @inline(__always) mutating func store(outOfLine view: TextView) -> UInt64 {
        let to = unsafe UnsafeMutableRawPointer(self.reserve(view.count).base)
        // The padding of both buffers allows a copy of a fixed size, which needs neither a call nor a loop.
        if view.count <= Buffer.padding {
            unsafe to.storeBytes(of: view.outOfLine.base.loadUnaligned(as: SIMD8<UInt64>.self), as: SIMD8<UInt64>.self)
        } else {
            unsafe to.copyMemory(from: view.outOfLine.base, byteCount: view.count)
        }
        unsafe self.next += view.count
        self.free &-= view.count
        return UInt64(UInt(bitPattern: to))
    }

    /// Allocates a new block of at least `count` bytes.
    @usableFromInline package mutating func grow(_ count: Int) {
        let block = Buffer(byteCount: max(count, min(max(self.byteCount / 2, 256), Self.blockBytesLimit)))
        self.blocks.append(block)
        self.byteCount += block.byteCount
        unsafe self.next = unsafe block.base
        self.free = block.byteCount
    }
}
