import Glibc

/// A failure detector that estimates how unusual the time since the last heartbeat is, given the previous heartbeat
/// intervals.
///
/// Phi is the negative base-10 logarithm of the probability that a heartbeat will still arrive.
///
/// Source: Hayashibara et al., "The φ Accrual Failure Detector", SRDS 2004; the logistic approximation of the normal
/// distribution is the one that Akka uses.
package struct PhiAccrualDetector: Hashable, Sendable {
    /// The maximum number of heartbeat intervals in the sliding window.
    private static let sampleLimit = 1_000

    /// The minimum standard deviation in milliseconds, because smaller variations are normal on any network.
    private static let deviationMinimum = 100.0

    /// The delay in milliseconds that is tolerated, for causes such as garbage collection or a busy processor.
    private let toleratedPause: Double

    /// The cap on a recorded interval, so that one long interval cannot disable the detector.
    private let intervalLimit: Int64
    private var samples: [Int64] = []
    private var oldest = 0
    private var sum: Int64 = 0
    private var squares: Int64 = 0
    private var lastHeartbeat: Int64?

    /// The time of the last heartbeat or other activity.
    private var last: Int64?

    /// Creates a detector whose history is seeded with heartbeat intervals of about `expectedInterval` milliseconds.
    package init(expectedInterval: Int64, toleratedPause: Int64 = 3_000) {
        self.toleratedPause = Double(toleratedPause)
        self.intervalLimit = 10 * expectedInterval
        let deviation = expectedInterval / 4
        self.add(expectedInterval - deviation)
        self.add(expectedInterval + deviation)
    }

    /// Records a heartbeat.
    package mutating func heard(at now: Int64) {
        if let last = self.lastHeartbeat, now > last { self.add(min(now - last, self.intervalLimit)) }
        self.lastHeartbeat = max(now, self.lastHeartbeat ?? now)
        self.noteActivity(at: now)
    }

    /// Records other traffic from the member, which resets the silence timer.
    ///
    /// No interval is recorded, because such traffic is irregular.
    package mutating func noteActivity(at now: Int64) { self.last = max(now, self.last ?? now) }

    /// Resets the silence timer, and excludes the time since the last heartbeat from the statistics.
    package mutating func restart(at now: Int64) {
        self.lastHeartbeat = nil
        self.noteActivity(at: now)
    }

    private mutating func add(_ interval: Int64) {
        if self.samples.count < Self.sampleLimit {
            self.samples.append(interval)
        } else {
            let replaced = self.samples[self.oldest]
            self.sum -= replaced
            self.squares -= replaced * replaced
            self.samples[self.oldest] = interval
            self.oldest = (self.oldest + 1) % Self.sampleLimit
        }
        self.sum += interval
        self.squares += interval * interval
    }

    /// Returns the suspicion level, which is 0 before the first activity.
    package func phi(at now: Int64) -> Double {
        guard let last = self.last else { return 0 }
        let count = Double(self.samples.count)
        let mean = Double(self.sum) / count
        let variance = max(0, Double(self.squares) / count - mean * mean)
        let deviation = max(variance.squareRoot(), Self.deviationMinimum)
        return Self.phi(silence: Double(now - last), mean: mean + self.toleratedPause, deviation: deviation)
    }

    static func phi(silence: Double, mean: Double, deviation: Double) -> Double {
        let y = (silence - mean) / deviation
        let e = exp(-y * (1.5976 + 0.070566 * y * y))
        return silence > mean ? -log10(e / (1 + e)) : -log10(1 - 1 / (1 + e))
    }
}
