/// One entry in the health of a job.
package struct HealthWarning: Hashable, Sendable, Codable {
    package enum Kind: String, Sendable, Codable, CaseIterable {
        case failed
        /// The job has failed, and has not completed a checkpoint since.
        case restarting
        /// The job has recovered from a recent failure.
        case restarted
        case starting, source, sink, retrying, checkpoint, stalled, stale
        case lateRecords = "late-records"
        case rejectedRecords = "rejected-records"
        /// The program does not match its records.
        case mismatch
        /// A source may have lost or repeated records.
        case input
        /// The input has changed in a way that the stream could not follow.
        case missedChange = "missed-change"
        case changedDefinitions = "changed-definitions"
        /// The existing rows or constraints of a sink conflict with the output.
        case output
        /// A sink may no longer have rows that the stream has committed, which the sink itself records.
        case lostOutput = "lost-output"
        case watermark, slow
        /// The newest checkpoint has fewer copies than usual.
        case replication
        /// The warning comes from the job's log, or has a kind that this version does not know.
        case other

        package init(from decoder: any Decoder) throws { self = Self(rawValue: try String(from: decoder)) ?? .other }
    }

    package enum Severity: String, Sendable, Codable {
        /// There is no problem.
        case none
        /// The finding is informational.
        case note
        /// The job is slow or behind, or its input is in doubt.
        case warning
        /// The problem prevents the job from working, or makes its results incomplete.
        case problem
    }

    /// What a warning means for a reader of the job's results.
    package enum Consequence: String, Sendable {
        case stale, wrong
    }

    package let kind: Kind
    package let severity: Severity
    package let text: String

    private static let textLimit = 1_900

    package init(_ kind: Kind, _ severity: Severity, _ text: String) {
        (self.kind, self.severity, self.text) = (kind, severity, text.truncated(to: Self.textLimit))
    }

    package var consequence: Consequence? {
        guard self.severity == .warning || self.severity == .problem else { return nil }
        return switch self.kind {
        case .failed, .restarting, .starting, .source, .sink, .retrying, .checkpoint, .stalled, .stale: .stale
        case .lateRecords, .rejectedRecords, .mismatch, .input, .missedChange, .changedDefinitions: .wrong
        case .output, .lostOutput: .wrong
        case .restarted, .watermark, .slow, .replication, .other: nil
        }
    }

    /// Whether checkpoints store the warning, because the results stay affected after a restart.
    package var isPermanent: Bool { self.kind == .input || self.kind == .missedChange }

    /// Whether the warning is also part of ``StreamStatus/changedDefinitions``.
    package var isAboutDefinitions: Bool { [.changedDefinitions, .missedChange, .output].contains(self.kind) }

    var isAboutRestart: Bool { self.kind == .restarting || self.kind == .restarted }

    var status: JobHealth.Status {
        switch self.severity {
        case .none, .note: self.kind == .starting ? .unknown : .healthy
        case .warning: .degraded
        case .problem: .unhealthy
        }
    }

    /// The form in which statuses and checkpoints store the warning.
    package var line: String { "\(self.kind.rawValue) \(self.severity.rawValue) \(self.text)" }

    package init?(parsing line: String) {
        let parts = line.split(separator: " ", maxSplits: 2).map(String.init)
        guard parts.count == 3, let severity = Severity(rawValue: parts[1]) else { return nil }
        self.init(Kind(rawValue: parts[0]) ?? .other, severity, parts[2])
    }
}

extension String {
    func truncated(to limit: Int) -> String {
        self.unicodeScalars.count > limit ? String(self.unicodeScalars.prefix(limit)) + "…" : self
    }
}
