/// The retry policy for a failed delivery of output to a sink.
///
/// It is a pure value whose times are in milliseconds of a monotonic clock.
///
/// External systems often reject a request and accept it shortly afterwards. Each delivery writes a marker to the sink,
/// which makes retries idempotent.
package struct DeliveryRetryPolicy: Hashable, Sendable {
    /// The timeout for retrying the delivery of a checkpoint's output, after which the stream fails.
    package static let limit: Int64 = 15 * 60_000

    /// The retry timeout while the stream is stopping, measured from the first failure after the stop request.
    ///
    /// Pending output is delivered when the stream resumes.
    package static let limitWhenStopping: Int64 = 60_000

    /// The upper limit of the exponential backoff.
    package static let longestPause: Int64 = 60_000

    private let startedAt: Int64
    private var stoppingSince: Int64?
    private var failureCount = 0

    package init(now: Int64) {
        self.startedAt = now
    }

    /// Records a transient failure and returns the delay before the next attempt, or nil to stop retrying.
    ///
    /// The delay is at least `pause`.
    package mutating func pause(_ pause: Int64, now: Int64, isStopping: Bool) -> Int64? {
        if isStopping { self.stoppingSince = self.stoppingSince ?? now }
        self.failureCount += 1
        let factor: Int64 = 1 << Int64(min(self.failureCount - 1, 10))
        let (longer, isTooLong) = max(pause, 1).multipliedReportingOverflow(by: factor)
        let wait = isTooLong ? Self.longestPause : max(pause, min(longer, Self.longestPause))
        if now + wait - self.startedAt > Self.limit { return nil }
        if let since = self.stoppingSince, now + wait - since > Self.limitWhenStopping { return nil }
        return wait
    }
}
