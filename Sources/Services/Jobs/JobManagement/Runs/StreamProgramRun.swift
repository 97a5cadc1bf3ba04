internal import ClusterCore
internal import ClusterService
internal import CoreTypes
internal import Environment
internal import JobExecution
internal import JobsCore
internal import Locks
internal import Platform
internal import SimulationSwitch
internal import Telemetry
internal import WorkerService

/// A run of a streaming program in the cluster.
///
/// It keeps the program running by carrying out the decisions of ``StreamSupervisor``.
///
/// Isolation: a dedicated thread drives the supervisor's state machine and performs its effects. Other threads enqueue
/// inputs for it.
final class StreamProgramRun: ManagedRun {
    private struct State {
        var inputs: [StreamSupervisor.Input] = []
        var isAbandoned = false
        var epoch: UInt64?
        var situation = "is starting"

        /// The reason for a restart that the job's catalog entry does not have yet.
        var unloggedReason: String?
        var workerCount: Int?
        var refreshToken: Int64 = 0
        var reports = StreamReports()
        var sharing = ProcessSharing()

        /// The checkpoints whose log proposals failed and must be retried.
        var refused: [StreamCheckpoint] = []

        /// Whether the job replaces another job and the handover has not been confirmed.
        ///
        /// `unreadReport` is the latest progress report that has not yet been checked for confirming the handover.
        var isOnTrial: Bool
        var unreadReport: [String]?

        /// The unfinished trace spans of the process that runs the program.
        var spans = OpenSpans()
    }

    /// The job as recorded in the log when this run was created.
    private let job: JobCatalog.Job
    private let catalog: CatalogClient
    private let runner: any ProgramRunner
    private let workers: ClusterWorkers
    private let copies: CheckpointCopies
    private let members: ProgramMembers

    /// The streams submitted by top-level code that runs on this node, or nil if the worker evaluates the top-level
    /// code.
    private let delegated: DelegatedStreams?
    private let clock = SystemMonotonicClock()
    private let state: Mutex<State>
    private let wakeup = Wakeup()
    let samples: SampleRelay? = SampleRelay()

    private static let tickMilliseconds: Int64 = 50
    private static let aliveMilliseconds: Int64 = 1_000

    /// The longest pause for a running view, which just exceeds the interval between its worker's reports.
    private static let steadyMilliseconds: Int64 = 3_200

    init(
        _ job: JobCatalog.Job,
        runner: any ProgramRunner,
        workers: ClusterWorkers,
        _ delegated: DelegatedStreams? = nil
    ) {
        self.delegated = delegated
        self.copies = CheckpointCopies(node: workers.node, job: job.id)
        self.runner = runner
        self.job = job.withoutNodes
        self.catalog = CatalogClient(node: workers.node, job: job.id)
        self.workers = workers
        self.state = Mutex(State(isOnTrial: job.handover != nil))
        self.members = ProgramMembers(of: job.id, workers, needs: NodeNeeds(labels: job.program.labels))
    }

    var epoch: UInt64? { self.state.withLock { $0.epoch } }

    var workerCount: Int? { self.state.withLock { $0.workerCount } }

    var isOnTrial: Bool { self.state.withLock { $0.isOnTrial } }

    func cancel() { self.enqueue(.stopRequested) }

    func abandon() {
        self.state.withLock { $0.isAbandoned = true }
        self.wakeup.signal()
    }

    /// Passes on the token of a view's latest refresh.
    func refresh(_ token: Int64) {
        if self.state.withLock({ exchange(&$0.refreshToken, with: token) }) != token { self.wakeup.signal() }
    }

    var isView: Bool { self.program.isView }

    var doubtedAddresses: [String]? {
        let reports = self.state.withLock { $0.reports }
        return reports.isTroubled ? reports.addresses : nil
    }

    func nodesChanged() { self.wakeup.signal() }

    var progress: JobProgressReport? {
        let name = self.job.checkpoints.first?.stream ?? String(self.program.programName)
        let (place, reason, reports) = self.state.withLock { ($0.situation, $0.unloggedReason, $0.reports) }
        let situation: String = reason.map { "\(place), because \($0)" } ?? place
        let isExpectingStreams = !reports.hasReported && self.delegated?.expectedNames?.isEmpty != true
        let now = SystemWallClock().millisecondsSince1970
        let streams =
            reports.hasReported || isExpectingStreams
            ? reports.statuses(placeholder: name, now: now, clockProblem: self.workers.node.clockProblem) : []
        let startup =
            isExpectingStreams && !reports.hasOutage
            ? JobStartup("no stream is running yet: the job \(situation)")
            : JobStartup(streams: streams.compactMap { StreamStatus(parsing: $0) })
        return JobProgressReport(situation: situation, streams: streams, startup: startup)
    }

    private func enqueue(_ input: StreamSupervisor.Input) {
        self.state.withLock { $0.inputs.append(input) }
        self.wakeup.signal()
    }

    private var id: UInt64 { self.job.id }
    private var program: JobSubmission { self.job.program }

    // MARK: The run's thread

    func run() {
        let isWanted = { self.state.withLock { !$0.isAbandoned } }
        guard let epoch = self.catalog.begin(self.job, by: self.workers, whileWanted: isWanted) else { return }
        self.run(epoch: epoch) { self.catalog.end($0, epoch: epoch, whileWanted: isWanted) }
    }

    /// Supervises the streams in a run that has already started.
    ///
    /// `end` is not called if the run is abandoned.
    func run(epoch: UInt64, _ end: (RunEnding) -> Void) {
        self.state.withLock { $0.epoch = epoch }
        // Read the job's catalog entry only now, because earlier runs can no longer add checkpoints to it.
        guard let job = self.catalog.read() else { return }
        let files = self.runner.files(ofStreams: job) {
            self.state.withLock { !$0.isAbandoned && !$0.inputs.contains(.stopRequested) }
        } waiting: { cause in
            self.state.withLock { $0.reports.note([], [.waiting(cause)]) }
        }
        if files.canShareProcess { self.state.withLock { $0.sharing = ProcessSharing(of: job) } }
        var runState = RunState(
            epoch: epoch,
            supervisor: StreamSupervisor(
                job: self.id,
                checkpoints: job.checkpoints,
                isNew: self.job.runCount == 0,
                configuration: Self.supervision(of: self.program)
            ),
            locality: StreamLocality(files, of: job, self.workers),
            spans: StreamRunSpans(self.workers.traces.recorder.begin(run: job, epoch: epoch))
        )
        if job.handover != nil { runState.trial = ReplacementTrial() } else { self.endTrial(&runState) }
        runState.supervisor.failsFast = job.handover == .starting
        self.avoidNodes(&runState)
        while !runState.isOver, self.state.withLock({ !$0.isAbandoned }) {
            let now = Int64(self.clock.now / .milliseconds(1))
            if .milliseconds(now - runState.aliveAt + Self.aliveMilliseconds) >= FailureTimeouts.workerLease {
                self.step(.lapsed(manager: self.workers.id, now: now), &runState)
            }
            self.step(.tick(now: now), &runState)
            self.updateNodes(at: self.workers.nodes, &runState)
            self.avoidNodes(&runState)
            let (inputs, report) = self.state.withLock { (exchange(&$0.inputs, with: []), $0.unreadReport.take()) }
            if let report { self.judge(report, &runState) }
            for input in runState.trial?.admit(inputs) ?? inputs { self.step(input, &runState) }
            self.members.settleLoss(at: now) { self.step($0, &runState) }
            self.sendRequests(&runState)
            let refused = self.state.withLock { exchange(&$0.refused, with: []) }
            for checkpoint in refused { self.log(checkpoint, epoch) }
            self.copies.poll { self.enqueue($0) }
            if now - runState.aliveAt >= Self.aliveMilliseconds {
                runState.aliveAt = now
                runState.listener?.send(.alive)
            }
            self.showSituation(runState)
            // A running view has only long timeouts, and its worker's reports wake this thread anyway.
            let isSteady = self.program.isView && runState.supervisor.place != nil && self.copies.isEmpty
            let pause = isSteady ? Self.steadyMilliseconds : Self.tickMilliseconds
            if !runState.isOver { self.wakeup.wait(milliseconds: pause) }
        }
        if let ending = runState.ending { end(ending) }
        self.workers.placements.forget(self.id)
        runState.worker?.end()
        self.members.dismissAll()
        runState.listener?.close()
        self.samples?.connect(nil)
        self.endSpans(because: "the run ended")
        runState.spans.end()
    }

    private func showSituation(_ runState: RunState) {
        let unplaced = self.workers.want(of: self.id).map { "; a worker is waiting for \($0)" } ?? ""
        let faults = Set(runState.avoided.values).sorted().map { "; \($0)" }.joined()
        self.state.withLock { state in
            state.situation = (runState.locality.want ?? runState.supervisor.situation) + unplaced + faults
            if let want = runState.locality.want { state.reports.note([], [.waiting("the job \(want)")]) }
        }
    }

    /// Reports to the supervisor which nodes are up and which of them cannot run the program.
    private func updateNodes(at nodes: [WorkerNode], _ runState: inout RunState) {
        let ids = nodes.map(\.id)
        let places = runState.locality.places(among: nodes, runState.supervisor, now: self.clock.now)
        self.members.update { $0.needs.seeing = runState.locality.readers }
        runState.supervisor.setZones(nodes.map { ($0.id, $0.labels.zone) })
        guard ids != runState.nodes || places != runState.places else { return }
        runState.nodes = ids
        runState.places = places
        self.step(.present(ids, lacking: Set(ids).subtracting(places)), &runState)
        for command in self.placements(&runState) { runState.listener?.send(command) }
        // A view's checkpoint may have gained copies since it was committed, which the next run finds in the log.
        if self.program.isView, let missing = runState.supervisor.missing,
            self.catalog.read()?.checkpoints.contains(missing) == false
        {
            runState.isOver = true
        }
    }

    private func avoidNodes(_ runState: inout RunState) {
        let fitness = self.workers.monitor.fitness
        runState.avoided = fitness.avoided(
            among: self.workers.nodes.with(runState.locality.labels).map(\.id),
            home: runState.supervisor.place ?? runState.supervisor.lastNode,
            addresses: self.state.withLock { $0.reports.addresses },
            usesLinks: self.program.settings.workerCount ?? 1 > 1,
            needsAllLinks: self.isView
                || runState.locality.readers != nil && !fitness.active.isEmpty && self.doubtedAddresses != nil
        )
        runState.supervisor.lacksStartPositions =
            !runState.avoided.isEmpty && self.state.withLock { $0.reports.lacksStartPositions }
        let members = self.members.avoid(runState.avoided)
        self.step(.avoid(runState.avoided, members: members, faults: fitness.active), &runState)
    }

    private func step(_ input: StreamSupervisor.Input, _ runState: inout RunState) {
        runState.spans.note(input)
        if input == .heard(incarnation: runState.workerNumber) { runState.sent = runState.sent ?? [] }
        if case .workerEnded(let number, let how, _, _) = input, runState.spans.isNewest(number) {
            self.endSpans(because: "its process \(how)")
        }
        let effects = self.workers.placements.choose(self.id) { freeSlots in
            runState.supervisor.freeSlots = freeSlots
            return (runState.supervisor.step(input), runState.supervisor.place)
        }
        for effect in effects { self.perform(effect, &runState) }
    }

    private func perform(_ effect: StreamSupervisor.Effect, _ runState: inout RunState) {
        switch effect {
        case .copy(let order): self.copies.add(order, epoch: runState.epoch)
        case .share(let command): self.copies.add(command, epoch: runState.epoch)
        case .launch(let number, let node): self.launch(number, on: node, &runState)
        case .log(let checkpoint):
            // A reader may learn of the commit before this thread does. If the proposal fails, the run ends.
            let now = SystemWallClock().millisecondsSince1970
            if self.isView { self.state.withLock { $0.reports.noteViewCheckpoint(checkpoint.number, at: now) } }
            self.log(checkpoint, runState.epoch)
        case .reply(let checkpoint, _):
            runState.spans.end(checkpoint)
            self.endTrial(&runState)
            self.state.withLock { [shortages = runState.supervisor.shortages] in $0.reports.shortages = shortages }
            for command in self.placements(&runState) { runState.listener?.send(command) }
            if !self.isView, self.workers.versions.hasSections {
                runState.listener?.send(.pace(self.workers.commits.pace(after: checkpoint)))
            }
            runState.listener?.send(.stored(stream: checkpoint.stream, number: checkpoint.number))
        case .stop: runState.listener?.send(.stop)
        case .endWorker:
            runState.worker?.end()
            self.members.dismissAll()
        case .end(let state, let detail): self.end(RunEnding(state: state, detail: detail), &runState)
        case .giveUp(let reason): self.end(RunEnding(.failed, failure: reason), &runState)
        case .abandon: runState.isOver = true
        case .restart(let restart): self.recordRestart(restart, runState.epoch)
        case .note(let text): self.workers.node.note("job-\(self.id) \(text)")
        }
    }

    /// Records the reason for a restart in this node's log and in the job catalog.
    private func recordRestart(_ restart: StreamSupervisor.Restart, _ epoch: UInt64) {
        let failure = restart.detail.flatMap { ProgramResult(json: $0)?.failure }.map { ": \($0)" } ?? ""
        let reason = restart.reason + failure
        self.state.withLock { state in
            if !RestoredFault.restartWithoutReason.isActive { state.unloggedReason = reason }
            state.reports.noteRestart(isFailure: restart.isFailure)
        }
        self.workers.node.note("job-\(self.id) is restarting from its checkpoints: \(reason)")
        let node = restart.node ?? self.workers.id
        let fault = restart.detail.map { ProgramResult(json: $0)?.knownFault ?? .other } ?? .interrupted
        // Later runs would take a recorded loss of the worker as a reason to run alone.
        let isFailure: Bool =
            restart.isFailure && (restart.detail != nil || !self.state.withLock { $0.sharing.isShared })
        self.catalog.note(isFailure ? .failure : .move, because: reason, fault: fault, on: node, epoch) {
            self.state.withLock { $0.unloggedReason = nil }
        }
    }

    private func end(_ ending: RunEnding, _ runState: inout RunState) {
        runState.spans.endsAs = ending.state
        runState.ending = ending.keepingLosses(of: self.progress?.streams ?? [])
        runState.isOver = true
    }

    private func log(_ checkpoint: StreamCheckpoint, _ epoch: UInt64) {
        let command = JobCommand.checkpoint(self.id, epoch: epoch, checkpoint)
        self.workers.commits.propose(command, jobCount: self.workers.placements.managedCount) { isCommitted in
            // The checkpoint may have been committed anyway, in which case proposing it again has no effect.
            guard let isCommitted else { return self.state.withLock { $0.refused.append(checkpoint) } }
            self.enqueue(.logged(checkpoint, isCommitted: isCommitted))
        }
    }

    // MARK: Replacing another job

    /// Confirms the handover if the streams are running, or fails the worker if one of them has failed.
    private func judge(_ report: [String], _ runState: inout RunState) {
        guard runState.trial != nil else { return }
        let statuses = report.compactMap { StreamStatus(parsing: $0) }
        let inherited = statuses.isEmpty ? nil : Set(self.job.checkpoints.map(\.stream))
        switch runState.trial?.observe(statuses, expected: self.delegated.map(\.expectedNames) ?? inherited) {
        case .started:
            let reply = self.catalog.command(.confirm(self.id, epoch: runState.epoch)) { false }
            if reply != nil { self.endTrial(&runState) }
        case .failed(let reason):
            // The other streams must not take a final checkpoint, which would confirm the handover.
            runState.worker?.end()
            let detail = RunEnding(.failed, failure: reason).detail
            self.step(.programEnded(incarnation: runState.workerNumber, .failed, detail: detail), &runState)
        case .undecided, nil: break
        }
    }

    private func endTrial(_ runState: inout RunState) {
        for input in runState.trial.take()?.remainder ?? [] { self.enqueue(input) }
        runState.supervisor.failsFast = false
        self.state.withLock { $0.isOnTrial = false }
    }

    // MARK: Workers

    private func sendRequests(_ runState: inout RunState) {
        if runState.sent != nil, case let token = self.state.withLock({ $0.refreshToken }), token > runState.sentToken {
            runState.listener?.send(.catchUp(token: token))
            runState.sentToken = token
        }
        guard let sent = runState.sent, let open = self.delegated?.open else { return }
        for request in open where !sent.contains(request) { runState.listener?.send(.stream(request)) }
        runState.sent = open
    }

    /// Returns the commands that tell the worker where the shares are, as far as that has changed.
    private func placements(_ runState: inout RunState) -> [ProgramCommand] {
        let checkpoints = runState.supervisor.committed.values.filter { !$0.shares.isEmpty }.sorted {
            $0.stream < $1.stream
        }
        guard let widest = checkpoints.max(by: { $0.shares.count < $1.shares.count }) else { return [] }
        self.members.update { $0.shares = widest.shares }
        let changed = checkpoints.map { $0.placement(among: runState.nodes) }.filter {
            runState.placements[$0.stream] != $0
        }
        for placement in changed { runState.placements[placement.stream] = placement }
        return changed.map { .placed($0) }
    }

    private func launch(_ number: Int, on node: ReplicaID, _ runState: inout RunState) {
        runState.listener?.close()
        self.members.dismissAll()
        self.members.update { $0.home = node }
        self.state.withLock { state in
            state.reports.noteRestart()
            state.unreadReport = nil
        }
        (runState.workerNumber, runState.sent, runState.sentToken, runState.placements) = (number, nil, 0, [:])
        if runState.trial != nil { runState.trial = ReplacementTrial() }
        let entropy = SystemEntropy()
        let token = JobToken(high: entropy.next(), low: entropy.next())
        let trace = runState.spans.launch(number, on: node)
        let description = self.members.describe(self.program, isDelegated: self.delegated != nil)
        self.state.withLock { $0.workerCount = description.settings.workerCount }
        var commands = self.placements(&runState) + self.members.batchCapacity(of: self.program) + [.run(description)]
        if self.workers.knowsTraces(node) {
            commands.insert(.trace(trace, place: "job-\(self.id) on node \(node)"), at: 0)
        }
        let mayShare: Bool = self.state.withLock { $0.sharing.isShared }
        do {
            let listener = ProgramListener(
                token: token,
                incarnation: number,
                firstCommands: commands,
                security: try self.workers.security,
                isShared: mayShare
            ) { self.take($0, incarnation: number, reply: $1) }
            runState.listener = listener
            self.samples?.connect(listener)
            let port = try listener.listen(on: self.workers.host)
            runState.worker = self.workers.launch(
                WorkerID(place: 0, incarnation: number),
                of: self.id,
                at: node,
                isProgram: true,
                mayShare: mayShare,
                manager: ManagerAddress(host: self.workers.host, port: port, token: token)
            ) { end in
                let isNodeLost = end == .stoppedWithNode || !self.workers.nodes.contains { $0.id == node }
                let leaves: Bool = self.state.withLock { state in
                    end.loss.map { state.sharing.note($0, now: self.clock.milliseconds) } ?? false
                }
                let how: String = end.text + (leaves ? ", so the view now runs alone" : "")
                self.enqueue(
                    .workerEnded(incarnation: number, how: how, isNodeLost: isNodeLost, isDisplaced: end.isDisplacement)
                )
            }
        } catch {
            self.enqueue(
                .workerEnded(
                    incarnation: number,
                    how: "could not be started because the job's manager cannot listen for its connection: \(error)",
                    isNodeLost: false
                )
            )
        }
    }

    /// Handles an event from the program's process.
    ///
    /// Isolation: the transport's thread.
    private func take(_ event: ProgramEvent, incarnation: Int, reply: @escaping @Sendable (ProgramCommand) -> Void) {
        self.enqueue(.heard(incarnation: incarnation))
        switch event {
        case .join: break
        case .published(let stream, let number, let digest):
            let checkpoint = StreamCheckpoint(job: self.id, stream: stream, number: number, digest: digest)
            self.enqueue(.published(checkpoint, incarnation: incarnation))
        case .publishedShares(var checkpoint):
            checkpoint.job = self.id
            self.enqueue(.published(checkpoint, incarnation: incarnation))
        case .reading(let token, let placement): self.members.noteReading(token, try? InputPlacement(placement))
        case .progress(let streams, let notices):
            self.state.withLock { state in
                state.reports.note(streams, notices)
                // A replacement must fail instead of waiting, so that its predecessor resumes.
                if !state.isOnTrial { state.inputs += notices.map { .noticed($0, incarnation: incarnation) } }
                state.unreadReport = streams
            }
        case .streamEnded(let number, let detail): self.delegated?.end(number, with: ProgramResult(json: detail))
        case .ended(let state, let detail):
            let fault = ProgramResult(json: detail)?.fault
            self.enqueue(.programEnded(incarnation: incarnation, .init(state), detail: detail, fault: fault))
        case .request(let number, let worker, let address, let token):
            self.members.request(
                number,
                worker,
                ManagerAddress(host: address.host, port: address.port, token: token),
                reply
            )
        case .sample(let sample, let watcher): self.samples?.add(sample, for: watcher)
        case .release(let number): self.members.release(number)
        case .span(let span):
            self.state.withLock { $0.spans.note(span) }
            self.workers.traces.store.add(span)
        }
    }

    /// Ends the open spans of a process that has exited.
    private func endSpans(because reason: String) {
        for span in self.state.withLock({ $0.spans.end(failure: reason) }) { self.workers.traces.store.add(span) }
    }
}
