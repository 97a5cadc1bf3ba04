import CoreTypes
import RaftCore

/// The state of a run's recovery phase, in which no faults are injected and the Raft group must make progress within a
/// time limit.
struct Healing {
    let startedAt: Int64

    /// The commit index at the start of the recovery phase.
    ///
    /// Every replica must apply the entries up to it.
    let committedIndex: LogIndex

    /// The number of operations that were started and completed during the recovery phase.
    var operationCount = 0

    /// The node that was leader when the group was first seen to make progress.
    ///
    /// `leaderSince` is the time of that observation.
    var leader: (node: Int, term: Term)?
    var leaderSince: Int64 = 0

    /// Whether the link between the leader and one other voter has been cut.
    var isBridged = false
}

extension RaftCluster {
    private static let progressLimit: Int64 = 20_000_000

    /// The period during which the leader must remain unchanged.
    ///
    /// It spans several election timeouts.
    private static let stableTime: Int64 = 1_000_000

    func checkLiveness() {
        guard let healing = self.healing else {
            self.heal()
            self.queue.schedule(.checkLiveness, at: self.queue.now + self.swarm.settlingTime)
            return
        }
        if let leader = healing.leader {
            let now = self.leaderNode
            let isSame = now == leader.node && self.nodes[leader.node].replica?.term == leader.term
            self.checker.require(
                isSame,
                .stableLeader,
                "node \(leader.node) was the leader of term \(leader.term); the nodes are now \(self.describeNodes())"
            )
            if self.swarm.leavesBridge && !healing.isBridged { self.leaveBridge(of: leader.node) }
            if self.queue.now - healing.leaderSince >= Self.stableTime { self.isOver = true }
        } else if let leader = self.convergedLeader() {
            self.healing?.leader = leader
            self.healing?.leaderSince = self.queue.now
        } else if self.queue.now - healing.startedAt > Self.progressLimit + self.swarm.settlingTime {
            self.checker.report(.liveness, self.describeNodes())
        }
        self.queue.schedule(.checkLiveness, at: self.queue.now + 100_000)
    }

    // MARK: Healing

    private func heal() {
        self.log("healing")
        self.network.healAll()
        var calm = SimulatedNetwork.Configuration()
        calm.delayMaximum = min(5_000, self.swarm.network.delayMaximum)
        self.network.configuration = calm
        let alive = self.aliveNodes()
        for node in self.nodes.indices {
            self.disks[node].stalledUntil = 0
            self.disks[node].isFailing = false
            self.disks[node].failReads(after: nil)
            self.nodes[node].slowUntil = 0
            if !alive.contains(node) {
                self.crash(node)
                self.nodes[node].epoch += 1
                self.nodes[node].isGone = true
            } else if self.nodes[node].replica == nil {
                self.nodes[node].epoch += 1
                self.start(node)
            } else if self.nodes[node].isPaused {
                self.resume(node)
            }
        }
        self.healing = Healing(startedAt: self.queue.now, committedIndex: self.checker.committedIndex)
    }

    /// Returns the nodes to keep running during recovery.
    ///
    /// These are either all nodes, or a subset that holds all data and forms a quorum in every active membership.
    private func aliveNodes() -> [Int] {
        let all = Array(self.nodes.indices)
        let hasLost = all.contains { self.hasLostCopy($0) } || !self.wiped.isEmpty
        guard self.swarm.healsOnlyQuorum, !hasLost else { return all }
        var alive = all
        let inUse = self.checker.membershipsInUse
        var order = all
        for index in order.indices { order.swapAt(index, self.random.next(in: index..<order.count)) }
        for node in order {
            let rest = alive.filter { $0 != node }
            let suffices = inUse.allSatisfy { membership in
                membership.hasQuorum { rest.contains(Int($0.node)) }
            }
            if suffices { alive = rest }
        }
        return alive
    }

    /// Cuts the link between the leader and an up-to-date voter.
    ///
    /// Another node stays connected to both.
    private func leaveBridge(of node: Int) {
        guard let leader = self.nodes[node].replica else { return }
        let upToDate = leader.membership.voters.filter { voter in
            let replica = self.nodes[Int(voter.node)].replica
            return voter != leader.id && replica?.id == voter && replica?.lastPosition == leader.lastPosition
                && replica?.durableIndex == leader.lastPosition.index
        }
        guard let apart = upToDate.first else { return }
        let keepsQuorum = leader.membership.hasQuorum { voter in
            voter == leader.id || (voter != apart && upToDate.contains(voter))
        }
        guard keepsQuorum else { return }
        let other = Int(apart.node)
        self.network.cut(from: node, to: other)
        self.network.cut(from: other, to: node)
        self.healing?.isBridged = true
        self.healing?.leaderSince = self.queue.now
        self.log("nodes \(node) and \(other) remain partitioned")
    }

    // MARK: Progress

    /// Returns the leader if the group has converged, or otherwise nil.
    ///
    /// The group has converged if operations are completing and every replica that the leader can reach has applied the
    /// committed entries.
    private func convergedLeader() -> (node: Int, term: Term)? {
        guard let healing = self.healing, healing.operationCount >= 3,
            self.checker.committedIndex > healing.committedIndex, let node = self.leaderNode,
            let leader = self.nodes[node].replica, leader.hasCommittedInTerm,
            leader.membershipIndex <= leader.commitIndex, !leader.membership.isJoint,
            self.nodes.allSatisfy({ $0.isGone || $0.replica != nil })
        else { return nil }
        for member in leader.membership.members {
            let other = Int(member.node)
            let isReached = !self.network.isCut(from: node, to: other) && self.nodes[other].id == member
            guard isReached, let replica = self.nodes[other].replica else { continue }
            guard replica.term == leader.term, replica.appliedIndex >= healing.committedIndex,
                replica.membership == leader.membership
            else { return nil }
        }
        return (node, leader.term)
    }

    private func describeNodes() -> String {
        self.nodes.map { node in
            guard let replica = node.replica else { return "\(node.id) down" }
            let voters = replica.membership.voters.map(\.description).joined(separator: ",")
            return """
                \(replica.id) \(replica.role) term \(replica.term) applied \(replica.appliedIndex) \
                commit \(replica.commitIndex) last \(replica.lastPosition) voters \(voters)
                """
        }.joined(separator: "; ")
    }
}
