internal import Columns
internal import Expressions

/// The pass that orders inner joins and records a row count estimate in every operator.
///
/// It repeatedly joins the two connected inputs with the smallest estimated result. A cross product is used only if no
/// condition connects any two inputs.
final class JoinOrdering {
    private(set) var estimator = Estimator()
    private let shared: SharedPlans
    private let reorders: Bool

    init(shared: SharedPlans, reorders: Bool) {
        self.shared = shared
        self.reorders = reorders
    }

    func rewrite(_ plan: LogicalPlan) -> LogicalPlan { self.order(plan, before: []) }

    /// Orders the joins of a plan whose rows are later filtered by the given conditions.
    private func order(_ original: LogicalPlan, before later: [Expression]) -> LogicalPlan {
        guard self.reorders, case .join(.inner, _) = original.operation else {
            let passed: [Expression] =
                switch original.operation {
                case .filter(let condition): condition.conjuncts + later
                case .extend: later
                case .join(let kind, _) where kind != .full && kind != .right: later
                default: []
                }
            return self.estimated(
                original.over(original.inputs.enumerated().map { self.order($1, before: $0 == 0 ? passed : []) })
            )
        }
        let region = JoinRegion(original)
        let relations = region.relations.map { self.order($0, before: later) }
        var search = JoinSearch(region, relations: relations, later: later, estimator: self.estimator)
        return search.run()
    }

    private func estimated(_ plan: LogicalPlan) -> LogicalPlan {
        var plan = plan
        plan.estimatedRows = min(max(self.estimator.rows(of: plan, shared: self.shared), 1), Estimator.rowLimit)
        return plan
    }
}

/// A greedy search for the join order of one group of inner joins.
private struct JoinSearch {
    /// A pair of partial plans, each identified by its lowest relation index.
    private struct Pair: Hashable, Comparable {
        let first: Int
        let second: Int

        init(_ one: Int, _ other: Int) {
            (self.first, self.second) = (min(one, other), max(one, other))
        }

        static func < (left: Pair, right: Pair) -> Bool { (left.first, left.second) < (right.first, right.second) }
    }

    /// One column in an equivalence class of columns.
    private struct Member {
        let column: PlanColumn
        let relation: Int
        let profile: Estimator.Profile
    }

    /// The conditions that a join of two partial plans would apply.
    private struct Link {
        var keys: [(Member, Member)] = []
        var selectivity = 1.0
        var conditions: [Expression] = []
        var rowLimit = Estimator.rowLimit
        var isIndexed = false
    }

    private let estimator: Estimator

    /// The partial plans, with nil for those that have been merged into another plan.
    private var plans: [LogicalPlan?]

    /// For each relation, the index of the partial plan that contains it.
    private var homes: [Int]

    /// The equivalence classes of columns, with one member for each partial plan that has a column in the class.
    private var classes: [[Member]] = []
    private var conditions: [(condition: Expression, relations: [Int], selectivity: Double)] = []

    /// The conditions of filters above the joins, from which a join may derive bounds.
    private var later: [(condition: Expression, relations: [Int])]

    /// The maximum size of an equivalence class for which all pairs of members are considered as join candidates.
    private static let pairedMemberLimit = 12

    init(_ region: JoinRegion, relations: [LogicalPlan], later: [Expression], estimator: Estimator) {
        self.later = later.filter { $0.columnIDs.allSatisfy { region.owner(of: $0) != nil } }.map {
            ($0, region.owners(of: $0))
        }
        self.estimator = estimator
        self.plans = relations
        self.homes = Array(relations.indices)
        var others = region.conditions.filter { $0.equatedColumns == nil }
        for columns in region.equalColumns {
            var members: [Member] = []
            for column in columns {
                let relation = region.owner(of: column.id) ?? 0
                if let twin = members.first(where: { $0.relation == relation }) {
                    others.append(.equal(twin.column.expression, column.expression))
                } else {
                    members.append(
                        Member(column: column, relation: relation, profile: estimator.profile(ofKey: column.expression))
                    )
                }
            }
            self.classes.append(members)
        }
        for condition in others {
            let relations = region.owners(of: condition)
            self.conditions.append((condition, relations, self.selectivity(of: condition, between: relations)))
        }
    }

    private func selectivity(of condition: Expression, between relations: [Int]) -> Double {
        relations.count > 1
            ? self.estimator.selectivity(ofJoin: condition) : self.estimator.selectivity(of: [condition])
    }

    mutating func run() -> LogicalPlan {
        for _ in 1..<self.plans.count {
            let links = Interruption.isRequested ? [:] : self.links()
            let candidates = links.map {
                (pair: $0.key, rank: $0.value.isIndexed ? 0 : 1, rows: self.rows($0.key, $0.value))
            }
            let best =
                candidates.min { ($0.rank, $0.rows, $0.pair) < ($1.rank, $1.rows, $1.pair) }?.pair ?? self.smallestPair
            self.join(best, rows: self.rows(best, links[best] ?? Link()))
        }
        return self.plans[0] ?? .singleRow
    }

    private func rows(of index: Int) -> Double { self.plans[index]?.estimatedRows ?? .infinity }

    private var smallestPair: Pair {
        let smallest = self.plans.indices.sorted { (self.rows(of: $0), $0) < (self.rows(of: $1), $1) }
        return Pair(smallest[0], smallest[1])
    }

    private func links() -> [Pair: Link] {
        var links: [Pair: Link] = [:]
        for members in self.classes {
            for (index, one) in members.enumerated() {
                for other in members.dropFirst(index + 1).prefix(Self.pairedMemberLimit) {
                    let pair = Pair(self.homes[one.relation], self.homes[other.relation])
                    links[pair, default: Link()].keys.append(
                        one.relation < other.relation ? (one, other) : (other, one)
                    )
                    links[pair]?.isIndexed = true
                }
            }
        }
        for (condition, relations, selectivity) in self.conditions {
            let homes = Set(relations.map { self.homes[$0] }).sorted()
            guard homes.count == 2 else { continue }
            let pair = Pair(homes[0], homes[1])
            links[pair, default: Link()].selectivity *= selectivity
            // A join with a single row acts as a filter, so it is as cheap as a hash join.
            let isFilter = min(self.rows(of: pair.first), self.rows(of: pair.second)) <= 1
            if isFilter || condition.disjuncts.allSatisfy({ $0.conjuncts.contains(where: \.equatesExpressions) }) {
                links[pair]?.isIndexed = true
            }
            links[pair]?.conditions.append(condition)
        }
        for (condition, relations) in self.later {
            let homes = Set(relations.map { self.homes[$0] }).sorted()
            if homes.count == 2 { links[Pair(homes[0], homes[1]), default: Link()].conditions.append(condition) }
        }
        for (pair, link) in links where !link.conditions.isEmpty {
            guard let left = self.plans[pair.first], let right = self.plans[pair.second],
                let limit = Estimator.rowLimit(ofBandIn: link.conditions, left, right)
            else { continue }
            links[pair]?.rowLimit = limit
            links[pair]?.isIndexed = true
        }
        return links
    }

    private func rows(_ pair: Pair, _ link: Link) -> Double {
        let pairs = self.rows(of: pair.first) * self.rows(of: pair.second) * link.selectivity
        var (keys, domain) = (link.keys, 1.0)
        while let (one, other) = keys.first {
            // Assume that keys form one composite key if their columns come from tables with the same pair of row
            // counts.
            func sizes(_ key: (Member, Member)) -> Set<Double> { [key.0.profile.rowCount, key.1.profile.rowCount] }
            let composite = keys.filter { sizes($0) == sizes((one, other)) }
            keys.removeAll { sizes($0) == sizes((one, other)) }
            domain *= Estimator.domainSize(
                ofPairs: composite.map {
                    $0.profile.rowCount < $1.profile.rowCount ? ($0.profile, $1.profile) : ($1.profile, $0.profile)
                }
            )
        }
        // The keys have no more combinations than their largest table has rows.
        let largest = link.keys.map { max($0.profile.rowCount, $1.profile.rowCount) }.max() ?? 1
        return min(max(pairs / min(domain, largest), 1), link.rowLimit)
    }

    private mutating func join(_ pair: Pair, rows: Double) {
        guard let left = self.plans[pair.first], let right = self.plans[pair.second] else {
            preconditionFailure("only existing partial results can be joined")
        }
        var applied: [Expression] = []
        for (index, members) in self.classes.enumerated() {
            guard let one = members.firstIndex(where: { self.homes[$0.relation] == pair.first }),
                let other = members.firstIndex(where: { self.homes[$0.relation] == pair.second })
            else { continue }
            applied.append(.equal(members[one].column.expression, members[other].column.expression))
            // The column of the larger input is kept, because that input is the probe side of the join.
            self.classes[index].remove(at: left.estimatedRows < right.estimatedRows ? one : other)
        }
        for index in self.homes.indices where self.homes[index] == pair.second { self.homes[index] = pair.first }
        let homes = self.homes
        func isComplete(_ relations: [Int]) -> Bool { relations.allSatisfy { homes[$0] == pair.first } }
        applied += self.conditions.filter { isComplete($0.relations) }.map(\.condition)
        self.conditions.removeAll { isComplete($0.relations) }
        var joined = left.joined(.inner, right, on: .all(applied))
        joined.estimatedRows = rows
        joined.laterConditions = self.later.filter { isComplete($0.relations) }.map(\.condition)
        self.later.removeAll { isComplete($0.relations) }
        (self.plans[pair.first], self.plans[pair.second]) = (joined, nil)
    }
}
