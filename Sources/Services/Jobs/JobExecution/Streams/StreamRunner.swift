internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import JobPlan
internal import JobsCore
internal import Locks
internal import Platform
internal import SimulationSwitch
internal import Storage
internal import WorkerService

/// The control thread of a stream, which starts its subtasks, sends them ticks, and drives its checkpoints.
struct StreamRunner {
    let job: StreamJob
    let worker: any StreamExecution

    /// The checkpoint writer, or nil if no checkpoints are taken or the stream has not started.
    private(set) var writer: CheckpointWriter?
    var coordinator: CheckpointCoordinator
    var pace: CheckpointPace = CheckpointPace()
    var keeper: OutputKeeper
    var ledger = EpochLedger<WrittenOutput>()
    var parts: [Int64: [StreamSubtaskID: SubtaskSnapshot]] = [:]

    /// The time from the start of the newest checkpoint to the last snapshot that a source has reported for it.
    var barriers: ClosedRange<Int64> = 0...0

    /// The time until which a reader of the newest checkpoint has delayed early checkpoints.
    var heldUntil: Int64 = 0

    /// The snapshots of finished subtasks, which are included in every later checkpoint.
    var finished: [StreamSubtaskID: SubtaskSnapshot] = [:]
    /// The newest checkpoint for which a running subtask has reported a snapshot.
    private(set) var lastBarrier: Int64 = 0
    private(set) var splitCount = 0
    /// The source of each split, and the name that the source uses for the split.
    var knownSplits: [String: SourceSplit] = [:]
    var settledSplits = SettledSplits()
    var hasForgottenSplits = false

    /// The restored splits that checkpoints keep even if no subtask reads them.
    private(set) var unassignedSplits: [SplitProgress] = []
    private var hasAssigned = false
    private var silence: SilenceWatch?
    private var drain = UpstreamDrain()
    private var isStopRequested = false
    private var hasStopped = false
    private var discovery = SplitDiscovery()
    private var statusAt: Int64 = 0
    var recovery: StreamRecovery
    private(set) var witness: InputWitness?

    /// The obsolete checkpoints to remove when the stream ends.
    ///
    /// Until then, window state may still be read from them.
    var surplus: [Int64] = []

    /// The number of the end-of-input checkpoint, once its output has been delivered.
    var endNumber: Int64?
    var deliveries: StreamDeliveries
    let transactionalGroups: [[Int]]
    let separateTables: SeparateTables
    var view: (schedule: ViewSchedule, input: ViewInput)?
    var hasRested: Bool = false
    var hasSeenSnapshot: Bool = false

    /// The interval between ticks.
    static let tickMilliseconds: Int64 = 100

    /// The interval between the ticks of a view that only waits for a commit, whose end wakes it.
    private static let commitTickMilliseconds: Int64 = 500

    /// The interval between writes of the status file that `weir why` reads.
    static let statusMilliseconds: Int64 = 1_000

    init(job: StreamJob) {
        self.job = job
        self.recovery = StreamRecovery.find(job)
        self.deliveries = StreamDeliveries(job, after: self.recovery)
        self.worker = job.makeExecution(
            endpoints: self.deliveries.endpoints,
            begin: self.recovery.start,
            output: self.deliveries.shared
        )
        var configuration = job.options.checkpoints
        // In-flight records are keyed by their stage's position in a linear chain, so a dataflow, which is a graph,
        // takes only aligned checkpoints.
        if job.stream.isDataflow { configuration.alignmentTimeout = .max }
        // A view has its own schedule.
        if job.options.view != nil { configuration.interval = nil }
        // An unaligned checkpoint would publish the results of a part of a source transaction.
        self.transactionalGroups = job.endpoints.sources.transactionalGroups
        self.separateTables = SeparateTables(of: job)
        if !self.transactionalGroups.isEmpty || job.options.readsViews { configuration.alignmentTimeout = .max }
        self.coordinator = CheckpointCoordinator(
            configuration: configuration,
            subtaskCount: job.subtaskCount,
            retained: self.recovery.retained,
            lastNumber: self.recovery.lastNumber
        )
        self.keeper = OutputKeeper(job, restored: self.recovery.start.state)
        self.silence = job.options.untilIdle.map { SilenceWatch(limit: $0) }
        job.state.withLock { state in
            state.worker = self.worker
            state.checkpoints.restored = self.recovery.start.state.map {
                (
                    $0.manifest.number, $0.manifest.counts ?? [:], $0.manifest.createdAt,
                    $0.manifest.viewInput.coveredAt != nil
                )
            }
            state.note = self.recovery.note ?? job.options.note
        }
        if let manifest = self.recovery.start.state?.manifest {
            job.warnings.history.withLock { $0.restore(manifest.warnings, doubt: manifest.viewInput.doubt) }
            job.restoreMismatches(from: manifest)
            job.warnOfDamagedCounts(in: manifest)
            for (name, ends) in job.outputEnds { ends.restore(manifest[endsOf: name]) }
            self.hasForgottenSplits = manifest.hasForgottenSplits
        }
        if let text = self.recovery.changedDefinitions {
            job.warnings.report(.init(.changedDefinitions, .problem, text))
        }
        if let text = self.recovery.changedAggregates { job.warnings.report(.init(.changedDefinitions, .note, text)) }
        if let text = self.recovery.changedProgram { job.options.inform(text) }
    }

    mutating func run() {
        var isPrepared = false
        do throws(ConnectorError) {
            if let problem = self.recovery.problem ?? self.deliveries.problem { throw problem }
            try self.checkClaimsEarly()
            // List the input first, so that existing output is replaced only if there is something to read.
            let splits = try self.findSplits()
            self.unassignedSplits = self.recovery.splits.values.filter { $0.isFinished || self.keepsPosition(of: $0) }
                .sorted { $0.name < $1.name }
            let tables = try self.readTables()
            try self.prepare()
            isPrepared = true
            try self.claimSinks()
            try self.warnOfConstraints()
            Failpoint.sinksResumed.reach()
            self.deliveries.noteSplits(count: splits.count + self.job.delayedSplitCount)
            let newest = try self.deliveries.open(from: self.recovery.manifest, lastNumber: self.recovery.lastNumber)
            self.coordinator.skipNumbers(through: newest)
            try self.refuseDiscardedState(splits)
            try self.releaseKeptOutput()
            self.prepareView(splits)
            try self.startThreads(tables, splits)
            // A failure during the start could not cancel the subtasks that did not exist yet.
            let failure = self.job.state.withLock { state in
                if state.failure == nil { state.phase = .running }
                return state.failure
            }
            if let failure, !RestoredFault.workerLostDuringStart.isActive { self.job.fail(failure) }
            self.assign(splits)
            self.checkpointStartPositions()
        } catch {
            self.deliveries.abandon()
            // Release the sinks, so that a restarted stream can use them.
            if isPrepared { self.abortSinks() }
            return self.noteFailedStart(error)
        }
        self.loop()
        self.worker.join()
        for number in self.surplus { self.writer?.remove(number) }
        self.writer?.close()
        self.end()
        self.job.writeStatus()
    }

    // MARK: Start

    private mutating func startThreads(_ tables: [LookupTable], _ splits: [AssignedSplit]) throws(ConnectorError) {
        let job = self.job
        job.state.withLock { $0.spans.begin(job.stream.subtasks(0..<job.stream.parallelism)) }
        let base = self.recovery.start.state?.base
        do {
            let beginning = Dictionary(grouping: splits, by: \.part).mapValues { splits in
                splits.map { StreamSplit(name: $0.localName, position: $0.position, recordTime: $0.recordTime) }
            }
            let witness = InputWitness(job.endpoints.sources, beginning: beginning) { error in
                job.fail(JobFailure(error))
            }
            self.witness = witness
            self.writer = try job.options.store.map { [holdsOutput = !self.deliveries.all.isEmpty] store in
                try CheckpointWriter(store, of: job, base: base, witness: witness, holdsOutput: holdsOutput)
            }
            try self.worker.start(tables)
        } catch {
            self.writer?.close()
            throw ConnectorError(.external, retry: .never, "\(error)")
        }
    }

    var sinks: [(name: WrittenOutput.Sink, sink: any StreamSink)] { self.deliveries.endpoints.sinks }

    private mutating func findSplits() throws(ConnectorError) -> [AssignedSplit] {
        let (job, known) = (self.job, self.recovery.splits.mapValues(\.position))
        job.endpoints.sources.reportWarnings { [warnings = job.warnings] in warnings.report($0) }
        let framings = job.stream.graph.sources.enumerated().flatMap { index, source in
            source.parts.map { _ in job.stream.framing(of: index) }
        }
        self.watchCatalogs()
        let owner = try self.logOwner()
        let found = try self.job.waiting(for: job.endpoints.sources.summary) { () throws(ConnectorError) in
            try job.endpoints.sources.findSplits(framing: { framings[$0] }, known: known, owner: owner) { reason in
                job.state.withLock { $0.startWait = reason }
            }
        }
        self.recovery.resumed.match(found, of: job.endpoints.sources)
        try self.refuseChangedInput(found)
        return found.filter { $0.split == nil || !self.recovery.isFinished($0.name) }.map { self.assigned($0) }
    }

    /// Returns the given split together with the position at which reading starts or resumes.
    private func assigned(_ split: FoundSplit) -> AssignedSplit {
        let known = self.recovery.splits[split.formerName ?? split.name]
        var assigned = AssignedSplit(
            split,
            position: known?.position ?? split.position,
            latest: known?.latest ?? WatermarkTracker.none,
            recordTime: known?.recordTime
        )
        assigned.gap = known?.gap ?? 0
        return assigned
    }

    /// Requests an initial checkpoint immediately, to record the start positions.
    ///
    /// Otherwise a source that starts at the end of its log would start at a different position after a crash.
    private mutating func checkpointStartPositions() {
        let options = self.job.options
        guard options.store != nil, options.checkpoints.interval != nil,
            self.recovery.manifest == nil || options.takesOver,
            !self.job.endpoints.sources.areBounded, !self.awaitsSnapshot()
        else { return }
        self.perform(self.coordinator.step(.requested(now: self.job.now)))
    }

    /// Assigns splits to the source subtasks round-robin, except that an ordered source, or a group of
    /// transactional sources, is read by a single subtask.
    private mutating func assign(_ splits: [AssignedSplit]) {
        let parallelism = self.job.stream.parallelism
        var shares = Array(repeating: [AssignedSplit](), count: parallelism)
        for split in splits where self.knownSplits[split.name] == nil {
            self.knownSplits[split.name] = SourceSplit(part: split.part, localName: split.localName)
            let ordered = self.job.stream.graph.sources.firstIndex { $0.isOrdered && $0.parts.contains(split.part) }
            let group = self.transactionalGroups.firstIndex { $0.contains(split.part) }
            let subtask = (group ?? ordered ?? self.splitCount) % parallelism
            shares[subtask].append(split)
            if !self.hasAssigned { self.keeper.noteAssigned(split.name, to: subtask) }
            self.splitCount += 1
            if self.hasAssigned { self.job.warnOfShortDelay(afterAdding: split) }
        }
        // The stream of a view never ends, because its last checkpoint would have no state.
        let isBounded = self.job.endpoints.sources.areBounded && self.view == nil
        for (subtask, share) in shares.enumerated() {
            // The first assignment is sent even if it is empty, because a subtask must know that it has nothing to
            // read.
            if !share.isEmpty || !self.hasAssigned { self.worker.post(.add(share), to: subtask) }
            if isBounded { self.worker.post(.noMoreSplits, to: subtask) }
        }
        self.hasAssigned = true
        self.deliveries.noteSplits(count: self.splitCount + self.job.delayedSplitCount)
    }

    // MARK: Running

    private mutating func loop() {
        var tickedAt: Int64 = 0
        while self.job.state.withLock({ $0.ended < self.job.subtaskCount }) {
            self.takeEvents()
            var interval = self.observeView(tickedAt: tickedAt)
            if self.awaitsOnlyCommit { interval = Self.commitTickMilliseconds }
            let now = self.job.now
            if now - tickedAt >= interval {
                tickedAt = now
                self.tick(now)
                self.hurrySources()
            }
            let isRunning = !self.isStopRequested && self.job.state.withLock { $0.failure == nil && !$0.isStopping }
            let earlyAt = isRunning && self.noteDeliveries() ? self.checkpointEarly(now) : nil
            // An event, such as the end of a checkpoint, must not postpone the tick that starts the next checkpoint.
            self.job.wakeup.wait(milliseconds: max(min(tickedAt + interval, earlyAt ?? .max) - self.job.now, 1))
        }
        self.takeEvents()
        // A checkpoint that is still being written must be completed.
        self.writer?.drain()
        self.takeEvents()
    }

    private var awaitsOnlyCommit: Bool {
        self.view?.schedule.hasStartedEverything == true && self.coordinator.pendingNumber != nil && !self.mayBeWriting
    }

    private mutating func tick(_ now: Int64) {
        // An idle view ticks rarely, so its readers must see the files that this tick finds.
        if self.view != nil { self.discover(now) }
        self.post(.tick(now))
        if self.view == nil { self.discover(now) }
        self.show(now)
        self.keeper.noteOutput(of: self.deliveries.all, now: now)
        guard self.noteDeliveries() else { return }
        if !self.isStopRequested, self.isStopDue(now) { self.requestStop(now) }
        if self.job.options.store != nil, self.isStopRequested || !self.awaitsSnapshot() {
            self.perform(self.coordinator.step(.tick(now: now)))
        }
        guard self.coordinator.pendingNumber == nil, self.view?.schedule.startsCheckpoint(now: now) == true else {
            return
        }
        self.perform(self.coordinator.step(.requested(now: now)))
    }

    /// Records the deliveries that have ended, and returns whether a checkpoint may start.
    private mutating func noteDeliveries() -> Bool {
        do throws(ConnectorError) {
            try self.deliveries.check()
            try self.deliveries.checkStop(mayBeWriting: self.mayBeWriting)
        } catch {
            self.job.fail(JobFailure(error))
        }
        // A checkpoint starts only after the previous one has been delivered, so at most one is undelivered.
        return !self.deliveries.areBusy
            && self.job.state.withLock { state in
                state.checkpoints.deliveringSince = nil
                return state.failure == nil
            }
    }

    /// Updates the stream's metrics and status file.
    private mutating func show(_ now: Int64) {
        self.job.sample()
        let (isBusy, hindrance) = (self.deliveries.areBusy, self.deliveries.hindrance)
        self.job.state.withLock { state in
            state.deliveryProblem = hindrance
            if isBusy != (state.checkpoints.deliveringSince != nil) {
                state.checkpoints.deliveringSince = isBusy ? now : nil
            }
        }
        // A view reports to its manager instead.
        guard now - self.statusAt >= Self.statusMilliseconds, self.view == nil else { return }
        self.statusAt = now
        self.job.writeStatus()
    }

    private mutating func discover(_ now: Int64) {
        let staleAt = self.view?.schedule.listingDueAt
        guard !self.job.endpoints.sources.areBounded || staleAt != nil else { return }
        do throws(ConnectorError) {
            self.assign(try self.discovery.poll(self.job, now: now, staleAt: staleAt).map { self.assigned($0) })
            guard let staleAt, self.discovery.hasListed(self.job, after: staleAt) else { return }
            let assignedAt = self.job.now
            self.view?.schedule.noteListed(now: assignedAt)
            // Even an empty assignment ends the long pause between the scans of a subtask with many idle splits.
            self.post(.add([]))
        } catch {
            self.job.fail(JobFailure(error))
        }
    }

    func post(_ message: StreamMessageToSource) {
        for subtask in 0..<self.job.stream.parallelism { self.worker.post(message, to: subtask) }
    }

    private mutating func takeEvents() {
        let events = self.job.state.withLock { exchange(&$0.events, with: []) }
        for event in events {
            switch event {
            case .snapshot(let snapshot, let subtask, let number):
                self.lastBarrier = max(self.lastBarrier, number)
                self.take(snapshot, of: subtask, checkpoint: number)
            case .stored(let number, let result): self.noteStored(number, result)
            case .finished(let snapshot, let subtask):
                self.finished[subtask] = SubtaskSnapshot(content: snapshot.content, outputs: [])
                guard let number = self.coordinator.pendingNumber, self.parts[number]?[subtask] == nil else {
                    // Output written after the subtask's snapshot for the pending checkpoint belongs to the next
                    // checkpoint.
                    self.ledger.add(snapshot.outputs, of: self.coordinator.upcomingNumber)
                    continue
                }
                self.take(snapshot, of: subtask, checkpoint: number)
            }
        }
    }

    // MARK: Stop

    private mutating func isStopDue(_ now: Int64) -> Bool {
        let isStopping = self.job.state.withLock { $0.isStopping }
        // Without --drain there is no reason to wait: the stream either resumes later or drops its open windows.
        if isStopping || self.job.options.onlyAligns, !self.job.options.drains { return true }
        guard self.job.options.drains || self.silence != nil else { return false }
        let hasUpstream = self.job.options.hasUpstream()
        // If only this stream is cancelled, its upstream jobs keep running, so do not wait for them.
        if isStopping, hasUpstream, !self.job.options.isProgramStopping() { return true }
        let advance = self.job.counters.advance(ofSplits: self.splitCount)
        let upstream = self.drain.step(hasUpstream: hasUpstream, advance: advance, isStopping: isStopping, now: now)
        guard isStopping else { return self.isIdle(now) && upstream == .stop }
        if upstream == .timedOut {
            let message: String =
                "cannot drain the stream: it has not read the output of its upstream jobs \(UpstreamDrain.catchUpLimit / 1_000) s "
                + "after their end; let it catch up before stopping it, or use --until-idle"
            self.job.fail(JobFailure(ConnectorError(.external, retry: .never, message)))
            return false
        }
        return upstream != .wait
    }

    private mutating func isIdle(_ now: Int64) -> Bool {
        let counters = self.job.counters
        let verdict = self.silence?.verdict(
            count: counters.inputRecords,
            advance: counters.advance(ofSplits: self.splitCount),
            isHindered: counters.warning != nil,
            now: now
        )
        switch verdict {
        case nil, .ongoing: return false
        case .silent: return true
        case .unanswered:
            self.job.fail(JobFailure(self.unansweredError))
            return false
        }
    }

    private var unansweredError: ConnectorError {
        let seconds = SilenceWatch.responseTimeout / 1_000
        let reason = self.job.counters.warning.map { " (\($0))" } ?? ""
        let message =
            "--until-idle cannot determine whether any input is left: the source did not respond for \(seconds) "
            + "s\(reason); make sure that it is reachable and run the job again"
        return ConnectorError(.external, retry: .never, message)
    }

    /// Stops the stream, after a final checkpoint if it has a checkpoint store and is not draining.
    private mutating func requestStop(_ now: Int64) {
        self.isStopRequested = true
        // The checkpoint at the end of a drain follows the closing of the readers, which can then acknowledge nothing.
        if self.isSuspending || self.job.options.store != nil && self.job.options.identity.acknowledges {
            self.perform(self.coordinator.step(.stopRequested(now: now)))
        } else {
            self.stop()
        }
    }

    mutating func stop() {
        self.hasStopped = true
        self.job.state.withLock { $0.isCancelled = !self.job.options.drains && self.job.options.store == nil }
        self.post(.stop(fires: self.job.options.drains))
    }

    /// Whether a subtask may be waiting for a writer, because it has not yet reported its final snapshot.
    private var mayBeWriting: Bool {
        let snapshotCount = self.coordinator.pendingNumber.flatMap { self.parts[$0]?.count } ?? 0
        return !self.isSuspended && snapshotCount < self.job.subtaskCount
    }

    /// Whether stopping the stream takes a checkpoint from which it can resume.
    private var isSuspending: Bool { self.job.options.store != nil && !self.job.options.drains }

    /// Whether the stream has stopped with a checkpoint from which it can resume.
    var isSuspended: Bool { self.hasStopped && self.isSuspending }

    /// Finishes the stream after all subtasks have stopped, committing the output since the last checkpoint unless the
    /// stream failed.
    private mutating func end() {
        let (failure, isCancelled) = self.job.state.withLock { ($0.failure, $0.isCancelled && $0.isStopping) }
        let outputs = self.ledger.remainder
        if failure != nil {
            self.worker.close()
            self.deliveries.abandon()
            self.abortSinks()
            return self.job.state.withLock { $0.phase = .failed }
        }
        do throws(ConnectorError) {
            try self.deliveries.finish()
            try self.writeEnd(outputs)
            try self.commit(outputs)
            self.worker.close()
            self.deliveries.close()
            // A stopped stream's output is not marked as complete, but the data already written is kept.
            if self.isSuspended || isCancelled { self.abortSinks() } else { try self.endSinks() }
            self.removeSurplus()
        } catch {
            self.job.state.withLock { $0.failure = JobFailure(error) }
            self.worker.close()
            self.abortSinks()
            return self.job.state.withLock { $0.phase = .failed }
        }
        self.job.state.withLock { $0.phase = isCancelled ? .cancelled : .finished }
    }
}
