package import ClusterService
package import CoreTypes
internal import Environment
package import JobsCore
internal import Locks
internal import Platform
package import Telemetry

/// A service that runs a cluster's programs and hosts worker processes for programs managed by other nodes.
///
/// Every node has one. ``JobScheduler`` decides which runs to start and stop. The jobs of a lost node restart
/// elsewhere. Each run has an epoch, and only the newest run may commit. ``JobRequestResponder`` responds to other
/// nodes.
///
/// Isolation: any thread. Call ``stop()`` before the node is shut down.
package final class JobManager: NodeService {
    private struct State {
        var scheduler = JobScheduler(timeoutScale: FailureTimeouts.scale)
        var runs: [UInt64: any ManagedRun] = [:]
        var threads: [UInt64: WorkThread] = [:]

        /// The jobs whose runs have ended.
        var ended: [UInt64] = []
        var isStopped = false
        var slotsAskedAt: Duration?

        var repeats = Recurrence(every: .milliseconds(JobManager.repeatMilliseconds))

        var observer: (@Sendable () -> Void)?
    }

    private let node: ClusterNode
    private let runner: any ProgramRunner
    private let workers: ClusterWorkers
    private let openJobsChanged: @Sendable (Set<UInt64>) -> Void
    private let places: RunPlacements
    private let requests: JobRequestResponder
    private let histories = MetricHistories()
    private let state = Mutex(State())
    private let wakeup = Wakeup()
    private let clock = SystemMonotonicClock()
    private let thread = Mutex<PinnedThreads?>(nil)

    /// Starts the thread that starts and cancels runs.
    ///
    /// The node must already have been started.
    ///
    /// `openJobsChanged` is called on the event loop with the active jobs whenever the catalog changes.
    package init(
        node: ClusterNode,
        id: ReplicaID,
        runner: any ProgramRunner,
        logs: WorkerLogs,
        traces: NodeTraces,
        openJobsChanged: @escaping @Sendable (Set<UInt64>) -> Void
    ) throws(ClusterError) {
        self.node = node
        self.openJobsChanged = openJobsChanged
        self.runner = runner
        PrintedOutput.removeUnfinished(in: node.configuration.directory)
        do {
            let keeper = try StateKeeper(node: node, id: id)
            self.workers = ClusterWorkers(
                node: node,
                id: id,
                stateDirectory: keeper.directory,
                logs: logs,
                traces: traces
            )
            self.places = RunPlacements(workers: self.workers)
            self.requests = JobRequestResponder(
                workers: self.workers,
                keeper: keeper,
                savepoints: try SavepointCopier(node: node),
                files: try FileViewer(runner.connectors(for: [:])),
                histories: self.histories
            )
            try DetachedThread.start(name: "weir-memory") { [memory = self.workers.memory] in memory.run() }
            try self.thread.withLock { thread throws(EnvironmentError) in
                thread = try PinnedThreads(count: 1, name: "weir-jobs", isPinned: false) { [weak self] _ in
                    while self?.inspect() == true {}
                }
            }
        } catch {
            throw .node("\(error)")
        }
        node.post { $0.attach(self, as: .jobs) }
    }

    /// Stops all runs and this node's worker processes.
    ///
    /// The jobs resume on other nodes.
    package func stop() {
        let runs = self.state.withLock { state in
            state.isStopped = true
            state.scheduler.stop()
            return state.runs
        }
        self.wakeup.signal()
        self.thread.withLock { $0 = nil }
        self.handOver(runs.compactMapValues(\.epoch))
        self.workers.endAll()
        self.workers.memory.stop()
        self.requests.close()
    }

    /// Releases the given runs in the catalog, so that other nodes restart the jobs without waiting for failure
    /// detection.
    private func handOver(_ epochs: [UInt64: UInt64]) {
        let left = Countdown(epochs.count)
        for (job, epoch) in epochs {
            let command = JobCommand.manage(job, epoch: epoch, JobCatalog.noManager)
            self.node.post(command) { _ in left.countDown() }
        }
        // Without a leader the commands are lost, but the other nodes soon detect that this node is gone.
        left.wait(milliseconds: Self.repeatMilliseconds)
    }

    // MARK: Materialized views

    /// Calls `changed` on the event loop whenever the catalog or its leader changes.
    package func observe(_ changed: @escaping @Sendable () -> Void) { self.state.withLock { $0.observer = changed } }

    /// The catalog if this node is its leader.
    package var ledCatalog: JobCatalog? { self.state.withLock { $0.scheduler.ledCatalog } }

    /// This node's replica of the catalog, which may be behind.
    package var replicatedCatalog: JobCatalog? { self.state.withLock { $0.scheduler.catalog } }

    /// The number of slots that streams other than views leave free, or nil until all nodes have reported theirs.
    package var slotsForViews: Int? {
        guard self.workers.knowsAllSlots, !self.workers.nodes.isEmpty else { return nil }
        let streams = self.state.withLock { $0.scheduler.streams }.filter { $0.state == .running && !$0.program.isView }
        let taken = streams.reduce(0) { $0 + ($1.program.settings.workerCount ?? 1) }
        return max(0, self.workers.slots.compactMap(\.slots).reduce(0, +) - taken)
    }

    private func passRefreshes() {
        let (streams, runs) = self.state.withLock { ($0.scheduler.streams, $0.runs) }
        for job in streams where job.program.isView {
            (runs[job.id] as? StreamProgramRun)?.refresh(job.program.refreshToken)
        }
    }

    // MARK: Deciding

    /// The interval at which unacknowledged commands are resent.
    private static let repeatMilliseconds: Int64 = 500

    /// The time for which a new job waits for the nodes to report their memory.
    private static let memoryMilliseconds: Int64 = 200

    /// The interval between requests for the nodes' slot counts.
    private static let slotInterval = Duration.seconds(10)

    /// Starts and cancels runs according to the catalog, and returns false once the manager has stopped.
    private func inspect() -> Bool {
        self.wakeup.wait(milliseconds: Self.repeatMilliseconds)
        self.workers.executeCommands()
        if self.state.withLock({ $0.repeats.isDue(at: self.clock.now) }) {
            self.workers.resendCommands()
            self.requests.files.dropOldLists()
            self.askManagers()
            self.resignIfDrained()
            if self.state.withLock({ $0.scheduler.awaitsMemory }) { self.askForMemory() }
            let runs = self.state.withLock { $0.runs }
            self.places.note(runs)
            let mayTakeOver = self.state.withLock { !$0.scheduler.otherManagers.isEmpty }
            self.workers.monitor.probe(for: Array(runs.values), busy: self.workers.busyNodes, mayTakeOver: mayTakeOver)
            {
                self.changed($0.members)
            }
            self.histories.note(runs, at: self.clock.now)
        }
        let ended = self.state.withLock { state in
            defer { state.ended = [] }
            return state.ended.map { job in
                state.runs[job] = nil
                return state.threads.removeValue(forKey: job)
            }
        }
        for thread in ended { thread?.close() }
        self.countSlots()
        self.notePlacements()
        let avoided = self.workers.monitor.fitness.avoided(among: self.workers.nodes.map(\.id), usesLinks: false)
        let (decision, runs, isOver) = self.state.withLock { state in
            state.scheduler.avoided = avoided
            let runs = state.runs.mapValues { JobScheduler.Run(epoch: $0.epoch, workerCount: $0.workerCount) }
            let decision = state.scheduler.decide(runs, nodes: self.workers.slots, at: self.clock.now)
            return (decision, state.runs, state.isStopped && runs.isEmpty)
        }
        for job in decision.cancelled { runs[job]?.cancel() }
        for job in decision.abandoned { runs[job]?.abandon() }
        for job in decision.beginning { self.begin(job) }
        self.broadcastRetainedJobs()
        self.passRefreshes()
        return !isOver
    }

    /// Checks that other managers are running the jobs that the catalog assigns to them.
    private func askManagers() {
        let managers = self.state.withLock { $0.scheduler.otherManagers }
        for manager in managers {
            self.node.post(.runs, to: manager, milliseconds: Self.repeatMilliseconds) { reply in
                guard case .jobs(let jobs) = reply else { return }
                self.state.withLock { $0.scheduler.heard(of: jobs, at: self.clock.now) }
            }
        }
    }

    /// Asks each node for how many more workers it has memory, and returns the count of the outstanding replies.
    @discardableResult private func askForMemory() -> Countdown {
        let targets = self.workers.nodes.map(\.id)
        let left = Countdown(targets.count)
        self.state.withLock { $0.scheduler.memory.keep(targets) }
        for target in targets {
            self.node.post(.load, to: target, milliseconds: Self.repeatMilliseconds) { reply in
                defer { left.countDown() }
                guard case .bytes = reply else { return }
                let load = reply?.value(as: NodeLoad.self)
                let (spare, count): (Int?, Int) = (load?.memory?.spareWorkers, load?.workers ?? 0)
                let holders = Set<String>(load?.memory?.holders.map(\.name) ?? [])
                let isAwaited = self.state.withLock { state in
                    state.scheduler.memory.note(spareWorkers: spare, workers: count, holders: holders, of: target)
                    return state.scheduler.awaitsMemory && spare != 0
                }
                if isAwaited { self.wakeup.signal() }
            }
        }
        return left
    }

    /// Refreshes the nodes' slot counts and analyses the programs of new jobs.
    private func countSlots() {
        let now = self.clock.now
        let (isDue, unknown) = self.state.withLock { state in
            let isOld = state.slotsAskedAt.map { now - $0 >= Self.slotInterval } ?? true
            let isDue = state.scheduler.hasJobs && (isOld || !self.workers.knowsAllSlots)
            if isDue { state.slotsAskedAt = now }
            return (isDue, state.scheduler.unreadJobs)
        }
        if isDue { self.workers.askForSlots { self.wakeup.signal() } }
        // Only the leader admits new jobs, but every manager places streams.
        let needsNewReports: Bool = self.state.withLock { state in
            state.scheduler.ledCatalog != nil
                && (unknown.isEmpty ? state.scheduler.lacksMemoryReports : state.scheduler.memory.isScarce)
        }
        if needsNewReports { self.askForMemory().wait(milliseconds: Self.memoryMilliseconds) }
        if isDue, !needsNewReports { self.askForMemory() }
        // More jobs may have arrived during the wait.
        for job in needsNewReports ? self.state.withLock({ $0.scheduler.unreadJobs }) : unknown {
            let content = self.runner.content(of: job.program)
            self.state.withLock { $0.scheduler.note(content, of: job.id) }
        }
    }

    /// Updates the stream placement data with each node's slots and each stream's current workers.
    private func notePlacements() {
        let streams = self.state.withLock { $0.scheduler.streams }.map { ($0.id, $0.workers) }
        let nodes = zip(self.workers.nodes, self.workers.slots).map { node, slots in
            (node.id, slots.slots ?? ClusterConfiguration.slotStandardCount)
        }
        self.workers.placements.note(
            slots: Dictionary(nodes) { $1 },
            capacities: self.state.withLock { $0.scheduler.memory.capacities },
            workers: Dictionary(streams) { $1 }
        )
    }

    private func begin(_ job: JobCatalog.Job) {
        let isStream = self.runner.definesStream(job.program)
        let run: any ManagedRun =
            if !isStream {
                ProgramRun(job, runner: self.runner, workers: self.workers)
            } else if self.runner.usesNodeServices(job.program) {
                MixedProgramRun(job, runner: self.runner, workers: self.workers)
            } else {
                StreamProgramRun(job, runner: self.runner, workers: self.workers)
            }
        do {
            let thread = try WorkThread(name: isStream ? "weir-stream" : "weir-program")
            self.state.withLock { state in
                state.runs[job.id] = run
                state.threads[job.id] = thread
            }
            thread.post {
                run.run()
                self.state.withLock { $0.ended.append(job.id) }
                self.wakeup.signal()
            }
        } catch {
            self.node.note("cannot start job \(job.id): \(error)")
        }
    }

    /// Instructs all nodes to remove job state that is no longer needed.
    private func broadcastRetainedJobs() {
        let nodes = self.workers.nodes.map(\.id)
        guard let kept = self.state.withLock({ $0.scheduler.newRetention(on: nodes) }) else { return }
        // A node that misses this request receives another one after the next change.
        for target in nodes {
            self.node.post(
                .keepOnly(kept.jobs, through: kept.newest),
                to: target,
                milliseconds: Self.repeatMilliseconds
            )
        }
    }

    private func resignIfDrained() {
        let faulty = self.workers.monitor.fitness.active.flatMap(\.nodes)
        guard let target = self.state.withLock({ $0.scheduler.successors }).first(where: { !faulty.contains($0) })
        else { return }
        self.node.post { $0.transferLeadership(of: JobCatalog.group, to: target) }
    }

    // MARK: Node service

    package func changed(_ group: GroupView) {
        guard let catalog = group.state as? JobCatalog else { return }
        let ownership = JobOwnership(
            of: self.workers.id,
            isLeader: group.isLeader,
            managers: group.voters,
            drained: catalog.drained
        )
        self.workers.monitor.follow(catalog, isLeader: group.isLeader, voters: group.voters)
        self.state.withLock { $0.scheduler.follow(catalog, ownership) }
        self.openJobsChanged(Set(catalog.jobs.lazy.filter { !$0.state.isTerminal }.map(\.id)))
        self.wakeup.signal()
        self.state.withLock { $0.observer }?()
    }

    package func lostLeader(of group: String) {
        self.state.withLock { $0.scheduler.loseLeader() }
        self.state.withLock { $0.observer }?()
        self.wakeup.signal()
    }

    package func changed(_ members: [ClusterMember]) {
        self.workers.present(members)
        for case let run as StreamProgramRun in self.state.withLock({ $0.runs }).values { run.nodesChanged() }
    }

    package func received(_ message: [UInt8], from node: ReplicaID) {
        switch WorkerMessage(message) {
        case .order(let order):
            let enqueue: @Sendable (Bool) -> Void = { isClusterMixed in
                var order = order
                order.isClusterMixed = isClusterMixed
                self.workers.add(order, from: node)
                self.wakeup.signal()
            }
            // If the versions stay unknown, the manager repeats its command.
            self.node.post { if order.isEnd { enqueue(false) } else { self.workers.versions.check(on: $0, enqueue) } }
        case .event(let worker, let end): self.workers.heard(of: worker, end: end)
        case nil: break
        }
    }

    package func count(into metrics: inout NodeMetrics) {
        let (jobs, runs) = self.state.withLock { state in
            (state.scheduler.ledCatalog?.jobs ?? [], state.runs.sorted { $0.key < $1.key })
        }
        let (reports, now) = (
            runs.map { (id: $0.key, progress: $0.value.progress) }, SystemWallClock().millisecondsSince1970
        )
        metrics.add(jobs, reports)
        let catalog = self.state.withLock { $0.scheduler.catalog }
        var health = reports.map { (id: $0.id, health: catalog?[$0.id]?.health($0.progress, now: now) ?? .unreported) }
        // The leader reports the jobs that no node is running, so that their alerts last between two runs.
        let (own, others) = (Set(runs.map(\.key)), self.workers.nodes.map(\.id).filter { $0 != self.workers.id })
        for job in jobs where job.hasHealth && !own.contains(job.id) {
            if job.state == .running, let manager = job.manager, others.contains(manager) { continue }
            health.append((job.id, job.health(nil, now: now)))
        }
        metrics.add(health: health)
        metrics.add("workers", "Worker processes running on this node.", .gauge, [("", self.workers.runningCount)])
        if let memory = self.workers.memory.report { metrics.add(memory) }
        metrics.add(
            "log_lines_dropped_total",
            "Lines that were dropped because the log was not being read.",
            .counter,
            [("", ProcessOutput.errors.droppedLineCount)]
        )
    }

    package func asked(
        _ request: [UInt8],
        by node: ReplicaID,
        reply: @escaping @Sendable ([UInt8]) -> Void
    ) {
        let managed = self.state.withLock {
            JobRequestResponder.Managed(runs: $0.runs, waiting: $0.scheduler.waiting, catalog: $0.scheduler.catalog)
        }
        self.requests.reply(request, managed) { reply($0.bytes) }
    }
}
