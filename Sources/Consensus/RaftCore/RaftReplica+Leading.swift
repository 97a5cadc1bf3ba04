import CoreTypes

/// The leader's logic (Raft §5.3, §5.4.2 and §8), including pipelining and parallel writes (thesis §10.2).
extension RaftReplica {
    mutating func becomeLeader() {
        self.role = .leader
        self.leader = self.id
        self.owed = nil
        self.incoming = nil
        self.leadership = Leadership()
        self.leadership.heartbeatDeadline = self.now + self.configuration.heartbeatInterval
        self.leadership.quorumDeadline = self.now + self.quorumTimeout
        self.leadership.firstIndex = self.log.lastIndex.next()
        self.updateFollowers()
        self.effects.append(.becameLeader(self.term))
        self.appendOwn(.empty)
        self.replicateToAll()
    }

    /// Steps down as leader.
    ///
    /// Pending reads are refused, and proposals that are not known to be committed are reported with an unknown
    /// outcome.
    mutating func stopLeading() {
        self.refuseAllReads()
        let isCommitted = self.proposals.partition { $0.position.index <= self.commitIndex && !$0.isJoint }
        for proposal in self.proposals[..<isCommitted].sorted(by: { $0.position.index < $1.position.index }) {
            self.effects.append(.resolve(proposal.id, .unknown))
        }
        self.proposals.removeSubrange(..<isCommitted)
        self.proposals.sort { $0.position.index < $1.position.index }
        self.leadership = Leadership()
        self.leader = nil
        self.effects.append(.steppedDown(self.term))
    }

    // MARK: Proposals

    mutating func propose(_ proposals: [Proposal]) {
        var isAppended = false
        for proposal in proposals {
            if let refusal = self.refusal(of: proposal) {
                self.effects.append(.resolve(proposal.id, .refused(refusal)))
                continue
            }
            let entry = self.appendOwn(.command(proposal.command))
            self.proposals.append(
                PendingProposal(id: proposal.id, position: entry.position, byteCount: entry.byteCount)
            )
            isAppended = true
        }
        if isAppended { self.replicateToAll() }
    }

    private func refusal(of proposal: Proposal) -> Refusal? {
        guard self.role == .leader else { return .notLeader(self.leader) }
        guard self.leadership.transfer == nil else { return .transferring }
        let byteCount = proposal.command.count
        let isFull = self.leadership.uncommittedBytes + byteCount > self.configuration.uncommittedBytesLimit
        // A proposal that exceeds the limit is still accepted if there are no other uncommitted entries.
        return isFull && self.leadership.uncommittedBytes > 0 ? .overloaded : nil
    }

    @discardableResult
    mutating func appendOwn(_ payload: LogEntry.Payload) -> LogEntry {
        let entry = LogEntry(index: self.log.lastIndex.next(), term: self.term, payload: payload)
        self.appendToLog(entry)
        self.leadership.uncommittedBytes += entry.byteCount
        return entry
    }

    /// Reports the outcomes of the proposals that have been applied, in log order.
    mutating func resolveApplied() {
        var count = 0
        for proposal in self.proposals {
            guard proposal.position.index <= self.appliedIndex, !proposal.isJoint else { break }
            let isKept = self.log.term(at: proposal.position.index) == proposal.position.term
            self.effects.append(.resolve(proposal.id, isKept ? .committed(proposal.position) : .unknown))
            count += 1
        }
        self.proposals.removeFirst(count)
    }

    // MARK: Ticks

    mutating func leaderTick() {
        if self.now >= self.leadership.quorumDeadline {
            self.leadership.quorumDeadline = self.now + self.configuration.electionTimeout
            guard self.hasQuorumContact, !self.isStorageStalled else {
                self.becomeFollower(self.term, leader: nil)
                return
            }
        }
        if let transfer = self.leadership.transfer, self.now >= transfer.deadline { self.leadership.transfer = nil }
        guard self.now >= self.leadership.heartbeatDeadline else { return }
        self.broadcastHeartbeat()
        self.repeatSnapshotChunks()
    }

    /// The time after which a leader steps down if it has not heard from a quorum.
    ///
    /// It is at least the followers' election timeout, because otherwise the leader would step down before any follower
    /// tried to replace it.
    private var quorumTimeout: Int64 { self.configuration.electionTimeout + self.silenceGrace }

    /// Whether a quorum has responded recently.
    ///
    /// A leader without a quorum cannot commit, and must step down so that its clients stop waiting (check-quorum,
    /// thesis §6.2).
    private var hasQuorumContact: Bool {
        let since = self.now - self.quorumTimeout
        return self.membership.hasQuorum { voter in
            voter == self.id || self.leadership.followers.contains { $0.id == voter && $0.lastContactAt >= since }
        }
    }

    mutating func broadcastHeartbeat() {
        self.leadership.heartbeatDeadline = self.now + self.configuration.heartbeatInterval
        for index in self.leadership.followers.indices where self.needsHeartbeat(self.leadership.followers[index]) {
            self.sendHeartbeat(to: index)
        }
    }

    /// The heartbeat period for an up-to-date learner, as a multiple of the normal heartbeat interval.
    private static let learnerHeartbeatIntervals: Int64 = 10

    /// Returns whether a member must be included in a round of heartbeats.
    ///
    /// A learner neither starts elections nor confirms reads, so it needs few heartbeats once it has the whole log and
    /// the commit index. Otherwise these heartbeats would be most of an idle leader's work.
    private func needsHeartbeat(_ follower: FollowerProgress) -> Bool {
        let last = follower.lastHeartbeat
        return self.membership.isVoter(follower.id) || !last.isAcknowledged || last.commitIndex < self.log.lastIndex
            || self.now - last.sentAt >= Self.learnerHeartbeatIntervals * self.configuration.heartbeatInterval
    }

    private mutating func sendHeartbeat(to index: Int) {
        let follower = self.leadership.followers[index]
        // Limit the commit index to the match index, because the follower's later entries may differ from the leader's.
        let commitIndex = min(follower.matchIndex, self.commitIndex)
        self.leadership.followers[index].lastHeartbeat = (self.now, commitIndex, false)
        let body = RaftMessage.Body.heartbeat(
            session: follower.session,
            commitIndex: commitIndex,
            round: self.leadership.round
        )
        self.send(body, to: follower.id)
    }

    // MARK: Sending entries

    mutating func replicateToAll() {
        for index in self.leadership.followers.indices { self.replicate(to: index) }
        // In a single-voter group, an entry is committed as soon as it is durable locally.
        self.advanceCommit()
    }

    /// Sends the entries that a follower lacks, within the in-flight limits.
    ///
    /// With `evenIfEmpty`, it sends at least one request to find out where the follower's log ends.
    mutating func replicate(to index: Int, evenIfEmpty: Bool = false) {
        var mayBeEmpty = evenIfEmpty
        while !self.leadership.followers[index].isPaused(self.configuration) {
            let follower = self.leadership.followers[index]
            let isProbe = follower.state == .probe
            guard follower.nextIndex <= self.log.lastIndex || mayBeEmpty || isProbe else { return }
            let previousIndex = follower.nextIndex.previous()
            guard let previousTerm = self.log.term(at: previousIndex) else {
                self.beginSnapshot(to: index)
                return
            }
            let entries = self.log.entries(
                from: follower.nextIndex,
                through: self.log.lastIndex,
                countLimit: self.configuration.entriesPerMessageLimit,
                bytesLimit: self.configuration.messageBytesLimit
            )
            let request = AppendRequest(
                session: follower.session,
                previous: LogPosition(term: previousTerm, index: previousIndex),
                entries: entries,
                commitIndex: self.commitIndex
            )
            self.send(.append(request), to: follower.id)
            mayBeEmpty = false
            if isProbe {
                self.leadership.followers[index].probed(through: entries.last?.index ?? previousIndex)
            } else if let last = entries.last {
                let byteCount = entries.reduce(0) { $0 + $1.byteCount }
                self.leadership.followers[index].sent(through: last.index, byteCount: byteCount)
            }
        }
    }

    // MARK: Replies

    mutating func receiveReply(_ message: RaftMessage) {
        guard self.role == .leader,
            let index = self.leadership.followers.firstIndex(where: { $0.id == message.sender }),
            self.isOfSession(message.body, self.leadership.followers[index].session)
        else { return }
        self.leadership.followers[index].lastContactAt = self.now
        switch message.body {
        case .appendAccepted(_, let through): self.accepted(index, through: through)
        case .appendRejected(_, let previous, let hint, let hasLostEntries):
            self.rejected(index, previous: previous, hint: hint, hasLostEntries: hasLostEntries)
        case .heartbeatReply(_, let round): self.heartbeatAcknowledged(index, round: round)
        case .snapshotProgress(_, let position, let received):
            self.snapshotProgressed(index, position: position, receivedBytes: received)
        case .requestPreVote, .preVote, .requestVote, .vote, .append, .heartbeat, .snapshotChunk, .newerTerm,
            .timeoutNow:
            break
        }
    }

    private func isOfSession(_ body: RaftMessage.Body, _ session: ReplicationSession) -> Bool {
        guard !self.configuration.plantedBugs.contains(.ignoresSessions) else { return true }
        return switch body {
        case .appendAccepted(let of, _), .appendRejected(let of, _, _, _), .heartbeatReply(let of, _),
            .snapshotProgress(let of, _, _):
            of == session
        case .requestPreVote, .preVote, .requestVote, .vote, .append, .heartbeat, .snapshotChunk, .newerTerm,
            .timeoutNow:
            true
        }
    }

    private mutating func accepted(_ index: Int, through: LogIndex) {
        guard through <= self.log.lastIndex else { return }
        self.leadership.followers[index].release(through: through)
        let hasAdvanced = through > self.leadership.followers[index].matchIndex
        if hasAdvanced { self.leadership.followers[index].matchIndex = through }
        switch self.leadership.followers[index].state {
        case .probe: self.leadership.followers[index].becomeReplicate()
        case .replicate: self.leadership.followers[index].becomeReplicate()
        case .snapshot(let transfer):
            // Also end the transfer if the follower has caught up without the snapshot, at least far enough to continue
            // from the log.
            guard through >= transfer.snapshot.position.index || self.log.term(at: through) != nil else { return }
            self.leadership.followers[index].becomeProbe(next: through.next())
            self.leadership.followers[index].becomeReplicate()
        }
        if hasAdvanced {
            self.advanceCommit()
            self.notifyCommits()
        }
        self.completeTransferIfReady()
        guard self.role == .leader, self.leadership.followers.indices.contains(index) else { return }
        self.replicate(to: index)
    }

    private mutating func rejected(_ index: Int, previous: LogIndex, hint: LogPosition, hasLostEntries: Bool) {
        let hasRegressed = hasLostEntries && hint.index < self.leadership.followers[index].matchIndex
        if hasRegressed {
            let id = self.leadership.followers[index].id
            self.leadership.followers[index] = self.makeProgress(of: id)
        }
        let follower = self.leadership.followers[index]
        if case .snapshot = follower.state { return }
        // Ignore a rejection that a later acknowledgement has superseded.
        guard previous > follower.matchIndex else { return }
        guard follower.state != .probe || previous == follower.nextIndex.previous() || hasRegressed else { return }
        let next = min(previous, self.lastAgreeing(with: hint).next())
        self.leadership.followers[index].becomeProbe(next: max(next, LogIndex.zero.next()))
        if self.configuration.plantedBugs.contains(.probeCountsAsMatch) {
            self.leadership.followers[index].matchIndex = self.leadership.followers[index].nextIndex.previous()
        }
        self.replicate(to: index)
    }

    /// Returns the highest index at which this log can match a follower's, or an index before the log's base if a
    /// snapshot is needed.
    ///
    /// Finding the actual match takes one round trip per conflicting term (Raft §5.3).
    private func lastAgreeing(with hint: LogPosition) -> LogIndex {
        let agreeing = self.log.lastPosition(before: hint.index, termAtMost: hint.term)
        let isKnown = agreeing.index <= hint.index && agreeing.term <= hint.term
        return isKnown ? agreeing.index : min(hint.index, self.log.base.index.previous())
    }

    private mutating func heartbeatAcknowledged(_ index: Int, round: UInt64) {
        let answered = max(self.leadership.followers[index].acknowledgedRound, round)
        self.leadership.followers[index].acknowledgedRound = answered
        self.leadership.followers[index].lastHeartbeat.isAcknowledged = true
        self.confirmReads()
        self.leadership.followers[index].isProbeSent = false
        guard self.leadership.followers[index].matchIndex < self.log.lastIndex else { return }
        if self.leadership.followers[index].isPaused(self.configuration) {
            self.leadership.followers[index].releaseOldest()
        }
        self.replicate(to: index, evenIfEmpty: true)
    }

    // MARK: Committing

    mutating func advanceCommit() {
        let index = self.quorumIndex()
        guard index > self.commitIndex else { return }
        let isOfTerm = self.log.term(at: index) == self.term
        // An entry from an older term can be committed only indirectly, by committing a later entry from this term
        // (Raft figure 8).
        guard isOfTerm || self.configuration.plantedBugs.contains(.commitsOlderTerms) else { return }
        let from = self.commitIndex.next()
        self.commitIndex = index
        self.releaseUncommittedBytes(from: from, through: index)
        self.beginOpenReads()
        self.membershipMayBeCommitted()
        self.notifyCommits()
    }

    /// Sends the commit index to followers so that they can apply their entries.
    ///
    /// Nothing is sent if an upcoming entry will carry the index anyway.
    private mutating func notifyCommits() {
        guard self.configuration.notifiesCommits, self.role == .leader, self.commitIndex == self.log.lastIndex else {
            return
        }
        for index in self.leadership.followers.indices {
            let follower = self.leadership.followers[index]
            guard follower.matchIndex >= self.commitIndex, follower.notifiedCommit < self.commitIndex else { continue }
            self.leadership.followers[index].notifiedCommit = self.commitIndex
            self.sendHeartbeat(to: index)
        }
    }

    private mutating func releaseUncommittedBytes(from first: LogIndex, through last: LogIndex) {
        for index in first...last where index >= self.leadership.firstIndex {
            self.leadership.uncommittedBytes -= self.log.entry(at: index).byteCount
        }
    }

    /// Returns the highest index that a quorum has stored durably.
    ///
    /// In a joint configuration, a quorum is a majority of both the old and the new voters.
    private func quorumIndex() -> LogIndex {
        let index = self.majorityIndex(of: self.membership.voters)
        guard self.membership.isJoint else { return index }
        return min(index, self.majorityIndex(of: self.membership.outgoingVoters))
    }

    private func majorityIndex(of voters: [ReplicaID]) -> LogIndex {
        guard !voters.isEmpty else { return .zero }
        var held = voters.map { self.matchIndex(of: $0) ?? .zero }
        if !self.configuration.plantedBugs.contains(.quorumOfUnsorted) { held.sort(by: >) }
        return held[voters.count / 2]
    }
}
