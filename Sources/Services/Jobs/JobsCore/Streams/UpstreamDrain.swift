package import CoreTypes

/// A state machine that delays the stop of a stream until it has read the last output of its upstream jobs.
///
/// Times are in milliseconds.
package struct UpstreamDrain: Sendable {
    package enum Verdict: Hashable, Sendable {
        case wait
        case stop
        /// The stream has not caught up within ``catchUpLimit``, so some output of the upstream jobs may be unread.
        case timedOut
    }

    /// The grace period for a source to detect the last output after the upstream jobs have ended.
    ///
    /// It exceeds both the duration of a consumer fetch and the time needed to discover a new file in a watched
    /// directory.
    package static let settleMilliseconds: Int64 = 2_000

    /// The maximum time that a stopping stream continues to read after its upstream jobs have ended.
    package static let catchUpLimit: Int64 = 30_000

    /// The last time at which an upstream job was running, or nil if the stream has read all of their output.
    private var upstreamSeenAt: Int64?
    private var stoppingSince: Int64?

    package init() {}

    /// Evaluates the current state and returns whether the stream may stop now.
    package mutating func step(hasUpstream: Bool, advance: SplitAdvance, isStopping: Bool, now: Int64) -> Verdict {
        if isStopping, self.stoppingSince == nil { self.stoppingSince = now }
        if hasUpstream { self.upstreamSeenAt = now }
        guard let seenAt = self.upstreamSeenAt else { return .stop }
        if now - seenAt >= Self.settleMilliseconds, advance == .caughtUp {
            self.upstreamSeenAt = nil
            return .stop
        }
        guard let since = self.stoppingSince, now - max(seenAt, since) >= Self.catchUpLimit else { return .wait }
        return .timedOut
    }
}
