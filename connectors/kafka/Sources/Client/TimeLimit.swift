/// The deadline of an operation that waits for a Kafka cluster.
struct TimeLimit: Sendable {
    let duration: Duration
    private let deadline: ContinuousClock.Instant

    init(_ duration: Duration) {
        self.duration = duration
        self.deadline = .now + duration
    }

    var isOver: Bool { self.milliseconds() == 0 }

    /// Returns the remaining time in milliseconds, capped at `limit`.
    func milliseconds(atMost limit: Int32 = .max) -> Int32 {
        let left = max(.zero, self.deadline - .now)
        let (seconds, attoseconds) = left.components
        return min(limit, Int32(clamping: seconds * 1_000 + attoseconds / 1_000_000_000_000_000))
    }
}
