internal import Engine
internal import Synchronization

/// The shared objects and settings that every subtask of a stream uses.
struct StreamWiring {
    let report: any StreamReport
    let counters: StreamCounters

    /// The interval in milliseconds between early firings of windows, or nil if windows do not fire early.
    let earlyMilliseconds: Int64?

    /// The object through which source subtasks exchange their event times.
    let board: SourceBoard
    let unaligned: UnalignedBarrier

    /// The gate that holds back output until all input has been read, or nil if output is not delayed.
    let hold: OutputHold?
    /// Whether stages align processing-time ticks across channels, in the same way as barriers.
    var alignsTicks = false
    var repeatsTicks = false
    /// Whether channels carry fences (``ChannelGate``).
    var isSequenced = false
}

/// A shared, thread-safe reference to the number of the latest unaligned checkpoint.
///
/// That checkpoint may overtake elements in flight between subtasks.
final class UnalignedBarrier: Sendable {
    private let number = Atomic<Int64>(.min)

    func set(_ checkpoint: Int64) { self.number.store(checkpoint, ordering: .releasing) }

    /// The most recent unaligned checkpoint.
    ///
    /// It is still pending for a subtask whose last checkpoint has a lower number.
    var checkpoint: Int64 { self.number.load(ordering: .acquiring) }
}

/// A shared, thread-safe reference to the number of the latest checkpoint after which the stream keeps running.
final class NonFinalCheckpoint: Sendable {
    private let latest = Atomic<Int64>(.min)

    func set(_ checkpoint: Int64) { self.latest.store(checkpoint, ordering: .releasing) }

    var number: Int64 { self.latest.load(ordering: .acquiring) }
}

/// What the functions of one subtask can access besides their arguments.
struct SubtaskContext {
    let tables: [LookupTable]
    let notes: FunctionNotes?
}
