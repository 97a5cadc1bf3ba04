import CoreTypes

/// The leader's replication state for one other member.
struct FollowerProgress: Sendable {
    enum State: Hashable, Sendable {
        /// The leader does not know where the follower's log diverges from its own, and probes for that point with one
        /// request at a time.
        case probe
        /// Requests are pipelined without waiting for replies.
        case replicate
        /// The entries that the follower needs have been discarded from the log, so it is receiving a snapshot.
        case snapshot(SnapshotTransfer)
    }

    struct SnapshotTransfer: Hashable, Sendable {
        var snapshot: SnapshotMetadata
        var offset = 0
        var sentAt: Int64
    }

    struct Inflight: Sendable {
        var through: LogIndex
        var byteCount: Int
    }

    let id: ReplicaID
    let session: ReplicationSession
    var state = State.probe

    /// The highest index that the follower is known to have stored durably.
    var matchIndex = LogIndex.zero
    var nextIndex: LogIndex

    /// Whether a probe is in flight.
    var isProbeSent = false

    /// The index of the last entry sent with the probe.
    ///
    /// The entries up to it need not be sent again once the probe is accepted.
    private var probeThrough = LogIndex.zero

    /// The unacknowledged requests, in order.
    private(set) var inflight: [Inflight] = []
    private(set) var inflightBytes = 0

    var lastContactAt: Int64

    /// The highest commit index sent to the follower in a standalone commit notification.
    var notifiedCommit = LogIndex.zero

    /// The send time and commit index of the last heartbeat, and whether any heartbeat has been acknowledged since
    /// then.
    var lastHeartbeat: (sentAt: Int64, commitIndex: LogIndex, isAcknowledged: Bool) = (0, .zero, false)

    /// The latest heartbeat round that the follower acknowledged.
    var acknowledgedRound: UInt64 = 0

    init(id: ReplicaID, session: ReplicationSession, nextIndex: LogIndex, now: Int64) {
        self.id = id
        self.session = session
        self.nextIndex = nextIndex
        self.lastContactAt = now
    }

    func isPaused(_ configuration: RaftConfiguration) -> Bool {
        switch self.state {
        case .probe: self.isProbeSent
        case .replicate:
            self.inflight.count >= configuration.inflightMessagesLimit
                || self.inflightBytes >= configuration.inflightBytesLimit
        case .snapshot: true
        }
    }

    mutating func sent(through index: LogIndex, byteCount: Int) {
        self.inflight.append(Inflight(through: index, byteCount: byteCount))
        self.inflightBytes += byteCount
        self.nextIndex = index.next()
    }

    mutating func probed(through index: LogIndex) {
        self.isProbeSent = true
        self.probeThrough = index
    }

    /// Removes the acknowledged requests up to and including `index`.
    mutating func release(through index: LogIndex) {
        let count = self.inflight.prefix { $0.through <= index }.count
        self.drop(count)
    }

    /// Frees the in-flight slot of the oldest request, which may have been lost.
    ///
    /// If it was, the reply to the next request will reveal the gap.
    mutating func releaseOldest() { self.drop(min(1, self.inflight.count)) }

    mutating func becomeProbe(next: LogIndex) {
        self.drop(self.inflight.count)
        self.state = .probe
        self.isProbeSent = false
        self.probeThrough = .zero
        self.nextIndex = max(next, self.matchIndex.next())
    }

    mutating func becomeReplicate() {
        self.state = .replicate
        self.isProbeSent = false
        self.nextIndex = max(self.nextIndex, self.matchIndex.next(), self.probeThrough.next())
    }

    private mutating func drop(_ count: Int) {
        for request in self.inflight.prefix(count) { self.inflightBytes -= request.byteCount }
        self.inflight.removeFirst(count)
    }
}
