internal import Columns

extension ByteSink {
    /// The minimum number of repeated values for which it is worth switching from bit-packing to RLE.
    private static var shortestRepeatedRun: Int { 16 }

    /// Appends values in the encoding that ``HybridDecoder`` reads.
    mutating func appendHybrid(_ values: Cells<UInt32>, count: Int, width: Int) {
        var (start, index) = (0, 0)
        while index &+ Self.shortestRepeatedRun <= count {
            var end = index &+ 1
            if values[index] == values[index &+ Self.shortestRepeatedRun &- 1] {
                while end < count, values[end] == values[index] { end &+= 1 }
            }
            guard end &- index >= Self.shortestRepeatedRun else {
                index &+= 8
                continue
            }
            self.appendPackedRun(values.dropping(start), count: index - start, width: width)
            self.appendRepeatedRun(values[index], count: end - index, width: width)
            (start, index) = (end, end)
        }
        self.appendPackedRun(values.dropping(start), count: count - start, width: width)
    }

    mutating func appendRepeatedRun(_ value: UInt32, count: Int, width: Int) {
        self.appendVarint(UInt64(count) << 1)
        self.append(UInt64(value), count: (width + 7) / 8)
    }

    private mutating func appendPackedRun(_ values: Cells<UInt32>, count: Int, width: Int) {
        guard count > 0 else { return }
        self.appendVarint(UInt64((count + 7) / 8) << 1 | 1)
        self.appendPacked(values, count: count, width: width)
    }

    /// Appends bit-packed values, padded with zeros to a multiple of eight.
    mutating func appendPacked(_ values: Cells<UInt32>, count: Int, width: Int) {
        let size = (count + 7) / 8 * width
        let to = unsafe UnsafeMutableRawPointer(self.reserve(size).base)
        var (pending, bits, offset): (UInt64, Int, Int) = (0, 0, 0)
        for index in 0..<count {
            pending |= UInt64(values[index]) &<< UInt64(truncatingIfNeeded: bits)
            bits &+= width
            unsafe to.storeBytes(of: pending, toByteOffset: offset, as: UInt64.self)
            offset &+= bits &>> 3
            pending &>>= UInt64(truncatingIfNeeded: bits & ~7)
            bits &= 7
        }
        let written = (count * width + 7) / 8
        unsafe (to + written).initializeMemory(as: UInt8.self, repeating: 0, count: size - written)
        self.count += size
    }

    /// Extends the sink by `count` values, and returns the new space.
    mutating func extend<Element>(by count: Int, of _: Element.Type) -> Cells<Element> {
        let size = count * MemoryLayout<Element>.stride
        let space = unsafe Cells<Element>(UnsafeMutableRawPointer(self.reserve(size).base), count: count)
        self.count += size
        return space
    }
}
