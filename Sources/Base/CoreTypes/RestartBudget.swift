/// The pure decision whether and when work that has ended is started again.
///
/// Times are in milliseconds.
package struct RestartBudget: Hashable, Sendable {
    /// The reason why an attempt has ended.
    package enum Cause: Hashable, Sendable {
        /// The program or one of its workers has failed, which is the only cause that counts towards the limit.
        case failure
        /// A node was lost, drained or avoided.
        case move
        /// An external system is unavailable.
        case outage
    }

    /// The number of consecutive failures without progress after which the work is not started again.
    package var failureLimit: Int

    /// The delay after the first failure.
    package var firstPause: Int64

    /// The delay after the second failure, which doubles with each further one up to the maximum.
    package var pauseMinimum: Int64
    package var pauseMaximum: Int64
    package private(set) var failureCount = 0

    private static let outagePause: Int64 = 5_000
    private static let doublingLimit = 20

    /// A stream of a cluster, whose retries outlast the workers of an unresponsive earlier manager.
    package static let stream = Self(failureLimit: 8, firstPause: 0, pauseMinimum: 400, pauseMaximum: 10_000)

    /// A stream of `weir run`, for which only the attempts without a checkpoint are failures.
    package static let localStream = Self(failureLimit: 5, pauses: 500...500)

    /// A batch program whose output an earlier run may still have locked.
    package static let takeover = Self(failureLimit: 15, pauses: 2_000...2_000)

    /// The job of a view, whose limit applies to identical failures before the view is ready.
    package static let view = Self(failureLimit: 4, pauses: 30_000...30_000)

    /// The snapshots of a capture that no statement waits for.
    package static let snapshot = Self(failureLimit: .max, pauses: 2_000...300_000)

    /// The return of work to a node whose fault has ended.
    package static let node = Self(failureLimit: .max, pauses: 30_000...600_000)

    /// Records the end of an attempt, and returns the delay before the next one, or nil if there must be none.
    package mutating func pause(after cause: Cause) -> Int64? {
        switch cause {
        case .move: return 0
        case .outage: return Self.outagePause
        case .failure:
            self.failureCount += 1
            return self.allows(failures: self.failureCount) ? self.pause(afterFailures: self.failureCount) : nil
        }
    }

    package mutating func noteProgress() { self.failureCount = 0 }

    package func allows(failures count: Int) -> Bool { count < self.failureLimit }

    package func pause(afterFailures count: Int) -> Int64 {
        precondition(count > 0, "a delay follows a failure")
        guard count > 1 else { return self.firstPause }
        return min(self.pauseMinimum << min(count - 2, Self.doublingLimit), self.pauseMaximum)
    }

    /// Returns the problem that a stream reports until its next checkpoint, or nil if its last attempt made progress.
    package func problem(after loss: String) -> String? {
        self.failureCount == 0 ? nil : "the stream has restarted without progress: \(loss)"
    }
}

extension RestartBudget {
    /// Creates a budget whose delay doubles within a range.
    package init(failureLimit: Int, pauses: ClosedRange<Int64>) {
        self.init(
            failureLimit: failureLimit,
            firstPause: pauses.lowerBound,
            pauseMinimum: 2 * pauses.lowerBound,
            pauseMaximum: pauses.upperBound
        )
    }
}
