internal import Columns
internal import Expressions

extension StagePlanner {
    func values(_ rows: [[Expression]], as layout: [PlanColumn]) -> Fragment {
        var batches: [ColumnBatch] = []
        for start in stride(from: 0, to: rows.count, by: ColumnBatch.rowLimit) {
            let part = rows[start..<min(start + ColumnBatch.rowLimit, rows.count)]
            let columns = layout.indices.map { index in
                Column(layout[index].type.storage, part.map { self.value(of: $0[index]) })
            }
            batches.append(ColumnBatch(columns, count: part.count))
        }
        return Fragment(.values(batches), "values", layout: layout, parallelism: 1, rows: Double(rows.count))
    }

    /// Folds expressions to literals, provided that they refer only to literals and to the columns of a single literal
    /// row.
    func literalRow(_ values: [Expression], over fragment: Fragment) -> [Expression]? {
        guard fragment.stages.count == 1, let batches = fragment.stages[0].literalRows, batches.count == 1,
            batches[0].count == 1,
            values.allSatisfy(\.arguments.isEmpty), !values.contains(where: \.isVolatile)
        else { return nil }
        return values.map(self.binding(to: fragment.layout)).map { value in
            guard let position = value.columnID else { return value }
            return .literal(batches[0].columns[position][0], value.type)
        }
    }

    /// Merges adjacent union branches that consist of literal rows, so that a long union needs only one stage.
    static func mergingValues(_ stages: [QueryStage]) -> [QueryStage] {
        var merged: [QueryStage] = []
        var rest = stages[...]
        while var stage = rest.first {
            let run = rest.prefix { $0.literalRows != nil }
            if !run.isEmpty {
                stage.source = .values(run.flatMap { $0.literalRows ?? [] })
                stage.estimates = [run.reduce(0) { $0 + $1.estimates[0] }]
            }
            merged.append(stage)
            rest = rest.dropFirst(max(run.count, 1))
        }
        return merged
    }

    private func value(of constant: Expression) -> Scalar {
        if let value = constant.literalValue { return value }
        do {
            return try Evaluator([constant]).evaluate(ColumnBatch([], count: 1))[0][0]
        } catch {
            self.fail(error)
            return .null
        }
    }

    func scan(_ plan: LogicalPlan, filters: [Expression], needed: Set<Int>, hints: [KeyHint], rows: Double) -> Fragment
    {
        guard case .scan(let table, let fields) = plan.operation else { preconditionFailure("the plan must be a scan") }
        let read = filters.reduce(into: needed) { $1.addColumnIDs(to: &$0) }
        let requested = zip(plan.columns, fields).filter { read.contains($0.0.id) }
        let columns = requested.map(\.0)
        let bound = self.ordered(filters).map(self.binding(to: columns))
        let output = columns.indices.filter { needed.contains(columns[$0].id) }
        let bounds =
            self.options.uses(.statistics) ? bound.compactMap { Self.bound(of: $0, fields: requested.map(\.1)) } : []
        var step = ScanStep(
            table: table,
            request: ScanRequest(columns: requested.map(\.1), bounds: bounds),
            output: output
        )
        step.filters = bound
        var label = "scan \(table.summary) (\(self.text(columns.map(\.expression))))"
        if !filters.isEmpty { label += " where \(self.text(self.ordered(filters), separator: " AND "))" }
        for hint in hints.sorted(by: { $0.buildRows < $1.buildRows }) where hint.buildRows < rows {
            guard let position = columns.firstIndex(where: { $0.id == hint.column }) else { continue }
            step.keyFilters.append(
                KeyFilterStep(position: position, edge: hint.edge, key: hint.key, comparison: hint.comparison)
            )
            let relation = hint.comparison == .equal ? "among the keys" : "\(hint.comparison.rawValue) the value"
            label += ", \(self.identifiers.names[hint.column]) \(relation) of \(hint.edge.text)"
        }
        let parallelism = self.rows(of: plan) < Self.smallRowLimit ? 1 : self.options.parallelism
        return Fragment(.scan(step), label, layout: output.map { columns[$0] }, parallelism: parallelism, rows: rows)
    }

    /// Orders conditions so that cheap, selective ones come first.
    ///
    /// Conditions that can fail come last, in their original order.
    private func ordered(_ filters: [Expression]) -> [Expression] {
        guard self.options.optimises, filters.count > 1 else { return filters }
        var free = filters
        let fixed = free.extract { $0.canFail || $0.isVolatile }
        let ranked = free.enumerated().map { index, filter in
            let ids = filter.columnIDs
            // Keep conditions on the same column together, so that the column is decoded only once.
            let related =
                ids.count == 1 && free.count <= Self.rankedFilterLimit ? free.filter { $0.columnIDs == ids } : [filter]
            let readsText = filter.contains { $0.columnID != nil && $0.type.storage == .bytes }
            let cost = Double(ids.count) * (readsText ? (filter.contains { $0.kind == .call("like") } ? 10 : 2) : 1)
            return (rank: cost / max(1 - self.estimator.selectivity(of: related), 0.01), index: index, filter: filter)
        }
        return ranked.sorted { ($0.rank, $0.index) < ($1.rank, $1.index) }.map(\.filter) + fixed
    }

    private static let rankedFilterLimit = 64

    /// Returns the range filter that a condition implies for a field, if there is one.
    ///
    /// The condition refers to columns by their positions in `fields`.
    private static func bound(of filter: Expression, fields: [Int]) -> ColumnBound? {
        guard filter.arguments.first?.type != .interval else { return nil }
        if filter.kind == .inList, let position = filter.arguments[0].columnID {
            let values = filter.arguments.dropFirst().compactMap {
                if case .int64(let value) = $0.literalValue { value } else { nil }
            }
            guard let lowest = values.min(), let highest = values.max() else { return nil }
            return ColumnBound(field: fields[position], lower: .int64(lowest), upper: .int64(highest))
        }
        guard let (position, comparison, value) = filter.columnComparison, value != .null else { return nil }
        return switch comparison {
        case .equal: ColumnBound(field: fields[position], lower: value, upper: value)
        case .less, .lessOrEqual: ColumnBound(field: fields[position], lower: nil, upper: value)
        case .greater, .greaterOrEqual: ColumnBound(field: fields[position], lower: value, upper: nil)
        case .notEqual: nil
        }
    }
}

extension QueryStage {
    /// The stage's rows if it consists only of literal rows, or nil otherwise.
    fileprivate var literalRows: [ColumnBatch]? {
        guard case .values(let batches) = self.source, self.operators.isEmpty else { return nil }
        return batches
    }
}
