internal import Columns
internal import Expressions

extension StagePlanner {
    /// A join whose build and probe sides have been chosen.
    private struct OrientedJoin {
        let kind: JoinStep.Kind
        let probe: LogicalPlan
        let build: LogicalPlan
        var keys: [(probe: Expression, build: Expression, matchesNull: Bool)] = []
        var residual: [Expression] = []
        var bounds: [JoinBound] = []

        /// Whether some key compares the two sides, so that the rows can be partitioned by the keys.
        var isPartitionable = false

        /// Whether unmatched probe rows can be discarded without affecting the result.
        var dropsUnmatchedProbeRows: Bool {
            [.inner, .probeSemi, .buildOuter, .buildSemi, .buildAnti].contains(self.kind)
        }

        /// Whether the result depends on which build rows matched in any subtask.
        var tracksBuildRows: Bool { [.buildOuter, .full, .buildSemi, .buildAnti].contains(self.kind) }
    }

    /// The maximum size of a build side that is broadcast to every process.
    private static let broadcastBytesLimit = 64e6

    /// The factor by which the right side must be larger before an outer, semi or anti join builds on its left side.
    ///
    /// Such a join must partition both sides, whereas building on the right side allows one shared hash table.
    private static let reversalFactor = 3.0

    func join(
        _ plan: LogicalPlan,
        _ kind: JoinKind,
        _ condition: Expression,
        needed: Set<Int>,
        hints: [KeyHint]
    ) -> Fragment {
        let join = self.oriented(plan, kind, condition)
        let kept = join.residual.reduce(into: needed) { $1.addColumnIDs(to: &$0) }
        let read = needed.union(plan.readColumnIDs)
        let inherited = Self.inheritedHints(hints, kind: kind, left: plan.input, conditions: condition.conjuncts)
        var build = self.fragment(join.build, needed: read, hints: inherited)
        let limits = self.limits(of: join)
        let added = self.project(&build, keeping: kept, adding: join.keys.map(\.build) + limits.map(\.value))
        let buildKeys = Array(added.prefix(join.keys.count))
        let count = self.partitionCount(for: join, build: build)
        let buildEdge = self.addingShards(to: self.close(build, keys: buildKeys, partitionCount: count ?? 1))
        let bounding = zip(limits, added.suffix(limits.count)).map {
            KeyHint(column: $0.column, edge: buildEdge, key: $1, buildRows: 1, comparison: $0.comparison)
        }
        var probe = self.fragment(
            join.probe,
            needed: read,
            hints: inherited + bounding + self.hints(of: join, buildEdge, buildKeys)
        )
        let probeKeys = self.project(&probe, keeping: kept, adding: join.keys.map(\.probe))

        var columns = probe.layout + build.layout
        let residual = join.residual.isEmpty ? nil : self.binding(to: columns)(.all(join.residual))
        if case .mark(let mark, _) = kind { columns.append(mark) }
        let visible = plan.columnIDs.intersection(needed)
        let output = columns.indices.filter { visible.contains(columns[$0].id) }
        let keys = join.keys.indices.map {
            JoinStep.Key(probe: probeKeys[$0], build: buildKeys[$0], matchesNull: join.keys[$0].matchesNull)
        }
        var step = JoinStep(join.kind, keys: keys, residual: residual, probeTypes: probe.types, output: output)
        for var bound in join.bounds {
            bound.probe.bind(self.binding(to: probe.layout))
            bound.build.bind(self.binding(to: build.layout))
            step.bounds.append(bound)
        }
        let (layout, rows) = (output.map { columns[$0] }, self.rows(of: plan))
        let label =
            "\(Self.name(of: kind)) \(join.bounds.isEmpty ? "" : "range ")join"
            + (condition == .always ? "" : " on \(self.text(condition.conjuncts, separator: " AND "))")
        guard let count else {
            probe.append(.probe(build: buildEdge, step), label, layout: layout, rows: rows)
            return probe
        }
        let probeEdge = self.addingShards(to: self.close(probe, keys: probeKeys, partitionCount: count))
        let source = QueryStage.Source.join(probe: probeEdge, build: buildEdge, step)
        return Fragment(source, label, layout: layout, parallelism: self.parallelism(of: probeEdge), rows: rows)
    }

    private static func name(of kind: JoinKind) -> String {
        switch kind {
        case .inner: "inner"
        case .left, .right: "outer"
        case .full: "full"
        case .semi: "semi"
        case .anti: "anti"
        case .single: "single"
        case .mark: "mark"
        }
    }

    /// Chooses the build side, and splits the join condition into equi-join keys and a residual condition.
    private func oriented(_ plan: LogicalPlan, _ kind: JoinKind, _ condition: Expression) -> OrientedJoin {
        let (left, right) = (plan.inputs[0], plan.inputs[1])
        let (leftIDs, rightIDs) = (left.columnIDs, right.columnIDs)
        let hasKeys = condition.conjuncts.contains { $0.keyPair(left: leftIDs, right: rightIDs) != nil }
        func bounds(probe: Set<Int>, build: Set<Int>) -> [JoinBound] {
            // An index does not pay off for the result of a scalar subquery.
            guard self.options.uses(.rangeJoin), !left.hasAtMostOneRow, !right.hasAtMostOneRow else { return [] }
            return BoundAnalysis(probe: probe, build: build)
                .bounds(of: condition.conjuncts + plan.laterConditions, names: self.identifiers.names)
        }
        var isLeftSmaller = left.estimatedRows < right.estimatedRows
        // A loop builds the hash table of an invariant input only once.
        if self.isInvariant(left) != self.isInvariant(right) { isLeftSmaller = self.isInvariant(left) }
        let reverses =
            (hasKeys || !bounds(probe: rightIDs, build: leftIDs).isEmpty) && self.loop == nil
            && self.rows(of: right) >= Self.smallRowLimit
            && left.estimatedRows * Self.reversalFactor < right.estimatedRows
        let (step, buildsLeft): (JoinStep.Kind, Bool) =
            switch kind {
            case .inner: (.inner, isLeftSmaller)
            case .full: (.full, isLeftSmaller)
            case .left: (reverses ? .buildOuter : .probeOuter, reverses)
            case .right: (.probeOuter, true)
            case .semi: (reverses ? .buildSemi : .probeSemi, reverses)
            case .anti: (reverses ? .buildAnti : .probeAnti, reverses)
            case .single(let range): (.single(range), false)
            case .mark: (.mark, false)
            }
        var join = OrientedJoin(kind: step, probe: buildsLeft ? right : left, build: buildsLeft ? left : right)
        let (probeIDs, buildIDs) = buildsLeft ? (rightIDs, leftIDs) : (leftIDs, rightIDs)
        join.bounds = bounds(probe: probeIDs, build: buildIDs)
        for conjunct in condition.conjuncts {
            if let (probe, build) = conjunct.keyPair(left: probeIDs, right: buildIDs),
                probe.type.storage == build.type.storage
            {
                join.keys.append((probe, build, conjunct.kind == .isSame))
                join.isPartitionable = true
            } else if self.options.uses(.rangeJoin), !hasKeys || !join.bounds.isEmpty, !conjunct.canFail,
                !conjunct.isVolatile,
                conjunct.readsAny(probeIDs) != conjunct.readsAny(buildIDs)
            {
                // As a key, a condition on one side is tested once for each row instead of once for each pair.
                join.keys.append(conjunct.readsAny(probeIDs) ? (conjunct, .always, false) : (.always, conjunct, false))
            } else {
                join.residual.append(conjunct)
            }
        }
        return join
    }

    /// Returns the partition count for both join inputs, or nil if the build side is broadcast.
    private func partitionCount(for join: OrientedJoin, build: Fragment) -> Int? {
        guard join.isPartitionable, self.loop == nil else { return join.tracksBuildRows ? 1 : nil }
        let bytes = build.estimatedRows * (self.estimator.byteCount(ofRow: build.layout) + 12)
        guard join.tracksBuildRows || bytes > min(Double(self.options.memoryBytes) / 4, Self.broadcastBytesLimit) else {
            return nil
        }
        return self.partitionCount(rows: max(build.estimatedRows, self.rows(of: join.probe) / 4), layout: build.layout)
    }

    /// Returns the runtime join filters that the build side can provide to scans on the probe side.
    private func hints(of join: OrientedJoin, _ edge: Edge, _ keys: [Int]) -> [KeyHint] {
        guard self.options.uses(.joinFilters), join.dropsUnmatchedProbeRows else { return [] }
        return zip(join.keys, keys).compactMap { key, position in
            guard let column = key.probe.columnID, key.probe.type.storage == .int64 || key.probe.type == .text,
                !key.matchesNull
            else {
                return nil
            }
            // An unfiltered table usually contains a match for every foreign key, so a join filter would drop no rows.
            if case .scan = join.build.operation, !self.hasKeyFilter(edge),
                self.estimator.profile(ofKey: key.build).isUnique,
                self.estimator.profile(ofKey: key.probe).distinctCount < 5 * join.build.estimatedRows
            {
                return nil
            }
            return KeyHint(
                column: column,
                edge: edge,
                key: position,
                buildRows: self.hasKeyFilter(edge) ? 0 : self.rows(of: join.build)
            )
        }
    }

    /// Returns the inequalities between a probe column and a single build row, such as that of a scalar subquery.
    private func limits(of join: OrientedJoin) -> [(column: Int, comparison: Expression.Comparison, value: Expression)]
    {
        guard self.options.uses(.joinFilters), self.options.uses(.statistics), join.dropsUnmatchedProbeRows,
            join.build.hasAtMostOneRow
        else { return [] }
        let (probeIDs, buildIDs) = (join.probe.columnIDs, join.build.columnIDs)
        return join.residual.compactMap { test in
            // Another condition may guard a fallible one.
            guard case .compare(let comparison) = test.kind, comparison != .equal, comparison != .notEqual,
                test.arguments.allSatisfy({ $0.type.storage == .int64 }), !test.isVolatile,
                !test.canFail || (join.residual.count == 1 && join.keys.isEmpty),
                let side = test.arguments.firstIndex(where: { $0.columnID.map(probeIDs.contains) == true }),
                let column = test.arguments[side].columnID, test.arguments[1 - side].readsOnly(buildIDs)
            else { return nil }
            return (column, side == 0 ? comparison : comparison.mirrored, test.arguments[1 - side])
        }
    }

    private func hasKeyFilter(_ edge: Edge) -> Bool {
        edge.stages.contains {
            if case .scan(let scan) = self.stages[$0].source { !scan.keyFilters.isEmpty } else { false }
        }
    }

    /// Returns the runtime join filters that can be pushed below a join, including copies for columns that the join
    /// equates.
    private static func inheritedHints(
        _ hints: [KeyHint],
        kind: JoinKind,
        left: LogicalPlan,
        conditions: [Expression]
    ) -> [KeyHint] {
        guard !hints.isEmpty, kind != .full, kind != .right else { return [] }
        guard kind == .inner || kind == .semi else {
            let ids = left.columnIDs
            return hints.filter { ids.contains($0.column) }
        }
        var all = hints
        for (first, second) in conditions.compactMap(\.equatedColumns) {
            for var hint in hints where hint.column == first || hint.column == second {
                hint.column = hint.column == first ? second : first
                all.append(hint)
            }
        }
        return Array(all.suffix(self.hintLimit))
    }

    /// The maximum number of runtime join filters that are pushed down a plan.
    private static let hintLimit = 32
}
