internal import JobsCore
internal import WorkerService

/// A meter that derives the recent rates and utilisation of a batch job's stages from its metrics.
struct StageMeter {
    private var newest = (metrics: WorkMetrics.sum(of: []), milliseconds: Int64(0))
    private var before = (metrics: WorkMetrics.sum(of: []), milliseconds: Int64(0))

    /// The samples from which rates are computed.
    ///
    /// They span several sampling periods, because input is counted in whole blocks and a slow map function can take
    /// longer than one period to process a block.
    private var earlier = [(metrics: WorkMetrics.sum(of: []), milliseconds: Int64(0))]

    /// The minimum interval between samples.
    private static let periodMilliseconds: Int64 = 1_000
    private static let rateMilliseconds: Int64 = 5_000

    /// Records a sample, taken `milliseconds` after the start of the job.
    mutating func take(_ metrics: WorkMetrics, at milliseconds: Int64) {
        guard milliseconds - self.newest.milliseconds >= Self.periodMilliseconds else { return }
        self.before = self.newest
        self.newest = (metrics, milliseconds)
        self.earlier.append(self.newest)
        while self.earlier.count > 2, milliseconds - self.earlier[1].milliseconds >= Self.rateMilliseconds {
            self.earlier.removeFirst()
        }
    }

    /// Returns the average growth per second of a metric over the last few seconds.
    func perSecond(_ metric: KeyPath<WorkMetrics, Int64>) -> Int64 {
        guard let first = self.earlier.first, self.newest.milliseconds > first.milliseconds else { return 0 }
        let growth = max(0, self.newest.metrics[keyPath: metric] - first.metrics[keyPath: metric])
        return growth * 1_000 / (self.newest.milliseconds - first.milliseconds)
    }

    /// Returns the status of each stage.
    ///
    /// `parallelisms` holds the number of subtasks in each stage.
    func operators(_ metrics: WorkMetrics, of parallelisms: [Int]) -> [OperatorStatus] {
        let busy = [\WorkMetrics.mapNanoseconds, \.reduceNanoseconds].map { path in
            self.newest.metrics[keyPath: path] - self.before.metrics[keyPath: path]
        }
        let came = [(metrics.inputRecords, metrics.inputBytes), (metrics.receivedRows, metrics.receivedBytes)]
        let time = (self.newest.milliseconds - self.before.milliseconds) * 1_000_000
        return zip(["map", "reduce"], parallelisms).enumerated().map { stage, shape in
            // Lost work that is repeated is counted only once, so the difference for a period can be negative.
            let percent = time == 0 ? 0 : 100 * max(busy[stage], 0) / (time * Int64(shape.1))
            return OperatorStatus(
                name: shape.0,
                records: came[stage].0,
                bytes: came[stage].1,
                busyPercent: min(percent, 100),
                // There is no backpressure, because readers store their output and a sink accepts whatever it is given.
                pressurePercent: 0,
                watermark: nil
            )
        }
    }
}
