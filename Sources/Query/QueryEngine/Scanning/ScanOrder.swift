internal import Columns
internal import Expressions
internal import QueryPlan

/// One filtering step of a scan, with the fraction of recent rows that passed it.
final class ScanCondition {
    enum Kind {
        case filter(RowFilter)
        case keys(KeyFilter)
    }

    let kind: Kind

    /// The positions in the request of the columns that the condition reads, in the order in which it expects them.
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

    /// Groups the filters of a scan so that each group reads a column that the previous group does not read.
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
            let renumbered = conditions.map { condition in
                condition.replacingColumns { id, type in columns.firstIndex(of: id).map { .column($0, type) } }
            }
            let cost = columns.reduce(0.0) { $0 + (fields[step.request.columns[$1]].type.storage == .bytes ? 3 : 1) }
            filters.append(ScanCondition(.filter(try RowFilter(renumbered)), columns: columns, cost: cost))
        }
        return filters
    }

    /// The fraction of recent rows that passed, or 0 if no row has been tested yet.
    var passRate: Double { self.passedRows / max(self.testedRows, 1) }

    /// The cost per rejected row.
    ///
    /// Conditions are cheapest to evaluate in ascending order of this value.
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

/// The order in which a scan tests its conditions, which adapts to their pass rates.
///
/// Filters keep their order, because an earlier one may protect a later one from an error. Key filters are placed where
/// they are cheapest, and are skipped while they reject few rows.
struct ScanOrder {
    /// The pass rate above which a key filter costs more than it saves.
    private static let passRateLimit = 0.7

    /// The number of batches after which the order is chosen again, following one batch that tries all key filters.
    private static let periodBatches = 16

    private let filters: [ScanCondition]
    private let keyFilters: [ScanCondition]
    private let output: [Int]
    private var batchCount = 0

    private(set) var conditions: [ScanCondition] = []

    /// For each column of the request, the index of the last condition that reads it, or `Int.max` for an output.
    private(set) var lastUses: [Int]

    init(filters: [ScanCondition], keyFilters: [ScanCondition], output: [Int], columnCount: Int) {
        self.filters = filters
        self.keyFilters = keyFilters
        self.output = output
        self.lastUses = Array(repeating: 0, count: columnCount)
        self.arrange(keyFilters)
    }

    /// Prepares the order for the next batch.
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
