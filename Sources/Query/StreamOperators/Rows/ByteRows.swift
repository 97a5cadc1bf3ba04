internal import Columns

/// A growing list of byte strings in one block of memory.
///
/// The bytes of a row are followed by readable padding, and are valid until the next change of the list.
@safe struct ByteRows {
    private(set) var heap = Buffer(byteCount: 0)

    /// The offset of each row, followed by the end of the last one.
    private var offsets = [0]

    var count: Int { self.offsets.count &- 1 }
    var isEmpty: Bool { self.count == 0 }

    /// The total length of the rows.
    var contentBytes: Int { self.offsets[self.count] }

    /// The allocated memory in bytes.
    var byteCount: Int { self.heap.byteCount + 8 * self.offsets.capacity }

    @inline(__always) subscript(row: Int) -> Bytes {
        let start = self.offsets[row]
        return unsafe Bytes(self.heap.base + start, count: self.offsets[row &+ 1] &- start)
    }

    /// Appends a copy of bytes that are not part of this list.
    @inline(__always) mutating func append(_ bytes: Bytes) {
        unsafe self.reserve(bytes.count).copyMemory(from: bytes.base, byteCount: bytes.count)
        self.commit(bytes.count)
    }

    /// Returns space for a row of at most `count` bytes, which ``commit(_:)`` completes.
    @inline(__always) mutating func reserve(_ count: Int) -> UnsafeMutableRawPointer {
        let used = self.contentBytes
        if used &+ count > self.heap.byteCount { self.grow(to: used &+ count) }
        return unsafe self.heap.base + used
    }

    /// Appends the first `count` bytes of the reserved space as a row.
    @inline(__always) mutating func commit(_ count: Int) { self.offsets.append(self.contentBytes &+ count) }

    /// Removes all rows, and reuses their memory unless a decoded batch refers to it.
    mutating func removeAll() {
        if !isKnownUniquelyReferenced(&self.heap) { self.heap = Buffer(byteCount: self.contentBytes) }
        self.offsets.removeLast(self.count)
    }

    private mutating func grow(to byteCount: Int) {
        let larger = Buffer(byteCount: max(byteCount, 2 * self.heap.byteCount))
        unsafe larger.base.copyMemory(from: self.heap.base, byteCount: self.contentBytes)
        self.heap = larger
    }
}

extension Bytes {
    /// An empty byte string.
    static var empty: Bytes { unsafe Bytes(UnsafeRawPointer(("" as StaticString).utf8Start), count: 0) }

    @inline(__always) func dropFirst(_ count: Int) -> Bytes { self[count..<self.count] }
    @inline(__always) func dropLast(_ count: Int) -> Bytes { self[0..<self.count &- count] }
}
