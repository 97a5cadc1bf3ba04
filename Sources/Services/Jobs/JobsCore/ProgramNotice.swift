/// A fact that a worker lists among its stream statuses, where the managers of earlier releases ignore it.
package enum ProgramNotice: Hashable, Sendable {
    /// The program is failing, because an external system is unavailable.
    case outage(String)
    /// The program is waiting for an external system before it can start a stream.
    case waiting(String)
    /// The checkpoint that the stream publishes next has this sum of read positions.
    case position(Int64, stream: String)

    package var text: String {
        switch self {
        case .outage(let cause): "weir-outage \(cause.prefix { !$0.isNewline })"
        case .waiting(let cause): "weir-waiting \(cause.prefix { !$0.isNewline })"
        case .position(let sum, let stream): "weir-position \(sum) \(stream)"
        }
    }

    package init?(parsing text: String) {
        let kind = text.prefix { $0 != " " }
        let rest = text[kind.endIndex...].dropFirst()
        switch kind {
        case "weir-outage": self = .outage(String(rest))
        case "weir-waiting": self = .waiting(String(rest))
        case "weir-position":
            let fields = rest.split(separator: " ", maxSplits: 1)
            guard fields.count == 2, let sum = Int64(fields[0]) else { return nil }
            self = .position(sum, stream: String(fields[1]))
        default: return nil
        }
    }
}

/// The statuses of a program's streams, which keep the cause of an outage while workers are replaced.
package struct ReportedStreams: Sendable {
    private var texts: [String] = []
    private var cause: String?

    /// Whether the current worker has reported the cause, and would repeat it if it still applied.
    private var isCurrent = false

    package init() {}

    /// Applies a worker's report, and returns its notices.
    package mutating func apply(_ report: [String]) -> [ProgramNotice] {
        let notices = report.compactMap { ProgramNotice(parsing: $0) }
        self.texts = report.filter { ProgramNotice(parsing: $0) == nil }
        if !report.isEmpty || self.isCurrent { self.cause = nil }
        for case .waiting(let cause) in notices { (self.cause, self.isCurrent) = (cause, true) }
        for case .outage(let cause) in notices { (self.texts, self.cause) = ([], cause) }
        return notices
    }

    package mutating func forgetCause() { self.cause = nil }

    package mutating func replaceWorker() { (self.texts, self.isCurrent) = ([], false) }

    /// Returns the statuses, with a placeholder of the given name if an outage prevents all streams from starting.
    package func statuses(placeholder name: String, now: Int64) -> [String] {
        guard self.texts.isEmpty, let cause else { return self.texts }
        var status = StreamStatus()
        (status.job, status.state, status.warning) = (name, JobState.created.rawValue, cause)
        status.writtenAt = now
        return [status.text]
    }
}
