internal import Columns
internal import Expressions
internal import QueryPlan

/// A query that only filters, computes and limits a few rows, and therefore needs no job.
///
/// Its rows are constants, or have given keys in a ``KeyedTable``.
struct InlineQuery {
    /// The maximum number of rows that are read, beyond which the query runs as a job.
    static let rowLimit = ColumnBatch.rowLimit

    /// The maximum number of keys that are looked up.
    private static let keyLimit = 1_024

    /// The operators in the order of their evaluation, starting with the source.
    let steps: [LogicalPlan]
    let table: (any KeyedTable)?

    /// The conditions that are applied directly to the source.
    private(set) var conditions: [Expression] = []

    /// The constants that the conditions allow for each of the first key columns.
    private(set) var keys: [[Expression]] = []

    init?(_ plan: LogicalPlan) {
        self.steps = sequence(first: plan) { $0.inputs.first }.reversed()
        for step in self.steps {
            switch step.operation {
            case .filter(let condition) where condition.isPure: break
            case .project(let values) where values.allSatisfy(\.isPure): break
            case .values(let rows) where rows.count <= Self.rowLimit && rows.joined().allSatisfy(\.isPure): break
            case .scan(let table, let fields) where table is any KeyedTable && fields == Array(table.fields.indices):
                break
            case .limit: break
            default: return nil
            }
        }
        self.table = if case .scan(let table, _) = self.steps[0].operation { table as? any KeyedTable } else { nil }
        guard let table = self.table else { return }
        guard self.steps.count > 1, case .filter(let condition) = self.steps[1].operation else { return nil }
        self.conditions = condition.conjuncts
        for column in table.keyColumns.map({ self.steps[0].columns[$0] }) {
            // Equal values of the other types can have different representations.
            guard !column.type.isNested, ![.double, .interval, .json].contains(column.type),
                let values = self.conditions.lazy.compactMap({ Self.constants(for: column, in: $0) }).first,
                self.keys.reduce(values.count, { $0 * $1.count }) <= Self.keyLimit
            else { break }
            self.keys.append(values)
        }
        if self.keys.isEmpty { return nil }
    }

    private static func constants(for column: PlanColumn, in condition: Expression) -> [Expression]? {
        let isList = condition.kind == .inList && condition.arguments[0] == column.expression
        guard isList || condition.kind == .compare(.equal) else { return nil }
        let constants = condition.arguments.filter { $0 != column.expression }
        guard constants.count == condition.arguments.count - 1, constants.allSatisfy({ $0.literalValue != nil }) else {
            return nil
        }
        var seen: Set<Expression> = []
        return constants.filter { seen.insert($0).inserted }
    }

    /// Computes the result, or returns nil if the keys have too many rows.
    func rows() throws(QueryError) -> ColumnBatch? {
        guard var rows = try self.sourceRows() else { return nil }
        for step in self.steps.dropFirst() {
            let positions = Dictionary(zip(step.inputs[0].columns.map(\.id), 0...)) { first, _ in first }
            func positional(_ value: Expression) -> Expression {
                value.replacingColumns { id, type in positions[id].map { .column($0, type) } }
            }
            switch step.operation {
            case .filter(let condition): rows = rows.gathered(try RowFilter([positional(condition)]).select(rows))
            case .project(let values):
                rows = ColumnBatch(try Evaluator(values.map(positional)).evaluate(rows), count: rows.count)
            case .limit(let count, let offset):
                rows = rows[(0..<rows.count).dropFirst(offset).prefix(count ?? rows.count)]
            default: break
            }
        }
        return rows
    }

    private func sourceRows() throws(QueryError) -> ColumnBatch? {
        var builder = BatchBuilder(self.steps[0].columns.map(\.type.storage))
        guard let table = self.table else { return try self.steps[0].literalRows()?.first ?? builder.batch }
        let keys = self.keys.reduce([[Scalar]()]) { prefixes, values in
            prefixes.flatMap { prefix in values.compactMap(\.literalValue).map { prefix + [$0] } }
        }
        for key in keys where !key.contains(.null) {
            guard let rows = table.rows(withKey: key, limit: Self.rowLimit - builder.count) else { return nil }
            builder.append(rows)
        }
        return builder.batch
    }
}
