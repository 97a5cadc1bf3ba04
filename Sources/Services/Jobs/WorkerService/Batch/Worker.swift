package import ConnectorKit
internal import JobsCore
package import CoreTypes
package import Engine
package import Environment
internal import JobPlan
internal import Platform
internal import Synchronization

/// A worker that runs the subtasks of one job on a set of threads, in round-robin order within each thread.
///
/// ## Order of calls
/// Call `start` once, then `join` once. `post` and `cancelAll` may be called from any thread in between.
package final class Worker: Sendable {
    private let job: CompiledJob
    private let endpoints: WorkerEndpoints
    private let source: any Source
    private let counters: @Sendable (SubtaskAttempt) -> WorkerCounters
    private let report: any WorkerReport
    private let threads: SubtaskThreads
    private let share: WorkerShare

    /// The attempts assigned to each thread, with readers last.
    private let members: [[SubtaskAttempt]]
    private let mailboxes: [SubtaskID: Mailbox]
    private let isServingStopped = Atomic<Bool>(false)
    private let clock = SystemMonotonicClock()

    /// The inboxes of this worker's downstream subtasks, by subtask index.
    let inboxes: [Int: Inbox]

    /// Creates a worker that runs all subtasks of one attempt of a job.
    ///
    /// `threadCount` must be at least 1.
    package convenience init(
        job: CompiledJob,
        endpoints: WorkerEndpoints,
        attempt: Int,
        threadCount: Int,
        counters: WorkerCounters,
        report: any WorkerReport
    ) {
        self.init(
            job: job,
            endpoints: endpoints,
            share: WorkerShare(allOf: job, attempt: AttemptNumber(rawValue: attempt)),
            threads: SubtaskThreads(count: threadCount, name: Self.threadName),
            counters: { _ in counters },
            report: report
        )
    }

    static let threadName = "weir-work"

    /// Creates a worker for the subtasks assigned to this process, without starting them.
    init(
        job: CompiledJob,
        endpoints: WorkerEndpoints,
        share: WorkerShare,
        threads: SubtaskThreads,
        counters: @escaping @Sendable (SubtaskAttempt) -> WorkerCounters,
        report: any WorkerReport
    ) {
        self.job = job
        self.endpoints = endpoints
        self.source = job.tableParts.map { DividedTables(endpoints.source, $0) } ?? job.recordSource(endpoints.source)
        self.share = share
        self.counters = counters
        self.report = report
        self.threads = threads
        // Consumers come first, because they drain the queues that would otherwise block the readers.
        let stages = Dictionary(grouping: share.attempts, by: \.subtask.stage).sorted { $0.key > $1.key }
        var members: [[SubtaskAttempt]] = threads.wakeups.map { _ in [] }
        var mailboxes: [SubtaskID: Mailbox] = [:]
        var inboxes: [Int: Inbox] = [:]
        let waiting = Self.waitingBatches(job)
        for (stage, attempts) in stages {
            for (position, attempt) in attempts.enumerated() {
                let thread = position % members.count
                members[thread].append(attempt)
                mailboxes[attempt.subtask] = Mailbox(wakeup: threads.wakeups[thread])
                guard stage.rawValue > 0 else { continue }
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

    /// Returns the number of batches that may be queued for each reduce subtask, based on the exchange's memory budget.
    private static func waitingBatches(_ job: CompiledJob) -> Int {
        let subtasks = Int64(job.graph.stages.last?.parallelism ?? 1)
        let bytes = job.graph.memory.exchangeBytes / max(subtasks, 1)
        return Int(min(max(bytes / Int64(2 * CompiledJob.batchBytes), 2), 64))
    }

    /// Returns the number of bytes that may be in flight from each remote process to each local subtask, based on the
    /// exchange's memory budget.
    func windowBytes(producerCount: Int) -> Int {
        let subtasks = Int64(self.job.graph.stages.last?.parallelism ?? 1)
        let bytes = self.job.graph.memory.exchangeBytes / max(2 * subtasks * Int64(producerCount), 1)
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
        var mailbox: Mailbox?

        /// The counters for the subtask's busy time, if it is measured.
        var counters: WorkerCounters?
    }

    private func runThread(_ thread: Int) {
        self.threads.run(
            self.makeSubtasks(of: thread),
            thread: thread,
            step: { self.stepOrCancel($0) },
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
        guard member.mailbox?.isCancelled == true else { return self.step(member) }
        self.cancel(member)
        return .ended
    }

    private func step(_ member: Member) -> SubtaskStep {
        guard let counters = member.counters, let attempt = member.attempt else { return member.subtask.step() }
        let start = self.clock.nanoseconds
        let outcome = member.subtask.step()
        let nanoseconds = self.clock.nanoseconds - start
        if outcome != .waiting {
            counters.addBusy(nanoseconds: nanoseconds, isReader: attempt.subtask.stage.rawValue == 0)
        }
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
                        counters: self.share.isTimed ? self.counters(attempt) : nil
                    )
                )
            } catch {
                self.report.report(.subtaskFailed(attempt, self.report.failure(error)))
            }
        }
        if let server = self.makeServer(thread: thread) { members.append(Member(subtask: server)) }
        return members
    }

    /// The size of one read.
    ///
    /// It is large enough to keep the kernels busy and small enough for the L2 cache.
    private static let blockBytes = 256 << 10

    private func readTables() throws(EngineError) -> [LookupTable] {
        do {
            return try self.endpoints.tables?.read() ?? []
        } catch {
            throw .connector(error)
        }
    }

    private func makeSubtask(
        _ attempt: SubtaskAttempt,
        thread: Int
    ) throws(EngineError) -> any Subtask {
        let index = attempt.subtask.index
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
        let tables = try self.readTables()
        guard let inbox = self.inboxes[index], attempt.subtask.stage.rawValue > 0 else {
            return MapSubtask(
                attempt: attempt,
                stage: try self.job.makeMapStage(
                    subtask: index,
                    attempt: attempt.attempt.rawValue,
                    sink: self.endpoints.sink,
                    deadLetters: self.endpoints.deadLetters,
                    tables: tables
                ),
                input: (self.source, self.job.framing, SourceBlock(capacity: Self.blockBytes)),
                targets: self.share.store == nil ? self.targets.map(\.target) : [],
                store: self.share.store,
                wiring: wiring
            )
        }
        return ReduceSubtask(
            attempt: attempt,
            stage: self.job.makeReduceStage(
                subtask: index,
                attempt: attempt.attempt.rawValue,
                sink: self.endpoints.sink,
                deadLetters: self.endpoints.deadLetters,
                store: self.endpoints.spill,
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

    /// Returns a server for a thread's share of the stored output, or nil if that share is empty.
    private func makeServer(thread: Int) -> OutputServer? {
        let outputs = self.share.served.enumerated().filter { $0.offset % self.members.count == thread }.map(\.element)
        guard !outputs.isEmpty, let store = self.share.store else { return nil }
        let wiring = SubtaskWiring(
            mailbox: Mailbox(wakeup: self.threads.wakeups[thread]),
            wakeup: self.threads.wakeups[thread],
            report: self.report,
            counters: WorkerCounters(),
            isCancelled: { self.isServingStopped.load(ordering: .acquiring) }
        )
        let targets = self.targets
        let turn = targets.isEmpty ? 0 : (self.share.place + thread) % targets.count
        return OutputServer(outputs, of: store, to: targets, turn: turn, wiring: wiring)
    }
}

/// The subtasks of a job that one process runs, and the routes to the other subtasks.
struct WorkerShare {
    let attempts: [SubtaskAttempt]

    /// The routes to the remote subtasks that receive records, by subtask index.
    var routes: [(channel: Int, target: any BatchTarget)] = []

    /// The number of other processes that send records to this one.
    var remoteProducerCount = 0

    /// The store for the readers' output, or nil if the consumers run concurrently.
    var store: OutputStore?

    /// The stored outputs to send to the downstream subtasks.
    var served: [ShuffleOutput.ID] = []

    /// Whether subtasks measure their busy time.
    var isTimed = false

    /// The index of the worker within its job.
    var place = 0

    /// Returns the number of local producers: the readers, or one server of stored output per thread.
    func producerCount(threadCount: Int) -> Int {
        let readerCount = self.attempts.count { $0.subtask.stage.rawValue == 0 }
        return readerCount + min(self.served.count, threadCount)
    }

    init(_ attempts: [SubtaskAttempt]) {
        self.attempts = attempts
    }

    /// Creates the assignment for one worker of a multi-process job.
    ///
    /// `store` receives the readers' output if the shuffle is stored.
    init(_ attempts: [SubtaskAttempt], _ plan: ExchangePlan, storing store: OutputStore?) {
        self.init(attempts)
        self.place = plan.place
        self.isTimed = true
        self.store = store
        self.served = plan.outputs
        self.remoteProducerCount = plan.remoteProducers.count
    }

    /// Creates an assignment of all of a job's subtasks to a single process.
    init(allOf job: CompiledJob, attempt: AttemptNumber) {
        self.attempts = job.graph.stages.flatMap { stage in
            (0..<stage.parallelism).map { index in
                SubtaskAttempt(subtask: SubtaskID(stage: stage.index, index: index), attempt: attempt)
            }
        }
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
