/// The timeouts and limits of a replica.
///
/// Times are in milliseconds of a monotonic clock.
package struct RaftConfiguration: Hashable, Sendable {
    /// The minimum time without contact from a leader before a follower campaigns.
    ///
    /// The actual timeout is up to twice as long.
    package var electionTimeout: Int64 = 150

    /// The interval between a leader's heartbeats.
    ///
    /// `electionTimeout` must be several times as long.
    package var heartbeatInterval: Int64 = 50

    /// Whether followers are notified of a commit immediately instead of with the next entry or heartbeat.
    ///
    /// Enable this for groups in which every member reads from its local replica.
    package var notifiesCommits = false

    /// The timeout for a write to become durable.
    ///
    /// After it expires, a leader steps down, and other replicas do not campaign.
    package var storageStallLimit: Int64 = 2_000

    /// The maximum size of a leader's uncommitted entries.
    ///
    /// Further proposals are refused.
    package var uncommittedBytesLimit = 64 << 20

    /// The maximum number of entries and bytes in one append request.
    ///
    /// At least one entry is sent, whatever its size.
    package var entriesPerMessageLimit = 256
    package var messageBytesLimit = 1 << 20

    /// The maximum number of unacknowledged append requests per follower.
    package var inflightMessagesLimit = 64
    package var inflightBytesLimit = 16 << 20

    /// The maximum number of entries and bytes passed to the state machine in one batch.
    ///
    /// A batch has at least one entry. The next batch follows once it has been applied.
    package var entriesPerApplyLimit = 1_024
    package var applyBytesLimit = Int.max

    /// The size of a snapshot chunk.
    ///
    /// The next chunk is sent once the previous one has arrived.
    package var snapshotChunkBytes = 256 << 10

    /// The number of newly applied entries that triggers a snapshot.
    package var snapshotThreshold = 10_000

    /// The total size of newly applied entries that triggers a snapshot.
    ///
    /// This bounds the log in memory and on disk. If the state is larger, the log may grow to the size of the state.
    package var snapshotBytesThreshold = 16 << 20

    /// The number of trailing entries to keep in the log after a snapshot, so that a slightly lagging follower can
    /// catch up without a snapshot.
    ///
    /// They may occupy up to a quarter of `snapshotBytesThreshold`.
    package var trailingEntryCount = 1_000

    /// The maximum number of pending reads.
    ///
    /// Further reads are refused.
    package var readsLimit = 4_096

    /// The maximum number of outgoing messages that can wait for a write to become durable.
    ///
    /// Further messages are dropped, as a network might drop them.
    package var heldMessagesLimit = 1_024

    /// The maximum number of voters and learners in a group.
    ///
    /// A change that exceeds it is refused. All releases can read a membership of this size from their logs.
    package var membersLimit = 4_096

    /// The maximum number of entries by which a replica may lag when it becomes a voter.
    ///
    /// A lagging voter raises the quorum size without helping to reach a quorum (Ongaro's thesis §4.2.1).
    package var promotionLagLimit = 1_000

    /// The bugs to inject, to check that the tests detect them.
    ///
    /// The set is empty in production.
    package var plantedBugs: PlantedBugs = []

    package init() {}
}
