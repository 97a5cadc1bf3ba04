package import ActorService
internal import CoreTypes
internal import DataService
package import Engine
internal import Environment
package import FluentSyntax
internal import Locks
internal import Platform
internal import ServingCore

/// The services, health checks, consumers and circuit breakers of one program on one node.
///
/// A job's top-level code and its tasks share this object, so they use the same circuit breakers.
///
/// Isolation: any thread.
package final class ProgramServices: TaskHosting {
    /// The components that exist only while this node runs the program's actors.
    struct Running {
        let program: HostedProgram
        var revision: Int64
        var instances: [ServiceInstance] = []
        var checks: [HealthMonitor] = []
        var consumers: [QueueConsumer] = []
    }

    package let job: UInt64
    private let host: ServiceHost
    private let log: @Sendable () -> (any DataLog)?
    private let state = Mutex<Running?>(nil)
    private let store = Mutex<(reader: StoreReader, watcher: ChangeWatcher?)?>(nil)
    private let breakers = Mutex<[String: CircuitBreaker]>([:])
    private let limiter = Mutex(RateLimiter())
    private let clock = SystemMonotonicClock()

    /// The timeout of a call whose caller has no deadline.
    private static let callMilliseconds: Int64 = 30_000

    /// How long a job's top-level code waits for an unknown service, in case the job that defines the service is still
    /// starting.
    private static let graceMilliseconds: Int64 = 2_000
    private static let breakerLimit = 10_000

    static let disconnection = EvaluationError.Code.host(message: "the client has disconnected")

    init(job: UInt64, on host: ServiceHost, log: @escaping @Sendable () -> (any DataLog)?) {
        (self.job, self.host, self.log) = (job, host, log)
    }

    var running: Running? { self.state.withLock { $0 } }

    // MARK: Hosting

    package func deploy(_ deployment: Deployment) {
        guard deployment.actors.taskType != nil, let system = deployment.system, let log = self.log() else { return }
        var running = self.running ?? Running(program: HostedProgram(deployment, system: system), revision: 0)
        let (tasks, program) = (deployment.actors.tasks, running.program)
        running.revision = deployment.revision
        running.instances += tasks.services.dropFirst(running.instances.count).map { ServiceInstance($0, of: program) }
        running.checks += tasks.healthChecks.dropFirst(running.checks.count).map { check in
            HealthMonitor(check, of: program) { [host = self.host] in host.reconcileSoon() }
        }
        running.consumers += tasks.consumers.dropFirst(running.consumers.count).map {
            QueueConsumer($0, of: program, log: log)
        }
        self.state.withLock { [running] in $0 = running }
        self.host.add(self)
    }

    package func withdraw() {
        guard let running = self.state.withLock({ $0.take() }) else { return }
        for instance in running.instances { instance.isDraining = true }
        for consumer in running.consumers { consumer.close() }
        self.store.withLock { $0.take() }?.watcher?.close()
        self.host.remove(self)
    }

    /// Whether any service listens on a port, in which case the program runs until it is stopped.
    package var isListening: Bool { self.running?.instances.contains { $0.definition.listener != nil } ?? false }

    /// Whether every queue consumer is idle, with no running or pending work.
    ///
    /// Reading this property may block.
    package var isIdle: Bool { self.running?.consumers.allSatisfy(\.isIdle) ?? true }

    /// Whether a request, a call or a consumer's task is in flight.
    var isBusy: Bool {
        self.running.map { $0.instances.contains { $0.inFlight > 0 } || $0.consumers.contains(where: \.isBusy) }
            ?? false
    }

    func setDraining(_ isDraining: Bool) {
        guard let running = self.running else { return }
        for instance in running.instances { instance.isDraining = isDraining }
        for consumer in running.consumers { consumer.setPaused(isDraining) }
    }

    /// Runs the work that is due, updates the health of the instances, and returns the time of the next tick.
    func tick(at now: Int64) -> Int64 {
        guard let running = self.running else { return .max }
        let nextPoll = self.store.withLock { $0?.watcher }?.tick(at: now) ?? .max
        for consumer in running.consumers {
            consumer.tick(at: now) { name in self.breakers.withLock { $0[name]?.millisecondsUntilTrial(at: now) == 0 } }
        }
        let next = running.checks.reduce(nextPoll) { min($0, $1.tick(at: now)) }
        for instance in running.instances {
            let results = running.checks.filter {
                instance.definition.healthChecks?.contains($0.definition.name) ?? true
            }.map(\.result)
            instance.isHealthy =
                results.contains { $0?.failure != nil } ? false : results.contains { $0 == nil } ? nil : true
        }
        return next
    }

    // MARK: External calls

    package func start(_ call: ExternalCall, _ completion: @escaping @Sendable (CallOutcome) -> Void) {
        let now = self.clock.milliseconds
        switch call.request {
        case .remote(let service, let operation, let arguments):
            var remote = RemoteCall(service: service, operation: operation, arguments: arguments)
            (remote.job, remote.depth, remote.traceparent) = (
                self.job, UInt8(clamping: call.depth), call.trace?.traceparent ?? ""
            )
            self.send(remote, for: call, at: now) { result in
                switch result {
                case .success(let bytes): completion(.value(bytes))
                case .failure(let failure): completion(.failure(.call(failure)))
                }
            }
        case .discover(let service):
            self.send(RemoteCall(service: service, operation: "", arguments: []), for: call, at: now) { result in
                guard case .success = result else { return completion(.value(nil)) }
                completion(
                    .built { arena throws(EvaluationError.Code) in try ServiceValues.handle(of: service, in: &arena) }
                )
            }
        case .instances(let service): completion(self.instances(of: service))
        case .health(let name):
            guard let check = self.running?.checks.first(where: { $0.definition.name == name }) else {
                return completion(
                    .failure(.host(message: "health-status: there is no health check named \(name) on this node"))
                )
            }
            check.withResult { passes in completion(.built { _ in Value(passes) }) }
        case .event(let head, let bytes):
            guard let exchange = call.origin as? HTTPExchange else { return completion(.failure(Self.disconnection)) }
            exchange.write(head: head, event: bytes) { completion($0 ? .value(nil) : .failure(Self.disconnection)) }
        case .builtin(let builtin, let arguments): self.host.builtins(builtin, arguments, call, completion)
        case .entry, .rows, .changes: self.read(call, at: now, completion)
        }
    }

    private func send(
        _ remote: RemoteCall,
        for call: ExternalCall,
        at now: Int64,
        _ completion: @escaping CallDispatcher.Completion
    ) {
        let deadline = call.deadline == .max ? now + Self.callMilliseconds : call.deadline
        let grace = call.isOfTopLevel && self.host.isClustered ? Self.graceMilliseconds : 0
        self.host.calls.start(remote, deadline: deadline, graceEnd: max(now + grace, self.host.settledAt), completion)
    }

    private func instances(of service: String) -> CallOutcome {
        let found = self.host.calls.announcements.flatMap { node, announcement in
            announcement.instances.filter { $0.service == service && $0.state == .healthy }.map { (node, $0.address) }
        }
        return .built { arena throws(EvaluationError.Code) in
            var values: [Value] = []
            for (node, address) in found {
                values.append(
                    try arena.map([
                        "node": Value(Int64(node)), "address": address.isEmpty ? .nil : try arena.string(address),
                    ])
                )
            }
            return try arena.list(values)
        }
    }

    private func read(_ call: ExternalCall, at now: Int64, _ completion: @escaping StoreReader.Completion) {
        var reader = self.store.withLock { $0?.reader }
        if reader == nil, let log = self.log() {
            reader = self.store.withLock { store in
                store = store ?? (StoreReader(log), nil)
                return store?.reader
            }
        }
        guard let reader else {
            return completion(.failure(.host(message: "the program has no access to the transactional store")))
        }
        switch call.request {
        case .entry(let place, let timeout): reader.read(place, deadline: min(call.deadline, now + timeout), completion)
        case .rows(let map, let prefix, let hasValues):
            let deadline = min(call.deadline, now + map.timeoutMilliseconds)
            reader.rows(of: map.name, prefix: prefix, hasValues: hasValues, deadline: deadline, completion)
        case .changes(let maps, let version, let eventual) where !maps.isEmpty || !eventual.isEmpty:
            let poll = ChangeWatcher.Poll(completion)
            (call.origin as? HTTPExchange)?.whenClosed { poll.complete(.failure(Self.disconnection)) }
            self.watcher?.add(poll, for: maps, after: version, eventual: eventual, at: now)
        default: reader.currentVersion(deadline: min(call.deadline, now + Self.callMilliseconds), completion)
        }
    }

    /// The change watcher.
    ///
    /// It is created lazily, because it adds a callback to every commit.
    private var watcher: ChangeWatcher? {
        guard let log = self.log() else { return nil }
        return self.store.withLock { store in
            if store?.watcher == nil { store?.watcher = ChangeWatcher(log) }
            return store?.watcher
        }
    }

    // MARK: Circuit breakers and rate limits

    package func acquirePermit(of breaker: BreakerSettings) throws(CallFailure) -> BreakerPermit {
        try self.withBreaker(breaker) { state, now throws(CallFailure) in try state.acquire(at: now) }
    }

    package func release(_ permit: BreakerPermit, of breaker: BreakerSettings, failure: String?) -> Bool {
        let (isInTime, before, after) = self.withBreaker(breaker) { state, now in
            let before = state.openSince
            return (state.release(permit, failure: failure, at: now), before, state)
        }
        if before == nil, after.openSince != nil {
            let reason = "\(after.failureCount) consecutive failures; last failure: \(after.lastFailure ?? "")"
            self.running?.program.log(.warning, "\(breaker.name): circuit opened after \(reason)")
        } else if before != nil, after.openSince == nil {
            self.running?.program.log(.info, "\(breaker.name): circuit closed")
        }
        return isInTime
    }

    package func state(of breaker: BreakerSettings) -> String {
        self.withBreaker(breaker) { $0.state(at: $1).rawValue }
    }

    private func withBreaker<Result: Sendable, Failure: Error>(
        _ settings: BreakerSettings,
        _ body: (inout CircuitBreaker, _ now: Int64) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try self.breakers.withLock { breakers throws(Failure) in
            // Only a program that creates circuit breakers dynamically can reach the limit.
            if breakers.count >= Self.breakerLimit, breakers[settings.name] == nil {
                breakers = CircuitBreaker.worthKeeping(breakers, count: Self.breakerLimit / 2)
            }
            var breaker =
                breakers[settings.name] ?? CircuitBreaker(settings, firstNumber: Int64(SystemEntropy().next() >> 8))
            defer { breakers[settings.name] = breaker }
            return try body(&breaker, self.clock.milliseconds)
        }
    }

    package func delay(forKey key: [UInt8], limit: Int64, perMilliseconds: Int64) -> Int64? {
        self.limiter.withLock {
            $0.delay(forKey: key, limit: limit, perMilliseconds: perMilliseconds, at: self.clock.milliseconds)
        }
    }

    /// Adds the status of the health checks, and of any circuit breakers that have been used, to `document`.
    func describe(in document: inout ServicesDocument, job: String, node: UInt32) {
        for check in self.running?.checks ?? [] {
            guard let result = check.result else { continue }
            document.healthChecks.append(
                .init(name: check.definition.name, job: job, node: node, failure: result.failure, since: result.since)
            )
        }
        let now = self.clock.milliseconds
        for var breaker in self.breakers.withLock({ $0 }).values {
            var described = ServicesDocument.Breaker(
                name: breaker.settings.name,
                job: job,
                node: node,
                state: breaker.state(at: now).rawValue
            )
            described.openSince = breaker.openSince.map { SystemWallClock().millisecondsSince1970 - (now - $0) }
            described.nextTrialMilliseconds = breaker.millisecondsUntilTrial(at: now)
            (described.consecutiveFailures, described.lastFailure) = (breaker.failureCount, breaker.lastFailure)
            described.rejected = breaker.rejectedCount
            document.circuitBreakers.append(described)
        }
    }
}
