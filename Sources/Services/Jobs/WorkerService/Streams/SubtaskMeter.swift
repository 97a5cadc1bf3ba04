internal import Engine
internal import JobsCore
internal import Synchronization

/// The counters of one subtask.
///
/// Only that subtask writes them, and any thread may read them.
final class SubtaskMeter: Sendable {
    private let records = Atomic<Int64>(0)
    private let bytes = Atomic<Int64>(0)
    private let busyNanoseconds = Atomic<Int64>(0)
    private let watermark = Atomic<Int64>(WatermarkTracker.none)

    func add(records: Int, bytes: Int64) {
        self.records.wrappingAdd(Int64(records), ordering: .relaxed)
        self.bytes.wrappingAdd(bytes, ordering: .relaxed)
    }

    func addBusy(nanoseconds: Int64) { self.busyNanoseconds.wrappingAdd(nanoseconds, ordering: .relaxed) }

    func set(watermark: Int64) { self.watermark.store(watermark, ordering: .relaxed) }

    var metrics: OperatorWork {
        OperatorWork(
            records: self.records.load(ordering: .relaxed),
            bytes: self.bytes.load(ordering: .relaxed),
            busyNanoseconds: self.busyNanoseconds.load(ordering: .relaxed),
            watermark: self.watermark.load(ordering: .relaxed)
        )
    }

    /// Stores the counts reported by another process.
    func store(_ metrics: OperatorWork) {
        self.records.store(metrics.records, ordering: .relaxed)
        self.bytes.store(metrics.bytes, ordering: .relaxed)
        self.busyNanoseconds.store(metrics.busyNanoseconds, ordering: .relaxed)
        self.watermark.store(metrics.watermark, ordering: .relaxed)
    }
}
