internal import FluentSyntax
package import JobPlan

/// How the aggregates of a key and slice lie in the payload of its table slot: some 64-bit words each.
///
/// | state    | words                                                    | of                              |
/// | -------- | -------------------------------------------------------- | ------------------------------- |
/// | counter  | number of records                                        | `count`                         |
/// | number   | integer so far, number of values, address of a state     | `sum`, `min`, `max`, `mean`     |
/// | ordered  | time, address of a value                                 | `first`, `last`                 |
/// | chain    | address of the first value, of the last, number          | `collect`, `quantile`           |
/// | ranked   | see ``SliceTable/addRanked(_:_:to:limit:)``              | `top`                           |
/// | distinct | number of values, number of the key, newest of its values | `count-distinct`               |
/// | sketch   | address of registers                                     | `count-distinct-approx`         |
/// | span     | whether there is one, its earliest and latest time       | a window of all time            |
///
/// All zero is the state of nothing.
package struct WindowLayout: Sendable {
    enum Storage: Sendable {
        case counter
        case number
        case ordered(takesLast: Bool)
        case chain
        /// Of so many values at least.
        case ranked(Int)
        /// The number says which of the table's sets.
        case distinct(Int)
        case sketch
        case span
    }

    struct Column: Sendable {
        let aggregate: WindowAggregate
        let storage: Storage
        /// Its first word in the payload.
        let offset: Int
    }

    /// Those that the reduce gets, then ``span``.
    let columns: [Column]

    /// Where the times are between which a key has got something, where anybody wants them.
    let span: Column?
    let wordCount: Int
    let distinctCount: Int

    /// Whether any state depends on the times of records.
    let needsTimes: Bool

    /// What holds the values themselves, in the order they came, for a reduce that reads them.
    package static let values = WindowLayout(
        [WindowAggregate(.collect, column: 0, skipsNil: false, range: SourceRange(start: 0, end: 0))]
    )

    /// `keepsSpan`: Whether the window of a key is as long as it has got anything.
    package init(_ aggregates: [WindowAggregate], keepsSpan: Bool = false) {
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
            case .top(let limit):
                storage = .ranked(limit)
            case .countDistinct:
                storage = .distinct(distinctCount)
                distinctCount += 1
            case .countDistinctApproximate:
                storage = .sketch
            }
            columns.append(Column(aggregate: aggregate, storage: storage, offset: offset))
            offset += Self.wordCount(of: storage)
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
        self.needsTimes = needsTimes
    }

    /// The columns that the reduce gets.
    var results: ArraySlice<Column> { self.span == nil ? self.columns[...] : self.columns.dropLast() }

    private static func wordCount(of storage: Storage) -> Int {
        switch storage {
        case .counter, .sketch: 1
        case .ordered: 2
        case .number, .chain, .distinct, .span: 3
        case .ranked: 5
        }
    }
}

extension WindowAggregate {
    /// The number of records.
    static let records = WindowAggregate(.count, column: nil, skipsNil: false, range: SourceRange(start: 0, end: 0))
}
