internal import ConnectorKit
internal import Environment
internal import JobsCore
internal import Locks
internal import Platform
internal import Storage
internal import WorkerService

/// The component that delivers checkpointed records to an exactly-once sink.
///
/// Deliveries run sequentially on a dedicated thread, because they block on the external system.
///
/// Isolation: one thread starts deliveries and queries their status, and another runs them.
final class OutboxDelivery: Sendable {
    struct State {
        var isBusy = false
        var isAbandoned = false

        /// The error of the last attempt, whether it is being retried or has failed permanently.
        var failure: ConnectorError?
    }

    /// The delivery for one of the job's sinks.
    // SAFETY: used by the creating thread before the delivery thread starts, and only by the delivery thread
    // afterwards. Any thread may interrupt it.
    private struct Route: @unchecked Sendable {
        let delivery: any StreamDelivery
    }

    let sink: WrittenOutput.Sink
    let order: OutputOrder?

    /// The other writers of the sink, or nil if it cannot have any.
    let divided: DividedDelivery?
    let cutter: OutputCutter
    private let route: Route
    private let claim: SinkClaim?
    private let disk: any Disk
    private let directory: String
    private let state = Mutex(State())
    private let threads = Mutex<PinnedThreads?>(nil)

    /// A signal that interrupts the wait between attempts.
    private let wakeup = Wakeup()
    private let clock = SystemMonotonicClock()

    /// Returns whether the stream has been asked to stop.
    private let isStopping: @Sendable () -> Bool

    /// The polling interval for checking whether the stream is stopping while waiting to retry.
    private static let pollMilliseconds: Int64 = 500

    init(
        sink: WrittenOutput.Sink,
        delivery: any StreamDelivery,
        disk: any Disk,
        directory: String,
        order: OutputOrder? = nil,
        divided: DividedDelivery? = nil,
        claim: SinkClaim? = nil,
        isStopping: @escaping @Sendable () -> Bool = { false }
    ) {
        self.sink = sink
        self.isStopping = isStopping
        (self.order, self.divided, self.claim) = (order, divided, claim)
        self.cutter = OutputCutter(
            directory: directory,
            division: divided?.division,
            memoryBytes: order?.memoryBytes ?? 0
        )
        self.route = Route(delivery: ReclaimingDelivery.wrapping(delivery))
        self.disk = disk
        self.directory = directory
    }

    var isBusy: Bool { self.state.withLock { $0.isBusy } }

    var failure: ConnectorError? { self.state.withLock { $0.failure } }

    var partialCheckpoint: Int64? { self.route.delivery.capabilities.partialCheckpoint?() }

    /// Returns the last delivered checkpoint without fencing, or nil if it is unknown.
    func peek() throws(ConnectorError) -> Int64? { try self.route.delivery.capabilities.peek?() }

    /// Returns the tokens whose files have not been removed by a delivery.
    ///
    /// The files in the shares of a checkpoint stay until it is obsolete.
    func remaining(of tokens: [String], hasShares: Bool = false) throws(ConnectorError) -> [String] {
        do {
            let names = Set(try self.disk.list(self.directory))
            return tokens.filter { names.contains($0) || hasShares && DividedFileName($0) != nil }
        } catch {
            throw ConnectorError(.external, retry: .never, "\(error)")
        }
    }

    /// Fences off earlier runs and returns the number of the last checkpoint that was delivered.
    func open() throws(ConnectorError) -> Int64? {
        Failpoint.fenceBegun.reach()
        let marker = try self.route.delivery.open()
        Failpoint.markerRead.reach()
        return marker
    }

    /// Delivers a checkpoint's files and removes them, retrying transient errors for as long as ``DeliveryRetryPolicy``
    /// allows.
    func deliver(_ tokens: [String], checkpoint: Int64, recorded: Int64?) throws(ConnectorError) {
        var retryPolicy = DeliveryRetryPolicy(now: self.now)
        while true {
            do {
                // The markers precede the first output. Later output does not wait for their renewal.
                if recorded == nil, !tokens.isEmpty {
                    try self.claim?.check()
                    try self.claim?.record()
                }
                return try self.deliverOnce(tokens, checkpoint: checkpoint, recorded: recorded)
            } catch {
                guard case .after(let pause) = error.retry, !self.isAbandoned,
                    let wait = retryPolicy.pause(pause.milliseconds, now: self.now, isStopping: self.isStopping())
                else { throw error }
                self.state.withLock { $0.failure = error }
                self.wait(milliseconds: wait)
                guard !self.isAbandoned else { throw error }
            }
        }
    }

    private var now: Int64 { self.clock.now.milliseconds }

    private var isAbandoned: Bool { self.state.withLock { $0.isAbandoned } }

    /// Sleeps for the given time, but returns early if the stream is asked to stop or the delivery is abandoned.
    private func wait(milliseconds: Int64) {
        let (end, wasStopping) = (self.now + milliseconds, self.isStopping())
        while !self.isAbandoned, self.isStopping() == wasStopping {
            let left = end - self.now
            guard left > 0 else { return }
            self.wakeup.wait(milliseconds: min(left, Self.pollMilliseconds))
        }
    }

    /// Whether an interrupted delivery resumes at a record's number, which requires the stored order of the records.
    private var resumesByCount: Bool { self.route.delivery.capabilities.partialCheckpoint != nil }

    /// Orders the files of a checkpoint that is about to be stored, if its delivery cannot do so.
    func prepare(_ tokens: [String], checkpoint: Int64) throws(ConnectorError) {
        guard self.resumesByCount else { return }
        do {
            // The manifest of an abandoned checkpoint may still refer to the other files.
            try self.order?.rewrite(tokens.filter { $0.hasPrefix("\(checkpoint)-") })
        } catch {
            throw ConnectorError(.external, retry: .never, "\(error)")
        }
    }

    private func deliverOnce(_ tokens: [String], checkpoint: Int64, recorded: Int64?) throws(ConnectorError) {
        let (names, capabilities) = (tokens.compactMap { DividedFileName($0) }, self.route.delivery.capabilities)
        let plain = tokens.filter { DividedFileName($0) == nil }
        capabilities.confine?(names.partitions(of: 0))
        if names.isEmpty {
            try self.send(checkpoint: checkpoint, recorded: recorded) { plain }
        } else {
            try self.send(names, and: plain, checkpoint: checkpoint, recorded: recorded)
        }
        self.remove(tokens)
    }

    func remove(_ tokens: [String]) { for token in tokens { try? self.disk.remove("\(self.directory)/\(token)") } }

    /// Delivers a checkpoint together with the other writers, and commits after them.
    private func send(
        _ names: [DividedFileName],
        and plain: [String],
        checkpoint: Int64,
        recorded: Int64?
    ) throws(ConnectorError) {
        guard let divided else {
            let message =
                "the output of checkpoint \(checkpoint) was written for another kind of sink; undo that change"
            throw ConnectorError(.user, retry: .never, message)
        }
        let (own, others) = divided.divide(names, checkpoint: checkpoint)
        let (isCancelled, include) = ({ self.isAbandoned }, self.route.delivery.capabilities.include)
        defer { for name in own { try? self.disk.remove("\(self.directory)/\(name.stem)") } }
        let finish = { () throws(ConnectorError) -> [String] in
            let receipts = try divided.finish(isCancelled: isCancelled)
            Failpoint.partsDelivered.reach()
            return receipts
        }
        include?(
            StagedParts(
                start: { ticket throws(ConnectorError) in
                    try divided.start(others, ticket: ticket, isCancelled: isCancelled)
                },
                finish: finish
            )
        )
        defer { include?(nil) }
        try self.send(checkpoint: checkpoint, recorded: recorded) { () throws(ConnectorError) in
            if include == nil { try divided.start(others, ticket: nil, isCancelled: isCancelled) }
            return plain + (try divided.extract(own, to: self.directory))
        } beforeCommit: { () throws(ConnectorError) in
            guard include == nil else { return }
            divided.countPartitions()
            _ = try finish()
        }
    }

    /// Makes one attempt to deliver the records of a writer other than the first.
    func deliverPart(_ tokens: [String], checkpoint: Int64, to partitions: WriterPartitions?) throws(ConnectorError) {
        self.route.delivery.capabilities.confine?(partitions)
        try self.send(checkpoint: checkpoint, recorded: nil) { tokens }
    }

    /// Stores the records of the given files for the manager's commit, and returns the receipt.
    func stage(_ tokens: [String], ticket: String) throws(ConnectorError) -> String {
        guard let stage = self.route.delivery.capabilities.stage else {
            throw ConnectorError(.internal, retry: .never, "the sink cannot stage records")
        }
        var (reader, block) = (
            RecordFileReader(paths: tokens.map { "\(self.directory)/\($0)" }, on: self.disk), OutputBlock()
        )
        return try stage(ticket) { () throws(ConnectorError) -> OutputBlock? in
            do { try reader.read(into: block) } catch { throw ConnectorError(.external, retry: .never, "\(error)") }
            return block.count > 0 ? block : nil
        }
    }

    /// Runs one transaction of the sink; `files` returns the names of the record files once they are needed.
    private func send(
        checkpoint: Int64,
        recorded: Int64?,
        files: () throws(ConnectorError) -> [String],
        beforeCommit: () throws(ConnectorError) -> Void = {}
    ) throws(ConnectorError) {
        let block = OutputBlock()
        let sorter = self.resumesByCount ? nil : self.order?.makeSorter()
        defer { sorter?.removeScratchFiles() }
        var (reader, merge): (RecordFileReader?, RecordMerge?)
        // A failed attempt delivers nothing, so its records must not count as the newest ones.
        var disorder = self.order?.disorder?.measured
        let outcome = try self.route.delivery.deliver(checkpoint: checkpoint, recorded: recorded) {
            () throws(ConnectorError) -> OutputBlock? in
            // The sink has already begun its transaction by the time it requests records.
            Failpoint.transactionBegun.reach()
            let tokens = reader == nil ? try files() : nil
            do throws(CheckpointError) {
                if let tokens {
                    reader = RecordFileReader(paths: tokens.map { "\(self.directory)/\($0)" }, on: self.disk)
                    if let sorter { merge = try self.order?.merge(tokens, with: sorter) }
                }
                if merge == nil { try reader?.read(into: block) } else { try merge?.read(into: block) }
            } catch {
                throw ConnectorError(.external, retry: .never, "\(error)")
            }
            disorder?.add(block, 0..<block.count, now: SystemWallClock().millisecondsSince1970)
            if block.count > 0 { return block }
            try beforeCommit()
            Failpoint.recordsWritten.reach()
            return nil
        }
        try Self.check(outcome, checkpoint: checkpoint)
        Failpoint.transactionCommitted.reach()
        guard let disorder else { return }
        self.order?.disorder?.update { known in
            let others = known.greatest
            known = disorder
            known.note(others)
        }
    }

    private static func check(_ outcome: DeliveryOutcome, checkpoint: Int64) throws(ConnectorError) {
        switch outcome {
        case .delivered, .wasDelivered: return
        case .markerMissing:
            throw ConnectorError(
                .external,
                retry: .never,
                "cannot determine whether checkpoint \(checkpoint) was delivered: the output topic's commit marker is "
                    + "missing (brokers discard the offsets of idle groups), or this is a different cluster; pass "
                    + "--allow-duplicates to deliver it anyway"
            )
        case .markerAbove(let marker):
            throw ConnectorError(
                .external,
                retry: .never,
                "cannot deliver checkpoint \(checkpoint): checkpoint \(marker) has already been delivered, so this run "
                    + "would repeat existing output; pass --allow-duplicates to deliver it anyway"
            )
        }
    }

    /// Starts a delivery.
    ///
    /// ``isBusy`` is true until it is done.
    func start(_ tokens: [String], checkpoint: Int64, recorded: Int64?, then wake: @escaping @Sendable () -> Void) {
        self.start(then: wake) { () throws(ConnectorError) in
            try self.deliver(tokens, checkpoint: checkpoint, recorded: recorded)
            self.claim?.renew()
        }
    }

    /// Starts renewing the sink's delivery marker, which records the last delivered checkpoint, so that it does not
    /// expire.
    ///
    /// ``isBusy`` is true until the renewal has finished.
    func startRenewal(hasDelivered: Bool = false, then wake: @escaping @Sendable () -> Void) {
        self.start(then: wake) { () throws(ConnectorError) in
            try self.renew()
            if hasDelivered { self.claim?.renew() }
        }
    }

    /// Renews the markers, of which the first writer's must expire first because it decides whether a run may resume.
    func renew() throws(ConnectorError) {
        try self.route.delivery.renew()
        try self.divided?.renew { self.isAbandoned }
    }

    private func start(
        then wake: @escaping @Sendable () -> Void,
        _ effect: @escaping @Sendable () throws(ConnectorError) -> Void
    ) {
        self.state.withLock { $0.isBusy = true }
        let caller = ConnectorCaller(warn: ConnectorCaller.current?.warn) { false }
        let body: @Sendable (Int) -> Void = { _ in
            var failure: ConnectorError?
            do throws(ConnectorError) { try caller.run(effect) } catch { failure = error }
            self.state.withLock { state in
                state.failure = failure
                state.isBusy = false
            }
            wake()
        }
        do {
            self.wait()
            try self.threads.withLock { held throws(EnvironmentError) in
                held = try PinnedThreads(count: 1, name: "weir-deliver", isPinned: false, body: body)
            }
        } catch {
            self.state.withLock { state in
                state.isBusy = false
                state.failure = ConnectorError(.external, retry: .never, "\(error)")
            }
        }
    }

    /// Interrupts the current delivery, whatever its outcome, and prevents further attempts.
    func abandon() {
        self.state.withLock { $0.isAbandoned = true }
        self.route.delivery.interrupt()
        self.wakeup.signal()
    }

    /// Waits for the delivery in progress to finish.
    func wait() { self.threads.withLock { $0.take()?.join() } }

    func close() {
        self.threads.withLock { $0.take()?.join() }
        self.route.delivery.close()
    }
}
