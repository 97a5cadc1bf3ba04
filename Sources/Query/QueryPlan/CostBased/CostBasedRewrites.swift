internal import Columns
internal import Expressions

/// The last pass of the optimiser, which orders joins and applies the rewrites that depend on estimates.
///
/// A rewritten operator keeps its column IDs, and is estimated again before its consumer is considered.
struct CostBasedRewrites {
    let shared: SharedPlans
    let ordering: JoinOrdering
    let options: PlannerOptions

    /// The factor by which an operator must reduce or multiply its rows before that justifies a different plan.
    static let significantFactor = 4.0

    var identifiers: PlanIdentifiers { self.shared.identifiers }
    var estimator: Estimator { self.ordering.estimator }

    func rewrite(_ plan: LogicalPlan) -> LogicalPlan { self.visit(self.ordering.rewrite(plan)) }

    private func visit(_ plan: LogicalPlan) -> LogicalPlan { self.improved(plan.mapInputs(self.visit)) }

    /// Rewrites the top operator of a plan whose inputs have estimates.
    @inline(never) func improved(_ plan: LogicalPlan) -> LogicalPlan {
        self.replacement(of: plan).map(self.ordering.rewrite) ?? plan
    }

    private func replacement(of plan: LogicalPlan) -> LogicalPlan? {
        switch plan.operation {
        case .aggregate(let keys, let calls) where calls.contains(where: \.isDistinct):
            self.separatingDistinct(plan, keys, calls) ?? DistinctLowering(identifiers: self.identifiers).lower(plan)
        case .aggregate(let keys, let calls):
            self.aggregatingFinestSet(plan, keys, calls) ?? self.aggregatingBelowJoins(plan, keys, calls)
        case .window(let specification): self.joiningTotals(plan, specification)
        case .join(let kind, let condition):
            self.splittingDisjunction(plan, kind, condition) ?? self.deduplicating(plan, kind)
        case .shared(let reference): self.inlining(reference, as: plan.columns)
        default: nil
        }
    }

    /// Returns whether an optimisation is enabled for an operator, and whether the input is worth additional stages.
    func applies(_ optimisation: Optimisation, to plan: LogicalPlan) -> Bool {
        self.options.uses(optimisation) && !self.identifiers.isExhausted
            && plan.inputs.contains { $0.estimatedRows * self.options.estimateScale >= StagePlanner.smallRowLimit }
            && plan.expressions.allSatisfy(\.isRepeatable)
    }

    /// Returns an equivalent plan whose copies do not repeat expensive work.
    func reusable(_ plan: LogicalPlan, as name: String) -> LogicalPlan {
        guard !plan.isCheapToRepeat else { return plan }
        let reference = self.shared.share(plan, as: name)
        if case .shared(let shared) = reference.operation {
            let definition = self.ordering.rewrite(shared.plan)
            self.shared.definitions[shared.id] = definition
        }
        return reference
    }

    /// Inlines a shared join that multiplies its rows, because it is cheaper to repeat than to store.
    private func inlining(_ reference: SharedPlan, as columns: [PlanColumn]) -> LogicalPlan? {
        guard self.options.uses(.sharedPlans), reference.isMaterialised != true,
            let definition = self.shared.definitions[reference.id], case .project = definition.operation,
            case .join(.inner, let condition) = definition.input.operation, condition.isCheap,
            definition.estimatedRows > Self.significantFactor
                * definition.input.inputs.reduce(0, { $0 + $1.estimatedRows }),
            self.applies(.sharedPlans, to: definition), definition.input.inputs.allSatisfy(\.isCheapToRepeat)
        else { return nil }
        let copy = definition.copy(self.identifiers)
        return copy.input.projected(Array(zip(columns, copy.expressions)))
    }

    /// Removes the duplicates from a large build side of which only the first match is needed.
    private func deduplicating(_ plan: LogicalPlan, _ kind: JoinKind) -> LogicalPlan? {
        switch kind {
        case .semi, .anti, .mark: break
        default: return nil
        }
        let (right, read) = (plan.inputs[1], plan.readColumnIDs)
        let columns = right.columns.filter { read.contains($0.id) }
        let groups = self.estimator.groupCount(of: columns.map(\.expression), among: right.estimatedRows)
        // A much smaller left side becomes the build side, and usually filters the scans of the right side.
        let isFiltered = plan.input.estimatedRows * Self.significantFactor < groups
        guard !columns.isEmpty, !isFiltered, groups * Self.groupCost < right.estimatedRows,
            columns.allSatisfy(\.type.hasCanonicalValues), self.applies(.eagerAggregation, to: plan)
        else { return nil }
        let keys = self.identifiers.named(columns.map(\.expression))
        let renamed = Dictionary(zip(columns.map(\.id), keys.map(\.column))) { first, _ in first }
        return plan.mapExpressions { $0.replacing(renamed) }.over([
            plan.input, self.improved(right.aggregated(by: keys)),
        ])
    }

    /// Replaces aggregates over whole partitions with a join to a grouped aggregate, so that no rows are sorted.
    private func joiningTotals(_ plan: LogicalPlan, _ specification: WindowSpecification) -> LogicalPlan? {
        let rows = plan.input.estimatedRows
        func isTotal(_ call: WindowCall) -> Bool {
            let areAllPeers = specification.order.isEmpty && call.unit != .rows
            return [call.start, call.end].allSatisfy { $0 == .unbounded || (areAllPeers && $0 == .currentRow) }
                && call.call.ignoresOrder
        }
        guard specification.calls.allSatisfy(isTotal), specification.partition.allSatisfy({ $0.type != .interval }),
            self.estimator.groupCount(of: specification.partition, among: rows) * Self.significantFactor <= rows,
            self.applies(.windowAggregates, to: plan)
        else { return nil }
        // A single partition needs no sort, and storing its rows would change their order.
        guard !specification.partition.isEmpty || plan.input.isCheapToRepeat else { return nil }
        let (extended, partition) = self.computing(specification.partition, over: plan.input)
        let input = self.reusable(extended, as: "window rows")
        let (copy, columns) = self.identifiers.copy(input)
        let keys = self.identifiers.named(partition.map { $0.replacing(columns) })
        let calls = specification.calls.map { $0.call.mapExpressions { $0.replacing(columns) } }
        let totals = self.ordering.rewrite(copy.aggregated(by: keys, Array(zip(plan.addedColumns, calls))))
        return input.joined(
            .left,
            self.improved(totals),
            on: .all(zip(partition, keys).map { .same($0, $1.column.expression) })
        )
    }

    /// Extends a plan so that each value is a column.
    func computing(_ values: [Expression], over plan: LogicalPlan) -> (plan: LogicalPlan, columns: [Expression]) {
        let computed = self.identifiers.named(values.filter { $0.columnID == nil }.withoutDuplicates)
        return (
            plan.extended(computed),
            values.map { value in computed.first { $0.value == value }?.column.expression ?? value }
        )
    }
}

extension LogicalPlan {
    /// Whether the plan only reads stored columns and applies simple expressions.
    var isCheapToRepeat: Bool {
        switch self.operation {
        case .shared, .workingTable: true
        case .scan(let table, let fields):
            (table as? any MemberTable).map { fields.contains(where: $0.separatesMembers) } ?? false
        case .extend(let values): values.allSatisfy(\.isCheap) && self.input.isCheapToRepeat
        case .filter(let condition):
            condition.isCheap && 2 * self.estimatedRows >= self.input.estimatedRows && self.input.isCheapToRepeat
        default: false
        }
    }
}

extension Expression {
    var isCheap: Bool {
        !self.contains {
            switch $0.kind {
            case .call, .external: true
            case .cast: $0.type.storage == .bytes || $0.arguments[0].type.storage == .bytes
            default: false
            }
        }
    }
}

extension SQLType {
    /// Whether equal values are indistinguishable, unlike 0.0 and -0.0.
    var hasCanonicalValues: Bool { self != .double && self != .interval && !self.isNested }
}

extension PlanIdentifiers {
    /// Copies a plan, and returns the new column for each old column ID.
    func copy(_ plan: LogicalPlan) -> (plan: LogicalPlan, columns: [Int: PlanColumn]) {
        let copy = plan.copy(self)
        return (copy, Dictionary(zip(plan.columns.map(\.id), copy.columns)) { first, _ in first })
    }

    func named(_ values: [Expression]) -> [(column: PlanColumn, value: Expression)] {
        values.map { (self.makeColumn(for: $0), $0) }
    }
}
