import Columns
import Expressions
import QueryPlan

/// An evaluator that runs an unoptimised plan row by row, and a subquery once for each outer row.
///
/// It has only the aggregate and window functions that the generated queries use.
final class ReferenceEvaluator {
    /// The values of a row and of its outer rows, by column identifier.
    typealias Row = [Int: Scalar]

    private var compiled: [Expression: (evaluator: Evaluator, ids: [Int], storages: [Storage])] = [:]

    func result(of plan: LogicalPlan) throws -> [[Scalar]] {
        try self.rows(plan, [:]).map { row in plan.columns.map { row[$0.id] ?? .null } }
    }

    private func value(_ expression: Expression, _ row: Row) throws -> Scalar {
        if let id = expression.columnID { return row[id] ?? .null }
        if let value = expression.literalValue { return value }
        let entry = try self.compiled[expression] ?? self.compile(expression)
        let columns = zip(entry.ids, entry.storages).map { Column($1, [row[$0] ?? .null]) }
        return try entry.evaluator.evaluate(ColumnBatch(columns, count: 1))[0][0]
    }

    private func compile(_ expression: Expression) throws -> (evaluator: Evaluator, ids: [Int], storages: [Storage]) {
        var (ids, storages) = ([Int](), [Storage]())
        let positional = expression.replacingColumns { id, type in
            ids.append(id)
            storages.append(type.storage)
            return .column(ids.count - 1, type)
        }
        let entry = (try Evaluator([positional]), ids, storages)
        self.compiled[expression] = entry
        return entry
    }

    private func values(_ expressions: [Expression], _ row: Row) throws -> [Scalar] {
        try expressions.map { try self.value($0, row) }
    }

    private func holds(_ condition: Expression, _ row: Row) throws -> Bool {
        try self.value(condition, row) == .boolean(true)
    }

    private func rows(_ plan: LogicalPlan, _ outer: Row) throws -> [Row] {
        func output(_ values: [Scalar]) -> Row { outer.merging(zip(plan.columns.map(\.id), values)) { $1 } }
        func positional(_ input: LogicalPlan) throws -> [Row] {
            try self.rows(input, outer).map { row in output(input.columns.map { row[$0.id] ?? .null }) }
        }
        func input() throws -> [Row] { try self.rows(plan.inputs[0], outer) }
        switch plan.operation {
        case .scan(let table, let fields): return try Self.read(table, fields).map(output)
        case .values(let rows): return try rows.map { output(try self.values($0, outer)) }
        case .filter(let condition): return try input().filter { try self.holds(condition, $0) }
        case .project(let values): return try input().map { output(try self.values(values, $0)) }
        case .extend(let values):
            return try input().map { $0.merging(zip(plan.addedColumns.map(\.id), try self.values(values, $0))) { $1 } }
        case .recursion, .workingTable: preconditionFailure("the generator creates no recursive queries")
        case .transform: preconditionFailure("only a dataflow creates this operator")
        case .timeWindow: preconditionFailure("the generated queries have no time windows")
        case .expand(let copies):
            return try input().flatMap { row in try copies.map { output(try self.values($0, row)) } }
        case .join(let kind, let condition): return try self.join(plan, kind, condition, outer)
        case .aggregate(let keys, let calls):
            var groups = try self.groups(input(), by: keys)
            if keys.isEmpty, groups.isEmpty { groups = [([], [])] }
            return try groups.map { key, rows in output(key + (try calls.map { try self.aggregate($0, rows) })) }
        case .window(let specification):
            let ids = plan.columns.suffix(specification.calls.count).map(\.id)
            return try self.groups(input(), by: specification.partition).flatMap {
                try self.window(specification, $0.rows, ids)
            }
        case .unnest(let array, _):
            return try input().flatMap { try self.unnest(array, $0, as: plan.columns.suffix(2)) }
        case .sort(let keys): return try self.sorted(input(), by: keys)
        case .limit(let count, let offset): return Array(try input().dropFirst(offset).prefix(count ?? .max))
        case .unionAll: return try plan.inputs.flatMap(positional)
        case .shared(let shared): return try positional(shared.plan)
        }
    }

    /// Finds the elements by subscript, which shares no code with the operator.
    private func unnest(_ array: Expression, _ row: Row, as columns: [PlanColumn]) throws -> [Row] {
        guard case .int64(let count) = try self.value(.makeCall("json_array_length", [array]), row) else { return [] }
        return try (0..<count).map { index in
            let element = try self.value(.makeCall("->", [array, .literal(.int64(index), .bigint)]), row)
            let values = [element == .text("null") ? .null : element, .int64(index + 1)]
            return row.merging(zip(columns.map(\.id), values)) { $1 }
        }
    }

    private static func read(_ table: any Table, _ fields: [Int]) throws -> [[Scalar]] {
        let request = ScanRequest(columns: fields)
        let reader = try table.makeReader(for: request)
        var rows: [[Scalar]] = []
        for split in try table.splits(for: request) {
            try reader.open(split)
            while case let count = try reader.advance(), count > 0 {
                let columns = try fields.indices.map { try reader.column($0, rows: nil) }
                rows += (0..<count).map { row in columns.map { $0[row] } }
            }
        }
        return rows
    }

    private func join(_ plan: LogicalPlan, _ kind: JoinKind, _ condition: Expression, _ outer: Row) throws -> [Row] {
        var result: [Row] = []
        var matched: Set<Int> = []
        for left in try self.rows(plan.inputs[0], outer) {
            let candidates = try self.rows(plan.inputs[1], left).map { $0.merging(left) { first, _ in first } }
            let indexes = try candidates.indices.filter { try self.holds(condition, candidates[$0]) }
            let matches = indexes.map { candidates[$0] }
            matched.formUnion(indexes)
            switch kind {
            case .inner, .right: result += matches
            case .single where matches.count > 1: throw QueryError("test", "a scalar subquery has two rows")
            case .left, .full, .single: result += matches.isEmpty ? [left] : matches
            case .semi: result += matches.isEmpty ? [] : [left]
            case .anti: result += matches.isEmpty ? [left] : []
            case .mark(let column, let test):
                let tests = try matches.map { try self.value(test, $0) }
                let mark: Scalar =
                    tests.contains(.boolean(true)) ? .boolean(true) : tests.contains(.null) ? .null : .boolean(false)
                result.append(left.merging([column.id: mark]) { $1 })
            }
        }
        guard kind == .right || kind == .full else { return result }
        return result
            + (try self.rows(plan.inputs[1], outer)).enumerated().filter { !matched.contains($0.offset) }.map(\.element)
    }

    private func groups(_ rows: [Row], by keys: [Expression]) throws -> [(key: [Scalar], rows: [Row])] {
        try Dictionary(grouping: rows) { try self.values(keys, $0) }.map { ($0.key, $0.value) }
    }

    private func aggregate(_ call: AggregateCall, _ rows: [Row]) throws -> Scalar {
        let rows = try rows.filter { try self.holds(call.filter ?? .always, $0) }
        guard let argument = call.arguments.first else { return .int64(Int64(rows.count)) }
        var values = try rows.map { try self.value(argument, $0) }.filter { $0 != .null }
        if call.isDistinct { values = Array(Set(values)) }
        switch call.function {
        case "count": return .int64(Int64(values.count))
        case "min": return values.min(by: Self.precedes) ?? .null
        case "max": return values.max(by: Self.precedes) ?? .null
        case "sum":
            guard !values.isEmpty else { return .null }
            let sum = values.reduce(0) { $0 + Self.number($1) }
            return call.type == .double
                ? .double(sum) : call.type.storage == .int64 ? .int64(Int64(sum)) : .int128(Int128(sum))
        default: throw QueryError("test", "the reference evaluator has no function \(call.function)")
        }
    }

    private func window(_ specification: WindowSpecification, _ rows: [Row], _ ids: [Int]) throws -> [Row] {
        let rows = try self.sorted(rows, by: specification.order)
        let keys = try rows.map { try self.values(specification.order.map(\.expression), $0) }
        return try rows.indices.map { index in
            func position(_ other: Int, relativeTo bound: WindowCall.FrameBound) throws -> Int {
                guard case .value(let limit) = bound else {
                    return bound == .unbounded ? 0 : Self.compare(keys[other], keys[index], specification.order)
                }
                return Self.compare(keys[other], [try self.value(limit, rows[index])], specification.order)
            }
            let results = try specification.calls.map { window -> Scalar in
                let before = try rows.indices.filter { try position($0, relativeTo: .currentRow) < 0 }
                switch window.call.function {
                case "row_number": return .int64(Int64(index + 1))
                case "rank": return .int64(Int64(before.count + 1))
                case "dense_rank": return .int64(Int64(Set(before.map { keys[$0] }).count + 1))
                default:
                    let frame = try rows.indices.filter { other in
                        try position(other, relativeTo: window.start) >= 0
                            && position(other, relativeTo: window.end) <= 0
                    }
                    return try self.aggregate(window.call, frame.map { rows[$0] })
                }
            }
            return rows[index].merging(zip(ids, results)) { $1 }
        }
    }

    private func sorted(_ rows: [Row], by keys: [SortKey]) throws -> [Row] {
        let keyed = try rows.map { (row: $0, key: try self.values(keys.map(\.expression), $0)) }
        return keyed.sorted { Self.compare($0.key, $1.key, keys) < 0 }.map(\.row)
    }

    private static func compare(_ left: [Scalar], _ right: [Scalar], _ keys: [SortKey]) -> Int {
        guard let index = keys.indices.first(where: { left[$0] != right[$0] }) else { return 0 }
        if left[index] == .null || right[index] == .null {
            return (left[index] == .null) == keys[index].areNullsFirst ? -1 : 1
        }
        return self.precedes(left[index], right[index]) != keys[index].isDescending ? -1 : 1
    }

    private static func precedes(_ left: Scalar, _ right: Scalar) -> Bool {
        guard case .bytes(let one) = left, case .bytes(let other) = right else {
            return self.number(left) < self.number(right)
        }
        return one.lexicographicallyPrecedes(other)
    }

    /// Returns a stored number, which is small enough in the generated tables to be exact as a double.
    private static func number(_ value: Scalar) -> Double {
        switch value {
        case .int64(let number): Double(number)
        case .int128(let number): Double(number)
        case .double(let number): number
        case .boolean(let flag): flag ? 1 : 0
        case .null, .bytes: 0
        }
    }
}
