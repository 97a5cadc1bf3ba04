internal import JobExecution
internal import JobsCore

/// What a run reports to the catalog when it ends.
struct RunEnding: Sendable {
    let state: JobCatalog.Job.State

    /// The JSON of a ``ProgramResult``; empty if the program was lost before it could report one.
    let detail: String
}

extension RunEnding {
    init(_ state: JobCatalog.Job.State, _ report: ProgramReport = ProgramReport(), failure: String?) {
        self.init(state: state, detail: report.text(failure: failure, limit: JobCatalog.detailBytesLimit))
    }
}
