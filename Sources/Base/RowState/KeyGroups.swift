/// The assignment of key hashes to 128 key groups, and of key groups to subtasks.
///
/// Routing and stored state both depend on it, so it must never change.
package enum KeyGroups {
    @inlinable package static var count: Int { 128 }

    /// Returns the key group for a hash, taken from the seven highest bits of the hash.
    @inlinable package static func group(of hash: UInt64) -> Int { Int(truncatingIfNeeded: hash >> 57) }

    /// Returns the subtask that owns a hash.
    ///
    /// Each subtask owns a contiguous range of groups, which may be empty if there are more subtasks than groups.
    @inlinable package static func owner(of hash: UInt64, parallelism: Int) -> Int {
        (self.group(of: hash) &* parallelism) >> 7
    }

    /// Returns the key groups that a subtask owns.
    package static func groups(of subtask: Int, parallelism: Int) -> Range<Int> {
        let first = (subtask * self.count + parallelism - 1) / parallelism
        return first..<((subtask + 1) * self.count + parallelism - 1) / parallelism
    }
}
