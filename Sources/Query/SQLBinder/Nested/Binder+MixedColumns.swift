internal import Columns
internal import Expressions
internal import QueryPlan

/// The rules for a column that is `JSON` or `TEXT` only because its values have several types.
extension Binder {
    private static let orderingAggregates: Set<String> = ["min", "max", "median", "quantile_disc", "quantile_cont"]

    func noteInferredJSON(in table: any Table, _ reference: TableReference) {
        guard reference.fields == nil || reference.hasInferredFields || self.fixedSchema != nil,
            table.fields.contains(where: { $0.type == .json }), !reference.isOfParquet,
            reference.connector?.hasPrefix("postgres") != true
        else { return }
        let declared: [String] = reference.fieldTypes.map { $0.name.lowercased() }
        let names: [String] = table.fields.filter { $0.type == .json }.map { $0.name.lowercased() }
        self.inferredJSON[ObjectIdentifier(table)] = Set<String>(names).subtracting(declared)
    }

    /// Returns the text of an inferred JSON column without the quotes of strings, and any other value unchanged.
    ///
    /// The column is recognised by its name, which views and subqueries preserve.
    func unquotingMixed(_ value: Expression) throws(QueryError) -> Expression {
        let names: [String] = self.context.identifiers.names
        guard value.type == .json, value.details.nested == nil, let id = value.columnID, names.indices.contains(id),
            self.inferredJSON.values.contains(where: { $0.contains(names[id].lowercased()) })
        else { return value }
        return try .makeCall("->>", [value, .literal(.text("$"), .text)], at: value.range)
    }

    /// Throws if a query uses such a column in a way whose result depends on the accident of its type.
    func checkMixedColumns(in root: LogicalPlan) throws(QueryError) {
        let hasUnordered: Bool = self.externalTables.values.contains {
            ($0 as? any InferredTable)?.inference.unordered.isEmpty == false
        }
        guard hasUnordered || !self.inferredJSON.isEmpty else { return }
        var (origins, visited) = (ColumnOrigins(), Set<Int>())
        func visit(_ plan: LogicalPlan) throws(QueryError) {
            for input in plan.inputs { try visit(input) }
            if case .shared(let shared) = plan.operation, visited.insert(shared.id).inserted { try visit(shared.plan) }
            for value in plan.expressions { try origins.checkOperands(of: value, at: plan.range) }
            for key in Self.orderKeys(of: plan) { try origins.check(key, as: .text, at: plan.range) }
            origins.pass(through: plan, scanning: self.refusal)
        }
        try visit(root)
    }

    /// Returns the values by which an operator orders its rows or chooses among them.
    private static func orderKeys(of plan: LogicalPlan) -> [Expression] {
        func keys(of call: AggregateCall) -> [Expression] {
            let isArgument: Bool = call.function == "arg_min" || call.function == "arg_max"
            let count: Int = isArgument || Self.orderingAggregates.contains(call.function) ? 1 : 0
            return call.order.map(\.expression) + call.arguments.dropFirst(isArgument ? 1 : 0).prefix(count)
        }
        switch plan.operation {
        case .sort(let order): return order.dropLast(plan.tieKeyCount).map(\.expression)
        case .aggregate(_, let calls): return calls.flatMap(keys)
        case .window(let window):
            return window.order.dropLast(plan.tieKeyCount).map(\.expression) + window.calls.map(\.call).flatMap(keys)
        default: return []
        }
    }

    /// Returns the error for ordering a `TEXT` column of a table, or for converting a `JSON` column to text.
    private func refusal(for field: Field, of table: any Table) -> QueryError? {
        let (key, notes) = (field.name.lowercased(), (table as? any InferredTable)?.inference)
        let reason: String? = notes?.reasons[key]
        if field.type == .text, notes?.unordered.contains(key) == true {
            let message: String = "cannot order the values of '\(field.name)': they would be compared as text"
            let help: String = "to order the text, set types => {'\(field.name)': 'TEXT'}"
            return QueryError("ambiguous-order", message + (reason.map { "; " + $0 } ?? ""), help: help)
        }
        guard self.inferredJSON[ObjectIdentifier(table)]?.contains(key) == true else { return nil }
        return QueryError(
            "quoted-text",
            "the JSON values of '\(field.name)' are used as text, in which strings would keep their quotation marks",
            help: "to remove them, write (value ->> '$')" + (reason.map { "; " + $0 } ?? "")
        )
    }
}

/// The errors of the columns that pass on the values of a table's column.
private struct ColumnOrigins {
    /// The functions after which the text of a number still has the wrong order.
    private static let cleaningFunctions: Set<String> = ["nullif", "trim", "btrim", "ltrim", "rtrim"]

    private var errors: [Int: QueryError] = [:]

    private func error(of value: Expression) -> QueryError? {
        guard value.details.nested == nil else { return nil }
        if let id = value.columnID { return self.errors[id] }
        if case .call(let name) = value.kind, Self.cleaningFunctions.contains(name) {
            return value.arguments.first.flatMap(self.error)
        }
        return [.coalesce, .conditional].contains(value.kind) ? value.arguments.compactMap(self.error).first : nil
    }

    /// Throws if a value of the given type comes from such a column.
    func check(_ value: Expression, as type: SQLType, at range: Range<Int>?) throws(QueryError) {
        guard value.type == type, var error = self.error(of: value) else { return }
        error.range = value.range ?? range
        throw error
    }

    func checkOperands(of value: Expression, at outer: Range<Int>?) throws(QueryError) {
        let range: Range<Int>? = value.range ?? outer
        for argument in value.arguments {
            try self.checkOperands(of: argument, at: range)
            switch value.kind {
            case .cast where value.type == .text: try self.check(argument, as: .json, at: range)
            case .compare(.equal), .compare(.notEqual): break
            case .compare, .call("greatest"), .call("least"): try self.check(argument, as: .text, at: range)
            default: break
            }
        }
    }

    /// Records the errors of an operator's output columns.
    mutating func pass(through plan: LogicalPlan, scanning refusal: (Field, any Table) -> QueryError?) {
        func pass(_ values: [Expression?]) {
            for (column, value) in zip(plan.columns.suffix(values.count), values) where self.errors[column.id] == nil {
                guard let value else { continue }
                if column.type == .text, value.type == .text { self.errors[column.id] = self.error(of: value) }
                guard column.type == .json else { continue }
                // A part of a JSON value has quotes too.
                self.errors[column.id] = value.columnIDs.sorted().compactMap { self.errors[$0] }
                    .first { $0.code == "quoted-text" }
            }
        }
        func passed(by call: AggregateCall) -> Expression? {
            call.function == "string_agg" ? nil : call.arguments.first
        }
        switch plan.operation {
        case .scan(let table, let fields):
            for (column, field) in zip(plan.columns, fields) where column.type == table.fields[field].type {
                self.errors[column.id] = refusal(table.fields[field], table)
            }
        case .shared(let shared): pass(shared.plan.columns.map(\.expression))
        case .project(let values), .extend(let values): pass(values)
        case .expand(let rows): for row in rows { pass(row) }
        case .aggregate(let keys, let calls): pass(keys + calls.map(passed))
        case .window(let window): pass(window.calls.map { passed(by: $0.call) })
        case .unnest(let list, _): pass([list, nil])
        case .unionAll: for input in plan.inputs { pass(input.columns.map(\.expression)) }
        default: break
        }
    }
}
