/// The last known warnings of a view, and the pure decisions about the checks that run in the background.
package struct CheckedHealth: Sendable {
    /// The interval at which reads start checks, and the time after which a check fails.
    private static let interval = Duration.seconds(1)
    package static let timeout = Duration.seconds(10)

    /// The age from which reads warn that the warnings may be incomplete.
    private static let ageLimit = Duration.seconds(5)

    /// The time for which reads wait for a check, depending on the age of the last result.
    private static let waits = (recent: Duration.milliseconds(200), old: Duration.seconds(3))

    package var warnings: [HealthWarning] = []

    /// The time from which a read starts the next check.
    package var checkAt = Duration.zero
    private var expiresAt = Duration.zero
    private var running: (start: Duration, awaitedUntil: Duration)?

    /// The end of the period after a slow check, in which reads do not wait for a node that may not respond.
    private var slowUntil = Duration.zero

    package init() {}

    /// The time until which a read needs neither a check nor a warning about its absence.
    package var validUntil: Duration { min(self.checkAt, self.expiresAt) }

    /// Returns whether the caller must run a check, which the given time identifies.
    package mutating func start(at now: Duration) -> Bool {
        guard self.running == nil, self.checkAt <= now else { return false }
        let wait = now + Self.waits.recent < self.expiresAt ? Self.waits.recent : Self.waits.old
        (self.running, self.checkAt) = ((now, now < self.slowUntil ? now : now + wait), now + Self.interval)
        return true
    }

    /// Makes the next read start a check and wait for it.
    package mutating func invalidate() { (self.checkAt, self.slowUntil) = (.zero, .zero) }

    /// Records the result of a check, which is nil if it has failed.
    package mutating func finish(_ found: [HealthWarning]?, startedAt start: Duration, at now: Duration) {
        guard self.running?.start == start else { return }
        self.running = nil
        if let found { (self.warnings, self.expiresAt) = (found, now + Self.ageLimit) }
        self.slowUntil = now - start > Self.waits.recent ? now + Self.ageLimit / 2 : .zero
    }

    /// Returns the warnings of a read, or nil while it must wait; `hasStarted` is true if it has started the check.
    package func result(at now: Duration, hasStarted: Bool) -> [HealthWarning]? {
        let isOld = self.expiresAt <= now
        if let running, hasStarted || isOld, now < running.awaitedUntil { return nil }
        guard isOld else { return self.warnings }
        let text = "its health is unknown, because the cluster responds too slowly; see weir.views"
        return self.warnings + [HealthWarning(.stale, .warning, text)]
    }
}
