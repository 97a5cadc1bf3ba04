internal import ConnectorKit
internal import JobsCore
internal import Environment
internal import Platform
internal import Storage
internal import Synchronization
internal import WorkerService

/// A sink that buffers records in files until their checkpoint completes, so that they are then delivered exactly once.
///
/// The files are stored in `outbox/` in the stream's state directory, one for each subtask and epoch that wrote
/// anything.
final class OutboxSink: StreamSink, CapableSink {
    private let base: any ExactlyOnceSink
    private let disk: any Disk
    private let directory: String
    private let order: OutputOrder?

    init(_ base: any ExactlyOnceSink, disk: any Disk, directory: String, order: OutputOrder?) {
        self.order = order
        self.base = base
        self.disk = disk
        self.directory = directory
    }

    var summary: String { self.base.summary }
    var sinkCapabilities: SinkCapabilities { self.base.capabilities.wrapped() }

    var recordForm: OutputForm { self.base.recordForm }

    func prepareStream() throws(ConnectorError) {
        try self.base.prepareStream()
        try self.clean(keeping: [])
    }

    func resumeStream(keeping tokens: [String]) throws(ConnectorError) {
        try self.base.resumeStream(keeping: tokens)
        try self.clean(keeping: Set(tokens))
    }

    /// Removes the files left by earlier runs, except those that a checkpoint refers to.
    private func clean(keeping tokens: Set<String>) throws(ConnectorError) {
        do {
            try self.disk.createDirectory(self.directory)
            for name in try self.disk.list(self.directory) where !tokens.contains(name) {
                try self.disk.remove("\(self.directory)/\(name)")
            }
        } catch {
            throw ConnectorError(.external, retry: .never, "\(error)")
        }
    }

    func makeStreamWriter(
        subtask: Int,
        content: SinkContent,
        wake: @escaping @Sendable () -> Void
    ) throws(ConnectorError) -> any StreamWriter {
        OutboxWriter(
            disk: self.disk,
            directory: self.directory,
            subtask: subtask,
            validate: self.base.capabilities.validate,
            order: self.order
        )
    }
}

/// A writer that stores the records of one subtask in outbox files.
final class OutboxWriter: StreamWriter {
    typealias Validation = (OutputBlock, Int) throws(ConnectorError) -> Void

    private let disk: any Disk
    private let directory: String
    private let subtask: Int
    private let validate: Validation?
    private let order: OutputOrder?
    private var file: RecordFileWriter?
    private var draftCount = 0
    private var hasTimes = false
    private var writtenAt: Int64 = 0

    init(disk: any Disk, directory: String, subtask: Int, validate: Validation? = nil, order: OutputOrder? = nil) {
        self.order = order
        self.validate = validate
        self.disk = disk
        self.directory = directory
        self.subtask = subtask
    }

    private var draft: String { "\(self.directory)/draft-\(self.subtask)-\(self.draftCount)" }

    func write(_ records: OutputBlock, from first: Int) throws(ConnectorError) -> Int {
        try self.validate?(records, first)
        self.noteTimes(of: records, from: first)
        do throws(CheckpointError) {
            let file = try self.openFile()
            try file.append(records, from: first)
        } catch {
            throw Self.failure(error)
        }
        return records.count - first
    }

    /// Orders output without any times by the time at which it is written, as at-least-once output is.
    private func noteTimes(of records: OutputBlock, from first: Int) {
        guard let order = self.order else { return }
        order.noteWritten(records, from: first)
        self.hasTimes = self.hasTimes || (first..<records.count).contains { records.eventTime($0) != .min }
        guard !self.hasTimes else { return }
        self.writtenAt = max(self.writtenAt, SystemWallClock().millisecondsSince1970)
        records.setEventTimes(milliseconds: self.writtenAt, from: first)
    }

    private func openFile() throws(CheckpointError) -> RecordFileWriter {
        if let file = self.file { return file }
        let file = try RecordFileWriter(path: self.draft, on: self.disk)
        self.file = file
        return file
    }

    func flush() throws(ConnectorError) -> Bool { true }

    func endEpoch(_ checkpoint: Int64) throws(ConnectorError) -> [String] {
        guard let file = self.file else { return [] }
        let name = "\(checkpoint)-\(self.subtask)"
        do {
            Failpoint.outboxWritten.reach()
            try file.finish()
            try self.disk.rename(self.draft, to: "\(self.directory)/\(name)")
            try self.disk.synchronizeDirectory(self.directory)
            Failpoint.outboxSynced.reach()
        } catch let error as CheckpointError {
            throw Self.failure(error)
        } catch {
            throw ConnectorError(.external, retry: .never, "\(error)")
        }
        self.file = nil
        self.draftCount += 1
        return [name]
    }

    private static func failure(_ error: CheckpointError) -> ConnectorError {
        ConnectorError(.external, retry: .never, "\(error)")
    }

    func close() { self.file = nil }
}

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
    private let route: Route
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
        isStopping: @escaping @Sendable () -> Bool = { false }
    ) {
        self.sink = sink
        self.isStopping = isStopping
        self.order = order
        self.route = Route(delivery: delivery)
        self.disk = disk
        self.directory = directory
    }

    var isBusy: Bool { self.state.withLock { $0.isBusy } }

    var failure: ConnectorError? { self.state.withLock { $0.failure } }

    var partialCheckpoint: Int64? { self.route.delivery.capabilities.partialCheckpoint?() }

    /// Returns the last delivered checkpoint without fencing, or nil if it is unknown.
    func peek() throws(ConnectorError) -> Int64? { try self.route.delivery.capabilities.peek?() }

    /// Returns the tokens whose files have not been removed by a delivery.
    func remaining(of tokens: [String]) throws(ConnectorError) -> [String] {
        do {
            return tokens.filter(Set(try self.disk.list(self.directory)).contains)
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
        let block = OutputBlock()
        var reader = RecordFileReader(paths: tokens.map { "\(self.directory)/\($0)" }, on: self.disk)
        let sorter = self.resumesByCount ? nil : self.order?.makeSorter()
        defer { sorter?.removeScratchFiles() }
        var merge: RecordMerge?
        // A failed attempt delivers nothing, so its records must not count as the newest ones.
        var disorder = self.order?.disorder?.measured
        let outcome = try self.route.delivery.deliver(checkpoint: checkpoint, recorded: recorded) {
            () throws(ConnectorError) -> OutputBlock? in
            // The sink has already begun its transaction by the time it requests records.
            Failpoint.transactionBegun.reach()
            do throws(CheckpointError) {
                if merge == nil, let sorter { merge = try self.order?.merge(tokens, with: sorter) }
                if merge == nil { try reader.read(into: block) } else { try merge?.read(into: block) }
                disorder?.add(block, 0..<block.count, now: SystemWallClock().millisecondsSince1970)
                if block.count > 0 { return block }
                Failpoint.recordsWritten.reach()
                return nil
            } catch {
                throw ConnectorError(.external, retry: .never, "\(error)")
            }
        }
        try Self.check(outcome, checkpoint: checkpoint)
        Failpoint.transactionCommitted.reach()
        if let disorder { self.order?.disorder?.update { $0 = disorder } }
        for token in tokens { try? self.disk.remove("\(self.directory)/\(token)") }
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
        }
    }

    /// Starts renewing the sink's delivery marker, which records the last delivered checkpoint, so that it does not
    /// expire.
    ///
    /// ``isBusy`` is true until the renewal has finished.
    func startRenewal(then wake: @escaping @Sendable () -> Void) {
        self.start(then: wake) { () throws(ConnectorError) in try self.route.delivery.renew() }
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
