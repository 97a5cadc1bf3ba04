package import JobsCore

/// The search for versions of several views that agree about their common ancestors.
///
/// Source: docs/decisions/0205-readers-use-a-common-version-of-related-views.md
package enum CommonVersion {
    /// The finest interval between the times at which related views all take a checkpoint, in milliseconds.
    static let finestPeriod: Int64 = 125

    /// The number of newest versions that are kept, and of the last ones before each of the ten finest periods.
    private static let kept: (newest: Int, perPeriod: Int, periods: Int) = (4, 2, 10)

    /// The largest number of versions that ``retained(of:)`` keeps.
    package static let versionLimit: Int = Self.kept.newest + Self.kept.perPeriod * Self.kept.periods

    /// Returns the index of each view's newest version that agrees with the others, or nil if there is no such choice.
    ///
    /// Each list is in ascending order.
    package static func newest(among lists: [[SourceVersion]]) -> [Int]? {
        var chosen: [Int] = lists.map { $0.count - 1 }
        while !chosen.contains(-1) {
            let versions: [SourceVersion] = zip(lists, chosen).map { $0[$1] }
            let ahead: [Int] = versions.indices.filter { index in versions.contains { versions[index].isAhead(of: $0) }
            }
            if ahead.isEmpty { return chosen }
            for index in ahead { chosen[index] -= 1 }
        }
        return nil
    }

    /// Returns the indices of the versions that another view is behind.
    package static func lagging(among versions: [SourceVersion]) -> [Int] {
        versions.indices.filter { index in versions.contains { $0.isAhead(of: versions[index]) } }
    }

    /// Returns the indices of the versions, in ascending order, at which a slower view is most likely to arrive.
    package static func retained(of times: [Int64]) -> [Int] {
        var indices = Set(times.indices.suffix(Self.kept.newest))
        for level in 0..<Self.kept.periods {
            let period: Int64 = Self.finestPeriod << level
            let last: [Int] = times.indices.dropLast().filter { times[$0] / period != times[$0 + 1] / period }
            indices.formUnion(last.suffix(Self.kept.perPeriod))
        }
        return indices.sorted()
    }

    /// Returns the multiple of the largest doubling of `period` that is after `start` and not after `end`.
    static func roundestTime(after start: Int64, through end: Int64, period: Int64) -> Int64? {
        let (first, last) = (start / period, end / period)
        guard first < last else { return nil }
        let shift: Int = Int64.bitWidth - 1 - (first ^ last).leadingZeroBitCount
        return ((last >> shift) << shift) * period
    }
}
