import APIClient
import ArgumentParser
import ControlAPI
import Platform

/// `weir job ID`, which shows the status of a job.
struct JobCommand: JobArgumentCommand {
    static let configuration = CommandConfiguration(
        commandName: "job",
        abstract: "Show the status or result of a job.",
        discussion: "If the job has restarted, also shows the number of restarts and the last 8 reasons."
    )

    @Argument(help: ArgumentHelp(ServerOptions.jobHelp), completion: JobCompletion.kind)
    var id: String

    @Flag(help: "Wait until the job has ended. Ctrl-C stops waiting but does not stop the job.")
    var wait = false

    @Flag(help: "Print only the source code of the job's program.")
    var program = false

    @OptionGroup var watching: WatchOptions
    @OptionGroup var options: ServerOptions

    func validate() throws {
        if self.wait, self.watching.watch {
            throw ValidationError(
                "--wait and --watch cannot be used together; --wait shows the result, and --watch shows progress"
            )
        }
        guard !self.program || !(self.wait || self.watching.watch) else {
            throw ValidationError("--program cannot be used with --wait or --watch")
        }
    }

    func perform(_ console: Console) -> CommandStatus {
        if self.program { return self.showProgram(console) }
        guard !self.wait else { return JobWait(id: self.id, options: self.options, console: console).run() }
        return self.watching.show(console) {
            switch self.options.ask(.get, "/v1/jobs/\(self.id)", as: JobDocument.self, console) {
            case .failure(let problem):
                .init(nil, problem.status, isLast: problem.status != .undecided)
            case .success(let job):
                .init(self.options.json ? nil : job.report.text, job.status, isLast: job.hasEnded)
            }
        }
    }

    private func showProgram(_ console: Console) -> CommandStatus {
        switch self.options.ask(.get, "/v1/jobs/\(self.id)/program", as: SubmissionDocument.self, console) {
        case .failure(let problem): return problem.status
        case .success(let program):
            if !self.options.json { console.write(text: program.source) }
            return .done
        }
    }
}

extension JobDocument {
    /// A human-readable report of the job's current status.
    var report: JobDocumentReport { JobDocumentReport(job: self, now: SystemWallClock().millisecondsSince1970) }
}
