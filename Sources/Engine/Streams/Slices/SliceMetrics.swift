/// The size metrics of one or more slices.
struct SliceMetrics {
    /// The number of bytes in memory.
    var bytes = 0

    /// The number of bytes that spilling would free now.
    var bytesToSpill = 0

    /// The additional memory, in bytes, that the tables will need for their next resize.
    var growthBytes = 0

    /// The number of keys.
    ///
    /// A key that appears in several layers or slices is counted once for each.
    var keyCount = 0

    /// The number of bytes on disk.
    var storedBytes: Int64 = 0

    static func += (sum: inout Self, other: Self) {
        sum.bytes += other.bytes
        sum.bytesToSpill += other.bytesToSpill
        sum.growthBytes += other.growthBytes
        sum.keyCount += other.keyCount
        sum.storedBytes += other.storedBytes
    }

    static func -= (sum: inout Self, other: Self) {
        sum.bytes -= other.bytes
        sum.bytesToSpill -= other.bytesToSpill
        sum.growthBytes -= other.growthBytes
        sum.keyCount -= other.keyCount
        sum.storedBytes -= other.storedBytes
    }
}
