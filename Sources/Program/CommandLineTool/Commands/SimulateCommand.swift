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
        abstract: "Test a program's jobs and actors on a simulated cluster with node failures.",
        discussion: """
            Runs each job once without faults, and then repeatedly on workers that are delayed, slowed \
            down and killed as determined by a seed; some workers also lose their disk. The real input is \
            read, but no output is written: the results of the runs are compared instead. They differ if \
            a function returns a different result when it is called again or in a different order.

            A program with actors runs on hosts that lag, stop and take over from each other, and each \
            run delivers the messages in a different order. Invariants declared with define-invariant are \
            checked after every step. The first run that violates an invariant, fails or waits forever is \
            shrunk to a minimal example and reported.

              weir sim jobs/word-count/job.fl
              weir sim job.fl --runs 100 --workers 5 -D in='sample/*.txt'
              weir sim shop.fl --seed 17 --runs 1

            The same seed always produces the same run. Streams are not simulated. The exit status is 0 on \
            success, 1 if a run found a problem, and 2 if the command line or the program is invalid.
            """
    )

    @OptionGroup var program: ProgramOptions

    @Option(parsing: .unconditional, help: ArgumentHelp("The seed of the first run.", valueName: "n"))
    var seed: UInt64?

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp(
            "The number of runs of each job, or of a program with actors. (default: 10, or 1000 with actors)",
            valueName: "n"
        )
    )
    var runs: Int?

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp("The number of workers in the simulated cluster.", valueName: "n")
    )
    var workers = 3

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp("The maximum number of worker failures in a run.", valueName: "n")
    )
    var losses = 8

    @Flag(help: "Simulate a node crash that destroys all transient actors at a random point in each run.")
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
                let expected = try job.undisturbedResult()
                if !self.json { console.write("\(job.name): \(Quantity.exact(Int64(expected.lines.count))) records") }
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
                case .undisturbed(let reason):
                    console.note("error: \(job.name) fails even without injected faults: \(reason)")
                case .environment(let reason): console.note("error: \(job.name) cannot be simulated: \(reason)")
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

    /// The maximum number of missing lines to show.
    ///
    /// The same limit applies to unexpected lines.
    private static let shownCount = 3

    fileprivate var text: String {
        let count = self.outcome.lostWorkers
        let disks = self.outcome.lostDisks == 0 ? "" : ", \(self.outcome.lostDisks) of them with disk loss"
        let text = "  seed \(self.seed): \(count) worker\(count == 1 ? "" : "s") lost\(disks); "
        guard self.outcome.summary.state == .finished else {
            return text + "\(self.outcome.summary.state.rawValue): \(self.outcome.summary.failure)\n"
        }
        guard !self.difference.isEmpty else { return text + "the output is the same\n" }
        guard !self.difference.isRounding else { return text + "the output is the same except for rounding\n" }
        let shown =
            self.difference.missing.prefix(Self.shownCount).map { "    - \($0)\n" }
            + self.difference.surplus.prefix(Self.shownCount).map { "    + \($0)\n" }
        return text + "the output differs in \(self.difference.count) records:\n" + shown.joined()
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
