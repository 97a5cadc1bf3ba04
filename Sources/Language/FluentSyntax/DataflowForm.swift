/// The structure of a `define-dataflow`: its sources, flows and sinks.
///
/// Every value that the form contains is an option of the ``JobForm``. The options of a source, a sink or a step form a
/// ``Part``, and have the same names within that part as in a `define-stream-processor`.
package struct DataflowForm: Sendable {
    /// A group of options that belong to one clause.
    package struct Part: Sendable {
        let number: Int

        /// The source range of the clause.
        package let range: SourceRange

        /// Returns the name under which the job stores an option of this part.
        package func option(_ name: String) -> String { "\(self.number)/\(name)" }

        /// Returns the name of a job's option within this part, or nil if the option belongs elsewhere.
        package func localName(of option: String) -> String? {
            let prefix = self.option("")
            return option.hasPrefix(prefix) ? String(option.dropFirst(prefix.count)) : nil
        }
    }

    /// A source with its own name, or a sink with the name of the flow that it writes.
    package struct Endpoint: Sendable {
        package let name: String
        package let part: Part
    }

    /// The shape of a key, which is one field or function, or a vector of them.
    package struct Key: Equatable, Sendable {
        package let count: Int
        package let isList: Bool
    }

    package enum JoinKind: String, CaseIterable, Sendable {
        case inner = "join"
        case left = "left-join"
        case right = "right-join"
        case full = "full-join"
        case semi = "semi-join"
        case anti = "anti-join"
    }

    /// The input of a flow.
    package enum Head: Sendable {
        case name(String)
        case union([String])
        case join(JoinKind, left: String, right: String, key: Key, Part)
        /// A query, with the names of the earlier flows that end in `columns` and that it may read.
        case sql(tables: [String], Part)
    }

    package enum Step: Sendable {
        /// Consecutive clauses of a processor, up to and including a window.
        case records(ProcessorForm, Part)
        /// A `group-by` without a window. The form has only keys and aggregates.
        case group(ProcessorForm, Part)
        case sort(descending: [Bool], Part)
        case top(descending: [Bool], per: Key?, Part)
        case limit(Part)
        case distinct(Key?, Part)
        case columns([String], Part)
    }

    package struct Flow: Sendable {
        package let name: String
        package let head: Head
        package let steps: [Step]
        package let range: SourceRange
    }

    /// The maximum number of sources, flows and sinks together.
    package static let clauseLimit = 256

    package var sources: [Endpoint] = []

    /// The flows in program order.
    ///
    /// Each reads only sources and earlier flows.
    package var flows: [Flow] = []
    package var sinks: [Endpoint] = []

    /// Whether the text shows that the dataflow is a stream: it needs event time, or has a source that does not end.
    package var isStream = false

    // MARK: Options

    package static let countOption = "count"
    package static let queryOption = "query"

    /// The type in a `columns` step of the column that holds the event time of each record.
    package static let eventTimeType = "event-time"
    package static let functionOption = ProcessorForm.stageOption(0, ProcessorForm.Join.functionOption)

    static let sourceOptionNames = ["time", "watermark", "idle-after", "drift-limit", "future-limit", "format"]
    static let windowOptionNames = ["allowed-lateness", "late", "trigger"]

    package static func orderOption(_ index: Int) -> String { "input \(index)" }
    package static func typeOption(_ index: Int) -> String { "type \(index)" }

    /// Returns the name of an option without the prefix of its part.
    package static func localName(of option: String) -> String {
        option.firstIndex(of: "/").map { String(option[option.index(after: $0)...]) } ?? option
    }

    /// Returns whether a source never ends, given the name of its connector and whether it has `:follow true`.
    package static func isEndless(_ connector: String, follows: Bool) -> Bool {
        follows || ConnectorName(rawValue: connector)?.isTopic == true
            || StoreConnector(rawValue: connector)?.isSource == true
    }
}

extension JobForm {
    /// Whether the form is known to define a stream.
    package var isStream: Bool { self.dataflow?.isStream ?? self.kind.isStream }
}
