internal import ActorService
internal import ActorsCore
internal import DataCore
internal import DataService
internal import Engine
internal import FluentSyntax
internal import Locks
internal import NIOCore
internal import NIOPosix
internal import Platform
internal import ServingCore

/// A consumer that leases items from a queue and runs a task for each.
///
/// An item is removed only after its task has succeeded.
///
/// Isolation: any thread.
final class QueueConsumer: DataFollower {
    private typealias Postponed = (item: QueueItem, breaker: String?, until: Int64)

    private struct State {
        /// The items whose tasks are running, with their attempt numbers.
        var held: [UInt64: UInt16] = [:]

        /// The leased items that are waiting for an open circuit breaker to allow a trial call.
        var postponed: [Postponed] = []

        /// The number of acknowledgements and releases that have not been committed.
        var settlingCount = 0
        var isLeasing = false
        var mayHaveItems = false
        var isPaused = false
        var nextRenewal: Int64 = 0

        /// The earliest time to retry a failed lease request.
        var nextLease: Int64 = 0
    }

    private let definition: ConsumerDefinition
    private let program: HostedProgram
    private let log: any DataLog
    private let key: DataKey
    private let loop = MultiThreadedEventLoopGroup.singleton.next()
    private let state = Mutex(State())

    /// The lease duration.
    ///
    /// If a node is lost, its items are redelivered to other nodes when their leases expire.
    private static let leaseMilliseconds = FailureTimeouts.scaled(6_000)
    private static let renewalMilliseconds: Int64 = 1_000

    /// The delay before an item is retried, which doubles from `first` up to `longest`.
    private static let retryMilliseconds: (first: Int64, longest: Int64) = (250, 60_000)

    /// The maximum number of items leased in one transaction.
    ///
    /// Each item may be up to 1 MiB.
    private static let leaseLimit = 32

    init(_ definition: ConsumerDefinition, of program: HostedProgram, log: any DataLog) {
        (self.definition, self.program, self.log) = (definition, program, log)
        self.key = DataPlace(queue: definition.queue).dataKey
        log.add(self)
    }

    func close() {
        self.setPaused(true)
        self.log.remove(self)
        self.loop.execute { self.resumePostponed(at: .max) }
    }

    func setPaused(_ isPaused: Bool) { self.state.withLock { $0.isPaused = isPaused } }

    var isBusy: Bool { self.state.withLock { !$0.held.isEmpty || $0.settlingCount > 0 || $0.isLeasing } }

    /// Whether no item is being processed, is ready, or is waiting for a retry.
    ///
    /// Reading this property may block.
    var isIdle: Bool { self.log.inspect { [key = self.key] in !$0.hasAnyItems(in: key.space) } == true && !self.isBusy }

    func changed(_ store: DataStore, _ places: DataPlaces) {
        let hasItems = store.firstItem(of: self.key) != nil
        let isWanted = self.state.withLock { state in
            state.mayHaveItems = hasItems
            return hasItems && !state.isLeasing && state.held.count < self.definition.concurrency
        }
        // The log must not be called from its own callbacks.
        if isWanted { self.loop.execute { self.lease() } }
    }

    /// Renews the leases if renewal is due, and restarts the postponed items whose breaker `admitsCalls`.
    func tick(at now: Int64, admitsCalls: (_ breaker: String) -> Bool) {
        // An item that was rejected during a trial call cannot know when that call will end.
        let ready = Set(self.state.withLock { $0.postponed.compactMap(\.breaker) }).filter(admitsCalls)
        let due = self.state.withLock { state -> [UInt64: UInt16] in
            guard state.nextRenewal <= now else { return [:] }
            state.nextRenewal = now + Self.renewalMilliseconds
            return state.held
        }
        let renewals = due.map {
            DataTransaction.Operation.renewLease(
                self.key,
                number: $0.key,
                attempt: $0.value,
                milliseconds: Self.leaseMilliseconds
            )
        }
        // Run on the event loop, so that a lease renewal cannot be ordered after the release of the same item.
        self.loop.execute {
            let held = self.state.withLock { $0.held }
            let current = zip(due, renewals).filter { held[$0.0.key] == $0.0.value }.map(\.1)
            if !current.isEmpty { self.log.commit([DataRequest(DataTransaction(operations: current)) { _ in }]) }
            self.resumePostponed(at: now, orBehind: ready)
            self.lease()
        }
    }

    private func lease() {
        let now = SystemMonotonicClock().milliseconds
        let count = self.state.withLock { state in
            guard state.mayHaveItems, !state.isLeasing, !state.isPaused, state.nextLease <= now else { return 0 }
            state.isLeasing = state.held.count < self.definition.concurrency
            return min(self.definition.concurrency - state.held.count, Self.leaseLimit)
        }
        guard count > 0 else { return }
        let queue = self.definition.queue
        let operation = DataTransaction.Operation.lease(
            self.key,
            milliseconds: Self.leaseMilliseconds,
            attemptLimit: UInt16(queue.attemptLimit),
            failures: DataPlace.failures(queue: queue.name).dataKey
        )
        let transaction = DataTransaction(operations: Array(repeating: operation, count: count))
        self.log.commit([DataRequest(transaction) { result in self.loop.execute { self.leased(try? result.get()) } }])
    }

    private func leased(_ outcome: DataOutcome?) {
        let now = SystemMonotonicClock().milliseconds
        let items: [QueueItem]? = if case .done(_, let items)? = outcome { items.compactMap(\.self) } else { nil }
        self.state.withLock { state in
            (state.isLeasing, state.nextLease) = (false, items == nil ? now + Self.retryMilliseconds.first : 0)
            for item in items ?? [] { state.held[item.number] = item.attempt }
        }
        for item in items ?? [] { self.start(item, at: now) }
        self.log.show(to: self)
    }

    private func start(_ item: QueueItem, at now: Int64) {
        self.program.system.start(
            TaskRequest(
                entry: self.definition.entry,
                .call(index: 0, argument: item.content),
                deadline: now + self.definition.timeoutMilliseconds,
                trace: nil,
                origin: TaskCompletion { result in self.loop.execute { self.finish(item, result.outcome) } }
            )
        )
    }

    /// Restarts the postponed items that are due, or releases all of them if the consumer is paused.
    private func resumePostponed(at now: Int64, orBehind breakers: Set<String> = []) {
        let (due, isPaused) = self.state.withLock { state in
            let isDue = { [isPaused = state.isPaused] (waiting: Postponed) in
                isPaused || waiting.until <= now || waiting.breaker.map(breakers.contains) == true
            }
            defer { state.postponed.removeAll(where: isDue) }
            return (state.postponed.filter(isDue), state.isPaused)
        }
        for (item, _, _) in due {
            if isPaused { self.finish(item, .notStarted) } else { self.start(item, at: now) }
        }
    }

    private func finish(_ item: QueueItem, _ outcome: TaskResult.Outcome) {
        if case .failed(let error) = outcome, case .call(let failure) = error.code, failure.kind == .circuitOpen {
            // No call was made, so the item keeps its lease and does not use up a delivery attempt.
            let now = SystemMonotonicClock().milliseconds
            let until = now + max(1, failure.retryAfterMilliseconds ?? 0)
            self.state.withLock { $0.postponed.append((item, CircuitBreaker.name(in: failure), until)) }
            return self.resumePostponed(at: now)
        }
        let operations = self.operations(settling: item, outcome)
        self.state.withLock { state in
            if state.held[item.number] == item.attempt { state.held[item.number] = nil }
            state.settlingCount += 1
        }
        // If this fails, the lease expires and the item is delivered again.
        self.log.commit([
            DataRequest(DataTransaction(operations: operations)) { _ in self.state.withLock { $0.settlingCount -= 1 } }
        ])
        self.lease()
    }

    private func operations(settling item: QueueItem, _ outcome: TaskResult.Outcome) -> [DataTransaction.Operation] {
        let queue = self.definition.queue
        let isLastAttempt = Int64(item.attempt) >= queue.attemptLimit
        let removal = DataTransaction.Operation.take(self.key, number: item.number, attempt: item.attempt)
        var delay: Int64 = 1
        switch outcome {
        case .value: return [removal]
        case .interrupted, .notStarted:
            // The item has not failed, so it must not move to the dead-letter queue.
            if isLastAttempt { return [removal, .append(self.key, item.content, milliseconds: 0)] }
        default:
            let subject = "the consumer of \(queue.name) (attempt \(item.attempt) of \(queue.attemptLimit))"
            self.program.logFailure(of: subject, outcome)
            let backoff = Self.retryMilliseconds.first << Int64(min(item.attempt - 1, 16))
            if !isLastAttempt { delay = min(backoff, Self.retryMilliseconds.longest) }
        }
        return [.renewLease(self.key, number: item.number, attempt: item.attempt, milliseconds: delay)]
    }
}
