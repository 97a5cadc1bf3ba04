internal import Engine

/// The metrics of a stateful stage, which cover the work done since its subtask started and the size of its state.
struct StageMetrics {
    var firings = 0
    var late = 0
    var rejected = 0
    var spills = StateSpills()

    /// The size of the state in memory and on disk.
    var bytes: (memory: Int, disk: Int64) = (0, 0)
    var keyCount = 0

    /// The end time of the earliest open window.
    var nextOpenEnd: Int64?

    /// The stage's diagnostic findings, or nil for a window stage that writes its own results.
    var findings: OperatorFindings?
}

/// A publisher that adds a stage's progress since the previous update to the stream's counters.
struct StageProgress {
    private var published = StageMetrics()

    /// The index under which the stage's state metrics are published.
    private let slot: Int

    init(slot: Int) {
        self.slot = slot
    }

    mutating func notify(_ counters: StreamCounters, _ now: StageMetrics) {
        counters.addOutput(
            firings: now.firings - self.published.firings,
            records: 0,
            late: now.late - self.published.late,
            rejected: now.rejected - self.published.rejected
        )
        counters.addSpills(
            now.spills.tables - self.published.spills.tables,
            now.spills.bytes - self.published.spills.bytes
        )
        counters.setState(self.slot, bytes: now.bytes, keyCount: now.keyCount, nextOpenEnd: now.nextOpenEnd)
        if let findings = now.findings { counters.setFindings(findings, slot: self.slot) }
        self.published = now
    }
}
