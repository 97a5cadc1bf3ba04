internal import ConnectorKit
internal import JobsCore
internal import CoreTypes
internal import Engine
internal import Environment
internal import FluentSyntax
internal import JobPlan
package import JobExecution
internal import Platform
internal import Storage
internal import Synchronization
internal import WorkerService

/// A simulation that runs a batch job repeatedly on simulated workers and compares its output with that of a fault-free
/// run.
///
/// It reads the job's real input and writes no output.
package struct JobSimulation {
    package enum Problem: Error, Sendable {
        /// The fault-free run failed, for the given reason.
        case undisturbed(String)
        case environment(String)
    }

    /// The result of one run.
    package struct Trial: Sendable {
        package let seed: UInt64
        package let outcome: SimulatedJob.Outcome

        /// The difference between this run and the fault-free run, in output, dead letters and counters.
        package let difference: ResultDifference
    }

    /// The result of a run, which can be compared with that of another.
    package struct RunResult: Sendable {
        /// The sorted output lines, followed by the dead letters.
        package let lines: [String]
        fileprivate let counters: [String: Int64]

        fileprivate var comparedLines: [String] {
            self.lines + self.counters.map { "counter \($0.key.debugDescription): \($0.value)" }.sorted()
        }
    }

    package let name: String
    private let job: CompiledJob
    private let endpoints: WorkerEndpoints
    private let context: ProgramContext

    init(_ planned: PlannedJob, _ context: ProgramContext) throws(EvaluationError) {
        var limits = context.recordLimits(memoryBytes: planned.graph.memory.limitBytes, context.batchScale)
        limits.jobData = JobDataAccess { .failure(EventualCalls.notSimulated) }
        self.name = planned.definition.name
        self.job = try context.compile(context.plan(planned.definition.writingLines), limits)
        var endpoints = try context.endpoints(of: planned.definition)
        endpoints.tables = try StreamAssembly(connectors: context.connectors).tables(of: self.job, processCount: 1)
        self.endpoints = endpoints
        self.context = context
    }

    /// Returns the result of a fault-free run.
    ///
    /// The result is deterministic, so a seed always gives the same verdict.
    package func undisturbedResult() throws(Problem) -> RunResult {
        var settings = SimulatedJob.Settings()
        settings.workerCount = 1
        settings.lossLimit = 0
        let (outcome, lines) = try self.run(settings)
        guard outcome.summary.state == .finished else { throw .undisturbed(outcome.summary.failure) }
        return RunResult(lines: lines, counters: outcome.summary.counters)
    }

    /// Runs the job with the faults that a seed determines.
    ///
    /// - Parameters:
    ///   - settings: The seed and the fault settings.
    ///   - expected: The result of ``undisturbedResult()``.
    /// - Returns: The result of the run.
    /// - Throws: An error if the workers' scratch directory cannot be created.
    package func run(_ settings: SimulatedJob.Settings, expecting expected: RunResult) throws(Problem) -> Trial {
        let (outcome, lines) = try self.run(settings)
        let found: RunResult = RunResult(lines: lines, counters: outcome.summary.counters)
        let difference: ResultDifference = ResultDifference(expected.comparedLines, found.comparedLines)
        return Trial(seed: settings.seed, outcome: outcome, difference: difference)
    }

    private func run(_ settings: SimulatedJob.Settings) throws(Problem) -> (SimulatedJob.Outcome, [String]) {
        let endpoints = self.keeping()
        let scratch: any ScratchDirectory
        do {
            scratch = try LocalScratchSpace().makeDirectory(in: self.context.spillDirectory)
        } catch {
            throw .environment("\(error)")
        }
        let entropy = SeededEntropy(seed: settings.seed)
        let text = FailureText(source: self.context.source)
        let job = SimulatedJob(
            self.job,
            endpoints: endpoints.all,
            settings: settings,
            prepare: { worker in
                PreparedJob(
                    job: self.job,
                    endpoints: endpoints.all,
                    outputs: OutputStore(
                        disk: LocalDisk(),
                        directory: "\(scratch.path)/\(worker.place)",
                        key: "simulated",
                        entropy: entropy
                    ),
                    threadCount: 1,
                    recordBytesLimit: 1 << 30,
                    failure: { text.failure(of: $0) }
                )
            },
            wipe: { LocalDisk().removeTree("\(scratch.path)/\($0.place)") }
        )
        let outcome = job.run()
        return (outcome, outcome.summary.state == .finished ? endpoints.lines : [])
    }

    /// Returns the job's real input with in-memory sinks for its output.
    private func keeping() -> KeptEndpoints {
        let output = KeptSink(insteadOf: self.endpoints.sink.summary)
        let deadLetters = self.endpoints.deadLetters.map { KeptSink(insteadOf: $0.summary) }
        var endpoints = WorkerEndpoints(
            source: InferringSource.wrapping(SplitSource(base: self.endpoints.source), decodedBy: self.job.decode),
            sink: output,
            deadLetters: deadLetters,
            spill: self.context.makeSpillStore()
        )
        endpoints.tables = self.endpoints.tables
        return KeptEndpoints(
            all: endpoints,
            output: output,
            deadLetters: deadLetters
        )
    }
}

private struct KeptEndpoints {
    let all: WorkerEndpoints
    let output: KeptSink
    let deadLetters: KeptSink?

    var lines: [String] { self.output.lines + (self.deadLetters?.lines ?? []) }
}

/// A source that divides its input into enough splits for several workers, however small the input is.
private struct SplitSource: ForwardingSource {
    let base: any Source

    private static let pieceCount: Int64 = 50

    func enumerateSplits(
        framing: Framing,
        targetBytes: Int64,
        noting _: (String) -> Void
    ) throws(ConnectorError) -> [Split] {
        let byteCount = try self.base.enumerateSplits(framing: framing, targetBytes: .max).reduce(0) {
            $0 + $1.weightBytes
        }
        return try self.base.enumerateSplits(
            framing: framing,
            targetBytes: max(1, min(targetBytes, byteCount / Self.pieceCount))
        )
    }
}
