internal import FoundationEssentials
internal import JobExecution
internal import JobsCore
internal import SimulationSwitch

/// The outcome that a run reports to the job catalog when it ends.
struct RunEnding: Sendable {
    let state: JobCatalog.Job.State

    /// The ``ProgramResult`` encoded as JSON, or an empty string if the program's process died before it could report a
    /// result.
    let detail: String
}

extension RunEnding {
    init(_ state: JobCatalog.Job.State, _ report: ProgramReport = ProgramReport(), failure: String?) {
        assert(state.isTerminal, "a run ends in a terminal state")
        self.init(state: state, detail: report.text(failure: failure, limit: JobCatalog.detailBytesLimit))
    }

    /// Adds the records that streams have dropped to the result of a job that was cancelled during a restart.
    ///
    /// The new worker of such a job has started no stream, so only the `streams` of the last report have the counts.
    func keepingLosses(of streams: [String]) -> RunEnding {
        guard self.state == .cancelled, var result = ProgramResult(json: self.detail), result.jobs.isEmpty else {
            return self
        }
        let known = JobHealth(streams: streams.compactMap { StreamStatus(parsing: $0) }, now: 0)
        let losses = known.warnings.filter { [.lateRecords, .rejectedRecords].contains($0.kind) }
        guard !losses.isEmpty, !RestoredFault.lossesForgottenOnCancel.isActive else { return self }
        result.health = JobHealth(losses + (result.health?.warnings ?? [])).abridged(to: .max)
        guard let data = try? JSONEncoder().encode(result), data.count <= JobCatalog.detailBytesLimit else {
            return self
        }
        return RunEnding(state: self.state, detail: String(decoding: data, as: UTF8.self))
    }
}
