import CoreTypes

/// The state of a replica's writes: which are in progress and which are durable.
struct StorageProgress: Sendable {
    struct PendingWrite: Sendable {
        let id: WriteID
        let startedAt: Int64

        /// The index of the last entry that the write makes durable.
        ///
        /// It is lowered if entries are replaced before they are durable.
        var throughIndex: LogIndex
    }

    /// The highest index up to which the log is durable and is not being overwritten by a pending write.
    private(set) var durableIndex: LogIndex
    private(set) var lastWrite = WriteID.zero
    private(set) var acknowledgedWrite = WriteID.zero
    private(set) var pending: [PendingWrite] = []

    /// Whether the next write must include the hard state.
    var isHardStateDirty = false
    private(set) var dirtyFrom: LogIndex?
    private(set) var resetTo: LogPosition?

    /// The most recent write that includes the hard state.
    var hardStateWrite = WriteID.zero

    init(durableIndex: LogIndex) {
        self.durableIndex = durableIndex
    }

    /// The ID of the write that will persist the changes made in the current Raft step.
    var upcomingWrite: WriteID { self.lastWrite.next() }
    var isHardStateDurable: Bool { self.hardStateWrite <= self.acknowledgedWrite }
    var isDirty: Bool { self.isHardStateDirty || self.dirtyFrom != nil || self.resetTo != nil }

    mutating func entriesChanged(from index: LogIndex) {
        self.dirtyFrom = min(self.dirtyFrom ?? index, index)
    }

    /// Records that the entries at and after `index` are being replaced.
    ///
    /// A write that is already in progress does not make the replacements durable, even if they equal the original
    /// entries (the ABA problem).
    mutating func truncated(from index: LogIndex, isClamping: Bool) {
        self.durableIndex = min(self.durableIndex, index.previous())
        guard isClamping else { return }
        for position in self.pending.indices {
            self.pending[position].throughIndex = min(self.pending[position].throughIndex, index.previous())
        }
    }

    /// Records that an installed snapshot replaced the whole log.
    ///
    /// The snapshot is durable, and writes in progress no longer matter.
    mutating func reset(to base: LogPosition) {
        self.durableIndex = base.index
        for position in self.pending.indices { self.pending[position].throughIndex = .zero }
        self.dirtyFrom = nil
        self.resetTo = base
    }

    /// Records that a snapshot covers the log through `index`, whether or not those entries were durable.
    mutating func covered(through index: LogIndex) { self.durableIndex = max(self.durableIndex, index) }

    mutating func began(throughIndex: LogIndex, now: Int64) {
        self.lastWrite = self.lastWrite.next()
        self.pending.append(PendingWrite(id: self.lastWrite, startedAt: now, throughIndex: throughIndex))
        self.isHardStateDirty = false
        self.dirtyFrom = nil
        self.resetTo = nil
    }

    mutating func acknowledge(_ write: WriteID) {
        guard write > self.acknowledgedWrite, write <= self.lastWrite else { return }
        self.acknowledgedWrite = write
        let count = self.pending.prefix { $0.id <= write }.count
        for done in self.pending.prefix(count) { self.durableIndex = max(self.durableIndex, done.throughIndex) }
        self.pending.removeFirst(count)
    }
}

/// A message that is held back because it depends on a write that is not durable yet.
struct HeldMessage: Sendable {
    let write: WriteID
    let message: RaftMessage
}

extension RaftReplica {
    /// Returns the storage write that persists this step's changes, or nil if there is nothing to persist.
    mutating func takeWrite() -> LogWrite? {
        guard self.storage.isDirty else { return nil }
        var write = LogWrite(id: self.storage.upcomingWrite)
        if self.storage.isHardStateDirty { write.hardState = self.hardState }
        write.reset = self.storage.resetTo
        if let first = self.storage.dirtyFrom {
            write.entries = self.log.entries(from: first, through: self.log.lastIndex, countLimit: .max)
        }
        self.storage.began(throughIndex: write.entries.last?.index ?? .zero, now: self.now)
        return write
    }

    mutating func changeHardState(_ change: (inout HardState) -> Void) {
        change(&self.hardState)
        self.storage.isHardStateDirty = true
        self.storage.hardStateWrite = self.storage.upcomingWrite
    }

    mutating func stored(through write: WriteID) {
        self.storage.acknowledge(write)
        self.releaseHeldMessages()
        self.clearRepairFloor()
        if self.role == .candidate && self.storage.isHardStateDurable { self.countVote(of: self.id, isGranted: true) }
        if self.role == .leader { self.advanceCommit() }
        self.acceptWhatIsDurable()
    }

    /// Sends a message, or defers it until the hard state is durable.
    ///
    /// Every message carries a term, which must not be lost in a crash once it has been announced.
    mutating func send(_ body: RaftMessage.Body, to receiver: ReplicaID, term: Term? = nil) {
        let message = RaftMessage(sender: self.id, receiver: receiver, term: term ?? self.term, body: body)
        guard !self.storage.isHardStateDurable else {
            self.effects.append(.send(message))
            return
        }
        guard self.held.count < self.configuration.heldMessagesLimit else { return }
        self.held.append(HeldMessage(write: self.storage.hardStateWrite, message: message))
    }

    private mutating func releaseHeldMessages() {
        guard !self.held.isEmpty else { return }
        let count = self.held.prefix { $0.write <= self.storage.acknowledgedWrite }.count
        for item in self.held.prefix(count) { self.effects.append(.send(item.message)) }
        self.held.removeFirst(count)
    }

    /// Clears the record of lost entries (`repairFloor`) once the log is as up to date as it was before it was damaged.
    private mutating func clearRepairFloor() {
        guard let floor = self.hardState.repairFloor,
            let term = self.log.term(at: self.storage.durableIndex),
            LogPosition(term: term, index: self.storage.durableIndex) >= floor
        else { return }
        self.changeHardState { $0.repairFloor = nil }
    }

    /// Whether storage is too slow for this replica to act as leader.
    ///
    /// If it remained leader, commits would stall while its heartbeats prevented a new election.
    var isStorageStalled: Bool {
        guard let oldest = self.storage.pending.first else { return false }
        return self.now - oldest.startedAt > self.configuration.storageStallLimit
    }
}
