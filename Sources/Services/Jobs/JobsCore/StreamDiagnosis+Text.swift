internal import CoreTypes

extension StreamDiagnosis.Verdict: CustomStringConvertible {
    /// The severity of a verdict.
    package enum Weight: String, Hashable, Sendable {
        /// There is no problem.
        case none
        /// The verdict is informational and needs no action.
        case note
        /// The problem slows the stream down.
        case warning
        /// The problem prevents the stream from working.
        case problem
    }

    package var weight: Weight {
        switch self {
        case .starting(let reason): reason == nil ? .note : .warning
        case .finding: .warning
        case .windowsOpen, .dropsEverything: .note
        case .nothingAmiss: .none
        case .ended, .stopping, .driftLimit, .idleSplits, .noData: .note
        case .checkpointOverdue, .slowSink, .slowDelivery, .slowWindows, .slowSubtask, .splitHoldsTime, .lag: .warning
        case .notRunning, .brokerAway, .checkpointsFailing, .readingStands: .problem
        }
    }

    /// Whether the verdict only reports a lack of input.
    var isOfSilence: Bool {
        switch self {
        case .idleSplits, .noData: true
        default: false
        }
    }

    /// The finding, its consequence and a possible remedy.
    package var description: String {
        switch self {
        case .notRunning(let age):
            "not running, or it hangs: it last said something \(Self.span(age)) ago; weir run --resume goes on from its newest "
                + "checkpoint"
        case .ended(let state): "it has ended: \(state)"
        case .starting(let reason): "it hasn't begun to read yet" + (reason.map { ": \($0)" } ?? "")
        case .windowsOpen(let keys, let time, let silentCount, let milliseconds):
            "\(Quantity.exact(keys)) key\(keys == 1 ? " waits" : "s wait") in windows, the first of which closes when a record of "
                + "\(Timestamp.text(time)) or later comes"
                + Self.text(ofSilent: silentCount, milliseconds)
        case .stopping: "it is stopping: a last checkpoint is being taken, or its windows are being fired"
        case .brokerAway(let reason): "the source can't be read at present: \(reason); it is tried again by itself"
        case .checkpointsFailing(let reason):
            "checkpoints fail: \(reason); the stream goes on, and the next one is tried"
        case .checkpointOverdue(let age):
            age.map { "the newest checkpoint is \(Self.span($0)) old: barriers wait, or parts are missing" }
                ?? "no checkpoint is complete yet: barriers wait behind records, or parts are missing"
        case .slowSink(let percent):
            "the sink is slow: windows waited for it \(percent) % of the time; what takes their output holds everything back"
        case .slowDelivery(let milliseconds):
            "the output of a checkpoint has been under way to its sink for \(Self.span(milliseconds)): no checkpoint begins "
                + "meanwhile"
        case .slowWindows(let percent):
            "windows are slow: reading waited for them \(percent) % of the time; more --parallelism may help"
        case .slowSubtask(let name, let subtask, let count, let percent):
            "few keys have most of the records: subtask \(subtask) of \(name) gets \(percent) % of what comes to all \(count), and "
                + "reading waits for it; more --parallelism doesn't help"
        case .driftLimit(let held, let split):
            "\(held) split\(held == 1 ? " waits" : "s wait") for \(split.map { "'\($0)'" } ?? "the one that is last"), as "
                + ":drift-limit says"
        case .splitHoldsTime(let split, let milliseconds):
            "records come, and event time hasn't moved for \(Self.span(milliseconds)): '\(split)' holds it back; it has nothing "
                + "newer, or isn't silent for long enough to count as idle (:idle-after)"
        case .idleSplits(let idle, let count):
            "\(idle) of \(count) splits are idle: they have nothing new, and don't hold event time back"
        case .noData(let milliseconds): "nothing has come for \(Self.span(milliseconds)): the source has nothing new"
        case .readingStands(let milliseconds, let lag):
            "\(Quantity.exact(lag)) records are there, and none was read for \(Self.span(milliseconds))"
        case .lag(let records, let seconds):
            "\(Quantity.exact(records)) records wait to be read"
                + (seconds.map { ", about \(Self.span($0 * 1_000)) at the present rate" } ?? "")
        case .dropsEverything(let text), .finding(let text): text
        case .nothingAmiss: "nothing is amiss"
        }
    }

    private static func text(ofSilent count: Int64, _ milliseconds: Int64) -> String {
        guard count > 0 else { return "" }
        return "; \(count) split\(count == 1 ? " has" : "s have") been silent for \(self.span(milliseconds))"
    }

    private static func span(_ milliseconds: Int64) -> String { Quantity.estimate(.milliseconds(max(0, milliseconds))) }
}
