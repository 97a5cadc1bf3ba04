/// A histogram of durations.
package struct DurationHistogram: Hashable, Sendable {
    /// The upper bounds of the buckets in seconds.
    ///
    /// Each is about twice the previous one.
    private static let bounds = [
        0.000_1, 0.000_25, 0.000_5, 0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1, 2, 4,
    ]

    /// The count of each bucket.
    ///
    /// The last element counts the durations that exceed all bounds.
    private var counts = Array(repeating: 0, count: Self.bounds.count + 1)
    package private(set) var sum = Duration.zero

    package init() {}

    package mutating func add(_ duration: Duration) {
        let seconds = duration / .seconds(1)
        self.counts[Self.bounds.firstIndex { seconds <= $0 } ?? Self.bounds.count] += 1
        self.sum += duration
    }

    package var count: Int { self.counts.reduce(0, +) }

    /// The cumulative counts in Prometheus form: each bucket includes the previous ones, and the last bound is `+Inf`.
    package var cumulative: [(bound: String, count: Int)] {
        var total = 0
        return zip(Self.bounds.map { "\($0)" } + ["+Inf"], self.counts).map { bound, count in
            total += count
            return (bound, total)
        }
    }
}
