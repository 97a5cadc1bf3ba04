package import CoreTypes

/// A message between the replicas of one group.
package struct RaftMessage: Hashable, Sendable {
    package var sender: ReplicaID
    package var receiver: ReplicaID

    /// The sender's term.
    ///
    /// In a pre-vote request or a granted pre-vote, it is the proposed term instead.
    package var term: Term
    package var body: Body

    package init(sender: ReplicaID, receiver: ReplicaID, term: Term, body: Body) {
        self.sender = sender
        self.receiver = receiver
        self.term = term
        self.body = body
    }

    package enum Body: Hashable, Sendable {
        /// Asks whether the receiver would vote for the sender, without changing any term (Ongaro's thesis §9.6).
        case requestPreVote(lastEntry: LogPosition)
        case preVote(isGranted: Bool)
        /// Requests a vote.
        ///
        /// `isTransfer` means that the leader itself requested the election to transfer leadership, so the request is
        /// not treated as disruptive.
        case requestVote(lastEntry: LogPosition, isTransfer: Bool)
        case vote(isGranted: Bool)
        case append(AppendRequest)
        case appendAccepted(session: ReplicationSession, through: LogIndex)
        /// Rejects an append request.
        ///
        /// `hint` is the follower's newest position at or before `previous` that can match the leader's log.
        ///
        /// `hasLostEntries` means that the follower has accepted no entries in this session since its own startup, so
        /// entries that it accepted earlier may be missing. A follower cannot always distinguish a damaged log tail
        /// from entries that were never written.
        case appendRejected(
            session: ReplicationSession,
            previous: LogIndex,
            hint: LogPosition,
            hasLostEntries: Bool
        )
        case heartbeat(session: ReplicationSession, commitIndex: LogIndex, round: UInt64)
        case heartbeatReply(session: ReplicationSession, round: UInt64)
        case snapshotChunk(SnapshotChunk)
        /// Reports how many bytes of the snapshot at `position` have been received.
        case snapshotProgress(session: ReplicationSession, position: LogPosition, receivedBytes: Int)
        /// Notifies a stale leader that a newer term has started.
        case newerTerm
        /// Instructs the receiver to campaign immediately (thesis §3.10).
        case timeoutNow
    }
}

/// The identifier of a replication session between a leader and one follower, which is included in each request and
/// reply.
///
/// A new session starts with each term, when a removed follower is added again, and when a follower has lost entries.
/// Replies from earlier sessions do not reflect the follower's current log. Within a session, the follower's log only
/// grows.
package struct ReplicationSession: RawRepresentable, Hashable, Sendable {
    package let rawValue: UInt64

    package init(rawValue: UInt64) {
        self.rawValue = rawValue
    }
}

package struct AppendRequest: Hashable, Sendable {
    package var session: ReplicationSession

    /// The position of the entry that precedes `entries`.
    package var previous: LogPosition
    package var entries: [LogEntry]
    package var commitIndex: LogIndex

    package init(session: ReplicationSession, previous: LogPosition, entries: [LogEntry], commitIndex: LogIndex) {
        self.session = session
        self.previous = previous
        self.entries = entries
        self.commitIndex = commitIndex
    }
}

package struct SnapshotChunk: Hashable, Sendable {
    package var session: ReplicationSession
    package var snapshot: SnapshotMetadata

    /// The offset of `bytes` in the snapshot.
    package var offset: Int
    package var bytes: [UInt8]

    package init(session: ReplicationSession, snapshot: SnapshotMetadata, offset: Int, bytes: [UInt8]) {
        self.session = session
        self.snapshot = snapshot
        self.offset = offset
        self.bytes = bytes
    }

    package var isLast: Bool { self.offset + self.bytes.count >= self.snapshot.byteCount }
}
