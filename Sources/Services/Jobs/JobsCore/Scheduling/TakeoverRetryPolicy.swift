/// The retry policy for a batch program that fails immediately after another node has taken it over.
///
/// The previous run may still have the output locked. Its stalled manager releases the output when it resumes.
package struct TakeoverRetryPolicy: Sendable {
    private let isTakenOver: Bool
    private var failureCount = 0

    /// The maximum number of attempts, about half a minute in total.
    ///
    /// The job fails if the previous manager stalls for longer than that.
    private static let failureLimit = 15
    package static let pauseMilliseconds: Int64 = 2_000

    /// The time within which an attempt must fail in order to be retried.
    ///
    /// A later failure cannot be caused by the previous run's lock on the output.
    private static let quickFailure = Duration.seconds(5)

    /// Creates a policy.
    ///
    /// `isTakenOver` indicates that the job has run before.
    package init(isTakenOver: Bool) {
        self.isTakenOver = isTakenOver
    }

    /// Records that the program failed after `duration`, and returns whether to retry it after a pause.
    package mutating func failed(after duration: Duration) -> Bool {
        self.failureCount += 1
        return self.isTakenOver && self.failureCount < Self.failureLimit && duration < Self.quickFailure
    }
}
