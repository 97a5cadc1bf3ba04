internal import CKernels

@testable import Engine

/// An iterator over the lines of a block, which scans 64 bytes at a time.
///
/// A line ends at a newline or at the end of the block. A carriage return before the newline is not part of the line.
/// No line follows a final newline.
@safe
struct LineReader {
    private let block: Bytes
    /// The offset of the next line.
    private var start = 0
    /// The offset of the bytes that ``newlines`` describes.
    private var window = 0
    private var newlines: UInt64 = 0

    init(_ block: Bytes) {
        self.block = block
        self.newlines = Self.newlines(in: block, at: 0)
    }

    /// Returns the offset and length of the next line, which may be empty.
    @inline(__always)
    mutating func next() -> (start: Int, count: Int)? {
        while self.newlines == 0 {
            self.window &+= 64
            guard self.window < self.block.count else { return self.last() }
            self.newlines = Self.newlines(in: self.block, at: self.window)
        }
        let start = self.start
        var end = self.window &+ self.newlines.trailingZeroBitCount
        self.newlines &= self.newlines &- 1
        self.start = end &+ 1
        if end > start, self.block[end &- 1] == UInt8(ascii: "\r") { end &-= 1 }
        return (start, end &- start)
    }

    private mutating func last() -> (start: Int, count: Int)? {
        let start = self.start
        // Stay at the end on subsequent calls.
        self.window = self.block.count
        self.start = self.block.count
        return start < self.block.count ? (start, self.block.count &- start) : nil
    }

    @inline(__always)
    private static func newlines(in block: Bytes, at offset: Int) -> UInt64 {
        guard offset &+ 64 <= block.count else { return self.lastNewlines(in: block, at: offset) }
        return unsafe weir_byte_mask(block.start + offset, UInt8(ascii: "\n"))
    }

    /// Returns the newline mask of a final window of fewer than 64 bytes.
    private static func lastNewlines(in block: Bytes, at offset: Int) -> UInt64 {
        var mask: UInt64 = 0
        for index in offset..<max(block.count, offset) where block[index] == UInt8(ascii: "\n") {
            mask |= 1 << UInt64(index &- offset)
        }
        return mask
    }
}
