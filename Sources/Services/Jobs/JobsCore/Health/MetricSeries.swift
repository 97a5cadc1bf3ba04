/// A one-hour time series of selected metrics for a running stream or batch job, used for charts.
///
/// For a stream, it also lists the most recent checkpoints.
package struct MetricSeries: Hashable, Sendable, Codable {
    /// The metrics for one sampling period.
    package struct Point: Hashable, Sendable, Codable {
        /// The end of the period in milliseconds since 1970.
        package var at: Int64
        package var inputPerSecond: Int64
        package var outputPerSecond: Int64

        /// The number of unread records at the end of the period, or nil if unknown.
        package var lagRecords: Int64?

        /// The event-time lag in milliseconds at the end of the period.
        package var timeLag: Int64?

        /// The running totals, from which a client can compute rates below one record per second.
        package var inputRecords: Int64?
        package var outputRecords: Int64?

        /// The running total of the records that each source or stage has received.
        package var received: [Int64]?
    }

    package struct Checkpoint: Hashable, Sendable, Codable {
        package let number: Int64

        /// The time of the checkpoint in milliseconds since 1970.
        package let at: Int64

        /// The duration of the checkpoint.
        ///
        /// `bytes` is its size on disk.
        package let milliseconds: Int64?
        package let bytes: Int64?
    }

    /// The name of the stream or batch job.
    package let job: String

    /// The points, oldest first.
    package private(set) var points: [Point] = []
    package private(set) var checkpoints: [Checkpoint] = []

    /// The samples of the current period.
    private var open: [Point] = []

    private static let periodMilliseconds: Int64 = 10_000
    private static let pointsLimit = 360
    private static let checkpointsLimit = 20

    /// The maximum number of sources and stages whose totals are kept.
    private static let stageLimit = 16

    /// The maximum number of samples per period.
    ///
    /// Further samples are left out of the average.
    private static let openLimit = 100

    private enum CodingKeys: String, CodingKey { case job, points, checkpoints }

    package init(job: String) {
        self.job = job
    }

    package mutating func note(_ status: StreamStatus) {
        guard let now = status.writtenAt else { return }
        self.note(
            Point(
                at: now,
                inputPerSecond: status.inputPerSecond ?? 0,
                outputPerSecond: status.outputPerSecond ?? 0,
                lagRecords: status.lagRecords,
                timeLag: status.watermark.map { now - $0 },
                inputRecords: status.inputRecords,
                outputRecords: status.outputRecords,
                received: status.graph.prefix(Self.stageLimit).map(\.counts.received)
            )
        )
        guard let number = status.checkpoint, let age = status.checkpointAge, number != self.checkpoints.last?.number
        else { return }
        self.checkpoints.append(
            Checkpoint(
                number: number,
                at: now - age,
                milliseconds: status.checkpointMilliseconds,
                bytes: status.checkpointBytes
            )
        )
        if self.checkpoints.count > Self.checkpointsLimit { self.checkpoints.removeFirst() }
    }

    package mutating func note(_ status: BatchStatus) {
        self.note(
            Point(
                at: status.writtenAt,
                inputPerSecond: status.inputPerSecond,
                outputPerSecond: status.outputPerSecond,
                inputRecords: status.inputRecords,
                outputRecords: status.outputRecords,
                received: status.operators.prefix(Self.stageLimit).map(\.records)
            )
        )
    }

    /// Adds a sample, ignoring it unless it is newer than the previous one.
    private mutating func note(_ point: Point) {
        guard point.at > self.open.last?.at ?? self.points.last?.at ?? .min else { return }
        if self.open.count < Self.openLimit { self.open.append(point) }
        guard let first = self.open.first, point.at - first.at >= Self.periodMilliseconds else { return }
        var whole = point
        let count = Int64(self.open.count)
        whole.inputPerSecond = self.open.reduce(0) { $0 + $1.inputPerSecond } / count
        whole.outputPerSecond = self.open.reduce(0) { $0 + $1.outputPerSecond } / count
        self.points.append(whole)
        self.open = []
        if self.points.count > Self.pointsLimit { self.points.removeFirst() }
    }
}
