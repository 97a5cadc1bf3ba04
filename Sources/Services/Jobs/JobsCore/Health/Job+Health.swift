internal import CoreTypes

/// The health of a cluster job, which combines its entry in the catalog with the report of its manager.
///
/// Times are milliseconds since 1970, and `failure` is the error with which the job has ended.
extension JobCatalog.Job {
    /// Whether the job is expected to run, as that of a failed view still is.
    package var hasHealth: Bool {
        !self.state.isTerminal || self.state == .failed && self.program.holdsView && !self.isCancelRequested
    }

    package func health(_ report: JobProgressReport?, failure: String?, now: Int64) -> JobHealth {
        guard let report else { return self.health(reported: nil, failure: failure, now: now) }
        let streams = report.streams.compactMap { StreamStatus(parsing: $0) }
        let health = JobHealth(streams: streams, batches: report.batches, now: now)
        let startup = report.startup.map { [HealthWarning(.starting, .note, $0.reason)] } ?? []
        // A stream may also have ended inside a program that is still running.
        let isAwaited = streams.isEmpty && !self.checkpoints.isEmpty && report.startup != nil
        let hasProgressed = !isAwaited && streams.allSatisfy { $0.checkpoint != nil }
        return health.adding(self.failures(hasProgressed: hasProgressed, failure: failure, now: now) + startup)
    }

    /// Returns the health that the manager has computed, which lacks the failures if it runs an earlier release.
    package func health(reported: JobHealth?, failure: String?, now: Int64) -> JobHealth {
        if let reported, reported.has(.failed, .restarting, .restarted) { return reported }
        let hasProgressed = reported != nil || self.checkpoints.isEmpty || self.restarts.trouble(at: now).isEmpty
        let base = reported ?? (self.state.isTerminal ? JobHealth([]) : .unreported)
        return base.adding(self.failures(hasProgressed: hasProgressed, failure: failure, now: now))
    }

    private func failures(hasProgressed: Bool, failure: String?, now: Int64) -> [HealthWarning] {
        if let failure { return [HealthWarning(.failed, .problem, failure)] }
        guard !self.state.isTerminal else { return [] }
        return RestartBudget.warning(after: self.restarts, hasProgressed: hasProgressed, now: now).map { [$0] } ?? []
    }
}
