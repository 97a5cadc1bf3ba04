/// A buffer that a source reader fills and the engine processes in place.
///
/// | bytes                    | contents                                                   |
/// | ------------------------ | ---------------------------------------------------------- |
/// | `0 ..< count`            | the data that was read, divided according to ``Framing``   |
/// | `count ..< capacity`     | free space                                                 |
/// | ``padding`` at the end   | readable but undefined, so that wide loads may overrun     |
///
/// One subtask owns a block and reuses it for every poll.
@safe
public final class SourceBlock {
    /// The number of bytes after the capacity that are safe to read.
    ///
    /// Their contents are undefined.
    public static let padding = 128

    /// The address of the first byte, which changes when the block grows.
    public private(set) var base: UnsafeMutableRawPointer
    public private(set) var capacity: Int

    /// The initial capacity in bytes.
    private let capacityInitial: Int

    /// The number of valid bytes.
    public var count = 0

    /// The offset of the first byte in its resource, measured after decompression if the resource is compressed.
    public var position: Int64 = 0

    /// The number of on-disk bytes that this block represents, which is used only to report progress.
    public var consumedBytes: Int64 = 0

    /// Whether the block's owner checks ``exceededLimit`` and handles oversized lines itself.
    ///
    /// If not, the reader throws an error for an oversized line.
    package var acceptsOversizedLines = false

    /// Whether the holes in sparse files are delivered as zero bytes.
    ///
    /// By default, the files connector replaces them with newlines.
    package var keepsHoles = false

    /// The line length limit that was exceeded, or nil unless the block holds a truncated line.
    package var exceededLimit: Int?

    /// The delimiter that ends each record, if the reader has divided a resource of ``Framing/whole(lengthLimit:)``.
    package var delimiter: RecordDelimiter?

    /// The number of bytes kept from the start of an oversized line, for error messages and dead letters.
    package static let oversizedExcerptBytes = 1_024

    public init(capacity: Int) {
        precondition(capacity > 0, "the capacity of a block must be positive")
        // The memory is not cleared, so a small input touches only the pages that it fills.
        unsafe self.base = .allocate(byteCount: capacity + Self.padding, alignment: 64)
        self.capacity = capacity
        self.capacityInitial = capacity
    }

    deinit {
        unsafe self.base.deallocate()
    }

    /// The maximum capacity that a block retains when it is reset, as a multiple of its initial capacity.
    private static let keptGrowth = 16

    /// Empties the block and releases any extra memory that a large record required.
    public func reset() {
        self.count = 0
        self.exceededLimit = nil
        self.delimiter = nil
        guard self.capacity / Self.keptGrowth > self.capacityInitial else { return }
        unsafe self.base.deallocate()
        self.capacity = self.capacityInitial
        let byteCount = self.capacity + Self.padding
        unsafe self.base = .allocate(byteCount: byteCount, alignment: 64)
        unsafe self.base.initializeMemory(as: UInt8.self, repeating: 0, count: byteCount)
    }

    /// Replaces the contents with a copy of `bytes`, growing the block if necessary.
    public func fill(with bytes: [UInt8]) {
        self.grow(to: bytes.count, preserving: 0)
        unsafe UnsafeMutableRawBufferPointer(start: self.base, count: self.capacity).copyBytes(from: bytes)
        self.count = bytes.count
    }

    /// Grows the block to `capacity` bytes, keeping the first `preserving` bytes.
    public func grow(to capacity: Int, preserving: Int) {
        guard capacity > self.capacity else { return }
        let memory = UnsafeMutableRawPointer.allocate(byteCount: capacity + Self.padding, alignment: 64)
        unsafe memory.copyMemory(from: self.base, byteCount: preserving)
        unsafe (memory + preserving)
            .initializeMemory(as: UInt8.self, repeating: 0, count: capacity + Self.padding - preserving)
        unsafe self.base.deallocate()
        unsafe self.base = memory
        self.capacity = capacity
    }
}
