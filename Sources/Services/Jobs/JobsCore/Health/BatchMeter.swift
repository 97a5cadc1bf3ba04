/// The metrics of a batch job, excluding work that was lost or superseded.
package struct BatchMetrics: Sendable {
    /// The metrics of each subtask, by stage.
    package let subtasks: [[WorkMetrics]]
    package let stages: [WorkMetrics]
    package let totals: WorkMetrics

    /// Creates the metrics.
    ///
    /// `reused` holds, by stage, the metrics of outputs that were recovered from disk and so belong to no subtask.
    package init(subtasks: [[WorkMetrics]], reused: [Int: [WorkMetrics]] = [:]) {
        self.subtasks = subtasks
        self.stages = subtasks.enumerated().map { WorkMetrics.sum(of: $1 + (reused[$0] ?? [])) }
        self.totals = WorkMetrics.sum(of: self.stages)
    }
}

/// A meter that derives the status of a batch job's stages and their subtasks from samples of its metrics.
package struct BatchMeter: Sendable {
    package private(set) var stages = StageMeter()
    private var loads = SubtaskLoads()

    package init() {}

    /// Records a sample, taken `milliseconds` after the start of the job.
    package mutating func take(_ metrics: BatchMetrics, at milliseconds: Int64) {
        self.stages.take(metrics.stages, at: milliseconds)
        self.loads.take(metrics.subtasks.joined().map(\.busyNanoseconds), at: milliseconds)
    }

    package func operators(_ metrics: BatchMetrics, of shapes: [StageShape], isGraph: Bool) -> [OperatorStatus] {
        var operators = self.stages.operators(metrics.stages, of: shapes)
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
            guard isGraph else { continue }
            let total = metrics.stages[stage]
            operators[stage].inputs = shapes[stage].inputs
            operators[stage].readsSplits = shapes[stage].readsSplits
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
