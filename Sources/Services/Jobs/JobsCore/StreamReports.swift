/// What the manager of a program knows about its streams, including between two attempts.
///
/// Times are milliseconds since 1970.
package struct StreamReports: Sendable {
    private var texts: [String] = []
    private var commit: (number: Int64, time: Int64)?

    /// Whether the current worker has reported the status of any stream.
    package private(set) var hasReported = false

    package init() {}

    package mutating func note(_ texts: [String]) {
        if self.hasReported || !texts.isEmpty { (self.texts, self.hasReported) = (texts, true) }
    }

    /// Records a checkpoint of a view, whose worker reports again only after some seconds.
    package mutating func noteViewCheckpoint(_ number: Int64, at time: Int64) { self.commit = (number, time) }

    package mutating func noteRestart() { self.hasReported = false }

    /// Returns the ``StreamStatus`` of each stream, as text.
    package func statuses(now: Int64) -> [String] {
        guard !self.hasReported || self.commit != nil else { return self.texts }
        return self.texts.compactMap { text in
            guard var status = StreamStatus(parsing: text) else { return nil }
            if let commit, commit.number > status.checkpoint ?? status.restoredCheckpoint ?? 0 {
                (status.checkpoint, status.checkpointProblem) = (commit.number, nil)
                status.checkpointAge = max(0, (status.writtenAt ?? now) - commit.time)
            }
            return self.hasReported ? status.text : Self.restarting(after: status, now: now).text
        }
    }

    /// Returns the part of a status that stays true after its worker has ended.
    private static func restarting(after last: StreamStatus, now: Int64) -> StreamStatus {
        var status = StreamStatus()
        (status.job, status.state, status.writtenAt) = (last.job, JobState.restarting.rawValue, now)
        (status.input, status.output, status.freshness) = (last.input, last.output, last.freshness)
        (status.inputRecords, status.outputRecords, status.lateRecords, status.rejectedRecords) = (0, 0, 0, 0)
        (status.inputPerSecond, status.outputPerSecond) = (0, 0)
        (status.graph, status.lateCause) = (last.graph, last.lateCause)
        status.warnings = last.warnings.filter(\.isPermanent)
        status.restoredCheckpoint = last.checkpoint ?? last.restoredCheckpoint
        status.checkpointAge = last.checkpointAt.map { max(0, now - $0) }
        return status
    }
}
