internal import CoreTypes
internal import Engine
internal import JobsCore

/// An observer that derives the counts of one subtask of a source, and the possible causes of its late records.
struct SourceProgress {
    private var counts = SubtaskCounts()
    private var leap: TimeFindings.Leap?

    /// The splits that have been idle since the last record.
    private var idle: Set<Int> = []

    mutating func update(from stage: any SourceStage) -> SubtaskCounts {
        let (metrics, clock) = (stage.metrics, stage.clock)
        let received = metrics.records + metrics.undecodable
        if self.counts.resumedSplits.count < SubtaskCounts.resumedSplitLimit {
            if received > self.counts.records.received, !self.idle.isEmpty {
                let names = self.idle.filter(clock.isActive).map(stage.splitName) + self.counts.resumedSplits
                self.counts.resumedSplits = Array(Set(names).sorted().prefix(SubtaskCounts.resumedSplitLimit))
                self.idle = []
            }
            if clock.idleCount > 0, clock.idleCount != self.idle.count || received > self.counts.records.received {
                self.idle.formUnion((0..<clock.splitCount).lazy.filter(clock.isIdle))
            }
        }
        self.counts.records = RecordCounts(received: received, rejected: metrics.rejected, metrics.steps)
        if let leap = clock.findings.leap, leap != self.leap {
            self.leap = leap
            self.counts.jumpMilliseconds = leap.record.time &- leap.from
            self.counts.jump =
                "the largest jump in event time was from \(Timestamp.text(leap.from)) to "
                + "\(Timestamp.text(leap.record.time)), caused by the record at \(leap.record.place.resource), offset "
                + "\(leap.record.place.offset)"
        }
        return self.counts
    }
}
