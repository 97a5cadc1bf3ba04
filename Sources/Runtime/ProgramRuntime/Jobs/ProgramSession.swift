internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import DataService
internal import Engine
internal import Environment
internal import EventualService
internal import FluentSyntax
internal import JobExecution
internal import JobManagement
internal import JobsCore
internal import Locks
internal import Platform
internal import QueryExecution
package import SecureChannels
internal import StreamingSQL
internal import Telemetry
package import WorkerService

/// A session that runs a streaming program in a worker process, on behalf of a job manager elsewhere in the cluster.
///
/// The program's state is stored in a directory on the node. A checkpoint is committed only when the manager confirms
/// it. Until then, the thread that wrote the checkpoint waits, and none of its output becomes visible.
///
/// ## Order of calls
/// Call ``run()`` once, on a thread that may block.
package final class ProgramSession: Sendable {
    private struct State {
        var description: ProgramDescription?

        /// The parent of the program's spans and the display name of this process, or nil if tracing is off.
        var trace: (context: TraceContext, place: String)?
        var program: (any RunnableProgram)?
        var isStopRequested = false

        /// The number of the latest committed checkpoint of each stream.
        ///
        /// `waiting` holds the threads that are waiting for the next commit.
        var stored: [String: Int64] = [:]
        var waiting: [String: Wakeup] = [:]
        var lastContact: Duration
        var isView = false
        var leastInterval: Int64 = 0
        var locators: [String: ShareLocator] = [:]

        /// The workers and machines for the program's batch jobs, or nil if they use those of its streams.
        var batchCapacity: (workerCount: Int, machineCount: Int)?
    }

    private let stateDirectory: String
    private let nodeDirectory: String?
    private let disks: NodeDisks?

    /// The address at which other workers reach this one.
    private let host: String
    private let runtime: RuntimeConfiguration
    private let onEnd: @Sendable (String) -> Void
    private let clock = SystemMonotonicClock()
    private let state: Mutex<State>
    private let wakeup = Wakeup()
    private let report: ProgramReport
    private let link = Mutex<ProgramLink?>(nil)
    private let requested = RequestedWorkers()
    private let feed = StreamFeed()
    private let catchUps = CatchUpRequests()
    private let sampled = SampledStreams()
    private let views: WorkerViews

    /// The program's part of a shared process, or nil if the process ends with the program.
    private let tenant: Tenant? = Tenant.current

    private static let progressMilliseconds: Int64 = 250

    /// The longer interval of a materialized view, because a node may run hundreds of them.
    private static let viewProgressMilliseconds: Int64 = 3_000

    /// Creates a session.
    ///
    /// - Parameters:
    ///   - stateDirectory: The directory in which checkpoints are stored.
    ///   - nodeDirectory: The data directory of this worker's node.
    ///   - host: The local address on which to accept connections from other workers.
    ///   - runtime: The connectors of this build.
    ///   - echo: A function that receives each line that the program prints or logs.
    ///   - onEnd: A function that is called with the reason as soon as contact with the manager is lost. Any remaining
    ///     work is then obsolete.
    package init(
        stateDirectory: String,
        nodeDirectory: String? = nil,
        host: String,
        runtime: RuntimeConfiguration,
        echo: @escaping @Sendable (String) -> Void = { _ in },
        onEnd: @escaping @Sendable (String) -> Void
    ) {
        self.stateDirectory = stateDirectory
        self.nodeDirectory = nodeDirectory
        self.disks = nodeDirectory.map { NodeDisks(nodeDirectory: $0) }
        self.views = WorkerViews(nodeDirectory: nodeDirectory)
        self.host = host
        self.runtime = runtime
        self.report = ProgramReport(echo: echo)
        self.onEnd = onEnd
        self.state = Mutex(State(lastContact: self.clock.now))
    }

    /// Connects to the job manager and executes its commands until the program has ended.
    ///
    /// `security` is the TLS configuration of this worker's node.
    package func run(manager: (host: String, port: Int), token: JobToken, incarnation: Int, security: NodeTLS?) {
        let link = ProgramLink(
            manager: manager,
            token: token,
            incarnation: incarnation,
            security: security,
            receive: { self.take($0) },
            end: self.onEnd
        )
        self.link.withLock { $0 = link }
        self.requested.connect { link.send($0) }
        self.feed.link.withLock { $0 = link }
        self.tenant?.onEviction { self.interrupt() }
        defer { if self.tenant != nil { self.release(link) } }
        link.connect()
        guard let description = self.awaitDescription() else { return }
        let isView = self.state.withLock { $0.isView }
        link.every(milliseconds: isView ? Self.viewProgressMilliseconds : Self.progressMilliseconds) {
            Tenant.run(as: self.tenant) { self.reportProgress() }
        }
        let (state, failure) = self.run(description, security)
        guard !self.isEvicted else { return }
        let detail = self.report.text(failure: failure, limit: JobCatalog.detailBytesLimit)
        if let notice = self.report.notice { link.send(.progress([], notices: [notice])) }
        link.finish(with: .ended(state, detail: detail))
    }

    private var isEvicted: Bool { self.tenant?.isEvicted == true }

    /// Ends the program of an evicted tenant without a final checkpoint.
    private func interrupt() {
        let program = self.state.withLock { state in
            state.isStopRequested = true
            for wakeup in state.waiting.values { wakeup.signal() }
            return state.program
        }
        program?.cancel()
        self.wakeup.signal()
    }

    /// Frees what would otherwise last until the end of the process.
    private func release(_ link: ProgramLink) {
        self.tenant?.onEviction(nil)
        link.close()
        self.views.close()
        self.link.withLock { $0 = nil }
        self.feed.link.withLock { $0 = nil }
        self.requested.connect { _ in }
        self.state.withLock { $0.program = nil }
    }

    private func awaitDescription() -> ProgramDescription? {
        while !self.isEvicted {
            if let description = self.state.withLock({ $0.description }) { return description }
            self.wakeup.wait(milliseconds: Self.progressMilliseconds)
            if self.state.withLock({ $0.description == nil }) { self.reportProgress() }
        }
        return nil
    }

    private func run(_ description: ProgramDescription, _ security: NodeTLS?) -> (JobState, failure: String?) {
        let source = SourceFile(name: description.sourceName, bytes: description.source)
        let link = JobsLink(send: StoreRelay.sender(nodeDirectory: self.nodeDirectory))
        let files = self.nodeDirectory.map { _ in
            ClusterFiles(
                link,
                for: .program(self.report, self.job.map { link.ownJob($0) }),
                parameters: description.parameters
            ) {
                self.state.withLock { !$0.isStopRequested }
            }
        }
        guard let program = self.prepare(source, self.options(description, security, link, files), files) else {
            return (.failed, "the program fails validation on this node; use the same version of weir on all nodes")
        }
        let isStopRequested = self.state.withLock { state in
            state.program = program
            return state.isStopRequested
        }
        if isStopRequested { program.cancel() }
        let outcome = program.run()
        if files?.wasInterrupted == true { return (.cancelled, nil) }
        if let failure = self.report.firstFailure, case .cancelled = outcome { return (.failed, failure) }
        if self.state.withLock({ $0.isStopRequested }), case .finished = outcome { return (.cancelled, nil) }
        return outcome.ending(of: JobSubmission.isSQL(name: source.name) ? QueryText(source).displayed : source)
    }

    private func prepare(_ source: SourceFile, _ run: RunOptions, _ files: ClusterFiles?) -> (any RunnableProgram)? {
        let connectors = FileClusterScope.run(in: files) { self.runtime.connectors(run.parameters) }
        let (views, name): (WorkerViews, String) = (self.views, source.name)
        guard JobSubmission.isSQL(name: source.name) else {
            var run = run
            run.viewFeeds = { view throws(QueryError) in try views.feed(of: view, forJob: name) }
            let checked = Frontend.check(source, connectors: self.runtime.checking).program
            return checked.map { LocalProgram($0, connectors: connectors, options: run, observer: self.report) }
        }
        var options = QueryOptions()
        (options.parameters, options.settings, options.trace) = (run.parameters, run.settings, run.trace)
        (options.streams, options.streaming) = (QueryStreams(), run.streaming)
        (options.isClusterWorker, options.streamCluster, options.batchCluster) = (true, run.cluster, run.batchCluster)
        options.viewTables = { view throws(QueryError) in try views.table(of: view, forJob: name) }
        options.viewFeeds = { view throws(QueryError) in try views.feed(of: view, forJob: name) }
        options.viewProvider = views.provider
        let tables = MapTables(connectors, nodeDirectory: self.nodeDirectory)
        return QueryProgram(source, options: options, connectors: tables, observer: self.report)
    }

    private func options(
        _ description: ProgramDescription,
        _ security: NodeTLS?,
        _ link: JobsLink,
        _ files: ClusterFiles?
    ) -> RunOptions {
        var options = RunOptions()
        options.actors = .nowhere(
            "a worker process cannot use actors or data outside jobs; use the same version of weir on all nodes"
        )
        options.eventual = RemoteEventualStore.ofParent
        options.only = SubmittedJob(description.job, optionValues: description.optionValues)
        options.settings = description.settings
        if description.job == StreamRequest.jobName { options.streamFeed = self.feed }
        options.streaming.stateDirectory = self.stateDirectory
        options.jobData = StoreRelay.parentStore(nodeDirectory: self.nodeDirectory, parameters: [:])
        options.parameters = options.jobData?.addingSecrets(of: description.source, to: description.parameters) ?? [:]
        options.clusterJob = self.job
        options.streaming.resumes = true
        (options.streaming.catchUps, options.streaming.sampled) = (self.catchUps, self.sampled)
        options.start(from: description.savepoint, parameters: description.parameters, self.runtime) {
            self.state.withLock { $0.isStopRequested }
        }
        options.streaming.ownJob = options.clusterJob.map { link.ownJob($0) }
        options.streaming.leastInterval = { self.state.withLock { $0.leastInterval } }
        options.streaming.agree = { self.agree($0, position: $1) }
        options.streaming.locator = { stream in self.state.withLock { self.locator(of: stream, in: &$0) } }
        let isView = self.state.withLock { $0.isView }
        options.trace = self.state.withLock { $0.trace }.map { trace in
            let recorder = SpanRecorder(place: trace.place, entropy: SystemEntropy()) { span in
                self.link.withLock { $0 }?.send(.span(span), canWait: isView)
            }
            return SpanParent(trace.context, recorder: recorder)
        }
        if let (count, machineCount) = self.state.withLock({ $0.batchCapacity }), count > 1, !isView {
            var cluster = self.cluster(machineCount: machineCount, security)
            (cluster.launcher, cluster.files) = (self.requested.forBatchJobs, files)
            options.batchCluster = BatchCluster(workerCount: count, options: cluster)
        }
        if description.settings.workerCount ?? 1 > 1 {
            options.cluster = self.cluster(machineCount: description.machineCount, security)
        } else {
            options.settings.workerCount = nil
        }
        return options
    }

    private func cluster(machineCount: Int, _ security: NodeTLS?) -> ClusterRunOptions {
        var cluster = ClusterRunOptions(
            launcher: self.requested,
            host: self.host,
            machineCount: machineCount,
            security: security,
            // The manager itself rejects a checkpoint that must not commit.
            mayCommit: { _ in true },
            keepsOutput: { false }
        )
        cluster.isMixed = self.state.withLock { $0.batchCapacity == nil }
        return cluster
    }

    /// The job that runs the program, after which a node names the state directory.
    private var job: UInt64? {
        self.stateDirectory.split(separator: "/").last.flatMap { JobName.number(of: String($0)) }
    }

    private func locator(of stream: String, in state: inout State) -> ShareLocator? {
        if state.locators[stream] == nil, let disks, let job {
            state.locators[stream] = ShareLocator(disks, job: job, stream: stream)
        }
        return state.locators[stream]
    }

    /// Waits until the manager has committed the checkpoint.
    ///
    /// If the manager rejects it, this process exits instead, or the tenant is evicted.
    private func agree(_ checkpoint: StreamCheckpoint, position: Int64) {
        let (stream, number, wakeup) = (checkpoint.stream, checkpoint.number, Wakeup())
        self.state.withLock { $0.waiting[stream] = wakeup }
        // A view reports rarely, but its status must be known by the time that it is ready.
        self.reportProgress(adding: .position(position, stream: stream))
        let plain = ProgramEvent.published(stream: stream, number: number, digest: checkpoint.digest)
        self.link.withLock { $0 }?.send(checkpoint.shares.isEmpty ? plain : .publishedShares(checkpoint))
        while self.state.withLock({ ($0.stored[stream] ?? 0) < number }), !self.isEvicted { wakeup.wait() }
    }

    // MARK: The transport's thread

    private func take(_ order: ProgramCommand) {
        let program = self.state.withLock { state -> (any RunnableProgram)? in
            state.lastContact = self.clock.now
            switch order {
            case .trace(let context, let place): state.trace = (context, place)
            case .run(let description):
                (state.description, state.isView) = (description, ViewJob(script: description.source) != nil)
            case .stored(let stream, let number):
                state.stored[stream] = number
                state.waiting.removeValue(forKey: stream)?.signal()
            case .stop:
                state.isStopRequested = true
                return state.program
            case .stream(let request): self.feed.add(request)
            case .alive, .sample: break
            case .pace(let interval): state.leastInterval = Int64(interval)
            case .placed(let checkpoint): self.locator(of: checkpoint.stream, in: &state)?.placement = checkpoint
            case .batchCapacity(let workerCount, let machineCount): state.batchCapacity = (workerCount, machineCount)
            case .catchUp(let token): self.catchUps.add(token)
            case .workerEnded(let number, let how): self.requested.end(number, ProcessEnd(text: how))
            }
            return nil
        }
        program?.cancel()
        if case .sample(let request) = order {
            self.link.withLock { $0 }?.send(.sample(self.sampled.poll(request), watcher: request.watcher))
        }
        self.wakeup.signal()
    }

    /// Reports the status of the streams; with a notice, the report waits for the checkpoint that follows it.
    private func reportProgress(adding notice: ProgramNotice? = nil) {
        guard !self.isEvicted else { return }
        guard self.clock.now - self.state.withLock({ $0.lastContact }) < FailureTimeouts.workerLease else {
            return self.onEnd("the job's manager has stopped responding")
        }
        // The manager must learn of a failure before it receives the final checkpoints that the failure triggers.
        let hasFailure = self.report.hasFailure
        let lines = self.report.streams + self.report.failures
        var notices = [self.report.notice, notice].compactMap(\.self)
        // An empty report means that the program is still starting.
        if lines.count + notices.count > 0, CheckpointFormats.hasSections {
            notices.append(.addresses(ExternalAddresses.all))
        }
        let event = ProgramEvent.progress(lines, notices: notices)
        self.link.withLock { $0 }?.send(event, canWait: notice != nil)
        // The other streams stop after a final checkpoint, and all streams later resume from their checkpoints.
        if hasFailure { self.state.withLock { $0.program }?.cancel() }
    }
}
