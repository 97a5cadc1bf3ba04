private import Glibc

/// A filter that overwrites holes (long runs of zero bytes) with newlines, which CSV and JSON parsers ignore.
///
/// Byte offsets are preserved, and the result does not depend on block or split boundaries.
struct HoleBlanker {
    /// The number of zeros directly before the next block.
    private var precedingZeros: Int64

    init(precedingZeros: Int) {
        self.precedingZeros = Int64(precedingZeros)
    }

    /// Overwrites the holes in one block with newlines.
    ///
    /// `followingZeros` is the number of zero bytes immediately after the block, capped at ``ZeroHole/minimum``.
    mutating func blank(_ memory: UnsafeMutableRawPointer, count: Int, at position: Int64, followingZeros: Int) {
        let leading = unsafe ZeroHole.end(in: memory, from: 0, to: count)
        let firstRun = self.precedingZeros + Int64(leading) + Int64(leading == count ? followingZeros : 0)
        let minimum = position == self.precedingZeros ? ZeroHole.leadingMinimum : ZeroHole.minimum
        if firstRun >= Int64(minimum) { unsafe Self.fill(memory, 0..<leading) }
        guard leading < count else {
            self.precedingZeros += Int64(count)
            return
        }
        var lastRun = count
        while unsafe memory.load(fromByteOffset: lastRun - 1, as: UInt8.self) == 0 { lastRun -= 1 }
        self.precedingZeros = Int64(count - lastRun)
        if count - lastRun + followingZeros >= ZeroHole.minimum { unsafe Self.fill(memory, lastRun..<count) }
        var index = leading
        while let start = unsafe ZeroHole.first(in: memory, from: index, to: lastRun) {
            index = unsafe ZeroHole.end(in: memory, from: start, to: lastRun)
            unsafe Self.fill(memory, start..<index)
        }
    }

    private static func fill(_ memory: UnsafeMutableRawPointer, _ range: Range<Int>) {
        unsafe memset(memory + range.lowerBound, Int32(UInt8(ascii: "\n")), range.count)
    }
}
