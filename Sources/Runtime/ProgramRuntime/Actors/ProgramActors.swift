internal import ActorService
internal import ActorsCore
internal import CoreTypes
internal import DataCore
internal import DataService
internal import Engine
internal import Environment
internal import FluentSyntax
internal import JobExecution
internal import JobsCore
internal import Locks
internal import Platform
internal import ServingService
internal import Telemetry
internal import WireFormat

/// The actors of a running program.
///
/// Isolation: any thread.
final class ProgramActors: Sendable {
    private struct Running {
        var client: ActorClient?

        /// The system that runs the actors in this process, or nil if a cluster runs them.
        var system: ActorSystem?
        var types: [ActorType] = []
        var lastingMessages: LastingMessages = LastingMessages([])

        /// The types whose failures the program has chosen to handle.
        var supervised: Set<String> = []

        /// The ID of the cluster job that runs the actors, which the program either submitted or found already running.
        var job: String?

        /// Whether the actors end with this run.
        var isHosting = false

        /// The number of times that ``system`` has received new definitions.
        var revision: Int64 = 0

        /// The version of the store when ``system`` started, after which all dead letters belong to this run.
        var firstVersion: UInt64 = 0
    }

    /// The program name that forms part of each actor's address.
    let program: String
    private let running = Mutex(Running())

    /// Creates the actors of the program in the file `sourceName`.
    ///
    /// The file's directory is ignored.
    init(sourceName: String) {
        self.program = String(sourceName.split(separator: "/").last ?? "program")
    }

    var types: [ActorType] { self.running.withLock { $0.types } }

    /// Returns whether the effect of a message to a transient actor outlasts that actor, or else whether it is a query.
    func lasts(_ message: Value, orIsQuery: Bool) -> Bool {
        let head: Value = message.has(.list) && message.count > 0 ? message.elements[0] : message
        guard head.has(.symbol) else { return false }
        let name: String = head.text.string
        return self.running.withLock {
            $0.lastingMessages.names.contains(name) || orIsQuery && $0.lastingMessages.queries.contains(name)
        }
    }

    /// Takes over the types that an earlier entry of a prompt has deployed.
    func adopt(_ types: [ActorType]) { self.running.withLock { $0.types = types } }

    /// Returns the client for sending messages to actors, including those of other programs.
    func client(in context: ProgramContext) throws(EvaluationError.Code) -> ActorClient {
        if let client = self.running.withLock({ $0.client }) { return client }
        let client = ActorClient(
            program: self.program,
            writer: try context.openData(),
            isAlone: context.hasOwnData,
            services: context.services
        )
        self.running.withLock { $0.client = client }
        return client
    }

    /// Returns the interface to the transient actors in this process, or nil if there are none.
    func makeLocalActors() -> LocalActors? {
        let (system, types) = self.running.withLock { ($0.system, $0.types) }
        return system?.transients.map { LocalActors($0, types, program: self.program) }
    }

    /// Starts or updates all actors that the program has defined so far.
    ///
    /// Only simulations check `invariants`.
    func use(_ definitions: [ActorDefinition], _ invariants: [ActorInvariant], in context: ProgramContext) throws {
        let actors = try CompiledActors(
            definitions,
            invariants: invariants,
            parameters: context.options.parameters
        )
        let client = try self.client(in: context)
        let system = self.running.withLock { running in
            (running.types, running.lastingMessages) = (actors.types, actors.lastingMessages)
            running.supervised = Set(
                actors.supervisors.flatMap(\.children) + actors.types.filter { $0.supervisor != nil }.map(\.name)
            )
            return running.system
        }
        if let system { return try self.run(actors, in: system, for: client, in: context) }
        if case .simulated(let log) = context.options.actors {
            return log.use(actors, of: self.program, limits: Self.limits(in: context))
        }
        if case .process = context.options.actors, context.hasOwnData || context.membership.access == nil {
            try self.checkClaims(of: actors.types, in: client.writer.log, context)
            return try self.run(
                actors,
                in: self.startSystem(on: client.writer.log, in: context),
                for: client,
                in: context
            )
        }
        let program = try ActorProgram(
            definitions,
            actors,
            context.source,
            context.lambdaIndex,
            parameters: context.options.parameters,
            limits: Self.limits(in: context)
        )
        try self.publish(program, in: context)
    }

    /// Refuses to start with empty actors if their stored states have another file name or type name.
    private func checkClaims(of types: [ActorType], in log: any DataLog, _ context: ProgramContext) throws {
        guard context.data.directory != nil, !context.options.streaming.allowsDrop else { return }
        let (program, claimed) = (self.program, context.program.definedNames)
        let durable = types.filter(\.isDurable).map(\.name)
        let problem = log.inspect { ActorClaims(of: program, in: $0).problem(starting: durable, claimed: claimed) }
        if let problem = problem ?? nil {
            throw EvaluationError.Code.host(message: problem + ", or add --allow-drop to start with empty actors")
        }
    }

    /// Returns the reason for failing a run whose actors have left dead letters that no supervisor was there to handle.
    private func deadLetterProblem(_ context: ProgramContext) -> String? {
        let running = self.running.withLock { $0 }
        guard running.system != nil, context.hasOwnData, let log = running.client?.writer.log else { return nil }
        let (program, version, supervised) = (self.program, running.firstVersion, running.supervised)
        let letters = log.inspect { DeadLetter.all(of: program, after: version, in: $0) } ?? []
        let unhandled = letters.filter { !supervised.contains($0.actor.type) }
        guard let first = unhandled.first else { return nil }
        let count = unhandled.count == 1 ? "1 message was" : "\(unhandled.count) messages were"
        return "\(count) not handled, first by \(first.actor.type): \(first.reason); correct the message or the "
            + "clause, catch the error, or give the actor a supervisor"
    }

    private func run(
        _ actors: CompiledActors,
        in system: ActorSystem,
        for client: ActorClient,
        in context: ProgramContext
    ) throws {
        try system.use(actors)
        if let transients = system.transients { client.use(transients, actors.types) }
        let revision = self.running.withLock { running in
            running.revision += 1
            return running.revision
        }
        system.deploy(from: context.source, job: 0, revision: revision)
        try context.services.waitUntilStarted(
            actors.tasks.services.map(\.name),
            job: 0,
            revision: revision,
            in: context
        )
    }

    /// Registers the actors with the program's cluster, so that its nodes run them.
    func publish(_ program: ActorProgram, in context: ProgramContext) throws {
        let publication = try ActorPublication(self.program, by: context.calls(try self.client(in: context).writer))
        if case .cluster(let cluster) = context.options.actors {
            try publication.publish(
                program,
                for: cluster,
                claiming: context.program.definedNames,
                serving: context.options.serving
            )
            try context.services.waitUntilStarted(
                program.services,
                job: cluster.job,
                revision: program.revision,
                in: context
            )
            // A program that defines only supervisors has nothing to run.
            self.running.withLock { $0.isHosting = !program.outlines.isEmpty }
            context.observer.actorsRun(
                program.outlines.map(\.name).filter { $0 != CompiledTasks.typeName } + program.services
            )
        } else if let access = context.membership.access, !program.outlines.isEmpty {
            let before = self.running.withLock { $0.job }
            let replaces = context.options.replacesActors && before == nil
            let job = try publication.submit(program, to: access, replaces: replaces, in: context)
            self.running.withLock { $0.job = job }
            try context.services.waitUntilStarted(
                program.services,
                job: JobName.number(of: job) ?? 0,
                revision: program.revision,
                in: context
            )
            guard job != before else { return }
            context.observer.log(.info, "\(job) runs the actors of \(self.program) until it is cancelled")
        }
    }

    private static func limits(in context: ProgramContext) -> MachineLimits {
        var limits = context.machineLimits(memoryBytes: MachineLimits().memoryBytes)
        if context.isSimulated { limits.steps = min(limits.steps, self.simulatedSteps) }
        return limits
    }

    /// The step limit for processing one message in a simulation.
    ///
    /// It is low because a simulation runs the program a thousand times. A clause that exceeds it is assumed to loop
    /// forever.
    private static let simulatedSteps = 10_000_000

    private func startSystem(on log: any DataLog, in context: ProgramContext) throws -> ActorSystem {
        var actorContext = ActorContext { [observer = context.observer] in observer.notify($0) }
        actorContext.recorder = context.options.trace?.recorder
        actorContext.eventual = try context.eventualStoreForActors()
        actorContext.directory = context.data.directory
        actorContext.environment = context.services.services(in: context)
        let version = log.inspect { $0.changes.newest } ?? 0
        let system = try ActorSystem(
            program: self.program,
            log: log,
            threadCount: JobScale(streamsOf: context.options).threadCount,
            limits: Self.limits(in: context),
            context: actorContext
        )
        self.running.withLock { ($0.system, $0.isHosting, $0.firstVersion) = (system, true, version) }
        return system
    }

    /// Returns whether nothing except the program's top-level code can still change its data.
    ///
    /// Simulated actors are first run to completion.
    func leaveDataAlone(_ context: ProgramContext) -> Bool {
        if case .simulated(let log) = context.options.actors {
            log.finish()
            return true
        }
        guard context.hasOwnData else { return false }
        return self.running.withLock { $0.client }.map { (try? $0.isIdle(by: context.calls($0.writer))) ?? true }
            ?? true
    }

    /// Waits until the program's actors have finished their work or the program is cancelled.
    ///
    /// Returns immediately if the program has failed.
    func finish(_ context: ProgramContext, hasFailed: Bool) {
        let running = self.running.withLock { $0 }
        defer {
            context.services.drain(self.program, in: context)
            running.system?.close()
            running.client?.close()
        }
        guard let client = running.client, !hasFailed, running.isHosting || context.isSimulated else { return }
        switch context.options.actors {
        case .simulated(let log): log.finish()
        case .cluster(let cluster) where !cluster.endsWhenIdle:
            let pause = Wakeup()
            while !context.wasCancelled { pause.wait(milliseconds: Self.pollMilliseconds) }
        default: try? client.waitUntilIdle(by: context.calls(client.writer))  // Throws only if cancelled.
        }
        if let report = context.options.reportDeadLetters, let problem = self.deadLetterProblem(context) {
            report(problem)
        }
    }

    private static let pollMilliseconds: Int64 = 100
}

extension RunObserver {
    /// Forwards a line that an actor prints or logs.
    fileprivate func notify(_ line: ActorStep.Line) {
        switch line.kind {
        case .printed: self.printLine(line.text)
        case .info: self.log(.info, String(decoding: line.text, as: UTF8.self))
        case .warning: self.log(.warning, String(decoding: line.text, as: UTF8.self))
        case .error: self.log(.error, String(decoding: line.text, as: UTF8.self))
        }
    }
}
