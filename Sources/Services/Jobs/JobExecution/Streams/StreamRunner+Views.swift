internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import JobPlan
package import JobsCore
internal import Locks
internal import Platform
internal import Storage
internal import TableKit
internal import WorkerService

/// The requests to a materialized view's stream to commit all input that exists when they arrive.
///
/// Isolation: any thread.
package final class CatchUpRequests: Sendable {
    fileprivate let state = Mutex<(token: Int64, wakeup: Wakeup?)>((0, nil))

    package init() {}

    package func add(_ token: Int64) {
        self.state.withLock { state in
            state.token = max(state.token, token)
            state.wakeup?.signal()
        }
    }
}

/// The settings of a stream that maintains a materialized view.
package struct ViewStreamOptions: Sendable {
    let freshness: Int64

    /// Whether the watermark alone can remove rows.
    let expiresRows: Bool

    /// The indices of the sources for whose watermarks an operator waits.
    let timedSources: [Int]
    let requests: CatchUpRequests

    /// Returns a number that changes when the passing of time has made rows enter or leave.
    package var alarmCount: @Sendable () -> Int64 = { 0 }

    /// A reason why the rows may be wrong for as long as the view keeps its plan.
    package var lastingWarning: String?

    /// Returns the number of versions of other views that have been passed to the stream.
    package var versionCount: @Sendable () -> Int64 = { 0 }

    /// Returns the version of the views that a checkpoint has read, if it has read any in this run.
    package var inputVersion: @Sendable (_ checkpoint: Int64) -> SourceVersion? = { _ in nil }

    /// The number of each source's table, if the stream is a capture whose tables join and fail separately.
    package var tableNumbers: [Int] = []

    /// Whether the sources announce all changes, and no operator waits for a time, so that ticks only update the status.
    package var isWokenByInput: Bool = false

    /// Whether the freshness is below the default, so that a quick reaction matters more than the cost of idling.
    var isUrgent: Bool { self.freshness < 500 }

    package init(freshness: Int64, expiresRows: Bool, timedSources: [Int], requests: CatchUpRequests) {
        self.timedSources = timedSources
        (self.freshness, self.expiresRows, self.requests) = (freshness, expiresRows, requests)
    }
}

/// The support for materialized views, which record when they have caught up and do almost nothing while idle.
extension StreamRunner {
    /// The interval between an idle view's ticks, which always exceeds that between two scans of files.
    private static let idleTickMilliseconds: (standard: Int64, urgent: Int64) = (1_000, 520)

    /// The share of each view of a process in the interval between the ticks of the idle ones, and its limit.
    private static let sharedTickMilliseconds: (perView: Int64, limit: Int64) = (60, 4_000)

    /// The interval between an idle view's checkpoints, which is shorter if they release the log of a database.
    private static let idleCheckpointMilliseconds: (standard: Int64, releasing: Int64) = (600_000, 30_000)

    mutating func prepareView(_ splits: [AssignedSplit]) {
        guard let options = self.job.options.view else { return }
        var input = self.recovery.start.state?.manifest.viewInput ?? ViewInput(entries: [:])
        for split in splits where self.recovery.start.state == nil && split.split == nil {
            input.noteStart(of: self.job.endpoints.sources.title(ofSplit: split.name), at: split.position)
        }
        let intervals = Self.idleCheckpointMilliseconds
        var schedule = ViewSchedule(
            freshness: options.freshness,
            idleInterval: self.transactionalGroups.isEmpty ? intervals.standard : intervals.releasing,
            idleAfter: options.timedSources.map { self.job.stream.graph.sources[$0].settings.idleAfter }.max() ?? 0,
            restored: input,
            now: self.job.now
        )
        // The restored checkpoint has satisfied its refresh, and another one would hide the age of an outage.
        schedule.noteStarted()
        self.view = (schedule, input)
        self.paceSources(options, isResting: false)
        if let text = options.lastingWarning { self.job.warnings.report(.init(.changedDefinitions, .warning, text)) }
        for part in self.job.endpoints.sources.parts {
            part.source.capabilities.reportReplacements? { [warnings = self.job.warnings] in
                warnings.report(missedChange: $0)
            }
        }
        self.job.counters.coverage.enable(subtaskCount: self.job.stream.parallelism, timedSources: options.timedSources)
        options.requests.state.withLock { [wakeup = self.job.wakeup] in $0.wakeup = wakeup }
    }

    private func paceSources(_ options: ViewStreamOptions, isResting: Bool) {
        for part in self.job.endpoints.sources.parts {
            part.source.capabilities.pace?(options.freshness, isResting)
        }
        // A view with a short freshness has no time to connect again.
        if isResting, !options.isUrgent { self.writer?.closeWitnesses() }
    }

    /// Makes the sources check the ends of their input if a refresh or a replacement is waiting for that.
    func hurrySources() {
        guard let options = self.job.options.view, let schedule = self.view?.schedule, !schedule.isIdle,
            options.requests.state.withLock({ $0.token }) > schedule.started.token
        else { return }
        self.paceSources(options, isResting: false)
    }

    /// Reads the progress of a view, and returns the interval after its last tick, which is longer while it is idle.
    mutating func observeView(tickedAt: Int64) -> Int64 {
        guard let options = self.job.options.view, let wasIdle = self.view?.schedule.isIdle else {
            return Self.tickMilliseconds
        }
        let (time, blockCount) = self.job.counters.coverage.read(waking: wasIdle ? self.job.wakeup : nil)
        var activity = blockCount + self.job.warnings.current.changeCount + options.alarmCount()
        activity += self.separateTables.changeCount
        let hasRead = self.job.counters.inputRecords > 0 || self.job.warnings.current.changeCount > 0
        let eventTime = self.job.counters.coverage.eventTime
        // Event time can also advance without input, and the rows that it releases then reach another stage.
        // Other views must ignore those counts, because the rows that a barrier flushes would cause another checkpoint.
        let isTimed = !options.timedSources.isEmpty || options.expiresRows
        let stages = self.job.counters.operators.dropFirst()
        if isTimed, stages.contains(where: { $0.watermark != WatermarkTracker.none }) {
            activity = stages.reduce(activity) { $0 &+ $1.records }
            if options.expiresRows { activity &+= (stages.last?.watermark ?? 0) / options.freshness }
        }
        // The millisecond allows for the rounding of both clocks.
        let coveredAt = time.map { $0 - self.job.started.milliseconds - 1 }
        let token = options.requests.state.withLock { $0.token }
        let (now, wasResting) = (self.job.now, self.view?.schedule.isResting)
        self.view?.schedule.observe(versionCount: options.versionCount())
        self.view?.schedule.observe(
            coveredAt: coveredAt,
            activity: activity,
            hasRead: hasRead,
            time: eventTime,
            token: token,
            now: now
        )
        if self.view?.schedule.isResting != wasResting { self.paceSources(options, isResting: wasResting == false) }
        if self.view?.schedule.isResting == true, !exchange(&self.hasRested, with: true), self.job.tenant != nil {
            // Planning and the first checkpoints need more memory than a small view keeps.
            HeapMemory.returnUnusedStack()
            HeapMemory.returnFree()
        }
        let isRunning = self.job.state.withLock { [schedule = self.view?.schedule] state in
            state.viewSchedule = schedule
            return state.phase == .running && !state.isStopping
        }
        guard wasIdle, self.view?.schedule.isIdle == true, isRunning else { return Self.tickMilliseconds }
        let interval: Int64 = options.isUrgent ? Self.idleTickMilliseconds.urgent : Self.idleTickMilliseconds.standard
        guard options.isWokenByInput, let count = self.job.tenant?.count() else { return interval }
        let share: Int64 = min(Int64(count) * Self.sharedTickMilliseconds.perView, Self.sharedTickMilliseconds.limit)
        guard share > Self.idleTickMilliseconds.standard else { return interval }
        // The views of a process tick at the same moments, because most of a lone tick's cost is in cold caches.
        return share - (self.job.started.milliseconds + tickedAt) % share
    }

    /// Records in a manifest what the sources had processed before its barrier was requested.
    mutating func addViewInput(to manifest: inout CheckpointManifest) {
        guard var input = self.view?.input, let progress = self.view?.schedule.started else { return }
        let wall = SystemWallClock().millisecondsSince1970
        if let time = progress.coveredAt { input.coveredAt = wall - (self.job.now - time) }
        input.token = progress.token
        if self.view?.schedule.hasStartedChanges == true { input.changedAt = wall }
        if let change = self.job.warnings.current.missedChange { input.noteDoubt(change) }
        if let options = self.job.options.view {
            input.advanceVersion(to: options.inputVersion(manifest.number), at: wall, freshness: options.freshness)
        }
        input.unreadTables = self.separateTables.unread(in: manifest.splits)
        for part in self.job.endpoints.sources.parts
        where part.source is any StreamSource && self.job.options.view?.tableNumbers.isEmpty == true {
            let prefix = part.name + ":"
            let count = manifest.splits.count { $0.position > 0 && $0.name.hasPrefix(prefix) }
            input.noteSplitCount(count, of: part.name, at: wall)
        }
        self.view?.input = input
        manifest.viewInput = input
    }
}
