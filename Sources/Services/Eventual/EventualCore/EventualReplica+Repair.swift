internal import CoreTypes
internal import Engine

/// The state that this node keeps for replicating with one peer.
struct Peer: Sendable {
    var lastSeenAt: Int64

    /// The identifier of the current pull.
    ///
    /// It prevents a late page from an earlier pull from triggering an acknowledgement.
    var ticket: UInt64

    /// The shards to pull next.
    ///
    /// `pulling` holds the shards that have been requested but not yet received.
    var wanted: [EventualReplica.ShardID] = []
    var isWanted: Set<EventualReplica.ShardID> = []
    var pulling: Set<EventualReplica.ShardID> = []
    var pulledAt: Int64 = 0

    /// The sections of the outgoing message that is being built in the current step.
    var sections: [EventualMessage.Section] = []
    var pushedBytes = 0
    var pagedBytes = 0

    init(lastSeenAt: Int64, ticket: UInt64) { (self.lastSeenAt, self.ticket) = (lastSeenAt, ticket) }

    mutating func want(_ id: EventualReplica.ShardID) {
        if !self.pulling.contains(id), self.isWanted.insert(id).inserted { self.wanted.append(id) }
    }

    mutating func takeSections() -> [EventualMessage.Section] {
        (self.pushedBytes, self.pagedBytes) = (0, 0)
        return exchange(&self.sections, with: [])
    }
}

/// The anti-entropy protocol, in which nodes compare the digests of a collection, then of bucket ranges, then of single
/// buckets, and pull the data that they are missing.
extension EventualReplica {
    static var rangeCount: Int { 32 }
    private static var bucketsPerRange: Int { HashedKey.bucketCount / Self.rangeCount }

    /// The maximum number of shards in one pull.
    ///
    /// A node has at most one outstanding pull per peer, which limits both traffic and the duration of a step.
    private static var pullShardsLimit: Int { 32 }
    private static var pageBytesLimit: Int { 1 << 20 }
    private static var pullTimeoutMilliseconds: Int64 { 1_000 }

    func rangeDigests(of collection: Int, sharedWith node: UInt32) -> [UInt64] {
        var digests = [UInt64](repeating: 0, count: Self.rangeCount)
        for position in self.collections[collection].shards.indices {
            let bucket = self.collections[collection].shards[position].bucket
            guard self.isShared(bucket, in: collection, with: node) else { continue }
            digests[bucket / Self.bucketsPerRange] &+= self.collections[collection].shards[position].digest
        }
        return digests
    }

    private func isShared(_ bucket: Int, in collection: Int, with node: UInt32) -> Bool {
        self.isHolder(self.node, of: bucket, in: collection) && self.isHolder(node, of: bucket, in: collection)
    }

    mutating func receive(_ message: EventualMessage, from node: UInt32) {
        // An unknown sender joined while this node was disconnected from the leader. It receives replies, but owns no
        // buckets yet.
        if self.peers[node] == nil, node != self.node {
            self.peers[node] = Peer(lastSeenAt: self.moment.now, ticket: self.random.next() >> 3)
        }
        self.peers[node]?.lastSeenAt = self.moment.now
        self.stamp = max(self.stamp, message.stamp)
        var last: (declaration: EventualCollection, index: Int?)?
        for section in message.sections {
            if last?.declaration != section.collection {
                last = (section.collection, self.index(of: section.collection))
            }
            if let collection = last?.index { self.receive(section.body, of: collection, from: node) }
        }
    }

    private mutating func receive(_ body: EventualMessage.Body, of collection: Int, from node: UInt32) {
        switch body {
        case .summary(let digest, let isWatching):
            self.collections[collection].watchers.removeAll { $0 == node }
            if isWatching { self.collections[collection].watchers.append(node) }
            let digests = self.rangeDigests(of: collection, sharedWith: node)
            if digests.reduce(0, &+) != digest { self.send(.ranges(digests), of: collection, to: node) }
        case .ranges(let digests): self.compare(digests, of: collection, with: node)
        case .digest(let bucket, let digest): self.compare(digest, ofBucket: bucket, in: collection, with: node)
        case .offer(let bucket):
            guard self.isOwner(self.node, of: bucket, in: collection) else { return }
            self.peers[node]?.want(ShardID(collection: collection, bucket: bucket))
        case .pull(let bucket, let known, let ticket):
            let shard = self.collections[collection].shard(bucket)
            let budget = Self.pageBytesLimit - (self.peers[node]?.pagedBytes ?? 0)
            let delta = shard.delta(since: known, bytesLimit: budget)
            self.peers[node]?.pagedBytes += delta.byteCount
            self.send(.page(delta, ticket: ticket, handoff: shard.handoff), of: collection, to: node)
        case .page(let delta, let ticket, let handoff):
            self.receive(page: delta, ticket: ticket, handoff: handoff, of: collection, from: node)
        case .acknowledgement(let bucket, let handoff):
            guard let position = self.collections[collection].position(of: bucket),
                self.collections[collection].shards[position].handoff == handoff
            else { return }
            self.collections[collection].shards[position].handoff = 0
        case .push(let delta):
            // A cache's causal context has gaps, so merging another node's stale cache could resurrect removed cells.
            let isHolder = self.isHolder(self.node, of: delta.bucket, in: collection)
            self.merge(isHolder ? delta : delta.resets(of: self.writer), into: collection)
        case .fetch(let key, let known, let request):
            let delta = self.collections[collection].shard(key.bucket).delta(of: key, known: known)
            self.send(.fetched(delta, request: request), of: collection, to: node)
        case .fetched(let delta, let request):
            self.merge(delta, into: collection)
            self.fetched(request)
        }
    }

    private mutating func compare(_ digests: [UInt64], of collection: Int, with node: UInt32) {
        let own = self.rangeDigests(of: collection, sharedWith: node)
        for position in self.collections[collection].shards.indices {
            let bucket = self.collections[collection].shards[position].bucket
            let range = bucket / Self.bucketsPerRange
            guard own[range] != digests[range], self.isShared(bucket, in: collection, with: node) else { continue }
            let digest = self.collections[collection].shards[position].digest
            if digest != 0 { self.send(.digest(bucket: bucket, digest), of: collection, to: node) }
        }
    }

    private mutating func compare(_ digest: UInt64, ofBucket bucket: Int, in collection: Int, with node: UInt32) {
        let shard = self.collections[collection].shard(bucket)
        guard shard.digest != digest, self.isHolder(self.node, of: bucket, in: collection) else { return }
        // A shard under active writes usually differs only by in-flight deltas, so it is scanned less often.
        let isQuiet = self.moment.now - shard.changedAt >= Self.heartbeatMilliseconds
        guard isQuiet || self.moment.now - shard.pulledAt >= shard.scanMilliseconds else { return }
        self.peers[node]?.want(ShardID(collection: collection, bucket: bucket))
    }

    mutating func sendPulls() {
        for node in self.peers.keys.sorted() {
            guard var peer = self.peers.removeValue(forKey: node) else { continue }
            if self.moment.now - peer.pulledAt >= Self.pullTimeoutMilliseconds { peer.pulling = [] }
            var batch: [ShardID] = []
            if peer.pulling.isEmpty, !peer.wanted.isEmpty {
                batch = Array(peer.wanted.prefix(Self.pullShardsLimit))
                peer.wanted.removeFirst(batch.count)
                peer.isWanted.subtract(batch)
                (peer.pulling, peer.pulledAt, peer.ticket) = (Set(batch), self.moment.now, peer.ticket + 1)
            }
            self.peers[node] = peer
            for id in batch {
                let known = self.collections[id.collection].shard(id.bucket).context
                self.send(.pull(bucket: id.bucket, known: known, ticket: peer.ticket), of: id.collection, to: node)
            }
        }
    }

    private mutating func receive(
        page delta: ShardDelta,
        ticket: UInt64,
        handoff: UInt64,
        of collection: Int,
        from node: UInt32
    ) {
        self.merge(delta, into: collection)
        let id = ShardID(collection: collection, bucket: delta.bucket)
        guard self.peers[node]?.ticket == ticket, self.peers[node]?.pulling.remove(id) != nil else { return }
        guard delta.coversAllKeys else {
            self.peers[node]?.want(id)
            return
        }
        if let position = self.collections[collection].position(of: delta.bucket) {
            self.collections[collection].shards[position].pulledAt = self.moment.now
        }
        self.pulled(id, from: node)
        guard handoff != 0, self.isOwner(self.node, of: delta.bucket, in: collection) else { return }
        self.output.needsSync = true
        self.send(.acknowledgement(bucket: delta.bucket, handoff: handoff), of: collection, to: node)
    }

    private mutating func merge(_ delta: ShardDelta, into collection: Int) {
        guard !delta.removed.isEmpty || delta.entries.contains(where: { !$0.cells.isEmpty }) else { return }
        let position = self.collections[collection].makeShard(delta.bucket)
        if delta.highest(of: self.writer) > self.collections[collection].shards[position].issued {
            self.replaceWriter()
            self.output.warnings.append(
                "other nodes have writes from this node that are missing from its disk, so its eventually consistent "
                    + "data must have been restored from an older copy; writes that it has accepted since it started "
                    + "may be lost"
            )
        }
        let (writer, now) = (self.writer, self.moment.now)
        let isChanged = self.update(collection, position) { shard, observer in
            let isChanged = shard.merge(delta, writer: writer, observer: observer)
            if isChanged { shard.changedAt = now }
            shard.usedAt = now
            return isChanged
        }
        if isChanged { self.output.records.append(self.record(delta, in: collection)) }
    }

    /// Switches to a new writer identifier, because this node may have lost writes that it made under the current one.
    mutating func replaceWriter() {
        self.writer = UInt64(self.node) << 32 | self.random.next() >> 32
    }
}
