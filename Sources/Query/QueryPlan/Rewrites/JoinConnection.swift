internal import Columns
internal import Expressions

/// The pass that removes the avoidable cross products of a stream, which would be stored in the state of a later join.
///
/// It needs no statistics: the tables keep their written order, but each waits until an equality or a time range
/// connects it.
enum JoinConnection {
    /// A test of whether conditions connect the columns of two sides.
    typealias Test = (_ conditions: [Expression], _ left: Set<Int>, _ right: Set<Int>) -> Bool

    /// Returns the rewritten plan, and sets `isChanged` if it has fewer cross products.
    static func rewrite(_ plan: LogicalPlan, by test: Test, isChanged: inout Bool) -> LogicalPlan {
        guard JoinRegion.isMember(plan) else {
            return plan.mapInputs { self.rewrite($0, by: test, isChanged: &isChanged) }
        }
        let region = JoinRegion(plan)
        let relations = region.relations.map { self.rewrite($0, by: test, isChanged: &isChanged) }
        let writtenCount = self.productCount(plan, test)
        // A temporal join needs its versions on the right, directly beside the rows whose time it uses.
        if writtenCount > 0, !relations.contains(where: \.isVersions) {
            let connected = self.connect(relations, of: region, like: plan, test)
            if connected.productCount < writtenCount {
                isChanged = true
                return connected.plan
            }
        }
        var rest = relations[...]
        func rebuild(_ plan: LogicalPlan) -> LogicalPlan {
            JoinRegion.isMember(plan) ? plan.mapInputs(rebuild) : rest.removeFirst()
        }
        return rebuild(plan)
    }

    /// Returns whether conditions include an equality between two sides, or may be the two bounds of an interval join.
    static func connects(_ conditions: [Expression], _ left: Set<Int>, _ right: Set<Int>) -> Bool {
        self.timeBoundCount(conditions, left, right) >= 2
            || conditions.contains { $0.keyPair(left: left, right: right) != nil }
    }

    /// Returns whether conditions connect two sides, or have an `OR` from which a later pass derives keys.
    static func connectsThroughBranches(_ conditions: [Expression], _ left: Set<Int>, _ right: Set<Int>) -> Bool {
        self.connects(conditions, left, right) || !ImpliedJoinKeys.keys(of: conditions, left, right).isEmpty
            || StreamDisjunctions.disjunction(in: conditions, left, right) != nil
    }

    /// Returns the number of conditions that read a time from each side.
    static func timeBoundCount(_ conditions: [Expression], _ left: Set<Int>, _ right: Set<Int>) -> Int {
        conditions.count { condition in
            [left, right].allSatisfy { side in
                condition.contains { part in
                    part.columnID.map(side.contains) == true && [.timestamp, .timestamptz].contains(part.type)
                }
            }
        }
    }

    private static func productCount(_ plan: LogicalPlan, _ test: Test) -> Int {
        guard JoinRegion.isMember(plan) else { return 0 }
        let (left, right) = (plan.inputs[0].columnIDs, plan.inputs[1].columnIDs)
        let isConnected = test(plan.expressions[0].conjuncts, left, right)
        return plan.inputs.reduce(isConnected ? 0 : 1) { $0 + self.productCount($1, test) }
    }

    private static func connect(
        _ relations: [LogicalPlan],
        of region: JoinRegion,
        like root: LogicalPlan,
        _ test: Test
    ) -> (plan: LogicalPlan, productCount: Int) {
        var (plan, joined, productCount) = (relations[0], Set([0]), 0)
        var waiting = Array(relations.indices.dropFirst())
        var pending = region.conditions.map { (value: $0, owners: Set(region.owners(of: $0))) }
        while let first = waiting.first {
            let columns = plan.columnIDs
            let next = waiting.first { index in
                let own = pending.filter { $0.owners.subtracting(joined) == [index] }.map(\.value)
                return test(own, columns, relations[index].columnIDs)
            }
            let index = next ?? first
            productCount += next == nil ? 1 : 0
            joined.insert(index)
            waiting.removeAll { $0 == index }
            let own = pending.filter { $0.owners.isSubset(of: joined) }.map(\.value)
            pending.removeAll { $0.owners.isSubset(of: joined) }
            plan = plan.joined(.inner, relations[index], on: .all(own)).placed(like: root)
        }
        return (plan, productCount)
    }
}
