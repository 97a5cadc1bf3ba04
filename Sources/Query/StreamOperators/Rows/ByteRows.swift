internal import Columns

/// A growable list of byte strings, stored contiguously.
///
/// Each row's bytes are followed by readable padding, and remain valid until the list is next modified.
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

    /// Appends a copy of the given bytes, which must not point into this list.
    @inline(__always) mutating func append(_ bytes: Bytes) {
        unsafe self.reserve(bytes.count).copyMemory(from: bytes.base, byteCount: bytes.count)
        self.commit(bytes.count)
    }

    /// Reserves space for a row of at most `count` bytes.
    ///
    /// Call ``commit(_:)`` after writing the row.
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
