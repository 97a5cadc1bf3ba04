/// The policy that decides whether a node busy-polls a connection for the next message instead of sleeping.
///
/// Waking a sleeping processor takes about as long as a round trip between two nodes on the same machine or rack.
/// Polling delays the node's other work and costs CPU time, so it continues only as long as polls find messages.
package struct BusyWaitPolicy: Sendable {
    /// The maximum duration of one busy poll.
    package static let limitNanoseconds: Int64 = 150_000

    /// The longest interval between messages at which busy polling is still used.
    private static let gapNanoseconds: Int64 = 400_000

    /// The maximum backoff after a failed poll, as a number of messages received without polling.
    ///
    /// The backoff doubles with each failure.
    private static let pauseLimit = 1_024

    /// The maximum number of consecutive messages that polling may read before yielding to the event loop.
    private static let consumedLimit = 7

    private var consumedCount = 0
    private var lastArrival = Int64.min / 2
    private var remainingPause = 0
    private var nextPause = 1

    package init() {}

    /// Records the arrival of a message, and returns whether to poll for the next one.
    package mutating func shouldPoll(afterMessageAt now: Int64) -> Bool {
        guard now - exchange(&self.lastArrival, with: now) < Self.gapNanoseconds else { return false }
        guard self.remainingPause > 0 else { return true }
        self.remainingPause -= 1
        return false
    }

    /// Whether the next poll may read the message directly.
    ///
    /// If not, the event loop reads it, which gives the loop a chance to serve its other sockets.
    package var mayConsume: Bool { self.consumedCount < Self.consumedLimit }

    /// Records the result of a poll.
    ///
    /// A poll that took too long is treated as failed even if it found a message, because its thread was preempted.
    package mutating func finishPoll(hasMessage found: Bool, nanoseconds: Int64) {
        self.consumedCount = found && self.mayConsume ? self.consumedCount + 1 : 0
        let hasMessage = found && nanoseconds <= 2 * Self.limitNanoseconds
        if !hasMessage { self.remainingPause = self.nextPause }
        self.nextPause = hasMessage ? max(self.nextPause - 1, 1) : min(2 * self.nextPause, Self.pauseLimit)
    }
}
