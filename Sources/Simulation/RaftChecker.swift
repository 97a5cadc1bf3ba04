package import CoreTypes
package import RaftCore

/// A violation of an invariant.
package struct Violation: Hashable, Sendable, CustomStringConvertible {
    package enum Invariant: String, Hashable, Sendable, CaseIterable {
        case electionSafety = "election safety"
        case logMatching = "log matching"
        case leaderCompleteness = "leader completeness"
        case stateMachineSafety = "state machine safety"
        case sameState = "replicas that applied the same entries have the same state"
        case matchIsHeld = "entries up to the match index are stored on the follower"
        case committedOnQuorum = "committed entries are on a quorum"
        case durableBeforeSent = "state is durable before a message reports it"
        case indexOrder = "purged ≤ snapshot ≤ applied ≤ committed ≤ last"
        case monotonic = "term, commit index and applied index never decrease"
        case readsCommitted = "a read sees everything committed before it started"
        case resolvedTruly = "a proposal's reported outcome is correct"
        case truthful = "a single order of all operations explains every response"
        case liveness = "a healed quorum makes progress"
        case stableLeader = "a leader that is connected to a quorum remains the leader"
        case noHalt = "no replica detects an inconsistency"
    }

    /// The time in microseconds since the start of the simulation.
    package var time: Int64
    package var invariant: Invariant
    package var detail: String

    package var description: String { "at \(self.time) µs: \(self.invariant.rawValue): \(self.detail)" }
}

/// A checker that verifies a Raft group's invariants after every step, with access to all replicas and disks.
package struct RaftChecker {
    private struct EntryRecord {
        var previousTerm: Term
        var payloadHash: Int
    }

    private struct Committed {
        var term: Term

        /// The term of the leader that first committed the entry.
        var leaderTerm: Term
    }

    /// The last observed state of a replica.
    ///
    /// These states are indexed by node number.
    private struct Seen {
        var id: ReplicaID
        var term = Term.zero
        var commitIndex = LogIndex.zero
        var appliedIndex = LogIndex.zero
    }

    private var leaders: [Term: ReplicaID] = [:]
    private var newestLeaderTerm = Term.zero

    /// Every entry that has ever been in a log, keyed by index and term.
    private var entries: [LogPosition: EntryRecord] = [:]

    /// The committed entries, starting at index 1.
    private var committed: [Committed] = []

    /// The state machine's hash at each log index, as first saved by any replica.
    private var states: [LogIndex: Int] = [:]
    private var seen: [Seen]
    package private(set) var membership: Membership

    /// The uncommitted membership configurations that may still be committed, including those that exist only in an
    /// in-flight message.
    private var openMemberships: [(index: LogIndex, membership: Membership)] = []
    package private(set) var violation: Violation?
    package var now: Int64 = 0

    package init(founding: Membership, nodeCount: Int) {
        // The initial membership applies from the start, and is committed together with the first leader's first entry.
        self.membership = founding
        self.seen = (0..<nodeCount).map { Seen(id: ReplicaID(node: UInt32($0))) }
    }

    /// The committed membership and every other membership that may still form a quorum.
    package var membershipsInUse: [Membership] { [self.membership] + self.openMemberships.map(\.membership) }

    package var committedIndex: LogIndex { LogIndex(rawValue: UInt64(self.committed.count)) }

    /// The position of the newest committed entry.
    package var committedPosition: LogPosition {
        LogPosition(term: self.committed.last?.term ?? .zero, index: self.committedIndex)
    }

    package func committedTerm(at index: LogIndex) -> Term? {
        guard index > .zero, index <= self.committedIndex else { return nil }
        return self.committed[Int(index.rawValue) - 1].term
    }

    package mutating func report(_ invariant: Violation.Invariant, _ detail: @autoclosure () -> String) {
        guard self.violation == nil else { return }
        self.violation = Violation(time: self.now, invariant: invariant, detail: detail())
    }

    package mutating func require(
        _ condition: Bool,
        _ invariant: Violation.Invariant,
        _ detail: @autoclosure () -> String
    ) {
        if !condition { self.report(invariant, detail()) }
    }

    // MARK: Steps

    /// Checks a replica that has just started.
    ///
    /// If its identity is unchanged, its term must not have decreased.
    ///
    /// The commit index and applied index are recovered only up to the snapshot.
    package mutating func started(_ replica: RaftReplica) {
        let node = Int(replica.id.node)
        let term = self.seen[node].id == replica.id ? self.seen[node].term : .zero
        self.require(
            replica.term >= term,
            .monotonic,
            "\(replica.id) restarted in term \(replica.term) after term \(term)"
        )
        self.seen[node] = Seen(
            id: replica.id,
            term: replica.term,
            commitIndex: replica.commitIndex,
            appliedIndex: replica.appliedIndex
        )
    }

    /// Checks the state of a replica after a step.
    package mutating func stepped(_ replica: RaftReplica, _ disks: [SimulatedLogDisk], _ wiped: [ReplicaID: LogIndex]) {
        let node = Int(replica.id.node)
        let before = self.seen[node]
        let isForward =
            replica.commitIndex >= before.commitIndex && replica.appliedIndex >= before.appliedIndex
        self.require(
            isForward,
            .monotonic,
            "\(replica.id): previous state \(before), current commit index \(replica.commitIndex)"
        )
        let isOrdered =
            replica.basePosition.index <= replica.snapshot.position.index
            && replica.snapshot.position.index <= replica.appliedIndex
            && replica.appliedIndex <= replica.commitIndex && replica.commitIndex <= replica.lastPosition.index
        self.require(
            isOrdered,
            .indexOrder,
            """
            \(replica.id): base \(replica.basePosition), snapshot \(replica.snapshot.position), \
            applied \(replica.appliedIndex), commit \(replica.commitIndex), last \(replica.lastPosition)
            """
        )
        if replica.commitIndex > before.commitIndex { self.committing(replica, before.commitIndex, disks, wiped) }
        self.seen[node].commitIndex = replica.commitIndex
        self.seen[node].appliedIndex = replica.appliedIndex
    }

    package mutating func becameLeader(_ replica: RaftReplica) {
        let known = self.leaders[replica.term, default: replica.id]
        self.require(
            known == replica.id,
            .electionSafety,
            "\(known) and \(replica.id) are both leaders of term \(replica.term)"
        )
        self.leaders[replica.term] = replica.id
        self.newestLeaderTerm = max(self.newestLeaderTerm, replica.term)
        guard let last = self.committed.lastIndex(where: { $0.leaderTerm < replica.term }) else { return }
        let index = LogIndex(rawValue: UInt64(last) + 1)
        let term = self.committed[last].term
        let holds = replica.term(at: index) == term || index <= replica.snapshot.position.index
        self.require(
            holds,
            .leaderCompleteness,
            "\(replica.id) leads term \(replica.term), but its log ends at \(replica.lastPosition) and lacks "
                + "\(term).\(index)"
        )
    }

    /// Checks the Raft log matching property for a write.
    ///
    /// Entries with the same index and term must have the same payload and predecessor, so by induction the logs are
    /// identical up to that entry.
    package mutating func writing(_ write: LogWrite, of replica: RaftReplica) {
        for entry in write.entries {
            guard let previousTerm = replica.term(at: entry.index.previous()) else { continue }
            let record = EntryRecord(previousTerm: previousTerm, payloadHash: entry.payload.stableHash)
            let known = self.entries[entry.position, default: record]
            self.require(
                known.previousTerm == record.previousTerm && known.payloadHash == record.payloadHash,
                .logMatching,
                "entry \(entry.position) of \(replica.id) differs from that of another replica"
            )
            let isNew = self.entries.updateValue(record, forKey: entry.position) == nil
            if isNew, case .membership(let membership) = entry.payload, entry.index > self.committedIndex {
                self.openMemberships.append((entry.index, membership))
            }
        }
    }

    /// Checks that the applied entries are the ones that were committed.
    package mutating func applying(_ entries: [LogEntry], at replica: ReplicaID) {
        for entry in entries {
            let term = self.committedTerm(at: entry.index) ?? .zero
            self.require(
                term == entry.term,
                .stateMachineSafety,
                "\(replica) applied \(entry.position), but the committed entry has term \(term)"
            )
        }
    }

    /// Checks that a replica's saved state matches the state of the other replicas at the same index.
    package mutating func saving(_ state: [UInt8], at index: LogIndex, of replica: ReplicaID) {
        let hash = state.stableHash
        let known = self.states[index, default: hash]
        self.require(
            known == hash,
            .sameState,
            "the state of \(replica) at \(index) differs from that of another replica"
        )
        self.states[index] = hash
    }

    // MARK: Committing

    private mutating func committing(
        _ replica: RaftReplica,
        _ before: LogIndex,
        _ disks: [SimulatedLogDisk],
        _ wiped: [ReplicaID: LogIndex]
    ) {
        var index = before.next()
        while index <= replica.commitIndex {
            // Skip the entries that an installed snapshot covers, because their terms are unknown.
            if let term = replica.term(at: index), index > .zero { self.commit(index, term, by: replica) }
            index = index.next()
        }
        guard replica.role == .leader else { return }
        let position = LogPosition(term: replica.term(at: replica.commitIndex) ?? .zero, index: replica.commitIndex)
        let isOnQuorum = replica.membership.hasQuorum { voter in
            if let index = wiped[voter] { return index >= position.index }
            let disk = disks[Int(voter.node)]
            return disk.holds(position) || disk.hardState.repairFloor.map { $0.index >= position.index } ?? false
        }
        self.require(isOnQuorum, .committedOnQuorum, "\(replica.id) committed \(position) in term \(replica.term)")
    }

    private mutating func commit(_ index: LogIndex, _ term: Term, by replica: RaftReplica) {
        if let known = self.committedTerm(at: index) {
            self.require(
                known == term,
                .stateMachineSafety,
                "\(replica.id) committed \(term).\(index), but \(known).\(index) was already committed"
            )
            return
        }
        guard index == self.committedIndex.next() else {
            let last = self.committedIndex
            self.report(.stateMachineSafety, "\(replica.id) committed \(index) directly after \(last)")
            return
        }
        self.committed.append(Committed(term: term, leaderTerm: replica.term))
        self.openMemberships.removeAll { open in
            guard open.index <= index else { return false }
            if replica.membership(at: index) == open.membership { self.membership = open.membership }
            return true
        }
    }

    /// Checks a leader's match index after it has processed a follower's response.
    ///
    /// The entry at that index must be durable on the follower, unless a newer leader has replaced it.
    package mutating func counted(_ follower: ReplicaID, by leader: RaftReplica, _ disk: SimulatedLogDisk) {
        guard let match = leader.matchIndex(of: follower), let term = leader.term(at: match), match > .zero,
            leader.term == self.newestLeaderTerm, disk.hardState.term <= leader.term
        else { return }
        let position = LogPosition(term: term, index: match)
        self.require(
            disk.holds(position),
            .matchIsHeld,
            "\(leader.id) assumes that \(follower) has stored \(position), but its log ends at \(disk.lastPosition)"
        )
    }

    // MARK: Messages

    /// Checks that any state reported in an outgoing message is already durable on the sender's disk.
    package mutating func sending(_ message: RaftMessage, of replica: RaftReplica, _ disk: SimulatedLogDisk) {
        let node = Int(replica.id.node)
        let hardState = disk.hardState
        switch message.body {
        case .requestPreVote, .preVote(isGranted: true): break
        case .vote(isGranted: true):
            self.require(
                hardState.term > message.term
                    || (hardState.term == message.term && hardState.votedFor == message.receiver),
                .durableBeforeSent,
                "\(replica.id) voted for \(message.receiver) in term \(message.term), but has stored \(hardState)"
            )
        case .appendAccepted(_, let index):
            let term = replica.term(at: index) ?? replica.snapshot.position.term
            let isDurable = index == .zero || disk.holds(LogPosition(term: term, index: index))
            self.require(
                isDurable,
                .durableBeforeSent,
                "\(replica.id) acknowledged \(term).\(index), which is not stored"
            )
        case .preVote, .requestVote, .vote, .append, .appendRejected, .heartbeat, .heartbeatReply, .snapshotChunk,
            .snapshotProgress, .newerTerm, .timeoutNow:
            self.require(
                hardState.term >= message.term,
                .durableBeforeSent,
                "\(replica.id) sent a message in term \(message.term), but has stored term \(hardState.term)"
            )
        }
        if case .requestPreVote = message.body { return }
        if case .preVote(isGranted: true) = message.body { return }
        self.seen[node].term = max(self.seen[node].term, message.term)
    }
}

extension LogEntry.Payload {
    /// A hash that is the same in every process, unlike `hashValue`.
    fileprivate var stableHash: Int {
        switch self {
        case .empty: return 1
        case .command(let bytes): return bytes.stableHash
        case .membership(let membership):
            var hash: UInt64 = 0x84222325
            for member in membership.voters + membership.outgoingVoters + membership.learners {
                hash = (hash &* 31) &+ UInt64(member.node) &* 64 &+ UInt64(member.incarnation)
            }
            return Int(truncatingIfNeeded: hash)
        }
    }
}

extension [UInt8] {
    /// A hash that is the same in every process, unlike `hashValue`.
    var stableHash: Int {
        var hash: UInt64 = 0xCBF2_9CE4_8422_2325
        for byte in self { hash = (hash ^ UInt64(byte)) &* 0x100_0000_01B3 }
        return Int(truncatingIfNeeded: hash)
    }
}
