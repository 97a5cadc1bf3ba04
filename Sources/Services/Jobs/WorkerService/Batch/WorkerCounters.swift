package import JobsCore
internal import Platform
internal import Synchronization

/// Counters of the work that a job's subtasks have done so far, for progress displays.
///
/// Isolation: subtasks increment the counters, and any thread may read them. The values are not an exact snapshot.
package final class WorkerCounters: Sendable {
    private let bytes = Atomic<Int64>(0)
    private let records = Atomic<Int64>(0)
    private let pairs = Atomic<Int64>(0)
    private let shuffledRowCount = Atomic<Int64>(0)
    private let shuffledByteCount = Atomic<Int64>(0)
    private let keys = Atomic<Int64>(0)
    private let results = Atomic<Int64>(0)
    private let spilled = Atomic<Int64>(0)
    private let runs = Atomic<Int64>(0)
    private let rejected = Atomic<Int64>(0)
    private let receivedRowCount = Atomic<Int64>(0)
    private let receivedByteCount = Atomic<Int64>(0)
    private let mapTime = Atomic<Int64>(0)
    private let reduceTime = Atomic<Int64>(0)

    /// The start of the step in progress, or 0, and whether its subtask reads splits.
    private let stepStart = Atomic<Int64>(0)
    private let isReading = Atomic(false)

    /// The time after which a step counts as busy before it has ended, as a sort does that emits all of its rows.
    private static let longStepNanoseconds: Int64 = 50_000_000

    package init() {}

    /// An approximate snapshot of all counters.
    package var metrics: WorkMetrics {
        let (start, isReading) = (self.stepStart.load(ordering: .relaxed), self.isReading.load(ordering: .relaxed))
        let elapsed = start == 0 ? 0 : SystemMonotonicClock().nanoseconds - start
        let pending = elapsed < Self.longStepNanoseconds ? 0 : elapsed
        var metrics = WorkMetrics()
        metrics.inputBytes = self.bytes.load(ordering: .relaxed)
        metrics.inputRecords = self.records.load(ordering: .relaxed)
        metrics.mappedPairs = self.pairs.load(ordering: .relaxed)
        metrics.shuffledRows = self.shuffledRowCount.load(ordering: .relaxed)
        metrics.shuffledBytes = self.shuffledByteCount.load(ordering: .relaxed)
        metrics.reducedKeys = self.keys.load(ordering: .relaxed)
        metrics.outputRecords = self.results.load(ordering: .relaxed)
        metrics.spilledBytes = self.spilled.load(ordering: .relaxed)
        metrics.spilledRuns = self.runs.load(ordering: .relaxed)
        metrics.rejectedRecords = self.rejected.load(ordering: .relaxed)
        metrics.receivedRows = self.receivedRowCount.load(ordering: .relaxed)
        metrics.receivedBytes = self.receivedByteCount.load(ordering: .relaxed)
        metrics.mapNanoseconds = self.mapTime.load(ordering: .relaxed) + (isReading ? pending : 0)
        metrics.reduceNanoseconds = self.reduceTime.load(ordering: .relaxed) + (isReading ? 0 : pending)
        return metrics
    }

    /// Counts input that was read from splits.
    package func addInput(bytes: Int64, records: Int64, pairs: Int64 = 0, rejected: Int64 = 0) {
        self.bytes.wrappingAdd(bytes, ordering: .relaxed)
        self.records.wrappingAdd(records, ordering: .relaxed)
        self.pairs.wrappingAdd(pairs, ordering: .relaxed)
        if rejected > 0 { self.rejected.wrappingAdd(rejected, ordering: .relaxed) }
    }

    /// Counts rows that were emitted for later stages.
    package func addShuffled(rows: Int64, bytes: Int64) {
        self.shuffledRowCount.wrappingAdd(rows, ordering: .relaxed)
        self.shuffledByteCount.wrappingAdd(bytes, ordering: .relaxed)
    }

    /// Counts rows that were received from earlier stages.
    ///
    /// A ``StageTask`` calls this itself, because one row of a stored batch may encode many logical rows.
    package func addReceived(rows: Int64, bytes: Int64) {
        self.receivedRowCount.wrappingAdd(rows, ordering: .relaxed)
        self.receivedByteCount.wrappingAdd(bytes, ordering: .relaxed)
    }

    func beginStep(at nanoseconds: Int64, isReader: Bool) {
        self.isReading.store(isReader, ordering: .relaxed)
        self.stepStart.store(nanoseconds, ordering: .relaxed)
    }

    func endStep(busyFor nanoseconds: Int64) {
        self.stepStart.store(0, ordering: .relaxed)
        if self.isReading.load(ordering: .relaxed) {
            self.mapTime.wrappingAdd(nanoseconds, ordering: .relaxed)
        } else {
            self.reduceTime.wrappingAdd(nanoseconds, ordering: .relaxed)
        }
    }

    /// Counts records that were written to a sink.
    package func addOutput(keys: Int64 = 0, records: Int64) {
        self.keys.wrappingAdd(keys, ordering: .relaxed)
        self.results.wrappingAdd(records, ordering: .relaxed)
    }

    package func addRejected(_ records: Int64) {
        if records > 0 { self.rejected.wrappingAdd(records, ordering: .relaxed) }
    }

    package func addSpilled(bytes: Int64, runs: Int64) {
        self.spilled.wrappingAdd(bytes, ordering: .relaxed)
        self.runs.wrappingAdd(runs, ordering: .relaxed)
    }
}
