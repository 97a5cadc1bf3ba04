package import CoreTypes

/// The identifier that matches a proposal with its outcome.
///
/// The caller chooses it and must not reuse it.
package struct ProposalID: RawRepresentable, Hashable, Sendable {
    package let rawValue: UInt64

    package init(rawValue: UInt64) {
        self.rawValue = rawValue
    }
}

/// The identifier that matches a read request with its result.
///
/// The caller chooses it and must not reuse it.
package struct ReadID: RawRepresentable, Hashable, Sendable {
    package let rawValue: UInt64

    package init(rawValue: UInt64) {
        self.rawValue = rawValue
    }
}

package struct Proposal: Hashable, Sendable {
    package var id: ProposalID
    package var command: [UInt8]

    package init(id: ProposalID, command: [UInt8]) {
        self.id = id
        self.command = command
    }
}

extension RaftReplica {
    package enum Role: Hashable, Sendable {
        case follower
        case preCandidate
        case candidate
        case leader
    }

    /// An input to a replica.
    package enum Input: Hashable, Sendable {
        /// Advances the monotonic clock, in milliseconds.
        ///
        /// Send about ten ticks per heartbeat interval.
        case tick(now: Int64)
        case received(RaftMessage)
        /// The connection to a member was lost or could not be established, so its process may have ended.
        case connectionLost(ReplicaID)
        /// A batch of proposals that are appended, written and sent together.
        case propose([Proposal])
        case changeMembership(ProposalID, target: Membership)
        case transferLeadership(to: ReplicaID)
        case read([ReadID])
        /// All writes up to and including this one are durable.
        case stored(through: WriteID)
        /// A write failed, so the contents of storage are unknown and the replica halts.
        ///
        /// Start a new replica from storage.
        case storageFailed
        /// The state machine has applied all entries through this index, and stored the index with its state.
        case applied(through: LogIndex)
        case snapshotSaved(SnapshotMetadata)
        case snapshotFailed
        /// The received snapshot is durable and has replaced the state machine's state.
        case snapshotInstalled
        /// The received snapshot is damaged or cannot be stored.
        ///
        /// The replica is unchanged.
        case snapshotRejected
    }

    /// An action that the caller must perform, in the order returned.
    package enum Effect: Hashable, Sendable {
        /// Perform the write after all earlier writes, and reply with `stored`.
        ///
        /// Later effects do not wait for the write.
        case persist(LogWrite)
        case send(RaftMessage)
        /// Send a chunk of the snapshot.
        ///
        /// The caller reads and adds the bytes, which the Raft core never handles.
        case sendSnapshotChunk(SnapshotChunkCommand)
        /// Apply the entries in order, and reply with `applied`.
        case apply([LogEntry])
        /// Report the outcome of a proposal or a membership change.
        ///
        /// Each outcome is reported exactly once.
        case resolve(ProposalID, ProposalOutcome)
        /// Serve the reads from the current state of the state machine.
        case serveReads([ReadID], at: LogIndex)
        /// Refuse the reads.
        ///
        /// The leader, if one is known, may be able to serve them.
        case refuseReads([ReadID], leader: ReplicaID?)
        /// Take a snapshot of the current state before it changes, write it, and reply with `snapshotSaved`.
        case saveSnapshot(SnapshotMetadata)
        /// Append the chunk to the snapshot that is being received.
        ///
        /// A chunk at offset 0 starts a new snapshot.
        case storeSnapshotChunk(SnapshotChunk)
        /// Verify the completely received snapshot, replace the state, and reply with `snapshotInstalled` or
        /// `snapshotRejected`.
        case installSnapshot(SnapshotMetadata)
        /// Discard the log through this index, which a snapshot covers.
        case discardLog(through: LogIndex)
        case becameLeader(Term)
        case steppedDown(Term)
        /// The replica has stopped and ignores further inputs.
        case halt(HaltReason)
    }

    package enum HaltReason: Hashable, Sendable {
        /// A write failed.
        ///
        /// Start a new replica from storage.
        case storageFailed
        /// A message conflicts with the replica's committed state.
        ///
        /// The node must not continue with this state.
        case inconsistent(String)
    }
}

package enum ProposalOutcome: Hashable, Sendable {
    /// The proposal is committed and has been applied locally.
    case committed(LogPosition)
    /// Leadership was lost before the proposal was known to be committed.
    ///
    /// It may be committed now or later.
    case unknown
    /// The proposal was never appended to a log.
    case refused(Refusal)
}

package enum Refusal: Hashable, Sendable {
    case notLeader(ReplicaID?)
    /// The limit on uncommitted bytes has been reached.
    ///
    /// Retry after some entries have committed.
    case overloaded
    /// A leadership transfer is in progress.
    ///
    /// Retry later.
    case transferring
    /// The previous membership change is not complete, or the leader has not committed an entry in its term.
    ///
    /// Retry later.
    case changeInProgress
    case unchanged
    case noVoters
    case tooManyMembers
    /// A new voter is too far behind the leader.
    ///
    /// Add it as a learner, and retry when it has caught up.
    case notCaughtUp(ReplicaID)
}

/// An instruction to send a part of the leader's snapshot.
package struct SnapshotChunkCommand: Hashable, Sendable {
    package var sender: ReplicaID
    package var receiver: ReplicaID
    package var term: Term
    package var session: ReplicationSession
    package var snapshot: SnapshotMetadata
    package var offset: Int
    package var byteCount: Int

    package init(
        sender: ReplicaID,
        receiver: ReplicaID,
        term: Term,
        session: ReplicationSession,
        snapshot: SnapshotMetadata,
        offset: Int,
        byteCount: Int
    ) {
        self.sender = sender
        self.receiver = receiver
        self.term = term
        self.session = session
        self.snapshot = snapshot
        self.offset = offset
        self.byteCount = byteCount
    }

    /// Returns the message to send, given the snapshot bytes that start at `offset`.
    package func message(with bytes: [UInt8]) -> RaftMessage {
        let chunk = SnapshotChunk(session: self.session, snapshot: self.snapshot, offset: self.offset, bytes: bytes)
        return RaftMessage(sender: self.sender, receiver: self.receiver, term: self.term, body: .snapshotChunk(chunk))
    }
}
