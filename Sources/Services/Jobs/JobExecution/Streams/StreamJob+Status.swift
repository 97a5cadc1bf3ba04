internal import ConnectorKit
internal import CoreTypes
internal import Counters
package import Engine
internal import Environment
internal import FluentSyntax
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
        self.stream.warnings.profile.sample()
        self.counters.taps.expire()
        if let tenant, case let kept = self.counters.state {
            tenant.note(stateBytes: Int64(kept.bytes) + kept.diskBytes)
        }
        let (work, blocked) = (self.counters.subtasks, self.counters.blockedCounts(in: self.stream))
        let (records, watermark) = ((self.counters.inputRecords, self.outputRecords), self.counters.watermark)
        self.state.withLock {
            $0.monitor.add(work, blockedCounts: blocked, records: records, watermark: watermark, now: self.now)
        }
    }

    /// The metrics and status that are displayed for the stream.
    var metrics: StreamMetrics {
        let now = self.now
        let wall = SystemWallClock().millisecondsSince1970
        return self.state.withLock { state in
            var metrics = StreamMetrics()
            (metrics.note, metrics.checkpointProblem) = (state.note, state.checkpoints.lastProblem)
            metrics.completedCheckpoints = state.checkpoints.completedCount
            metrics.abandonedCheckpoints = state.checkpoints.abandonedCount
            metrics.status = self.status(state, now: now, wall: wall)
            self.addHistory(state, to: &metrics.status)
            if self.options.view == nil, self.stream.graph.sources.allSatisfy(\.isExternal) {
                metrics.status.droppingOperator = metrics.status.droppingOperator ?? metrics.status.droppingFilters
            }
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
        // No split can hold back event time if windows stay open until the input ends.
        if self.stream.order != .unknown, self.options.usesEventTime {
            status.slowestSplit = self.counters.slowestSplit
        }
        status.inputRecords = self.counters.inputRecords
        status.outputRecords = self.outputRecords
        status.watermark = self.counters.watermark
        // If windows stay open until the input ends, there is no closing time to report.
        if self.stream.order != .unknown { status.closingTime = self.counters.closingTime }
        status.waitingKeys = Int64(self.counters.waitingKeyCount(in: self.stream))
        let silent = self.counters.silentSplits
        if silent.count > 0 { (status.silentCount, status.splitSilence) = (silent.count, silent.milliseconds) }
        if state.phase == .created { (status.warning, status.missingInput) = (state.startWait, state.missingInput) }
        if state.phase == .failing { status.warning = state.failure?.message }
        let splits = self.counters.splits
        status.splitCount = Int64(splits.count)
        status.idleCount = Int64(splits.idle)
        status.heldCount = Int64(splits.held)
        status.lagRecords = state.failure == nil ? self.lagRecords : nil
        status.retainedLogBytes = self.endpoints.sources.retainedLogBytes
        status.lateRecords = self.counters.lateRecords
        status.rejectedRecords = self.counters.rejectedRecords
        if self.stream.external != nil {
            let counts = self.counters.operatorFindings.reduce(into: QueryCounts()) { $0.add($1.counts) }
            for counter in QueryCounter.allCases { status.queryCounts[counter] = Int64(counts[counter]) }
        }
        state.monitor.describe(self.counters.subtasks, stageNames: self.stream.graph.stages.map(\.name), in: &status)
        let flow = self.flowDiagnosis
        status.droppingOperator = flow.droppingOperator
        if let missing = self.missingFields, missing.severity == .problem { status.missingFields = missing.text }
        status.eventTimeHint = self.unitText
        status.slowFunction = self.stream.warnings.profile.finding { self.source }
        status.uptime = now
        guard self.options.store != nil else { return status }
        status.checkpointInterval = self.options.checkpoints.interval
        state.checkpoints.describe(
            in: &status,
            view: state.viewSchedule,
            freshness: self.options.view?.freshness,
            now: now,
            wall: wall
        )
        return status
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
        let subtasks = self.counters.ledger.counts(at: checkpoint).map { key, counts in
            let stage = key.subtask.position(in: self.stream) - 1
            return (stage < 0 ? key.source : self.stream.graph.sources.count + stage, counts)
        }
        return StreamTotals(self.stream.graph, restored: state.checkpoints.restored?.counts ?? [:], subtasks)
    }

    func title(ofSource name: String) -> String {
        // The source of a chain has no name in the program.
        self.stream.isDataflow ? name : self.endpoints.sources.parts.map(\.source.summary).joined(separator: " or ")
    }

    /// Adds the fields that also cover earlier runs.
    private func addHistory(_ state: State, to status: inout StreamStatus) {
        let totals = self.totals(state)
        (status.graph, status.lateCause) = (totals.vertices, totals.lateCause(title: self.title(ofSource:)))
        status.counters = totals.counters
        status.sinks = totals.sinks(main: self.endpoints.sink.summary, sides: self.endpoints.sides.map(\.sink.summary))
        status.warnings = self.warnings.current.all + (self.counters.inputRecords > 0 ? [] : state.restoredMismatches)
        if let missing = self.missingFields, missing.severity != .problem { status.warnings.append(missing) }
        if state.viewSchedule?.started.coveredAt != nil, case let time = self.counters.coverage.eventTime,
            time.current == WatermarkTracker.none, time.reachable != WatermarkTracker.none,
            let split = status.slowestSplit
        {
            let text = "no window closes until '\(split)' has a record or becomes idle (idle_after)"
            status.warnings.append(HealthWarning(.stale, .warning, text))
        }
        if state.phase == .running, let warning = state.checkpoints.keptWarning { status.warnings.append(warning) }
        let changes = status.warnings.filter(\.isAboutDefinitions).map(\.text)
        status.changedDefinitions = changes.isEmpty ? nil : changes.joined(separator: "; ")
        status.retryProblem = RetryBoard.process.problem
        status.restoredCheckpoint = state.checkpoints.restored?.number
        if state.checkpoints.newest == nil, state.phase != .finished { status.restartProblem = state.restartProblem }
    }

    /// Writes the status file that `weir why` reads.
    ///
    /// Errors are ignored, because the file is rewritten periodically.
    func writeStatus() {
        guard let directory = self.options.stateDirectory else { return }
        try? StatusFile(disk: LocalDisk(), directory: directory).write(self.metrics.status)
    }
}
