internal import JobsCore
internal import Locks

/// The metric histories that the dashboard plots for the jobs that this node manages.
///
/// Isolation: any thread.
final class MetricHistories: Sendable {
    private struct State {
        var samples = Recurrence(every: .seconds(2))
        var sampleCount = 0
        var jobs: [UInt64: [MetricSeries]] = [:]
    }

    private let state = Mutex(State())
    private static let viewPeriod = 5

    /// The maximum number of series per job.
    ///
    /// Without a limit, a program could create any number of them.
    private static let seriesLimit = 64

    /// Samples the metrics of the given runs if a sample is due, and discards the histories of all other jobs.
    func note(_ runs: [UInt64: any ManagedRun], at now: Duration) {
        guard self.state.withLock({ $0.samples.isDue(at: now) }) else { return }
        self.state.withLock { $0.sampleCount += 1 }
        // There may be many views, so they are sampled less often.
        let includesViews = self.state.withLock { $0.sampleCount % Self.viewPeriod == 0 }
        let reports = runs.mapValues { includesViews || ($0 as? StreamProgramRun)?.isView != true ? $0.progress : nil }
        self.state.withLock { state in
            state.jobs = state.jobs.filter { reports[$0.key] != nil }
            for case (let job, let report?) in reports {
                for status in report.streams.compactMap({ StreamStatus(parsing: $0) }) {
                    Self.change(&state.jobs[job, default: []], status.job) { $0.note(status) }
                }
                for status in report.batches {
                    Self.change(&state.jobs[job, default: []], status.job) { $0.note(status) }
                }
            }
        }
    }

    private static func change(_ series: inout [MetricSeries], _ name: String, _ body: (inout MetricSeries) -> Void) {
        if let place = series.firstIndex(where: { $0.job == name }) { return body(&series[place]) }
        guard series.count < self.seriesLimit else { return }
        var first = MetricSeries(job: name)
        body(&first)
        series.append(first)
    }

    func series(of job: UInt64) -> [MetricSeries] { self.state.withLock { $0.jobs[job] ?? [] } }
}
