package import CoreTypes

/// An idle detector that monitors an increasing counter to determine when input has stopped arriving.
///
/// Times are in milliseconds of a monotonic clock.
package struct SilenceWatch: Sendable {
    package enum Verdict: Hashable, Sendable {
        case ongoing
        /// The idle timeout has expired, and no input is available.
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

    /// Creates a detector that reports an idle source after `limit` milliseconds, which must be positive.
    package init(limit: Int64) {
        precondition(limit > 0, "the silence limit must be positive")
        self.limit = limit
    }

    /// Decides whether the source is idle, given its current record count and progress.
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
        // A source with available input is not idle, however slowly it is read.
        case .reading: return .ongoing
        case .caughtUp: return now - since >= self.limit ? .silent : .ongoing
        }
    }
}
