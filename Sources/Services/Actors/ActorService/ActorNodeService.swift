internal import ActorsCore
internal import ClusterCore
package import ClusterService
package import CoreTypes
package import DataCore
package import DataService
package import Engine
package import Environment
internal import Locks
internal import Platform
package import Telemetry

/// A service that runs this node's share of the actors for all active jobs.
///
/// Isolation: any thread.
package final class ActorNodeService: NodeService, DataFollower {
    package typealias Compiler = @Sendable (ActorProgram) throws -> (actors: CompiledActors, limits: MachineLimits)

    private struct State {
        /// The stored rows of all programs that define actors, by program name.
        var programs: [String: DataStore.Row] = [:]

        /// The version of the last log entry processed, or nil if none has been processed yet.
        var seen: UInt64?

        /// The IDs of the active jobs.
        var jobs: Set<UInt64> = []

        /// The node's incarnation, as reported by ``DataPlaces``.
        ///
        /// `arrival` is the time when this incarnation was first assigned work.
        var incarnation: UInt64?
        var arrival: Duration?
    }

    private struct Host {
        let job: UInt64

        /// The node incarnation that this host belongs to.
        ///
        /// In-memory actor state ends with the incarnation, because by then watchers have been notified of the loss and
        /// replacement actors have started.
        let incarnation: UInt64?

        /// The row version of the stored program that this host runs.
        let version: UInt64

        /// The running actors, or nil if this node cannot run the program.
        let system: ActorSystem?
    }

    private let node: ClusterNode
    private let data: ClusterDataLog
    private let tasks: any TaskHosts
    private let eventual: (any EventualStore)?
    private let compile: Compiler
    private let recorder: SpanRecorder
    private let output: @Sendable (ActorStep.Line, _ job: UInt64) -> Void
    private let state = Mutex(State())
    private let clock = SystemMonotonicClock()

    /// The catch-up period after a node joins.
    ///
    /// Programs that the node discovers in this period may already be running on other nodes.
    private static let catchingUp = Duration.seconds(10)

    /// The hosts by program name, modified only on `thread`.
    private let hosts = Mutex<[String: Host]>([:])
    private let thread: WorkThread
    private let outbox: FrameOutbox

    /// Whether the last incoming frame was small and triggered an outgoing one, as in a request-reply exchange.
    private let isConversing = Atomic(false)
    private static let conversationBytes = 1 << 10

    /// Creates the service.
    ///
    /// `output` receives the printed output and log lines of a job's actors.
    package init(
        node: ClusterNode,
        data: ClusterDataLog,
        eventual: (any EventualStore)?,
        recorder: SpanRecorder,
        tasks: any TaskHosts,
        compile: @escaping Compiler,
        output: @escaping @Sendable (ActorStep.Line, _ job: UInt64) -> Void
    ) throws(EnvironmentError) {
        self.node = node
        self.data = data
        self.tasks = tasks
        self.eventual = eventual
        self.compile = compile
        self.recorder = recorder
        self.output = output
        self.outbox = FrameOutbox(node)
        self.thread = try WorkThread(name: "weir-actors")
        data.add(self)
        // Earlier releases send actor messages with the store's message kind, which the store itself does not use.
        node.post { $0.attach(self, observing: nil, receiving: .data) }
    }

    /// Stops the actors of this node.
    ///
    /// Other nodes take them over.
    package func stop() {
        self.data.remove(self)
        self.thread.close()
        let hosts = self.hosts.withLock { hosts in
            defer { hosts = [:] }
            return hosts
        }
        for host in hosts.values { host.system?.close() }
    }

    /// Sets the active jobs.
    package func follow(_ jobs: Set<UInt64>) {
        let isNew = self.state.withLock { state in
            defer { state.jobs = jobs }
            return state.jobs != jobs
        }
        if isNew { self.thread.post { [weak self] in self?.inspect() } }
    }

    package func changed(_ store: DataStore, _ places: DataPlaces) {
        let hasChanges = self.state.withLock { state in
            let isNewIncarnation = exchange(&state.incarnation, with: places.incarnation) != places.incarnation
            if isNewIncarnation { state.arrival = nil }
            if state.arrival == nil, places.all.contains(places.itself) { state.arrival = self.clock.now }
            let changes = state.seen.flatMap { store.changes.after($0) }
            state.seen = store.changes.newest
            var keys: [DataKey] = []
            if let changes {
                for case .row(let key) in changes where key.space == ActorProgram.space { keys.append(key) }
            } else {
                state.programs = [:]
                keys = store.keys(in: ActorProgram.space, prefix: [])
            }
            for key in keys { state.programs[String(decoding: key.key, as: UTF8.self)] = store[key] }
            return changes == nil || !keys.isEmpty || isNewIncarnation
        }
        guard hasChanges else { return }
        // Pass the expected program version to the actor systems before they see this change themselves.
        let versions = self.state.withLock { $0.programs.mapValues(\.version) }
        for (name, host) in self.hosts.withLock({ $0 }) {
            host.system?.expect(version: host.incarnation == places.incarnation ? versions[name] ?? 0 : .max)
        }
        self.thread.post { [weak self] in self?.inspect() }
    }

    package func received(_ message: [UInt8], from node: ReplicaID) {
        self.isConversing.store(false, ordering: .relaxed)
        let addressed = JobFrame(message)
        guard let (program, typeCount, frame) = ActorFrame.read(addressed?.frame ?? message),
            let host = self.hosts.withLock({ $0[program] }),
            host.incarnation == self.state.withLock({ $0.incarnation }),
            addressed == nil || addressed?.job == host.job
        else { return }
        let receive: () -> Void = { host.system?.transients?.receive(frame, typeCount: typeCount, from: node.node) }
        guard (1...Self.conversationBytes).contains(frame.batch.count) else { return receive() }
        self.isConversing.store(self.outbox.sending(after: receive), ordering: .relaxed)
    }

    package var expectsNextMessage: Bool { self.isConversing.load(ordering: .relaxed) }

    package func asked(_ request: [UInt8], by node: ReplicaID, reply: @escaping @Sendable ([UInt8]) -> Void) {
        if let clock = self.data.clock(for: request) { return reply(clock) }
        guard let request = TransientSurvey.Request(request) else { return reply([]) }
        let hosts = self.hosts.withLock { $0 }.filter { request.program == nil || $0.key == request.program }
        let systems = hosts.values.compactMap { $0.system?.transients }
        guard !systems.isEmpty else { return reply([]) }
        self.thread.post {
            var survey = TransientSurvey()
            for system in systems { survey.add(system.survey(request)) }
            reply(survey.encoded)
        }
    }

    package func count(into metrics: inout NodeMetrics) {
        let all = self.hosts.withLock { $0 }.compactMapValues { $0.system?.metrics }.sorted { $0.key < $1.key }
        func add(_ name: String, _ help: String, _ kind: NodeMetrics.Kind, _ metric: (ActorMetrics) -> Int) {
            metrics.add(name, help, kind, all.map { (NodeMetrics.labels([("program", $0.key)]), metric($0.value)) })
        }
        add("actor_messages_total", "Messages delivered to actors on this node.", .counter, \.messageCount)
        add("actor_failures_total", "Messages that failed or matched no receive clause.", .counter, \.refusalCount)
        add("actor_conflicts_total", "Actor turns that were retried after a conflict.", .counter, \.conflictCount)
        add("actors_active", "Actors on this node that have pending messages.", .gauge, \.activeCount)
    }

    /// Starts and stops actor systems to match the programs that should run on this node.
    private func inspect() {
        let (incarnation, programs, jobs) = self.state.withLock { ($0.incarnation, $0.programs, $0.jobs) }
        let wanted = programs.compactMapValues { row in
            (try? ActorProgram(row.value)).flatMap { program in
                incarnation != nil && jobs.contains(program.job) ? (version: row.version, program: program) : nil
            }
        }
        var hosts = self.hosts.withLock { $0 }
        for (name, host) in hosts where wanted[name]?.program.job != host.job || host.incarnation != incarnation {
            host.system?.close()
            hosts[name] = nil
        }
        for (name, (version, program)) in wanted where hosts[name]?.version != version {
            let system = self.run(program, version, called: name, after: hosts[name]?.system)
            hosts[name] = Host(job: program.job, incarnation: incarnation, version: version, system: system)
        }
        self.hosts.withLock { [hosts] in $0 = hosts }
    }

    /// Starts a program's actors, reusing `earlier`, the system that ran the program's previous version.
    private func run(
        _ program: ActorProgram,
        _ version: UInt64,
        called name: String,
        after earlier: ActorSystem?
    ) -> ActorSystem? {
        do {
            let (actors, limits) = try self.compile(program)
            var context = ActorContext { [output = self.output, job = program.job] in output($0, job) }
            context.recorder = self.recorder
            context.environment = self.tasks.hosting(ofJob: program.job, log: self.data)
            context.eventual = self.eventual
            context.directory = self.node.configuration.directory
            context.isLate =
                self.state.withLock { $0.arrival }.map { self.clock.now - $0 < Self.catchingUp } ?? true
            context.transmit = { [outbox = self.outbox, job = program.job] frame, node in
                outbox.add(JobFrame(job: job, frame: frame), to: node)
            }
            let system =
                try earlier
                ?? ActorSystem(
                    program: name,
                    log: self.data,
                    threadCount: Processors.count,
                    limits: limits,
                    context: context
                )
            do { try system.use(actors, version: version) } catch {
                system.close()
                throw error
            }
            system.deploy(from: program.sourceFile, job: program.job, revision: program.revision)
            return system
        } catch {
            self.node.note(
                "cannot run the actors of \(name) on this node: \(error); run the same version of weir on all nodes"
            )
            earlier?.close()
            return nil
        }
    }
}
