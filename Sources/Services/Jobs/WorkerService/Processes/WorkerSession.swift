internal import ConnectorKit
internal import CoreTypes
package import Engine
package import Environment
internal import JobPlan
package import JobsCore
internal import Locks
internal import NIOCore
internal import Platform
package import SecureChannels
internal import WireFormat

/// A compiled batch job with the resources that a worker process needs to run it.
package struct PreparedJob: Sendable {
    package fileprivate(set) var work: BatchWork

    /// The store for the output that subtasks produce for later stages.
    package let outputs: OutputStore
    package let threadCount: Int

    /// The maximum size of a record, including its key.
    package let recordBytesLimit: Int

    /// The indexes of the sinks that this process cannot write to, and whose output it relays to the job's manager.
    ///
    /// Sinks without a ticket are always relayed.
    package var relayedSinks: Set<Int> = []

    /// The warnings about the messages that the tables of a SQL query read.
    package var messageWarnings: DataWarnings?

    /// A function that converts an engine error into a human-readable failure.
    package let failure: @Sendable (EngineError) -> JobFailure

    package init(
        job: CompiledJob,
        endpoints: WorkerEndpoints,
        outputs: OutputStore,
        threadCount: Int,
        recordBytesLimit: Int,
        failure: @escaping @Sendable (EngineError) -> JobFailure
    ) {
        self.work = BatchWork(job, endpoints)
        self.outputs = outputs
        self.threadCount = threadCount
        self.recordBytesLimit = recordBytesLimit
        self.failure = failure
    }

    package init(graph: any GraphJob, outputs: OutputStore, threadCount: Int, recordBytesLimit: Int) {
        self.work = BatchWork(graph)
        self.outputs = outputs
        self.threadCount = threadCount
        self.recordBytesLimit = recordBytesLimit
        // Graph tasks report failures that are already human-readable.
        self.failure = { JobFailure(.permanent, message: "internal error: \($0)") }
    }

    /// The maximum batch size, which is large enough for a batch with a single record of maximum size.
    var batchBytesLimit: Int { 2 * max(CompiledJob.batchBytes, self.recordBytesLimit) }

    /// Returns the outputs that earlier workers of the job have left on this worker's disk.
    func findOutputs() -> [StoredOutput] { self.work.stages.count > 1 ? self.outputs.find() : [] }
}

extension JobDescription {
    package func makeOutputStore() -> OutputStore {
        let (path, key, wait) = (self.outputDirectory, self.outputKey, self.spaceMilliseconds)
        return OutputStore(
            disk: LocalDisk(),
            directory: path,
            key: key,
            entropy: SystemEntropy(),
            waitingForSpace: wait
        )
    }
}

/// The batch job or stream that a worker process has built from a job description.
package enum PreparedWork: Sendable {
    case job(PreparedJob)
    case stream(PreparedStream)
}

/// A human-readable reason why a worker cannot run a job.
package struct WorkerRefusal: Error, Sendable {
    package let reason: String

    package init(reason: String) {
        self.reason = reason
    }
}

/// The session of one worker, which executes the commands of the job's manager until the connection to it ends.
///
/// ## Order of calls
/// Call ``run(prepare:)`` once.
package final class WorkerSession: Sendable {
    private struct State {
        var link: MessageLink?
        var description: JobDescription?

        /// The regions, if the worker runs part of a batch job.
        var regions: WorkerRegions<Exchange>?

        /// The worker's part of a stream, or nil if it does not run a stream.
        var member: StreamMember?

        /// The reason why the connection to the manager has ended, or nil while it is open.
        var end: String?
    }

    private let identity: WorkerID
    private let token: JobToken
    private let manager: WorkerAddress
    private let host: String
    private let disks: NodeDisks?
    private let onEnd: @Sendable () -> Void
    private let transport: Transport
    private let state = Mutex(State())
    private let wakeup = Wakeup()

    /// The interval between metrics reports.
    private static let metricsPeriodMilliseconds: Int64 = 100
    private static let profilePeriodMilliseconds: Int64 = 1_000

    /// The timeout for the other workers of a region to connect to this one.
    private static let connectMilliseconds: Int64 = 20_000

    /// Creates a session that is not connected yet.
    ///
    /// - Parameters:
    ///   - identity: The identity of this worker within the job.
    ///   - token: The secret that the job's workers share.
    ///   - manager: The address on which the manager listens.
    ///   - host: The local address on which to accept connections from other workers.
    ///   - security: The TLS configuration of the node that this process works for, or nil if the cluster has none.
    ///   - disks: The state of streams on the cluster's nodes, or nil if this process belongs to no node.
    ///   - onEnd: Called as soon as the connection to the manager has ended, when the remaining work is no longer
    ///     needed.
    package init(
        identity: WorkerID,
        token: JobToken,
        manager: (host: String, port: Int),
        host: String = "127.0.0.1",
        security: NodeTLS? = nil,
        disks: NodeDisks? = nil,
        onEnd: @escaping @Sendable () -> Void
    ) {
        self.transport = Transport(security)
        self.identity = identity
        self.token = token
        self.manager = WorkerAddress(place: identity.place, host: manager.host, port: manager.port)
        self.host = host
        self.disks = disks
        self.onEnd = onEnd
    }

    /// Serves the manager until the connection to it ends.
    ///
    /// - Parameter prepare: Builds the job from its description.
    /// - Returns: The reason why the connection ended.
    /// - Throws: An error if the worker cannot listen for connections from other workers.
    package func run(
        prepare: (JobDescription) throws(WorkerRefusal) -> PreparedWork
    ) throws(EnvironmentError) -> String {
        defer { self.finish() }
        let port = try self.listen()
        self.transport.connect(to: self.manager, makeEnd: { self.makeInput(port: port) }) { error in
            self.end("cannot connect to the job's manager: \(error)")
        }
        while true {
            let (end, description) = self.state.withLock { state in
                defer { state.description = nil }
                return (state.end, state.description)
            }
            if let end { return end }
            if let description { self.prepare(description, prepare) }
            self.wakeup.wait()
        }
    }

    /// Closes the connection to the manager, which makes ``run(prepare:)`` return.
    package func leave() {
        let link = self.state.withLock { state in
            if state.end == nil { state.end = "this worker was asked to shut down" }
            return state.link
        }
        link?.close()
        self.wakeup.signal()
    }

    /// Starts accepting connections from other workers and returns the port.
    private func listen() throws(EnvironmentError) -> Int {
        let context = ExchangeReceiver.Context(
            token: self.token,
            batchBytesLimit: { self.batchBytesLimit },
            join: { frame, connection throws(ExchangeError) in try self.join(frame, connection) },
            note: { self.send(.note($0)) }
        )
        return try self.transport.listen(on: self.host) { ExchangeReceiver(context) }
    }

    /// Accepts a connection from another worker.
    private func join(
        _ frame: ExchangeFrame,
        _ connection: any ExchangeConnection
    ) throws(ExchangeError) -> any FrameReceiver {
        let (regions, member) = self.state.withLock { ($0.regions, $0.member) }
        if let stream = member?.exchange { return try stream.join(frame, connection) }
        guard let exchange = regions?.links(of: frame.region) else { throw .unknownRegion(frame.region) }
        return try exchange.join(frame, connection)
    }

    /// The maximum batch size, which is large enough for a batch with a single record of maximum size.
    ///
    /// It is 0 until the job description has been received.
    private var batchBytesLimit: Int {
        let (regions, member) = self.state.withLock { ($0.regions, $0.member) }
        if let member { return member.batchBytesLimit }
        return regions?.prepared.batchBytesLimit ?? 0
    }

    private func makeInput(port: Int) -> MessageAssembler {
        MessageAssembler(
            isFirstLimited: false,
            MessageAssembler.Receiver(
                open: { link in
                    self.state.withLock { $0.link = link }
                    self.send(.join(token: self.token, worker: self.identity, host: self.host, port: port))
                },
                take: { try self.take(ManagerMessage(MessageSections($0).body)) },
                close: { self.end($0) }
            )
        )
    }

    private func prepare(
        _ description: JobDescription,
        _ prepare: (JobDescription) throws(WorkerRefusal) -> PreparedWork
    ) {
        self.transport.every(milliseconds: RetryBoard.noteMilliseconds) { [weak self] in
            if let reason = RetryBoard.process.problem { self?.send(.notice(.retrying(reason))) }
        }
        do {
            var found: [StoredOutput] = []
            switch try prepare(description) {
            case .job(var prepared):
                self.forward(prepared.work.warnings)
                prepared.messageWarnings?.deliver { [weak self] in self?.send(.note($0)) }
                let sinks = prepared.work.sinks.enumerated().map { [relayed = prepared.relayedSinks] index, sink in
                    relayed.contains(index) || description.sinkTickets[index] == nil
                        ? self.relayed(sink, at: index) : sink
                }
                prepared.work = prepared.work.writing(to: sinks)
                found = prepared.findOutputs()
                self.state.withLock { [prepared] state in
                    guard let link = state.link else { preconditionFailure("a job description arrives over the link") }
                    state.regions = WorkerRegions(prepared, threadCount: prepared.threadCount, manager: link)
                }
            case .stream(let prepared):
                self.forward(prepared.stream.warnings)
                prepared.messageWarnings?.deliver { [weak self] in
                    self?.send(.notice(.warning(HealthWarning(.other, .note, $0))))
                }
                prepared.sources.reportWarnings { [weak self] in self?.send(.notice(.warning($0))) }
                let member = try self.makeMember(prepared)
                self.state.withLock { $0.member = member }
            }
            self.transport.every(milliseconds: Self.metricsPeriodMilliseconds) { self.sendMetrics() }
            self.send(.ready(found))
        } catch {
            self.send(.refused(error.reason))
        }
    }

    /// Sends the warnings about a job's data and the profile of its functions to the manager.
    private func forward(_ warnings: DataWarnings?) {
        warnings?.forward { [weak self] in self?.send(.note($0)) }
        let sent = Mutex<FunctionProfile.Loads>([:])
        self.transport.every(milliseconds: Self.metricsPeriodMilliseconds) { warnings.profile.sample() }
        self.transport.every(milliseconds: Self.profilePeriodMilliseconds) { [weak self] in
            let loads: FunctionProfile.Loads = warnings.profile.loads
            if sent.withLock({ exchange(&$0, with: loads) }) != loads { self?.send(.notice(.profile(loads))) }
        }
    }

    private func makeMember(_ prepared: PreparedStream) throws(WorkerRefusal) -> StreamMember {
        do {
            return try StreamMember(
                prepared,
                token: self.token,
                transport: self.transport,
                disks: self.disks,
                note: { self.send(.notice(.warning($0))) },
                refuse: { self.send(.refused($0)) },
                send: { self.send(.stream($0)) }
            )
        } catch {
            throw WorkerRefusal(reason: "\(error)")
        }
    }

    /// Returns a relay to the job's manager, which replaces a sink that this process cannot write to.
    private func relayed(_ sink: any Sink, at index: Int) -> any Sink {
        RelayedSink(summary: sink.summary) { piece throws(ConnectorError) in
            var piece = piece
            piece.sink = index
            let link = self.state.withLock { $0.link }
            guard link?.sendAndWait(WorkerMessage.piece(piece).bytes) != true else { return }
            throw ConnectorError(.external, retry: .never, "lost the connection to the process that manages the job")
        }
    }

    private func end(_ reason: String) {
        self.state.withLock { state in
            if state.end == nil { state.end = reason }
        }
        self.onEnd()
        self.wakeup.signal()
    }

    /// Aborts everything that is still running.
    private func finish() {
        let (regions, member) = self.state.withLock { state in
            defer { (state.regions, state.member) = (nil, nil) }
            return (state.regions, state.member)
        }
        member?.finish()
        regions?.end()
        self.transport.close()
    }

    private func send(_ message: WorkerMessage) { self.state.withLock { $0.link }?.send(message) }

    private func sendMetrics() {
        let (regions, member) = self.state.withLock { ($0.regions, $0.member) }
        member?.sendMetrics()
        regions?.sendMetrics()
    }

    private func take(_ message: ManagerMessage) throws {
        let (regions, member) = self.state.withLock { ($0.regions, $0.member) }
        switch message {
        case .job(let description):
            self.state.withLock { $0.description = description }
            self.wakeup.signal()
        case .stream(let order):
            guard let member else { throw StreamWorkerCommandError.otherStream }
            try member.take(order)
        case .open(let plan, _) where regions == nil: throw ExchangeError.unknownRegion(plan.region)
        case .open, .begin, .assign, .noMoreSplits, .store, .cancel, .removeOutputs:
            try regions?.take(message, by: self)
        }
    }
}

extension WorkerSession: RegionHost {
    func makeLinks(_ plan: ExchangePlan, _ routes: [Outlet], of worker: Worker) -> Exchange {
        Exchange(
            plan,
            token: self.token,
            outlets: routes,
            inboxes: worker.inboxes,
            windowBytes: worker.windowBytes(producerCount: plan.producers.count)
        )
    }

    func connect(_ exchange: Exchange) {
        exchange.connect(self.transport)
        self.transport.after(milliseconds: Self.connectMilliseconds) { [weak exchange] in exchange?.expectAll() }
    }

    func start(_ worker: Worker) throws(EnvironmentError) { try worker.start() }
}
