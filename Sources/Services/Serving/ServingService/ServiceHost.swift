package import ActorService
internal import ClusterService
package import DataService
package import Engine
internal import Environment
package import FluentSyntax
internal import Locks
internal import Platform
package import ServingCore

/// The host that runs the services of all programs in one process and announces them to the other nodes.
///
/// One thread reconciles the listeners and announcements with the running programs, after each change and on a timer.
///
/// Isolation: any thread.
package final class ServiceHost: TaskHosts {
    /// A function that evaluates a builtin implemented by another component.
    ///
    /// The arguments are passed as an encoded list.
    package typealias Builtins =
        @Sendable (Builtin, [UInt8], ExternalCall, @escaping @Sendable (CallOutcome) -> Void) -> Void

    private struct Shared {
        weak var services: ProgramServices?
    }

    /// The state of a program that is being replaced by a new version.
    private struct Replacement {
        /// The job ID of the version that is being replaced.
        let job: UInt64
        let end: Int64
        let drainEnd: Int64

        /// The service instances that were running, which are still announced until the next version starts.
        let instances: [AnnouncedInstance]
        var drained: [@Sendable () -> Void]

        /// Any older versions that this node is still running because it is lagging.
        let earlier: [HostedProgram]

        /// Returns whether a running version must stop accepting new requests.
        func stops(_ program: HostedProgram, at now: Int64) -> Bool {
            program.job == self.job || (now < self.drainEnd && self.earlier.contains { $0 === program })
        }
    }

    private struct State {
        var shared: [UInt64: Shared] = [:]
        var programs: [ProgramServices] = []
        var replacements: [String: Replacement] = [:]
        var announcement: Announcement
        var nextAnnouncement: Int64 = 0
        var peers: [UInt32] = []
        var advertisedHost = "127.0.0.1"
        var isStarted = false
        var isClosed = false
    }

    let itself: UInt32
    let builtins: Builtins
    let calls: CallDispatcher

    /// The end of the startup grace period, during which announcements from other nodes may not have arrived yet.
    let settledAt: Int64
    var isClustered: Bool { self.transmit != nil }

    private let transmit: CallDispatcher.Transmit?
    private let state: Mutex<State>
    private let binder: Mutex<PortBinder>
    private let wakeup: Wakeup
    private let thread = Mutex<PinnedThreads?>(nil)
    private let clock = SystemMonotonicClock()

    private static let tickMilliseconds: Int64 = 250
    private static let announcementMilliseconds: Int64 = 1_000

    /// The drain timeout for in-flight requests when a program is replaced.
    ///
    /// `replacementMilliseconds` is the maximum time that new requests wait for the next version.
    package static let drainMilliseconds: Int64 = 5_000
    private static let replacementMilliseconds: Int64 = 20_000

    /// The grace period before an unused listener is closed, which lets it survive a restart of its program's actors.
    private static let lingerMilliseconds: Int64 = 500

    /// Creates a host for a standalone process that is not part of a cluster.
    package convenience init(allowsInsecure: Bool, builtins: @escaping Builtins) {
        self.init(itself: 1, allowsInsecure: allowsInsecure, transmit: nil, builtins: builtins)
    }

    init(itself: UInt32, allowsInsecure: Bool, transmit: CallDispatcher.Transmit?, builtins: @escaping Builtins) {
        let wakeup = Wakeup()
        (self.itself, self.transmit, self.builtins, self.wakeup) = (itself, transmit, builtins, wakeup)
        self.calls = CallDispatcher(itself: itself, transmit: transmit) { wakeup.signal() }
        self.settledAt = transmit == nil ? 0 : SystemMonotonicClock().milliseconds + 2 * Self.announcementMilliseconds
        self.state = Mutex(State(announcement: Announcement(incarnation: SystemEntropy().next(), instances: [])))
        self.binder = Mutex(PortBinder(allowsInsecure: allowsInsecure, isClustered: transmit != nil))
    }

    /// Closes all listeners.
    package func close() {
        self.state.withLock { $0.isClosed = true }
        self.wakeup.signal()
        self.thread.withLock { $0 = nil }
        self.binder.withLock { binder in
            binder.detach(except: [])
            binder.closeUnused(except: [], graceMilliseconds: 0, at: self.clock.milliseconds)
        }
        // Fail the pending calls now, because no thread is left to time them out.
        for (node, _) in self.calls.announcements { self.calls.take(.lost(node, wereSent: true)) }
    }

    // MARK: Programs

    /// Returns the services of a job, which are shared by its top-level code and its actors.
    package func services(ofJob job: UInt64, log: @escaping @Sendable () -> (any DataLog)?) -> ProgramServices {
        self.state.withLock { state in
            state.shared = state.shared.filter { $0.value.services != nil }
            let services = state.shared[job]?.services ?? ProgramServices(job: job, on: self, log: log)
            state.shared[job] = Shared(services: services)
            return services
        }
    }

    package func hosting(ofJob job: UInt64, log: any DataLog) -> any TaskHosting { self.services(ofJob: job) { log } }

    func add(_ program: ProgramServices) {
        self.state.withLock { state in
            if !state.programs.contains(where: { $0 === program }) { state.programs.append(program) }
        }
        self.reconcileSoon()
    }

    func remove(_ program: ProgramServices) {
        self.state.withLock { $0.programs.removeAll { $0 === program } }
        self.reconcileSoon()
    }

    /// Queues new requests to a program until its next version starts, and calls `drained` when the in-flight requests
    /// have finished.
    func drain(_ name: String, job: UInt64, drained: @escaping @Sendable () -> Void) {
        let now = self.clock.milliseconds
        let hosted = self.state.withLock { $0.programs }.compactMap(\.running?.program)
        self.state.withLock { state in
            let running = state.announcement.instances.filter { $0.job == job }
            let known = state.replacements[name]
            state.replacements[name] = Replacement(
                job: job,
                end: now + Self.replacementMilliseconds,
                drainEnd: now + Self.drainMilliseconds,
                instances: running.isEmpty ? known?.instances ?? [] : running,
                drained: (known?.drained ?? []) + [drained],
                earlier: hosted.filter { $0.name == name && $0.job < job }
            )
        }
        self.reconcileSoon()
    }

    /// Drains a program before it stops, blocking until its in-flight requests have finished or the drain times out.
    package func drain(_ name: String, job: UInt64) {
        let drained = Wakeup()
        self.drain(name, job: job) { drained.signal() }
        drained.wait(milliseconds: Self.drainMilliseconds)
    }

    /// Blocks until every node has started the given revision of a job's services, or until the wait times out.
    ///
    /// - Returns: The service instances. The caller must check whether any has failed.
    package func waitUntilStarted(
        _ names: [String],
        job: UInt64,
        revision: Int64,
        isCancelled: () -> Bool
    ) -> [(node: UInt32, instance: AnnouncedInstance)] {
        let pause = Wakeup()
        var end = self.clock.milliseconds + Self.replacementMilliseconds
        while true {
            let found = self.calls.announcements.flatMap { node, announcement in
                announcement.instances.filter { $0.job == job && $0.revision >= revision }.map {
                    (node: node, instance: $0)
                }
            }
            let started = found.filter { $0.instance.state != .starting }
            let now = self.clock.milliseconds
            // Some members run no actors, so wait only a little longer once the first node has started.
            if started.count >= names.count, started.count == found.count {
                end = min(end, now + Self.announcementMilliseconds)
            }
            let expected = names.count * (self.state.withLock { $0.peers.count } + 1)
            if started.count >= expected || now >= end || isCancelled()
                || found.contains(where: { $0.instance.state == .failed })
            {
                return found
            }
            pause.wait(milliseconds: 2)
        }
    }

    // MARK: Other nodes

    /// Sets the list of other cluster members that are currently online.
    func setPeers(_ peers: [UInt32], advertisedHost: String?) {
        let before = self.state.withLock { state in
            (state.advertisedHost, state.nextAnnouncement) = (advertisedHost ?? state.advertisedHost, 0)
            return exchange(&state.peers, with: peers)
        }
        for node in before where !peers.contains(node) { self.calls.take(.lost(node, wereSent: true)) }
        for node in peers where !before.contains(node) {
            self.transmit?(ServiceMessage.greeting.encoded, node) { true }
        }
        self.wakeup.signal()
    }

    func receive(_ message: ServiceMessage, from node: UInt32) {
        switch message {
        case .call(let id, let call, let timeout):
            self.calls.reply(call, attempt: id, from: node, timeoutMilliseconds: timeout)
        case .reply(let id, let reply): self.calls.take(.replied(attempt: id, reply))
        case .greeting:
            self.transmit?(ServiceMessage.announcement(self.state.withLock { $0.announcement }).encoded, node) { true }
        case .announcement(let announcement):
            self.calls.take(.announced(announcement, by: node))
            if !announcement.instances.isEmpty { self.reconcileSoon() }
        }
    }

    // MARK: Reconciling

    /// Requests a reconciliation pass.
    ///
    /// The thread starts on first use, because most programs have no services.
    func reconcileSoon() {
        if self.state.withLock({ !$0.isClosed && !exchange(&$0.isStarted, with: true) }) {
            self.thread.withLock {
                $0 = try? PinnedThreads(count: 1, name: "weir-services", isPinned: false) { [weak self] _ in
                    self?.work()
                }
            }
        }
        self.wakeup.signal()
    }

    private func work() {
        OpenFilesLimit.raise()
        var reported: [ObjectIdentifier: String] = [:]
        while !self.state.withLock({ $0.isClosed }) {
            let now = self.clock.milliseconds
            let next = self.calls.tick(nextBy: self.reconcile(at: now, reported: &reported))
            self.wakeup.wait(milliseconds: max(1, next - self.clock.milliseconds))
        }
    }

    /// Runs one reconciliation pass and returns the time of the next pass.
    ///
    /// `reported` holds the last problem that was logged for each instance.
    private func reconcile(at now: Int64, reported: inout [ObjectIdentifier: String]) -> Int64 {
        // If two programs define the same service, the older job keeps it.
        let programs = self.state.withLock { $0.programs }.sorted { $0.job < $1.job }
        var next = programs.reduce(now + Self.tickMilliseconds) { min($0, $1.tick(at: now)) }
        let replacements = self.advanceReplacements(programs, at: now)
        if replacements.values.contains(where: { !$0.drained.isEmpty }) { next = now + 2 }
        let all = programs.compactMap(\.running).flatMap { running in
            running.instances.map { (instance: $0, revision: running.revision) }
        }
        var served: [String: ServiceInstance] = [:]
        var announced: [AnnouncedInstance] = []
        self.binder.withLock { $0.detach(except: all.map(\.instance)) }
        for (instance, revision) in all {
            var status = self.status(of: instance, holder: served[instance.definition.name], at: now)
            status.revision = revision
            if status.state != .failed { served[status.service] = instance }
            if status.state == .failed, self.isClustered, reported[ObjectIdentifier(instance)] != status.problem {
                instance.log(.error, status.problem)
            }
            reported[ObjectIdentifier(instance)] = status.problem
            announced.append(status)
        }
        reported = reported.filter { known in all.contains { ObjectIdentifier($0.instance) == known.key } }
        for var old in replacements.values.flatMap(\.instances) where served[old.service] == nil {
            (old.state, old.operations) = (.draining, [:])
            announced.append(old)
        }
        self.calls.serve(served)
        let ports = self.binder.withLock { binder in
            binder.closeUnused(except: Set(replacements.keys), graceMilliseconds: Self.lingerMilliseconds, at: now)
            return binder.ports
        }
        if self.announce(announced, ports: ports, at: now) {
            for instance in served.values { instance.sample(at: now) }
        }
        return next
    }

    /// Drains the programs that are being replaced, and returns the replacements that are still in progress.
    private func advanceReplacements(_ programs: [ProgramServices], at now: Int64) -> [String: Replacement] {
        let named = programs.compactMap { services in services.running.map { (hosted: $0.program, services: services) }
        }
        var drained: [@Sendable () -> Void] = []
        let replacements = self.state.withLock { state in
            for (hosted, services) in named {
                services.setDraining(
                    state.replacements[hosted.name].map { $0.stops(hosted, at: now) && now < $0.end } ?? false
                )
            }
            for (name, replacement) in state.replacements {
                let versions = named.filter { $0.hosted.name == name }
                let isOver = now >= replacement.end || versions.contains { !replacement.stops($0.hosted, at: now) }
                if isOver || now >= replacement.drainEnd || !versions.contains(where: \.services.isBusy) {
                    drained += replacement.drained
                    state.replacements[name]?.drained = []
                }
                if isOver { state.replacements[name] = nil }
            }
            return state.replacements
        }
        for notify in drained { notify() }
        return replacements
    }

    /// Returns the status of an instance, binding its port if necessary.
    ///
    /// `holder` is an earlier instance that already uses the same service name, if any.
    private func status(of instance: ServiceInstance, holder: ServiceInstance?, at now: Int64) -> AnnouncedInstance {
        let definition = instance.definition
        let health: AnnouncedInstance.State = instance.isHealthy.map { $0 ? .healthy : .unhealthy } ?? .starting
        var status = AnnouncedInstance(
            service: definition.name,
            job: instance.program.job,
            state: instance.isDraining ? .draining : health
        )
        status.operations = Dictionary(definition.operations.map { ($0.name, $0.isIdempotent) }) { first, _ in first }
        if let holder {
            (status.state, status.problem) = (
                .failed, "\(holder.program.name) already defines a service with this name; choose another name"
            )
        } else if let wanted = definition.listener {
            let sharing = self.calls.announcements.filter {
                $0.node != self.itself && $0.announcement.network == PortBinder.network
            }
            let host = self.state.withLock { $0.advertisedHost }
            let binding = self.binder.withLock { binder in
                binder.advertisedHost = host
                return binder.attach(
                    instance,
                    to: wanted,
                    peerPorts: Set(sharing.flatMap(\.announcement.ports)),
                    at: now
                )
            }
            switch binding {
            case .listening(let url): status.address = url
            case .waiting: status.state = .starting
            case .failed(let problem): (status.state, status.problem) = (.failed, problem)
            }
        }
        return status
    }

    /// Announces this node's instances if necessary, and returns whether the periodic announcement was due.
    private func announce(_ instances: [AnnouncedInstance], ports: [UInt16], at now: Int64) -> Bool {
        let (announcement, peers, isDue) = self.state.withLock { state in
            let before = state.announcement
            (state.announcement.instances, state.announcement.ports, state.announcement.network) = (
                instances, ports, PortBinder.network
            )
            let isDue = now >= state.nextAnnouncement
            if isDue { state.nextAnnouncement = now + Self.announcementMilliseconds }
            // An empty announcement need not be resent if it is lost, because peers expire a node that stops
            // announcing.
            return (
                state.announcement, state.announcement != before || (isDue && !instances.isEmpty) ? state.peers : [],
                isDue
            )
        }
        self.calls.take(.announced(announcement, by: self.itself))
        for node in peers { self.transmit?(ServiceMessage.announcement(announcement).encoded, node) { true } }
        return isDue
    }

    // MARK: Reports

    /// Describes this node's instances, health checks and circuit breakers.
    func document(jobName: (UInt64) -> String) -> ServicesDocument {
        let (shared, announced) = self.state.withLock {
            ($0.shared.values.compactMap(\.services), $0.announcement.instances)
        }
        var document = ServicesDocument()
        for program in shared {
            program.describe(in: &document, job: jobName(program.job), node: self.itself)
            for instance in program.running?.instances ?? [] {
                let name = instance.definition.name
                var described = ServicesDocument.Instance(
                    service: name,
                    program: instance.program.name,
                    job: jobName(program.job),
                    node: self.itself
                )
                if let status = announced.first(where: { $0.service == name && $0.job == program.job }) {
                    described.state = status.state
                    described.problem = status.problem.isEmpty ? nil : status.problem
                    described.address = status.address.isEmpty ? nil : status.address
                }
                instance.fill(&described)
                document.instances.append(described)
            }
        }
        return document
    }

    func count(into metrics: inout NodeMetrics) {
        ServiceInstance.count(
            self.state.withLock { $0.programs }.flatMap { $0.running?.instances ?? [] },
            into: &metrics
        )
        let breakers = self.document { "\($0)" }.circuitBreakers.map {
            (labels: NodeMetrics.labels([("breaker", $0.name), ("job", $0.job)]), breaker: $0)
        }
        metrics.add(
            "circuit_open",
            "Whether the circuit is open or half-open.",
            .gauge,
            breakers.map { ($0.labels, $0.breaker.openSince == nil ? 0 : 1) }
        )
        metrics.add(
            "circuit_rejected_calls_total",
            "Calls that the breaker has rejected.",
            .counter,
            breakers.map { ($0.labels, $0.breaker.rejected) }
        )
    }
}
