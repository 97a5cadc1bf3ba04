package import CoreTypes

/// The policy that decides which nodes are down and which nodes vote.
///
/// The leader of the metadata group runs it periodically.
///
/// When the gossip protocol suspects a node, this type proposes a change, and the voters commit it. A change takes
/// effect only once it is in the ``ClusterDirectory``.
package struct ViewKeeper: Sendable {
    package struct Configuration: Hashable, Sendable {
        /// The number of voters to maintain, provided that there are enough nodes.
        ///
        /// It must be odd.
        package var voterCount = 3

        /// The delay in milliseconds before a down voter is replaced, or a down node without roles is marked as having
        /// left.
        package var replacementDelay: Int64 = 60_000

        package init() {}
    }

    /// The leader's view of the cluster.
    package struct View: Sendable {
        package var nodes: [ClusterDirectory.Node]

        /// The nodes that the gossip protocol considers unreachable.
        ///
        /// All other nodes are assumed to be alive.
        package var unreachable: Set<ReplicaID>

        /// The voters of the metadata group, excluding those that are being removed.
        package var voters: [ReplicaID]
        package var learners: [ReplicaID]

        /// The leader of the metadata group, which runs this policy and is therefore alive.
        package var leader: ReplicaID

        /// The nodes that have lost their disks and rejoined as new members, which are removed once they are down.
        package var superseded: Set<ReplicaID> = []

        package init(
            nodes: [ClusterDirectory.Node],
            unreachable: Set<ReplicaID>,
            voters: [ReplicaID],
            learners: [ReplicaID],
            leader: ReplicaID
        ) {
            self.leader = leader
            self.nodes = nodes
            self.unreachable = unreachable
            self.voters = voters
            self.learners = learners
        }
    }

    package enum Decision: Hashable, Sendable {
        case judge(ReplicaID, ClusterDirectory.Node.Status)
        /// A new membership, with both lists in ascending order.
        case changeMembership(voters: [ReplicaID], learners: [ReplicaID])
    }

    private let configuration: Configuration

    /// The time at which this leader first observed each node to be down.
    private var downSince: [ReplicaID: Int64] = [:]

    package init(configuration: Configuration = Configuration()) {
        precondition(
            configuration.voterCount % 2 == 1,
            "the number of voters must be odd, because an even number tolerates no more failures"
        )
        self.configuration = configuration
    }

    /// Returns the status and membership changes to propose, given the leader's view of the cluster.
    ///
    /// `now` is monotonic time in milliseconds.
    package mutating func inspect(at view: View, now: Int64) -> [Decision] {
        var decisions: [Decision] = []
        for node in view.nodes {
            if let status = Self.status(of: node, in: view), status != node.status {
                decisions.append(.judge(node.id, status))
            }
        }
        self.note(view, now)
        // A down node without roles has no assigned work and may belong to a short-lived program, so drop it.
        for node in view.nodes where node.status == .down && node.roles.isEmpty && self.isLongDown(node.id, now) {
            decisions.append(.judge(node.id, .left))
        }
        let voters = self.voters(in: view, now)
        let others = view.nodes.filter { $0.status != .left && !voters.contains($0.id) }.map(\.id)
        let change = Self.step(
            from: (view.voters, view.learners),
            to: (voters, others)
        )
        if let change { decisions.append(.changeMembership(voters: change.voters, learners: change.learners)) }
        return decisions
    }

    /// Returns the status that a node should have, or nil if its status is final.
    private static func status(of node: ClusterDirectory.Node, in view: View) -> ClusterDirectory.Node.Status? {
        let isUnreachable = view.unreachable.contains(node.id)
        return switch node.status {
        case .down where isUnreachable && view.superseded.contains(node.id): .left
        case .up, .down: isUnreachable ? .down : .up
        // A leaving node exits by itself once it is no longer a voter.
        case .leaving: isUnreachable && !view.voters.contains(node.id) ? .left : .leaving
        case .left: nil
        }
    }

    /// Returns the next membership in the transition from `current` to `wanted`, or nil if they are equal.
    ///
    /// A new voter joins as a learner first, and is promoted once it has caught up with the log.
    package static func step(
        from current: (voters: [ReplicaID], learners: [ReplicaID]),
        to wanted: (voters: [ReplicaID], learners: [ReplicaID])
    ) -> (voters: [ReplicaID], learners: [ReplicaID])? {
        let known = Set(current.voters + current.learners)
        let isComplete = wanted.voters.allSatisfy(known.contains)
        let voters = isComplete ? wanted.voters.sorted() : current.voters.sorted()
        let learners = isComplete ? wanted.learners : Set(wanted.learners + wanted.voters).subtracting(voters).sorted()
        guard voters != current.voters.sorted() || learners.sorted() != current.learners.sorted() else { return nil }
        return (voters, learners.sorted())
    }

    private mutating func note(_ view: View, _ now: Int64) {
        let down = Set(view.nodes.filter { $0.status == .down }.map(\.id))
        self.downSince = self.downSince.filter { down.contains($0.key) }
        for node in down where self.downSince[node] == nil { self.downSince[node] = now }
    }

    private func isLongDown(_ node: ReplicaID, _ now: Int64) -> Bool {
        self.downSince[node].map { now - $0 >= self.configuration.replacementDelay } ?? false
    }

    /// Returns the nodes that should vote.
    ///
    /// Starting from the current voters, this removes nodes that have left, replaces dead nodes, and adds nodes to
    /// reach an odd number.
    ///
    /// The voter set does not shrink just because some voters are down, since a smaller set would tolerate fewer
    /// failures. If voters have left permanently and cannot be replaced, an even count is reduced by one, which
    /// tolerates as many failures and needs a smaller quorum.
    private func voters(in view: View, _ now: Int64) -> [ReplicaID] {
        let nodes = Dictionary(uniqueKeysWithValues: view.nodes.map { ($0.id, $0) })
        let present = view.voters.filter { nodes[$0]?.isStaying != false }
        var voters = present
        var candidates = view.nodes.filter { $0.status == .up && $0.roles.contains(.voter) && !voters.contains($0.id) }
            .map(\.id).sorted()
        for (place, voter) in voters.enumerated() {
            guard self.isLongDown(voter, now), let substitute = candidates.first else { continue }
            voters[place] = substitute
            candidates.removeFirst()
        }
        let possible = min(self.configuration.voterCount, voters.count + candidates.count)
        let wanted = possible - (possible + 1) % 2
        if wanted > voters.count { voters += candidates.prefix(wanted - voters.count) }
        if voters.count % 2 == 0, voters.count < view.voters.count {
            let isGone = { (voter: ReplicaID) in nodes[voter]?.status == .down || view.unreachable.contains(voter) }
            // Keep the leader, because it is known to be alive.
            let dispensable = voters.indices.filter { voters[$0] != view.leader }
            if let place = dispensable.first(where: { isGone(voters[$0]) }) ?? dispensable.last {
                voters.remove(at: place)
            }
        }
        // A majority of the new voters must be alive, or the group would wait for dead nodes.
        let alive = voters.count { nodes[$0]?.status == .up && !view.unreachable.contains($0) }
        return alive > voters.count / 2 ? voters.sorted() : view.voters.sorted()
    }
}

extension ClusterDirectory.Node {
    fileprivate var isStaying: Bool { self.status == .up || self.status == .down }
}
