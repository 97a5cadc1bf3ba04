internal import Columns

/// The prefixes of a view's key between which a scan reads, both inclusive.
struct KeyLimits {
    var lower: [Scalar] = []
    var upper: [Scalar] = []

    /// The number of leading columns for which both prefixes have the same value.
    var equalCount = 0
}

/// The first rows of a view in the order of its key, as for `WHERE k > … ORDER BY k LIMIT 20`.
struct KeyPage {
    private let first: FirstRows
    private let limits: KeyLimits

    /// The number of key columns that the order covers.
    private let keyCount: Int

    /// Returns nil unless the key has the wanted order, and the limits express all bounds.
    init?(_ first: FirstRows, key: [Int], _ bounds: [ColumnBound], _ limits: KeyLimits) {
        let fields = first.fields.filter { !key.prefix(limits.equalCount).contains($0) }
        let matchCount = Array(zip(fields, key.dropFirst(limits.equalCount))).prefix { $0.0 == $0.1 }.count
        guard matchCount > 0, bounds.allSatisfy({ key.prefix(limits.equalCount + 1).contains($0.field) }) else {
            return nil
        }
        (self.first, self.limits, self.keyCount) = (first, limits, limits.equalCount + matchCount)
    }

    /// Returns the part of each run's range that has its first live rows.
    func narrowing(_ ranges: [Range<Int>], of snapshot: ViewSnapshot) -> [Range<Int>] {
        let (layout, limits) = (snapshot.layout, self.limits)
        let column = layout.key[limits.equalCount]
        let isBounded = max(limits.lower.count, limits.upper.count) > limits.equalCount
        let edge = self.first.isDescending ? limits.upper : limits.lower
        let probe = edge.count > limits.equalCount ? layout.probe(edge) : nil
        defer { extendLifetime(probe) }
        return ranges.indices.map { index in
            let (range, rows) = (ranges[index], snapshot.runs[index].rows)
            let position = { (step: Int) in
                self.first.isDescending ? range.upperBound - 1 - step : range.lowerBound + step
            }
            // The conditions of the scan reject NULL, and may reject the rows at the limit, so those do not count.
            var step = (0..<range.count).nearPartitionPoint { step in
                let row = rows[position(step)]
                return isBounded && self.first.isDescending && row.isNull(column)
                    || probe.map { layout.compare(row, $0.rows[0], keyCount: edge.count) == 0 } == true
            }
            var missing = Int64(self.first.count)
            while missing > 0, step < range.count {
                let deleted = ViewSnapshot.deletedCount(at: position(step), snapshot.deletions[index])
                missing -= max(rows[position(step)].weight - deleted, 0)
                step += 1
            }
            guard step > 0, step < range.count else { return range }
            let last = rows[position(step - 1)]
            let count = (step..<range.count).nearPartitionPoint {
                layout.compare(rows[position($0)], last, keyCount: self.keyCount) == 0
            }
            return self.first.isDescending ? range.suffix(count) : range.prefix(count)
        }
    }
}
