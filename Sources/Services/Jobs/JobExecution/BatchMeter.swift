internal import JobsCore
internal import WorkerService

/// The metrics of a batch job, excluding work that was lost or superseded.
struct BatchMetrics {
    /// The metrics of each subtask, by stage.
    let subtasks: [[WorkMetrics]]
    let stages: [WorkMetrics]
    let totals: WorkMetrics

    /// Creates the metrics.
    ///
    /// `reused` holds, by stage, the metrics of outputs that were recovered from disk and so belong to no subtask.
    init(subtasks: [[WorkMetrics]], reused: [Int: [WorkMetrics]] = [:]) {
        self.subtasks = subtasks
        self.stages = subtasks.enumerated().map { WorkMetrics.sum(of: $1 + (reused[$0] ?? [])) }
        self.totals = WorkMetrics.sum(of: self.stages)
    }
}

/// A meter that derives the status of a batch job's stages and their subtasks from samples of its metrics.
struct BatchMeter {
    private(set) var stages = StageMeter()
    private var loads = SubtaskLoads()

    /// Records a sample, taken `milliseconds` after the start of the job.
    mutating func take(_ metrics: BatchMetrics, at milliseconds: Int64) {
        self.stages.take(metrics.stages, at: milliseconds)
        self.loads.take(metrics.subtasks.joined().map(\.busyNanoseconds), at: milliseconds)
    }

    func operators(_ metrics: BatchMetrics, of work: BatchWork) -> [OperatorStatus] {
        var operators = self.stages.operators(metrics.stages, of: work.stages)
        var first = 0
        for (stage, subtasks) in metrics.subtasks.enumerated() {
            operators[stage].record(
                subtasks.enumerated().map { index, metrics in
                    SubtaskStatus(
                        number: Int64(index),
                        records: metrics.consumedRecords,
                        bytes: metrics.consumedBytes,
                        busyPercent: self.loads.percent(of: first + index)
                    )
                }
            )
            first += subtasks.count
            guard work.graph != nil else { continue }
            let total = metrics.stages[stage]
            operators[stage].inputs = work.stages[stage].inputs
            operators[stage].readsSplits = work.stages[stage].readsSplits
            operators[stage].outputRecords = total.shuffledRows &+ total.outputRecords
            operators[stage].busyMicroseconds = total.busyNanoseconds / 1_000
            operators[stage].spilledBytes = total.spilledBytes
        }
        return operators
    }
}

extension WorkMetrics {
    var busyNanoseconds: Int64 { self.mapNanoseconds &+ self.reduceNanoseconds }

    /// The total number of records read from splits and received from earlier stages.
    var consumedRecords: Int64 { self.inputRecords &+ self.receivedRows }
    var consumedBytes: Int64 { self.inputBytes &+ self.receivedBytes }
}
