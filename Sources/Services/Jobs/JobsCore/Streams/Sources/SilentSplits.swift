/// A count of the splits that have had no recent records, used to explain why no window closes.
package struct SilentSplits: Hashable, Sendable {
    package private(set) var count: Int64 = 0

    /// The minimum time for which the counted splits have received no records.
    package private(set) var milliseconds: Int64 = 0

    /// The minimum time without records after which a split is considered silent.
    private static let leastMilliseconds: Int64 = 3_000

    package init(count: Int64 = 0, milliseconds: Int64 = 0) { (self.count, self.milliseconds) = (count, milliseconds) }

    /// Counts a split if it has received no records for long enough.
    package mutating func add(silentFor milliseconds: Int64) {
        guard milliseconds >= Self.leastMilliseconds else { return }
        self = self + SilentSplits(count: 1, milliseconds: milliseconds)
    }

    package static func + (left: Self, right: Self) -> Self {
        guard left.count > 0, right.count > 0 else { return left.count > 0 ? left : right }
        return SilentSplits(
            count: left.count + right.count,
            milliseconds: min(left.milliseconds, right.milliseconds)
        )
    }
}
