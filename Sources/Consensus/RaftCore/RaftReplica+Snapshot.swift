import CoreTypes

/// A snapshot that is being received.
struct IncomingSnapshot: Sendable {
    let leader: ReplicaID
    let session: ReplicationSession
    let snapshot: SnapshotMetadata
    var receivedBytes = 0
}

/// Log compaction and chunked snapshot transfer (Raft §7).
extension RaftReplica {
    // MARK: Saving

    /// The log size that triggers the next snapshot.
    ///
    /// It grows with the size of the state, because repeatedly writing the snapshot of a large state would cost more
    /// than it saves.
    private var logBytesLimit: Int { max(self.configuration.snapshotBytesThreshold, self.snapshot.byteCount) }

    /// The number of log entries that triggers the next snapshot.
    ///
    /// It is at least 1,000 per mebibyte of state.
    private var logEntriesLimit: Int {
        max(self.configuration.snapshotThreshold, 1_000 * (self.snapshot.byteCount >> 20))
    }

    mutating func saveSnapshotIfDue() {
        let last = max(self.snapshot.position.index, self.snapshotRetryIndex)
        let isDue =
            last.distance(to: self.appliedIndex) >= self.logEntriesLimit
            || self.appliedBytes >= self.logBytesLimit || self.isLogSparse && self.appliedIndex > last
        // Do not replace a snapshot that is being sent, or the transfer to a slow follower would restart forever.
        guard isDue, !self.isSavingSnapshot, !self.isInstalling, !self.isSendingSnapshot,
            let term = self.log.term(at: self.appliedIndex)
        else { return }
        self.isSavingSnapshot = true
        self.appliedBytes = 0
        let position = LogPosition(term: term, index: self.appliedIndex)
        let membership = self.memberships.membership(at: position.index)
        self.effects.append(.saveSnapshot(SnapshotMetadata(position: position, membership: membership)))
    }

    mutating func snapshotSaved(_ snapshot: SnapshotMetadata) {
        self.isSavingSnapshot = false
        // A snapshot that was installed in the meantime may be newer.
        guard snapshot.position > self.snapshot.position, snapshot.position.index <= self.appliedIndex else { return }
        self.snapshot = snapshot
        self.restartSnapshots()
        let kept = self.log.entryCount(
            through: snapshot.position.index,
            countLimit: self.isLogSparse ? 0 : self.configuration.trailingEntryCount,
            bytesLimit: self.logBytesLimit / 4
        )
        self.isLogSparse = false
        let index = LogIndex(rawValue: snapshot.position.index.rawValue - UInt64(kept))
        guard index > self.log.base.index else { return }
        self.memberships.discard(through: index)
        self.log.discard(through: index)
        self.effects.append(.discardLog(through: index))
    }

    /// Handles a failure to save a snapshot.
    ///
    /// The log still has all entries, and the snapshot is retried when the threshold is next reached.
    mutating func snapshotFailed() {
        self.isSavingSnapshot = false
        self.isLogSparse = false
        self.snapshotRetryIndex = self.appliedIndex
    }

    // MARK: Sending

    private var isSendingSnapshot: Bool {
        self.role == .leader
            && self.leadership.followers.contains { if case .snapshot = $0.state { true } else { false } }
    }

    mutating func beginSnapshot(to index: Int) {
        let transfer = FollowerProgress.SnapshotTransfer(snapshot: self.snapshot, sentAt: self.now)
        self.leadership.followers[index].becomeProbe(next: self.leadership.followers[index].nextIndex)
        self.leadership.followers[index].state = .snapshot(transfer)
        self.sendChunk(to: index, transfer)
    }

    private mutating func sendChunk(to index: Int, _ transfer: FollowerProgress.SnapshotTransfer) {
        var transfer = transfer
        transfer.sentAt = self.now
        self.leadership.followers[index].state = .snapshot(transfer)
        let rest = max(0, transfer.snapshot.byteCount - transfer.offset)
        let order = SnapshotChunkCommand(
            sender: self.id,
            receiver: self.leadership.followers[index].id,
            term: self.term,
            session: self.leadership.followers[index].session,
            snapshot: transfer.snapshot,
            offset: transfer.offset,
            byteCount: min(rest, self.configuration.snapshotChunkBytes)
        )
        self.effects.append(.sendSnapshotChunk(order))
    }

    mutating func snapshotProgressed(_ index: Int, position: LogPosition, receivedBytes: Int) {
        guard case .snapshot(var transfer) = self.leadership.followers[index].state,
            transfer.snapshot.position == position, receivedBytes >= 0,
            receivedBytes < transfer.snapshot.byteCount, receivedBytes != transfer.offset
        else { return }
        transfer.offset = receivedBytes
        self.sendChunk(to: index, transfer)
    }

    /// Resends unacknowledged snapshot chunks, because a chunk or its reply may have been lost.
    ///
    /// The transfer to an unresponsive follower is abandoned, so that it does not block new snapshots.
    mutating func repeatSnapshotChunks() {
        for index in self.leadership.followers.indices {
            let follower = self.leadership.followers[index]
            guard case .snapshot(let transfer) = follower.state else { continue }
            if self.now - follower.lastContactAt > 2 * self.configuration.electionTimeout {
                self.leadership.followers[index].becomeProbe(next: follower.nextIndex)
                // Replication resumes when the follower next acknowledges a heartbeat.
                self.leadership.followers[index].isProbeSent = true
            } else if self.now - transfer.sentAt >= self.configuration.electionTimeout {
                self.sendChunk(to: index, transfer)
            }
        }
    }

    /// Restarts all snapshot transfers with the new snapshot, because only the newest one is kept.
    private mutating func restartSnapshots() {
        guard self.role == .leader else { return }
        for index in self.leadership.followers.indices {
            guard case .snapshot = self.leadership.followers[index].state else { continue }
            self.beginSnapshot(to: index)
        }
    }

    // MARK: Receiving

    mutating func receiveChunk(_ chunk: SnapshotChunk, from leader: ReplicaID) {
        guard !self.isInstalling else { return }
        let position = chunk.snapshot.position
        if position.index > self.commitIndex && self.log.holds(position) && position.index <= self.storage.durableIndex
        {
            // The log already has these entries, and the snapshot proves that they are committed.
            self.commitIndex = position.index
        }
        guard position.index > self.commitIndex else {
            let index = min(self.commitIndex, self.storage.durableIndex)
            self.send(.appendAccepted(session: chunk.session, through: index), to: leader)
            return
        }
        let isOngoing =
            self.incoming?.snapshot == chunk.snapshot && self.incoming?.leader == leader
            && self.incoming?.session == chunk.session
        if chunk.offset == 0 && !isOngoing {
            self.incoming = IncomingSnapshot(leader: leader, session: chunk.session, snapshot: chunk.snapshot)
        } else if !isOngoing {
            self.send(
                .snapshotProgress(session: chunk.session, position: position, receivedBytes: 0),
                to: leader
            )
            return
        }
        self.takeChunk(chunk, from: leader)
    }

    private mutating func takeChunk(_ chunk: SnapshotChunk, from leader: ReplicaID) {
        guard var incoming = self.incoming else { return }
        if chunk.offset == incoming.receivedBytes {
            self.effects.append(.storeSnapshotChunk(chunk))
            incoming.receivedBytes += chunk.bytes.count
            self.incoming = incoming
            if chunk.isLast {
                self.isInstalling = true
                self.effects.append(.installSnapshot(chunk.snapshot))
                return
            }
        }
        self.send(
            .snapshotProgress(
                session: chunk.session,
                position: chunk.snapshot.position,
                receivedBytes: incoming.receivedBytes
            ),
            to: leader
        )
    }

    // MARK: Installing

    mutating func snapshotInstalled() {
        guard self.isInstalling, let incoming = self.incoming else { return }
        self.isInstalling = false
        self.incoming = nil
        let snapshot = incoming.snapshot
        self.applyingThrough = nil
        self.isSavingSnapshot = false
        self.appliedBytes = 0
        self.snapshot = snapshot
        var membership = snapshot.membership
        if self.configuration.plantedBugs.contains(.snapshotDemotesVoter) { membership = membership.demoting(self.id) }
        // If the log matches the snapshot, the later entries are kept, and those that were committed stay committed.
        if self.log.holds(snapshot.position) {
            self.memberships.discard(through: snapshot.position.index)
            self.log.discard(through: snapshot.position.index)
            self.storage.covered(through: snapshot.position.index)
            self.effects.append(.discardLog(through: snapshot.position.index))
        } else {
            self.log.reset(to: snapshot.position)
            self.memberships = MembershipHistory(membership, from: snapshot.position.index)
            self.storage.reset(to: snapshot.position)
        }
        self.commitIndex = max(self.commitIndex, snapshot.position.index)
        self.appliedIndex = snapshot.position.index
        self.resolveApplied()
        guard self.role == .follower, self.leader == incoming.leader else { return }
        self.owed = OwedAcceptance(
            leader: incoming.leader,
            session: incoming.session,
            matchIndex: snapshot.position.index,
            acknowledgedIndex: .zero
        )
        self.acceptWhatIsDurable()
    }

    mutating func snapshotRejected() {
        self.isInstalling = false
        self.incoming = nil
    }
}
