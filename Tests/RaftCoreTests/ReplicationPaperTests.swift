import CoreTypes
import Testing

@testable import RaftCore

/// One test for each rule of Raft §5.3, §5.4.2 and §8, and for the rules that asynchronous storage adds.
@Suite struct ReplicationPaperTests {
    @Test func `a new leader's first entry is empty, and is sent while it is being written`() {
        var replica = RaftReplica.make()
        _ = replica.step(.tick(now: 302))
        replica.receive(.preVote(isGranted: true), from: ReplicaID(2), term: 2)
        replica.storeAll()

        let effects = replica.receive(.vote(isGranted: true), from: ReplicaID(2), term: 2)

        let entry = LogEntry(index: LogIndex(rawValue: 2), term: Term(rawValue: 2), payload: .empty)
        #expect(effects.first == .persist(LogWrite(id: WriteID(rawValue: 2), entries: [entry])))
        let requests = effects.sent.compactMap { if case .append(let request) = $0 { request } else { nil } }
        #expect(requests.map(\.entries) == [[entry], [entry]])
        #expect(requests.map(\.previous) == [LogPosition(1, 1), LogPosition(1, 1)])
    }

    @Test func `an entry stored on a majority is committed, along with all earlier entries`() {
        var replica = RaftReplica.makeLeader(5, terms: [1, 1])

        #expect(replica.accept(4, from: 2).applied == [])
        let effects = replica.accept(4, from: 3)

        #expect(replica.commitIndex == LogIndex(rawValue: 4))
        #expect(effects.applied == [LogPosition(1, 1), LogPosition(1, 2), LogPosition(1, 3), LogPosition(2, 4)])
    }

    @Test func `with commit notifications, each follower learns of a commit as soon as it has the entry`() {
        var replica = RaftReplica.makeLeader(configure: { $0.notifiesCommits = true })
        let commits = { (effects: [RaftReplica.Effect]) in
            effects.sent.compactMap { body -> LogIndex? in
                if case .heartbeat(_, let index, _) = body { index } else { nil }
            }
        }

        #expect(commits(replica.accept(2, from: 2)) == [LogIndex(rawValue: 2)])
        #expect(commits(replica.accept(2, from: 3)) == [LogIndex(rawValue: 2)])
        #expect(commits(replica.accept(2, from: 3)) == [])
    }

    @Test func `an entry of an older term is not committed by counting replicas (figure 8)`() {
        var replica = RaftReplica.makeLeader(terms: [1, 1])

        replica.accept(3, from: 2)
        replica.accept(3, from: 3)
        #expect(replica.commitIndex == .zero)
        replica.accept(4, from: 2)

        #expect(replica.commitIndex == LogIndex(rawValue: 4))
    }

    @Test func `the leader's own copy counts towards the quorum only when it is durable`() {
        var replica = RaftReplica.makeLeader()
        replica.accept(2, from: 2)
        _ = replica.step(.propose([Proposal(id: ProposalID(rawValue: 1), command: [1])]))

        replica.accept(3, from: 2)
        #expect(replica.commitIndex == LogIndex(rawValue: 2))
        replica.storeAll()

        #expect(replica.commitIndex == LogIndex(rawValue: 3))
    }

    @Test func `two followers commit while the leader's disk hangs, and the leader applies after its write`() {
        var replica = RaftReplica.makeLeader()
        replica.accept(2, from: 2)
        _ = replica.step(.applied(through: LogIndex(rawValue: 2)))
        _ = replica.step(.propose([Proposal(id: ProposalID(rawValue: 1), command: [1])]))

        replica.accept(3, from: 2)
        #expect(replica.accept(3, from: 3).applied == [])
        #expect(replica.commitIndex == LogIndex(rawValue: 3))

        #expect(replica.storeAll().applied == [LogPosition(2, 3)])
    }

    @Test func `a follower without the previous entry rejects the append and hints where the logs may agree`() {
        var replica = RaftReplica.make(term: 3, terms: [1, 2, 2])

        let effects = replica.append([3], after: LogPosition(3, 9), term: 3)
        let conflict = replica.append([3], after: LogPosition(1, 4), term: 3)

        let session = ReplicationSession(rawValue: 1)
        let nine = LogIndex(rawValue: 9)
        let four = LogIndex(rawValue: 4)
        #expect(
            effects.sent == [
                .appendRejected(session: session, previous: nine, hint: LogPosition(2, 4), hasLostEntries: true)
            ]
        )
        // An entry of term 2 cannot match a log that has term 1 at that index.
        #expect(
            conflict.sent == [
                .appendRejected(session: session, previous: four, hint: LogPosition(1, 2), hasLostEntries: true)
            ]
        )
    }

    @Test func `the leader skips a conflicting term in one round trip`() {
        var replica = RaftReplica.makeLeader(term: 5, terms: [2, 2, 2, 5, 5])

        let effects = replica.receive(
            .appendRejected(
                session: replica.session(of: 2),
                previous: LogIndex(rawValue: 6),
                hint: LogPosition(3, 6),
                hasLostEntries: false
            ),
            from: ReplicaID(2),
            term: 6
        )

        guard case .append(let request) = effects.sent.first else {
            Issue.record("nothing was sent: \(effects)")
            return
        }
        #expect(request.previous == LogPosition(2, 4))
    }

    @Test func `a conflicting entry and all later entries are replaced`() {
        var replica = RaftReplica.make(term: 3, terms: [1, 2, 2])

        let effects = replica.append([3], after: LogPosition(1, 2), term: 3)

        #expect(effects.written?.entries.map(\.position) == [LogPosition(3, 3)])
        #expect(replica.lastPosition == LogPosition(3, 3))
    }

    @Test func `existing entries are neither rewritten nor truncated`() {
        var replica = RaftReplica.make(term: 2, terms: [2, 2, 2])

        let effects = replica.append([2], after: LogPosition(1, 1), term: 2)

        #expect(effects.written == nil)
        #expect(replica.lastPosition == LogPosition(2, 4))
        let session = ReplicationSession(rawValue: 1)
        #expect(effects.sent == [.appendAccepted(session: session, through: LogIndex(rawValue: 2))])
    }

    @Test func `an entry is acknowledged once it is durable, and one reply covers many requests`() {
        var replica = RaftReplica.make(term: 2)
        let session = ReplicationSession(rawValue: 1)

        // The reply acknowledges only the entries that were already durable.
        let first = replica.append([2], after: LogPosition(1, 1), term: 2)
        #expect(first.sent == [.appendAccepted(session: session, through: LogIndex(rawValue: 1))])
        #expect(replica.append([2], after: LogPosition(2, 2), term: 2).sent == [])

        #expect(replica.storeAll().sent == [.appendAccepted(session: session, through: LogIndex(rawValue: 3))])
    }

    @Test func `a write that is superseded by another leader's entries acknowledges nothing (ABA)`() {
        var replica = RaftReplica.make(term: 2)
        replica.append([2, 2], after: LogPosition(1, 1), from: 2, term: 2)
        let first = replica.storage.lastWrite
        replica.append([3], after: LogPosition(1, 1), from: 3, term: 3)
        replica.append([2, 2], after: LogPosition(1, 1), from: 2, term: 4)

        // The first write matches the current log, but a pending write will overwrite it in between.
        let effects = replica.step(.stored(through: first))

        #expect(effects.sent == [])
        #expect(replica.durableIndex == LogIndex(rawValue: 1))
        let session = ReplicationSession(rawValue: 1)
        #expect(replica.storeAll().sent.last == .appendAccepted(session: session, through: LogIndex(rawValue: 3)))
    }

    @Test func `a follower advances to the leader's commit index, but not beyond its own log`() {
        var replica = RaftReplica.make(term: 2)

        let effects = replica.append([2], after: LogPosition(1, 1), commit: 9, term: 2)
        #expect(replica.commitIndex == LogIndex(rawValue: 2))
        #expect(effects.applied == [LogPosition(1, 1)])
        replica.storeAll()

        // An entry is applied only when it is also durable on this replica.
        #expect(replica.step(.applied(through: LogIndex(rawValue: 1))).applied == [LogPosition(2, 2)])
    }

    @Test func `committed entries are neither compared nor replaced`() {
        var replica = RaftReplica.make(term: 2, terms: [2])
        replica.append([], after: LogPosition(2, 2), commit: 2, term: 2)

        let effects = replica.append([3, 3], after: LogPosition(1, 1), from: 3, term: 3)

        #expect(replica.term(at: LogIndex(rawValue: 2)) == Term(rawValue: 2))
        #expect(effects.written?.entries.map(\.position) == [LogPosition(3, 3)])
    }

    @Test func `a replica that sees two leaders in one term halts permanently`() {
        var replica = RaftReplica.make()
        replica.append([], after: LogPosition(1, 1), from: 2, term: 1)

        let effects = replica.append([], after: LogPosition(1, 1), from: 3, term: 1)

        #expect(effects == [.halt(.inconsistent("term 1 has two leaders: 3 and another replica"))])
        #expect(replica.step(.tick(now: 10_000)) == [])
    }

    @Test func `proposals over the uncommitted-bytes limit are refused until some entries commit`() {
        var replica = RaftReplica.makeLeader { $0.uncommittedBytesLimit = 100 }
        replica.accept(2, from: 2)
        func proposal(_ id: UInt64) -> Proposal {
            Proposal(id: ProposalID(rawValue: id), command: Array(repeating: 0, count: 60))
        }

        _ = replica.step(.propose([proposal(1)]))
        let refused = replica.step(.propose([proposal(2)]))
        replica.storeAll()
        replica.accept(3, from: 2)
        let taken = replica.step(.propose([proposal(3)]))

        #expect(refused == [.resolve(ProposalID(rawValue: 2), .refused(.overloaded))])
        #expect(taken.written?.entries.count == 1)
    }

    @Test func `a proposal resolves when it is applied, or as unknown if leadership is lost first`() {
        var replica = RaftReplica.makeLeader()
        replica.accept(2, from: 2)
        _ = replica.step(.applied(through: LogIndex(rawValue: 2)))
        let ids = (1...2).map { ProposalID(rawValue: $0) }
        _ = replica.step(.propose(ids.map { Proposal(id: $0, command: [1]) }))
        replica.storeAll()
        replica.accept(3, from: 2)

        #expect(
            replica.step(.applied(through: LogIndex(rawValue: 3)))
                == [.resolve(ids[0], .committed(LogPosition(2, 3)))]
        )
        let lost = replica.receive(.newerTerm, from: ReplicaID(3), term: 7)
        #expect(lost.contains(.resolve(ids[1], .unknown)))
    }

    @Test func `a follower refuses proposals and names the leader`() {
        var replica = RaftReplica.make()
        replica.append([], after: LogPosition(1, 1), term: 1)

        let effects = replica.step(.propose([Proposal(id: ProposalID(rawValue: 1), command: [])]))

        #expect(effects == [.resolve(ProposalID(rawValue: 1), .refused(.notLeader(ReplicaID(2))))])
    }
}

/// Tests of flow control: pipelining within limits (Raft thesis §10.2).
@Suite struct PipeliningTests {
    @Test func `requests are pipelined up to the limit, and a reply frees capacity`() {
        var replica = RaftReplica.makeLeader {
            $0.inflightMessagesLimit = 2
            $0.entriesPerMessageLimit = 1
        }
        replica.accept(2, from: 2)
        func propose() -> Int {
            let effects = replica.step(.propose([Proposal(id: ProposalID(rawValue: 9), command: [1])]))
            return effects.count { if case .send(let message) = $0 { message.receiver == ReplicaID(2) } else { false } }
        }

        #expect([propose(), propose(), propose(), propose()] == [1, 1, 0, 0])
        let more = replica.accept(3, from: 2)

        #expect(more.sent.count == 1)
    }

    @Test func `a lost request is detected by the next request or the next heartbeat`() {
        var replica = RaftReplica.makeLeader()
        replica.accept(2, from: 2)
        _ = replica.step(.propose([Proposal(id: ProposalID(rawValue: 1), command: [1])]))

        let effects = replica.receive(
            .heartbeatReply(session: replica.session(of: 2), round: 0),
            from: ReplicaID(2),
            term: 2
        )

        guard case .append(let request) = effects.sent.first else {
            Issue.record("nothing was sent: \(effects)")
            return
        }
        #expect(request.entries == [] && request.previous == LogPosition(2, 3))
    }

    @Test func `replies from an earlier session are ignored`() {
        var replica = RaftReplica.makeLeader()

        replica.accept(2, from: 2, session: 99)

        #expect(replica.matchIndex(of: ReplicaID(2)) == .zero)
        #expect(replica.commitIndex == .zero)
    }

    @Test func `a follower that lost entries gets a new session, and its match index is reset`() {
        var replica = RaftReplica.makeLeader(terms: [1, 1])
        replica.accept(4, from: 2)
        let session = replica.session(of: 2)

        replica.receive(
            .appendRejected(
                session: session,
                previous: LogIndex(rawValue: 4),
                hint: LogPosition(1, 2),
                hasLostEntries: true
            ),
            from: ReplicaID(2),
            term: 2
        )

        #expect(replica.session(of: 2) != session)
        #expect(replica.matchIndex(of: ReplicaID(2)) == .zero)
    }
}
