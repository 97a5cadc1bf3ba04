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

    /// The number of input bytes read, measured by their size on disk.
    package var inputBytes: Int64 { self.bytes.load(ordering: .relaxed) }
    package var inputRecords: Int64 { self.records.load(ordering: .relaxed) }

    /// The number of pairs that the map emitted.
    package var mappedPairs: Int64 { self.pairs.load(ordering: .relaxed) }

    /// The number of rows that went through the shuffle after combining and aggregating.
    ///
    /// `shuffledBytes` is their size.
    package var shuffledRows: Int64 { self.shuffledRowCount.load(ordering: .relaxed) }
    package var shuffledBytes: Int64 { self.shuffledByteCount.load(ordering: .relaxed) }

    /// The number of keys that were reduced.
    package var reducedKeys: Int64 { self.keys.load(ordering: .relaxed) }

    /// The number of output records written.
    package var outputRecords: Int64 { self.results.load(ordering: .relaxed) }

    /// The on-disk size of the sorted runs that were spilled.
    ///
    /// `spilledRuns` is the number of those runs.
    package var spilledBytes: Int64 { self.spilled.load(ordering: .relaxed) }
    package var spilledRuns: Int64 { self.runs.load(ordering: .relaxed) }

    /// The number of records that were rejected under the policies `skip` and `dead-letter`.
    package var rejectedRecords: Int64 { self.rejected.load(ordering: .relaxed) }

    /// An approximate snapshot of all counters.
    package var metrics: WorkMetrics {
        let (start, isReading) = (self.stepStart.load(ordering: .relaxed), self.isReading.load(ordering: .relaxed))
        let elapsed = start == 0 ? 0 : SystemMonotonicClock().nanoseconds - start
        let pending = elapsed < Self.longStepNanoseconds ? 0 : elapsed
        return WorkMetrics(
            inputBytes: self.inputBytes,
            inputRecords: self.inputRecords,
            mappedPairs: self.mappedPairs,
            shuffledRows: self.shuffledRows,
            shuffledBytes: self.shuffledBytes,
            reducedKeys: self.reducedKeys,
            outputRecords: self.outputRecords,
            spilledBytes: self.spilledBytes,
            spilledRuns: self.spilledRuns,
            rejectedRecords: self.rejectedRecords,
            receivedRows: self.receivedRowCount.load(ordering: .relaxed),
            receivedBytes: self.receivedByteCount.load(ordering: .relaxed),
            mapNanoseconds: self.mapTime.load(ordering: .relaxed) + (isReading ? pending : 0),
            reduceNanoseconds: self.reduceTime.load(ordering: .relaxed) + (isReading ? 0 : pending)
        )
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

/// A snapshot of ``WorkerCounters``, with the same property names.
package struct WorkMetrics: Hashable, Sendable {
    package var inputBytes: Int64 = 0
    package var inputRecords: Int64 = 0
    package var mappedPairs: Int64 = 0
    package var shuffledRows: Int64 = 0
    package var shuffledBytes: Int64 = 0
    package var reducedKeys: Int64 = 0
    package var outputRecords: Int64 = 0
    package var spilledBytes: Int64 = 0
    package var spilledRuns: Int64 = 0
    package var rejectedRecords: Int64 = 0

    /// The number of rows and bytes that downstream subtasks received from the shuffle.
    package var receivedRows: Int64 = 0
    package var receivedBytes: Int64 = 0

    /// The busy time of the subtasks before and after the shuffle.
    ///
    /// It is measured only in worker processes.
    package var mapNanoseconds: Int64 = 0
    package var reduceNanoseconds: Int64 = 0

    static let fields: [any WritableKeyPath<WorkMetrics, Int64> & Sendable] = [
        \.inputBytes, \.inputRecords, \.mappedPairs, \.shuffledRows, \.shuffledBytes, \.reducedKeys, \.outputRecords,
        \.spilledBytes, \.spilledRuns, \.rejectedRecords, \.receivedRows, \.receivedBytes, \.mapNanoseconds,
        \.reduceNanoseconds,
    ]

    /// Returns the difference from an `earlier` snapshot.
    func since(_ earlier: WorkMetrics) -> WorkMetrics {
        var rest = self
        for field in Self.fields { rest[keyPath: field] &-= earlier[keyPath: field] }
        return rest
    }

    /// Returns the sum of the metrics of several subtasks.
    package static func sum(of metrics: some Sequence<WorkMetrics>) -> WorkMetrics {
        var sum = WorkMetrics()
        for part in metrics {
            for field in self.fields { sum[keyPath: field] &+= part[keyPath: field] }
        }
        return sum
    }
}
