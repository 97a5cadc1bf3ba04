package import CoreTypes

/// An idle detector that monitors an increasing counter to determine when input has stopped arriving.
///
/// Times are in milliseconds of a monotonic clock.
package struct SilenceWatch: Sendable {
    package enum Verdict: Hashable, Sendable {
        case ongoing
        /// No input has arrived for the configured time, and none is available.
        case silent
        /// The source does not respond, so it is unknown whether input is available.
        case unanswered
    }

    /// The timeout for a source to respond.
    package static let responseTimeout: Int64 = 60_000

    private let limit: Int64
    private var since: Int64?
    private var count: Int64 = -1
    private var advance = SplitAdvance.unanswered

    /// Creates a detector that reports silence after `limit` milliseconds, which must be positive.
    package init(limit: Int64) {
        precondition(limit > 0, "the silence limit must be positive")
        self.limit = limit
    }

    /// Evaluates the current count and the progress of the source.
    ///
    /// A source that is blocked while input is available is treated as unresponsive.
    package mutating func verdict(
        count: Int64,
        advance: SplitAdvance,
        isHindered: Bool = false,
        now: Int64
    ) -> Verdict {
        let advance = advance == .reading && isHindered ? .unanswered : advance
        guard count == self.count, advance == self.advance, let since = self.since else {
            self.count = count
            self.advance = advance
            self.since = now
            return .ongoing
        }
        switch advance {
        case .unanswered: return now - since >= Self.responseTimeout ? .unanswered : .ongoing
        // Available input must still be read, however slowly.
        case .reading: return .ongoing
        case .caughtUp: return now - since >= self.limit ? .silent : .ongoing
        }
    }
}
