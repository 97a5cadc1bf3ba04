import CoreTypes

/// Membership changes (Raft §6, thesis chapter 4) and leadership transfers (thesis §3.10).
extension RaftReplica {
    mutating func changeMembership(_ id: ProposalID, to target: Membership) {
        if let refusal = self.refusal(of: target) {
            self.effects.append(.resolve(id, .refused(refusal)))
            return
        }
        guard let membership = self.membership.step(towards: target) else {
            self.effects.append(.resolve(id, .refused(.unchanged)))
            return
        }
        let entry = self.appendOwn(.membership(membership))
        self.proposals.append(
            PendingProposal(
                id: id,
                position: entry.position,
                byteCount: entry.byteCount,
                isJoint: membership.isJoint
            )
        )
        self.membershipChanged()
        self.replicateToAll()
    }

    private func refusal(of target: Membership) -> Refusal? {
        guard self.role == .leader else { return .notLeader(self.leader) }
        guard self.leadership.transfer == nil else { return .transferring }
        // Allow only one membership change at a time, and none until this leader knows which change is the latest.
        let isSettled = self.memberships.currentIndex <= self.commitIndex && !self.membership.isJoint
        let knowsCommitted =
            self.hasCommittedInTerm || self.configuration.plantedBugs.contains(.changesMembershipEarly)
        guard isSettled, knowsCommitted else { return .changeInProgress }
        guard !target.voters.isEmpty else { return .noVoters }
        guard target.members.count <= self.configuration.membersLimit else { return .tooManyMembers }
        for voter in target.voters where !self.membership.isVoter(voter) {
            let match = self.matchIndex(of: voter) ?? .zero
            guard match.distance(to: self.log.lastIndex) <= self.configuration.promotionLagLimit else {
                return .notCaughtUp(voter)
            }
        }
        return nil
    }

    /// Whether this leader has committed an entry in its own term, which guarantees that its commit index is up to date
    /// (Raft §8).
    package var hasCommittedInTerm: Bool {
        self.role == .leader && self.commitIndex >= self.leadership.firstIndex
    }

    mutating func membershipChanged() {
        self.updateFollowers()
        if self.configuration.plantedBugs.contains(.leavesBeforeCommit), !self.membership.isJoint,
            !self.membership.isVoter(self.id)
        {
            self.becomeFollower(self.term, leader: nil)
        }
        // Under the new membership, the members that have already replied may form a quorum.
        self.confirmReads()
    }

    /// Updates the list of followers.
    ///
    /// Existing members keep their progress, and a new member starts a new session.
    mutating func updateFollowers() {
        let old = Dictionary(uniqueKeysWithValues: self.leadership.followers.map { ($0.id, $0) })
        self.leadership.followers = self.membership.members.filter { $0 != self.id }.map { member in
            old[member] ?? self.makeProgress(of: member)
        }
    }

    /// Starts a new replication session with the given member, and returns its initial progress.
    mutating func makeProgress(of member: ReplicaID) -> FollowerProgress {
        self.leadership.sessionCount += 1
        return FollowerProgress(
            id: member,
            session: ReplicationSession(rawValue: self.leadership.sessionCount),
            nextIndex: self.log.lastIndex.next(),
            now: self.now
        )
    }

    /// Handles a committed membership change.
    ///
    /// The group leaves a joint configuration immediately, and a leader that is no longer a voter steps down.
    mutating func membershipMayBeCommitted() {
        guard self.role == .leader, self.memberships.currentIndex <= self.commitIndex, self.hasCommittedInTerm else {
            return
        }
        if self.membership.isJoint {
            self.leaveJoint()
        } else if !self.membership.isVoter(self.id) {
            self.leaveAsRemoved()
        }
    }

    private mutating func leaveJoint() {
        let joint = self.memberships.currentIndex
        let entry = self.appendOwn(.membership(self.membership.leavingJoint()))
        for index in self.proposals.indices where self.proposals[index].position.index == joint {
            let pending = self.proposals[index]
            self.proposals.remove(at: index)
            self.proposals.append(
                PendingProposal(id: pending.id, position: entry.position, byteCount: pending.byteCount)
            )
            break
        }
        self.membershipChanged()
        self.replicateToAll()
    }

    /// Steps down after this replica's removal is committed, and asks the most up-to-date voter to campaign
    /// immediately.
    private mutating func leaveAsRemoved() {
        let voters = self.leadership.followers.filter { self.membership.isVoter($0.id) }
        if let best = voters.max(by: { $0.matchIndex < $1.matchIndex }) {
            // The heartbeat lets the successor learn that the configuration is committed.
            self.broadcastHeartbeat()
            self.send(.timeoutNow, to: best.id)
        }
        self.becomeFollower(self.term, leader: nil)
    }

    // MARK: Transfers

    /// Starts a leadership transfer.
    ///
    /// Does nothing if this is not the leader, `target` is not another voter, or a transfer is in progress.
    mutating func transferLeadership(to target: ReplicaID) {
        guard self.role == .leader, target != self.id, self.membership.isVoter(target),
            self.leadership.transfer == nil,
            let index = self.leadership.followers.firstIndex(where: { $0.id == target })
        else { return }
        let deadline = self.now + self.configuration.electionTimeout
        self.leadership.transfer = Leadership.Transfer(target: target, deadline: deadline)
        self.replicate(to: index, evenIfEmpty: true)
        self.completeTransferIfReady()
    }

    /// Instructs the target of a leadership transfer to campaign once it has the whole log, which it needs to win the
    /// election.
    mutating func completeTransferIfReady() {
        guard let transfer = self.leadership.transfer, !transfer.isAsked,
            self.matchIndex(of: transfer.target) == self.log.lastIndex
        else { return }
        self.leadership.transfer?.isAsked = true
        self.send(.timeoutNow, to: transfer.target)
    }
}
