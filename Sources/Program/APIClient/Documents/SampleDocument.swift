package import JobsCore

/// The response to `GET /v1/jobs/ID/records`.
package struct SampleDocument: Codable, Sendable {
    /// The value of `watcher` with which the next request continues this sample.
    package let watcher: String
    package let stages: [String]
    package let selected: [String]
    package let records: [StageSample.Record]
    package let filtered: Int64
    package let skipped: Int64

    /// The number of the job's restarts, each of which interrupts the sample.
    package let restarts: UInt32

    /// Whether the job has ended, so that no further records will follow.
    package let hasEnded: Bool

    package init(_ sample: StageSample, watcher: UInt64, restarts: UInt32, hasEnded: Bool) {
        (self.watcher, self.restarts, self.hasEnded) = (String(watcher, radix: 16), restarts, hasEnded)
        (self.stages, self.selected, self.records) = (sample.stages, sample.selected, sample.records)
        (self.filtered, self.skipped) = (sample.filteredCount, sample.skippedCount)
    }
}
