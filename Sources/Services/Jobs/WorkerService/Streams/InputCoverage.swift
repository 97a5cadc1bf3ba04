package import Platform
internal import Synchronization

/// The time up to which the source subtasks of one process have processed all input.
///
/// Times are milliseconds of the monotonic clock. Isolation: any thread.
package final class InputCoverage: Sendable {
    private struct State {
        var times: [Int64?] = []
        var blockCount: Int64 = 0
        var waiter: Wakeup?
    }

    private let state = Mutex(State())

    /// Makes the subtasks report their progress, and must be called before they start.
    package func enable(subtaskCount: Int) {
        self.state.withLock { $0.times = Array(repeating: nil, count: subtaskCount) }
    }

    var isEnabled: Bool { self.state.withLock { !$0.times.isEmpty } }

    func set(_ time: Int64, of subtask: Int) {
        self.state.withLock { $0.times[subtask] = max($0.times[subtask] ?? time, time) }
    }

    func noteBlock() {
        self.state.withLock { state in
            state.blockCount += 1
            state.waiter.take()?.signal()
        }
    }

    /// Returns the time if all subtasks have one, and the number of processed blocks; the next block signals `waiter`.
    package func read(waking waiter: Wakeup?) -> (time: Int64?, blockCount: Int64) {
        self.state.withLock { state in
            state.waiter = waiter
            return (state.times.contains(nil) ? nil : state.times.compactMap(\.self).min(), state.blockCount)
        }
    }
}
