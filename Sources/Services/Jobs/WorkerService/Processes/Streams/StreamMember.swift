internal import ConnectorKit
internal import CoreTypes
package import Engine
internal import Environment
package import JobsCore
internal import Locks
internal import Platform
internal import Storage

/// A compiled stream with the resources that a worker process needs to run it.
package struct PreparedStream: Sendable {
    package let stream: CompiledStream
    package let sources: StreamSources
    package let tables: [LookupTable]
    package let spill: (any SpillStore)?
    package let cold: (any ColdTier)?

    /// A function that converts an engine error into a human-readable failure.
    package let failure: @Sendable (EngineError) -> JobFailure

    /// The worker's own sinks, or nil if it can only send its output to the manager.
    package var output: (any WorkerOutput)?

    /// The warnings about the messages that the tables of a SQL query read.
    package var messageWarnings: DataWarnings?

    package init(
        stream: CompiledStream,
        sources: StreamSources,
        tables: [LookupTable],
        spill: (any SpillStore)?,
        cold: (any ColdTier)?,
        failure: @escaping @Sendable (EngineError) -> JobFailure
    ) {
        self.stream = stream
        self.sources = sources
        self.tables = tables
        self.spill = spill
        self.cold = cold
        self.failure = failure
    }
}

/// A worker that runs some of a stream's subtasks.
///
/// The stream's manager runs in another process, and commits the checkpoints and the output.
///
/// ## Order of calls
///
/// Commands arrive on the transport's thread. Call ``finish()`` last, from another thread.
final class StreamMember: Sendable {
    private struct State {
        var worker: StreamWorker?
        var exchange: StreamExchange?
        var subtasks = 0..<0
        var reported: CounterReport?
        var isOpening = false

        /// The writer of the worker's state, or nil if the worker sends its state to the manager.
        var share: MemberShare?
    }

    private let prepared: PreparedStream
    private let token: JobToken
    private let transport: Transport
    private let disks: NodeDisks?
    private let send: @Sendable (StreamWorkerEvent) -> Void
    private let note: @Sendable (HealthWarning) -> Void
    private let refuse: @Sendable (String) -> Void
    private let counters: StreamCounters
    private let requests: ManagerRequests
    private let relay: SinkRelay
    private let states: StateSender
    private let state = Mutex(State())

    /// Creates a member.
    ///
    /// `send` delivers events to the manager in order.
    init(
        _ prepared: PreparedStream,
        token: JobToken,
        transport: Transport,
        disks: NodeDisks?,
        note: @escaping @Sendable (HealthWarning) -> Void,
        refuse: @escaping @Sendable (String) -> Void,
        send: @escaping @Sendable (StreamWorkerEvent) -> Void
    ) throws(EnvironmentError) {
        (self.note, self.refuse) = (note, refuse)
        self.prepared = prepared
        self.token = token
        self.transport = transport
        self.disks = disks
        self.send = send
        let stream = prepared.stream
        self.counters = StreamCounters(parallelism: stream.parallelism, stageCount: stream.stageCount)
        self.requests = ManagerRequests(send: send)
        self.relay = SinkRelay(self.requests)
        self.states = try StateSender(send: send)
    }

    /// The local ends of the stream's channels, for incoming connections.
    var exchange: StreamExchange? { self.state.withLock { $0.exchange } }

    var batchBytesLimit: Int { self.prepared.stream.batchBytesLimit }

    func take(_ order: StreamWorkerCommand) throws {
        switch order {
        case .open(let opening): try self.startOpening(opening)
        case .begin(let addresses): self.begin(addresses)
        case .post(let message, let subtask):
            guard self.state.withLock({ $0.subtasks }).contains(subtask) else {
                throw StreamWorkerCommandError.unknownSubtask
            }
            switch message {
            case .stop, .checkpoint(_, isLast: true): self.prepared.output?.noteStop(isCancelled: false)
            default: break
            }
            self.worker?.post(message, to: subtask)
        case .settle(let checkpoint, let isStored):
            let end: @Sendable () -> Void = { self.worker?.settle(checkpoint, isStored: isStored) }
            guard let share = self.share else { return self.states.settle(checkpoint, then: end) }
            share.settle(checkpoint, isStored: isStored, then: end)
        case .call(let number, .write(let order)):
            guard let share = self.share else { throw StreamWorkerCommandError.otherStream }
            share.write(order) { self.send(.answer(number, $0)) }
        case .call(let number, .deliver(let order)):
            guard let output = self.prepared.output else { throw StreamWorkerCommandError.otherStream }
            output.deliver(order) { self.send(.answer(number, $0)) }
        case .call(let number, .cut(let order)):
            guard let share, let output = self.prepared.output else { throw StreamWorkerCommandError.otherStream }
            share.cut(order, of: output) { self.send(.answer(number, $0)) }
        case .placed(let checkpoint): self.share?.files.locator?.placement = checkpoint
        case .unalign(let checkpoint): self.worker?.unalign(checkpoint)
        case .alignSources(let minimumTimes):
            self.worker?.board.note(minimumTimes, besides: self.state.withLock { $0.subtasks })
        case .encode(let request): self.states.encode(request)
        case .stateTaken(let byteCount): self.states.take(byteCount: byteCount)
        case .reply(let number, let reply): self.requests.take(reply, to: number)
        case .sample(let request): self.send(.sample(self.counters.taps.poll(request), watcher: request.watcher))
        case .wake(let writer): self.relay.wake(writer)
        case .cancel:
            self.prepared.output?.noteStop(isCancelled: true)
            self.worker?.cancelAll()
        }
    }

    private var worker: StreamWorker? { self.state.withLock { $0.worker } }

    private var share: MemberShare? { self.state.withLock { $0.share } }

    /// Opens the worker on another thread, because joining a sink may wait for an external system.
    private func startOpening(_ opening: StreamOpening) throws {
        let isFirst = self.state.withLock { !Swift.exchange(&$0.isOpening, with: true) }
        guard isFirst, opening.share.parallelism == self.prepared.stream.parallelism else {
            throw StreamWorkerCommandError.otherStream
        }
        guard opening.sharing != nil else { return try self.open(opening) }
        try DetachedThread.start(name: "weir-open") {
            do { try self.open(opening) } catch { self.refuse("\(error)") }
        }
    }

    private func makeFiles(_ opening: StreamOpening) throws -> WorkerFiles? {
        guard let plan = opening.sharing, let directory = plan.directory else { return nil }
        let locator = try plan.job.map { job in
            guard let disks else { throw StreamWorkerCommandError.otherStream }
            let locator = ShareLocator(disks, job: job, stream: self.prepared.stream.name)
            locator.placement = plan.placement
            return locator
        }
        return WorkerFiles(index: opening.share.place, directory: directory, locator: locator)
    }

    private func restoringStore(in directory: String, _ files: WorkerFiles?) -> any BlobStore {
        let relayed = DiskCheckpointStore(disk: ManagerDisk(requests: self.requests), directory: directory)
        guard let files else { return relayed }
        return files.locator?.restoring(relayed) ?? DiskCheckpointStore(disk: LocalDisk(), directory: directory)
    }

    /// Creates this process's subtasks without starting them.
    ///
    /// Other processes may connect from then on.
    private func open(_ opening: StreamOpening) throws {
        let files = try self.makeFiles(opening)
        var start = StreamStart()
        start.watermark = opening.watermark
        start.stageWatermarks = opening.stageWatermarks
        start.lastNumber = opening.lastNumber
        start.state = try opening.state.map { state in
            RestoredState(
                manifest: try CheckpointManifest(parsing: state.manifest),
                store: self.restoringStore(in: state.directory, files),
                lost: Set(state.lost),
                isContinued: state.isContinued
            )
        }
        let holdsOutput = opening.sharing?.sinks.contains { $0.outbox != nil } == true
        let share = try files.map { try MemberShare($0, restored: start.state?.store, holdsOutput: holdsOutput) }
        self.prepared.stream.warnings?.layouts.restore(start.state?.sinkLayouts(for: self.prepared.stream) ?? [:])
        let worker = StreamWorker(
            stream: self.prepared.stream,
            endpoints: try self.endpoints(opening, files),
            begin: start,
            counters: self.counters,
            report: self,
            share: opening.share
        )
        let exchange = worker.makeExchange(self.token) { self.send(.lost($0)) }
        self.state.withLock { state in
            (state.worker, state.share) = (worker, share)
            state.exchange = exchange
            state.subtasks = opening.share.subtasks
        }
        self.send(.opened)
    }

    /// Returns the subtasks' sources, and their sinks, which are proxies unless the worker can write them itself.
    private func endpoints(_ opening: StreamOpening, _ files: WorkerFiles?) throws -> StreamEndpoints {
        func make(_ description: StreamOpening.Sink) -> any StreamSink {
            let context = WorkerOutputContext(
                files: files,
                lastNumber: opening.lastNumber,
                manager: { [requests] message throws(ConnectorError) in
                    _ = try requests.ask(.serve(description.sink, message))
                },
                warn: { [note] in note(HealthWarning(.other, .note, $0)) },
                warnOfLoss: { [note] in note(HealthWarning(.lostOutput, .warning, $0)) }
            )
            let plan = opening.sharing?.sinks.first { $0.sink == description.sink }
            return plan.flatMap { self.prepared.output?.join($0, context) }
                ?? RelayedStreamSink(description, self.relay)
        }
        func find(_ sink: WrittenOutput.Sink) -> (any StreamSink)? { opening.sinks.first { $0.sink == sink }.map(make) }
        guard let output = find(.output), let alerts = find(.alerts) else { throw StreamWorkerCommandError.otherStream }
        let sides = opening.sinks.compactMap { description -> StreamEndpoints.Side? in
            guard case .side(let name) = description.sink else { return nil }
            return StreamEndpoints.Side(name: name, sink: make(description))
        }
        return StreamEndpoints(
            sources: self.prepared.sources,
            sink: output,
            alerts: alerts,
            late: find(.late),
            deadLetters: find(.deadLetters),
            sides: sides,
            spill: self.prepared.spill,
            cold: self.prepared.cold
        )
    }

    private func begin(_ addresses: [WorkerAddress]) {
        let (worker, exchange, subtasks) = self.state.withLock { ($0.worker, $0.exchange, $0.subtasks) }
        exchange?.connect(self.transport, to: addresses)
        do {
            try worker?.start(self.prepared.tables)
        } catch {
            // Report the failure here, because no subtask thread exists to report it.
            let failure = JobFailure(.permanent, message: "a worker cannot start: \(error)")
            for subtask in self.prepared.stream.subtasks(subtasks) { self.send(.failed(subtask, failure)) }
        }
    }

    /// Sends the metrics to the manager if they have changed.
    func sendMetrics() {
        self.counters.taps.expire()
        self.state.withLock { state in
            guard let worker = state.worker else { return }
            for (sink, span) in self.prepared.output?.takeSpans() ?? [] { self.send(.output(sink, span)) }
            if let changes = self.counters.ledger.takeChanges() {
                self.send(.state(RecordLedger.requestNumber, changes, isLast: true))
            }
            let report = self.counters.report(of: state.subtasks, leastTimes: worker.board.all)
            guard report != state.reported else { return }
            state.reported = report
            // Send under the lock, so that older metrics never follow newer ones.
            self.send(.metrics(report))
        }
    }

    /// Aborts everything that is still running.
    func finish() {
        let (worker, exchange) = self.state.withLock { state in
            defer { (state.worker, state.exchange) = (nil, nil) }
            return (state.worker, state.exchange)
        }
        self.requests.end()
        worker?.cancelAll()
        worker?.join()
        self.states.close()
        self.share?.close()
        self.prepared.output?.close()
        exchange?.close()
    }
}

extension StreamMember: StreamReport {
    func snapshot(_ snapshot: SubtaskSnapshot, of subtask: StreamSubtaskID, checkpoint: Int64) {
        var sent = SentSnapshot(snapshot, of: subtask, checkpoint: checkpoint)
        if let share = self.share {
            share.keep(
                snapshot.states(of: subtask, checkpoint: checkpoint, in: self.prepared.stream),
                checkpoint: checkpoint
            )
            sent.inFlight?.chunks = []
        } else if case .state(let state) = snapshot.content {
            self.states.keep(state, of: subtask, checkpoint: checkpoint)
        }
        // The manager must have the subtask's counts before it writes the checkpoint.
        self.sendMetrics()
        self.send(.snapshot(sent))
    }

    func finished(_ subtask: StreamSubtaskID, _ remainder: SubtaskRemainder) {
        // The manager must have a subtask's final metrics before it learns that the subtask has finished.
        self.sendMetrics()
        self.send(.finished(subtask, SentRemainder(remainder)))
    }

    func failed(_ subtask: StreamSubtaskID, _ error: EngineError) {
        let failure = self.prepared.failure(error)
        self.send(.failed(subtask, failure))
    }

    func cancelled(_ subtask: StreamSubtaskID) { self.send(.cancelled(subtask)) }
}

/// An error for a command that a worker cannot execute because it is meant for another stream or another version of
/// Weir.
enum StreamWorkerCommandError: Error, CustomStringConvertible {
    case otherStream
    case unknownSubtask

    var description: String {
        switch self {
        case .otherStream:
            "the manager's stream does not match this worker's; run the same version of weir on all nodes"
        case .unknownSubtask: "received a message for a subtask that runs on another worker"
        }
    }
}
