internal import ConnectorKit
internal import CoreTypes
package import Engine
internal import Environment
package import JobsCore
internal import Locks
internal import NIOCore
internal import Platform
internal import SecureChannels
internal import SimulationSwitch

/// The execution of a stream whose subtasks are distributed over this process and others.
///
/// It forwards commands from the stream's thread to the subtasks. This process commits the checkpoints and the output,
/// which the others write themselves if the settings allow it, and otherwise send to it. If one process is lost, all of them stop, and the caller restarts the
/// stream from its latest checkpoint.
package final class DistributedStream: StreamExecution {
    private enum Readiness {
        case awaited, ready, opened, begun
    }

    private struct Member {
        var readiness = Readiness.awaited

        /// The subtasks that are running in the process.
        var live: Set<StreamSubtaskID> = []
        var reported: CounterReport?

        /// Whether the process has been lost.
        var isLost = false

        /// Whether the process has announced that its next failure is an outage.
        var hasOutage = false
        let server: MemberServer
    }

    private struct State {
        var members: [Int: Member] = [:]
        var listener: WorkerListener?
        var exchange: StreamExchange?

        /// The reason why the stream cannot start.
        var problem: String?
        var queues: [UInt64: (place: Int, queue: ChunkQueue)] = [:]
        var lastQueue: UInt64 = 0
        var isClosed = false
    }

    private let stream: CompiledStream
    private let endpoints: StreamEndpoints
    private let begin: StreamStart
    private let counters: StreamCounters
    private let report: any StreamReport
    private let settings: Settings
    private let events: Events
    private let share: StreamShare
    private let local: StreamWorker
    private let transport: Transport
    private let state = Mutex(State())
    private let wakeup = Wakeup()

    /// The timeout for the other processes to connect.
    ///
    /// Once they are connected, the listener monitors them.
    private static let connectionLimit = Duration.seconds(60)
    private static let pollMilliseconds: Int64 = 1_000

    /// How long to wait for a process's exit status after its connection is lost.
    private static let lossMilliseconds: Int64 = 300

    /// Creates the execution.
    ///
    /// `report` receives the reports of the subtasks in all processes.
    package init(
        stream: CompiledStream,
        endpoints: StreamEndpoints,
        begin: StreamStart,
        counters: StreamCounters,
        report: any StreamReport,
        settings: Settings,
        events: Events
    ) {
        self.stream = stream
        self.endpoints = endpoints
        self.begin = begin
        self.counters = counters
        self.report = report
        self.settings = settings
        self.events = events
        self.share = StreamShare(parallelism: stream.parallelism, processCount: settings.processCount, place: 0)
        self.local = StreamWorker(
            stream: stream,
            endpoints: endpoints,
            begin: begin,
            counters: counters,
            report: report,
            share: self.share
        )
        self.transport = Transport(settings.security)
    }

    // MARK: Start

    package func start(_ tables: [LookupTable]) throws {
        do {
            try self.openAll()
            try self.local.start(tables)
        } catch {
            self.close()
            throw error
        }
    }

    /// Starts the other processes, and returns when all channels between them are set up.
    private func openAll() throws {
        let entropy = SystemEntropy()
        let token = JobToken(high: entropy.next(), low: entropy.next())
        let listener = WorkerListener(
            token: token,
            description: self.settings.description,
            security: self.settings.security,
            events: WorkerListener.Events(
                receive: { self.receive($0, from: $1) },
                lose: { worker, reason in
                    self.transport.after(milliseconds: Self.lossMilliseconds) {
                        self.lose(worker.place, "lost its connection: \(reason)")
                    }
                },
                note: self.events.note
            )
        )
        let exchange = self.local.makeExchange(token) { self.lose($0) }
        self.state.withLock { state in
            state.listener = listener
            state.exchange = exchange
        }
        let port = try listener.listen(on: self.settings.host)
        let others = 1..<self.settings.processCount
        for place in others {
            let server = try MemberServer(endpoints: self.endpoints, directory: self.begin.state?.directory) {
                self.send($0, to: place)
            }
            self.state.withLock { $0.members[place] = Member(server: server) }
        }
        for place in others {
            try self.events.launch(self.worker(place), port, token) { self.lose(place, $0) }
        }
        try self.awaitAll(.ready)
        let own = try self.listen(token, exchange)
        for place in others { self.send(.open(self.opening(for: place)), to: place) }
        try self.awaitAll(.opened)
        let addresses = [own] + others.compactMap { listener.address(of: self.worker($0)) }
        for place in others {
            let isLost = self.state.withLock { state in
                // No event would ever end the subtasks of a worker whose loss has already been handled.
                guard state.members[place]?.isLost == false || RestoredFault.workerLostDuringStart.isActive else {
                    return true
                }
                state.members[place]?.live = self.subtasks(at: place)
                state.members[place]?.readiness = .begun
                return false
            }
            if isLost { throw StartError(description: "worker \(place) was lost while the stream was starting") }
            self.send(.begin(addresses), to: place)
        }
        exchange.connect(self.transport, to: addresses)
        self.settings.sharing?.calls.connect(MemberCalls.Link(send: { self.send($0, to: $1) }, lose: self.events.lose))
    }

    private func worker(_ place: Int) -> WorkerID { WorkerID(place: place, incarnation: self.settings.incarnation) }

    /// Accepts connections from the subtasks of other processes.
    private func listen(_ token: JobToken, _ exchange: StreamExchange) throws(EnvironmentError) -> WorkerAddress {
        let limit = self.stream.batchBytesLimit
        let context = ExchangeReceiver.Context(
            token: token,
            batchBytesLimit: { limit },
            join: { frame, connection throws(ExchangeError) in try exchange.join(frame, connection) },
            note: self.events.note
        )
        let port = try self.transport.listen(on: self.settings.host) { ExchangeReceiver(context) }
        return WorkerAddress(place: 0, host: self.settings.host, port: port)
    }

    private func opening(for place: Int) -> StreamOpening {
        var opening = StreamOpening(share: StreamShare(counts: self.share.counts, place: place))
        opening.state = self.begin.state?.sent
        opening.watermark = self.begin.watermark
        opening.stageWatermarks = self.begin.stageWatermarks
        opening.lastNumber = self.begin.lastNumber
        opening.sinks = self.endpoints.sinks.map { StreamOpening.Sink($0.name, form: $0.sink.recordForm) }
        opening.sharing = self.settings.sharing?.plan
        return opening
    }

    private func subtasks(at place: Int) -> Set<StreamSubtaskID> {
        Set(self.stream.subtasks(self.share.subtasks(at: place)))
    }

    private func awaitAll(_ readiness: Readiness) throws(StartError) {
        let clock = SystemMonotonicClock()
        let deadline = clock.now + Self.connectionLimit
        while true {
            let (isReached, problem) = self.state.withLock { state in
                (state.members.values.allSatisfy { $0.readiness == readiness }, state.problem)
            }
            if let problem { throw StartError(description: problem) }
            if isReached { return }
            if clock.now >= deadline, let place = self.findUnconnected() {
                self.lose(place, "did not connect within \(Self.connectionLimit)")
            }
            self.wakeup.wait(milliseconds: Self.pollMilliseconds)
        }
    }

    private func findUnconnected() -> Int? {
        let listener = self.state.withLock { $0.listener }
        return (1..<self.settings.processCount).first { listener?.address(of: self.worker($0)) == nil }
    }

    /// An error that prevents the other processes from starting.
    private struct StartError: Error, CustomStringConvertible {
        let description: String
    }

    // MARK: Commands from the stream's thread

    private func send(_ order: StreamWorkerCommand, to place: Int) {
        self.state.withLock { $0.listener }?.send(.stream(order), to: self.worker(place))
    }

    private func sendAll(_ order: StreamWorkerCommand) {
        for place in 1..<self.settings.processCount { self.send(order, to: place) }
    }

    package func post(_ message: StreamMessageToSource, to source: Int) {
        let place = self.share.place(of: source)
        if place == 0 { return self.local.post(message, to: source) }
        self.send(.post(message, to: source), to: place)
        if case .tick = message, source == self.share.subtasks(at: place).lowerBound {
            self.send(.alignSources(self.local.board.all), to: place)
        }
    }

    package func settle(_ checkpoint: Int64, isStored: Bool) {
        self.local.settle(checkpoint, isStored: isStored)
        self.sendAll(.settle(checkpoint, isStored: isStored))
    }

    package func unalign(_ checkpoint: Int64) {
        self.local.unalign(checkpoint)
        self.sendAll(.unalign(checkpoint))
    }

    package func requestSample(_ request: SampleRequest) {
        let places: [Int] = self.state.withLock { $0.members.filter { $0.value.readiness == .begun }.map(\.key) }
        for place in places { self.send(.sample(request), to: place) }
    }

    package var unreadTime: Int64 { self.local.unreadTime }

    package func cancelAll() {
        self.local.cancelAll()
        self.sendAll(.cancel)
    }

    package func join() { self.local.join() }

    /// Closes the connections to the other processes, which makes them exit.
    package func close() {
        guard !self.state.withLock({ exchange(&$0.isClosed, with: true) }) else { return }
        self.settings.sharing?.calls.close()
        let (members, queues, listener, channels) = self.state.withLock { state in
            defer { (state.members, state.queues, state.listener, state.exchange) = ([:], [:], nil, nil) }
            return (state.members.values.map { $0 }, state.queues.values.map(\.queue), state.listener, state.exchange)
        }
        for queue in queues { queue.end(problem: Self.lossOfState) }
        for member in members { member.server.close() }
        channels?.close()
        listener?.close()
        self.transport.close()
    }

    // MARK: Messages from other processes, on the transport's thread

    private func receive(_ message: WorkerMessage, from worker: WorkerID) {
        switch message {
        case .ready: self.note(.ready, of: worker.place)
        case .refused(let reason):
            self.events.fail(JobFailure(.permanent, message: "worker \(worker.place) cannot run the stream: \(reason)"))
            self.lose(worker.place, "cannot run the stream: \(reason)")
        case .note(let text): self.events.note("worker \(worker.place): \(text)")
        case .notice(.retrying(let reason)): RetryBoard.process.report(reason)
        case .notice(.warning(let warning)): self.events.warn(warning)
        case .notice(.profile(let loads)): self.stream.warnings.profile.accept(loads, of: worker.place)
        case .notice(.outage): self.state.withLock { $0.members[worker.place]?.hasOutage = true }
        case .stream(let event): self.receive(event, from: worker.place)
        case .join, .opened, .report, .stored, .lost, .reading, .output, .piece, .metrics:
            self.lose(worker.place, "sent an unexpected message")
        }
    }

    private func note(_ readiness: Readiness, of place: Int) {
        self.state.withLock { $0.members[place]?.readiness = readiness }
        self.wakeup.signal()
    }

    private func receive(_ event: StreamWorkerEvent, from place: Int) {
        switch event {
        case .opened: self.note(.opened, of: place)
        case .snapshot(let sent):
            let snapshot = sent.snapshot { piece in
                RemoteState { self.ask(place, for: sent.subtask, checkpoint: sent.checkpoint, piece: piece) }
            }
            self.report.snapshot(snapshot, of: sent.subtask, checkpoint: sent.checkpoint)
        case .finished(let subtask, let sent):
            if self.end(subtask, at: place) { self.report.finished(subtask, sent.remainder) }
        case .failed(let subtask, var failure):
            failure.isOutage = failure.isOutage || self.state.withLock { $0.members[place]?.hasOutage == true }
            self.events.fail(failure)
            if self.end(subtask, at: place) { self.report.cancelled(subtask) }
        case .cancelled(let subtask):
            if self.end(subtask, at: place) { self.report.cancelled(subtask) }
        case .metrics(let metrics): self.take(metrics, of: place)
        case .state(RecordLedger.requestNumber, let changes, _):
            do { try self.counters.ledger.merge(changes) } catch { self.lose(place, "sent invalid counts: \(error)") }
        case .state(let number, let part, let isLast):
            self.state.withLock { $0.queues[number]?.queue }?.add(part, isLast: isLast)
        case .stateEnd(let number, let problem):
            self.state.withLock { $0.queues.removeValue(forKey: number)?.queue }?.end(problem: problem)
        case .ask(let number, let request):
            self.state.withLock { $0.members[place]?.server }?.add(number, request)
        case .lost(let reason): self.lose(reason)
        case .answer(let number, let answer): self.settings.sharing?.calls.take(answer, to: number)
        case .sample(let sample, let watcher): self.counters.taps.add(sample, for: watcher)
        case .output(let sink, let span): self.settings.sharing?.noteOutput(sink, span)
        }
    }

    /// Marks a subtask as ended, and returns whether it was still running.
    private func end(_ subtask: StreamSubtaskID, at place: Int) -> Bool {
        self.state.withLock { $0.members[place]?.live.remove(subtask) != nil }
    }

    private func take(_ metrics: CounterReport, of place: Int) {
        let member = self.state.withLock { state in
            defer { state.members[place]?.reported = metrics }
            return state.members[place]
        }
        // After the stream has closed, the previous report is unknown, so the totals would be added again.
        guard let member else { return }
        self.counters.merge(metrics, after: member.reported)
        self.local.board.note(metrics.leastTimes, of: self.share.subtasks(at: place))
    }

    /// Asks a worker for one piece of the state that the given subtask has snapshotted for a checkpoint.
    private func ask(_ place: Int, for subtask: StreamSubtaskID, checkpoint: Int64, piece: Int) -> ChunkQueue {
        let queue = ChunkQueue { self.send(.stateTaken($0), to: place) }
        let number: UInt64? = self.state.withLock { state in
            guard let member = state.members[place], !member.isLost else { return nil }
            state.lastQueue += 1
            state.queues[state.lastQueue] = (place, queue)
            return state.lastQueue
        }
        guard let number else {
            queue.end(problem: Self.lossOfState)
            return queue
        }
        self.send(
            .encode(StateRequest(number: number, checkpoint: checkpoint, subtask: subtask, piece: piece)),
            to: place
        )
        return queue
    }

    private static let lossOfState = "the worker that had this state was lost"

    /// Handles a lost connection between the processes.
    private func lose(_ reason: String) {
        // A closed connection is expected once the stream has ended.
        guard self.state.withLock({ $0.exchange != nil }) else { return }
        // Wait briefly, because the exit status of a crashed process is a more informative reason.
        self.transport.after(milliseconds: Self.lossMilliseconds) {
            if self.state.withLock({ $0.exchange != nil }) { self.events.lose(reason) }
        }
    }

    /// Handles a lost or unusable worker.
    ///
    /// The stream cannot continue if the worker still had work to do.
    private func lose(_ place: Int, _ reason: String) {
        let message = "worker \(place) \(reason)"
        let (isNeeded, lost, queues) = self.state.withLock { state in
            let member = state.members[place]
            let isNeeded = member.map { $0.readiness != .begun || !$0.live.isEmpty } ?? false
            let queues = state.queues.filter { $0.value.place == place }
            for number in queues.keys { state.queues[number] = nil }
            let lost = state.members[place]?.live ?? []
            state.members[place]?.live = []
            state.members[place]?.isLost = true
            return (isNeeded, lost, queues.values.map(\.queue))
        }
        if isNeeded { self.events.lose(message) }
        self.settings.sharing?.calls.lose(place, because: message)
        // Wake the waiting threads last, because they abort and their errors would be mistaken for the cause of the
        // stream's failure.
        self.state.withLock { state in
            if state.problem == nil { state.problem = message }
        }
        self.wakeup.signal()
        for queue in queues { queue.end(problem: Self.lossOfState) }
        for subtask in lost { self.report.cancelled(subtask) }
    }
}
