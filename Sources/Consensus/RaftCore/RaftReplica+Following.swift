import CoreTypes

/// A pending acknowledgement to the current leader, to be sent once the matching entries are durable.
struct OwedAcceptance: Sendable {
    let leader: ReplicaID
    let session: ReplicationSession

    /// The highest index at which the log is known to match the leader's.
    var matchIndex: LogIndex

    /// The highest index that has been acknowledged to the leader as durable.
    var acknowledgedIndex: LogIndex
}

/// The follower's side of replication: Raft §5.3, figure 2.
extension RaftReplica {
    mutating func append(_ request: AppendRequest, from leader: ReplicaID) {
        // The log must not change while a snapshot is being installed. The leader will retry.
        guard !self.isInstalling else { return }
        if request.previous.index < self.commitIndex {
            self.acceptCommitted(request, from: leader)
            return
        }
        guard self.log.holds(request.previous) else {
            let hint = self.log.lastPosition(before: request.previous.index, termAtMost: request.previous.term)
            self.send(
                .appendRejected(
                    session: request.session,
                    previous: request.previous.index,
                    hint: hint,
                    hasLostEntries: self.owed?.session != request.session
                ),
                to: leader
            )
            return
        }
        guard self.appendMissing(request.entries) else { return }
        self.accept(through: request.previous.index.advanced(by: request.entries.count), request.session, leader)
        self.advanceCommit(reported: min(request.commitIndex, self.owed?.matchIndex ?? .zero))
        self.acceptWhatIsDurable()
    }

    /// Handles an append request whose entries start before the commit index.
    ///
    /// Committed entries match every later leader's log, so they are neither compared nor replaced.
    private mutating func acceptCommitted(_ request: AppendRequest, from leader: ReplicaID) {
        let known = request.previous.index.distance(to: self.commitIndex)
        let rest = Array(request.entries.dropFirst(known))
        guard self.appendMissing(rest) else { return }
        self.accept(through: self.commitIndex.advanced(by: rest.count), request.session, leader)
        self.advanceCommit(reported: min(request.commitIndex, self.owed?.matchIndex ?? .zero))
        self.acceptWhatIsDurable()
    }

    /// Appends the missing entries, and truncates the log only at a conflicting entry (figure 2, receiver's rules 3 and
    /// 4).
    ///
    /// A delayed request must not delete entries that later requests appended.
    private mutating func appendMissing(_ entries: [LogEntry]) -> Bool {
        for (offset, entry) in entries.enumerated() where self.log.term(at: entry.index) != entry.term {
            if entry.index <= self.log.lastIndex {
                guard entry.index > self.commitIndex else {
                    self.halt(.inconsistent("entry \(entry.position) would replace a committed one"))
                    return false
                }
                self.truncate(from: entry.index)
            }
            for new in entries[offset...] { self.appendToLog(new) }
            return true
        }
        if self.configuration.plantedBugs.contains(.truncatesWithoutConflict), let last = entries.last,
            last.index < self.log.lastIndex
        {
            self.truncate(from: last.index.next())
        }
        return true
    }

    mutating func appendToLog(_ entry: LogEntry) {
        self.log.append(entry)
        self.storage.entriesChanged(from: entry.index)
        guard case .membership(let membership) = entry.payload else { return }
        self.memberships.append(membership, at: entry.index)
    }

    private mutating func truncate(from index: LogIndex) {
        self.log.truncate(from: index)
        self.memberships.truncate(from: index)
        let isClamping = !self.configuration.plantedBugs.contains(.acknowledgesReplacedEntries)
        self.storage.truncated(from: index, isClamping: isClamping)
        if let owed = self.owed, owed.matchIndex >= index { self.owed = nil }
    }

    // MARK: Accepting

    private mutating func accept(through index: LogIndex, _ session: ReplicationSession, _ leader: ReplicaID) {
        if let owed = self.owed, owed.session == session, owed.leader == leader {
            self.owed?.matchIndex = max(owed.matchIndex, index)
        } else {
            self.owed = OwedAcceptance(leader: leader, session: session, matchIndex: index, acknowledgedIndex: .zero)
        }
        // Reply to every request, because the previous reply may have been lost.
        self.sendAcceptance(evenIfSent: true)
    }

    /// Acknowledges newly durable entries to the leader.
    ///
    /// One reply may cover many requests.
    mutating func acceptWhatIsDurable() { self.sendAcceptance(evenIfSent: false) }

    private mutating func sendAcceptance(evenIfSent: Bool) {
        guard self.role == .follower, let owed = self.owed, owed.leader == self.leader else { return }
        let index = min(owed.matchIndex, self.storage.durableIndex)
        guard index > owed.acknowledgedIndex || (evenIfSent && index == owed.matchIndex) else { return }
        self.owed?.acknowledgedIndex = index
        self.send(.appendAccepted(session: owed.session, through: index), to: owed.leader)
    }

    // MARK: Commit index

    /// Advances the commit index to `index`.
    ///
    /// The caller must have limited the leader's commit index to the entries that are known to match this log.
    mutating func advanceCommit(reported index: LogIndex) {
        let known = min(index, self.log.lastIndex)
        guard known > self.commitIndex, !self.isInstalling else { return }
        self.commitIndex = known
    }
}
