internal import FluentSyntax
package import JobPlan

/// The layout of a key's aggregate states in its table slot.
///
/// Each state takes a few 64-bit words.
///
/// | state    | words                                                    | used by                         |
/// | -------- | -------------------------------------------------------- | ------------------------------- |
/// | counter  | number of records                                        | `count`                         |
/// | number   | running integer, number of values, address of a state    | `sum`, `min`, `max`, `mean`     |
/// | ordered  | time, address of a value                                 | `first`, `last`                 |
/// | chain    | address of the first value, address of the last, count   | `collect`, `quantile`           |
/// | ranked   | see ``SliceTable/addRanked(_:_:to:limit:)``              | `top`                           |
/// | log      | address of an ``AccumulatorLog``, its size, its capacity | `accumulate`                    |
/// | distinct | number of values, number of the key, newest value        | `count-distinct`                |
/// | sketch   | address of the registers                                 | `count-distinct-approx`         |
/// | gaps     | a bit for each aggregate that has missed records         | a window that gained aggregates |
/// | span     | whether it is set, earliest time, latest time            | a global window                 |
///
/// A state of all zeros is empty.
package struct WindowLayout: Sendable {
    enum Storage: Sendable {
        case counter
        case number
        case ordered(takesLast: Bool)
        case chain
        /// A top-N list that retains at least the given number of values.
        case ranked(Int)
        /// A distinct count that uses the table's distinct-value set with the given index.
        case distinct(Int)
        /// An ``AccumulatorLog`` for the accumulator with the given index.
        case log(Int)
        case sketch
        case gaps
        case span
    }

    struct Column: Sendable {
        let aggregate: WindowAggregate
        let storage: Storage
        /// The offset of the column's first word in the payload.
        let offset: Int
    }

    /// The columns that are passed to the reduce function, followed by ``gaps`` and ``span``.
    let columns: [Column]

    /// The column of the aggregates whose results are null, or nil unless the window has gained an aggregate.
    let gaps: Column?

    /// The column that tracks a key's earliest and latest event time, or nil if it is not needed.
    let span: Column?
    let wordCount: Int
    let distinctCount: Int

    /// The functions of the `accumulate` columns, in their order.
    var accumulators: [CompiledAccumulator] = []

    /// Whether any aggregate depends on the event times of records.
    let needsTimes: Bool

    /// Whether `collect` stores the time of each value (``CollectedValues``).
    let collectsTimes: Bool

    /// The layout that collects the raw values in arrival order, for a reduce function that iterates over them.
    package static let values = WindowLayout(
        [WindowAggregate(.collect, column: 0, skipsNil: false, range: SourceRange(start: 0, end: 0))]
    )

    /// Creates a layout.
    ///
    /// If `keepsSpan` is true, each key's window bounds are the time range of its records.
    package init(
        _ aggregates: [WindowAggregate],
        keepsSpan: Bool = false,
        hasGaps: Bool = false,
        collectsTimes: Bool = false
    ) {
        var columns: [Column] = []
        var offset = 0
        var distinctCount = 0
        var needsTimes = false
        for aggregate in aggregates {
            let storage: Storage
            switch aggregate.function {
            case .count:
                storage = .counter
            case .sum, .min, .max, .mean:
                storage = .number
            case .first, .last:
                storage = .ordered(takesLast: aggregate.function == .last)
                needsTimes = true
            case .collect, .quantile:
                storage = .chain
                if collectsTimes, aggregate.function == .collect { needsTimes = true }
            case .top(let limit), .leading(let limit, _):
                storage = .ranked(limit)
            case .countDistinct:
                storage = .distinct(distinctCount)
                distinctCount += 1
            case .countDistinctApproximate:
                storage = .sketch
            case .accumulate:
                storage = .log(columns.count { $0.aggregate.accumulator != nil })
            }
            columns.append(Column(aggregate: aggregate, storage: storage, offset: offset))
            offset += Self.wordCount(of: storage)
        }
        self.gaps = hasGaps ? Column(aggregate: .records, storage: .gaps, offset: offset) : nil
        if let gaps = self.gaps {
            columns.append(gaps)
            offset += Self.wordCount(of: .gaps)
        }
        self.span = keepsSpan ? Column(aggregate: .records, storage: .span, offset: offset) : nil
        if let span = self.span {
            columns.append(span)
            offset += Self.wordCount(of: .span)
            needsTimes = true
        }
        self.columns = columns
        self.wordCount = max(offset, 1)
        self.distinctCount = distinctCount
        (self.needsTimes, self.collectsTimes) = (needsTimes, collectsTimes)
    }

    /// The ranking order of a `top` stage's single column, or nil for any other kind of stage.
    var recordOrder: RecordOrder? {
        guard case .leading(_, let descending) = self.columns.first?.aggregate.function else { return nil }
        return RecordOrder(descending: descending)
    }

    /// The columns that are passed to the reduce function.
    var results: ArraySlice<Column> { self.columns.dropLast((self.gaps == nil ? 0 : 1) + (self.span == nil ? 0 : 1)) }

    var withGaps: WindowLayout {
        let (aggregates, keepsSpan) = (self.results.map(\.aggregate), self.span != nil)
        var layout = WindowLayout(aggregates, keepsSpan: keepsSpan, hasGaps: true, collectsTimes: self.collectsTimes)
        layout.accumulators = self.accumulators
        return layout
    }

    private static func wordCount(of storage: Storage) -> Int {
        switch storage {
        case .counter, .sketch, .gaps: 1
        case .ordered: 2
        case .number, .chain, .log, .distinct, .span: 3
        case .ranked: 5
        }
    }
}

extension WindowAggregate {
    /// An aggregate that counts records.
    static let records = WindowAggregate(.count, column: nil, skipsNil: false, range: SourceRange(start: 0, end: 0))
}
