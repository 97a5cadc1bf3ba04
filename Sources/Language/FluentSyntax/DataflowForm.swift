/// The structure of a `define-dataflow`: its sources, flows and sinks.
///
/// Every value in the form is stored as an option of the ``JobForm``. The options of each source, sink or step are
/// grouped into a ``Part``, within which they have the same names as in a `define-stream-processor`.
package struct DataflowForm: Sendable {
    /// A group of options that belong to one clause.
    package struct Part: Sendable {
        let number: Int

        /// The source range of the clause.
        package let range: SourceRange

        /// Returns the prefixed name under which the job stores one of this part's options.
        package func option(_ name: String) -> String { "\(self.number)/\(name)" }

        /// Returns a job option's name without this part's prefix, or nil if the option does not belong to this part.
        package func localName(of option: String) -> String? {
            let prefix = self.option("")
            return option.hasPrefix(prefix) ? String(option.dropFirst(prefix.count)) : nil
        }
    }

    /// A source or sink clause.
    ///
    /// Its name is the source's own name or, for a sink, the name of the flow that it writes.
    package struct Endpoint: Sendable {
        package let name: String
        package let part: Part
    }

    /// The structure of a key, which is a single field or function, or a vector of them.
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
        /// A SQL query, together with the earlier flows that it may read as tables (those that end in `columns`).
        case sql(tables: [String], Part)
    }

    package enum Step: Sendable {
        /// A sequence of stream processor clauses, of which only the last may be a window.
        case records(ProcessorForm, Part)
        /// A `group-by` without a window.
        ///
        /// The processor form contains only keys and aggregates.
        case group(ProcessorForm, Part)
        case sort(descending: [Bool], Part)
        case top(descending: [Bool], per: Key?, Part)
        case limit(Part)
        case distinct(Key?, Part)
        case columns([String], Part)
        /// A call of a Python function, whose arguments are the keys or else the whole record.
        case python(Key?, Part)
    }

    package struct Flow: Sendable {
        package let name: String
        package let head: Head
        package let steps: [Step]
        package let range: SourceRange
    }

    /// The maximum total number of sources, flows and sinks.
    package static let clauseLimit = 256

    package var sources: [Endpoint] = []

    /// The flows in program order.
    ///
    /// A flow can read only from sources and earlier flows.
    package var flows: [Flow] = []
    package var sinks: [Endpoint] = []

    /// Whether the dataflow is statically known to be a stream, because it needs event time or has an unbounded source.
    package var isStream = false

    // MARK: Options

    package static let countOption = "count"
    package static let queryOption = "query"

    /// The column type that marks the event-time column in a `columns` step.
    package static let eventTimeType = "event-time"
    package static let functionOption = ProcessorForm.stageOption(0, ProcessorForm.Join.functionOption)

    static let sourceOptionNames = [
        "time", "watermark", "idle-after", "advance-when-idle", "drift-limit", "future-limit", "format",
    ]
    static let windowOptionNames = ["allowed-lateness", "late", "trigger"]

    /// The options of a `python` step other than `:on`, and the name under which its function is stored.
    package static let pythonOptionNames = ["as", "returns", "vectorized", "concurrency", "timeout", "retries", "code"]
    package static let targetOption = "target"

    package static func orderOption(_ index: Int) -> String { "input \(index)" }
    package static func typeOption(_ index: Int) -> String { "type \(index)" }

    /// Returns an option's name without the prefix that identifies its ``Part``.
    package static func localName(of option: String) -> String {
        option.firstIndex(of: "/").map { String(option[option.index(after: $0)...]) } ?? option
    }
}

extension JobForm {
    /// Whether the form is statically known to define a stream.
    package var isStream: Bool { self.dataflow?.isStream ?? self.kind.isStream }
}
