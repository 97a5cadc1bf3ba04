import APIClient
import ArgumentParser
import ControlAPI
import CoreTypes

/// The command `weir trace ID`, which shows where a job spent its time.
struct TraceCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "trace",
        abstract: "Show where the time of a job went.",
        discussion: """
            From the request that submitted it to its output: runs, worker processes, subtasks and checkpoints, each below \
            what it is a part of. Nodes remember the newest traces while they run; a collector that \
            OTEL_EXPORTER_OTLP_ENDPOINT names for them gets all.
            """
    )

    @Argument(help: "The job, as weir jobs lists it, or the id of a trace.", completion: JobCompletion.kind)
    var id: String

    @Flag(help: "Show all parts also where there are many.")
    var all = false

    @OptionGroup var options: ServerOptions

    func perform(_ console: Console) -> CommandStatus {
        let isJob = TraceContext.TraceID(self.id[...]) == nil
        let path = isJob ? "/v1/jobs/\(self.id)/trace" : "/v1/traces/\(self.id)"
        switch self.options.ask(.get, path, as: TraceDocument.self, console) {
        case .failure(let problem): return problem.status
        case .success(let trace):
            if !self.options.json {
                console.write(text: TraceReport(trace, showsAll: self.all).text(of: isJob ? self.id : "a client"))
            }
            return .done
        }
    }
}
