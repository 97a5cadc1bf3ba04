internal import Engine
internal import JobsCore
internal import Platform
internal import Synchronization

/// The counters of one subtask.
///
/// Only that subtask writes them, and any thread may read them.
final class SubtaskMeter: Sendable {
    private let records = Atomic<Int64>(0)
    private let bytes = Atomic<Int64>(0)
    private let busyNanoseconds = Atomic<Int64>(0)

    /// The monotonic time in nanoseconds at which the current step began, or 0 between steps.
    private let stepStart = Atomic<Int64>(0)
    private let watermark = Atomic<Int64>(WatermarkTracker.none)

    func add(records: Int, bytes: Int64) {
        self.records.wrappingAdd(Int64(records), ordering: .relaxed)
        self.bytes.wrappingAdd(bytes, ordering: .relaxed)
    }

    /// Runs a step, which counts as busy time while it lasts, and afterwards unless it has only waited.
    @inline(__always)
    func measure(_ step: () -> SubtaskStep) -> SubtaskStep {
        let began = SystemMonotonicClock().nanoseconds
        self.stepStart.store(began, ordering: .relaxed)
        let result = step()
        self.stepStart.store(0, ordering: .relaxed)
        guard result != .waiting else { return result }
        self.busyNanoseconds.wrappingAdd(SystemMonotonicClock().nanoseconds - began, ordering: .releasing)
        return result
    }

    func set(watermark: Int64) { self.watermark.store(watermark, ordering: .relaxed) }

    var metrics: OperatorWork {
        // In this order, a step that ends meanwhile is not counted twice.
        let (finished, start) = (
            self.busyNanoseconds.load(ordering: .acquiring), self.stepStart.load(ordering: .relaxed)
        )
        return OperatorWork(
            records: self.records.load(ordering: .relaxed),
            bytes: self.bytes.load(ordering: .relaxed),
            busyNanoseconds: finished + (start == 0 ? 0 : SystemMonotonicClock().nanoseconds - start),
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
