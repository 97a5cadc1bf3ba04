internal import Engine

/// The persistence of a replica's state.
///
/// ## Order of calls
/// A node calls ``restore(_:)`` for each stored record, then ``start(isComplete:now:)``, and only then runs steps.
extension EventualReplica {
    /// The progress of a snapshot that is being written in parts while the replica continues to change.
    package struct SnapshotCursor: Sendable {
        fileprivate var collection = 0
        fileprivate var position = 0

        package init() {}
    }

    private static var snapshotPartBytes: Int { 4 << 20 }

    /// The clock values stored with the last restored record.
    package var restoredMoment: Moment? { self.header.map { Moment(now: $0.now, wall: $0.wall) } }

    package mutating func restore(_ record: EventualRecord) {
        switch record.content {
        case .header(let header): self.header = header
        case .declared(let declaration): _ = self.index(of: declaration)
        case .evicted(let declaration, let bucket):
            guard let collection = self.index(of: declaration) else { return }
            self.update(collection, self.collections[collection].makeShard(bucket)) { shard, _ in shard.evict() }
        case .shard(let declaration, let delta, let issued, let hasCounted):
            guard let collection = self.index(of: declaration) else { return }
            self.update(collection, self.collections[collection].makeShard(delta.bucket)) { shard, _ in
                shard.merge(delta)
                shard.restore(issued: issued, hasCounted: hasCounted)
            }
        }
    }

    /// Finishes restoring the replica.
    ///
    /// Unless the records are known to be complete, the node continues with a new writer identifier.
    package mutating func start(isComplete: Bool, now: Int64) {
        self.moment.now = now
        self.output = Output()
        for collection in self.collections.indices {
            for position in self.collections[collection].shards.indices {
                self.collections[collection].shards[position].usedAt = now
            }
        }
        if let header = self.header {
            self.stamp = header.stamp
            if header.writer >> 32 == UInt64(self.node) {
                if isComplete { self.writer = header.writer }
                self.use(header.members)
            }
        }
    }

    func record(_ delta: ShardDelta, in collection: Int) -> EventualRecord {
        let shard = self.collections[collection].shard(delta.bucket)
        let declaration = self.collections[collection].declaration
        return EventualRecord(.shard(declaration, delta, issued: shard.issued, hasCounted: shard.hasCounted))
    }

    private var currentHeader: EventualRecord.Header {
        EventualRecord.Header(
            writer: self.writer,
            stamp: self.stamp,
            now: self.moment.now,
            wall: self.moment.wall,
            members: self.placement.members
        )
    }

    /// Inserts a header before the records of the current step.
    ///
    /// The header includes the cluster members, because a node that restarts while there is no leader has no other way
    /// to learn them.
    mutating func recordHeader(isForced: Bool) {
        let hasNewMembers = !self.collections.isEmpty && self.header?.members != self.placement.members
        guard isForced || hasNewMembers || !self.output.records.isEmpty else { return }
        let header = self.currentHeader
        self.header = header
        self.output.records.insert(EventualRecord(.header(header)), at: 0)
    }

    /// Returns the next part of a snapshot, or nil after the last part.
    ///
    /// Call this immediately after a step, when all local writes have been added to deltas.
    package func snapshot(from cursor: inout SnapshotCursor) -> [EventualRecord]? {
        precondition(!self.isDirty, "local writes must be published before a snapshot is taken")
        guard cursor.collection < self.collections.count else { return nil }
        var records = [EventualRecord(.header(self.currentHeader))]
        var byteCount = 0
        while cursor.collection < self.collections.count, byteCount < Self.snapshotPartBytes {
            let collection = self.collections[cursor.collection]
            guard cursor.position < collection.shards.count else {
                records.append(EventualRecord(.declared(collection.declaration)))
                (cursor.collection, cursor.position) = (cursor.collection + 1, 0)
                continue
            }
            let shard = collection.shards[cursor.position]
            records.append(self.record(shard.delta(since: DotSet()), in: cursor.collection))
            byteCount += shard.byteCount
            cursor.position += 1
        }
        return records
    }
}
