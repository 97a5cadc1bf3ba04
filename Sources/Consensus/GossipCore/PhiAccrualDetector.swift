import Glibc

/// How unusual a silence is, given how long silences were: phi is the negative logarithm, to base ten, of the chance that a
/// sign of life still comes.
///
/// Source: Hayashibara et al., "The φ Accrual Failure Detector", SRDS 2004; the logistic approximation of the normal
/// distribution is that of Akka.
package struct PhiAccrualDetector: Hashable, Sendable {
    /// Intervals that are remembered.
    private static let sampleLimit = 1_000

    /// Milliseconds: no network is so regular that less would be unusual.
    private static let deviationMinimum = 100.0

    /// Milliseconds that are forgiven: a collection of garbage elsewhere, a busy processor.
    private let toleratedPause: Double

    /// Longer intervals are recorded as this, so that one of them cannot disable the detector.
    private let intervalLimit: Int64
    private var samples: [Int64] = []
    private var oldest = 0
    private var sum: Int64 = 0
    private var squares: Int64 = 0
    private var lastHeartbeat: Int64?

    /// When the current silence began.
    private var last: Int64?

    /// Begins as if signs of life had come about every `expectedInterval` milliseconds.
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

    /// Ends the current silence without recording an interval, because other traffic has no regular pace.
    package mutating func noteActivity(at now: Int64) { self.last = max(now, self.last ?? now) }

    /// Starts a new silence, and leaves the time since the last heartbeat out of the statistics.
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

    /// 0 before the first sign of life.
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
