/// A moving average of a counter's rate.
///
/// It covers only the last few seconds, so that startup and short stalls do not distort it for long.
struct RateEstimate: Hashable, Sendable {
    /// The length of the averaging window.
    private static let span = Duration.seconds(3)

    /// The maximum number of samples, which covers ``span`` at ten samples per second with some margin.
    private static let sampleLimit = 64

    private struct Sample: Hashable {
        let amount: Int64
        let at: Duration
    }

    private var samples: [Sample] = []

    /// Records the counter's value at the given time.
    ///
    /// Times must not decrease.
    mutating func add(_ amount: Int64, at time: Duration) {
        self.samples.append(Sample(amount: amount, at: time))
        // Keep one sample that is older than the span, as the starting point of the average.
        while self.samples.count > 2, time - self.samples[1].at >= Self.span || self.samples.count > Self.sampleLimit {
            self.samples.removeFirst()
        }
    }

    /// The rate per second, or zero if there are fewer than two samples.
    var perSecond: Double {
        guard let first = self.samples.first, let last = self.samples.last, last.at > first.at else { return 0 }
        return Double(max(0, last.amount - first.amount)) / ((last.at - first.at) / .seconds(1))
    }
}
