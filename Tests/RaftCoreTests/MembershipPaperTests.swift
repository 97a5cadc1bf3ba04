import CoreTypes
import Testing

@testable import RaftCore

/// Tests of membership changes (Raft §6 and thesis chapter 4) and leadership transfer (thesis §3.10).
@Suite struct MembershipPaperTests {
    @Test func `a joint configuration needs both majorities for a quorum`() throws {
        let old = Membership.make(3)
        let target = Membership(voters: [ReplicaID(3), ReplicaID(4), ReplicaID(5)])
        let joint = try #require(old.step(towards: target))

        #expect(joint.isJoint)
        func decides(_ agreeing: [UInt32]) -> Bool { joint.hasQuorum { agreeing.contains($0.node) } }
        #expect(!decides([1, 2]))
        #expect(!decides([4, 5]))
        #expect(decides([1, 3, 4]))
        #expect(decides([1, 2, 4, 5]))
        #expect(joint.leavingJoint() == target)
    }

    @Test func `adding or removing one voter takes one step`() throws {
        let more = Membership(voters: Membership.make(3).voters + [ReplicaID(4)])

        #expect(Membership.make(3).step(towards: more) == more)
        #expect(more.step(towards: .make(3)) == .make(3))
        #expect(more.step(towards: more) == nil)
    }

    @Test func `a membership takes effect when it is appended, and is reverted if it is truncated`() {
        var replica = RaftReplica.make(term: 2)
        let wider = Membership(voters: Membership.make(3).voters + [ReplicaID(4)])
        let entry = LogEntry(index: LogIndex(rawValue: 2), term: Term(rawValue: 2), payload: .membership(wider))
        let request = AppendRequest(
            session: ReplicationSession(rawValue: 1),
            previous: LogPosition(1, 1),
            entries: [entry],
            commitIndex: .zero
        )

        replica.receive(.append(request), from: ReplicaID(2), term: 2)
        #expect(replica.membership == wider)
        replica.append([3], after: LogPosition(1, 1), from: 3, term: 3)

        #expect(replica.membership == .make(3))
    }

    @Test func `no change is accepted before the leader has committed an entry of its term`() {
        var replica = RaftReplica.makeLeader(4)
        let target = Membership.make(3)

        let early = replica.step(.changeMembership(ProposalID(rawValue: 1), target: target))
        replica.accept(2, from: 2)
        replica.accept(2, from: 3)
        let later = replica.step(.changeMembership(ProposalID(rawValue: 2), target: target))

        #expect(early == [.resolve(ProposalID(rawValue: 1), .refused(.changeInProgress))])
        #expect(later.written?.entries.map(\.payload) == [.membership(target)])
    }

    @Test func `a second change is refused during the first, and a joint configuration ends automatically`() {
        var replica = RaftReplica.makeLeader { $0.promotionLagLimit = .max }
        replica.accept(2, from: 2)
        let target = Membership(voters: [ReplicaID(1), ReplicaID(4), ReplicaID(5)])
        _ = replica.step(.changeMembership(ProposalID(rawValue: 1), target: target))
        #expect(replica.membership.isJoint)
        replica.storeAll()

        let second = replica.step(.changeMembership(ProposalID(rawValue: 2), target: .make(3)))
        replica.accept(3, from: 2)
        #expect(replica.commitIndex == LogIndex(rawValue: 2))
        replica.accept(3, from: 4)

        #expect(second == [.resolve(ProposalID(rawValue: 2), .refused(.changeInProgress))])
        #expect(replica.commitIndex == LogIndex(rawValue: 3))
        #expect(replica.membership == target)
        #expect(replica.lastPosition == LogPosition(2, 4))
    }

    @Test func `a replica that lags far behind does not become a voter`() {
        var replica = RaftReplica.makeLeader(terms: [1, 1, 1]) { $0.promotionLagLimit = 2 }
        replica.accept(5, from: 2)
        let target = Membership(voters: Membership.make(3).voters + [ReplicaID(4)])

        let effects = replica.step(.changeMembership(ProposalID(rawValue: 1), target: target))

        #expect(effects == [.resolve(ProposalID(rawValue: 1), .refused(.notCaughtUp(ReplicaID(4))))])
    }

    @Test func `a leader that removes itself leads until the change commits, then transfers leadership`() {
        var replica = RaftReplica.makeLeader(2)
        replica.accept(2, from: 2)
        let target = Membership(voters: [ReplicaID(2)])
        _ = replica.step(.changeMembership(ProposalID(rawValue: 1), target: target))
        replica.storeAll()
        #expect(replica.role == .leader)
        // The leader's own copy no longer counts towards the quorum.
        #expect(replica.commitIndex == LogIndex(rawValue: 2))

        let effects = replica.accept(3, from: 2)

        #expect(effects.sent.contains(.timeoutNow))
        #expect(effects.contains(.steppedDown(Term(rawValue: 2))))
        #expect(replica.commitIndex == LogIndex(rawValue: 3))
    }

    @Test func `a replica whose removal is uncommitted still campaigns, as only it may have the entry`() {
        var state = RecoveredState.founding(.make(2))
        let removal = Membership(voters: [ReplicaID(2)])
        state.entries.append(
            LogEntry(index: LogIndex(rawValue: 2), term: Term(rawValue: 1), payload: .membership(removal))
        )
        var replica = RaftReplica.make(state)

        let effects = replica.step(.tick(now: 302))

        #expect(effects == [replica.message(.requestPreVote(lastEntry: LogPosition(1, 2)), to: 2, term: 2)])
    }

    @Test func `a replica that does not yet know that it is a voter still grants its vote`() {
        var state = RecoveredState.founding(.make(3))
        state.entries = []
        var replica = RaftReplica.make(state, id: ReplicaID(9))

        replica.receive(.requestVote(lastEntry: LogPosition(3, 7), isTransfer: false), from: ReplicaID(2), term: 4)

        #expect(replica.storeAll() == [replica.message(.vote(isGranted: true), to: 2)])
    }

    @Test func `a learner receives the log, but is not part of the quorum and does not campaign`() {
        var state = RecoveredState.founding(Membership(voters: [ReplicaID(2)], learners: [ReplicaID(1)]))
        var learner = RaftReplica.make(state)
        state.hardState.term = Term(rawValue: 1)
        var leader = RaftReplica.make(state, id: ReplicaID(2))
        leader.win()

        #expect(learner.step(.tick(now: 5_000)) == [])
        leader.storeAll()

        #expect(leader.commitIndex == LogIndex(rawValue: 2))
        #expect(leader.matchIndex(of: ReplicaID(1)) == .zero)
    }

    @Test func `a learner gets every tenth heartbeat only while it responds and is up to date`() {
        var leader = RaftReplica.make(.founding(Membership(voters: [ReplicaID(1)], learners: [ReplicaID(2)])))
        leader.win()
        leader.storeAll()
        leader.accept(2, from: 2)
        func heartbeats(responds: Bool = true) -> Int {
            (0..<20).count { _ in
                let sent = leader.step(.tick(now: leader.now + 50)).sent
                guard case .heartbeat(let session, _, let round)? = sent.first else { return false }
                let reply = RaftMessage.Body.heartbeatReply(session: session, round: round)
                if responds { leader.receive(reply, from: ReplicaID(2), term: leader.term.rawValue) }
                return true
            }
        }

        let idle = heartbeats()
        let silent = heartbeats(responds: false)
        let recovered = heartbeats()
        _ = leader.step(.propose([Proposal(id: ProposalID(rawValue: 1), command: [1])]))
        leader.storeAll()
        let lagging = heartbeats()

        #expect([idle, silent, recovered, lagging] == [2, 20, 2, 20])
    }

    /// Returns a learner with an entry of term 2.
    ///
    /// Replica 2, which has an older log and regards the learner as a voter, has requested its vote.
    private static func makeNeededLearner() -> RaftReplica {
        let voters = [2, 3, 4].map { ReplicaID($0) }
        var state = RecoveredState.founding(Membership(voters: voters, learners: [ReplicaID(1)]))
        state.entries += LogEntry.make([2], from: 2)
        state.hardState.term = Term(rawValue: 2)
        var learner = RaftReplica.make(state)
        learner.receive(.requestPreVote(lastEntry: LogPosition(1, 9)), from: ReplicaID(2), term: 3)
        return learner
    }

    @Test func `a learner whose newer log blocks an election campaigns without counting its own vote`() {
        var learner = Self.makeNeededLearner()

        let asked = learner.step(.tick(now: 302))
        learner.receive(.preVote(isGranted: true), from: ReplicaID(2), term: 3)
        #expect(learner.role == .preCandidate)
        learner.receive(.preVote(isGranted: true), from: ReplicaID(3), term: 3)
        learner.storeAll()
        learner.receive(.vote(isGranted: true), from: ReplicaID(2), term: 3)
        #expect(learner.role == .candidate)
        learner.receive(.vote(isGranted: true), from: ReplicaID(3), term: 3)

        #expect(asked.sent == Array(repeating: .requestPreVote(lastEntry: LogPosition(2, 2)), count: 3))
        #expect(learner.role == .leader)
        learner.storeAll()
        learner.accept(3, from: 2)
        #expect(learner.accept(3, from: 3).sent.contains(.timeoutNow))
        #expect(learner.role == .follower)
    }

    @Test func `a learner that blocked an election does not campaign once there is a leader`() {
        var learner = Self.makeNeededLearner()

        learner.append([], after: LogPosition(2, 2), term: 3)

        #expect(learner.step(.tick(now: 5_000)) == [])
        #expect(learner.role == .follower)
    }

    @Test func `leadership is transferred once the target has caught up, and it campaigns immediately`() {
        var leader = RaftReplica.makeLeader()
        leader.accept(2, from: 2)
        _ = leader.step(.propose([Proposal(id: ProposalID(rawValue: 1), command: [1])]))
        leader.storeAll()

        let early = leader.step(.transferLeadership(to: ReplicaID(2)))
        let refused = leader.step(.propose([Proposal(id: ProposalID(rawValue: 2), command: [1])]))
        let caughtUp = leader.accept(3, from: 2)

        #expect(!early.sent.contains(.timeoutNow))
        #expect(refused == [.resolve(ProposalID(rawValue: 2), .refused(.transferring))])
        #expect(caughtUp.sent.contains(.timeoutNow))

        var target = RaftReplica.make()
        target.receive(.timeoutNow, from: ReplicaID(2), term: 1)
        #expect(target.role == .candidate)
        #expect(
            target.storeAll().sent.first == .requestVote(lastEntry: LogPosition(1, 1), isTransfer: true)
        )
    }

    @Test func `a transfer that takes longer than an election timeout is aborted`() {
        var leader = RaftReplica.makeLeader()
        leader.accept(2, from: 2)
        _ = leader.step(.transferLeadership(to: ReplicaID(3)))

        for time in stride(from: leader.now, through: leader.now + 160, by: 20) {
            leader.receive(.heartbeatReply(session: leader.session(of: 2), round: 0), from: ReplicaID(2), term: 2)
            _ = leader.step(.tick(now: time))
        }
        let effects = leader.step(.propose([Proposal(id: ProposalID(rawValue: 2), command: [1])]))

        #expect(effects.written?.entries.count == 1)
    }
}
