package import ActorSimulation
package import ConnectorKit
internal import Environment
package import FluentSyntax
internal import JobsCore
internal import JobExecution

/// Runs a program with actors again and again on simulated hosts, each time in another order.
package struct ProgramSimulation: Sendable {
    /// A schedule under which something goes wrong, as short as it was found.
    package struct Finding: Sendable {
        package let failure: SimulatedActors.Failure

        /// What has it happen again; nil where it happens without any disturbance.
        package let seed: UInt64?
        package let story: [ActorStory.Event]
    }

    /// What came of a search.
    package struct Search: Sendable {
        /// Nil where all is well.
        package var finding: Finding?

        /// Schedules that were tried.
        package var runCount = 0

        /// Those that were ended, as the program might go on for ever.
        package var cutCount = 0

        /// Those in which a message failed, and why the first one did.
        package var refusalCount = 0
        package var refusal: String?

        /// Whether a message failed in every run, so that the runs may not have reached what the invariants are about.
        package var failsEveryRun: Bool { self.refusalCount > 0 && self.refusalCount == self.runCount }
    }

    fileprivate struct Run {
        let failure: SimulatedActors.Failure?
        let isCut: Bool
        let refusal: String?
        let moves: [SimulatedMove]
        let story: [ActorStory.Event]
    }

    /// Runs that are spent on making a schedule short; fewer where each takes as long as may be.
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
    ///   - seeds: A schedule for each; they are tried in their order, and before them one in which nothing disturbs.
    ///   - cutLimit: So many runs are enough that had to be ended.
    ///   - losesMemory: Whether the node of the actors that aren't durable is lost at some time.
    /// - Returns: What was found, and how many schedules that took.
    /// - Throws: The program can't be simulated.
    package func search(
        _ seeds: some Sequence<UInt64>,
        cutLimit: Int = .max,
        losesMemory: Bool = false
    ) throws(ProgramProblem) -> Search {
        var search = Search()
        let calm = try self.run(.calm)
        search.add(calm)
        if let failure = calm.failure {
            let story = try self.run(.calm, tellsStory: true).story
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
            let told = try self.run(short, tellsStory: true)
            search.finding = Finding(failure: told.failure ?? failure, seed: seed, story: told.story)
            return search
        }
        return search
    }

    private func run(_ schedule: SimulatedSchedule, tellsStory: Bool = false) throws(ProgramProblem) -> Run {
        let log = SimulatedDataLog(schedule, tellsStory: tellsStory)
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

    /// Whether the same went wrong, be it with other values.
    fileprivate func isLike(_ other: SimulatedActors.Failure) -> Bool {
        switch (self, other) {
        case (.broken(let invariant, _), .broken(let otherInvariant, _)): invariant == otherInvariant
        case (.endless(let actor, _), .endless(let otherActor, _)): actor == otherActor
        case (.stuck, .stuck), (.program, .program): true
        default: false
        }
    }
}

/// Makes what the program prints a part of the story.
private final class StoryObserver: RunObserver {
    private let data: SimulatedDataLog

    init(_ data: SimulatedDataLog) { self.data = data }

    func jobStarted(_ name: String, snapshot: @escaping @Sendable () -> JobSnapshot) {}
    func jobEnded(_ summary: JobSummary) {}
    func printLine(_ line: [UInt8]) { self.data.note("prints: \(String(decoding: line, as: UTF8.self))") }
    func log(_ level: LogLevel, _ message: String) { self.data.note("logs: \(message)") }
}

extension Program {
    /// The jobs that it defines.
    package var jobNames: [String] {
        self.forms.compactMap { form in
            if case .defineJob(let job) = form.kind { job.name } else { nil }
        }
    }

    /// Where the conditions of its invariants are written, by the names of these.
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

    /// Whether it defines actors.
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
