internal import JobExecution
internal import JobsCore

/// The outcome that a run reports to the job catalog when it ends.
struct RunEnding: Sendable {
    let state: JobCatalog.Job.State

    /// The ``ProgramResult`` encoded as JSON, or an empty string if the program's process died before it could report a
    /// result.
    let detail: String
}

extension RunEnding {
    init(_ state: JobCatalog.Job.State, _ report: ProgramReport = ProgramReport(), failure: String?) {
        self.init(state: state, detail: report.text(failure: failure, limit: JobCatalog.detailBytesLimit))
    }
}
