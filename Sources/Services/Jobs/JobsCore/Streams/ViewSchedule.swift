/// A pure state machine that decides when the stream of a materialized view takes a checkpoint.
///
/// Times are milliseconds of a monotonic clock.
package struct ViewSchedule: Sendable {
    /// What the sources had processed before a barrier was requested.
    package struct Progress: Hashable, Sendable {
        /// A number that changes whenever the state may have changed.
        package var activity: Int64 = -1

        /// The time up to which all input has been processed, or nil until the sources have caught up.
        package var coveredAt: Int64?

        /// The newest request to catch up that is satisfied.
        package var token: Int64 = 0

        /// The number of versions of other views that have been passed to the stream.
        package var versionCount: Int64 = 0
    }

    /// The event time of the sources on whose watermarks the view's rows depend.
    package struct EventTime: Hashable, Sendable {
        /// The lowest watermark of the sources that are not idle.
        package var current: Int64

        /// The watermark that the records which have been read would give if no split held it back.
        package var reachable: Int64

        package init(current: Int64 = .max, reachable: Int64 = .min) {
            (self.current, self.reachable) = (current, reachable)
        }

        package mutating func add(_ other: EventTime) {
            self = EventTime(current: min(self.current, other.current), reachable: max(self.reachable, other.reachable))
        }
    }

    /// The longest `idle_after` for which a client waits, and the additional time in which idleness is detected.
    private static let idleWait: (limit: Int64, margin: Int64) = (60_000, 10_000)

    /// The pause after the second failed checkpoint in a row, which doubles up to the upper bound.
    private static let backoff: ClosedRange<Int64> = 1_000...10_000

    /// The interval until the view is ready, because no client reads those checkpoints.
    private static let buildingInterval: Int64 = 30_000

    /// The interval after a failed checkpoint for which a client is waiting, whatever the freshness.
    private static let retryInterval: Int64 = 5_000

    /// The time after its last checkpoint at which an idle view starts to rest.
    private static let restDelay: Int64 = 5_000

    /// The age up to which the evidence of a source shows that it would deliver new records.
    private static let evidenceLimit: Int64 = 8_000

    private let freshness: Int64
    private let idleInterval: Int64
    package private(set) var isReady: Bool
    private var committed = Progress()
    private var startedAt: Int64
    private var request: (token: Int64, receivedAt: Int64, listedAt: Int64?)?
    private var current = Progress()
    private let watermarkTimeout: Int64
    private var awaitedWatermark: (target: Int64, until: Int64)?
    private var failures: (pause: Int64, until: Int64) = (0, 0)

    /// Whether this run has read anything or has caught up, without which a checkpoint would look like a recovery.
    private var hasProgressed = false

    /// Whether the view has been idle for so long that its sources should make fewer requests.
    package private(set) var isResting = false

    /// The last time at which the newest committed checkpoint included all input of sources that were responding.
    package private(set) var confirmedAt: Int64 = 0

    /// The progress that the last checkpoint to start includes.
    package private(set) var started = Progress()

    /// Creates the schedule of a run, which takes a checkpoint after `idleInterval` even if nothing has changed.
    package init(freshness: Int64, idleInterval: Int64, idleAfter: Int64 = 0, restored: ViewInput, now: Int64) {
        self.watermarkTimeout = idleAfter > Self.idleWait.limit ? 0 : idleAfter + Self.idleWait.margin
        (self.freshness, self.idleInterval) = (freshness, max(idleInterval, freshness))
        (self.isReady, self.startedAt) = (restored.coveredAt != nil, now)
        (self.current.token, self.committed.token) = (restored.token, restored.token)
    }

    /// Records the progress of the sources, and the newest request to catch up.
    package mutating func observe(
        coveredAt: Int64?,
        activity: Int64,
        hasRead: Bool = true,
        time: EventTime = EventTime(),
        token: Int64,
        now: Int64
    ) {
        let isBuilding = !self.isReady && self.current.coveredAt == nil
        var coveredAt = coveredAt
        if isBuilding, coveredAt != nil, !self.hasReached(time.reachable, time, now) { coveredAt = nil }
        self.hasProgressed = self.hasProgressed || hasRead || coveredAt != nil
        self.current.activity = activity
        self.current.coveredAt = coveredAt ?? self.current.coveredAt
        if activity == self.committed.activity, let coveredAt, now - coveredAt < Self.evidenceLimit {
            self.confirmedAt = now
        }
        // A refresh waits only for the first watermark, or it would take `idle_after` whenever the input pauses.
        if let request, let listedAt = request.listedAt, coveredAt ?? .min > listedAt,
            self.hasReached(min(time.reachable, .min + 1), time, now)
        {
            (self.current.token, self.request) = (request.token, nil)
        }
        // A newer request waits for the current one, which frequent requests would otherwise starve.
        if self.request == nil, token > self.current.token { self.request = (token, now, nil) }
        self.isResting = self.isIdle && now - self.startedAt >= Self.restDelay
    }

    /// Records that the stream has received a version of its inputs, which has already waited for its turn.
    package mutating func observe(versionCount: Int64) { self.current.versionCount = versionCount }

    /// Returns whether the watermark has reached the target with which the wait started, or the wait has timed out.
    private mutating func hasReached(_ target: Int64, _ time: EventTime, _ now: Int64) -> Bool {
        let awaited = self.awaitedWatermark ?? (target: target, until: now + self.watermarkTimeout)
        self.awaitedWatermark = time.current < awaited.target && now < awaited.until ? awaited : nil
        return self.awaitedWatermark == nil
    }

    /// The time after which all sources must list their splits again, if a request is waiting for that.
    package var listingDueAt: Int64? { self.request?.listedAt == nil ? self.request?.receivedAt : nil }

    /// Records that the splits of those listings have been assigned.
    package mutating func noteListed(now: Int64) { self.request?.listedAt = now }

    /// Whether the newest committed checkpoint includes everything that has happened.
    package var isIdle: Bool { self.isIncluded(in: self.committed) }

    /// Whether the last checkpoint to start includes everything that has happened.
    package var hasStartedEverything: Bool { self.isIncluded(in: self.started) }

    private func isIncluded(in progress: Progress) -> Bool {
        self.isReady && self.request == nil && self.current.token == progress.token
            && self.current.activity == progress.activity
    }

    /// Whether the state may have changed between the newest committed checkpoint and the last one to start.
    package var hasStartedChanges: Bool { self.started.activity != self.committed.activity }

    package var interval: Int64 {
        self.isIdle ? self.idleInterval : self.isReady ? self.freshness : Self.buildingInterval
    }

    /// Returns whether a checkpoint must start, given that none is in progress.
    package mutating func startsCheckpoint(now: Int64) -> Bool {
        guard self.isDue(now) else { return false }
        self.startedAt = now
        return true
    }

    private func isDue(_ now: Int64) -> Bool {
        if self.current.token > self.started.token { return true }
        if self.current.coveredAt != nil, self.started.coveredAt == nil { return true }
        guard self.hasProgressed, now >= self.failures.until else { return false }
        guard self.isReady || self.current.coveredAt != nil else {
            return now - self.startedAt >= Self.buildingInterval
        }
        let isAwaited = self.current.token > self.committed.token || !self.isReady
        let isUnchanged = self.current.activity == self.committed.activity
        if self.current.versionCount != self.started.versionCount, self.current.activity != self.started.activity {
            return true
        }
        // A checkpoint without evidence from the sources would make the view seem current during an outage.
        guard isAwaited || !isUnchanged || now - self.confirmedAt < Self.evidenceLimit else { return false }
        let interval = isAwaited ? Self.retryInterval : isUnchanged ? self.idleInterval : self.freshness
        return now - self.startedAt >= interval
    }

    /// Records that a barrier is being requested, for whatever reason.
    package mutating func noteStarted() { self.started = self.current }

    /// Records a failed checkpoint, whose cause, such as a full disk, each further attempt may aggravate.
    package mutating func noteFailed(now: Int64) {
        let pause = self.failures.pause
        self.failures = (min(max(2 * pause, Self.backoff.lowerBound), Self.backoff.upperBound), now + pause)
    }

    package mutating func noteCommitted() {
        self.failures = (0, 0)
        self.committed = self.started
        self.isReady = self.isReady || self.started.coveredAt != nil
    }
}
