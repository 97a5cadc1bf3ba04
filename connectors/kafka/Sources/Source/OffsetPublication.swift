internal import ConnectorKit

/// A limit on how often a reader publishes its offsets, because a stream may take ten checkpoints per second.
struct OffsetPublication {
    private static let interval = Duration.seconds(1)

    /// The positions of the newest checkpoint, unless they have been published.
    var pending: [StreamSplit]?
    private var dueAt: ContinuousClock.Instant?

    /// Returns the positions if they must be published now.
    mutating func take(now: ContinuousClock.Instant, isClosing: Bool = false) -> [StreamSplit]? {
        guard self.pending != nil, isClosing || now >= self.dueAt ?? now else { return nil }
        self.dueAt = now + Self.interval
        return self.pending.take()
    }
}
