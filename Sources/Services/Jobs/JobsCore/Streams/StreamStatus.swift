package import Counters

/// A status snapshot of a running stream, which is displayed to users and evaluated by ``StreamDiagnosis``.
///
/// In the text form, each line holds a name and a value. Unknown values are omitted and unknown names are skipped, so
/// that different versions of Weir stay compatible.
package struct StreamStatus: Hashable, Sendable {
    package var job = ""

    /// The state of the job, or `stopping` if a stop has been requested.
    package var state = ""

    /// The human-readable names of the input and the output, such as topics or a path.
    package var input: String?
    package var output: String?

    /// The problem that currently delays reading or delivery, such as an unreachable broker.
    package var warning: String?

    /// The reason why output cannot be delivered, which is also the `warning` unless a source has a problem.
    package var deliveryProblem: String?

    /// A description of the failures that have recently restarted the stream.
    package var restartProblem: String?

    /// The reason why requests to an external system are being retried.
    package var retryProblem: String?

    /// A description of the sources of the late records and of the possible remedies.
    package var lateCause: String?

    /// The sums of `increment-counter` across all restarts.
    package var counters: [String: Int64] = [:]

    /// The reason why the last checkpoint was abandoned, if none has completed since.
    package var checkpointProblem: String?

    /// The split that is holding back the watermark.
    package var slowestSplit: String?

    /// Diagnostic messages about the program and its records.
    ///
    /// Each is a complete sentence, or nil if there is nothing to report.
    package var droppingOperator: String?
    package var missingFields: String?
    package var eventTimeHint: String?

    /// The input that a starting stream waits for, and without which it will soon fail.
    package var missingInput: String?

    /// The warnings that the stream has collected, as opposed to those that are derived from its metrics.
    package var warnings: [HealthWarning] = []

    /// The joined texts of some ``warnings``, for clients and nodes that do not know that list.
    package var changedDefinitions: String?

    /// The function and line that take the most time, if the program's functions take much.
    package var slowFunction: String?

    /// The time in milliseconds since this run started.
    package var uptime: Int64?

    /// The freshness in milliseconds, if the stream maintains a view that has caught up.
    package var freshness: Int64?

    /// The time of the snapshot in milliseconds since 1970.
    package var writtenAt: Int64?
    package var inputRecords: Int64?
    package var outputRecords: Int64?
    package var inputPerSecond: Int64?
    package var outputPerSecond: Int64?

    /// The time in milliseconds since the last record arrived.
    ///
    /// `watermarkStill` is the time since event time last advanced.
    package var silence: Int64?
    package var watermark: Int64?
    package var watermarkStill: Int64?
    package var splitCount: Int64?
    package var idleCount: Int64?

    /// The number of splits without recent records.
    ///
    /// `splitSilence` is the minimum time for which they have had no records, in milliseconds.
    package var silentCount: Int64?
    package var splitSilence: Int64?

    /// The number of keys in windows that have not fired yet.
    ///
    /// `closingTime` is the event time that closes the first of these windows.
    package var waitingKeys: Int64?
    package var closingTime: Int64?

    /// The number of splits that are paused because their event time is ahead of the others.
    package var heldCount: Int64?

    /// The number of records that are available but have not been read yet.
    package var lagRecords: Int64?

    /// The percentage of time that the source waited for window operators over the last few seconds.
    ///
    /// `windowPressure` is the percentage of time that window operators waited for a sink.
    package var sourcePressure: Int64?
    package var windowPressure: Int64?
    package var lateRecords: Int64?
    package var rejectedRecords: Int64?
    /// The counters that only streaming SQL reports.
    package var queryCounts: [QueryCounter: Int64] = [:]

    /// The size of the transaction logs that source databases retain for the stream.
    package var retainedLogBytes: Int64?

    /// The number of the newest complete checkpoint.
    ///
    /// The next properties give its age, duration and size on disk.
    package var checkpoint: Int64?
    package var checkpointAge: Int64?
    package var checkpointMilliseconds: Int64?
    package var checkpointBytes: Int64?
    package var checkpointInterval: Int64?

    /// The number of the checkpoint from which this run resumed.
    package var restoredCheckpoint: Int64?

    /// The elapsed time, in milliseconds, of the current delivery of a checkpoint's output to its sink.
    package var delivering: Int64?

    /// The time in milliseconds from the start of this run to its first record, or nil until that record arrives.
    package var recoveryMilliseconds: Int64?

    /// The operators, starting with the source.
    package var operators: [OperatorStatus] = []

    /// The sources followed by the operators, or an empty array if an earlier release runs the stream.
    package var graph: [StreamVertex] = []
    package var sinks: [SinkVertex] = []

    package init() {}

    /// The time at which the newest checkpoint was last known to be current, or nil if there is no checkpoint.
    var checkpointAt: Int64? {
        guard self.checkpoint ?? self.restoredCheckpoint != nil, let writtenAt, let checkpointAge else { return nil }
        return writtenAt &- checkpointAge
    }

    /// The sums of the counts of all sources and operators.
    package var totals: RecordCounts { self.graph.reduce(into: RecordCounts()) { $0.add($1.counts) } }

    /// A description of the first operator of a SQL stream whose filters have passed no row.
    package var droppingFilters: String? {
        self.graph.first { $0.counts.emitted == 0 && $0.counts.filtered > 0 }
            .map { "the filters after \($0.name) dropped all rows" }
    }

    /// A description of the retractions that were dropped, or nil if there were none.
    package var retractionProblem: String? {
        guard let count = self.queryCounts[.unknownRetractions], count > 0 else { return nil }
        return "\(count) \(count == 1 ? "retraction was" : "retractions were") dropped because the row was not stored: "
            + "the change log was not read from its beginning, or the row had expired"
    }

    // MARK: Fields

    package enum Field: Hashable, Sendable {
        case text(String?)
        case number(Int64?)
    }

    /// All fields with their names, in a fixed order.
    package var fields: [(name: String, value: Field)] {
        [("job", .text(self.job)), ("state", .text(self.state))]
            + Self.texts.map { ($0.name, .text(self[keyPath: $0.path])) }
            + Self.numbers.map { ($0.name, .number(self[keyPath: $0.path])) }
    }

    /// Returns the JSON member name of a field.
    package static func memberName(_ field: String) -> String {
        let parts = field.split(separator: "-")
        return parts.dropFirst().reduce(String(parts.first ?? "")) { $0 + $1.prefix(1).uppercased() + $1.dropFirst() }
    }

    /// Creates a status from the JSON members of a node's response.
    package init(members: (_ name: String) -> Field?) {
        if case .text(let job) = members("job") { self.job = job ?? "" }
        if case .text(let state) = members("state") { self.state = state ?? "" }
        for (name, path) in Self.texts {
            if case .text(let text) = members(Self.memberName(name)) { self[keyPath: path] = text }
        }
        for (name, path) in Self.numbers {
            if case .number(let number) = members(Self.memberName(name)) { self[keyPath: path] = number }
        }
    }

    // MARK: Text

    private typealias TextPath = WritableKeyPath<StreamStatus, String?> & Sendable
    private typealias NumberPath = WritableKeyPath<StreamStatus, Int64?> & Sendable

    private static let texts: [(name: String, path: any TextPath)] = [
        ("warning", \.warning), ("checkpoint-problem", \.checkpointProblem), ("slowest-split", \.slowestSplit),
        ("input", \.input), ("output", \.output), ("dropping-operator", \.droppingOperator),
        ("delivery-problem", \.deliveryProblem), ("restart-problem", \.restartProblem),
        ("retry-problem", \.retryProblem),
        ("late-cause", \.lateCause),
        ("missing-fields", \.missingFields), ("event-time-hint", \.eventTimeHint), ("missing-input", \.missingInput),
        ("changed-definitions", \.changedDefinitions), ("slow-function", \.slowFunction),
    ]

    private static let numbers: [(name: String, path: any NumberPath)] = {
        var numbers: [(name: String, path: any NumberPath)] = [
            ("written-at", \.writtenAt), ("input-records", \.inputRecords), ("output-records", \.outputRecords),
            ("input-per-second", \.inputPerSecond), ("output-per-second", \.outputPerSecond), ("silence", \.silence),
            ("watermark", \.watermark), ("watermark-still", \.watermarkStill), ("split-count", \.splitCount),
            ("idle-count", \.idleCount), ("held-count", \.heldCount), ("lag-records", \.lagRecords),
            ("silent-count", \.silentCount), ("split-silence", \.splitSilence),
            ("waiting-keys", \.waitingKeys), ("closing-time", \.closingTime),
            ("source-pressure", \.sourcePressure), ("window-pressure", \.windowPressure),
            ("late-records", \.lateRecords), ("rejected-records", \.rejectedRecords), ("checkpoint", \.checkpoint),
            ("checkpoint-age", \.checkpointAge), ("checkpoint-milliseconds", \.checkpointMilliseconds),
            ("checkpoint-bytes", \.checkpointBytes), ("checkpoint-interval", \.checkpointInterval),
            ("delivering", \.delivering), ("recovery-milliseconds", \.recoveryMilliseconds),
        ]
        for counter in QueryCounter.allCases { numbers.append((counter.row.name, \.queryCounts[counter])) }
        numbers.append(("uptime", \.uptime))
        numbers.append(("freshness", \.freshness))
        numbers.append(("restored-checkpoint", \.restoredCheckpoint))
        numbers.append(("retained-log-bytes", \.retainedLogBytes))
        return numbers
    }()

    /// The maximum number of bytes to read from a status text.
    ///
    /// No valid status is this large.
    package static let byteLimit = 256 << 10

    /// The length at which string values are truncated.
    private static let textLimit = 2_000

    package var text: String {
        var lines = ["weir-stream-status 1", "job \(Self.line(self.job))", "state \(Self.line(self.state))"]
        for (name, path) in Self.texts {
            if let text = self[keyPath: path] { lines.append("\(name) \(Self.line(text))") }
        }
        for (name, path) in Self.numbers {
            if let number = self[keyPath: path] { lines.append("\(name) \(number)") }
        }
        for known in self.operators {
            lines.append("operator \(Self.line(known.text))")
            if let subtasks = known.subtasksText { lines.append("subtasks \(subtasks)") }
        }
        lines += self.warnings.map { "health \(Self.line($0.line))" }
        lines += self.graph.map { "vertex \(Self.line($0.text))" }
        lines += self.counters.sorted { $0.key < $1.key }.map { "counter \($0.value) \(Self.line($0.key))" }
        lines += self.sinks.map { "sink \(Self.line($0.text))" }
        return lines.joined(separator: "\n") + "\n"
    }

    private static func line(_ text: String) -> String {
        if text.utf8.count <= self.textLimit, text.utf8.allSatisfy({ $0 >= 0x20 && $0 < 0x7F }) { return text }
        return String(text.prefix(self.textLimit).map { $0.isNewline ? " " : $0 })
    }

    /// Parses the text form, or returns nil if the text is not a status.
    package init?(parsing text: String) {
        let lines = text.utf8.split(separator: UInt8(ascii: "\n"))
        guard lines.first?.elementsEqual("weir-stream-status 1".utf8) == true else { return nil }
        let (texts, numbers) = (Self.texts, Self.numbers)
        for line in lines.dropFirst() {
            let parts = line.split(separator: UInt8(ascii: " "), maxSplits: 1).map {
                String(decoding: $0, as: UTF8.self)
            }
            guard let name = parts.first else { continue }
            let value = parts.count > 1 ? parts[1] : ""
            switch name {
            case "job": self.job = value
            case "state": self.state = value
            case "operator": if let known = OperatorStatus(parsing: value) { self.operators.append(known) }
            case "subtasks": if let last = self.operators.indices.last { self.operators[last].readSubtasks(value) }
            case "health": if let warning = HealthWarning(parsing: value) { self.warnings.append(warning) }
            case "vertex":
                if let vertex = StreamVertex(parsing: value, at: self.graph.count) { self.graph.append(vertex) }
            case "counter":
                let words = value.unicodeScalars.split(separator: " ", maxSplits: 1).map { String($0) }
                if words.count == 2 { self.counters[words[1]] = Int64(words[0]) }
            case "sink":
                if let sink = SinkVertex(parsing: value, vertexCount: self.graph.count) { self.sinks.append(sink) }
            default:
                if let (_, path) = texts.first(where: { $0.name == name }) { self[keyPath: path] = value }
                if let (_, path) = numbers.first(where: { $0.name == name }) { self[keyPath: path] = Int64(value) }
            }
        }
    }
}
