internal import Engine
package import JobsCore
internal import Locks
package import Platform

/// The time up to which the source subtasks of one process have processed all input.
///
/// Times are milliseconds of the monotonic clock. Isolation: any thread.
package final class InputCoverage: Sendable {
    private struct State {
        var times: [Int64?] = []
        var eventTimes: [ViewSchedule.EventTime] = []
        var timedSources: [Int] = []
        var blockCount: Int64 = 0
        var waiter: Wakeup?
    }

    private let state = Mutex(State())

    /// Makes the subtasks report their progress, and must be called before they start.
    package func enable(subtaskCount: Int, timedSources: [Int]) {
        self.state.withLock { state in
            state.times = Array(repeating: nil, count: subtaskCount)
            state.eventTimes = Array(repeating: ViewSchedule.EventTime(), count: subtaskCount)
            state.timedSources = timedSources
        }
    }

    var isEnabled: Bool { self.state.withLock { !$0.times.isEmpty } }

    func set(_ time: Int64, of subtask: Int, reading feeds: [SourceFeed]) {
        var eventTime = ViewSchedule.EventTime()
        for source in self.state.withLock({ $0.timedSources }) {
            let (feed, clock) = (feeds[source], feeds[source].stage.clock)
            // A source that has just become idle has not sent its watermark yet.
            let current = clock.isFullyIdle && !feed.isForced ? WatermarkTracker.end : clock.current
            let reachable = (0..<clock.splitCount).lazy.map { clock.watermark(of: $0) }.max()
            eventTime.add(.init(current: current, reachable: reachable ?? WatermarkTracker.none))
        }
        self.state.withLock { state in
            state.times[subtask] = max(state.times[subtask] ?? time, time)
            state.eventTimes[subtask] = eventTime
        }
    }

    package var eventTime: ViewSchedule.EventTime {
        self.state.withLock { $0.eventTimes.reduce(into: ViewSchedule.EventTime()) { $0.add($1) } }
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
