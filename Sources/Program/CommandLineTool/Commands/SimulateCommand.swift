import ArgumentParser
import ConnectorCatalog
import CoreTypes
import FluentSyntax
import JobExecution
import JobPlan
import JobsCore
import Platform
import ProgramRuntime
import WireFormat

/// The command `weir sim FILE.fl`, which runs jobs and actors on a simulated cluster with injected faults.
struct SimulateCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "sim",
        abstract: "Try a program's jobs and actors on a simulated cluster that loses nodes.",
        discussion: """
            Runs each job undisturbed, and then again and again on workers that are late, slow and \
            killed, as a seed has it; some are lost with their disk. The real input is read and \
            nothing is written: the results are compared. They differ where a function gives \
            something else when it is called again, or in another order.

            A program with actors runs on hosts that are behind, stop, and take over from each other; \
            each run has its messages in another order. What define-invariant says is checked \
            after every step. The first run in which it doesn't hold, the program fails, or waits \
            for ever is made as short as possible, and told.

              weir sim jobs/word-count/job.fl
              weir sim job.fl --runs 100 --workers 5 -D in='sample/*.txt'
              weir sim shop.fl --seed 17 --runs 1

            Equal seeds give equal runs. Streams aren't simulated. Exits with 0, 1 if something went wrong, 2 if the command \
            line or the program is wrong.
            """
    )

    @OptionGroup var program: ProgramOptions

    @Option(parsing: .unconditional, help: ArgumentHelp("The seed of the first run.", valueName: "n"))
    var seed: UInt64?

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp("Runs of each job, or with actors. (default: 10, and 1000 with actors)", valueName: "n")
    )
    var runs: Int?

    @Option(parsing: .unconditional, help: ArgumentHelp("Workers of the cluster.", valueName: "n"))
    var workers = 3

    @Option(parsing: .unconditional, help: ArgumentHelp("Workers that a run loses at most.", valueName: "n"))
    var losses = 8

    @Flag(help: "Lose the actors that aren't durable at some moment of a run, as a node that dies does.")
    var loseMemory = false

    @Flag(help: "Print a JSON array with an object for each run.")
    var json = false

    func validate() throws {
        guard (1...1_000_000).contains(self.runs ?? 1) else {
            throw ValidationError("--runs must be from 1 to 1000000")
        }
        guard (1...64).contains(self.workers) else { throw ValidationError("--workers must be from 1 to 64") }
        guard (0...1_000).contains(self.losses) else { throw ValidationError("--losses must be from 0 to 1000") }
    }

    func perform(_ console: Console) -> CommandStatus {
        guard let checked = self.program.load(console) else { return .refused }
        var options = self.program.runOptions
        // Use more than one subtask per worker, and the same number on every machine.
        options.settings.parallelism = options.settings.parallelism ?? 2 * self.workers
        let local = LocalProgram(
            checked.program,
            connectors: ConnectorCatalog(defaults: ConnectorDefaults.values(options.parameters)),
            options: options,
            observer: SilentObserver(console: console)
        )
        if checked.program.definesTasks {
            console.note("warning: services, consumers and health checks are not simulated")
        }
        if checked.program.hasActors || (checked.program.keepsData && checked.program.jobNames.isEmpty) {
            return self.simulateActors(checked, options, console)
        }
        switch local.simulations() {
        case .failure(.refused(let diagnostics)):
            console.note(DiagnosticReport(source: checked.source, diagnostics: diagnostics).text)
            return .refused
        case .failure(.failed(let message)):
            console.note("error: \(message)")
            return .failed
        case .success(let simulations):
            for reason in simulations.others { console.note("warning: \(reason)") }
            guard !simulations.jobs.isEmpty else {
                console.note("error: the program has no job that can be simulated")
                return .refused
            }
            return self.simulate(simulations.jobs, console)
        }
    }

    private static let jobRuns = 10

    /// The seed of the first run.
    ///
    /// A random seed has 32 bits, which is enough to vary the runs and still easy to type.
    var firstSeed: UInt64 { self.seed ?? SystemEntropy().next() >> 32 }

    private func simulate(_ jobs: [JobSimulation], _ console: Console) -> CommandStatus {
        let first = self.firstSeed
        var documents: [JSONValue] = []
        var status = CommandStatus.done
        for job in jobs {
            do {
                let expected = try job.undisturbedLines()
                if !self.json { console.write("\(job.name): \(Quantity.exact(Int64(expected.count))) records") }
                for number in 0..<UInt64(self.runs ?? Self.jobRuns) {
                    var settings = SimulatedJob.Settings()
                    settings.seed = first &+ number
                    settings.workerCount = self.workers
                    settings.lossLimit = self.losses
                    let trial = try job.run(settings, expecting: expected)
                    if !trial.isRight { status = .failed }
                    if self.json {
                        documents.append(trial.document(of: job.name))
                    } else {
                        console.write(text: trial.text)
                    }
                }
            } catch {
                status = .failed
                switch error {
                case .undisturbed(let reason): console.note("error: \(job.name) fails without any fault: \(reason)")
                case .environment(let reason): console.note("error: \(job.name) can't be simulated: \(reason)")
                }
            }
        }
        if self.json { console.write(JSONValue.array(documents).text) }
        return status
    }
}

extension JobSimulation.Trial {
    fileprivate var isRight: Bool {
        self.outcome.summary.state == .finished && (self.difference.isEmpty || self.difference.isRounding)
    }

    /// The maximum number of missing lines, and of surplus lines, that are shown.
    private static let shownCount = 3

    fileprivate var text: String {
        let count = self.outcome.lostWorkers
        let disks = self.outcome.lostDisks == 0 ? "" : ", \(self.outcome.lostDisks) of them with what it had stored"
        let text = "  seed \(self.seed): \(count) worker\(count == 1 ? "" : "s") lost\(disks); "
        guard self.outcome.summary.state == .finished else {
            return text + "\(self.outcome.summary.state.rawValue): \(self.outcome.summary.failure)\n"
        }
        guard !self.difference.isEmpty else { return text + "wrote the same\n" }
        guard !self.difference.isRounding else { return text + "wrote the same but for rounding\n" }
        let shown =
            self.difference.missing.prefix(Self.shownCount).map { "    - \($0)\n" }
            + self.difference.surplus.prefix(Self.shownCount).map { "    + \($0)\n" }
        return text + "wrote something else, \(self.difference.count) records in all:\n" + shown.joined()
    }

    fileprivate func document(of job: String) -> JSONValue {
        .object([
            .init("job", .string(job)),
            .init("seed", .integer(Int64(bitPattern: self.seed))),
            .init("state", .string(self.outcome.summary.state.rawValue)),
            .init("failure", .text(self.outcome.summary.failure.isEmpty ? nil : self.outcome.summary.failure)),
            .init("lostWorkers", .integer(Int64(self.outcome.lostWorkers))),
            .init("lostDisks", .integer(Int64(self.outcome.lostDisks))),
            .init("steps", .integer(Int64(self.outcome.stepCount))),
            .init("isRight", .boolean(self.isRight)),
            .init("missing", .array(self.difference.missing.prefix(Self.shownCount).map { .string($0) })),
            .init("surplus", .array(self.difference.surplus.prefix(Self.shownCount).map { .string($0) })),
        ])
    }
}
