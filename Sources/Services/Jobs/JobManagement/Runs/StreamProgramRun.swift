internal import ClusterService
internal import CoreTypes
internal import Environment
internal import JobExecution
internal import JobsCore
internal import Platform
internal import Synchronization
internal import Telemetry
internal import WorkerService

/// A run that keeps a program with streams running in the cluster by performing the effects that ``StreamSupervisor``
/// emits.
///
/// Isolation: a dedicated thread steps the core and performs its effects. Other threads enqueue inputs for it.
final class StreamProgramRun: ManagedRun {
    private struct State {
        var inputs: [StreamSupervisor.Input] = []
        var isAbandoned = false
        var epoch: UInt64?
        var situation = "is starting"
        var workerCount: Int?
        var streams: [String] = []

        /// Whether the current worker has reported a stream.
        var hasReportedStreams = false

        /// Checkpoints to be proposed again.
        var refused: [StreamCheckpoint] = []

        /// Whether the job is a replacement that has not been confirmed.
        ///
        /// `unreadReport` is the newest report that the trial has not seen.
        var isOnTrial: Bool
        var unreadReport: [String]?

        /// The node that runs the program.
        ///
        /// `requested` holds the additional workers of its streams, keyed by the numbers that the program assigned.
        var home: ReplicaID?

        /// The requirements for the nodes on which the workers may run.
        var needs: NodeNeeds
        var requested: [UInt64: any LaunchedWorker] = [:]

        /// The open spans of the process that runs the program.
        var spans = OpenSpans()
    }

    /// The job as recorded in the log when this run was created.
    private let job: JobCatalog.Job
    private let node: ClusterNode
    private let catalog: CatalogClient
    private let runner: any ProgramRunner
    private let workers: ClusterWorkers
    private let traces: NodeTraces
    private let copies: CheckpointCopies

    /// The streams that a top level on this node submits, or nil if the worker evaluates the top level.
    private let delegated: DelegatedStreams?
    private let clock = SystemMonotonicClock()
    private let state: Mutex<State>
    private let wakeup = Wakeup()

    private static let tickMilliseconds: Int64 = 50
    private static let aliveMilliseconds: Int64 = 1_000
    private static let lookInterval = Duration.seconds(5)

    init(
        _ job: JobCatalog.Job,
        node: ClusterNode,
        runner: any ProgramRunner,
        workers: ClusterWorkers,
        traces: NodeTraces,
        _ delegated: DelegatedStreams? = nil
    ) {
        self.delegated = delegated
        self.copies = CheckpointCopies(node: node, job: job.id)
        self.runner = runner
        self.job = job.withoutNodes
        self.node = node
        self.catalog = CatalogClient(node: node, job: job.id)
        self.workers = workers
        self.traces = traces
        self.state = Mutex(State(isOnTrial: job.handover != nil, needs: NodeNeeds(labels: job.program.labels)))
    }

    var epoch: UInt64? { self.state.withLock { $0.epoch } }

    var workerCount: Int? { self.state.withLock { $0.workerCount } }

    var isOnTrial: Bool { self.state.withLock { $0.isOnTrial } }

    func cancel() { self.leave(.stopRequested) }

    func abandon() {
        self.state.withLock { $0.isAbandoned = true }
        self.wakeup.signal()
    }

    var progress: JobProgressReport? {
        let (situation, streams, hasReported) = self.state.withLock {
            ($0.situation, $0.streams, $0.hasReportedStreams)
        }
        let isExpectingStreams = !hasReported && self.delegated?.expectedNames?.isEmpty != true
        let startup =
            isExpectingStreams
            ? JobStartup("no stream is running yet: the job \(situation)")
            : JobStartup(streams: streams.compactMap { StreamStatus(parsing: $0) })
        return JobProgressReport(situation: situation, streams: streams, startup: startup)
    }

    private func leave(_ input: StreamSupervisor.Input) {
        self.state.withLock { $0.inputs.append(input) }
        self.wakeup.signal()
    }

    private var id: UInt64 { self.job.id }
    private var program: JobSubmission { self.job.program }

    // MARK: The run's thread

    /// The state that only the run's thread accesses.
    private struct Life {
        let epoch: UInt64
        var supervisor: StreamSupervisor
        var nodes: [ReplicaID] = []

        /// The nodes that have the program's labels.
        ///
        /// `places` lists the nodes on which the program may run.
        var labelled: [ReplicaID] = []
        var places: [ReplicaID] = []

        /// The time at which to query the nodes again that have not reported which files they see.
        var looksAgainAt: Duration?

        /// The inputs of the streams that may differ between nodes.
        let inputs: [FilePatterns]
        var worker: (any LaunchedWorker)?
        var listener: ProgramListener?
        var aliveAt: Int64 = 0
        var isOver = false
        var ending: RunEnding?
        var spans: StreamRunSpans
        var trial: ReplacementTrial?

        /// The number of the newest worker.
        ///
        /// `sent` lists the requests that it has received, and is nil until it has connected.
        var workerNumber = 0
        var sent: [StreamRequest]?
    }

    /// The environment variable that overrides how long a stream stays on a node before it may be moved.
    private static let stayVariable = "WEIR_STREAM_STAY_SECONDS"

    private static func supervision(_ policy: RestartPolicy) -> StreamSupervisor.Configuration {
        var configuration = StreamSupervisor.Configuration(policy)
        if let seconds = ProcessEnvironment.value(self.stayVariable).flatMap({ Int32($0) }), seconds > 0 {
            configuration.stayInterval = 1_000 * Int64(seconds)
        }
        return configuration
    }

    func run() {
        let isWanted = { self.state.withLock { !$0.isAbandoned } }
        guard let epoch = self.catalog.begin(self.job, by: self.workers.id, whileWanted: isWanted) else { return }
        self.run(epoch: epoch) { self.catalog.end($0, epoch: epoch, whileWanted: isWanted) }
    }

    /// Supervises the streams in a run that has already started.
    ///
    /// `end` is not called if the run is abandoned.
    func run(epoch: UInt64, _ end: (RunEnding) -> Void) {
        self.state.withLock { $0.epoch = epoch }
        // Read the job only now, when no earlier run can add checkpoints any more.
        guard let job = self.catalog.read() else { return }
        var life = Life(
            epoch: epoch,
            supervisor: StreamSupervisor(
                job: self.id,
                checkpoints: job.checkpoints,
                isNew: self.job.runCount == 0,
                configuration: Self.supervision(self.program.restart)
            ),
            inputs: self.runner.files(of: job.program) { self.state.withLock { !$0.isAbandoned } }.inputs,
            spans: StreamRunSpans(self.traces.recorder.begin(run: job, epoch: epoch))
        )
        if job.handover != nil { life.trial = ReplacementTrial() } else { self.endTrial(&life) }
        life.supervisor.failsFast = job.handover == .starting
        while !life.isOver, self.state.withLock({ !$0.isAbandoned }) {
            let now = Int64(self.clock.now / .milliseconds(1))
            self.step(.tick(now: now), &life)
            self.look(at: self.workers.nodes, &life)
            let (inputs, report) = self.state.withLock { (exchange(&$0.inputs, with: []), $0.unreadReport.take()) }
            if let report { self.judge(report, &life) }
            for input in life.trial?.admit(inputs) ?? inputs { self.step(input, &life) }
            self.sendRequests(&life)
            let refused = self.state.withLock { state in
                defer { state.refused = [] }
                return state.refused
            }
            for checkpoint in refused { self.log(checkpoint, epoch) }
            self.copies.poll(epoch: epoch) { self.leave(.copied($0, problem: $1)) }
            if now - life.aliveAt >= Self.aliveMilliseconds {
                life.aliveAt = now
                life.listener?.send(.alive)
            }
            self.state.withLock { $0.situation = life.supervisor.situation }
            if !life.isOver { self.wakeup.wait(milliseconds: Self.tickMilliseconds) }
        }
        if let ending = life.ending { end(ending) }
        self.workers.placements.forget(self.id)
        life.worker?.end()
        self.dismissAll()
        life.listener?.close()
        self.endSpans(because: "the run ended")
        life.spans.end()
    }

    /// Reports to the supervisor which nodes are up and which of them cannot run the program.
    private func look(at nodes: [WorkerNode], _ life: inout Life) {
        let ids = nodes.map(\.id)
        let labelled = nodes.with(self.program.labels).map(\.id)
        let now = self.clock.now
        if ids != life.nodes || labelled != life.labelled || life.looksAgainAt.map({ now >= $0 }) ?? false {
            life.labelled = labelled
            let locality = FileSurvey(self.node) { [workers] node in workers.nodes.contains { $0.id == node } }
                .locality(of: life.inputs, among: labelled)
            life.looksAgainAt = locality.silent.isEmpty ? nil : now + Self.lookInterval
            self.state.withLock { state in
                // Assume that a node that did not reply still sees the same files.
                let before = state.needs.seeing?.intersection(locality.silent) ?? []
                state.needs.seeing = life.inputs.isEmpty ? nil : before.union(locality.seeingAll)
            }
        }
        let places = nodes.meeting(self.state.withLock { $0.needs }).map(\.id)
        guard ids != life.nodes || places != life.places else { return }
        life.nodes = ids
        life.places = places
        self.step(.present(ids, lacking: Set(ids).subtracting(places)), &life)
    }

    private func step(_ input: StreamSupervisor.Input, _ life: inout Life) {
        life.spans.note(input)
        if input == .heard(life: life.workerNumber) { life.sent = life.sent ?? [] }
        if case .workerEnded(let number, let how, _) = input, life.spans.isNewest(number) {
            self.endSpans(because: "its process \(how)")
        }
        let effects = self.workers.placements.choose(self.id) { freeSlots in
            life.supervisor.freeSlots = freeSlots
            return (life.supervisor.step(input), life.supervisor.place)
        }
        for effect in effects { self.perform(effect, &life) }
    }

    private func perform(_ effect: StreamSupervisor.Effect, _ life: inout Life) {
        switch effect {
        case .copy(let order): self.copies.add(order)
        case .launch(let number, let node): self.launch(number, on: node, &life)
        case .log(let checkpoint): self.log(checkpoint, life.epoch)
        case .answer(let checkpoint, _):
            life.spans.end(checkpoint)
            self.endTrial(&life)
            life.listener?.send(.stored(stream: checkpoint.stream, number: checkpoint.number))
        case .stop: life.listener?.send(.stop)
        case .endWorker: life.worker?.end()
        case .end(let state, let detail): self.end(RunEnding(state: state, detail: detail), &life)
        case .giveUp(let reason): self.end(RunEnding(.failed, failure: reason), &life)
        case .abandon: life.isOver = true
        case .restart(let restart): self.tell(restart, life.epoch)
        case .note(let text): self.node.note("job-\(self.id) \(text)")
        }
    }

    /// Records the reason for a restart in this node's log and in the job catalog.
    private func tell(_ restart: StreamSupervisor.Restart, _ epoch: UInt64) {
        let failure = restart.detail.flatMap { ProgramResult(json: $0)?.failure }.map { ": \($0)" } ?? ""
        let reason = restart.reason + failure
        self.node.note("job-\(self.id) is restarting from its checkpoints: \(reason)")
        let node = restart.node ?? self.workers.id
        self.catalog.note(restart.isFailure ? .failure : .move, because: reason, on: node, epoch)
    }

    private func end(_ ending: RunEnding, _ life: inout Life) {
        life.spans.endsAs = ending.state
        life.ending = ending
        life.isOver = true
    }

    private func log(_ checkpoint: StreamCheckpoint, _ epoch: UInt64) {
        let command = JobCommand.checkpoint(self.id, epoch: epoch, checkpoint)
        self.node.post { node in
            node.call(.command(command.encoded), group: JobCatalog.group) { result in
                switch result {
                case .failure(.overloaded), .failure(.unavailable), .failure(.unknownOutcome):
                    // The checkpoint may have been committed anyway, in which case proposing it again has no effect.
                    self.state.withLock { $0.refused.append(checkpoint) }
                default:
                    var isCommitted = false
                    if case .success(let bytes) = result, case .done = JobOutcome(bytes) { isCommitted = true }
                    self.leave(.logged(checkpoint, isCommitted: isCommitted))
                }
            }
        }
    }

    // MARK: Replacing another job

    /// Confirms the handover if the streams run, and fails the worker if one of them has failed.
    private func judge(_ report: [String], _ life: inout Life) {
        guard life.trial != nil else { return }
        let statuses = report.compactMap { StreamStatus(parsing: $0) }
        let inherited = statuses.isEmpty ? nil : Set(self.job.checkpoints.map(\.stream))
        switch life.trial?.observe(statuses, expected: self.delegated.map(\.expectedNames) ?? inherited) {
        case .started:
            let answer = self.catalog.command(.confirm(self.id, epoch: life.epoch)) { false }
            if answer != nil { self.endTrial(&life) }
        case .failed(let reason):
            // The other streams must not take a final checkpoint, which would confirm the handover.
            life.worker?.end()
            let detail = RunEnding(.failed, failure: reason).detail
            self.step(.programEnded(life: life.workerNumber, .failed, detail: detail), &life)
        case .undecided, nil: break
        }
    }

    private func endTrial(_ life: inout Life) {
        for input in life.trial.take()?.remainder ?? [] { self.leave(input) }
        life.supervisor.failsFast = false
        self.state.withLock { $0.isOnTrial = false }
    }

    // MARK: Workers

    private func sendRequests(_ life: inout Life) {
        guard let sent = life.sent, let open = self.delegated?.open else { return }
        for request in open where !sent.contains(request) { life.listener?.send(.stream(request)) }
        life.sent = open
    }

    private func launch(_ number: Int, on node: ReplicaID, _ life: inout Life) {
        self.dismissAll()
        life.listener?.close()
        // Discard the reports of the previous worker.
        self.state.withLock { state in
            (state.streams, state.unreadReport, state.hasReportedStreams) = ([], nil, false)
            state.home = node
        }
        (life.workerNumber, life.sent) = (number, nil)
        if life.trial != nil { life.trial = ReplacementTrial() }
        let entropy = SystemEntropy()
        let token = JobToken(high: entropy.next(), low: entropy.next())
        let trace = life.spans.launch(number, on: node)
        var orders = [ProgramOrder.run(self.description)]
        if self.workers.knowsTraces(node) {
            orders.insert(.trace(trace, place: "job-\(self.id) on node \(node)"), at: 0)
        }
        do {
            let listener = ProgramListener(
                token: token,
                life: number,
                firstOrders: orders,
                security: try self.workers.security
            ) { self.take($0, life: number, answer: $1) }
            life.listener = listener
            let port = try listener.listen(on: self.workers.host)
            life.worker = self.workers.launchProgram(
                self.id,
                life: number,
                on: node,
                manager: ManagerAddress(host: self.workers.host, port: port, token: token)
            ) { end in
                let isNodeLost = end == .stoppedWithNode || !self.workers.nodes.contains { $0.id == node }
                self.leave(.workerEnded(life: number, how: end.text, isNodeLost: isNodeLost))
            }
        } catch {
            self.leave(
                .workerEnded(
                    life: number,
                    how: "could not be started because the manager cannot listen for it: \(error)",
                    isNodeLost: false
                )
            )
        }
    }

    private var description: ProgramDescription {
        var description = ProgramDescription()
        description.sourceName = self.program.name
        description.source = self.program.source
        description.parameters = self.program.runParameters
        description.settings = self.program.settings
        let needs = self.state.withLock { $0.needs }
        let workerCount = self.workers.count(wanted: self.program.settings.workerCount ?? 1, on: needs)
        description.settings.workerCount = workerCount
        self.state.withLock { $0.workerCount = workerCount }
        let machineCount = self.workers.nodes.meeting(needs).machineCount
        description.machineCount = min(workerCount, machineCount)
        description.savepoint = self.program.savepoint
        description.job = self.delegated == nil ? self.program.job : StreamRequest.jobName
        description.optionValues = self.program.optionValues
        return description
    }

    /// Handles an event from the program's process.
    ///
    /// Isolation: the transport's thread.
    private func take(_ news: ProgramNews, life: Int, answer: @escaping @Sendable (ProgramOrder) -> Void) {
        self.leave(.heard(life: life))
        switch news {
        case .join: break
        case .published(let stream, let number, let digest):
            let checkpoint = StreamCheckpoint(job: self.id, stream: stream, number: number, digest: digest)
            self.leave(.published(checkpoint, life: life))
        case .progress(let streams):
            self.state.withLock { state in
                (state.streams, state.unreadReport) = (streams, streams)
                if !streams.isEmpty { state.hasReportedStreams = true }
            }
        case .streamEnded(let number, let detail): self.delegated?.end(number, with: ProgramResult(json: detail))
        case .ended(let state, let detail):
            self.leave(.programEnded(life: life, JobCatalog.Job.State(state), detail: detail))
        case .request(let number, let worker, let address, let token):
            self.request(number, worker, ManagerAddress(host: address.host, port: address.port, token: token), answer)
        case .release(let number): self.state.withLock { $0.requested.removeValue(forKey: number) }?.end()
        case .span(let span):
            self.state.withLock { $0.spans.note(span) }
            self.traces.store.add(span)
        }
    }

    /// Ends the open spans of a process that has exited.
    private func endSpans(because reason: String) {
        for span in self.state.withLock({ $0.spans.end(failure: reason) }) { self.traces.store.add(span) }
    }

    /// Starts another worker for a stream of the program.
    private func request(
        _ number: UInt64,
        _ worker: WorkerID,
        _ manager: ManagerAddress,
        _ answer: @escaping @Sendable (ProgramOrder) -> Void
    ) {
        let (home, needs) = self.state.withLock { ($0.home, $0.needs) }
        guard let home else { return }
        let requested = self.workers.launchMember(
            worker,
            of: self.id,
            on: needs,
            besides: home,
            manager: manager
        ) { end in
            self.state.withLock { $0.requested[number] = nil }
            answer(.workerEnded(number, how: end.text))
        }
        self.state.withLock { $0.requested[number] = requested }
    }

    /// Ends all additional workers, because the process that requested them has exited.
    private func dismissAll() {
        let requested = self.state.withLock { state in
            defer { state.requested = [:] }
            return state.requested.values.map { $0 }
        }
        for member in requested { member.end() }
    }
}
