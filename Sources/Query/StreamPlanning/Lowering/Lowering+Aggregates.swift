internal import Columns
internal import Expressions
internal import QueryPlan
internal import StreamQuery

extension Lowering {
    private typealias Output = (column: PlanColumn, value: Expression)
    private typealias Call = (column: PlanColumn, call: AggregateCall)

    /// The maximum number of hopping windows per row if the windowing is not directly followed by an aggregation.
    ///
    /// Each row is then copied once per window.
    private static let copyLimit: Int64 = 1_024

    /// The maximum number of nodes in an expression after its computed columns have been inlined.
    private static let inlinedNodeLimit = 256

    /// Returns an aggregate's keys and required calls, in a canonical order that is independent of the select list.
    private func parts(of node: Node, needed: Set<Int>) -> (keys: [Output], calls: [Call]) {
        guard case .aggregate(let keys, let calls) = node.plan.operation else { return ([], []) }
        let used = zip(node.plan.columns.suffix(calls.count), calls).filter { needed.contains($0.0.id) }
        let texts = self.texts(of: used.map(\.1))
        let outputs: [Output] = Array(zip(node.plan.columns, keys))
        let names = keys.map(self.lineage.exact)
        self.checkRepeatable(keys + used.flatMap(\.1.expressions), over: node.input)
        return (
            keys.indices.sorted { (names[$0], $0) < (names[$1], $1) }.map { outputs[$0] },
            used.indices.sorted { (texts[$0], $0) < (texts[$1], $1) }.map { used[$0] }
        )
    }

    private func texts(of calls: [AggregateCall], isExact: Bool = false) -> [String] {
        Lineage.distinguished(
            masked: calls.map { self.lineage.text($0, isExact: isExact) },
            exact: calls.map { self.lineage.text($0, isExact: true) }
        )
    }

    private func typedTexts(of calls: [Call], isExact: Bool) -> [String] {
        zip(self.texts(of: calls.map(\.call), isExact: isExact), calls).map { text, call in
            "\(text) of "
                + (call.call.arguments.isEmpty
                    ? "rows" : call.call.arguments.map { Signature.text($0.type) }.joined(separator: " and "))
        }
    }

    private func describe(_ keys: [Expression], _ calls: [Call], isExact: Bool) -> String {
        let results = self.typedTexts(of: calls, isExact: isExact)
        let typedKeys = keys.map { "\(self.lineage.exact($0)) \(Signature.text($0.type))" }
        return "keys [\(typedKeys.joined(separator: ", "))]; calls [\(results.joined(separator: ", "))]"
    }

    private func label(_ keys: [Expression], _ calls: [Call]) -> String {
        let results = calls.isEmpty ? "" : " " + self.analyser.text(calls.map(\.column.expression))
        return "aggregate\(results)" + (keys.isEmpty ? "" : " by \(self.analyser.text(keys))")
    }

    private static func ids(_ values: [Expression]) -> Set<Int> { values.reduce(into: []) { $1.addColumnIDs(to: &$0) } }

    func aggregate(_ node: Node, needed: Set<Int>) -> Flow {
        let (outputs, calls) = self.parts(of: node, needed: needed)
        let (values, read) = (outputs.map(\.value), Self.ids(calls.flatMap(\.call.expressions)))
        var flow = self.flow(node.input, needed: read.union(Self.ids(values)))
        let keys = self.project(&flow, values: values, keeping: read)
        let bound = calls.map { $0.call.mapExpressions(self.binding(to: flow.layout)) }
        var outline = Outline("aggregate", .aggregate(keys: keys, calls: bound), label: self.label(values, calls))
        outline.calls = calls.map(\.call)
        (outline.keys, outline.signature) = (values, [keys, bound])
        outline.shape = self.describe(values, calls, isExact: node.input.facts.updates)
        let keepsValues = calls.first { Self.keepsValues($0.call, updates: node.input.facts.updates) }
        if !values.isEmpty {
            outline.growth = "it keeps a result for every value of \(self.analyser.text(values))"
        } else if let keepsValues {
            outline.growth = "it keeps the values of \(self.identifiers.text(keepsValues.column.expression))"
        }
        if let holistic = calls.first(where: { AggregateLayout([$0.call]).states.contains(where: \.isHolistic) }) {
            let name = self.identifiers.text(holistic.column.expression)
            outline.historyCost = "it reads all values of a changed group to compute \(name)"
        }
        return self.addStage(outline, [(flow, keys)], layout: outputs.map(\.column) + calls.map(\.column), node)
    }

    private static func keepsValues(_ call: AggregateCall, updates: Bool) -> Bool {
        call.isDistinct
            || AggregateLayout([call]).states.contains { state in
                switch state.kind {
                case .count, .exactSum, .doubleSum, .intervalSum, .moments, .comoments, .bitParity: false
                default: updates || state.isHolistic
                }
            }
    }

    func distinct(_ node: Node) -> Flow {
        let (outputs, forms) = self.parts(of: node, needed: Set(node.plan.columns.map(\.id)))
        var flow = self.flow(node.input, needed: Self.ids(outputs.map(\.value)))
        let originals: [Output] = forms.map { ($0.column, $0.call.arguments[0]) }
        self.project(&flow, outputs + originals)
        let (keys, listed) = (Array(outputs.indices), self.analyser.text(outputs.map(\.value)))
        var outline = Outline("distinct", .firstRow(keys: keys, time: nil), label: "distinct \(listed)")
        (outline.keys, outline.shape) = (outputs.map(\.value), "rows " + self.describe(flow, keys: keys))
        outline.growth = "it keeps every value of \(listed)"
        return self.addStage(outline, [(flow, keys)], layout: flow.layout, node)
    }

    // MARK: Windows

    func windowAggregate(_ node: Node, key: Int, needed: Set<Int>) -> Flow {
        let (outputs, calls) = self.parts(of: node, needed: needed)
        if let fused = self.fusedWindowAggregate(node, outputs, calls, needed: needed) { return fused }
        // Each row already belongs to one window, so the aggregate only needs to wait for the end of that window.
        let written = node.plan.expressions[key]
        let time = node.input.facts.time(of: written) ?? TimeColumn(group: 0, shift: 0)
        let grid = time.grid ?? .milliseconds
        let read = Self.ids(outputs.map(\.value) + calls.flatMap(\.call.expressions))
        let window = TimeWindow(size: grid.period, slide: grid.period, offset: grid.phase)
        let flow = self.flow(node.input, needed: read)
        let bounds = ["start", "end"].map { self.identifiers.makeColumn($0, written.type) }
        return self.addWindowAggregate(
            flow,
            outputs,
            calls,
            time: written.shifted(by: time.shift),
            window,
            bounds: bounds,
            name: "window",
            node
        )
    }

    /// Fuses window assignment into the aggregation.
    ///
    /// Returns nil if an operator between the two needs a separate copy of each row per window.
    private func fusedWindowAggregate(_ node: Node, _ outputs: [Output], _ calls: [Call], needed: Set<Int>) -> Flow? {
        var (outputs, calls, conditions, below) = (outputs, calls, [Expression](), node.input)
        while case .plain = below.method {
            if case .filter(let condition) = below.plan.operation {
                conditions = condition.conjuncts + conditions
            } else if case .extend(let values) = below.plan.operation {
                let definitions = Dictionary(uniqueKeysWithValues: zip(below.plan.addedColumns.map(\.id), values))
                outputs = outputs.map { ($0.column, $0.value.replacing(definitions)) }
                calls = calls.map { ($0.column, $0.call.mapExpressions { $0.replacing(definitions) }) }
                conditions = conditions.map { $0.replacing(definitions) }
            } else {
                break
            }
            let all = outputs.map(\.value) + conditions + calls.flatMap(\.call.expressions)
            guard !all.contains(where: { $0.isVolatile || $0.nodeCount > Self.inlinedNodeLimit }) else { return nil }
            below = below.input
        }
        guard case .timeWindow(let windowing) = below.plan.operation,
            case .fixed(let size, let slide, let offset) = windowing.kind,
            let time = below.input.facts.time(of: windowing.time)
        else { return nil }
        let added = below.plan.addedColumns
        let own = Set(added.map(\.id))
        let (late, early) = (outputs.filter { $0.value.readsAny(own) }, outputs.filter { !$0.value.readsAny(own) })
        let (after, before) = (conditions.filter { $0.readsAny(own) }, conditions.filter { !$0.readsAny(own) })
        let arguments = calls.flatMap(\.call.expressions)
        guard (late.map(\.value) + after).allSatisfy({ $0.readsOnly(own) }),
            windowing.local == nil || time.delay == 0,
            !arguments.contains(where: { $0.readsAny(own) }),
            late.contains(where: { below.facts.time(of: $0.value) != nil }),
            !early.contains(where: { below.facts.time(of: $0.value)?.grid != nil })
        else { return nil }
        let read = Self.ids(early.map(\.value) + arguments + [windowing.time])
        self.windowedColumns.formUnion(Self.ids(arguments))
        var flow = self.flow(below.input, needed: read.union(Self.ids(before)))
        self.filter(&flow, by: before, keeping: read)
        let period = windowing.isCumulative ? size : slide
        var window = TimeWindow(size: size, slide: slide, offset: (offset + time.delay).modulo(period))
        (window.isCumulative, window.local) = (windowing.isCumulative, windowing.local)
        flow = self.addWindowAggregate(
            flow,
            early,
            calls,
            time: windowing.time.shifted(by: time.delay),
            window,
            bounds: added,
            name: window.isCumulative ? "cumulate" : size == slide ? "tumble" : "hop",
            node
        )
        self.shift(added, of: &flow, by: -time.delay)
        self.filter(&flow, by: after, keeping: needed.union(own))
        self.project(
            &flow,
            flow.layout.filter { needed.contains($0.id) }.map { ($0, $0.expression) }
                + late.filter { needed.contains($0.column.id) }
        )
        return flow
    }

    private func shift(_ columns: [PlanColumn], of flow: inout Flow, by microseconds: Int64) {
        self.project(
            &flow,
            flow.layout.map { ($0, $0.expression.shifted(by: columns.contains($0) ? microseconds : 0)) }
        )
    }

    private func addWindowAggregate(
        _ input: Flow,
        _ outputs: [Output],
        _ calls: [Call],
        time: Expression,
        _ window: TimeWindow,
        bounds: [PlanColumn],
        name: String,
        _ node: Node
    ) -> Flow {
        var flow = input
        let values = outputs.map(\.value)
        let positions = self.project(
            &flow,
            values: values + [time],
            keeping: Self.ids(calls.flatMap(\.call.expressions))
        )
        let (keys, bound) = (
            Array(positions.dropLast()), calls.map { $0.call.mapExpressions(self.binding(to: flow.layout)) }
        )
        let kind = TimeWindowing.Kind.fixed(size: window.size, slide: window.slide, offset: window.offset)
        var outline = Outline(
            name,
            .windowAggregate(keys: keys, time: positions[keys.count], window, calls: bound),
            label: self.label(values, calls)
                + (name == "window"
                    ? " at the end of each window"
                    : " in \(window.isCumulative ? "cumulative " : "")\(StreamQuery.label(kind))")
        )
        outline.calls = calls.map(\.call)
        (outline.keys, outline.signature) = (
            values.filter { node.input.facts.time(of: $0)?.grid == nil }, [positions, window, bound]
        )
        let windows: String =
            (window.local?.zone.map { "\($0) " } ?? "") + "\(Signature.text(kind)) of \(self.lineage.exact(time)); "
        outline.shape = windows + self.describe(values, calls, isExact: false)
        outline.window = (
            windows + self.describe(values, [], isExact: false), self.typedTexts(of: calls, isExact: true)
        )
        return self.addStage(
            outline,
            [(flow, keys)],
            layout: outputs.map(\.column) + bounds + calls.map(\.column),
            node
        )
    }

    /// Assigns rows to windows by appending window start and end columns.
    func assignWindows(_ node: Node, _ windowing: TimeWindowing, needed: Set<Int>) -> Flow {
        self.windowedColumns.formUnion(needed)
        var flow = self.flow(node.input, needed: needed.union(node.plan.readColumnIDs))
        let (added, known) = (node.plan.addedColumns, node.input.facts.time(of: windowing.time))
        if known?.isNullable != false {
            self.filter(&flow, by: [windowing.time.isNullTest.negated], keeping: Set(flow.layout.map(\.id)))
        }
        switch windowing.kind {
        case .session(let gap): self.assignSessions(&flow, node, windowing, gap: gap, needed: needed)
        case .fixed(let size, let slide, let offset):
            guard size / slide <= Self.copyLimit else {
                let message = "this window would copy each row more than \(Self.copyLimit) times"
                self.fail(
                    QueryError(
                        "limit-exceeded",
                        message,
                        help: "use a longer slide, or group directly by window_start and window_end",
                        at: node.place.range
                    )
                )
                return Flow(branches: [], layout: flow.layout + added)
            }
            if self.assignLocalWindows(&flow, windowing, bounds: added, needed: needed) { break }
            guard !windowing.isCumulative else {
                let window = TimeWindow(size: size, slide: slide, offset: offset)
                self.cumulate(&flow, windowing.time, window, bounds: added, needed: needed)
                break
            }
            let kept = size % slide == 0 ? needed : needed.union(windowing.time.columnIDs)
            let latest = self.project(
                &flow,
                values: [windowing.time.floored(to: slide, offset: offset)],
                keeping: kept
            )[0]
            let (start, passed) = (Expression.column(latest, added[0].type), flow.positions(of: kept))
            let rows = stride(from: 0, to: size, by: Int(slide)).map { lag in
                passed.map { Expression.column($0, flow.layout[$0].type) } + [
                    start.shifted(by: -lag), start.shifted(by: size - lag),
                ]
            }
            flow.append(
                rows.count == 1 ? .project(rows[0]) : .expand(rows),
                StreamQuery.label(windowing.kind),
                layout: passed.map { flow.layout[$0] } + added
            )
            if size % slide != 0 {
                self.filter(&flow, by: [.less(windowing.time, added[1].expression)], keeping: needed)
            }
        }
        return flow
    }

    private func assignSessions(
        _ flow: inout Flow,
        _ node: Node,
        _ windowing: TimeWindowing,
        gap: Int64,
        needed: Set<Int>
    ) {
        let (added, known) = (node.plan.addedColumns, node.input.facts.time(of: windowing.time))
        let delay = known?.delay ?? 0
        let positions = self.project(
            &flow,
            values: windowing.partition + [windowing.time.shifted(by: delay)],
            keeping: needed
        )
        let (keys, text) = (Array(positions.dropLast()), Signature.text(windowing.kind))
        let label =
            StreamQuery.label(windowing.kind)
            + (keys.isEmpty ? "" : " by \(self.analyser.text(windowing.partition))")
        var outline = Outline("session", .session(keys: keys, time: positions[keys.count], gap: gap), label: label)
        outline.keys = windowing.partition
        outline.shape = "\(text); \(keys.count) keys, then time; rows " + self.describe(flow, keys: positions)
        outline.growth = "it keeps all rows of a session until that session ends"
        flow = self.addStage(outline, [(flow, keys)], layout: flow.layout + added, node)
        self.shift(added, of: &flow, by: -delay)
    }

    // MARK: Window functions

    func over(_ node: Node, _ specification: WindowSpecification, needed: Set<Int>) -> Flow {
        let calls = zip(node.plan.addedColumns, specification.calls).filter { needed.contains($0.0.id) }
        guard !calls.isEmpty else { return self.flow(node.input, needed: needed) }
        let (order, read) = (specification.order[0].expression, needed.union(Self.ids(calls.flatMap(\.1.expressions))))
        let values = specification.partition + specification.order.map(\.expression)
        var flow = self.flow(node.input, needed: read.union(Self.ids(values)))
        let positions = self.project(&flow, values: values, keeping: read)
        let keys = Array(positions.prefix(specification.partition.count))
        let time = EventTime(positions[keys.count], shift: node.input.facts.time(of: order)?.shift ?? 0)
        let bound = calls.map { $0.1.mapExpressions(self.binding(to: flow.layout)) }
        let label = self.analyser.text(calls.map(\.0.expression))
        var outline = Outline("over", .over(keys: keys, time: time, calls: bound), label: label)
        outline.keys = specification.partition
        outline.shape =
            "\(keys.count) keys; time \(self.lineage.exact(order)); calls [\(calls.map { self.lineage.text($0.1) }.joined(separator: ", "))]; "
            + "rows " + self.describe(flow, keys: keys)
        let isTimed = calls.allSatisfy { if case .value = $0.1.start { $0.1.call.function != "lag" } else { false } }
        if !keys.isEmpty, !isTimed {
            outline.growth = "it keeps a frame for every value of \(self.analyser.text(specification.partition))"
        } else if calls.contains(where: { $0.1.start == .unbounded && Self.keepsValues($0.1.call, updates: false) }) {
            outline.growth = "it keeps all values of a frame that has no start"
        }
        let growing = calls.filter { $0.1.start == .unbounded }.map(\.1.call)
        if growing.contains(where: { $0.isDistinct || AggregateLayout([$0]).states.contains(where: \.isHolistic) }) {
            outline.historyCost = "it reads all values of a frame that has no start"
        }
        return self.addStage(outline, [(flow, keys)], layout: flow.layout + calls.map(\.0), node)
    }

    func recomputedWindow(_ node: Node, _ window: WindowSpecification, needed: Set<Int>) -> Flow {
        self.checkRepeatable(window.expressions, over: node)
        let read = needed.union(Self.ids(window.expressions))
        var flow = self.flow(node.input, needed: read)
        let keys = self.project(&flow, values: window.partition, keeping: read)
        let (bind, added) = (self.binding(to: flow.layout), node.plan.addedColumns)
        let bound = WindowSpecification(
            partition: keys.map { .column($0, flow.layout[$0].type) },
            order: window.order.map { $0.mapExpression(bind) },
            calls: window.calls.map { $0.mapExpressions(bind) }
        )
        let label = "recompute " + self.analyser.text(added.map(\.expression))
        var outline = Outline("recompute", .recomputedWindow(bound), label: label)
        (outline.keys, outline.growth) = (window.partition, "it keeps all rows and their results")
        outline.historyCost = "it recomputes all rows of " + (keys.isEmpty ? "its input" : "a changed partition")
        let calls = window.calls.map { self.lineage.text($0) }.joined(separator: ", ")
        outline.shape =
            "\(keys.count) keys; order [\(self.lineage.text(window.order))]; calls [\(calls)]; rows "
            + self.describe(flow, keys: keys)
        return self.addStage(outline, [(flow, keys)], layout: flow.layout + added, node)
    }

    func rank(_ node: Node, _ method: RankMethod, needed: Set<Int>) -> Flow {
        let values = method.partition + method.order.map(\.expression) + method.ties
        self.checkRepeatable(values, over: node.input)
        var flow = self.flow(node.input, needed: needed.union(Self.ids(values)))
        let positions = self.project(&flow, values: values, keeping: needed)
        let keys = Array(positions.prefix(method.partition.count))
        let order = zip(method.order, positions.dropFirst(keys.count)).map { key, position in
            key.mapExpression { .column(position, $0.type) }
        }
        let rank = method.rank.flatMap { needed.contains($0.id) ? $0 : nil }
        let step = RankStep(
            keys: keys,
            order: order,
            function: method.function,
            ranks: method.ranks,
            outputsRank: rank != nil && method.ranks.count > 1
        )
        func time(_ value: Expression, _ position: Int) -> EventTime {
            EventTime(position, shift: node.input.facts.time(of: value)?.shift ?? 0)
        }
        let function = method.function == .rowNumber ? "rows" : method.function == .rank ? "ranks" : "dense ranks"
        let ranks = "\(function) \(method.ranks.lowerBound) to \(method.ranks.upperBound)"
        let written = method.order.map { self.identifiers.text($0.expression) + ($0.isDescending ? " DESC" : "") }
        let each = keys.isEmpty ? "" : " for each \(self.analyser.text(method.partition))"
        let label = ranks + (written.isEmpty ? "" : " by " + written.joined(separator: ", ")) + each
        var outline: Outline
        switch method.kind {
        case .window(let key):
            let window = time(method.partition[key], keys[key])
            outline = Outline("window-rank", .windowRank(step, window: window), label: label)
        case .firstRow, .firstArrival:
            let first: EventTime? =
                if case .firstRow = method.kind { time(method.order[0].expression, positions[keys.count]) } else { nil }
            outline = Outline("first", .firstRow(keys: keys, time: first), label: label)
            if !keys.isEmpty { outline.growth = "it keeps every value of \(self.analyser.text(method.partition))" }
        case .updating:
            outline = Outline("rank", .rank(step), label: label)
            if node.input.facts.updates {
                outline.growth = "it keeps all rows, because any top-ranked row can be retracted"
            } else if !keys.isEmpty || method.function != .rowNumber {
                outline.growth = "it keeps the top-ranked rows\(keys.isEmpty ? " and all their ties" : each)"
            }
        }
        outline.keys = method.partition.filter { node.input.facts.time(of: $0)?.grid == nil }
        outline.signature = [keys, order, method.function, method.ranks, step.outputsRank]
        outline.shape =
            "\(Signature.text(method)); \(keys.count) keys; order [\(self.lineage.text(method.order))]; rows "
            + self.describe(flow, keys: keys)
        let added = step.outputsRank ? [rank].compactMap(\.self) : []
        flow = self.addStage(outline, [(flow, keys)], layout: flow.layout + added, node)
        guard let rank, !step.outputsRank else { return flow }
        let onlyRank = Expression.literal(.int64(Int64(method.ranks.lowerBound)), .bigint)
        self.project(&flow, flow.layout.map { ($0, $0.expression) } + [(rank, onlyRank)])
        return flow
    }
}
