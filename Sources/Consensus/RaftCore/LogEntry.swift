package import CoreTypes

/// One entry of the replicated log.
package struct LogEntry: Hashable, Sendable {
    package enum Payload: Hashable, Sendable {
        /// A new leader's first entry.
        ///
        /// Committing it commits all earlier entries (Raft §8).
        case empty
        /// A command for the state machine, which is opaque to the Raft core.
        case command([UInt8])
        /// A membership change, which takes effect on a replica as soon as it is in that replica's log (Raft §6).
        case membership(Membership)
    }

    package var index: LogIndex
    package var term: Term
    package var payload: Payload

    package init(index: LogIndex, term: Term, payload: Payload) {
        self.index = index
        self.term = term
        self.payload = payload
    }

    package var position: LogPosition { LogPosition(term: self.term, index: self.index) }

    /// The entry's size for the purpose of limits: the payload plus a fixed overhead for index, term and framing.
    package var byteCount: Int {
        switch self.payload {
        case .empty: 32
        case .command(let bytes): 32 + bytes.count
        case .membership(let membership): 32 + 8 * membership.members.count
        }
    }
}

/// The state, other than the log, that must survive a crash.
package struct HardState: Hashable, Sendable {
    package var term = Term.zero
    package var votedFor: ReplicaID?

    /// The position at which the log ended before damage was detected, or nil if no entries are missing.
    ///
    /// The replica votes as if its log still ended there, and does not campaign until its log has caught up, because
    /// entries may have been committed based on its acknowledgements.
    package var repairFloor: LogPosition?

    package init(term: Term = .zero, votedFor: ReplicaID? = nil, repairFloor: LogPosition? = nil) {
        self.term = term
        self.votedFor = votedFor
        self.repairFloor = repairFloor
    }
}

/// The sequence number of a write to storage, starting at 1.
///
/// Writes must become durable in this order.
package struct WriteID: RawRepresentable, Hashable, Comparable, Sendable {
    package let rawValue: UInt64

    package init(rawValue: UInt64) {
        self.rawValue = rawValue
    }

    package static let zero = WriteID(rawValue: 0)

    package static func < (left: WriteID, right: WriteID) -> Bool {
        left.rawValue < right.rawValue
    }

    package func next() -> WriteID {
        WriteID(rawValue: self.rawValue + 1)
    }
}

/// One write to a replica's storage.
///
/// The hard state must become durable before the entries, because they may belong to its term.
package struct LogWrite: Hashable, Sendable {
    package var id: WriteID

    /// The new hard state, or nil if it is unchanged.
    package var hardState: HardState?

    /// The entries to append, which replace any stored entries at or after the index of the first.
    ///
    /// Entries that have been discarded from the log in the meantime are skipped.
    package var entries: [LogEntry]

    /// If set, the position of an installed snapshot, after which the log restarts empty.
    package var reset: LogPosition?

    package init(id: WriteID, hardState: HardState? = nil, entries: [LogEntry] = [], reset: LogPosition? = nil) {
        self.id = id
        self.hardState = hardState
        self.entries = entries
        self.reset = reset
    }
}

/// The metadata of a snapshot, which replaces the log up to and including `position`.
package struct SnapshotMetadata: Hashable, Sendable {
    package var position: LogPosition

    /// The membership in effect at `position`.
    package var membership: Membership
    package var byteCount: Int

    package init(position: LogPosition, membership: Membership, byteCount: Int = 0) {
        self.position = position
        self.membership = membership
        self.byteCount = byteCount
    }
}

/// The contents of a replica's storage at startup.
package struct RecoveredState: Hashable, Sendable {
    package var hardState = HardState()

    /// The newest complete snapshot, or nil if there is none yet or it was found damaged.
    package var snapshot: SnapshotMetadata?

    /// The intact part of the log, in order and without gaps, truncated at the first damaged entry.
    package var entries: [LogEntry] = []

    /// The last applied index that the state machine stored, which is at least the snapshot's index.
    ///
    /// If the log was damaged before this index, the entries up to it are applied again and the state machine skips
    /// them.
    package var appliedIndex = LogIndex.zero

    /// The total size of the log files.
    ///
    /// It can far exceed the size of the entries after many restarts, each of which starts a new file.
    package var logByteCount = 0

    /// The position at which the log originally ended, if an earlier part was found damaged or missing, or nil if the
    /// log is intact.
    ///
    /// A torn tail was never acknowledged and is not damage. If the end is unknown, this is the highest possible
    /// position: the hard state's term and the largest index.
    package var damagedEnd: LogPosition?

    package init() {}

    /// Returns the state with which a new group is bootstrapped, which is the same for all its initial replicas.
    ///
    /// The membership is an ordinary entry, so that a log without a snapshot is complete.
    package static func founding(_ membership: Membership) -> RecoveredState {
        var state = RecoveredState()
        let first = Term.zero.next()
        state.hardState.term = first
        state.entries = [LogEntry(index: LogIndex.zero.next(), term: first, payload: .membership(membership))]
        return state
    }
}
