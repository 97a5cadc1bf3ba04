/// What the manager of a program knows about its streams, including between two attempts.
///
/// Times are milliseconds since 1970.
package struct StreamReports: Sendable {
    private var texts: [String] = []
    private var commit: (number: Int64, time: Int64)?

    /// Whether the current worker has reported the status of any stream.
    package private(set) var hasReported = false

    /// The cause of an outage, and whether the current worker would repeat it if it still applied.
    private var cause: (text: String, isCurrent: Bool)?

    /// The addresses of the external systems that the program uses.
    package private(set) var addresses: [String] = []

    /// The duration after which a delivery is a reason to test the routes.
    private static let slowDelivery: Int64 = 3_000

    package init() {}

    /// Applies a worker's report.
    package mutating func note(_ texts: [String], _ notices: [ProgramNotice] = []) {
        if self.hasReported || !texts.isEmpty { (self.texts, self.hasReported) = (texts, true) }
        if !texts.isEmpty || !notices.isEmpty || self.cause?.isCurrent == true { self.cause = nil }
        for case .waiting(let cause) in notices { self.cause = (cause, true) }
        for case .outage(let cause) in notices { (self.cause, self.hasReported) = ((cause, false), false) }
        for case .addresses(let addresses) in notices where !addresses.isEmpty { self.addresses = addresses }
    }

    package var hasOutage: Bool { self.cause != nil }

    /// Whether a stream has read records, but has no checkpoint.
    package var lacksStartPositions: Bool {
        self.hasReported && self.commit == nil
            && self.texts.compactMap { StreamStatus(parsing: $0) }.contains {
                $0.checkpoint == nil && $0.restoredCheckpoint == nil && $0.inputRecords ?? 0 > 0
            }
    }

    /// Whether a stream may be waiting for an external system or a disk.
    package var isTroubled: Bool {
        self.hasOutage
            || self.texts.compactMap { StreamStatus(parsing: $0) }.contains { status in
                [status.warning, status.retryProblem, status.checkpointProblem].contains { $0 != nil }
                    || status.delivering ?? 0 > Self.slowDelivery || status.state == JobState.created.rawValue
            }
    }

    /// Records a checkpoint of a view, whose worker reports again only after some seconds.
    package mutating func noteViewCheckpoint(_ number: Int64, at time: Int64) { self.commit = (number, time) }

    package mutating func noteRestart(isFailure: Bool = false) {
        self.hasReported = false
        self.cause = isFailure ? nil : self.cause.map { ($0.text, false) }
    }

    /// The warning of each stream whose newest checkpoint has too few copies.
    package var shortages: [String: HealthWarning] = [:]

    /// Returns the ``StreamStatus`` of each stream, as text, or a placeholder if an outage has preceded all streams.
    package func statuses(placeholder name: String = "", now: Int64, clockProblem: String? = nil) -> [String] {
        let texts = self.reported(placeholder: name, now: now)
        guard !self.shortages.isEmpty || clockProblem != nil else { return texts }
        return texts.map { text in
            guard var status = StreamStatus(parsing: text) else { return text }
            if let warning = self.shortages[status.job] { status.warnings.append(warning) }
            if let clockProblem { status.warnings.append(HealthWarning(.other, .note, clockProblem)) }
            return status.text
        }
    }

    private func reported(placeholder name: String, now: Int64) -> [String] {
        if self.texts.isEmpty, self.hasOutage {
            var status = StreamStatus()
            status.job = name
            return [self.restarting(after: status, now: now).text]
        }
        guard !self.hasReported || self.commit != nil else { return self.texts }
        return self.texts.compactMap { text in
            guard var status = StreamStatus(parsing: text) else { return nil }
            if let commit, commit.number > status.checkpoint ?? status.restoredCheckpoint ?? 0 {
                (status.checkpoint, status.checkpointProblem) = (commit.number, nil)
                status.checkpointAge = max(0, (status.writtenAt ?? now) - commit.time)
            }
            return self.hasReported ? status.text : self.restarting(after: status, now: now).text
        }
    }

    /// Returns the part of a status that stays true after its worker has ended.
    private func restarting(after last: StreamStatus, now: Int64) -> StreamStatus {
        var status = StreamStatus()
        (status.job, status.state, status.writtenAt) = (last.job, JobState.restarting.rawValue, now)
        (status.input, status.output, status.freshness) = (last.input, last.output, last.freshness)
        (status.inputRecords, status.outputRecords, status.lateRecords, status.rejectedRecords) = (0, 0, 0, 0)
        (status.inputPerSecond, status.outputPerSecond) = (0, 0)
        (status.graph, status.sinks, status.lateCause) = (last.graph, last.sinks, last.lateCause)
        status.counters = last.counters
        status.warnings = last.warnings.filter(\.isPermanent)
        status.restoredCheckpoint = last.checkpoint ?? last.restoredCheckpoint
        status.checkpointAge = last.checkpointAt.map { max(0, now - $0) }
        if let cause { (status.state, status.warning) = (JobState.created.rawValue, cause.text) }
        return status
    }
}
