internal import ConnectorKit
internal import JobsCore
internal import CoreTypes
internal import Engine
internal import JobPlan
internal import Platform
internal import WorkerService

extension DistributedJobState {
    /// Returns each subtask's metrics, by stage, excluding work that was lost or superseded.
    ///
    /// Output reused from an earlier run is not attributed to any subtask.
    func subtaskMetrics(_ parallelisms: [Int]) -> [[WorkMetrics]] {
        var found: [SubtaskID: [WorkMetrics]] = [:]
        for id in self.coordinator.outputIDs {
            guard let maker = self.outputProducers[id], let metrics = self.outputMetrics[id] else { continue }
            found[maker, default: []].append(metrics)
        }
        for (attempt, metrics) in self.metrics { found[attempt.subtask, default: []].append(metrics) }
        return parallelisms.enumerated().map { stage, count in
            (0..<count).map { index in
                WorkMetrics.sum(of: found[SubtaskID(stage: StageIndex(rawValue: stage), index: index)] ?? [])
            }
        }
    }

    /// Samples the job's metrics.
    ///
    /// This method is called on every tick.
    mutating func sample(_ parallelisms: [Int], at milliseconds: Int64) {
        self.meter.take(self.totals, at: milliseconds)
        let busy = self.subtaskMetrics(parallelisms).flatMap { $0 }.map { $0.mapNanoseconds + $0.reduceNanoseconds }
        self.loads.take(busy, at: milliseconds)
    }

    func operators(_ totals: WorkMetrics, _ parallelisms: [Int]) -> [OperatorStatus] {
        var operators = self.meter.operators(totals, of: parallelisms)
        var first = 0
        for (stage, subtasks) in self.subtaskMetrics(parallelisms).enumerated() where stage < operators.count {
            operators[stage].record(
                subtasks.enumerated().map { index, metrics in
                    SubtaskStatus(
                        number: Int64(index),
                        records: stage == 0 ? metrics.inputRecords : metrics.receivedRows,
                        bytes: stage == 0 ? metrics.inputBytes : metrics.receivedBytes,
                        busyPercent: self.loads.percent(of: first + index)
                    )
                }
            )
            first += subtasks.count
        }
        return operators
    }
}

extension DistributedJob {
    var parallelisms: [Int] { self.job.graph.stages.map(\.parallelism) }

    /// Returns the status that is displayed while the job runs.
    func status(_ state: DistributedJobState, _ totals: WorkMetrics, elapsed: Duration) -> BatchStatus {
        let progress = state.coordinator.progress
        var status = BatchStatus(job: self.job.graph.name, state: state.coordinator.state.rawValue)
        status.input = self.ends.endpoints.source.summary
        status.output = self.ends.endpoints.sink.summary
        status.writtenAt = SystemWallClock().millisecondsSince1970
        status.elapsedMilliseconds = elapsed.milliseconds
        status.splitCount = Int64(progress.splitCount)
        status.finishedSplitCount = Int64(progress.finishedSplitCount)
        status.totalBytes = state.splits.totalBytes
        status.inputBytes = totals.inputBytes
        status.inputRecords = totals.inputRecords
        status.outputRecords = totals.outputRecords
        status.inputPerSecond = state.meter.perSecond(\.inputRecords)
        status.inputBytesPerSecond = state.meter.perSecond(\.inputBytes)
        status.outputPerSecond = state.meter.perSecond(\.outputRecords)
        status.spilledBytes = totals.spilledBytes
        status.rejectedRecords = totals.rejectedRecords
        status.restartCount = Int64(progress.restartCount)
        status.operators = state.operators(totals, self.parallelisms)
        return status
    }
}
