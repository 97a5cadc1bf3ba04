package import FluentSyntax

/// An evaluated and validated `define-dataflow` form: a graph of named sources and flows, and the sinks that read them.
package struct DataflowDefinition: Sendable {
    package struct Source: Sendable {
        package let name: String

        /// The connector, which can be a union of connectors in a stream.
        package let call: ConnectorCall

        /// The record format, and the options that concern event time.
        package let settings: StreamDefinition.Settings
        package let range: SourceRange
    }

    package struct Sink: Sendable {
        /// The name of the source or flow that is written.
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

        /// The function of the left and the right record, or nil if the records are merged.
        package let function: Closure?

        /// The milliseconds by which a right record may follow a left one, or nil if the join has no `:to`.
        package internal(set) var interval: ClosedRange<Int64>?
        package let range: SourceRange
    }

    package struct Query: Sendable {
        package let text: String

        /// The earlier flows that end in `columns` and that the query may read.
        package let tables: [String]

        /// The source range of the text.
        package let range: SourceRange
    }

    package struct Step: Sendable {
        package let operation: Operation
        package let range: SourceRange
    }

    package enum Operation: Sendable {
        /// Consecutive clauses of a processor, up to and including a window.
        case records(Segment)
        /// A `group-by` without a window. The segment has only a group and aggregates.
        case group(Segment)
        case sort([SortKey])
        case top(Top)
        case limit(Int)
        /// One record for each key, or for each distinct record if there is no key.
        case distinct(Key?)
        case columns([Column])
    }

    /// Steps, keyed stages and an optional window, as in a `define-stream-processor`.
    package struct Segment: Sendable {
        let processing: StreamProcessing
        package let window: WindowSpecification?

        /// The side outputs of the steps, and the trigger, allowed lateness and late sink of the window.
        package let settings: StreamDefinition.Settings
    }

    /// The fields or functions that divide records into groups.
    package struct Key: Sendable {
        let group: RecordGroup
    }

    package struct SortKey: Sendable {
        let function: RecordFunction
        package let isDescending: Bool
    }

    /// The first records in an order, of all records or of each group.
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
    /// Each reads only sources and earlier flows, and each is read by a flow or a sink.
    package let flows: [Flow]
    package let sinks: [Sink]

    /// The options of the whole job: `onError`, `memoryBytes`, `alerts` and `late`.
    package let settings: StreamDefinition.Settings

    /// Whether the dataflow needs event time or has a source that does not end.
    ///
    /// Otherwise it is a batch job.
    package let isStream: Bool
    package let range: SourceRange

    /// The evaluated options by name, from which another process can rebuild the definition.
    package let optionValues: [String: Constant]
}

extension DataflowDefinition.Head {
    /// The names of the sources and flows that are read.
    package var inputs: [String] {
        switch self {
        case .name(let name): [name]
        case .union(let names): names
        case .join(let join): [join.left, join.right]
        case .sql(let query): query.tables
        }
    }
}
