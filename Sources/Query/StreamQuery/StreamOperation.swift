package import Expressions

/// The operator of a stage of a streaming query.
///
/// Keys are input column positions, and the stage's inputs are hash-partitioned by exactly these columns, in this
/// order. Keys are compared as in `GROUP BY`, so NULL equals NULL, except in a join.
package enum StreamOperation: Sendable {
    /// Passes its input on unchanged, so that several downstream stages can share it.
    case pass

    /// Emits one row for each key and non-empty window: the keys, the start and end of the window, and the results of
    /// the calls.
    case windowAggregate(keys: [Int], time: Int, TimeWindow, calls: [AggregateCall])
    /// Emits each input row, followed by the start and end of its session, when that session closes.
    ///
    /// A session ends `gap` microseconds after its last row, and a row at that time starts the next one.
    case session(keys: [Int], time: Int, gap: Int64)
    /// An interval join, which matches append-only rows if the right time minus the left time is within a range of
    /// microseconds.
    ///
    /// A window join has the range `0...0`. The output watermark is held back so that both times stay valid.
    case intervalJoin(StreamJoinStep, left: EventTime, right: EventTime, difference: ClosedRange<Int64>)
    /// Joins each left row with the latest right row of its key whose time is not later than its own.
    ///
    /// Among right rows with the same time, the first in `order` is used, or the last to arrive if that input updates.
    /// Deletions have a ``DeletionWeight``.
    case temporalJoin(StreamJoinStep, left: EventTime, right: EventTime, order: [SortKey])

    /// Emits rows in an order that starts with their event time, and in which the other columns break ties.
    case sort(time: EventTime, order: [SortKey])

    /// Appends the processing time, which increases with every row if `isDistinct` is set.
    ///
    /// With `setsWatermark`, the output watermark follows the clock until the input ends.
    case clock(isDistinct: Bool, setsWatermark: Bool)

    /// Emits the top-ranked rows of each key and window when the watermark passes the end of the window.
    case windowRank(RankStep, window: EventTime)
    /// Emits the earliest row of each key when the watermark passes its event time.
    ///
    /// The other columns break ties. If `time` is nil, the first row of each key is emitted on arrival.
    case firstRow(keys: [Int], time: EventTime?)
    /// Appends one column for each window function call, computed over the rows of each key in event-time order.
    ///
    /// No frame extends past the current row and its peers.
    case over(keys: [Int], time: EventTime, calls: [WindowCall])

    /// Maintains an updating aggregation, whose columns are the keys followed by the aggregate results.
    ///
    /// The calls may use `DISTINCT`. Without keys, the result has one row even if the input is empty.
    case aggregate(keys: [Int], calls: [AggregateCall])
    /// Joins two inputs without a time bound.
    ///
    /// The result is append-only if both inputs are append-only and the join is an inner or semi join.
    case join(StreamJoinStep)
    /// Maintains the top-ranked rows of each key as an updating result.
    case rank(RankStep)
    /// Appends the results of any window functions, as an updating result; the partition consists of plain columns.
    case recomputedWindow(WindowSpecification)
    /// Converts the records of an updating source to a consistent sequence of insertions and retractions.
    ///
    /// With `replaces`, a row replaces the stored row of its key, and a retraction deletes it regardless of its non-key
    /// columns. Otherwise all columns are keys. The retraction of an unknown row is counted and dropped.
    case normalise(keys: [Int], replaces: Bool)

    /// Emits the changes between the checkpoints of the materialized view that is the source with this index.
    ///
    /// Each input row only signals that there is a new checkpoint.
    case differences(source: Int)
    /// Emits the rows that satisfy a comparison with the processing time, and updates them as that time passes.
    case lifespan(LifespanStep)

    /// Writes rows to the destination with this index, in the given mode.
    case sink(Int, SinkMode)
}

/// A comparison of a column with a bound that rises with the processing time.
package struct LifespanStep: Sendable {
    /// The position of the column, which is stored as a 64-bit integer.
    package var column: Int

    /// One of the four inequalities, with the column on its left.
    package var comparison: Expression.Comparison

    /// The bound, whose only input column is the processing time.
    package var bound: Expression

    /// Whether all rows are emitted, with the result of the comparison as a further column.
    package var addsFlag: Bool = false

    package init(column: Int, comparison: Expression.Comparison, bound: Expression) {
        (self.column, self.comparison, self.bound) = (column, comparison, bound)
    }
}

/// The form in which a destination receives the result of a query.
package enum SinkMode: Hashable, Sendable {
    /// Every row is written as it arrives.
    case append
    /// The net change for each key is written at each checkpoint barrier, as either the new row with weight 1 or the
    /// deleted row with weight -1.
    case upsert(keys: [Int])
    /// The net changes are written at each checkpoint barrier, with each old row directly before the new row for the
    /// same key.
    ///
    /// If `keys` is nil, the result has no unique key, and the input is hash-partitioned by all columns.
    case changes(keys: [Int]?)
}

extension StreamQuery {
    /// The size up to which a plan may gain stages, which is half of what a stream may have.
    private static let growthLimit: (stages: Int, edges: Int) = (128, 512)

    /// Returns whether a new stream may use this plan instead of the written one.
    ///
    /// A sink that is append-only or has a key must stay so. The branches of a split join must not expire separately.
    package func mayReplace(_ written: StreamQuery) -> Bool {
        if self.stages.count > written.stages.count {
            let edgeCount: Int = self.stages.reduce(0) { $0 + $1.edges.count }
            guard self.stages.count <= Self.growthLimit.stages, edgeCount <= Self.growthLimit.edges,
                self.stages.allSatisfy({ $0.timeToLive == nil })
            else { return false }
        }
        func modes(_ query: StreamQuery) -> [SinkMode] {
            query.stages.compactMap { if case .sink(_, let mode) = $0.operation { mode } else { nil } }
        }
        return zip(modes(written), modes(self)).allSatisfy { $0 == $1 || $0 != .append && $1 != .changes(keys: nil) }
    }
}

/// An event-time column, which is a timestamp column tracked by the watermark.
///
/// A row's event time is the column plus `shift`, in microseconds. The row is late if that time, rounded down to
/// milliseconds, is at or before the watermark. A window end column has a shift of -1.
package struct EventTime: Hashable, Sendable {
    package var column: Int
    package var shift: Int64

    package init(_ column: Int, shift: Int64 = 0) {
        self.column = column
        self.shift = shift
    }
}

/// Windows of `size` microseconds that start at `offset` plus each multiple of `slide`.
package struct TimeWindow: Hashable, Sendable {
    package var size: Int64
    package var slide: Int64
    package var offset: Int64

    /// Whether each window starts only at the last multiple of `size` before its end.
    package var isCumulative = false

    /// The zone in whose local time the windows are measured, or nil for UTC.
    package var local: TimeContext?

    package init(size: Int64, slide: Int64, offset: Int64 = 0) {
        self.size = size
        self.slide = slide
        self.offset = offset
    }
}

/// A join of the two inputs of a stage.
package struct StreamJoinStep: Sendable {
    package enum Kind: Hashable, Sendable {
        case inner
        case left
        case right
        case full
        /// A semi join, which outputs the left rows that have a match.
        case semi
        /// An anti join, which outputs the left rows that have no match.
        case anti
        /// A mark join, which outputs each left row with a boolean that indicates whether it has a match.
        case mark
    }

    /// An equi-join key: a left column and a right column of the same type.
    package struct Key: Hashable, Sendable {
        package var left: Int
        package var right: Int
        /// Whether NULL matches NULL.
        package var matchesNull: Bool

        package init(left: Int, right: Int, matchesNull: Bool = false) {
            self.left = left
            self.right = right
            self.matchesNull = matchesNull
        }
    }

    package var kind: Kind
    package var keys: [Key]
    /// An additional join condition, evaluated over the left columns followed by the right columns.
    package var residual: Expression?
    /// The output columns, as positions in the concatenation of the left columns, the right columns and the mark
    /// column.
    package var output: [Int]

    package init(_ kind: Kind, keys: [Key], residual: Expression? = nil, output: [Int]) {
        self.kind = kind
        self.keys = keys
        self.residual = residual
        self.output = output
    }
}

/// A step that selects, for each key, the rows whose rank is within a range.
package struct RankStep: Sendable {
    package enum Function: Hashable, Sendable {
        /// `row_number`.
        ///
        /// Ties are broken by the remaining columns, from left to right and in ascending order.
        case rowNumber
        case rank
        case denseRank
    }

    package var keys: [Int]
    /// The sort keys, each of which is a plain column.
    package var order: [SortKey]
    package var function: Function
    /// The ranks to keep.
    ///
    /// The top rank is 1.
    package var ranks: ClosedRange<Int>
    /// Whether the rank is appended to the input columns as a `BIGINT`.
    package var outputsRank: Bool

    package init(keys: [Int], order: [SortKey], function: Function, ranks: ClosedRange<Int>, outputsRank: Bool) {
        self.keys = keys
        self.order = order
        self.function = function
        self.ranks = ranks
        self.outputsRank = outputsRank
    }
}
