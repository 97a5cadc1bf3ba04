internal import Columns
internal import Expressions
internal import QueryPlan
internal import StreamQuery

extension Lowering {
    func join(_ node: Node, _ method: JoinMethod, needed: Set<Int>) -> Flow {
        let read = needed.union(node.plan.readColumnIDs)
        var left = self.flow(node.input, needed: read)
        if let lookup = method.lookup {
            self.lookUp(lookup, method, in: &left, needed: needed)
            return left
        }
        var right = self.flow(node.inputs[1], needed: read)
        let kept = method.residual.reduce(into: needed) { $1.addColumnIDs(to: &$0) }
        let bound = method.interval.map { [$0.bound] } ?? []
        let lefts = self.project(&left, values: method.keys.map(\.left) + bound.map(\.left.value), keeping: kept)
        let rights = self.project(&right, values: method.keys.map(\.right) + bound.map(\.right.value), keeping: kept)
        let keys = method.keys.indices.map {
            StreamJoinStep.Key(left: lefts[$0], right: rights[$0], matchesNull: method.keys[$0].matchesNull)
        }
        let (residual, output, layout) = self.result(of: method, left.layout + right.layout, needed: needed)
        let step = StreamJoinStep(Self.kind(of: method.kind), keys: keys, residual: residual, output: output)
        let condition = node.plan.expressions[0].conjuncts
        let label =
            "\(method.name) join"
            + (condition.isEmpty ? "" : " on \(self.analyser.text(condition, separator: " AND "))")
        var outline = Outline("join", .join(step), label: label)
        var shape = [Signature.text(method.kind), Self.text(of: keys)]
        if let (bound, difference) = method.interval {
            let times = [
                EventTime(lefts[keys.count], shift: bound.left.time.shift),
                EventTime(rights[keys.count], shift: bound.right.time.shift),
            ]
            outline = Outline(
                "interval-join",
                .intervalJoin(step, left: times[0], right: times[1], difference: difference),
                label: label
            )
            let limits = [difference.lowerBound, difference.upperBound].map(StreamQuery.duration)
            outline.label += difference == 0...0 ? ", at equal times" : ", within \(limits[0]) to \(limits[1])"
            let span = "\(Signature.duration(difference.lowerBound)) to \(Signature.duration(difference.upperBound))"
            shape.append("times \(times[0].column + 1) and \(times[1].column + 1), within \(span)")
        } else {
            outline.growth = "it keeps all rows of both sides"
            outline.historyCost = Self.historyCost(of: step, node, right: right.layout)
        }
        // For an inner join of append-only inputs, the stored rows do not depend on the residual condition.
        if !method.residual.isEmpty, method.kind != .inner || node.facts.updates {
            shape.append("condition " + self.lineage.exact(.all(method.residual)))
        }
        outline.keys = method.keys.map(\.left).filter { node.input.facts.time(of: $0)?.grid == nil }
        outline.shape =
            (shape + ["left " + self.describe(left, keys: lefts), "right " + self.describe(right, keys: rights)])
            .joined(separator: "; ")
        var joined = self.addStage(
            outline,
            [(left, keys.map(\.left)), (right, keys.map(\.right))],
            layout: layout,
            node
        )
        joined.define("the condition of a join", as: method.residual.map(self.lineage.exact))
        return joined
    }

    private static func text(of keys: [StreamJoinStep.Key]) -> String {
        let pairs: [String] = keys.map { "\($0.left + 1) \($0.matchesNull ? "is" : "=") \($0.right + 1)" }
        return "keys [\(pairs.joined(separator: ", "))]"
    }

    private static func historyCost(of step: StreamJoinStep, _ node: Node, right: [PlanColumn]) -> String? {
        // One row of booleans, as for `NOT IN`, changes only with the result.
        if node.inputs.last?.facts.isUnique([]) == true, right.allSatisfy({ $0.type == .boolean }) { return nil }
        // An uncorrelated EXISTS only counts the rows of its subquery.
        let isCounted = step.residual == nil && [.semi, .anti, .mark].contains(step.kind)
        guard step.keys.isEmpty, !isCounted, !node.inputs.allSatisfy({ $0.facts.isUnique([]) }) else { return nil }
        return "it has no equality, so it compares each changed row with all rows of the other side"
    }

    static func kind(of kind: JoinKind) -> StreamJoinStep.Kind {
        switch kind {
        case .inner: .inner
        case .left, .single: .left
        case .right: .right
        case .full: .full
        case .semi: .semi
        case .anti: .anti
        case .mark: .mark
        }
    }

    /// Returns a join's bound residual condition, its output column positions and its output columns.
    func result(
        of method: JoinMethod,
        _ inputs: [PlanColumn],
        needed: Set<Int>
    ) -> (Expression?, [Int], [PlanColumn]) {
        var columns = inputs
        if case .mark(let mark, _) = method.kind { columns.append(mark) }
        let output = columns.indices.filter { needed.contains(columns[$0].id) }
        return (
            method.residual.isEmpty ? nil : self.binding(to: inputs)(.all(method.residual)), output,
            output.map { columns[$0] }
        )
    }

    /// Adds a lookup join between a stream and the result of a batch query.
    func lookUp(_ lookup: LogicalPlan, _ method: JoinMethod, in flow: inout Flow, needed: Set<Int>) {
        let kept = method.residual.reduce(into: needed) { $1.addColumnIDs(to: &$0) }
        let probes = self.project(&flow, values: method.keys.map(\.left), keeping: kept)
        var outputs = method.keys.map { (column: self.identifiers.makeColumn(for: $0.right), value: $0.right) }
        outputs += lookup.columns.filter { kept.contains($0.id) }.map { ($0, $0.expression) }
        let (residual, output, layout) = self.result(of: method, flow.layout + outputs.map(\.column), needed: needed)
        let kind: JoinStep.Kind =
            switch method.kind {
            case .inner: .inner
            case .left, .right, .full: .probeOuter
            case .semi: .probeSemi
            case .anti: .probeAnti
            case .mark: .mark
            case .single(let range): .single(range)
            }
        let keys = method.keys.indices.map {
            JoinStep.Key(probe: probes[$0], build: $0, matchesNull: method.keys[$0].matchesNull)
        }
        let step = JoinStep(kind, keys: keys, residual: residual, probeTypes: flow.types, output: output)
        var tables: [String] = []
        lookup.forEach { plan in
            if case .scan(let table, _) = plan.operation {
                tables.append(self.analyser.lineage.name(of: table))
            }
            if case .shared(let shared) = plan.operation { tables.append(shared.name) }
        }
        let condition =
            method.keys.map {
                Expression($0.matchesNull ? .isSame : .compare(.equal), [$0.left, $0.right], type: .boolean)
            } + method.residual
        let label = "\(method.name) lookup in \(tables.isEmpty ? "VALUES" : tables.joined(separator: ", "))"
        flow.append(
            .lookup(self.lookups.count, step),
            label + (condition.isEmpty ? "" : " on \(self.analyser.text(condition, separator: " AND "))"),
            layout: layout
        )
        let texts: [String] = [Signature.text(method.kind)] + condition.map(self.lineage.exact) + self.texts(of: lookup)
        flow.define(StreamQuery.lookupDefinition, as: texts)
        self.lookups.append(lookup.projected(outputs))
    }

    /// Returns the texts of what selects the rows of a lookup table, which do not depend on the columns in use.
    private func texts(of lookup: LogicalPlan) -> [String] {
        var texts: [String] = []
        lookup.forEach { plan in
            switch plan.operation {
            case .scan(let table, _):
                // A view's table keeps its name when its address changes.
                let key = ObjectIdentifier(table)
                texts.append(self.identifiers.lookupNames[key] ?? table.summary)
                texts.append(self.identifiers.declarations[key]?.format ?? "")
            case .values(let rows): texts += rows.map { $0.map(self.lineage.exact).joined(separator: ", ") }
            case .filter(let condition): texts += condition.conjuncts.map(self.lineage.exact)
            case .join(let kind, let condition):
                texts += [Signature.text(kind)] + condition.conjuncts.map(self.lineage.exact)
            case .sort(let order): texts.append(self.lineage.text(order))
            case .limit(let count, let offset): texts.append("limit \(count ?? -1) offset \(offset)")
            case .aggregate(let keys, _): texts += keys.map(self.lineage.exact)
            case .shared(let shared): texts.append(shared.name)
            default: break
            }
        }
        return texts
    }
}
