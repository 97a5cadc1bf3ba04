import CoreTypes

/// The state that only a leader keeps.
///
/// It starts empty in each term.
struct Leadership: Sendable {
    /// A batch of reads for which one heartbeat round confirms leadership.
    struct ReadBatch: Sendable {
        let round: UInt64
        let index: LogIndex
        let ids: [ReadID]
    }

    struct Transfer: Sendable {
        let target: ReplicaID
        let deadline: Int64
        var isAsked = false
    }

    /// The progress of every other member, in ascending order of ID.
    var followers: [FollowerProgress] = []
    var sessionCount: UInt64 = 0
    var heartbeatDeadline: Int64 = 0
    var quorumDeadline: Int64 = 0

    /// The total size of this term's uncommitted entries.
    var uncommittedBytes = 0

    /// The index of this term's first entry.
    ///
    /// Once that entry is committed, the leader's commit index is up to date (Raft §8).
    var firstIndex = LogIndex.zero
    var transfer: Transfer?

    // Reads pass through three stages: waiting for a heartbeat round, waiting for that round to be acknowledged, and
    // waiting for their read index to be applied.
    var round: UInt64 = 0
    var openReads: [ReadID] = []
    var confirming: ReadBatch?
    var confirmed: [ReadBatch] = []

    var waitingReadCount: Int {
        self.openReads.count + (self.confirming?.ids.count ?? 0) + self.confirmed.reduce(0) { $0 + $1.ids.count }
    }
}

/// A proposal made on this replica whose outcome has not been reported yet.
struct PendingProposal: Sendable {
    let id: ProposalID
    let position: LogPosition
    let byteCount: Int

    /// Whether the proposal started a joint configuration.
    ///
    /// If so, it completes only when the group has left that configuration.
    var isJoint = false
}
