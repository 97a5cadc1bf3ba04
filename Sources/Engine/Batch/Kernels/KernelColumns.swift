internal import CKernels

/// A text column with one slice per row.
///
/// The slices point into the block, a copy of the block, or text built for the batch.
@safe
struct TextReference {
    let base: UnsafePointer<UInt8>
    let starts: UnsafeMutablePointer<UInt32>
    let lengths: UnsafeMutablePointer<UInt32>
    /// Whether the slices point into the input block, or into a copy whose non-ASCII bytes are at the same positions.
    let isInBlock: Bool

    /// The length of every selected slice, if all are known to have the same length.
    var commonLength: Int? = nil

    /// The same strings as hash table keys, if the slices point into such keys.
    ///
    /// A short key stores its text inline, in its leading bytes.
    var keys: UnsafeMutablePointer<KeyWords>? = nil

    @inline(__always)
    func slice(_ row: Int) -> Bytes {
        unsafe Bytes(start: self.base + Int(self.starts[row]), count: Int(self.lengths[row]))
    }
}

extension TextReference {
    /// Returns the given row's text as an inline key, or nil if the text is too long.
    ///
    /// It is safe to read 16 bytes from the start of each slice.
    @inline(__always)
    func shortKey(_ row: Int) -> KeyWords? {
        if let keys = unsafe self.keys { return unsafe keys[row] }
        let count = unsafe Int(self.lengths[row])
        guard count <= KeyWords.inlineLimit else { return nil }
        return unsafe KeyWords(short: self.base + Int(self.starts[row]), count: count, kind: KeyKind.shortText)
    }
}

/// A 64-bit integer for each row of a batch.
@safe
struct IntegerReference {
    let values: UnsafeMutablePointer<Int64>
}

/// The rows of a batch that are still selected, in ascending order.
@safe
struct Selection {
    let rows: UnsafeMutablePointer<UInt32>
    var count: Int

    @inline(__always)
    subscript(index: Int) -> Int { unsafe Int(self.rows[index]) }

    /// Whether the selection is a contiguous prefix of the batch.
    @inline(__always)
    private var isGapless: Bool { self.count == 0 || self[self.count &- 1] == self.count &- 1 }

    /// Calls `body` with each row.
    ///
    /// A selection without gaps uses a plain counting loop, which lets the compiler vectorise loops over columns.
    @inline(__always)
    func forEach(_ body: (Int) -> Void) {
        if self.isGapless {
            for row in 0..<self.count { body(row) }
        } else {
            for position in 0..<self.count { body(self[position]) }
        }
    }
}

/// A pool of column buffers that are reused from batch to batch.
///
/// A column stays in use until the batch ends. The pool holds one column per plan step.
@safe
struct ColumnPool: ~Copyable {
    private let rowCount: Int
    private var columns: [UnsafeMutableRawPointer] = unsafe []
    private var taken = 0

    init(rowCount: Int) {
        self.rowCount = rowCount
    }

    deinit {
        for index in 0..<(unsafe self.columns.count) { unsafe self.columns[index].deallocate() }
    }

    mutating func beginBatch() {
        self.taken = 0
    }

    private mutating func take() -> UnsafeMutableRawPointer {
        if unsafe self.taken == self.columns.count {
            let column = UnsafeMutableRawPointer.allocate(byteCount: self.rowCount * 8, alignment: 64)
            unsafe column.initializeMemory(as: UInt64.self, repeating: 0, count: self.rowCount)
            unsafe self.columns.append(column)
        }
        defer { self.taken += 1 }
        return unsafe self.columns[self.taken]
    }

    mutating func takeOffsets() -> UnsafeMutablePointer<UInt32> {
        unsafe self.take().assumingMemoryBound(to: UInt32.self)
    }

    mutating func takeIntegers() -> UnsafeMutablePointer<Int64> {
        unsafe self.take().assumingMemoryBound(to: Int64.self)
    }

    mutating func takeFlags() -> UnsafeMutablePointer<UInt8> {
        unsafe self.take().assumingMemoryBound(to: UInt8.self)
    }
}

/// A lower-case or upper-case copy of an input block, created lazily on first use.
@safe
struct CaseCopy: ~Copyable {
    private var memory: UnsafeMutablePointer<UInt8>
    private var capacity = 0
    private var isMade = false

    init() {
        unsafe self.memory = .allocate(capacity: 1)
    }

    deinit {
        unsafe self.memory.deallocate()
    }

    mutating func beginBlock() {
        self.isMade = false
    }

    /// Returns the address of the case-converted copy of the block.
    ///
    /// The copy is followed by padding that is safe to read.
    mutating func base(
        of block: UnsafePointer<UInt8>,
        count: Int,
        isUpper: Bool
    ) -> UnsafePointer<UInt8> {
        if !self.isMade {
            if self.capacity < count + 128 {
                unsafe self.memory.deallocate()
                self.capacity = count + count / 4 + 128
                unsafe self.memory = .allocate(capacity: self.capacity)
                unsafe self.memory.initialize(repeating: 0, count: self.capacity)
            }
            _ =
                isUpper
                ? unsafe weir_ascii_upper(block, self.memory, count)
                : unsafe weir_ascii_lower(block, self.memory, count)
            self.isMade = true
        }
        return unsafe UnsafePointer(self.memory)
    }
}
