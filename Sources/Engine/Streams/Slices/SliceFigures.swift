/// What slices take.
struct SliceFigures {
    /// In memory.
    var bytes = 0

    /// Of these, what goes free where they are spilled now.
    var bytesToSpill = 0

    /// What they will soon take in addition, while their tables grow.
    var growthBytes = 0

    /// One in several layers or slices counts several times.
    var keyCount = 0

    /// On disk.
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
