internal import Engine
internal import Synchronization

/// A shared table in which the source subtasks of a stream publish their lowest event times.
///
/// Isolation: any thread.
final class SourceAlignment: Sendable {
    /// The maximum event time, in milliseconds, by which a split may be ahead of the slowest split.
    let limit: Int64
    private let minimumTimes: Mutex<[Int64]>

    init(limit: Int64, subtaskCount: Int) {
        self.limit = limit
        self.minimumTimes = Mutex(Array(repeating: WatermarkTracker.end, count: subtaskCount))
    }

    /// Records the lowest event time of a subtask's active splits, and returns the lowest time across all subtasks.
    ///
    /// `least` is nil if the subtask has no active splits.
    func exchange(_ least: Int64?, of subtask: Int) -> Int64 {
        self.minimumTimes.withLock { minimumTimes in
            minimumTimes[subtask] = least ?? WatermarkTracker.end
            return minimumTimes.min() ?? WatermarkTracker.end
        }
    }

    /// The lowest event time of each subtask.
    var all: [Int64] { self.minimumTimes.withLock { $0 } }

    /// Records the times that another process reports for its subtasks.
    func note(_ leastTimes: [Int: Int64]) {
        self.minimumTimes.withLock { known in
            for (subtask, least) in leastTimes where known.indices.contains(subtask) { known[subtask] = least }
        }
    }

    /// Records the event times of all remote subtasks.
    func note(_ minimumTimes: [Int64], besides own: Range<Int>) {
        self.minimumTimes.withLock { known in
            for subtask in known.indices where !own.contains(subtask) && minimumTimes.indices.contains(subtask) {
                known[subtask] = minimumTimes[subtask]
            }
        }
    }
}
