internal import Columns
internal import Expressions
internal import QueryPlan

/// A filter in a scan, together with its recently observed pass rate.
final class ScanCondition {
    enum Kind {
        case filter(RowFilter)
        case keys(KeyFilter)
    }

    private var kind: Kind

    /// The expression of a filter, whose columns are indexes into the scan request.
    private(set) var expression: Expression?
    private var rangeEvaluator: RangeEvaluator?

    /// Whether all remaining rows of the row group are known to pass.
    var isRedundant = false

    /// The columns that the condition reads, as indexes into the scan request, in the order that the condition expects.
    let columns: [Int]

    /// The relative cost of decoding and testing one row.
    private let cost: Double
    private var testedRows = 0.0
    private var passedRows = 0.0

    init(_ kind: Kind, columns: [Int], cost: Double) {
        self.kind = kind
        self.columns = columns
        self.cost = cost
    }

    convenience init(_ expression: Expression, columns: [Int], cost: Double) throws(QueryError) {
        self.init(.filter(try RowFilter([])), columns: columns, cost: cost)
        try self.replace(with: expression)
    }

    /// Makes this condition a filter on some or all of its columns.
    func replace(with expression: Expression) throws(QueryError) {
        let renumbered = expression.replacingColumns { id, type in
            self.columns.firstIndex(of: id).map { .column($0, type) }
        }
        self.kind = .filter(try RowFilter([renumbered]))
        (self.expression, self.rangeEvaluator, self.isRedundant) = (expression, nil, expression == .always)
    }

    /// Returns the range of the condition in a row group whose columns have the given ranges.
    func range(_ columns: (Int) -> ValueRange) -> ValueRange {
        self.rangeEvaluator = self.rangeEvaluator ?? self.expression.map(RangeEvaluator.init)
        return self.rangeEvaluator?.range(columns) ?? ValueRange()
    }

    /// Returns whether a filter on one column rejects all of the given values without an error.
    func rejects(_ values: Column) -> Bool {
        guard case .filter(let filter) = self.kind else { return false }
        return (try? filter.select(ColumnBatch([values], count: values.count)))?.count == 0
    }

    /// Groups a scan's filters, starting a new group whenever a filter needs a column that the current group does not
    /// read.
    static func filters(of step: ScanStep) throws(QueryError) -> [ScanCondition] {
        var groups: [(columns: [Int], conditions: [Expression])] = []
        for condition in step.filters.flatMap(\.conjuncts) {
            let columns = condition.columnIDs
            if let last = groups.last, columns.isSubset(of: last.columns) {
                groups[groups.count - 1].conditions.append(condition)
            } else {
                groups.append((columns.sorted(), [condition]))
            }
        }
        let fields = step.table.fields
        var filters: [ScanCondition] = []
        for (columns, conditions) in groups {
            let cost = columns.reduce(0.0) { $0 + (fields[step.request.columns[$1]].type.storage == .bytes ? 3 : 1) }
            filters.append(try ScanCondition(.all(conditions), columns: columns, cost: cost))
        }
        return filters
    }

    /// The fraction of recent rows that passed, or 0 if no row has been tested yet.
    var passRate: Double { self.passedRows / max(self.testedRows, 1) }

    /// The cost per rejected row.
    ///
    /// Evaluating conditions in ascending order of this value minimises the total cost.
    var rank: Double { self.cost / max(1 - self.passRate, 0.001) }

    func select(_ batch: ColumnBatch) throws(QueryError) -> Selection {
        let selection =
            switch self.kind {
            case .filter(let filter): try filter.select(batch)
            case .keys(let filter): filter.select(batch.columns[0])
            }
        self.testedRows = 0.75 * self.testedRows + Double(batch.count)
        self.passedRows = 0.75 * self.passedRows + Double(selection.count)
        return selection
    }
}

/// An adaptive evaluation order for a scan's conditions, based on their pass rates.
///
/// The query's own filters keep their relative order, because an earlier one may guard a later one against errors. Join
/// key filters are placed where they are cheapest, and are skipped for as long as they reject few rows.
struct ScanOrder {
    /// The pass rate above which a key filter costs more than it saves.
    private static let passRateLimit = 0.7

    /// The number of batches between reorderings.
    ///
    /// Each reordering is preceded by one batch that runs all key filters.
    private static let periodBatches = 16

    private let filters: [ScanCondition]
    private let keyFilters: [ScanCondition]
    private let output: [Int]
    private var batchCount = 0

    private(set) var conditions: [ScanCondition] = []

    /// For each requested column, the index of the last condition that reads it, or `Int.max` if it is an output
    /// column.
    private(set) var lastUses: [Int]

    init(filters: [ScanCondition], keyFilters: [ScanCondition], output: [Int], columnCount: Int) {
        self.filters = filters
        self.keyFilters = keyFilters
        self.output = output
        self.lastUses = Array(repeating: 0, count: columnCount)
        self.arrange(keyFilters)
    }

    /// Updates the evaluation order for the next batch.
    mutating func advance() {
        guard !self.keyFilters.isEmpty else { return }
        switch self.batchCount % Self.periodBatches {
        case 0: self.arrange(self.keyFilters)
        case 1: self.arrange(self.keyFilters.filter { $0.passRate <= Self.passRateLimit })
        default: break
        }
        self.batchCount += 1
    }

    private mutating func arrange(_ keyFilters: [ScanCondition]) {
        var waiting = keyFilters.sorted { $0.rank < $1.rank }[...]
        self.conditions = []
        for filter in self.filters {
            while let first = waiting.first, first.rank <= filter.rank { self.conditions.append(waiting.removeFirst()) }
            self.conditions.append(filter)
        }
        self.conditions += waiting
        for (index, condition) in self.conditions.enumerated() {
            for column in condition.columns { self.lastUses[column] = index }
        }
        for column in self.output { self.lastUses[column] = .max }
    }
}
