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

    /// Whether the key of a result is unique only while the lookup tables stay the same.
    package var usesLookupKeys = false

    /// Whether the written order of the joins has a cross product that a later planner generation avoids.
    package var hasAvoidableProduct = false
    package var hasImprovableAggregate: Bool = false

    /// The planner generations that improve this query, in the order in which a new stream tries them.
    package var cheaperGenerations: [Int] {
        (self.hasImprovableAggregate ? [7] : []) + (self.hasAvoidableProduct ? [6, 5, 4] : [])
    }
    /// The stage and the ``EventTime/shift`` of each window aggregate's time column, by its ID in the logical plan.
    package var windowColumns: [Int: (stage: String, shift: Int64)] = [:]
    /// For each destination that has one, an event-time column that is never NULL.
    package var resultTimes: [Int: EventTime] = [:]

    package init() {}

    /// A table that is read as a stream.
    package struct Source: Sendable {
        /// A name that is unique in the query, and that identifies the read positions in checkpoints.
        package var name: String
        package var table: any StreamTable
        /// The indexes of the fields to decode.
        ///
        /// They include the event-time fields and, unless the table is append-only, the primary key fields.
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

    /// A stateless per-row operation, which preserves each row's weight.
    package enum Step: Sendable {
        /// Keeps the rows that satisfy all conditions, which are tested in order, and selects the columns `output`.
        case filter([Expression], output: [Int])
        case project([Expression])
        case expand([[Expression]])
        /// Emits one row for each element of a JSON array, with the given columns, the element and its position.
        case unnest(Expression, keepsEmpty: Bool, output: [Int])
        /// Applies an external operator.
        ///
        /// The input must be append-only.
        case transform(any RowTransform, [Expression])
        /// Joins an append-only input with the result of a lookup query.
        ///
        /// Only join kinds that do not track which build rows have matched are allowed.
        case lookup(Int, JoinStep)
    }

    /// The rule that chooses which subtask receives a row.
    package enum Routing: Hashable, Sendable {
        /// The subtask with the same index as the producer.
        case forward
        /// The subtask that owns the key group of these columns.
        ///
        /// If the list is empty, all rows go to one subtask.
        case hash([Int])
    }

    /// The connection from a producer to one input of a stage.
    package struct Edge: Sendable {
        package var producer: Producer
        package var steps: [Step] = []
        /// How rows are routed after the steps have been applied.
        package var routing = Routing.forward
        /// The index of the operator input that this edge feeds: 0, or 1 for the right side of a join.
        ///
        /// Several edges into the same input form a union.
        package var input = 0
        /// Whether rows may be retracted.
        package var updates = false
        /// A description of each step, with column names, for use in plans and status reports.
        package var labels: [String] = []
        /// The texts of the lookups and join conditions that produce the rows, by the description that a warning uses.
        package var definitions: [String: Set<String>] = [:]

        /// Returns whether a filter may read a column of the producer, or a value that derives from it.
        func filters(by column: Int) -> Bool {
            // After a step that is not traced, any column may derive from it.
            var derived: Set<Int>? = [column]
            func reads(_ expression: Expression) -> Bool { derived?.isDisjoint(with: expression.columnIDs) != true }
            for step in self.steps {
                switch step {
                case .filter(let conditions, let output):
                    if conditions.contains(where: reads) { return true }
                    derived = derived.map { known in Set(output.indices.filter { known.contains(output[$0]) }) }
                case .project(let values): derived = Set(values.indices.filter { reads(values[$0]) })
                case .expand, .unnest, .transform, .lookup: derived = nil
                }
            }
            return false
        }

        package init(from producer: Producer) {
            self.producer = producer
        }
    }

    /// A streaming operator together with its input edges.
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
        /// The names of the output columns, or none if the stage has those of its table.
        package var columnNames: [String] = []
        /// A signature that describes the layout and meaning of the stage's state.
        ///
        /// State is restored only from a stage with the same name and signature.
        package var shape = ""
        /// A hash of the filters and constants that produce the stored rows, which can change without affecting
        /// `shape`.
        package var fingerprint: UInt64?
        /// A hash of the aggregate calls, including the constants that `shape` and `fingerprint` omit.
        package var callsFingerprint: UInt64?

        /// The part of the fingerprint that covers the stored columns, and no filters.
        package var valuesFingerprint: UInt64?
        /// For each input value, a hash of the aliases and union branches that supply it, which `shape` omits.
        package var originFingerprints: [String: UInt64] = [:]
        /// The parts of a window's `shape`, and a `fingerprint` that does not depend on its calls.
        package var windowSignature: (frame: String, calls: [String], fingerprint: UInt64)?

        /// Whether a later stage aggregates the rows of this one.
        package var feedsAggregate: Bool = false
        /// Whether the stage aggregates the rows that an earlier window emits when it closes.
        package var followsWindow: Bool = false
        /// A description of the operator, with column names, for plans and status.
        package var label = ""
        /// The reason why the state can grow without bound, or nil if it cannot.
        package var growth: String?

        /// The reason why one change costs more as the state grows, or nil if it does not.
        package var historyCost: String?
        /// How long a key's state is kept after its last change, in wall-clock milliseconds.
        package var timeToLive: Int64?
        /// The placeholders that a `normalise` stage replaces with stored values, if its table can contain any.
        package var unchanged: UnchangedValues?

        /// Whether a `normalise` stage feeds temporal joins, and therefore passes on each ``DeletionWeight``.
        package var isVersioned = false
        /// The byte range of the operator in the SQL text.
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

extension StreamQuery {
    /// Returns the calls of a window aggregate whose results a filter reads.
    package func filteredCalls(ofStage index: Int) -> Set<String> {
        let stage: Stage = self.stages[index]
        guard case .windowAggregate(let keys, _, _, _) = stage.operation, let calls = stage.windowSignature?.calls
        else { return [] }
        let edges: [Edge] = self.stages.flatMap(\.edges).filter { $0.producer == .stage(index) }
        // The calls follow the keys and the two bounds of the window.
        let tested = zip(calls, (keys.count + 2)...).filter { _, column in edges.contains { $0.filters(by: column) } }
        return Set(tested.map(\.0))
    }
}
