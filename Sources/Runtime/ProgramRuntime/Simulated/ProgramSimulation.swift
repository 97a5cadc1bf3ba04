package import ActorSimulation
package import ConnectorKit
internal import Environment
package import FluentSyntax
internal import JobsCore
internal import JobExecution

/// A simulation that runs a program with actors repeatedly on simulated hosts, each time in a different order.
package struct ProgramSimulation: Sendable {
    /// A failing schedule, shrunk as far as possible.
    package struct Finding: Sendable {
        package let failure: SimulatedActors.Failure

        /// The seed that reproduces the failure, or nil if the failure occurs without injected faults.
        package let seed: UInt64?
        package let story: [ActorStory.Event]
    }

    /// The result of a search.
    package struct Search: Sendable {
        /// The failure that was found, or nil if there was none.
        package var finding: Finding?

        /// The number of schedules that were tried.
        package var runCount = 0

        /// The number of runs that were cut short because the program might run forever.
        package var cutCount = 0

        /// The number of runs in which a message failed, and the reason for the first failure.
        package var refusalCount = 0
        package var refusal: String?

        /// Whether message handling failed in every run, in which case the runs may not have exercised the invariants.
        package var failsEveryRun: Bool { self.refusalCount > 0 && self.refusalCount == self.runCount }
    }

    fileprivate struct Run {
        let failure: SimulatedActors.Failure?
        let isCut: Bool
        let refusal: String?
        let moves: [SimulatedMove]
        let story: [ActorStory.Event]
    }

    /// The maximum number of runs spent on shrinking a failing schedule.
    ///
    /// The limit is lower for infinite loops, because each of those runs reaches the step limit.
    private static let shorteningLimit = 500
    private static let endlessShorteningLimit = 20

    private let program: Program
    private let connectors: any ConnectorResolver
    private let options: RunOptions

    package init(_ program: Program, connectors: any ConnectorResolver, options: RunOptions) {
        self.program = program
        self.connectors = connectors
        self.options = options
    }

    /// Tries schedules until one fails.
    ///
    /// - Parameters:
    ///   - seeds: The seeds of the schedules, which are tried in order after one fault-free schedule.
    ///   - cutLimit: The search stops after this many runs have been cut short.
    ///   - losesMemory: Whether to simulate a node crash that destroys all transient actors.
    /// - Returns: The failing schedule, if any, and the number of schedules that were tried.
    /// - Throws: An error if the program cannot be simulated.
    package func search(
        _ seeds: some Sequence<UInt64>,
        cutLimit: Int = .max,
        losesMemory: Bool = false
    ) throws(ProgramProblem) -> Search {
        var search = Search()
        let calm = try self.run(.calm)
        search.add(calm)
        if let failure = calm.failure {
            let story = try self.run(.calm, recordsTrace: true).story
            search.finding = Finding(failure: failure, seed: nil, story: story)
            return search
        }
        for seed in seeds where search.cutCount < cutLimit {
            var schedule = SimulatedSchedule(seed: seed)
            schedule.losesMemory = losesMemory
            let run = try self.run(schedule)
            search.add(run)
            guard let failure = run.failure else { continue }
            let tryLimit = failure.isEndless ? Self.endlessShorteningLimit : Self.shorteningLimit
            let short = schedule.shortened(run.moves, tryLimit: tryLimit) { shorter in
                (try? self.run(shorter))?.failure?.isLike(failure) ?? false
            }
            let told = try self.run(short, recordsTrace: true)
            search.finding = Finding(failure: told.failure ?? failure, seed: seed, story: told.story)
            return search
        }
        return search
    }

    private func run(_ schedule: SimulatedSchedule, recordsTrace: Bool = false) throws(ProgramProblem) -> Run {
        let log = SimulatedDataLog(schedule, recordsTrace: recordsTrace)
        var options = self.options
        options.data = log
        options.actors = .simulated(log)
        options.clock = log
        options.entropy = SeededEntropy(seed: schedule.seed)
        options.isWanted = { !log.isOver }
        let program = LocalProgram(
            self.program,
            connectors: self.connectors,
            options: options,
            observer: StoryObserver(log)
        )
        switch program.run() {
        case .finished, .cancelled: break
        case .failed(let reason): log.fail(.program(reason))
        case .refused(let diagnostics): throw .refused(diagnostics)
        }
        return Run(failure: log.failure, isCut: log.isCut, refusal: log.refusal, moves: log.moves, story: log.story)
    }
}

extension ProgramSimulation.Search {
    fileprivate mutating func add(_ run: ProgramSimulation.Run) {
        self.runCount += 1
        if run.isCut { self.cutCount += 1 }
        if run.refusal != nil { self.refusalCount += 1 }
        self.refusal = self.refusal ?? run.refusal
    }
}

extension SimulatedActors.Failure {
    fileprivate var isEndless: Bool { if case .endless = self { true } else { false } }

    /// Returns whether two failures are the same, apart from the values involved.
    fileprivate func isLike(_ other: SimulatedActors.Failure) -> Bool {
        switch (self, other) {
        case (.broken(let invariant, _), .broken(let otherInvariant, _)): invariant == otherInvariant
        case (.endless(let actor, _), .endless(let otherActor, _)): actor == otherActor
        case (.stuck, .stuck), (.program, .program): true
        default: false
        }
    }
}

/// An observer that adds the program's output to the simulation's event history.
private final class StoryObserver: RunObserver {
    private let data: SimulatedDataLog

    init(_ data: SimulatedDataLog) { self.data = data }

    func jobStarted(_ name: String, snapshot: @escaping @Sendable () -> JobSnapshot) {}
    func jobEnded(_ summary: JobSummary) {}
    func printLine(_ line: [UInt8]) { self.data.note("prints: \(String(decoding: line, as: UTF8.self))") }
    func log(_ level: LogLevel, _ message: String) { self.data.note("logs: \(message)") }
}

extension Program {
    /// The names of the jobs that the program defines.
    package var jobNames: [String] {
        self.forms.compactMap { form in
            if case .defineJob(let job) = form.kind { job.name } else { nil }
        }
    }

    /// The source range of each invariant's condition, by invariant name.
    package var invariantRanges: [String: SourceRange] {
        var ranges: [String: SourceRange] = [:]
        for form in self.forms {
            guard case .define(let name, let value) = form.kind,
                case .builtin(.invariant, let arguments) = value.kind, let function = arguments.last,
                case .lambda(let lambda) = function.kind
            else { continue }
            ranges[name] = lambda.body.range
        }
        return ranges
    }

    /// Whether the program defines actors.
    package var hasActors: Bool {
        self.forms.contains { form in
            if case .define(_, let value) = form.kind, case .builtin(.distributedActor, _) = value.kind {
                true
            } else {
                false
            }
        }
    }
}
