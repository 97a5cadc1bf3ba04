internal import Columns
internal import Expressions
internal import QueryPlan

/// The warning for a column that is JSON only because its values have several types, and that is used as text.
extension Binder {
    func noteInferredJSON(in table: any Table, _ reference: TableReference) {
        guard reference.fields == nil || reference.hasInferredFields || self.fixedSchema != nil,
            table.fields.contains(where: { $0.type == .json }), !reference.isOfParquet,
            reference.connector?.hasPrefix("postgres") != true
        else { return }
        self.inferredJSON.insert(ObjectIdentifier(table))
    }

    func warnOfQuotedText(in root: LogicalPlan) {
        guard !self.inferredJSON.isEmpty else { return }
        var (origins, visited, reported) = ([Int: QueryError](), Set<Int>(), Set<String>())
        func origin(of value: Expression) -> QueryError? {
            guard value.type == .json, value.details.nested == nil else { return nil }
            if let id = value.columnID { return origins[id] }
            return [.coalesce, .conditional].contains(value.kind) ? value.arguments.compactMap(origin).first : nil
        }
        func check(_ value: Expression, at range: Range<Int>?) {
            for argument in value.arguments { check(argument, at: value.range ?? range) }
            guard case .cast = value.kind, value.type == .text, var warning = origin(of: value.arguments[0]),
                reported.insert(warning.message).inserted
            else { return }
            warning.range = value.range ?? range
            self.context.warn?(warning)
        }
        func pass(_ values: [Expression?], to columns: [PlanColumn]) {
            for (column, value) in zip(columns.suffix(values.count), values) where column.type == .json {
                origins[column.id] = origins[column.id] ?? value?.columnIDs.sorted().compactMap { origins[$0] }.first
            }
        }
        func visit(_ plan: LogicalPlan) {
            plan.inputs.forEach(visit)
            for value in plan.expressions { check(value, at: plan.range) }
            switch plan.operation {
            case .scan(let table, let fields) where self.inferredJSON.contains(ObjectIdentifier(table)):
                for (column, field) in zip(plan.columns, fields) where column.type == .json {
                    origins[column.id] = self.quotingWarning(about: table.fields[field].name, of: table)
                }
            case .shared(let shared):
                if visited.insert(shared.id).inserted { visit(shared.plan) }
                pass(shared.plan.columns.map(\.expression), to: plan.columns)
            case .project(let values), .extend(let values): pass(values, to: plan.columns)
            case .expand(let rows): for row in rows { pass(row, to: plan.columns) }
            case .aggregate(let keys, let calls): pass(keys + calls.map(\.arguments.first), to: plan.columns)
            case .window(let window): pass(window.calls.map(\.call.arguments.first), to: plan.columns)
            case .unnest(let list, _): pass([list, nil], to: plan.columns)
            case .unionAll: for input in plan.inputs { pass(input.columns.map(\.expression), to: plan.columns) }
            default: break
            }
        }
        visit(root)
    }

    /// Returns the warning for a column, unless the option `types` has made it JSON.
    private func quotingWarning(about name: String, of table: any Table) -> QueryError? {
        let (key, declared) = (name.lowercased(), self.declaration(of: table)?.fieldTypes ?? [])
        guard !declared.contains(where: { $0.name.lowercased() == key }) else { return nil }
        let reason = (table as? any InferredTable)?.inference.reasons[key]
        return QueryError(
            "quoted-text",
            "the JSON values of '\(name)' are used as text, in which strings keep their quotation marks",
            help: "to remove them, write (value ->> '$')" + (reason.map { "; " + $0 } ?? "")
        )
    }
}
