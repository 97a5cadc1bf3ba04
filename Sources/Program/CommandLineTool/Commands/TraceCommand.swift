import APIClient
import ArgumentParser
import ControlAPI
import CoreTypes

/// The command `weir trace ID`, which shows where a job spent its time.
struct TraceCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "trace",
        abstract: "Show where a job spent its time.",
        discussion: """
            Shows the job's trace as a tree, from the request that submitted it to its output: runs, worker \
            processes, subtasks and checkpoints. Nodes keep only the most recent traces, in memory. To keep \
            all traces, set OTEL_EXPORTER_OTLP_ENDPOINT on the nodes to the address of a collector.
            """
    )

    @Argument(help: "A job ID as listed by weir jobs, or a trace ID.", completion: JobCompletion.kind)
    var id: String

    @Flag(help: "Show all spans, even if there are many.")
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
