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

    /// Whether the widths of rows are considered in choosing the key filters of a multi-process job.
    package var weighsKeyFilters = false

    /// Whether the job has several threads.
    package var isParallel = false

    /// Whether all of the job's workers can read a ``PackedBatch``.
    package var packsRows = false

    package init(stages: [QueryStage], isRepeatable: Bool = true) {
        self.stages = stages
        self.isRepeatable = isRepeatable
    }
}

/// An exchange between stages, which carries the combined output of one or more stages with the same columns and
/// partitioning.
package struct Edge: Hashable, Sendable {
    package var stages: [Int]
    package var types: [SQLType]

    /// The number of partitions.
    ///
    /// In a consuming stage with `n` subtasks, subtask `i` reads each partition `p` for which `p % n == i`.
    package var partitionCount: Int

    /// The number of shards into which each partition is divided by its producers, so that several subtasks can share it.
    package var shardCount = 1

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
        /// A source that reads rows from upstream stages.
        ///
        /// Within a partition, they are ordered by producing stage, then by split, then in the order in which they were
        /// produced.
        case rows(Edge)
        /// A final aggregation of the output of ``Operator/partialAggregate(_:)``, which must be partitioned by the
        /// grouping keys.
        case aggregate(Edge, AggregateStep)
        /// A join of two inputs that are hash-partitioned by their keys into the same number of partitions.
        case join(probe: Edge, build: Edge, JoinStep)
        /// A stable sort of each partition of its input, which outputs at most `limit` rows if a limit is given.
        case sort(Edge, keys: [SortKey], limit: Int?)
        /// A window operator, which appends one column per call.
        ///
        /// Its input must be partitioned by the window's partition keys or, if there are none, into ranges of its order.
        case window(Edge, WindowSpecification)
        /// A loop over nested stages, in a stage with one subtask.
        case recursion(RecursionStep)
    }

    package enum Operator: Sendable {
        /// Keeps the rows that satisfy all conditions, which are tested in order, and selects the columns `output`.
        case filter([Expression], output: [Int])
        /// Emits one row for each element of a JSON array, with the given columns, the element and its position.
        case unnest(Expression, keepsEmpty: Bool, output: [Int])
        case project([Expression])
        case expand([[Expression]])
        case transform(any RowTransform, [Expression])
        /// A broadcast join, whose build side is a single-partition input.
        ///
        /// It supports only join types that do not track which build rows have matched.
        case probe(build: Edge, JoinStep)
        /// A partial aggregation, which outputs the grouping keys followed by the partial states.
        ///
        /// A group may appear several times.
        case partialAggregate(AggregateStep)
        /// A partial top-N, which outputs a superset of the first `count` rows in key order.
        case top(keys: [SortKey], count: Int)
        /// Skips the first `offset` rows of this subtask, and passes on at most `count` rows.
        case limit(count: Int?, offset: Int)
    }

    package enum Output: Sendable {
        /// Hash partitioning on the columns at `keys`.
        case hash(keys: [Int], partitionCount: Int)
        /// An even distribution of whole batches across the partitions.
        ///
        /// With one partition, this gathers or broadcasts the rows.
        case spread(partitionCount: Int)
        /// One range of the keys for each partition, whose boundaries come from a sample.
        case ranges(RangeStep)
        /// No rows, but a sample of the keys for the stage that divides the same rows into ranges.
        case sample(keys: [SortKey])
        /// No rows, but the number of distinct keys in the subtask's range.
        case peerCount(keys: [SortKey])
        /// The sink with this index.
        case sink(Int)
    }

    package var source: Source
    package var operators: [Operator] = []
    package var output = Output.spread(partitionCount: 1)

    /// The types of the output columns.
    package var types: [SQLType]
    package var parallelism: Int

    /// The ``Edge/shardCount`` of the output.
    package var shardCount = 1

    /// The earlier stages that send no rows to this one, but whose summaries determine how it runs.
    package var observedStages: [Int] = []

    /// The estimated number of rows output by the source and by each operator.
    package var estimates: [Double] = []

    /// A description of the source and of each operator, with column names, for use in plans and status reports.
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
        case .recursion(let step): step.inputs
        }
    }

    /// The input edges from which each subtask reads all rows.
    package var broadcastInputs: [Edge] {
        self.operators.compactMap { if case .probe(let build, _) = $0 { build } else { nil } }
    }
}

extension QueryStage {
    /// Whether the stage reads only a part of its input, to take a sample.
    package var isSample: Bool { if case .sample = self.output { true } else { false } }

    /// Whether the manager assigns the stage's partitions to its subtasks by their sizes.
    package var isBalanced: Bool {
        if case .join(let probe, _, _) = self.source { probe.shardCount > 1 } else { false }
    }

    /// Returns the partitions of its inputs from which a subtask may receive rows.
    package func partitions(ofSubtask subtask: Int) -> StrideTo<Int> {
        let count = self.isSample && !self.isBalanced ? 1 : self.partitionedInputs.first?.partitionCount ?? 1
        return self.isBalanced
            ? stride(from: 0, to: count, by: 1) : stride(from: subtask, to: count, by: self.parallelism)
    }

    /// The number of output partitions, which is 1 if the stage writes to a final destination.
    package var partitionCount: Int {
        switch self.output {
        case .hash(_, let count), .spread(let count): count
        case .ranges(let step): step.partitionCount
        case .sample, .peerCount, .sink: 1
        }
    }
}

/// A division of rows into consecutive ranges of their keys, in which equal keys share a range.
package struct RangeStep: Sendable {
    package var keys: [SortKey]
    package var partitionCount: Int

    /// The running aggregates whose totals of each range the later ranges continue.
    package var running: [WindowCall] = []

    package init(keys: [SortKey], partitionCount: Int) { (self.keys, self.partitionCount) = (keys, partitionCount) }
}

/// A scan that applies filters before it decodes the remaining columns.
package struct ScanStep: Sendable {
    package var table: any Table
    package var request: ScanRequest

    /// The filter conditions, in evaluation order.
    ///
    /// Their column references are indexes into the scan request.
    package var filters: [Expression] = []
    package var keyFilters: [KeyFilterStep] = []
    package var shortcuts = ScanShortcuts()

    /// The output columns, as indexes into the scan request.
    package var output: [Int]

    package init(table: any Table, request: ScanRequest, output: [Int]) {
        self.table = table
        self.request = request
        self.output = output
    }
}

/// A runtime join filter, which lets a scan drop rows that match no join key in an earlier stage's output.
///
/// The filter is optional: the scan ignores it if that output is too large to send or if it rejects few rows.
package struct KeyFilterStep: Hashable, Sendable {
    /// The filtered column, as an index into the scan request.
    ///
    /// It must have `int64` or `bytes` storage.
    package var position: Int
    package var edge: Edge

    /// The index of the join key column in the earlier stage's output.
    package var key: Int

    /// How the column must compare with some key.
    ///
    /// An inequality only bounds the scan, and requires `int64` storage.
    package var comparison: Expression.Comparison

    package init(position: Int, edge: Edge, key: Int, comparison: Expression.Comparison = .equal) {
        self.comparison = comparison
        self.position = position
        self.edge = edge
        self.key = key
    }
}

/// A hash join, or a nested-loop join if there are neither keys nor bounds.
package struct JoinStep: Sendable {
    package enum Kind: Hashable, Sendable {
        case inner
        /// An outer join that also keeps unmatched probe rows.
        case probeOuter
        /// An outer join that also keeps unmatched build rows.
        case buildOuter
        case full
        case probeSemi
        case probeAnti
        case buildSemi
        case buildAnti
        /// A mark join, which outputs each probe row with a boolean that indicates whether it has a match.
        case mark
        /// Like `probeOuter`, but a probe row with more than one match is an error, which is reported at this range of
        /// the SQL text.
        case single(Range<Int>?)
    }

    /// An equi-join key: a probe column and a build column of the same type.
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

    /// Inequalities that let the join skip pairs which the residual condition or a later filter would reject.
    package var bounds: [JoinBound] = []

    /// The types of the probe columns.
    package var probeTypes: [SQLType]

    /// The output columns, as positions in the concatenation of the probe columns, the build columns and the mark
    /// column.
    package var output: [Int]

    package init(_ kind: Kind, keys: [Key], residual: Expression? = nil, probeTypes: [SQLType], output: [Int]) {
        self.kind = kind
        self.keys = keys
        self.residual = residual
        self.probeTypes = probeTypes
        self.output = output
    }
}

/// An aggregation step.
///
/// Its expressions refer to the input of the partial aggregation.
package struct AggregateStep: Sendable {
    package var keys: [Expression]
    package var calls: [AggregateCall]

    package init(keys: [Expression], calls: [AggregateCall]) {
        self.keys = keys
        self.calls = calls
    }
}
