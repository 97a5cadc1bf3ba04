/// A range of the key space, used as the unit for redistributing keyed state.
///
/// The groups are fixed for a job's lifetime. A key belongs to group `high bits of hash(key) × keyGroupCount`. Hash
/// tables use the low bits, so the keys of one group still spread over a whole table.
public struct KeyGroup: RawRepresentable, Hashable, Comparable, Sendable {
    public let rawValue: Int

    public init(rawValue: Int) {
        self.rawValue = rawValue
    }

    /// Maps a key's hash to one of `groupCount` groups.
    @inlinable
    public init(hash: UInt64, groupCount: Int) {
        self.rawValue = Int(hash.multipliedFullWidth(by: UInt64(truncatingIfNeeded: groupCount)).high)
    }

    public static func < (left: KeyGroup, right: KeyGroup) -> Bool {
        left.rawValue < right.rawValue
    }

    /// Returns the partition that owns this group when `groupCount` groups are assigned to `partitionCount` partitions
    /// in contiguous ranges.
    @inlinable
    public func partition(of partitionCount: Int, groupCount: Int) -> Int {
        self.rawValue * partitionCount / groupCount
    }
}

/// The number of key groups in a job, which is fixed when the job is first planned.
public enum KeyGroupCount {
    public static let standard = 128

    /// Returns the smallest power of two that is not less than ``standard`` or `partitionCount`.
    public static func forPartitions(_ partitionCount: Int) -> Int {
        var count = Self.standard
        while count < partitionCount {
            count *= 2
        }
        return count
    }
}
