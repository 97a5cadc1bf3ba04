package import Columns
package import Expressions
package import QueryPlan

/// The physical plan of a streaming query: sources and stages, connected by edges.
///
/// In an edge or a stage, `Expression.Kind.column` is a position in the input batch. A stage comes after all stages
/// that it reads, and all stages have the same parallelism.
package struct StreamQuery: Sendable {
    package var sources: [Source] = []
    package var stages: [Stage] = []
    /// The batch queries whose results are loaded before the stream starts, for ``Step/lookup(_:_:)``.
    package var lookups: [LogicalPlan] = []

    package init() {}

    /// A table that is read as a stream.
    package struct Source: Sendable {
        /// A name that is unique in the query, and that identifies the read positions in checkpoints.
        package var name: String
        package var table: any StreamTable
        /// The indexes of the fields to decode.
        ///
        /// They include the fields of the watermark and, unless the table only appends, those of its key.
        package var fields: [Int]

        package init(name: String, table: any StreamTable, fields: [Int]) {
            self.name = name
            self.table = table
            self.fields = fields
        }
    }

    package enum Producer: Hashable, Sendable {
        case source(Int)
        case stage(Int)
    }

    /// An operation on each row, which keeps no state and preserves the weight of the row.
    package enum Step: Sendable {
        /// The columns `output` of the rows that meet all conditions, which are tested in order.
        case filter([Expression], output: [Int])
        case project([Expression])
        case expand([[Expression]])
        /// The given columns for each element of a JSON array, followed by the element and its position.
        case unnest(Expression, keepsEmpty: Bool, output: [Int])
        /// An external operator, whose input only appends.
        case transform(any RowTransform, [Expression])
        /// A join with the result of a lookup query, whose input only appends.
        ///
        /// The join's kind is one that needs no record of the matched build rows.
        case lookup(Int, JoinStep)
    }

    /// The choice of the subtask that receives a row.
    package enum Routing: Hashable, Sendable {
        /// The subtask with the same index as the producer.
        case forward
        /// The owner of the key group of these columns.
        ///
        /// Without columns, all rows go to one subtask.
        case hash([Int])
    }

    /// The connection from a producer to one input of a stage.
    package struct Edge: Sendable {
        package var producer: Producer
        package var steps: [Step] = []
        /// The routing of the rows after the steps.
        package var routing = Routing.forward
        /// The input of the operator: 0, or 1 for the right side of a join.
        ///
        /// Several edges to one input form a union.
        package var input = 0
        /// Whether rows may be retracted.
        package var updates = false
        /// A description of each step, with column names, for plans and status.
        package var labels: [String] = []

        package init(from producer: Producer) {
            self.producer = producer
        }
    }

    /// An operator with the edges that lead to it.
    package struct Stage: Sendable {
        /// The identifier of the stage's state in checkpoints.
        ///
        /// It is derived from a view or sink, the operator's kind and its key, and never from its position.
        package var name: String
        package var operation: StreamOperation
        package var edges: [Edge]
        /// The column types of each input.
        package var inputTypes: [[SQLType]]
        /// The column types of the output.
        package var types: [SQLType]
        /// A description of the state's layout and meaning.
        ///
        /// A stage restores only the state of a stage with the same name and shape.
        package var shape = ""
        /// A description of the operator, with column names, for plans and status.
        package var label = ""
        /// The reason why the state can grow without bound, or nil if it cannot.
        package var growth: String?
        /// The wall-clock time in milliseconds after its last change at which the state of a key expires.
        package var timeToLive: Int64?
        /// The bytes of the SQL text that the operator comes from.
        package var range: Range<Int>?

        package init(
            name: String,
            _ operation: StreamOperation,
            edges: [Edge],
            inputTypes: [[SQLType]],
            types: [SQLType]
        ) {
            self.name = name
            self.operation = operation
            self.edges = edges
            self.inputTypes = inputTypes
            self.types = types
        }
    }
}
