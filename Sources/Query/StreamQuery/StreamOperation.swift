package import Expressions

/// The operator of a stage of a streaming query.
///
/// Keys are positions of input columns, and the edges into the stage are hashed by exactly these columns, in this order.
/// Keys are equal as groups are, so NULL equals NULL, except in a join.
package enum StreamOperation: Sendable {
    /// The input, unchanged, which several edges can then read.
    case pass

    /// The keys, the start and the end of the window, and the results of the calls, once for each window with rows.
    case windowAggregate(keys: [Int], time: Int, TimeWindow, calls: [AggregateCall])
    /// The input's columns followed by the start and the end of the row's session, when that session has closed.
    ///
    /// A session ends `gap` microseconds after its last row, and a row at that time starts the next one.
    case session(keys: [Int], time: Int, gap: Int64)
    /// A join of appended rows whose right time minus left time is in a range of microseconds.
    ///
    /// A join of equal windows has the range `0...0`. The output watermark is held back so that both times stay valid.
    case intervalJoin(StreamJoinStep, left: EventTime, right: EventTime, difference: ClosedRange<Int64>)
    /// The best rows of each key and event time, when the watermark has passed that time, which is the end of a window.
    case windowRank(RankStep, window: EventTime)
    /// The row with the earliest event time for each key, when the watermark has passed that time.
    ///
    /// The other columns break ties. Without a time, all columns are keys, and a row is passed on when it first arrives.
    case firstRow(keys: [Int], time: EventTime?)
    /// The input's columns followed by one column for each call, over the rows of a key in the order of event time.
    ///
    /// No frame extends past the current row and its peers.
    case over(keys: [Int], time: EventTime, calls: [WindowCall])

    /// The keys followed by the results of the calls, which may be `DISTINCT`, as an updating result.
    ///
    /// Without keys, the result has one row even if the input has none.
    case aggregate(keys: [Int], calls: [AggregateCall])
    /// A join without a time bound.
    ///
    /// Its result only appends if both inputs do and it is an inner or semi join.
    case join(StreamJoinStep)
    /// The best rows of each key, as an updating result.
    case rank(RankStep)
    /// The valid changes of a source that updates.
    ///
    /// With `replaces`, a row replaces the stored row of its key, and a retraction deletes it whatever its other columns
    /// are. Otherwise all columns are keys. The retraction of an unknown row is counted and dropped.
    case normalise(keys: [Int], replaces: Bool)

    /// The rows for the destination with this index, in the form that it takes.
    case sink(Int, SinkMode)
}

/// The form in which a destination receives the result of a query.
package enum SinkMode: Hashable, Sendable {
    /// Every row as it arrives.
    case append
    /// The net change of each key at each barrier: its new row with weight 1, or else its old row with weight -1.
    case upsert(keys: [Int])
    /// The net changes at each barrier, in which an old row directly precedes the new row of the same key.
    ///
    /// If `keys` is nil, the result has no unique key, and the edges are hashed by all columns.
    case changes(keys: [Int]?)
}

/// A timestamp column that the watermark bounds.
///
/// A row's event time is the column plus `shift`, in microseconds. The row is late if that time, rounded down to
/// milliseconds, is at or before the watermark. The end of a window has a shift of -1.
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
        /// The left rows that have a match.
        case semi
        /// The left rows that have no match.
        case anti
        /// Each left row with a boolean that says whether it has a match.
        case mark
    }

    /// A pair of columns of the same type that must be equal.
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
    /// A further condition of a match, over the left columns followed by the right columns.
    package var residual: Expression?
    /// The output, as positions among the left columns, the right columns and finally the mark.
    package var output: [Int]

    package init(_ kind: Kind, keys: [Key], residual: Expression? = nil, output: [Int]) {
        self.kind = kind
        self.keys = keys
        self.residual = residual
        self.output = output
    }
}

/// The selection of the rows of each key whose rank is in a range.
package struct RankStep: Sendable {
    package enum Function: Hashable, Sendable {
        /// `row_number`, for which the other columns break ties, in ascending order from the first.
        case rowNumber
        case rank
        case denseRank
    }

    package var keys: [Int]
    /// The ordering, whose expressions are columns.
    package var order: [SortKey]
    package var function: Function
    /// The ranks to keep, of which the best is 1.
    package var ranks: ClosedRange<Int>
    /// Whether the rank follows the input's columns, as a `BIGINT`.
    package var outputsRank: Bool

    package init(keys: [Int], order: [SortKey], function: Function, ranks: ClosedRange<Int>, outputsRank: Bool) {
        self.keys = keys
        self.order = order
        self.function = function
        self.ranks = ranks
        self.outputsRank = outputsRank
    }
}
