/// A meter that derives the recent rates and utilisation of a batch job's stages from its metrics.
package struct StageMeter: Sendable {
    /// The metrics of each stage at the start and end of the last sampling period.
    private var newest = (stages: [WorkMetrics](), milliseconds: Int64(0))
    private var before = (stages: [WorkMetrics](), milliseconds: Int64(0))

    /// The job-wide samples from which rates are computed.
    ///
    /// They span several sampling periods, because input is counted in whole blocks and a slow map function can take
    /// longer than one period to process a block.
    private var earlier = [(metrics: WorkMetrics.sum(of: []), milliseconds: Int64(0))]

    /// The minimum interval between samples.
    private static let periodMilliseconds: Int64 = 1_000
    private static let rateMilliseconds: Int64 = 5_000

    /// Records a sample of each stage, taken `milliseconds` after the start of the job.
    mutating func take(_ stages: [WorkMetrics], at milliseconds: Int64) {
        guard milliseconds - self.newest.milliseconds >= Self.periodMilliseconds else { return }
        self.before = self.newest
        self.newest = (stages, milliseconds)
        self.earlier.append((WorkMetrics.sum(of: stages), milliseconds))
        while self.earlier.count > 2, milliseconds - self.earlier[1].milliseconds >= Self.rateMilliseconds {
            self.earlier.removeFirst()
        }
    }

    /// Returns a metric's average rate per second over the last few seconds.
    package func perSecond(_ metric: KeyPath<WorkMetrics, Int64>) -> Int64 {
        guard let first = self.earlier.first, let last = self.earlier.last, last.milliseconds > first.milliseconds
        else {
            return 0
        }
        let growth = max(0, last.metrics[keyPath: metric] - first.metrics[keyPath: metric])
        return growth * 1_000 / (last.milliseconds - first.milliseconds)
    }

    /// Returns the status of each stage, given its current metrics.
    func operators(_ metrics: [WorkMetrics], of stages: [StageShape]) -> [OperatorStatus] {
        let time = (self.newest.milliseconds - self.before.milliseconds) * 1_000_000
        return stages.enumerated().map { stage, shape in
            let busy = [self.before, self.newest].map { $0.stages.dropFirst(stage).first?.busyNanoseconds ?? 0 }
            // Lost work is subtracted from the totals, so the difference over a period can be negative.
            let percent = time == 0 ? 0 : 100 * max(busy[1] - busy[0], 0) / (time * Int64(shape.parallelism))
            return OperatorStatus(
                name: shape.title,
                records: metrics[stage].consumedRecords,
                bytes: metrics[stage].consumedBytes,
                busyPercent: min(percent, 100),
                // There is no backpressure, because stages store their output and sinks accept all input.
                pressurePercent: 0,
                watermark: nil
            )
        }
    }
}
