package import JobsCore

/// The health of a cluster job, which combines its entry in the catalog with the report of its manager.
///
/// Times are milliseconds since 1970.
extension JobCatalog.Job {
    /// Whether the job is expected to run, as that of a failed view still is.
    package var hasHealth: Bool {
        !self.state.isTerminal || self.state == .failed && self.program.holdsView && !self.isCancelRequested
    }

    package func health(_ report: JobProgressReport?, now: Int64) -> JobHealth {
        guard let report else { return self.health(reported: nil, now: now) }
        let streams = report.streams.compactMap { StreamStatus(parsing: $0) }
        let health = JobHealth(streams: streams, batches: report.batches, now: now)
        let startup = report.startup.map { [HealthWarning(.starting, .note, $0.reason)] } ?? []
        // A stream may also have ended inside a program that is still running.
        let isAwaited = streams.isEmpty && !self.checkpoints.isEmpty && report.startup != nil
        let hasProgressed = !isAwaited && streams.allSatisfy { $0.checkpoint != nil }
        return health.adding(self.failures(hasProgressed: hasProgressed, now: now) + startup)
    }

    /// Returns the health that the manager has computed, which lacks the failures if it runs an earlier release.
    package func health(reported: JobHealth?, now: Int64) -> JobHealth {
        if let reported, reported.has(.failed, .restarting, .restarted) { return reported }
        let hasProgressed = reported != nil || self.checkpoints.isEmpty || self.restarts.trouble(at: now).isEmpty
        let base = reported ?? (self.state.isTerminal ? JobHealth([]) : .unreported)
        return base.adding(self.failures(hasProgressed: hasProgressed, now: now))
    }

    private func failures(hasProgressed: Bool, now: Int64) -> [HealthWarning] {
        if let failure { return [HealthWarning(.failed, .problem, failure)] }
        guard !self.state.isTerminal else { return [] }
        return self.restarts.warning(hasProgressed: hasProgressed, now: now).map { [$0] } ?? []
    }
}
