internal import ClusterService
internal import ConnectorKit
internal import CoreTypes
internal import Environment
internal import FluentSyntax
internal import JobExecution
internal import JobPlan
internal import JobsCore
internal import Locks
internal import Platform
internal import SecureChannels
internal import Telemetry

/// One run of a locally managed job.
protocol ManagedRun: Sendable {
    /// Executes the run and returns when it has ended.
    ///
    /// This is called once, on a dedicated thread.
    func run()

    /// Cancels the job at a user's request.
    func cancel()

    /// Stops this run because another run of the job has superseded it or is about to.
    func abandon()

    /// The epoch of the run, or nil until its start has been recorded in the log.
    var epoch: UInt64? { get }

    /// The number of worker processes for each job of the program, or nil until it has been decided.
    var workerCount: Int? { get }

    /// The nodes on which a run of an earlier release has found the input files.
    var sites: [[ReplicaID]] { get }

    /// The run's progress, or nil if there is nothing to add to the job's catalog entry.
    var progress: JobProgressReport? { get }

    /// The addresses of the external systems of jobs that are in trouble, or nil if none is.
    var doubtedAddresses: [String]? { get }

    /// The relay of the records that users watch, or nil if the program has no streams.
    var samples: SampleRelay? { get }
}

extension ManagedRun {
    var sites: [[ReplicaID]] { [] }
    var samples: SampleRelay? { nil }
}

/// One run of a submitted program.
final class ProgramRun: ManagedRun {
    private enum End {
        case asked
        /// The run was abandoned because another node is taking over the job.
        case abandoned
    }

    private struct State {
        var program: (any RunnableProgram)?
        var report: ProgramReport?
        var end: End?
        var isOver = false
        var hadOutage = false
        var epoch: UInt64?
        var workerCount: Int?

        /// The error that caused the upcoming retry.
        var problem: String?

        /// Whether the program's top-level code registers actors or services.
        var registersActors = false

        /// The time when the program's actors and services were first seen to be registered.
        var registeredAt: Duration?
    }

    private let job: JobCatalog.Job

    /// The nodes that hosted the previous run's workers, by worker index.
    private let before: [ReplicaID]
    let sites: [[ReplicaID]]
    private let catalog: CatalogClient
    private let runner: any ProgramRunner
    private let workers: ClusterWorkers

    /// The delegate that runs the program's streams, or nil if the program has none.
    private let streams: DelegatedStreams?

    /// Whether this run replaces another job and must confirm the handover once it has started.
    ///
    /// If the program has streams, they confirm it instead.
    private let isOnTrial: Bool
    private let state = Mutex(State())
    private let wakeup = Wakeup()
    private let retries = RetryBoard()
    private let clock = SystemMonotonicClock()

    init(_ job: JobCatalog.Job, runner: any ProgramRunner, workers: ClusterWorkers, _ streams: DelegatedStreams? = nil)
    {
        self.streams = streams
        self.isOnTrial = job.handover != nil && streams == nil
        self.before = job.workers
        self.sites = job.sites
        self.job = job.withoutNodes
        self.catalog = CatalogClient(node: workers.node, job: job.id)
        self.runner = runner
        self.workers = workers
    }

    var epoch: UInt64? { self.state.withLock { $0.epoch } }

    var workerCount: Int? { self.state.withLock { $0.workerCount } }

    var doubtedAddresses: [String]? {
        guard self.state.withLock({ $0.report })?.doubtsRoutes == true else { return nil }
        self.state.withLock { $0.hadOutage = true }
        return self.addresses()
    }

    /// Returns the external systems of all of this node's jobs, which matter only once this job has had an outage.
    private func addresses() -> [String] { self.state.withLock { $0.hadOutage } ? ExternalAddresses.all : [] }

    func cancel() { self.finish(.asked) }

    func abandon() { self.finish(.abandoned) }

    var progress: JobProgressReport? {
        let startup = self.startup
        guard let report = self.state.withLock({ $0.report }) else {
            return startup.map {
                JobProgressReport(situation: $0.reason, streams: [], startup: $0)
            }
        }
        let want = self.workers.want(of: self.job.id).map { "a worker is waiting for \($0)" }
        let problem = self.state.withLock { $0.problem }.map { "is retrying after a failure: \($0)" }
        var batches = report.batches
        let retry = self.retries.problem ?? want
        for index in batches.indices where retry != nil { batches[index].retryProblem = retry }
        let situation = (problem ?? report.situation) + (retry.map { "; \($0)" } ?? "")
        return JobProgressReport(situation: situation, streams: [], batches: batches, startup: startup)
    }

    /// The reason why the program has not started yet, or nil once it has started or the run has ended.
    var startup: JobStartup? {
        let (report, isOver, registersActors) = self.state.withLock { ($0.report, $0.isOver, $0.registersActors) }
        guard let report else { return isOver ? nil : JobStartup("is preparing its program") }
        if let retry = self.retries.problem, !registersActors, report.batches.isEmpty { return JobStartup(retry) }
        guard registersActors, !self.hasStarted(report) else { return nil }
        return JobStartup(
            report.isDeployed ? "is evaluating its top-level code" : "has not registered its actors and services yet"
        )
    }

    /// Returns whether the program has started.
    ///
    /// It has started if its top-level code has finished, or is still running ``trialTimeout`` after registering its
    /// actors.
    private func hasStarted(_ report: ProgramReport) -> Bool {
        let (now, isDeployed) = (self.clock.now, report.isDeployed)
        let registeredAt = self.state.withLock { state in
            state.registeredAt = isDeployed ? state.registeredAt ?? now : nil
            return state.registeredAt
        }
        return report.isEvaluated || registeredAt.map { now - $0 > Self.trialTimeout } == true
    }

    /// Descriptions of what the program's top-level code is currently doing, apart from running jobs.
    var activities: [String] {
        let (report, problem) = self.state.withLock { ($0.report, $0.problem) }
        return [
            report?.actorActivity, self.retries.problem, problem.map { "its top-level code is being retried: \($0)" },
        ].compactMap(\.self)
    }

    private func isWanted() -> Bool { self.state.withLock { $0.end == nil } }
    private func isCurrent() -> Bool { self.state.withLock { $0.end != .abandoned } }

    private func finish(_ end: End) {
        let program = self.state.withLock { state in
            state.end = state.end ?? end
            return state.program
        }
        program?.cancel()
        self.wakeup.signal()
    }

    // MARK: Running

    /// A function that derives the job's outcome from the outcome of the program's top-level code.
    typealias Conclusion = (JobCatalog.Job.State, ProgramReport, _ failure: String?) -> RunEnding

    func run() {
        guard let epoch = self.catalog.begin(self.job, by: self.workers, whileWanted: self.isCurrent) else { return }
        self.run(epoch: epoch) { RunEnding($0, $1, failure: $2) }
    }

    /// Evaluates the program in a run that has already started, and ends the job unless the run is abandoned.
    func run(epoch: UInt64, _ conclude: Conclusion) {
        defer {
            self.state.withLock { state in
                // Break the reference cycle: the program and the report hold closures that refer to this run.
                state.program = nil
                state.report = nil
                state.isOver = true
            }
        }
        self.state.withLock { $0.epoch = epoch }
        let span = self.workers.traces.recorder.begin(run: self.job, epoch: epoch)
        if self.isOnTrial {
            do { try DetachedThread.start(name: "weir-trial") { self.confirmWhenStarted(epoch) } } catch {
                _ = self.command(.confirm(self.job.id, epoch: epoch))
            }
        }
        span.end(failure: self.run(epoch, under: span, conclude))
    }

    /// The time after which a program is considered started if its top-level code is still running after it has started
    /// its services.
    private static let trialTimeout = Duration.seconds(5)
    private static let trialPollMilliseconds: Int64 = 20

    /// The time after which a failure cannot be caused by an earlier run's lock on the output.
    private static let quickFailure = Duration.seconds(5)

    /// Waits until this program has started and then confirms the handover, which ends the predecessor job.
    ///
    /// If the program fails first, the catalog resumes the predecessor.
    private func confirmWhenStarted(_ epoch: UInt64) {
        let pause = Wakeup()
        while self.state.withLock({ $0.end == nil && !$0.isOver }) {
            if let report = self.state.withLock({ $0.report }), self.hasStarted(report) {
                _ = self.command(.confirm(self.job.id, epoch: epoch))
                return
            }
            pause.wait(milliseconds: Self.trialPollMilliseconds)
        }
    }

    /// Runs the program and returns the reason for its failure, or nil if it did not fail.
    private func run(_ epoch: UInt64, under span: OpenSpan, _ conclude: Conclusion) -> String? {
        var report = self.makeReport()
        func end(_ state: JobCatalog.Job.State, _ failure: String?) -> String? {
            self.catalog.end(conclude(state, report, failure), epoch: epoch, whileWanted: self.isCurrent)
            return failure
        }
        let source = SourceFile(name: self.job.program.name, bytes: self.job.program.source)
        let program = self.job.program.isSQL ? nil : self.runner.check(source)
        guard program != nil || self.job.program.isSQL else {
            return end(.failed, "the program does not compile on this node; run the same version of weir on all nodes")
        }
        self.state.withLock { $0.registersActors = program?.definesActors == true && self.job.program.job.isEmpty }
        var attempt: ProgramAttempt
        do {
            attempt = try self.makeAttempt(epoch)
            attempt.trace = SpanParent(span.traceContext, recorder: self.workers.traces.recorder)
        } catch {
            return end(.failed, "\(error)")
        }
        var (budget, faults) = (RestartBudget.takeover, Set(self.workers.monitor.fitness.escapable(addresses: [])))
        while true {
            // Reread the outputs from the log, because an earlier run may have recorded more of them up to the moment
            // this run started.
            attempt.ownOutputs = Set(self.catalog.read()?.outputs ?? []).filter { !BatchLedger.isLine($0) }
            let startedAt = self.clock.now
            let outcome = self.run(program, attempt, report)
            guard self.isCurrent() else { return "another node has taken over the job" }
            let (state, failure) = outcome.ending(of: source)
            let mayBeLocked = self.job.runCount > 0 && self.clock.now - startedAt < Self.quickFailure
            if report.doubtsRoutes { self.state.withLock { $0.hadOutage = true } }
            // The next attempt avoids a node that has filled its disk or lost a route during this one.
            let found = state == .failed ? self.workers.monitor.check(addresses: self.addresses()) : []
            if state == .failed, self.releaseIfUnfit(epoch) { return failure }
            let moves = found.count { faults.insert($0).inserted } > 0
            guard state == .failed, moves || mayBeLocked, let pause = budget.pause(after: moves ? .move : .failure),
                self.pause(pause)
            else {
                defer { if let program { self.runner.cleanUp(after: program, job: self.job.id) } }
                return end(JobCatalog.Job.State(state), failure)
            }
            // The first line of a failure summarises it.
            self.state.withLock { $0.problem = failure?.split(separator: "\n").first.map { String($0) } }
            self.catalog.note(
                moves ? .move : .failure,
                because: failure ?? "its program failed",
                fault: .other,
                on: self.workers.id,
                epoch
            )
            report = self.makeReport()
        }
    }

    /// The number of runs from which a job is not released again, and the time that a change of leader may take.
    private static let releaseLimit: Int = 3
    private static let transferMilliseconds: Int64 = 1_000

    /// Releases the job to a new leader if this node, which lists its input and commits its output, is unusable.
    private func releaseIfUnfit(_ epoch: UInt64) -> Bool {
        let monitor = self.workers.monitor
        guard self.streams == nil, !self.isOnTrial, self.job.runCount < Self.releaseLimit,
            let (fault, successor) = monitor.fitness.succession(addresses: self.addresses(), voters: monitor.voters)
        else { return false }
        self.workers.node.post { $0.transferLeadership(of: JobCatalog.group, to: successor) }
        guard self.pause(Self.transferMilliseconds) else { return !self.isCurrent() }
        self.catalog.note(.move, because: "\(fault)", on: self.workers.id, epoch)
        _ = self.command(.manage(self.job.id, epoch: epoch, JobCatalog.unfitManager))
        return true
    }

    /// Creates a report that also copies the program's printed output to the job's logs while it runs.
    private func makeReport() -> ProgramReport {
        ProgramReport { [logs = self.workers.logs, job = self.job.id] line in
            logs.note(Array(line.utf8) + [UInt8(ascii: "\n")], of: job)
        }
    }

    /// Waits before a retry, and returns false if the run has been cancelled or abandoned.
    private func pause(_ milliseconds: Int64) -> Bool {
        self.wakeup.wait(milliseconds: milliseconds)
        return self.isWanted()
    }

    /// Runs a checked program, or the statements of a SQL job if `program` is nil.
    private func run(_ program: Program?, _ attempt: ProgramAttempt, _ report: ProgramReport) -> RunOutcome {
        let directory = self.catalog.node.configuration.directory
        PrintedOutput.removeOldest(in: directory)
        let link = JobsLink(self.catalog.node)
        let use = ClusterFiles.Use.program(report, link.ownJob(self.job.id, epoch: attempt.epoch))
        let files = self.retries.run {
            ClusterFiles(link, for: use, labels: self.job.program.labels, before: self.before, isWanted: self.isWanted)
        }
        var attempt = attempt
        attempt.cluster.files = files
        let connectors = self.retries.run {
            files.connecting { self.runner.connectors(for: self.job.program.runParameters) }
        }
        let printing = PrintedOutput(connectors, of: self.job.id, in: directory)
        let local =
            program.map { self.runner.prepare($0, attempt, connectors: printing, observer: report) }
            ?? self.runner.prepareQueries(attempt, connectors: printing, observer: report)
        let wasEnded = self.state.withLock { state in
            state.report = report
            state.program = local
            return state.end != nil
        }
        if wasEnded { local.cancel() }
        let outcome = local.run()
        return files.wasInterrupted ? .cancelled : outcome
    }

    private func makeAttempt(_ epoch: UInt64) throws(PeerRefusal) -> ProgramAttempt {
        let survey = FileSurvey(JobsLink(self.catalog.node)) { [workers] node in
            self.isWanted() && (node == workers.id || workers.nodes.contains { $0.id == node })
        }
        var needs = NodeNeeds(labels: self.job.program.labels)
        let files = self.runner.files(of: self.job.program, isWanted: self.isWanted)
        let locality = survey.locality(
            of: files.inputs,
            among: self.workers.nodes.meeting(needs).map(\.id)
        )
        // Count only the machines that have input to read.
        let nodes = self.workers.nodes.filter { locality.seeingAny.contains($0.id) }
        // A job whose input is spread may wait for the nodes that are down, and then needs a worker on each.
        let awaited = self.job.program.isSQL || !files.inputs.isEmpty ? self.workers.absentNodes.with(needs.labels) : []
        let hosts = Set(nodes.map(\.host))
        let wanted =
            self.job.program.settings.workerCount ?? max(1, nodes.count + awaited.count { !hosts.contains($0.host) })
        needs.seeing = Set(locality.seeingAny)
        let workerCount = self.workers.count(wanted: wanted, on: needs)
        needs.seeing = nil
        self.state.withLock { $0.workerCount = workerCount }
        var cluster = ClusterRunOptions(
            launcher: JobWorkers(of: self.job.id, on: needs, before: self.before, self.workers, self.addresses),
            host: self.workers.host,
            machineCount: min(nodes.machineCount, workerCount),
            security: try self.workers.security,
            // An older run must not commit, because its output would overwrite that of the newer run.
            mayCommit: { self.command(.commit(self.job.id, epoch: epoch, outputs: $0)) != nil },
            keepsOutput: { self.state.withLock { $0.end == .abandoned } }
        )
        (cluster.job, cluster.isMixed) = (self.job.id, self.workers.versions.isMixed)
        cluster.place = "node \(self.workers.id)"
        cluster.outputID = "job-\(self.job.id)-\(self.job.program.submittedAt ?? 0)"
        cluster.streams = self.streams
        cluster.restartLimit = self.job.program.restart.limit.map { Int($0) }
        return ProgramAttempt(
            job: self.job.id,
            epoch: epoch,
            submission: self.job.program,
            workerCount: workerCount,
            cluster: cluster
        )
    }

    // MARK: The catalog

    private func command(_ command: JobCommand) -> UInt64? {
        self.catalog.command(command, whileWanted: self.isCurrent)
    }
}

extension SpanRecorder {
    /// Starts the span of one run of a job, as a child of the submitter's span.
    func begin(run job: JobCatalog.Job, epoch: UInt64) -> OpenSpan {
        self.begin(
            "run \(JobName.text(of: job.id))",
            under: job.program.trace,
            ["weir.program": .text(job.program.name), "weir.epoch": .number(Int64(clamping: epoch))]
        )
    }
}
