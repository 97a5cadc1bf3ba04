internal import ConnectorKit
internal import Engine
internal import Environment
internal import JobsCore
internal import Locks
internal import Platform
internal import SimulationSwitch
internal import Storage
internal import Telemetry
internal import WorkerService

/// A stream's exactly-once sinks, with the delivery progress of each.
struct StreamDeliveries {
    /// The job's endpoints, with an outbox in front of each exactly-once sink.
    private(set) var endpoints: StreamEndpoints

    /// The error that prevents the stream from running, if any.
    private(set) var problem: ConnectorError?
    /// The name of the stream in other systems, which stays the same if the program renames it.
    let streamName: String
    private(set) var claims: [WrittenOutput.Sink: SinkClaim] = [:]

    let shared = SharedOutput()
    private let job: StreamJob
    private var deliveries: [OutboxDelivery] = []
    private var watches: [DisorderWatch] = []

    /// The sinks that need no outbox.
    private var directSinks: [(name: WrittenOutput.Sink, sink: any StreamSink, watch: DisorderWatch?)] = []

    /// The disk that holds undelivered output.
    private let disk: RetryingDisk

    /// The checkpoint that is being delivered to each sink.
    private var inProgress: [WrittenOutput.Sink: Int64] = [:]

    /// The sinks whose delivery markers are being renewed.
    ///
    /// `renewal` tracks when renewals are due.
    private var renewing: Set<WrittenOutput.Sink> = []
    private var renewal = MarkerRenewal<WrittenOutput.Sink>()

    /// How long a failed stream waits for its deliveries to stop.
    ///
    /// The next run may fence off any delivery that is still blocked after that.
    private static let abandonTimeout: Int64 = 15_000
    private static let pollMilliseconds: Int64 = 100
    private var spans: [WrittenOutput.Sink: OpenSpan] = [:]

    /// The probes for the status, and those for a stop, which must not fail because of an earlier probe.
    private var statusProbes = SinkProbes()
    private var stopProbes = SinkProbes()

    /// Whether this run created the lineage, in which case no other run can have delivered under its identity.
    private var isFirstRun = false

    /// How long a stream that is stopped during startup waits for each call to a sink.
    private static let graceMilliseconds: Int64 = 10_000

    init(_ job: StreamJob, after recovery: StreamRecovery) {
        self.job = job
        self.streamName = recovery.identity?.name ?? job.stream.name
        self.disk = RetryingDisk(LocalDisk()) { job.state.withLock { $0.failure == nil ? $0.isStopping : nil } }
        self.endpoints = job.endpoints
        for (name, sink) in job.endpoints.sinks {
            self.claims[name] = SinkClaim(sink, named: name.rawValue, of: job, after: recovery)
        }
        do throws(ConnectorError) {
            self.endpoints = try job.endpoints.mappingSinks { sink, name throws(ConnectorError) in
                try self.outbox(before: sink, name)
            }
            if job.stream.order == .assumed {
                self.endpoints = try self.endpoints.held(sourceCount: job.stream.parallelism)
            }
        } catch {
            self.problem = error
        }
    }

    private mutating func outbox(
        before sink: any StreamSink,
        _ name: WrittenOutput.Sink
    ) throws(ConnectorError) -> any StreamSink {
        if var transcoding = sink.capabilities.variants.transcoding {
            transcoding.base = try self.outbox(before: transcoding.base, name)
            return transcoding
        }
        guard let base = sink as? any ExactlyOnceSink else { return self.direct(sink, name, nil) }
        let watch = base.wantsTimeOrder ? self.job.makeDisorderWatch(of: name, base.summary) : nil
        if let watch { self.watches.append(watch) }
        guard base.wantsExactlyOnce != false else { return self.direct(sink, name, watch) }
        guard let store = self.job.options.store, let directory = self.job.options.stateDirectory else {
            guard base.wantsExactlyOnce == true else { return self.direct(sink, name, watch) }
            let message =
                "\(base.summary) cannot be written exactly once without checkpoints: set a checkpoint directory with "
                + "--state DIR"
            throw ConnectorError(.user, retry: .never, message)
        }
        let delivery = try self.addDelivery(to: base, name, watch, store: store, directory: directory)
        let outbox = "\(directory)/outbox-\(name.rawValue)"
        return OutboxSink(
            base,
            disk: self.disk,
            directory: outbox,
            order: delivery.order,
            division: delivery.divided?.division
        )
    }

    private mutating func addDelivery(
        to base: any ExactlyOnceSink,
        _ name: WrittenOutput.Sink,
        _ watch: DisorderWatch?,
        store: any CheckpointStore,
        directory: String
    ) throws(ConnectorError) -> OutboxDelivery {
        let lineage: String
        do {
            lineage = try store.lineage {
                self.isFirstRun = true
                return String(SystemEntropy().next(), radix: 36)
            }
        } catch {
            throw ConnectorError(.external, retry: .never, "\(error)")
        }
        let id = "weir-\(self.streamName)-\(name.rawValue)-\(lineage)"
        let outbox = "\(directory)/outbox-\(name.rawValue)"
        let delivery = try base.makeDelivery(DeliveryIdentity(transactionalID: id, markerGroup: id))
        let job = self.job
        let order = base.wantsTimeOrder ? job.makeOrder(of: name, in: outbox, delivery, watch) : nil
        let divided = DividedDelivery(base, named: name, identity: id, order: order, of: job)
        self.deliveries.append(
            OutboxDelivery(
                sink: name,
                delivery: delivery,
                disk: LocalDisk(),
                directory: outbox,
                order: order,
                divided: divided,
                claim: self.claims[name]
            ) {
                job.state.withLock { $0.isStopping }
            }
        )
        return self.deliveries[self.deliveries.count - 1]
    }

    /// Adds deliveries for the pending output of the sinks that were exactly-once when the checkpoint was taken.
    private mutating func addFormerDeliveries(of manifest: CheckpointManifest?) throws(ConnectorError) {
        guard let manifest, let store = self.job.options.store, let directory = self.job.options.stateDirectory else {
            return
        }
        for (name, sink, _) in self.directSinks {
            guard let base = sink as? any ExactlyOnceSink, self.hasOutbox(of: name.rawValue, in: manifest) else {
                continue
            }
            if RestoredFault.pendingOutputDropped.isActive { return }
            _ = try self.addDelivery(to: base, name, nil, store: store, directory: directory)
        }
        if RestoredFault.removedSinkLosesOutput.isActive { return }
        for name in Set(manifest.deliveries.map(\.sink)).subtracting(self.deliveries.map(\.sink.rawValue)).sorted() {
            try self.reportUnclaimedOutput(of: name, in: manifest)
        }
    }

    private func hasOutbox(of sink: String, in manifest: CheckpointManifest) -> Bool {
        let files = Set((try? LocalDisk().list("\(self.job.options.stateDirectory ?? "")/outbox-\(sink)")) ?? [])
        let hasShares = self.job.options.locator?.placement?.shares.isEmpty == false
        return manifest.deliveries.contains {
            $0.sink == sink && (files.contains($0.token) || hasShares && DividedFileName($0.token) != nil)
        }
    }

    /// Refuses to lose the pending output of a sink that has been removed, renamed or given another connector.
    private func reportUnclaimedOutput(of sink: String, in manifest: CheckpointManifest) throws(ConnectorError) {
        let hasOutbox = self.hasOutbox(of: sink, in: manifest)
        let hasOutput = hasOutbox || !manifest.isSavepoint && !self.directSinks.contains { $0.name.rawValue == sink }
        // A delivery to a directory is never recorded.
        let isReliable = hasOutbox && (self.job.options.locator == nil || !manifest.isSavepoint)
        let name = WrittenOutput.Sink.title(of: sink)
        let recovery = try self.job.options.recovery(
            from: manifest.number,
            hasOutput: hasOutput,
            .removed(name: name, isRecordReliable: isReliable),
            recorded: try? self.job.options.store?.deliveredCheckpoint(of: sink)
        )
        guard recovery == .abandon else { return }
        let text =
            "checkpoint \(manifest.number) has output for the sink \(name), which has been removed or changed; that "
            + "output is lost unless the earlier run has delivered it"
        self.job.warnings.report(HealthWarning(.lostOutput, .warning, text))
    }

    private mutating func direct(
        _ sink: any StreamSink,
        _ name: WrittenOutput.Sink,
        _ watch: DisorderWatch?
    ) -> any StreamSink {
        self.directSinks.append((name, sink, watch))
        return watch.map { WatchedSink(base: sink, watch: $0) } ?? sink
    }

    var all: [OutboxDelivery] { self.deliveries }
    var orders: [OutputOrder] { self.deliveries.compactMap(\.order) }

    /// Records the number of the stream's splits, because the disorder of a single split is that of the input.
    func noteSplits(count: Int) {
        for order in self.orders { order.noteSplits(count: count) }
        for watch in self.watches { watch.noteSplits(count: count) }
    }

    /// Returns a sink that is written at least once, if it takes the records of an outbox.
    func directMessageSink(named name: String) -> (any StreamSink)? {
        self.directSinks.first {
            $0.name.rawValue == name && ($0.sink as? any ExactlyOnceSink)?.wantsTimeOrder == true
        }?.sink
    }

    /// Fences off earlier runs, and delivers the output of the checkpoint from which the job resumes.
    ///
    /// - Returns: The number of the newest checkpoint that has ever been delivered.
    mutating func open(from manifest: CheckpointManifest?, lastNumber: Int64) throws(ConnectorError) -> Int64 {
        let (number, lastingCount) = (manifest?.number ?? 0, self.deliveries.count)
        try self.addFormerDeliveries(of: manifest)
        var newest = try self.newestPart(after: manifest)
        // Fencing stops the run that owns a sink, so a run with stale state is refused before it fences any sink.
        for delivery in self.deliveries where !self.job.options.allowsDuplicates && !self.isFirstRun {
            let marker = try self.waiting(for: delivery) { () throws(ConnectorError) in try delivery.peek() }
            // Only the marker that is read after fencing can be considered missing.
            try self.job.options.recovery(from: number, .marked(marker ?? 0), recorded: self.recorded(delivery.sink))
        }
        for delivery in self.deliveries {
            let marker = try self.waiting(for: delivery) { () throws(ConnectorError) in try delivery.open() }
            let recorded = try self.recorded(delivery.sink)
            newest = max(newest, marker ?? 0, recorded ?? 0, delivery.partialCheckpoint ?? 0)
            // An existing marker may be about to expire, so postpone the first renewal only if there is no marker yet.
            if marker == nil { self.renewal.noteMove(of: delivery.sink, now: self.job.now) }
            let tokens = manifest?.tokens(of: delivery.sink) ?? []
            let sink = DeliveryRecovery.Sink.marked(marker, partial: delivery.partialCheckpoint)
            switch try self.job.options.recovery(from: number, hasOutput: !tokens.isEmpty, sink, recorded: recorded) {
            case .nothing, .abandon, .refuse: break
            case .redeliver: try self.redeliver(tokens, checkpoint: number, recorded: recorded, by: delivery)
            // The sink refuses an outdated marker. With --allow-duplicates, it restores the marker for later runs.
            case .restoreMarker(let last): try self.redeliver([], checkpoint: last, recorded: last, by: delivery)
            }
        }
        while self.deliveries.count > lastingCount { self.deliveries.removeLast().close() }
        if self.job.members != nil { try self.planWorkers(lastNumber: lastNumber) }
        return newest
    }

    /// Returns the newest checkpoint of which a writer other than the first has delivered its part.
    private func newestPart(after manifest: CheckpointManifest?) throws(ConnectorError) -> Int64 {
        // On a cluster, the log guarantees that no later checkpoint exists.
        guard !self.isFirstRun, self.job.options.trustsSinks || self.job.options.locator == nil else { return 0 }
        var newest: Int64 = 0
        for delivery in self.deliveries {
            guard let divided = delivery.divided else { continue }
            let tokens = manifest?.tokens(of: delivery.sink) ?? []
            let marker = try self.waiting(for: delivery) { () throws(ConnectorError) in
                try divided.newestMarker(besides: tokens)
            }
            try self.job.options.recovery(from: manifest?.number ?? 0, .marked(marker), recorded: nil)
            newest = max(newest, marker ?? 0)
        }
        return newest
    }

    /// Determines which sinks the workers write themselves.
    private func planWorkers(lastNumber: Int64) throws(ConnectorError) {
        for (name, sink, watch) in self.directSinks {
            guard let sharing = sink.capabilities.sharing else { continue }
            var plan = SinkPlan(name)
            (plan.ticket, plan.isWatched) = (sharing.ticket(), watch != nil)
            self.shared.add(plan, watch: watch)
        }
        for delivery in self.deliveries {
            guard let divided = delivery.divided else { continue }
            let plan = try self.waiting(for: delivery) { () throws(ConnectorError) in
                try divided.prepare(lastNumber: lastNumber)
            }
            if let plan { self.shared.add(plan, order: delivery.order) }
        }
    }

    /// Delivers what remains of the output of an earlier run's checkpoint, together with its marker.
    private mutating func redeliver(
        _ tokens: [String],
        checkpoint: Int64,
        recorded: Int64?,
        by delivery: OutboxDelivery
    ) throws(ConnectorError) {
        let trustsSinks: Bool = self.job.options.trustsSinks
        let hasShares = self.job.options.locator?.placement?.shares.isEmpty == false
        let remaining = trustsSinks ? try delivery.remaining(of: tokens, hasShares: hasShares) : tokens
        // A run that is killed after a delivery may have removed the files without recording the delivery.
        if remaining.count < tokens.count, recorded ?? 0 < checkpoint {
            self.job.options.warn(
                "the output of checkpoint \(checkpoint) is no longer in the state directory, and is assumed to have "
                    + "been delivered"
            )
        }
        try self.waiting(for: delivery) { () throws(ConnectorError) in
            try delivery.deliver(remaining, checkpoint: checkpoint, recorded: trustsSinks ? nil : recorded)
        }
        self.renewal.noteMove(of: delivery.sink, now: self.job.now)
        _ = try self.record(checkpoint, delivery.sink)
    }

    private func waiting<Value: Sendable>(
        for delivery: OutboxDelivery,
        _ body: @escaping @Sendable () throws(ConnectorError) -> Value
    ) throws(ConnectorError) -> Value {
        let sink = self.job.endpoints.sinks.first { $0.name == delivery.sink }?.sink
        guard let sink, sink.capabilities.probe != nil else { return try body() }
        return try self.job.waiting(for: sink.summary, graceMilliseconds: Self.graceMilliseconds, body)
    }

    private func recorded(_ sink: WrittenOutput.Sink) throws(ConnectorError) -> Int64? {
        do {
            return try self.job.options.store?.deliveredCheckpoint(of: sink.rawValue)
        } catch {
            throw ConnectorError(.external, retry: .never, "\(error)")
        }
    }

    /// Records that a checkpoint was delivered to a sink.
    ///
    /// Returns false if the disk is full, so that the caller can retry later.
    private func record(_ number: Int64, _ sink: WrittenOutput.Sink) throws(ConnectorError) -> Bool {
        do throws(CheckpointError) {
            try self.job.options.store?.recordDelivery(of: number, to: sink.rawValue)
            Failpoint.deliveryRecorded.reach()
            return true
        } catch {
            if case .disk(let error) = error, error.reason == .noSpace { return false }
            throw ConnectorError(.external, retry: .never, "\(error)")
        }
    }

    /// Whether a delivery or a marker renewal is in progress.
    var areBusy: Bool { !self.inProgress.isEmpty || !self.renewing.isEmpty }

    /// The reason why output cannot be stored or a delivery is being retried, if any.
    var hindrance: String? {
        if let full = self.disk.hindrance ?? self.shared.hindrance {
            return "output is waiting for disk space: \(full)"
        }
        let delivery = self.deliveries.first { self.inProgress[$0.sink] != nil && $0.isBusy && $0.failure != nil }
        return delivery.flatMap { delivery in
            delivery.failure.map { "retrying delivery to \(delivery.sink.rawValue): \($0.message)" }
        } ?? self.statusProbes.outage.map { "\($0.summary) is unreachable: \($0.cause)" }
    }

    /// Starts delivering a checkpoint's output, traced under `span`, and renews the markers of sinks that have been
    /// idle for a long time.
    mutating func start(_ manifest: CheckpointManifest, written: [WrittenOutput], under span: OpenSpan?) {
        let checkpoint = manifest.number
        for delivery in self.deliveries {
            let tokens = manifest.tokens(of: delivery.sink)
            // These files have been divided into due and kept output.
            delivery.remove(written.filter { $0.sink == delivery.sink && !tokens.contains($0.token) }.map(\.token))
            let job = self.job
            guard !tokens.isEmpty else {
                guard self.renewal.isDue(delivery.sink, now: job.now) else { continue }
                self.renewing.insert(delivery.sink)
                delivery.startRenewal(hasDelivered: (try? self.recorded(delivery.sink)) != nil) { job.wakeup.signal() }
                continue
            }
            self.inProgress[delivery.sink] = checkpoint
            self.spans[delivery.sink] = span?.begin("deliver \(delivery.sink.rawValue)")
            let recorded = self.job.options.trustsSinks ? nil : try? self.recorded(delivery.sink)
            job.caller(isCancelled: { false }).run {
                delivery.start(tokens, checkpoint: checkpoint, recorded: recorded ?? nil) { job.wakeup.signal() }
            }
        }
    }

    /// Records the deliveries that have finished, and throws an error if any delivery has failed.
    mutating func check() throws(ConnectorError) {
        // A client library may retry for minutes before a delivery fails.
        self.statusProbes.poll(self.job) { [deliveries = self.deliveries] name in
            deliveries.contains { $0.sink == name && $0.isBusy && $0.failure == nil }
        }
        for delivery in self.deliveries where !delivery.isBusy {
            if self.renewing.remove(delivery.sink) != nil { try self.noteRenewal(by: delivery) }
            guard let number = self.inProgress[delivery.sink] else { continue }
            self.spans.removeValue(forKey: delivery.sink)?.end(failure: delivery.failure?.message)
            if let failure = delivery.failure { throw failure }
            // If the disk is full, the delivery is recorded later. Until then, the sink's marker is the only record of
            // it.
            guard try self.record(number, delivery.sink) else { continue }
            self.renewal.noteMove(of: delivery.sink, now: self.job.now)
            self.inProgress[delivery.sink] = nil
        }
    }

    /// Records the result of a marker renewal.
    ///
    /// A temporary failure is retried later, because no output is waiting.
    ///
    /// Throws an error if the failure is permanent, for example because another run has fenced this one.
    private mutating func noteRenewal(by delivery: OutboxDelivery) throws(ConnectorError) {
        guard let failure = delivery.failure else { return self.renewal.noteMove(of: delivery.sink, now: self.job.now) }
        if failure.retry == .never { throw failure }
        self.renewal.noteFailure(of: delivery.sink, now: self.job.now)
    }

    /// Throws if the stream was asked to stop and is waiting for a sink that cannot be reached.
    ///
    /// `mayBeWriting` is whether the subtasks may be waiting for the sinks that have no outbox.
    mutating func checkStop(mayBeWriting: Bool) throws(ConnectorError) {
        // Output that is drained without checkpoints cannot be written later, so its writers use their full timeout.
        guard self.job.state.withLock({ $0.isStopping }), self.job.options.store != nil || !self.job.options.drains
        else { return }
        try self.stopProbes.check(self.job) { [deliveries = self.deliveries] name in
            deliveries.first { $0.sink == name }?.isBusy ?? mayBeWriting
        }
    }

    /// Waits until everything is delivered.
    mutating func finish() throws(ConnectorError) {
        while self.deliveries.contains(where: \.isBusy) {
            do {
                try self.checkStop(mayBeWriting: false)
            } catch {
                self.abandon()
                throw error
            }
            self.job.wakeup.wait(milliseconds: Self.pollMilliseconds)
        }
        for delivery in self.deliveries { delivery.wait() }
        try self.check()
    }

    /// Aborts the deliveries in progress after the stream has failed.
    mutating func abandon() {
        for delivery in self.deliveries { delivery.abandon() }
        let end = self.job.now + Self.abandonTimeout
        while self.deliveries.contains(where: \.isBusy), self.job.now < end {
            self.job.wakeup.wait(milliseconds: Self.pollMilliseconds)
        }
        for span in self.spans.values { span.end(failure: "the stream failed while its output was being delivered") }
        self.spans = [:]
    }

    func close() {
        for delivery in self.deliveries { delivery.close() }
    }
}
