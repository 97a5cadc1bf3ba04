internal import ConnectorKit
internal import CoreTypes
internal import Counters
package import Engine
internal import Environment
internal import JobPlan
internal import JobsCore
internal import Locks
internal import Platform
internal import Storage
internal import WorkerService

extension StreamJob {
    /// The record that was found to be out of time order, if the stream assumed ordered input.
    package var disorder: TimedPlace? { self.state.withLock { $0.disorder } }

    /// A description of the main output, or of all sinks of a dataflow.
    var outputSummary: String {
        guard self.stream.isDataflow else { return self.endpoints.sink.summary }
        return self.endpoints.sides.map(\.sink.summary).joined(separator: " and ")
    }

    /// Samples the stream's metrics.
    ///
    /// This method is called on every tick.
    func sample() {
        self.reportFindings()
        self.reportLateRecords()
        let now = self.now
        let blocked = self.counters.blockedCounts
        let parallelism = Double(self.stream.parallelism)
        let operators = zip(self.counters.operators, self.counters.blockedCounts(in: self.stream))
        let sample = StreamMonitor.Sample(
            now: now,
            inputRecords: self.counters.inputRecords,
            outputRecords: self.outputRecords,
            watermark: self.counters.watermark,
            blockedSources: Double(blocked.sources) / parallelism,
            blockedWriters: Double(blocked.writers) / parallelism,
            operators: operators.map { metrics, blockedCount in
                .init(busyNanoseconds: metrics.busyNanoseconds, blocked: Double(blockedCount) / parallelism)
            }
        )
        self.state.withLock { state in
            state.monitor.add(sample)
            state.loads.take(self.counters.subtasks.flatMap { $0 }.map(\.busyNanoseconds), at: now)
            if state.firstRecordAt == nil, sample.inputRecords > 0 { state.firstRecordAt = now }
        }
    }

    /// The metrics and status that are displayed for the stream.
    var metrics: StreamMetrics {
        let now = self.now
        let wall = SystemWallClock().millisecondsSince1970
        return self.state.withLock { state in
            var metrics = state.metrics
            metrics.status = self.status(state, now: now, wall: wall)
            self.addHistory(state, to: &metrics.status)
            metrics.firings = self.counters.firings
            let kept = self.counters.state
            metrics.stateBytes = Int64(kept.bytes)
            metrics.stateDiskBytes = kept.diskBytes
            metrics.stateKeys = Int64(kept.keyCount)
            return metrics
        }
    }

    private func status(_ state: State, now: Int64, wall: Int64) -> StreamStatus {
        var status = StreamStatus()
        status.input = self.endpoints.sources.summary
        status.output = self.outputSummary
        status.job = self.stream.name
        status.state = state.isStopping && state.phase == .running ? "stopping" : state.phase.rawValue
        status.writtenAt = wall
        status.deliveryProblem = state.deliveryProblem ?? (state.phase == .running ? self.counters.sinkWarning : nil)
        status.warning = self.counters.warning ?? status.deliveryProblem
        status.checkpointProblem = state.checkpointProblem
        if self.tracksEventTime { status.slowestSplit = self.counters.slowestSplit }
        status.inputRecords = self.counters.inputRecords
        status.outputRecords = self.outputRecords
        status.inputPerSecond = state.monitor.inputPerSecond
        status.outputPerSecond = state.monitor.outputPerSecond
        status.silence = state.monitor.silence
        status.watermark = self.counters.watermark
        status.watermarkStill = state.monitor.watermarkStill
        // If windows stay open until the input ends, there is no closing time to report.
        if self.stream.order != .unknown { status.closingTime = self.counters.closingTime }
        status.waitingKeys = Int64(self.counters.state.keyCount)
        let silent = self.counters.silentSplits
        if silent.count > 0 { (status.silentCount, status.splitSilence) = (silent.count, silent.milliseconds) }
        if state.phase == .created { status.warning = state.startWait }
        if state.phase == .failing { status.warning = state.failure?.message }
        let splits = self.counters.splits
        status.splitCount = Int64(splits.count)
        status.idleCount = Int64(splits.idle)
        status.heldCount = Int64(splits.held)
        status.lagRecords = state.failure == nil ? self.lagRecords : nil
        status.retainedLogBytes = self.endpoints.sources.retainedLogBytes
        status.sourcePressure = Int64(state.monitor.sourcePressure)
        status.windowPressure = Int64(state.monitor.windowPressure)
        status.lateRecords = self.counters.lateRecords
        status.rejectedRecords = self.counters.rejectedRecords
        if self.stream.external != nil {
            let counts = self.counters.operatorFindings.reduce(into: QueryCounts()) { $0.add($1.counts) }
            for counter in QueryCounter.allCases { status.queryCounts[counter] = Int64(counts[counter]) }
        }
        status.recoveryMilliseconds = state.firstRecordAt
        status.operators = self.operators(state.monitor, state.loads)
        let flow = self.flowDiagnosis
        status.droppingOperator = flow.droppingOperator
        if let missing = self.missingFields, missing.severity == .problem { status.missingFields = missing.text }
        (status.eventTimeHint, status.nilKeys) = (self.unitText, self.keyProblems(flow))
        status.uptime = now
        if self.options.store != nil { self.addCheckpoints(to: &status, state, now: now, wall: wall) }
        return status
    }

    private func addCheckpoints(to status: inout StreamStatus, _ state: State, now: Int64, wall: Int64) {
        status.checkpointInterval = self.options.checkpoints.interval
        status.checkpoint = state.checkpoint?.number
        let checkpointAt = state.checkpoint?.endedAt ?? state.restored.map { min(0, now - (wall - $0.createdAt)) } ?? 0
        status.checkpointAge = now - checkpointAt
        if state.viewSchedule?.isReady ?? state.restored?.isReady == true {
            status.freshness = self.options.view?.freshness
        }
        if let schedule = state.viewSchedule {
            // An idle view takes no checkpoints, because its last one stays current.
            status.checkpointInterval = schedule.interval
            if state.checkpoint != nil { status.checkpointAge = now - max(checkpointAt, schedule.confirmedAt) }
        }
        status.checkpointMilliseconds = state.checkpoint?.milliseconds
        status.checkpointBytes = state.checkpoint?.bytes
        status.delivering = state.deliveringSince.map { now - $0 }
    }

    /// The number of results, which for a view are the changes that its last operator has stored.
    private var outputRecords: Int64 {
        self.options.view == nil ? self.counters.outputRecords : self.counters.operators.last?.records ?? 0
    }

    /// The number of unread records, or nil if a source that is not responding may have some.
    private var lagRecords: Int64? {
        let lag = self.counters.lagRecords
        let hasResponded = self.counters.advance(ofSplits: self.counters.splits.count) != .unanswered
        return lag != 0 || hasResponded && self.counters.warning == nil ? lag : nil
    }

    /// Returns the record counts that belong to a checkpoint, or the current ones.
    func totals(_ state: State, at checkpoint: Int64? = nil) -> StreamTotals {
        StreamTotals(self.stream, restored: state.restored?.counts ?? [:], self.counters.ledger.counts(at: checkpoint))
    }

    /// Adds the fields that also cover earlier runs.
    private func addHistory(_ state: State, to status: inout StreamStatus) {
        let totals = self.totals(state)
        (status.graph, status.lateCause) = (totals.vertices, totals.lateCause(self.endpoints.sources))
        status.warnings = self.warnings.all + (self.counters.inputRecords > 0 ? [] : state.restoredMismatches)
        if let missing = self.missingFields, missing.severity != .problem { status.warnings.append(missing) }
        if state.viewSchedule?.started.coveredAt != nil, case let time = self.counters.coverage.eventTime,
            time.current == WatermarkTracker.none, time.reachable != WatermarkTracker.none,
            let split = status.slowestSplit
        {
            let text = "no window closes until '\(split)' has a record or becomes idle (idle_after)"
            status.warnings.append(HealthWarning(.stale, .warning, text))
        }
        if state.keptCount > 0, state.phase == .running {
            let text = "some output is kept until all splits have caught up with it, so that it stays in order"
            status.warnings.append(HealthWarning(.slow, .note, text))
        }
        let changes = status.warnings.filter(\.isAboutDefinitions).map(\.text)
        status.changedDefinitions = changes.isEmpty ? nil : changes.joined(separator: "; ")
        status.retryProblem = RetryBoard.process.problem
        status.restoredCheckpoint = state.restored?.number
        if state.checkpoint == nil, state.phase != .finished { status.restartProblem = state.restartProblem }
    }

    private func operators(_ monitor: StreamMonitor, _ loads: SubtaskLoads) -> [OperatorStatus] {
        zip(self.counters.operators, self.counters.subtasks).enumerated().map { place, work in
            let (metrics, subtasks) = work
            let load = monitor.load(ofOperator: place, subtaskCount: self.stream.parallelism)
            let hasTime = ![WatermarkTracker.none, WatermarkTracker.end].contains(metrics.watermark)
            var status = OperatorStatus(
                name: place == 0 ? "read" : self.stream.graph.stages[place - 1].name,
                records: metrics.records,
                bytes: metrics.bytes,
                busyPercent: Int64(load.busy),
                pressurePercent: Int64(load.pressure),
                watermark: hasTime ? metrics.watermark : nil
            )
            status.record(
                subtasks.enumerated().map { index, work in
                    SubtaskStatus(
                        number: Int64(index),
                        records: work.records,
                        bytes: work.bytes,
                        busyPercent: loads.percent(of: place * subtasks.count + index)
                    )
                }
            )
            return status
        }
    }

    /// Writes the status file that `weir why` reads.
    ///
    /// Errors are ignored, because the file is rewritten periodically.
    func writeStatus() {
        guard let directory = self.options.stateDirectory else { return }
        try? StatusFile(disk: LocalDisk(), directory: directory).write(self.metrics.status)
    }
}

extension StreamJob {
    /// Whether a split can hold back event time, which it cannot if windows stay open until the input ends.
    fileprivate var tracksEventTime: Bool { self.stream.order != .unknown && self.options.usesEventTime }
}
