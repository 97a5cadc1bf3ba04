import APIClient
import ArgumentParser
import ControlAPI
import Platform

/// `weir job ID`, which shows the status of a job.
struct JobCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "job",
        abstract: "Show what became of a job.",
        discussion: "If the job has restarted, it shows the number of restarts and the last 8 reasons."
    )

    @Argument(help: "The job, as weir jobs lists it.", completion: JobCompletion.kind)
    var id: String

    @Flag(help: "Wait until it has ended. Ctrl-C ends the waiting, not the job.")
    var wait = false

    @Flag(help: "Print the text of its program, and nothing else.")
    var program = false

    @OptionGroup var watching: WatchOptions
    @OptionGroup var options: ServerOptions

    func validate() throws {
        if self.wait, self.watching.watch { throw ValidationError("--wait shows the end, --watch the way: choose one") }
        guard !self.program || !(self.wait || self.watching.watch) else {
            throw ValidationError("--program prints the program: leave out --wait and --watch")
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
    /// A human-readable report as of the current time.
    var report: JobDocumentReport { JobDocumentReport(job: self, now: SystemWallClock().millisecondsSince1970) }
}
