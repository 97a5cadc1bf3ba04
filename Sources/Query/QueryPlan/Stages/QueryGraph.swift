package import Columns
package import Expressions

/// The physical plan of a batch query: stages of fused operators, connected by blocking edges.
///
/// In a stage, `Expression.Kind.column` is a position in the operator's input batch.
package struct QueryGraph: Sendable {
    /// The stages in dependency order.
    package var stages: [QueryStage]

    /// Whether a stage that is recomputed produces rows that are consistent with what other stages have already read.
    package var isRepeatable: Bool

    package init(stages: [QueryStage], isRepeatable: Bool = true) {
        self.stages = stages
        self.isRepeatable = isRepeatable
    }
}

/// The combined output of one or more stages, which all have the same columns and partitioning.
package struct Edge: Hashable, Sendable {
    package var stages: [Int]
    package var types: [SQLType]

    /// The number of partitions.
    ///
    /// Subtask `i` of `n` that reads the edge as its source owns the partitions `p` with `p % n == i`.
    package var partitionCount: Int

    package init(stages: [Int], types: [SQLType], partitionCount: Int) {
        self.stages = stages
        self.types = types
        self.partitionCount = partitionCount
    }
}

/// A chain of operators that each subtask runs in one pass over its input.
package struct QueryStage: Sendable {
    package enum Source: Sendable {
        case scan(ScanStep)
        /// Literal rows, in a stage with one subtask.
        case values([ColumnBatch])
        /// The rows of an edge.
        ///
        /// Within a partition, they are ordered by producing stage, then by split, then in the order in which they were
        /// produced.
        case rows(Edge)
        /// The final aggregation of an edge that ``Operator/partialAggregate(_:)`` produced, and that is partitioned by
        /// the group keys.
        case aggregate(Edge, AggregateStep)
        /// A join of two edges that are hashed by their keys into the same number of partitions.
        case join(probe: Edge, build: Edge, JoinStep)
        /// The sorted rows of an edge with one partition, or only the first `limit` of them.
        ///
        /// Rows with equal keys keep their order.
        case sort(Edge, keys: [SortKey], limit: Int?)
        /// The rows of an edge that is partitioned by the window's partition keys, with an additional column for each
        /// call.
        case window(Edge, WindowSpecification)
    }

    package enum Operator: Sendable {
        /// Keeps the rows that satisfy all conditions, which are tested in order, and selects the columns `output`.
        case filter([Expression], output: [Int])
        /// Emits one row for each element of a JSON array, with the given columns, the element and its position.
        case unnest(Expression, keepsEmpty: Bool, output: [Int])
        case project([Expression])
        case expand([[Expression]])
        case transform(any RowTransform, [Expression])
        /// A join with all rows of an edge that has one partition.
        ///
        /// Only join kinds that do not track which build rows have matched are allowed.
        case probe(build: Edge, JoinStep)
        /// The keys followed by the partial states of the calls.
        ///
        /// A group may appear several times.
        case partialAggregate(AggregateStep)
        /// A superset of the first `count` rows in the order of the keys.
        case top(keys: [SortKey], count: Int)
        /// Skips the first `offset` rows of this subtask, and passes on at most `count` rows.
        case limit(count: Int?, offset: Int)
    }

    package enum Output: Sendable {
        /// Partitions by the hash of the columns at `keys`.
        case hash(keys: [Int], partitionCount: Int)
        /// Partitions of about equal size, to which whole batches are assigned.
        ///
        /// With one partition, this gathers or broadcasts the rows.
        case spread(partitionCount: Int)
        /// The destination with this index.
        case sink(Int)
    }

    package var source: Source
    package var operators: [Operator] = []
    package var output = Output.spread(partitionCount: 1)

    /// The types of the output columns.
    package var types: [SQLType]
    package var parallelism: Int

    /// The estimated number of rows from the source and from each operator.
    package var estimates: [Double] = []

    /// A description of the source and of each operator, with column names, for plans and status.
    package var labels: [String] = []

    package init(_ source: Source, types: [SQLType], parallelism: Int) {
        self.source = source
        self.types = types
        self.parallelism = parallelism
    }

    /// The input edges from which each subtask reads only its own partitions.
    package var partitionedInputs: [Edge] {
        switch self.source {
        case .scan, .values: []
        case .rows(let edge), .aggregate(let edge, _), .sort(let edge, _, _), .window(let edge, _): [edge]
        case .join(let probe, let build, _): [probe, build]
        }
    }

    /// The input edges from which each subtask reads all rows.
    package var broadcastInputs: [Edge] {
        self.operators.compactMap { if case .probe(let build, _) = $0 { build } else { nil } }
    }
}

/// A scan that applies filters before it decodes the remaining columns.
package struct ScanStep: Sendable {
    package var table: any Table
    package var request: ScanRequest

    /// Conditions over the positions of the request's columns, which are tested in order.
    package var filters: [Expression] = []
    package var keyFilters: [KeyFilterStep] = []

    /// The positions of the request's columns that the scan outputs.
    package var output: [Int]

    package init(table: any Table, request: ScanRequest, output: [Int]) {
        self.table = table
        self.request = request
        self.output = output
    }
}

/// A hint that a scanned row is needed only if one of its columns equals a join key in an earlier stage's output.
///
/// The scan may ignore the hint, and does so if that edge is too large to be sent or the test rejects few rows.
package struct KeyFilterStep: Hashable, Sendable {
    /// The position of a column with `int64` storage in the scan's request.
    package var position: Int
    package var edge: Edge

    /// The position of the key in the edge.
    package var key: Int

    package init(position: Int, edge: Edge, key: Int) {
        self.position = position
        self.edge = edge
        self.key = key
    }
}

/// A hash join, or a nested loop if it has no keys.
package struct JoinStep: Sendable {
    package enum Kind: Hashable, Sendable {
        case inner
        /// The matching pairs, and the probe rows without a match.
        case probeOuter
        /// The matching pairs, and the build rows without a match.
        case buildOuter
        case full
        case probeSemi
        case probeAnti
        case buildSemi
        case buildAnti
        /// Each probe row with a boolean that says whether it has a match.
        case mark
        /// Like `probeOuter`, but a probe row with two matches is an error, which is reported at this range of the SQL
        /// text.
        case single(Range<Int>?)
    }

    /// A pair of columns of the same type that must be equal.
    package struct Key: Hashable, Sendable {
        package var probe: Int
        package var build: Int

        /// Whether NULL matches NULL.
        package var matchesNull: Bool

        package init(probe: Int, build: Int, matchesNull: Bool = false) {
            self.probe = probe
            self.build = build
            self.matchesNull = matchesNull
        }
    }

    package var kind: Kind
    package var keys: [Key]

    /// An additional join condition, evaluated over the probe columns followed by the build columns.
    package var residual: Expression?

    /// The types of the probe columns.
    package var probeTypes: [SQLType]

    /// The output columns, as positions in the concatenation of the probe columns, the build columns and the mark.
    package var output: [Int]

    package init(_ kind: Kind, keys: [Key], residual: Expression? = nil, probeTypes: [SQLType], output: [Int]) {
        self.kind = kind
        self.keys = keys
        self.residual = residual
        self.probeTypes = probeTypes
        self.output = output
    }
}

/// A grouping, whose expressions refer to the input of its partial phase.
package struct AggregateStep: Sendable {
    package var keys: [Expression]
    package var calls: [AggregateCall]

    package init(keys: [Expression], calls: [AggregateCall]) {
        self.keys = keys
        self.calls = calls
    }
}
