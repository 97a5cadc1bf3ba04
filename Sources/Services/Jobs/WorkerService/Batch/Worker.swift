package import ConnectorKit
internal import JobsCore
package import CoreTypes
package import Engine
package import Environment
internal import JobPlan
internal import ObjectStorage
internal import Platform
internal import Synchronization

/// A worker that runs the subtasks of one region on a set of threads, in round-robin order within each thread.
///
/// ## Order of calls
/// Call `start` once, then `join` once. `post` and `cancelAll` may be called from any thread in between.
package final class Worker: Sendable {
    private let work: BatchWork

    /// The source that a map reads, or nil if the job is a graph.
    private let source: (any Source)?
    private let group: StageGroup
    private let counters: @Sendable (SubtaskAttempt) -> WorkerCounters
    private let report: any WorkerReport
    private let threads: SubtaskThreads
    private let share: WorkerShare

    /// The attempts assigned to each thread, with readers last.
    private let members: [[SubtaskAttempt]]
    private let mailboxes: [SubtaskID: Mailbox<SubtaskMessage>]
    private let isServingStopped = Atomic<Bool>(false)
    private let clock = SystemMonotonicClock()

    /// The inboxes of this worker's downstream subtasks, by subtask index.
    let inboxes: [Int: Inbox]

    static let threadName = "weir-work"

    /// Creates a worker for the subtasks assigned to this process, without starting them.
    init(
        work: BatchWork,
        share: WorkerShare,
        threads: SubtaskThreads,
        counters: @escaping @Sendable (SubtaskAttempt) -> WorkerCounters,
        report: any WorkerReport
    ) {
        self.work = work
        self.source = work.mapReduce.map { job, endpoints in
            job.tableParts.map { DividedTables(endpoints.source, $0) } ?? job.recordSource(endpoints.source)
        }
        self.group = StageGroup(subtasks: share.attempts.map(\.subtask.index).sorted())
        self.share = share
        self.counters = counters
        self.report = report
        self.threads = threads
        // Schedule consumers first, because they drain the queues that would otherwise block the readers.
        let stages = Dictionary(grouping: share.attempts, by: \.subtask.stage).sorted { $0.key > $1.key }
        var members: [[SubtaskAttempt]] = threads.wakeups.map { _ in [] }
        var mailboxes: [SubtaskID: Mailbox<SubtaskMessage>] = [:]
        var inboxes: [Int: Inbox] = [:]
        let waiting = Self.waitingBatches(work, share)
        for (stage, attempts) in stages {
            for (position, attempt) in attempts.enumerated() {
                let thread = position % members.count
                members[thread].append(attempt)
                mailboxes[attempt.subtask] = Mailbox(wakeup: threads.wakeups[thread])
                guard stage.rawValue == share.consumingStage else { continue }
                inboxes[attempt.subtask.index] = Inbox(
                    producerCount: share.producerCount(threadCount: members.count) + share.remoteProducerCount,
                    countLimit: waiting,
                    bytesLimit: 2 * waiting * CompiledJob.batchBytes,
                    consumer: threads.wakeups[thread]
                )
            }
        }
        self.members = members
        self.mailboxes = mailboxes
        self.inboxes = inboxes
    }

    /// Returns the share of the exchange's memory budget that each consuming subtask may use.
    private static func exchangeBytes(_ work: BatchWork, _ share: WorkerShare) -> Int64 {
        work.exchangeBytes / Int64(share.consumingStage.map { work.stages[$0].parallelism } ?? 1)
    }

    /// Returns the number of batches that may be queued for each consuming subtask.
    private static func waitingBatches(_ work: BatchWork, _ share: WorkerShare) -> Int {
        let bytes = self.exchangeBytes(work, share)
        return Int(min(max(bytes / Int64(2 * CompiledJob.batchBytes), 2), 64))
    }

    /// Returns the number of bytes that may be in flight from each remote process to each local subtask, based on the
    /// exchange's memory budget.
    func windowBytes(producerCount: Int) -> Int {
        let bytes = Self.exchangeBytes(self.work, self.share) / Int64(max(2 * producerCount, 1))
        return Int(min(max(bytes, Int64(2 * CompiledJob.batchBytes)), Int64(32 * CompiledJob.batchBytes)))
    }

    package func post(_ message: SubtaskMessage, to subtask: SubtaskID) {
        self.mailboxes[subtask]?.post(message)
    }

    /// Makes every subtask abort at its next step.
    package func cancelAll() { self.threads.cancelAll() }

    /// Makes one subtask abort at its next step.
    func cancel(_ subtask: SubtaskID) { self.mailboxes[subtask]?.cancel() }

    /// Stops sending stored shuffle output.
    ///
    /// Subtasks that still need input receive it from other output servers.
    func stopServing() {
        self.isServingStopped.store(true, ordering: .releasing)
        for wakeup in self.threads.wakeups { wakeup.signal() }
    }

    /// Whether ``start()`` was called.
    var hasStarted: Bool { self.threads.hasStarted }

    /// Whether every subtask has ended.
    var isOver: Bool { self.threads.isOver }

    /// Starts the threads, which exit when all subtasks have ended.
    package func start() throws(EnvironmentError) { try self.threads.start { self.runThread($0) } }

    /// Waits until every subtask has ended.
    package func join() { self.threads.join() }

    /// A subtask with its attempt and mailbox.
    ///
    /// Both are nil for an ``OutputServer``.
    private struct Member {
        let subtask: any Subtask
        var attempt: SubtaskAttempt?
        var mailbox: Mailbox<SubtaskMessage>?

        /// The counters for the subtask's busy time, if it is measured.
        var counters: WorkerCounters?
        var readAhead: ReadAhead?
    }

    func hasSubtasks(on thread: Int) -> Bool { !self.members[thread].isEmpty }

    /// Runs the subtasks of a thread until all have ended.
    func runThread(_ thread: Int) {
        self.threads.run(
            self.makeSubtasks(of: thread),
            thread: thread,
            step: { member in
                let (mailbox, isCancelled) = (member.mailbox, self.threads.isCancelledNow)
                return ConnectorCaller(isCancelled: { isCancelled() || mailbox?.isCancelled == true }).run {
                    self.stepOrCancel(member)
                }
            },
            cancel: { self.cancel($0) }
        )
    }

    /// Returns the subtasks so that the caller can run them step by step instead of starting the threads.
    ///
    /// The worker must have one thread.
    func makeSteps() -> SteppedSubtasks {
        let steps = self.makeSubtasks(of: 0).map { member in { self.stepOrCancel(member) } }
        return SteppedSubtasks(steps, insteadOf: self.threads)
    }

    private func stepOrCancel(_ member: Member) -> SubtaskStep {
        guard member.mailbox?.isCancelled == true else {
            return member.readAhead?.run { self.step(member) } ?? self.step(member)
        }
        self.cancel(member)
        return .ended
    }

    private func step(_ member: Member) -> SubtaskStep {
        guard let counters = member.counters, let attempt = member.attempt else { return member.subtask.step() }
        let start = self.clock.nanoseconds
        counters.beginStep(at: start, isReader: self.work.stages[attempt.subtask.stage.rawValue].readsSplits)
        let outcome = member.subtask.step()
        counters.endStep(busyFor: outcome == .waiting ? 0 : self.clock.nanoseconds - start)
        return outcome
    }

    private func cancel(_ member: Member) {
        member.subtask.cancel()
        if let attempt = member.attempt { self.report.report(.subtaskCancelled(attempt)) }
    }

    private func makeSubtasks(of thread: Int) -> [Member] {
        var members: [Member] = []
        for attempt in self.members[thread] {
            do {
                let subtask = try self.makeSubtask(attempt, thread: thread)
                members.append(
                    Member(
                        subtask: subtask,
                        attempt: attempt,
                        mailbox: self.mailboxes[attempt.subtask],
                        counters: self.share.isTimed ? self.counters(attempt) : nil,
                        readAhead: self.makeReadAhead(for: attempt)
                    )
                )
            } catch {
                self.report.report(.subtaskFailed(attempt, error))
            }
        }
        if let server = self.makeServer(thread: thread) { members.append(Member(subtask: server)) }
        return members
    }

    private func makeReadAhead(for attempt: SubtaskAttempt) -> ReadAhead? {
        let stage = self.work.stages[attempt.subtask.stage.rawValue]
        return stage.readsSplits ? ReadAhead(memoryBytes: self.work.memoryBytes, readerCount: stage.parallelism) : nil
    }

    /// The size of one read.
    ///
    /// It is large enough to keep the kernels busy and small enough for the L2 cache.
    private static let blockBytes = 256 << 10

    private func makeSubtask(_ attempt: SubtaskAttempt, thread: Int) throws(JobFailure) -> any Subtask {
        guard let mailbox = self.mailboxes[attempt.subtask] else {
            preconditionFailure("every subtask of a share has a mailbox")
        }
        let wiring = SubtaskWiring(
            mailbox: mailbox,
            wakeup: self.threads.wakeups[thread],
            report: self.report,
            counters: self.counters(attempt),
            isCancelled: { [isCancelled = self.threads.isCancelledNow] in isCancelled() || mailbox.isCancelled }
        )
        switch self.work.kind {
        case .graph(let job): return try self.makeSubtask(attempt, of: job, wiring)
        case .mapReduce(let job, let endpoints):
            do {
                return try self.makeSubtask(attempt, of: job, endpoints, wiring)
            } catch {
                throw self.report.failure(error)
            }
        }
    }

    private func makeSubtask(
        _ attempt: SubtaskAttempt,
        of job: any GraphJob,
        _ wiring: SubtaskWiring
    ) throws(JobFailure) -> any Subtask {
        let stage = attempt.subtask.stage.rawValue
        let store = self.work.lastConsumers[stage] == nil ? nil : self.share.store
        let output = store.map { store in
            ChannelWriter(store, batchBytesLimit: self.share.batchBytesLimit, isCancelled: wiring.isCancelled)
        }
        let context = StageContext(
            isCancelled: wiring.isCancelled,
            sink: self.work.stages[stage].sink.map { self.work.sinks[$0] },
            storesEdges: self.share.store != nil,
            output: output,
            group: self.group,
            counters: wiring.counters,
            directive: stage == self.share.consumingStage ? self.share.directive : []
        )
        return GraphSubtask(
            attempt,
            task: try job.makeTask(attempt, context: context),
            of: self.work,
            edges: (self.inboxes[attempt.subtask.index], output),
            wiring: wiring
        )
    }

    private func makeSubtask(
        _ attempt: SubtaskAttempt,
        of job: CompiledJob,
        _ endpoints: WorkerEndpoints,
        _ wiring: SubtaskWiring
    ) throws(EngineError) -> any Subtask {
        let index = attempt.subtask.index
        let tables: [LookupTable]
        do {
            tables = try ConnectorCaller(isCancelled: wiring.isCancelled).run { () throws(ConnectorError) in
                try endpoints.tables?.read() ?? []
            }
        } catch {
            throw .connector(error)
        }
        guard let inbox = self.inboxes[index], attempt.subtask.stage.rawValue > 0 else {
            return MapSubtask(
                attempt: attempt,
                stage: try job.makeMapStage(
                    subtask: index,
                    attempt: attempt.attempt.rawValue,
                    sink: endpoints.sink,
                    deadLetters: endpoints.deadLetters,
                    tables: tables
                ),
                input: (self.source ?? endpoints.source, job.framing, SourceBlock(capacity: Self.blockBytes)),
                targets: self.share.store == nil ? self.targets.map(\.target) : [],
                store: self.share.store,
                wiring: wiring
            )
        }
        return ReduceSubtask(
            attempt: attempt,
            stage: job.makeReduceStage(
                subtask: index,
                attempt: attempt.attempt.rawValue,
                sink: endpoints.sink,
                deadLetters: endpoints.deadLetters,
                store: endpoints.spill,
                tables: tables
            ),
            inbox: inbox,
            wiring: wiring
        )
    }
}

extension Worker {
    /// The destinations of batches, sorted by the index of the receiving subtask.
    private var targets: [(channel: Int, target: any BatchTarget)] {
        let own = self.inboxes.map { (channel: $0.key, target: $0.value as any BatchTarget) }
        return (own + self.share.routes).sorted { $0.channel < $1.channel }
    }

    /// Returns an output server for one thread's share of the stored shuffle output, or nil if that share is empty.
    private func makeServer(thread: Int) -> OutputServer? {
        let outputs = self.share.served.enumerated().filter { $0.offset % self.members.count == thread }.map(\.element)
        guard !outputs.isEmpty, let store = self.share.store, let stage = self.share.consumingStage else { return nil }
        let wiring = SubtaskWiring(
            mailbox: Mailbox(wakeup: self.threads.wakeups[thread]),
            wakeup: self.threads.wakeups[thread],
            report: self.report,
            counters: WorkerCounters(),
            isCancelled: { self.isServingStopped.load(ordering: .acquiring) }
        )
        let targets = self.targets
        let turn = targets.isEmpty ? 0 : (self.share.place + thread) % targets.count
        let channels = self.work.channels(ofStage: stage, directive: self.share.directive)
        return OutputServer(outputs.map(\.id), of: store, to: targets, turn: turn, wiring: wiring) { output, index in
            channels(index, outputs[output].stage)
        }
    }
}

/// The subtasks of a job that one process runs, and the routes to the other subtasks.
struct WorkerShare {
    let attempts: [SubtaskAttempt]

    /// The routes to the remote subtasks that receive records, by subtask index.
    var routes: [(channel: Int, target: any BatchTarget)] = []

    /// The number of other processes that send records to this one.
    var remoteProducerCount = 0

    /// The stage whose subtasks receive batches, or nil if the region has no exchange.
    var consumingStage: Int?

    /// The manager's decisions for that stage.
    var directive: [UInt8] = []

    /// The size of the largest batch that other workers accept.
    var batchBytesLimit = Int.max

    /// The store for the subtasks' output, or nil if the job runs in one process or has nothing to store.
    var store: OutputStore?

    /// The stored outputs to send to the consuming subtasks, with the stages that produced them.
    var served: [(id: ShuffleOutput.ID, stage: Int)] = []

    /// Whether subtasks measure their busy time.
    var isTimed = false

    /// The index of the worker within its job.
    var place = 0

    /// Returns the number of local producers, which are either the readers of a pipelined map or one output server per
    /// thread.
    func producerCount(threadCount: Int) -> Int {
        let readerCount = self.attempts.count { $0.subtask.stage.rawValue == 0 }
        return readerCount + min(self.served.count, threadCount)
    }

    init(_ attempts: [SubtaskAttempt]) {
        self.attempts = attempts
    }

    /// Creates the assignment for one worker of a multi-process job.
    ///
    /// `store` receives the subtasks' output if the shuffle is stored.
    init(_ attempts: [SubtaskAttempt], _ plan: ExchangePlan, storing store: OutputStore?) {
        self.init(attempts)
        self.place = plan.place
        self.isTimed = true
        self.store = store
        self.consumingStage = plan.consumers.isEmpty ? nil : plan.stage
        self.served = zip(plan.outputs, plan.outputStages).map { ($0, $1) }
        self.remoteProducerCount = plan.remoteProducers.count
    }
}

/// The source, sinks and spill store of a job.
package struct WorkerEndpoints: Sendable {
    package let source: any Source
    package let sink: any Sink
    package let deadLetters: (any Sink)?
    package let spill: any SpillStore

    /// The lookup tables, or nil if the job has none.
    package var tables: JobTables?

    package init(source: any Source, sink: any Sink, deadLetters: (any Sink)?, spill: any SpillStore) {
        self.source = source
        self.sink = sink
        self.deadLetters = deadLetters
        self.spill = spill
    }

    /// Returns a copy with a different source.
    package func reading(_ source: any Source) -> WorkerEndpoints {
        var endpoints = WorkerEndpoints(
            source: source,
            sink: self.sink,
            deadLetters: self.deadLetters,
            spill: self.spill
        )
        endpoints.tables = self.tables
        return endpoints
    }
}
