import CoreTypes

/// Elections: Raft §5.2 and §5.4.1; pre-vote and check-quorum: thesis §9.6 and §6.2; transfers: §3.10.
extension RaftReplica {
    mutating func restartElectionTimer(grace: Int64 = 0) {
        let base = self.configuration.electionTimeout
        self.electionDeadline = self.now + grace + base + Int64(self.random.next(in: 0..<Int(base)))
        self.electionGrace = grace
    }

    /// Cancels the election grace period if the lost connection was to the leader.
    ///
    /// The leader's process may have exited, so waiting would only delay the election.
    mutating func connectionLost(to member: ReplicaID) {
        // A learner that restarts needs a heartbeat to learn the leader and the commit index.
        if let index = self.leadership.followers.firstIndex(where: { $0.id == member }) {
            self.leadership.followers[index].lastHeartbeat.isAcknowledged = false
        }
        guard member == self.leader, self.role == .follower else { return }
        self.electionDeadline -= self.electionGrace
        self.electionGrace = 0
    }

    mutating func electionTimeoutPassed() {
        self.restartElectionTimer()
        guard self.canCampaign else { return }
        self.becomePreCandidate()
    }

    /// Whether the replica may campaign.
    ///
    /// It must wait while its hard state is not durable, or it would abandon its term before any other replica learned
    /// of it.
    private var canCampaign: Bool {
        self.mayBeNeeded && self.hardState.repairFloor == nil && !self.isInstalling
            && self.storage.isHardStateDurable && !self.isStorageStalled
    }

    /// Whether the group may need this replica to stand for election.
    ///
    /// This applies to a voter, to a replica whose removal is uncommitted (it may be the only replica that has the
    /// removal entry), and to a replica that has rejected a candidate with an older log. In the last two cases its own
    /// vote is not counted (thesis §4.2.2).
    private var mayBeNeeded: Bool {
        guard !self.configuration.plantedBugs.contains(.leavesBeforeCommit) else {
            return self.memberships.mayVote(self.id, from: self.memberships.currentIndex)
        }
        return self.hasRefusedOlderLog || self.memberships.mayVote(self.id, from: self.commitIndex)
    }

    private mutating func becomePreCandidate() {
        self.role = .preCandidate
        self.leader = nil
        self.votesGranted = []
        self.votesRefused = []
        for member in self.membership.members where member != self.id && self.membership.isVoter(member) {
            self.send(.requestPreVote(lastEntry: self.log.last), to: member, term: self.term.next())
        }
        self.countVote(of: self.id, isGranted: true)
    }

    mutating func campaign(isTransfer: Bool) {
        self.becomeFollower(self.term.next(), leader: nil)
        self.role = .candidate
        let id = self.id
        self.changeHardState { $0.votedFor = id }
        self.votesGranted = []
        self.votesRefused = []
        for member in self.membership.members where member != self.id && self.membership.isVoter(member) {
            self.send(.requestVote(lastEntry: self.log.last, isTransfer: isTransfer), to: member)
        }
        // The replica's own vote is counted once it is durable.
    }

    mutating func countVote(of voter: ReplicaID, isGranted: Bool) {
        guard !self.votesGranted.contains(voter), !self.votesRefused.contains(voter) else { return }
        if isGranted { self.votesGranted.append(voter) } else { self.votesRefused.append(voter) }
        if self.membership.hasQuorum({ self.votesGranted.contains($0) }) {
            if self.role == .preCandidate { self.campaign(isTransfer: false) } else { self.becomeLeader() }
        } else if self.membership.hasQuorum({ self.votesRefused.contains($0) }) {
            self.role = .follower
        }
    }

    /// Becomes a follower in a newer term, or in the current term if another replica has won the election.
    mutating func becomeFollower(_ term: Term, leader: ReplicaID?) {
        if self.role == .leader { self.stopLeading() }
        if term > self.term {
            self.changeHardState {
                $0.term = term
                $0.votedFor = nil
            }
            // Drop the pending messages of the old term, especially acknowledgements of entries.
            self.held.removeAll()
            self.owed = nil
        }
        self.role = .follower
        self.leader = leader
        self.restartElectionTimer()
    }

    // MARK: Voting

    /// Whether the replica has heard from a leader recently enough that no election is needed.
    private var isLeaderInContact: Bool {
        guard !self.configuration.plantedBugs.contains(.ignoresLeaderContact) else { return false }
        guard self.role != .leader else { return true }
        return self.leader != nil && self.now - self.lastLeaderContactAt < self.configuration.electionTimeout
    }

    /// Returns whether the message is a vote request that would disrupt an active leader.
    ///
    /// Such a request is ignored regardless of its term (thesis §4.2.3).
    func isDisruption(_ body: RaftMessage.Body) -> Bool {
        switch body {
        case .requestVote(_, let isTransfer): !isTransfer && self.isLeaderInContact
        case .requestPreVote: self.isLeaderInContact
        case .preVote, .vote, .append, .appendAccepted, .appendRejected, .heartbeat, .heartbeatReply, .snapshotChunk,
            .snapshotProgress, .newerTerm, .timeoutNow:
            false
        }
    }

    mutating func replyToPreVote(_ message: RaftMessage, lastEntry: LogPosition) {
        let isNewTerm = message.term > self.term
        let isGranted = isNewTerm && self.isUpToDate(lastEntry) && self.knowsMayVote
        self.send(.preVote(isGranted: isGranted), to: message.sender, term: isGranted ? message.term : self.term)
    }

    /// Replies to a vote request.
    ///
    /// The replica's own membership is irrelevant, because the candidate's may be newer.
    mutating func replyToVote(_ message: RaftMessage, lastEntry: LogPosition) {
        let isFree = self.hardState.votedFor == message.sender || (self.hardState.votedFor == nil && self.leader == nil)
        let isGranted = isFree && self.isUpToDate(lastEntry) && self.knowsMayVote
        if isGranted {
            self.changeHardState { $0.votedFor = message.sender }
            self.restartElectionTimer()
        }
        self.send(.vote(isGranted: isGranted), to: message.sender)
    }

    private var knowsMayVote: Bool {
        !self.configuration.plantedBugs.contains(.learnerRefusesVote) || self.membership.isVoter(self.id)
    }

    /// Returns whether a candidate's log is at least as up to date as this replica's log, including any entries lost to
    /// damage.
    ///
    /// The candidate considers this replica a voter. If its log is too old, it may never be able to win, so this
    /// replica must campaign even if it is not a voter according to its own membership.
    private mutating func isUpToDate(_ candidateEnd: LogPosition) -> Bool {
        let isUpToDate = candidateEnd >= max(self.log.last, self.hardState.repairFloor ?? .zero)
        if !isUpToDate { self.hasRefusedOlderLog = true }
        return isUpToDate
    }

    // MARK: Receiving

    mutating func receive(_ message: RaftMessage) {
        guard message.receiver == self.id, message.sender != self.id else { return }
        if message.term > self.term {
            guard !self.isDisruption(message.body) else { return }
            self.adoptTerm(of: message)
        } else if message.term < self.term {
            self.replyToOlderTerm(message)
            return
        }
        switch message.body {
        case .requestPreVote(let lastEntry):
            guard !self.isDisruption(message.body) else { return }
            self.replyToPreVote(message, lastEntry: lastEntry)
        case .preVote(let isGranted):
            let isExpected = self.role == .preCandidate && (!isGranted || message.term == self.term.next())
            if isExpected { self.countVote(of: message.sender, isGranted: isGranted) }
        case .requestVote(let lastEntry, _): self.replyToVote(message, lastEntry: lastEntry)
        case .vote(let isGranted):
            if self.role == .candidate { self.countVote(of: message.sender, isGranted: isGranted) }
        case .append, .heartbeat, .snapshotChunk: self.receiveFromLeader(message)
        case .appendAccepted, .appendRejected, .heartbeatReply, .snapshotProgress: self.receiveReply(message)
        case .newerTerm: break
        case .timeoutNow:
            guard self.role != .leader, self.canCampaign else { return }
            self.campaign(isTransfer: true)
        }
    }

    private mutating func adoptTerm(of message: RaftMessage) {
        switch message.body {
        case .requestPreVote: break
        case .preVote(isGranted: true): break
        case .append, .heartbeat, .snapshotChunk: self.becomeFollower(message.term, leader: message.sender)
        case .preVote, .requestVote, .vote, .appendAccepted, .appendRejected, .heartbeatReply, .snapshotProgress,
            .newerTerm, .timeoutNow:
            self.becomeFollower(message.term, leader: nil)
        }
    }

    /// Replies to a message from an older term.
    ///
    /// A stale leader must learn that its term is over, because a replica in a newer term cannot follow it and sends it
    /// nothing else.
    private mutating func replyToOlderTerm(_ message: RaftMessage) {
        switch message.body {
        case .append, .heartbeat, .snapshotChunk:
            guard !self.configuration.plantedBugs.contains(.ignoresOlderLeader) else { return }
            self.send(.newerTerm, to: message.sender)
        case .requestPreVote: self.send(.preVote(isGranted: false), to: message.sender)
        case .requestVote: self.send(.vote(isGranted: false), to: message.sender)
        case .preVote, .vote, .appendAccepted, .appendRejected, .heartbeatReply, .snapshotProgress, .newerTerm,
            .timeoutNow:
            break
        }
    }

    private mutating func receiveFromLeader(_ message: RaftMessage) {
        guard self.role != .leader, self.leader == nil || self.leader == message.sender else {
            self.halt(.inconsistent("term \(self.term) has two leaders: \(message.sender) and another replica"))
            return
        }
        if self.role != .follower { self.becomeFollower(self.term, leader: message.sender) }
        self.leader = message.sender
        self.lastLeaderContactAt = self.now
        self.hasRefusedOlderLog = false
        self.restartElectionTimer(grace: self.silenceGrace)
        switch message.body {
        case .append(let request): self.append(request, from: message.sender)
        case .heartbeat(let session, let commitIndex, let round):
            self.advanceCommit(reported: commitIndex)
            self.send(.heartbeatReply(session: session, round: round), to: message.sender)
        case .snapshotChunk(let chunk): self.receiveChunk(chunk, from: message.sender)
        case .requestPreVote, .preVote, .requestVote, .vote, .appendAccepted, .appendRejected, .heartbeatReply,
            .snapshotProgress, .newerTerm, .timeoutNow:
            break
        }
    }
}
