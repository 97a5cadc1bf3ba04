/// A growable byte buffer, used for encoded values and formatted text.
@safe
package struct ByteBuffer: ~Copyable {
    package private(set) var count = 0
    private var capacity: Int
    private var start: UnsafeMutablePointer<UInt8>

    package init(capacity: Int = 256) {
        self.capacity = max(capacity, 16)
        unsafe self.start = .allocate(capacity: self.capacity)
    }

    deinit {
        unsafe self.start.deallocate()
    }

    /// The contents of the buffer, which are valid until the next append.
    @inline(__always)
    package var bytes: Bytes { unsafe Bytes(start: UnsafePointer(self.start), count: self.count) }

    package func slice(_ lower: Int, _ upper: Int) -> Bytes {
        precondition(lower >= 0 && lower <= upper && upper <= self.count, "the slice is out of the buffer's bounds")
        return self.bytes.slice(lower, upper)
    }

    @inline(__always)
    package mutating func removeAll() {
        self.count = 0
    }

    /// Empties the buffer, and shrinks its capacity to at most `capacityLimit`.
    @inline(__always)
    package mutating func removeAll(capacityLimit: Int) {
        self.count = 0
        if self.capacity > capacityLimit { self.shrink(to: capacityLimit) }
    }

    @inline(never)
    private mutating func shrink(to capacityLimit: Int) {
        unsafe self.start.deallocate()
        self.capacity = capacityLimit
        unsafe self.start = .allocate(capacity: capacityLimit)
    }

    package mutating func truncate(to count: Int) {
        precondition(count >= 0 && count <= self.count, "the new length must be between 0 and the buffer's length")
        self.count = count
    }

    mutating func removeFirst(_ count: Int) {
        precondition(count >= 0 && count <= self.count, "cannot remove more bytes than the buffer holds")
        self.count -= count
        unsafe self.start.update(from: self.start + count, count: self.count)
    }

    /// Reserves capacity for `more` additional bytes.
    @inline(__always)
    package mutating func reserve(_ more: Int) {
        if self.count &+ more > self.capacity { self.grow(more) }
    }

    @inline(__always)
    package mutating func append(_ byte: UInt8) {
        self.reserve(1)
        unsafe self.start[self.count] = byte
        self.count &+= 1
    }

    @inline(__always)
    package mutating func append(_ bytes: Bytes) {
        self.reserve(bytes.count)
        unsafe (self.start + self.count).update(from: bytes.start, count: bytes.count)
        self.count &+= bytes.count
    }

    package mutating func append(_ text: StaticString) {
        unsafe self.append(Bytes(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    package mutating func append(utf8 text: String) {
        var text = text
        text.withUTF8 { buffer in
            guard let start = buffer.baseAddress else { return }
            unsafe self.append(Bytes(start: start, count: buffer.count))
        }
    }

    /// Appends an integer in little-endian order, without alignment.
    @inline(__always)
    package mutating func append<Number: FixedWidthInteger>(littleEndian number: Number) {
        let size = MemoryLayout<Number>.size
        self.reserve(size)
        unsafe UnsafeMutableRawPointer(self.start + self.count)
            .storeBytes(of: number.littleEndian, as: Number.self)
        self.count &+= size
    }

    /// The address just past the buffer's contents.
    ///
    /// The caller may write up to the number of bytes reserved with ``reserve(_:)`` at this address.
    @inline(__always)
    var end: UnsafeMutablePointer<UInt8> { unsafe self.start + self.count }

    /// The number of bytes that can be written at ``end``.
    @inline(__always)
    var spareCount: Int { self.capacity &- self.count }

    /// Extends the buffer to include the bytes that were written at ``end``, up to the given address.
    @inline(__always)
    mutating func accept(upTo end: UnsafeMutablePointer<UInt8>) { self.count = unsafe end - self.start }

    /// Overwrites four previously appended bytes at the given offset.
    package mutating func replace(at offset: Int, littleEndian number: UInt32) {
        precondition(offset >= 0 && offset + 4 <= self.count, "only bytes that were already appended can be replaced")
        unsafe UnsafeMutableRawPointer(self.start + offset)
            .storeBytes(of: number.littleEndian, as: UInt32.self)
    }

    private mutating func grow(_ more: Int) {
        let size = max(self.capacity * 2, self.count + more)
        let grown = UnsafeMutablePointer<UInt8>.allocate(capacity: size)
        unsafe grown.update(from: self.start, count: self.count)
        unsafe self.start.deallocate()
        unsafe self.start = grown
        self.capacity = size
    }
}
