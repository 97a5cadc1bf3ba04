package import FluentSyntax

/// An evaluated and validated `define-dataflow` form: a graph of named sources and flows, and the sinks that read them.
package struct DataflowDefinition: Sendable {
    package struct Source: Sendable {
        package let name: String

        /// The connector call.
        ///
        /// In a stream, this may be a union of several connectors.
        package let call: ConnectorCall

        /// The record format and the event-time options.
        package let settings: StreamDefinition.Settings
        package let range: SourceRange
    }

    package struct Sink: Sendable {
        /// The name of the source or flow whose records the sink writes.
        ///
        /// Several sinks can write the same flow.
        package let input: String
        package let call: ConnectorCall
        package let format: RecordFormat
        package let range: SourceRange
    }

    package struct Flow: Sendable {
        package let name: String
        package let head: Head
        package let steps: [Step]
        package let range: SourceRange
    }

    /// The input of a flow.
    package enum Head: Sendable {
        case name(String)
        case union([String])
        case join(Join)
        case sql(Query)
    }

    package struct Join: Sendable {
        package let kind: DataflowForm.JoinKind
        package let left: String
        package let right: String
        let leftKey: RecordGroup
        let rightKey: RecordGroup

        /// The function that combines a left and a right record, or nil if the two are simply merged.
        package let function: Closure?

        /// The allowed time in milliseconds from a left record to a matching right record, or nil without `:to`.
        package internal(set) var interval: ClosedRange<Int64>?
        package let range: SourceRange
    }

    package struct Query: Sendable {
        package let text: String

        /// The earlier flows that the query may read as tables, which are those that end in `columns`.
        package let tables: [String]

        /// The source range of the query text.
        package let range: SourceRange
    }

    package struct Step: Sendable {
        package let operation: Operation
        package let range: SourceRange
    }

    package enum Operation: Sendable {
        /// A sequence of stream processor clauses, of which only the last may be a window.
        case records(Segment)
        /// A `group-by` without a window.
        ///
        /// The segment contains only a group key and aggregates.
        case group(Segment)
        case sort([SortKey])
        case top(Top)
        case limit(Int)
        /// A deduplication step that keeps one record per key or, if there is no key, one copy of each distinct record.
        case distinct(Key?)
        case columns([Column])
        case python(PythonCall)
    }

    /// A call of a Python function for each record.
    package struct PythonCall: Sendable {
        package let target: String
        package let files: String?

        /// The arguments, or nil if the function receives the whole record.
        package let arguments: Key?

        /// The field that receives the result, or nil if the result replaces the record.
        package let field: String?
        package let returns: String?

        /// The options that SQL's functions have too, as text.
        package let options: [String: String]
    }

    /// Steps, keyed stages and an optional window, as in a `define-stream-processor`.
    package struct Segment: Sendable {
        let processing: StreamProcessing
        package let window: WindowSpecification?

        /// The segment's settings: the side outputs of its steps, and its window's trigger, allowed lateness and late
        /// sink.
        package let settings: StreamDefinition.Settings
    }

    /// The fields or functions that records are grouped by.
    package struct Key: Sendable {
        let group: RecordGroup
    }

    package struct SortKey: Sendable {
        let function: RecordFunction
        package let isDescending: Bool
    }

    /// A top-N step, which keeps the first records in a sort order, either overall or per group.
    package struct Top: Sendable {
        package let count: Int
        package let order: [SortKey]
        package let per: Key?
    }

    package struct Column: Sendable {
        package let name: String

        /// The name of a SQL type, which is checked when the job is planned.
        package let type: String
        package let range: SourceRange

        package var isEventTime: Bool { self.type == DataflowForm.eventTimeType }
    }

    package let name: String
    package let sources: [Source]

    /// The flows in program order.
    ///
    /// Each flow reads only from sources and earlier flows, and is consumed by another flow or a sink.
    package let flows: [Flow]
    package let sinks: [Sink]

    /// The job-wide options: `onError`, `memoryBytes`, `alerts` and `late`.
    package let settings: StreamDefinition.Settings

    /// Whether the dataflow is a stream, because it needs event time or has an unbounded source.
    ///
    /// Otherwise it is a batch job.
    package let isStream: Bool
    package let range: SourceRange

    /// The evaluated options by name, from which another process can rebuild the definition.
    package let optionValues: [String: Constant]
}

extension DataflowDefinition.Head {
    /// The names of the sources and flows that this input reads from.
    package var inputs: [String] {
        switch self {
        case .name(let name): [name]
        case .union(let names): names
        case .join(let join): [join.left, join.right]
        case .sql(let query): query.tables
        }
    }
}
