internal import CoreTypes

extension StreamDiagnosis.Verdict: CustomStringConvertible {
    package var weight: HealthWarning.Severity {
        switch self {
        case .starting(let reason): reason == nil ? .note : .problem
        case .finding(let warning): warning.severity
        case .windowsOpen, .dropsEverything: .note
        case .noProblems: .none
        case .ended(state: "failing"), .ended(state: "failed"): .problem
        case .ended, .stopping, .driftLimit, .idleSplits, .noData: .note
        case .checkpointOverdue, .slowSink, .slowDelivery, .slowWindows, .slowSubtask, .splitHoldsTime, .lag: .warning
        case .retrying: .warning
        case .slowFunction: .note
        case .notRunning, .sourceUnavailable, .checkpointsFailing, .readingStalled: .problem
        case .sinkUnavailable, .restarting: .problem
        // Without the program's consent, a record is never dropped.
        case .lateRecords, .rejectedRecords: .note
        }
    }

    /// Whether the finding only reports a lack of input.
    var isAboutSilence: Bool {
        switch self {
        case .idleSplits, .noData: true
        default: false
        }
    }

    /// A description of the finding, its consequence and a possible remedy.
    package var description: String {
        switch self {
        case .notRunning(let age):
            "the stream is not running or is hung: its last report was \(Self.span(age)) ago; use weir run --resume to "
                + "resume from its newest checkpoint"
        case .ended(let state): "the stream has ended: \(state)"
        case .starting(let reason): "the stream has not started reading yet" + (reason.map { ": \($0)" } ?? "")
        case .windowsOpen(let keys, let time, let silentCount, let milliseconds):
            "\(Quantity.exact(keys)) key\(keys == 1 ? " is" : "s are") waiting in open windows; the first window "
                + "closes when a record with an event time of \(Timestamp.text(time)) or later arrives"
                + Self.text(ofSilent: silentCount, milliseconds)
        case .stopping: "the stream is stopping: it is taking a final checkpoint or firing its windows"
        case .sourceUnavailable(let reason): "the source reports a problem: \(reason)"
        case .sinkUnavailable(let reason): "the output cannot be delivered at present: \(reason)"
        case .lateRecords(let count, let cause):
            "\(Self.records(count)) dropped as late" + (cause.map { ": \($0)" } ?? "")
        case .rejectedRecords(let count, let names): Self.text(ofRejected: count, by: names)
        case .checkpointsFailing(let reason):
            "checkpoints are failing: \(reason); the stream keeps running and will attempt the next checkpoint"
        case .checkpointOverdue(let age):
            age.map {
                "the newest checkpoint is \(Self.span($0)) old: barriers are delayed, or parts of the next checkpoint "
                    + "are missing"
            }
                ?? "no checkpoint has completed yet: barriers are queued behind records, or parts of the checkpoint "
                + "are missing"
        case .slowSink(let percent):
            "the sink is slow: the operators waited for it \(percent) % of the time; the system that receives their "
                + "output is the bottleneck, so more workers will not help"
        case .slowDelivery(let milliseconds):
            "delivering the output of a checkpoint to its sink has taken \(Self.span(milliseconds)) so far; no new "
                + "checkpoint starts until it finishes"
        case .slowWindows(let percent):
            "the operators are slow: the source waited for them \(percent) % of the time; no subtask is known to receive "
                + "more than its share of the records, so more workers or a higher --parallelism may help"
        case .slowSubtask(let name, let subtask, let count, let percent):
            "a few keys account for most of the records: subtask \(subtask) of \(name) receives \(percent) % of the "
                + "records of all \(count) subtasks, and the source waits for it; more workers or a higher "
                + "--parallelism will not help"
        case .driftLimit(let held, let split):
            "\(held) split\(held == 1 ? " is" : "s are") waiting for \(split.map { "'\($0)'" } ?? "the slowest split") "
                + "because of :drift-limit"
        case .splitHoldsTime(let split, let milliseconds):
            "records are arriving, but event time has not advanced for \(Self.span(milliseconds)): '\(split)' is "
                + "holding it back; that split has no newer records, or has not been silent long enough to be "
                + "considered idle (:idle-after)"
        case .idleSplits(let idle, let count):
            "\(idle) of \(count) splits are idle: they have no new records, and do not hold event time back"
        case .noData(let milliseconds):
            "no records have arrived for \(Self.span(milliseconds)): the source has no new data"
        case .readingStalled(let milliseconds, let lag):
            "\(Quantity.exact(lag)) records are available, but none has been read for \(Self.span(milliseconds))"
        case .lag(let records, let seconds):
            "\(Quantity.exact(records)) records are waiting to be read"
                + (seconds.map { ", about \(Self.span($0 * 1_000)) at the current rate" } ?? "")
        case .dropsEverything(let text), .restarting(let text), .retrying(let text): text
        case .finding(let warning): warning.text
        case .slowFunction(let text): text
        case .noProblems: "no problems found"
        }
    }

    static func text(ofRejected count: Int64, by names: [String]) -> String {
        let place = names.isEmpty ? "" : " by " + names.joined(separator: ", ")
        return "\(self.records(count)) rejected\(place) because of decoding or evaluation errors"
    }

    private static func records(_ count: Int64) -> String {
        "\(Quantity.exact(count)) \(count == 1 ? "record was" : "records were")"
    }

    private static func text(ofSilent count: Int64, _ milliseconds: Int64) -> String {
        guard count > 0 else { return "" }
        return "; \(count) split\(count == 1 ? " has" : "s have") been silent for \(self.span(milliseconds))"
    }

    private static func span(_ milliseconds: Int64) -> String { Quantity.estimate(.milliseconds(max(0, milliseconds))) }
}

extension HealthWarning {
    /// The delay in milliseconds beyond a view's freshness at which it is stale.
    private static let staleMilliseconds: Int64 = 15_000

    /// Describes the age of a checkpoint, which is only a note unless it is far beyond the freshness of a view.
    package init(checkpointAge age: Int64, freshness: Int64?) {
        let isStale = freshness.map { age - Self.staleMilliseconds > $0 } ?? false
        let span = Quantity.estimate(.milliseconds(max(0, age)))
        self.init(.stale, isStale ? .warning : .note, "the newest checkpoint is \(span) old")
    }
}
