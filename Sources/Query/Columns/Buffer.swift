internal import CKernels

/// A block of memory that is freed when its last reference is released.
///
/// It has ``padding`` accessible bytes after `byteCount`, so that kernels can use wide loads and stores.
// SAFETY: a buffer is written by one thread before it is shared, and is only read afterwards.
@safe @usableFromInline
package final class Buffer: @unchecked Sendable {
    @inlinable package static var padding: Int { 64 }

    /// The size from which a buffer uses huge pages, because page faults are slow and do not scale to several threads.
    private static var hugeBytes: Int { 2 << 20 }

    @usableFromInline package let base: UnsafeMutableRawPointer
    @usableFromInline package let byteCount: Int

    /// The object that owns the memory, or nil if the buffer has allocated it.
    private let owner: (any AnyObject & Sendable)?

    /// Creates a read-only buffer from memory that is followed by ``padding`` and stays valid while `owner` is alive.
    package init(borrowing bytes: Bytes, from owner: any AnyObject & Sendable) {
        unsafe self.base = UnsafeMutableRawPointer(mutating: bytes.base)
        self.byteCount = bytes.count
        self.owner = owner
    }

    /// Allocates a buffer, whose contents are undefined unless `isZeroed` is set.
    package init(byteCount: Int, isZeroed: Bool = false) {
        if byteCount < Self.hugeBytes {
            unsafe self.base = .allocate(byteCount: byteCount + Self.padding, alignment: 16)
        } else {
            guard let base = unsafe weir_huge_allocate(byteCount + Self.padding) else {
                fatalError("cannot allocate \(byteCount) bytes: the system is out of memory")
            }
            unsafe self.base = base
        }
        self.byteCount = byteCount
        self.owner = nil
        if isZeroed { unsafe self.base.initializeMemory(as: UInt8.self, repeating: 0, count: byteCount) }
    }

    deinit {
        guard self.owner == nil else { return }
        if self.byteCount < Self.hugeBytes {
            unsafe self.base.deallocate()
        } else {
            unsafe weir_huge_free(self.base, self.byteCount + Self.padding)
        }
    }

    /// Returns a typed view of the buffer's contents.
    @inlinable package func cells<Element: BitwiseCopyable>(_: Element.Type = Element.self) -> Cells<Element> {
        unsafe Cells(self.base, count: self.byteCount / MemoryLayout<Element>.stride)
    }
}

/// A view of consecutive values in a ``Buffer``, for use in loops over rows.
///
/// Indexes are checked only in unoptimised builds. The view does not keep its buffer alive: Swift may release a local
/// owner after its last use, so end a function that owns one with `withExtendedLifetime` or return the owner.
/// Parameters and the stored properties of `self` stay alive during a call.
@safe @usableFromInline
package struct Cells<Element: BitwiseCopyable> {
    @usableFromInline package let base: UnsafeMutablePointer<Element>
    @usableFromInline package let count: Int

    @inlinable package init(_ base: UnsafeMutableRawPointer, count: Int) {
        unsafe self.base = unsafe base.assumingMemoryBound(to: Element.self)
        self.count = count
    }

    @inlinable package subscript(index: Int) -> Element {
        @_transparent get {
            assert(index >= 0 && index < self.count)
            return unsafe self.base[index]
        }
        @_transparent nonmutating set {
            assert(index >= 0 && index < self.count)
            unsafe self.base[index] = newValue
        }
    }
}

/// A list of row numbers, in any order and possibly with duplicates.
@usableFromInline
package struct Selection: Sendable {
    @usableFromInline package let buffer: Buffer

    /// The number of entries in use.
    @usableFromInline package var count: Int

    /// A sentinel row number for which ``Column/gatheredOrNull(_:)`` produces NULL.
    @inlinable package static var noRow: UInt32 { .max }

    /// Creates an empty selection.
    ///
    /// The caller fills ``rows`` and then sets ``count``.
    package init(capacity: Int) {
        self.buffer = Buffer(byteCount: (capacity + 1) * 4)
        self.count = 0
    }

    /// Creates a selection from a buffer of `UInt32` values.
    package init(_ buffer: Buffer, count: Int) {
        self.buffer = buffer
        self.count = count
    }

    package init(_ rows: some Collection<Int>) {
        self.init(capacity: rows.count)
        for (index, row) in rows.enumerated() { self.rows[index] = UInt32(row) }
        self.count = rows.count
    }

    /// Creates a selection of consecutive rows.
    package init(range: Range<Int>) {
        self.init(capacity: range.count)
        let rows = self.rows
        for index in 0..<range.count { rows[index] = UInt32(truncatingIfNeeded: range.lowerBound &+ index) }
        self.count = range.count
    }

    /// Creates a selection of the rows in which a boolean column is true.
    package init(whereTrue column: Column) {
        self.init(capacity: column.count)
        let (flags, rows) = (column.flags, self.rows)
        var count = 0
        for row in 0..<column.count {
            rows[count] = UInt32(truncatingIfNeeded: row)
            count &+= Int(flags[row])
        }
        self.count = count
    }

    /// The entries, plus one spare slot for branch-free loops that write an entry before deciding whether to keep it.
    @inlinable package var rows: Cells<UInt32> { self.buffer.cells() }

    /// Returns the entries at the given positions.
    package func selecting(_ positions: Selection) -> Selection {
        var result = Selection(capacity: positions.count)
        let (from, at, to) = (self.rows, positions.rows, result.rows)
        for index in 0..<positions.count { to[index] = from[Int(at[index])] }
        result.count = positions.count
        return result
    }
}
