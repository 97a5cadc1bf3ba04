internal import CoreTypes
internal import JobsCore
internal import Locks
internal import Platform

/// The warnings that one run of a stream logs and keeps for its status.
///
/// Isolation: any thread.
final class StreamWarnings: Sendable {
    /// The function that only logs, for warnings that the status derives from the metrics.
    let log: @Sendable (String) -> Void
    private let logWrongResults: @Sendable (String) -> Void
    let history = Mutex(WarningHistory())

    init(_ options: StreamOptions) {
        (self.log, self.logWrongResults) = (options.warn, options.warnOfWrongResults ?? options.warn)
    }

    func report(_ warning: HealthWarning) {
        let now = SystemWallClock().millisecondsSince1970
        guard self.history.withLock({ $0.add(warning, now: now) }) else { return }
        let mixesState: Bool = warning.kind == .changedDefinitions && warning.severity == .problem
        let isGrave: Bool = mixesState || [.missedChange, .lostOutput].contains(warning.kind)
        (isGrave ? self.logWrongResults : self.log)(warning.text)
    }

    /// Reports a change to the input that the stream could not follow.
    func report(missedChange change: String) {
        self.history.withLock { $0.missedChange = change }
        self.report(HealthWarning(missedChange: change))
    }

    /// Returns true only for the first warning about a topic.
    func isFirst(_ topic: WarningHistory.Topic) -> Bool {
        self.history.withLock { $0.reportedTopics.insert(topic).inserted }
    }

    /// Logs the first text about a topic, and computes no further one.
    func logOnce(_ topic: WarningHistory.Topic, _ text: @autoclosure () -> String?) {
        if !self.current.reportedTopics.contains(topic), let text = text(), self.isFirst(topic) { self.log(text) }
    }

    var current: WarningHistory { self.history.withLock { $0 } }
}
