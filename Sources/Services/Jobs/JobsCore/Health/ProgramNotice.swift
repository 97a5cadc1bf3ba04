/// A fact that a worker reports together with the statuses of its streams.
package enum ProgramNotice: Hashable, Sendable {
    /// The program is failing, because an external system is unavailable.
    case outage(String)
    /// The program is failing with a ``ResumeRefusal``.
    case refusal(String)
    /// The program is waiting for an external system before it can start a stream.
    case waiting(String)
    /// The checkpoint that the stream publishes next has this sum of read positions.
    case position(Int64, stream: String)
    /// The program uses the external systems at these addresses.
    case addresses([String])

    package var text: String {
        switch self {
        case .outage(let cause): "weir-outage \(cause.prefix { !$0.isNewline })"
        case .refusal(let cause): "weir-refusal \(cause.prefix { !$0.isNewline })"
        case .waiting(let cause): "weir-waiting \(cause.prefix { !$0.isNewline })"
        case .addresses(let addresses): "weir-addresses \(addresses.joined(separator: " "))"
        case .position(let sum, let stream): "weir-position \(sum) \(stream)"
        }
    }

    package init?(parsing text: String) {
        let kind = text.prefix { $0 != " " }
        let rest = text[kind.endIndex...].dropFirst()
        switch kind {
        case "weir-outage": self = .outage(String(rest))
        case "weir-refusal": self = .refusal(String(rest))
        case "weir-waiting": self = .waiting(String(rest))
        case "weir-addresses": self = .addresses(rest.split(separator: " ").map(String.init))
        case "weir-position":
            let fields = rest.split(separator: " ", maxSplits: 1)
            guard fields.count == 2, let sum = Int64(fields[0]) else { return nil }
            self = .position(sum, stream: String(fields[1]))
        default: return nil
        }
    }
}

/// The cause of an error that every restart would repeat, because the program does not fit its checkpoint.
package struct ResumeRefusal: Error {
    package init() {}
}
