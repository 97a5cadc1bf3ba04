/// The verdict on a job, which all commands, metrics and pages report.
package struct JobHealth: Hashable, Sendable, Codable {
    /// The possible verdicts, from best to worst.
    package enum Status: String, Sendable, Codable, CaseIterable {
        case healthy
        /// The job is starting, or its metrics are unavailable.
        case unknown
        /// The job is slow or behind, or its input is in doubt.
        case degraded
        /// The job has dropped records without a policy, may have wrong results, or cannot make progress.
        case unhealthy

        fileprivate var rank: Int { Self.allCases.firstIndex(of: self) ?? 0 }
    }

    package let status: Status

    /// The first line of the most important warning, or nil if the job is healthy.
    package let reason: String?

    /// The warnings, most important first.
    package let warnings: [HealthWarning]

    /// The time in milliseconds since 1970 at which the checkpoints of all streams were last known to be current.
    package let checkpointAt: Int64?

    private static let reasonLimit = 600

    /// The number of warnings beyond which the least important ones are omitted.
    private static let warningLimit = 16

    package static let unreported = JobHealth([.init(.starting, .note, "the job has not reported its metrics")])

    package init(_ warnings: [HealthWarning], checkpointAt: Int64? = nil) {
        var seen: Set<HealthWarning> = []
        let sorted = warnings.filter { seen.insert($0).inserted }.sorted { $0.status.rank > $1.status.rank }
        let worst = sorted.first { $0.status != .healthy }
        self.status = worst?.status ?? .healthy
        self.reason = worst.map { String($0.text.prefix { !$0.isNewline }).truncated(to: Self.reasonLimit) }
        (self.warnings, self.checkpointAt) = (Array(sorted.prefix(Self.warningLimit)), checkpointAt)
    }

    /// Evaluates the streams and batch jobs of a program at time `now`, in milliseconds since 1970.
    package init(streams: [StreamStatus] = [], batches: [BatchStatus] = [], now: Int64) {
        let ofStreams = streams.flatMap { StreamDiagnosis($0, now: now).verdicts }.compactMap(\.warning)
        let ofBatches = batches.flatMap { BatchDiagnosis($0).verdicts }.compactMap(\.warning)
        self.init(ofStreams + ofBatches, checkpointAt: streams.compactMap(\.checkpointAt).min())
    }

    private enum CodingKeys: CodingKey { case status, reason, warnings, checkpointAt }

    package init(from decoder: any Decoder) throws {
        let members = try decoder.container(keyedBy: CodingKeys.self)
        let status = try members.decode(Status.self, forKey: .status)
        // Earlier releases report only the most important problem.
        let only = HealthWarning(
            status == .unknown ? .starting : .other,
            status == .unhealthy ? .problem : status == .degraded ? .warning : .note,
            try members.decodeIfPresent(String.self, forKey: .reason) ?? ""
        )
        self.init(
            try members.decodeIfPresent([HealthWarning].self, forKey: .warnings) ?? (status == .healthy ? [] : [only]),
            checkpointAt: try members.decodeIfPresent(Int64.self, forKey: .checkpointAt)
        )
    }

    /// Adds warnings, which precede the others of the same severity.
    package func adding(_ warnings: [HealthWarning]) -> JobHealth {
        JobHealth(warnings + self.warnings, checkpointAt: self.checkpointAt)
    }

    /// Returns the start of the first `count` warnings, so that the health of all jobs fits into one message.
    package func abridged(to count: Int) -> JobHealth {
        let kept = self.warnings.prefix(max(1, count)).map {
            HealthWarning($0.kind, $0.severity, $0.text.truncated(to: Self.reasonLimit))
        }
        return JobHealth(kept, checkpointAt: self.checkpointAt)
    }

    package var hasProblem: Bool { self.status == .degraded || self.status == .unhealthy }

    package func has(_ kinds: HealthWarning.Kind...) -> Bool { self.warnings.contains { kinds.contains($0.kind) } }
}

extension StreamDiagnosis.Verdict {
    /// The entry in the job's health, or nil if the verdict only describes normal operation.
    fileprivate var warning: HealthWarning? {
        let kind: HealthWarning.Kind? =
            switch self {
            case .finding(let warning): warning.kind
            case .ended: self.weight == .problem ? .failed : nil
            case .starting: .starting
            case .restarting: .restarting
            case .retrying: .retrying
            case .sourceUnavailable: .source
            case .sinkUnavailable: .sink
            case .lateRecords: .lateRecords
            case .rejectedRecords: .rejectedRecords
            case .checkpointsFailing: .checkpoint
            case .notRunning, .readingStalled: .stalled
            case .splitHoldsTime: .watermark
            case .checkpointOverdue, .slowSink, .slowDelivery, .slowWindows, .slowSubtask, .lag: .slow
            case .windowsOpen, .stopping, .driftLimit, .idleSplits, .noData, .dropsEverything, .noProblems: nil
            case .slowFunction: nil
            }
        return kind.map { HealthWarning($0, self.weight, self.description) }
    }
}

extension BatchDiagnosis.Verdict {
    fileprivate var warning: HealthWarning? {
        let kind: HealthWarning.Kind? =
            switch self {
            case .uneven, .slowInput: .slow
            case .retrying: .retrying
            case .rejectedRecords: .rejectedRecords
            case .starting, .spilling, .serial, .saturated, .fewSplits, .slowFunction, .noProblems: nil
            }
        return kind.map { HealthWarning($0, self.weight, self.description) }
    }
}
