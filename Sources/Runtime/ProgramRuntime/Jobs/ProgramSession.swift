internal import CoreTypes
internal import Engine
internal import Environment
internal import EventualService
internal import FluentSyntax
internal import JobExecution
internal import JobsCore
internal import Platform
package import SecureChannels
internal import Synchronization
internal import Telemetry
package import WorkerService

/// Runs a program with streams in a worker process, for the manager that started it elsewhere in the cluster.
///
/// What it remembers lies in a directory of its node. A checkpoint exists when the manager says so: until then the thread that
/// wrote it waits, and nothing of it becomes visible.
///
/// ## Order of calls
/// ``run()`` once, on a thread that may block.
package final class ProgramSession: Sendable {
    private struct State {
        var description: ProgramDescription?

        /// Where the spans of the program belong, and what people call this process; nil: nobody wants them.
        var trace: (context: TraceContext, place: String)?
        var program: LocalProgram?
        var isStopRequested = false

        /// The newest checkpoint of each stream that exists, and who waits for the next.
        var stored: [String: Int64] = [:]
        var waiting: [String: Wakeup] = [:]
        var heardAt: Duration
    }

    private let stateDirectory: String
    private let nodeDirectory: String?

    /// Where other workers find this one.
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

    private static let progressMilliseconds: Int64 = 250

    /// A manager that says nothing for so long has given this worker up, and begins another.
    private static let silenceLimit = Duration.seconds(8)

    /// - Parameters:
    ///   - stateDirectory: Where checkpoints lie.
    ///   - nodeDirectory: The data of the node that this process works for.
    ///   - host: The address of this machine at which it takes connections of other workers.
    ///   - runtime: The connectors of this build.
    ///   - echo: Receives each line that the program prints or logs.
    ///   - onEnd: Is called at once, with the reason, when the manager is gone: nobody wants what still runs.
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
        self.host = host
        self.runtime = runtime
        self.report = ProgramReport(echo: echo)
        self.onEnd = onEnd
        self.state = Mutex(State(heardAt: self.clock.now))
    }

    /// Serves the manager until the program has ended.
    ///
    /// `security` is that of the node that this process works for.
    package func run(manager: (host: String, port: Int), token: JobToken, life: Int, security: NodeTLS?) {
        let link = ProgramLink(
            manager: manager,
            token: token,
            life: life,
            security: security,
            receive: { self.take($0) },
            end: self.onEnd
        )
        self.link.withLock { $0 = link }
        self.requested.send.withLock { $0 = { link.send($0) } }
        self.feed.send.withLock { $0 = { link.send($0) } }
        link.connect()
        link.every(milliseconds: Self.progressMilliseconds) { self.look() }
        let description = self.awaitDescription()
        let (state, failure) = self.run(description, security)
        let detail = self.report.text(failure: failure, limit: JobCatalog.detailBytesLimit)
        link.sendAndWait(.ended(state, detail: detail))
    }

    private func awaitDescription() -> ProgramDescription {
        while true {
            if let description = self.state.withLock({ $0.description }) { return description }
            self.wakeup.wait()
        }
    }

    private func run(_ description: ProgramDescription, _ security: NodeTLS?) -> (JobState, failure: String?) {
        let source = SourceFile(name: description.sourceName, bytes: description.source)
        guard let checked = Frontend.check(source, connectors: self.runtime.checking).program else {
            return (.failed, "the program doesn't check on this node: run the same weir everywhere")
        }
        let program = LocalProgram(
            checked,
            connectors: self.runtime.connectors(description.parameters),
            options: self.options(description, security),
            observer: self.report
        )
        let isStopRequested = self.state.withLock { state in
            state.program = program
            return state.isStopRequested
        }
        if isStopRequested { program.cancel() }
        let outcome = program.run()
        if let failure = self.report.firstFailure, case .cancelled = outcome { return (.failed, failure) }
        if self.state.withLock({ $0.isStopRequested }), case .finished = outcome { return (.cancelled, nil) }
        return outcome.ending(of: source)
    }

    private func options(_ description: ProgramDescription, _ security: NodeTLS?) -> RunOptions {
        var options = RunOptions()
        options.parameters = description.parameters
        options.actors = .nowhere(
            "a worker process can't use actors or data outside of jobs; run the same weir on all nodes"
        )
        options.eventual = RemoteEventualStore.ofParent
        options.only = SubmittedJob(description.job, optionValues: description.optionValues)
        options.settings = description.settings
        if description.job == StreamRequest.jobName { options.streamFeed = self.feed }
        options.streaming.stateDirectory = self.stateDirectory
        options.jobData = StoreRelay.parentStore(nodeDirectory: self.nodeDirectory, parameters: [:])
        // A node names the state directory after the job.
        options.clusterJob = self.stateDirectory.split(separator: "/").last.flatMap { JobName.number(of: String($0)) }
        options.streaming.resumes = true
        if !description.savepoint.isEmpty { options.streaming.beginning = description.savepoint }
        options.streaming.agree = { self.agree($0, $1, $2) }
        options.trace = self.state.withLock { $0.trace }.map { trace in
            let recorder = SpanRecorder(place: trace.place, entropy: SystemEntropy()) { span in
                self.link.withLock { $0 }?.send(.span(span))
            }
            return SpanParent(trace.context, recorder: recorder)
        }
        guard let workerCount = description.settings.workerCount, workerCount > 1 else {
            options.settings.workerCount = nil
            return options
        }
        options.cluster = ClusterRunOptions(
            launcher: self.requested,
            host: self.host,
            machineCount: description.machineCount,
            security: security,
            // A checkpoint that may not be is refused by the manager.
            mayCommit: { _ in true },
            keepsOutput: { false }
        )
        return options
    }

    /// Returns when the checkpoint exists; one that was refused has ended this process before that.
    private func agree(_ stream: String, _ number: Int64, _ digest: UInt64) {
        let wakeup = Wakeup()
        self.state.withLock { $0.waiting[stream] = wakeup }
        self.link.withLock { $0 }?.send(.published(stream: stream, number: number, digest: digest))
        while self.state.withLock({ ($0.stored[stream] ?? 0) < number }) { wakeup.wait() }
    }

    // MARK: The transport's thread

    private func take(_ order: ProgramOrder) {
        let program = self.state.withLock { state -> LocalProgram? in
            state.heardAt = self.clock.now
            switch order {
            case .trace(let context, let place): state.trace = (context, place)
            case .run(let description): state.description = description
            case .stored(let stream, let number):
                state.stored[stream] = number
                state.waiting.removeValue(forKey: stream)?.signal()
            case .stop:
                state.isStopRequested = true
                return state.program
            case .stream(let request): self.feed.add(request)
            case .alive: break
            case .workerEnded(let number, let how): self.requested.end(number, ProcessEnd(text: how))
            }
            return nil
        }
        program?.cancel()
        self.wakeup.signal()
    }

    private func look() {
        guard self.clock.now - self.state.withLock({ $0.heardAt }) < Self.silenceLimit else {
            return self.onEnd("the job's manager says nothing any more")
        }
        // The manager must learn of a failure before the checkpoints that it causes.
        let hasFailure = self.report.hasFailure
        self.link.withLock { $0 }?.send(.progress(self.report.streams + self.report.failures))
        // The others stop behind a last checkpoint, and all of them go on from there.
        if hasFailure { self.state.withLock { $0.program }?.cancel() }
    }
}
