import ActorSimulation
import ConnectorCatalog
import FluentSyntax
import JobPlan
import ProgramRuntime
import WireFormat

/// Simulation of a program with actors, in which each run delivers messages in a different order.
extension SimulateCommand {
    private static let actorRuns = 1_000

    /// The default number of runs for a program that never terminates.
    private static let cutRuns = 100

    func simulateActors(_ checked: CheckedFile, _ options: RunOptions, _ console: Console) -> CommandStatus {
        let simulation = ProgramSimulation(
            checked.program,
            connectors: ConnectorCatalog(defaults: ConnectorDefaults.values(options.parameters)),
            options: options
        )
        let first = self.firstSeed
        let seeds = (0..<UInt64(self.runs ?? Self.actorRuns)).lazy.map { first &+ $0 }
        do throws(ProgramProblem) {
            for job in checked.program.jobNames {
                console.note("warning: \(job) is not simulated, because only the actors of this program are simulated")
            }
            let search = try simulation.search(
                seeds,
                cutLimit: self.runs == nil ? Self.cutRuns : .max,
                losesMemory: self.loseMemory
            )
            let conditions = checked.program.invariantRanges.mapValues { range in
                String(decoding: checked.source.bytes[range.start..<range.end], as: UTF8.self)
            }
            var report = ActorStoryReport(path: self.program.job, search: search, conditions: conditions)
            if self.loseMemory { report.flags = " --lose-memory" }
            if self.json { console.write(report.document.text) } else { console.write(text: report.text) }
            return search.finding == nil && !search.failsEveryRun ? .done : .failed
        } catch {
            switch error {
            case .refused(let diagnostics):
                console.note(DiagnosticReport(source: checked.source, diagnostics: diagnostics).text)
                return .refused
            case .failed(let message):
                console.note("error: \(message)")
                return .failed
            }
        }
    }
}
