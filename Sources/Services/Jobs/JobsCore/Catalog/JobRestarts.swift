package import CoreTypes

/// A reason for a job's restarts, with its number of occurrences.
package struct JobRestart: Hashable, Sendable {
    package enum Cause: UInt8, Hashable, Sendable {
        /// The program or its process failed.
        ///
        /// The problem may persist.
        case failure = 1
        /// The job's node was lost or stopped.
        case move = 2
    }

    /// The length at which a reason is truncated.
    package static let reasonBytesLimit = 2_000

    /// A human-readable description of what went wrong and where.
    ///
    /// It may have several lines.
    package let reason: String
    package let cause: Cause

    /// The typed cause, which is recorded only if all nodes have ``JobCatalog/sectionsVersion``.
    package var recordedFault: JobFault?

    /// The node on which the job ran at the most recent occurrence.
    package fileprivate(set) var node: ReplicaID

    /// The times of the first and last occurrence in milliseconds since 1970, according to the clocks of the managing
    /// nodes.
    package fileprivate(set) var firstAt: Int64
    package fileprivate(set) var lastAt: Int64
    package fileprivate(set) var count: UInt32

    package init(_ cause: Cause, because reason: String, on node: ReplicaID, at time: Int64) {
        self.reason = Self.shortened(String(reason.map { $0.isNewline ? "\n" : $0 }))
        self.cause = cause
        self.node = node
        self.firstAt = time
        self.lastAt = time
        self.count = 1
    }

    private static func shortened(_ text: String) -> String {
        guard text.utf8.count > self.reasonBytesLimit else { return text }
        // Truncating in the middle of a character can add up to three bytes for the replacement character.
        return String(decoding: text.utf8.prefix(self.reasonBytesLimit - 8), as: UTF8.self) + "…"
    }
}

/// The number of restarts of a job since its submission, and the most recent reasons.
package struct JobRestarts: Hashable, Sendable {
    /// The maximum number of retained reasons.
    ///
    /// The oldest reason is evicted first.
    package static let reasonsLimit = 8

    /// The window in milliseconds within which restarts with the same reason are merged into one entry.
    ///
    /// A job is also considered unhealthy for this long after a failure.
    package static let troubleMilliseconds: Int64 = 600_000

    package private(set) var count: UInt32 = 0

    /// The reasons, most recent last.
    package private(set) var reasons: [JobRestart] = []

    package init() {}

    mutating func add(_ restart: JobRestart) {
        self.count = self.count == .max ? .max : self.count + 1
        let known = self.reasons.lastIndex { known in
            known.reason == restart.reason && known.cause == restart.cause
                && restart.lastAt - known.lastAt <= Self.troubleMilliseconds
        }
        guard let known else {
            self.reasons.append(restart)
            if self.reasons.count > Self.reasonsLimit { self.reasons.removeFirst() }
            return
        }
        var again = self.reasons.remove(at: known)
        again.recordedFault = restart.recordedFault
        again.node = restart.node
        again.lastAt = max(again.lastAt, restart.lastAt)
        again.count = again.count == .max ? .max : again.count + 1
        self.reasons.append(again)
    }

    /// Returns the recent failures that make a running job unhealthy at time `now`, most recent last.
    package func trouble(at now: Int64) -> [JobRestart] {
        self.reasons.filter { $0.cause == .failure && now - $0.lastAt <= Self.troubleMilliseconds }
    }

    // MARK: Text

    /// The character that encodes a line break within a reason.
    private static let lineSeparator: Character = "\u{1F}"

    /// Encodes the restart history.
    ///
    /// The `job` ID is included so that a history inherited from another job can be recognised.
    func text(of job: UInt64) -> String {
        let lines = self.reasons.map { restart in
            let reason = restart.reason.map { $0.isNewline ? Self.lineSeparator : $0 }
            let fault = restart.recordedFault.map { ":" + $0.rawValue } ?? ""
            return "\(restart.cause.rawValue)\(fault) \(restart.node.node) \(restart.node.incarnation) "
                + "\(restart.firstAt) \(restart.lastAt) \(restart.count) \(String(reason))"
        }
        return (["\(job) \(self.count)"] + lines).joined(separator: "\n")
    }

    /// Parses the output of ``text(of:)``, or returns nil if it belongs to another job.
    init?(_ text: String, of job: UInt64) {
        let lines = text.split(separator: "\n")
        let head = lines.first?.split(separator: " ").compactMap { UInt64($0) } ?? []
        guard head.count == 2, head[0] == job, let count = UInt32(exactly: head[1]) else { return nil }
        self.count = count
        self.reasons = lines.dropFirst().prefix(Self.reasonsLimit).compactMap { JobRestart(line: $0) }
    }
}

extension JobRestart {
    fileprivate init?(line: Substring) {
        let parts = line.split(separator: " ", maxSplits: 6, omittingEmptySubsequences: false)
        let causes = parts[0].split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count == 7, let cause = UInt8(causes[0]).flatMap({ Cause(rawValue: $0) }),
            let node = UInt32(parts[1]), let incarnation = UInt32(parts[2]),
            let firstAt = Int64(parts[3]), let lastAt = Int64(parts[4]), let count = UInt32(parts[5])
        else { return nil }
        let reason = String(parts[6].map { $0 == "\u{1F}" ? "\n" : $0 })
        self.init(cause, because: reason, on: ReplicaID(node: node, incarnation: incarnation), at: firstAt)
        self.recordedFault = causes.dropFirst().first.map { JobFault(name: String($0)) }
        self.lastAt = lastAt
        self.count = count
    }
}
