internal import CoreTypes
internal import Engine

/// The replica's step function, which handles local writes, time and membership changes.
extension EventualReplica {
    static var heartbeatMilliseconds: Int64 { 200 }

    /// The peer timeout.
    ///
    /// A node that has been silent for this long is no longer queried for keys or sent deltas.
    static var silenceMilliseconds: Int64 { 2_000 }

    /// The maximum size of the deltas that one step pushes to a node.
    ///
    /// Anti-entropy transfers the rest at the receiver's pace.
    private static var pushBytesLimit: Int { 4 << 20 }

    /// The size limit of the cache for keys that this node has accessed but does not own.
    ///
    /// During a network partition, the cache lets a write supersede the earlier values of those keys.
    private static var cacheBytesLimit: Int { 16 << 20 }
    private static var cacheMilliseconds: Int64 { 600_000 }

    /// The idle timeout after which an unpolled change feed is dropped.
    private static var watchMilliseconds: Int64 { 60_000 }

    /// The interval at which the clock is written to disk while any entry can expire.
    ///
    /// It limits how much a crash can delay expiry.
    private static var clockRecordMilliseconds: Int64 { 5_000 }

    /// The time at which the next step is due if there is no input and no write.
    package var deadline: Int64 { self.requests.reduce(self.nextHeartbeat) { min($0, $1.retryAt) } }

    package mutating func step(_ inputs: [Input], at moment: Moment) -> Output {
        self.moment = moment
        var recordsClock = false
        for input in inputs {
            // Publish local writes first, because a reply must not contain a counter cell that can still be mutated in
            // place.
            self.publishWrites()
            switch input {
            case .members(let members): self.use(members)
            case .received(let message, let node): self.receive(message, from: node)
            case .request(let number, let collection, let operation): self.begin(number, operation, in: collection)
            case .stop:
                self.endRequests()
                recordsClock = self.header != nil
            }
        }
        self.advanceRequests()
        self.publishWrites()
        if moment.now >= self.nextHeartbeat { recordsClock = self.heartbeat() || recordsClock }
        self.sendPulls()
        self.recordHeader(isForced: recordsClock)
        for node in self.peers.keys.sorted() {
            guard let sections = self.peers[node]?.takeSections(), !sections.isEmpty else { continue }
            self.output.messages.append((node, EventualMessage(stamp: self.stamp, sections: sections)))
        }
        return exchange(&self.output, with: Output())
    }

    mutating func send(_ body: EventualMessage.Body, of collection: Int, to node: UInt32) {
        let section = EventualMessage.Section(collection: self.collections[collection].declaration, body: body)
        self.peers[node]?.sections.append(section)
    }

    func isReachable(_ node: UInt32) -> Bool {
        self.peers[node].map { self.moment.now - $0.lastSeenAt < Self.silenceMilliseconds } ?? false
    }

    // MARK: Local writes

    private mutating func publishWrites() {
        for id in exchange(&self.dirty, with: []) {
            let position = self.collections[id.collection].makeShard(id.bucket)
            let delta = self.collections[id.collection].shards[position].takeDelta()
            self.collections[id.collection].shards[position].changedAt = self.moment.now
            self.output.records.append(self.record(delta, in: id.collection))
            self.output.needsSync = true
            if !self.isOwner(self.node, of: id.bucket, in: id.collection) { self.startHandoff(id.collection, position) }
            self.push(delta, of: id.collection)
        }
    }

    private mutating func push(_ delta: ShardDelta, of collection: Int) {
        guard !self.peers.isEmpty else { return }
        let replication = self.collections[collection].declaration.replication
        var nodes = Set(self.placement.owners(of: delta.bucket, replication: replication))
        nodes.formUnion(self.collections[collection].watchers)
        // A counter cell's writer deletes the cell after a reset, so it needs the delta even if it is not a replica.
        for entry in delta.entries { nodes.formUnion(entry.cells.compactMap { $0.target?.node }) }
        let byteCount = delta.byteCount
        for node in nodes.sorted() where self.isReachable(node) {
            guard let pushed = self.peers[node]?.pushedBytes, pushed + byteCount <= Self.pushBytesLimit else {
                continue
            }
            self.peers[node]?.pushedBytes += byteCount
            self.send(.push(delta), of: collection, to: node)
        }
    }

    // MARK: Members

    /// Updates the cluster membership.
    ///
    /// This may also be called before the first step.
    package mutating func use(_ members: EventualMembers) {
        guard members != self.placement.members else { return }
        self.placement = Placement(members)
        var peers: [UInt32: Peer] = [:]
        for node in members.replicas + members.clients where node != self.node {
            peers[node] = self.peers[node] ?? Peer(lastSeenAt: self.moment.now, ticket: self.random.next() >> 3)
        }
        self.peers = peers
        for collection in self.collections.indices {
            self.collections[collection].watchers.removeAll { peers[$0] == nil }
            self.restartHandoffs(of: collection)
        }
    }

    /// Restarts the handoff of every bucket that this node holds but does not own.
    ///
    /// Earlier acknowledgements become invalid, because their sender may have transferred the bucket back in the
    /// meantime.
    mutating func restartHandoffs(of collection: Int) {
        for position in self.collections[collection].shards.indices {
            self.collections[collection].shards[position].handoff = 0
            let shard = self.collections[collection].shards[position]
            guard !shard.context.isEmpty, !self.isOwner(self.node, of: shard.bucket, in: collection) else { continue }
            self.startHandoff(collection, position)
        }
    }

    mutating func startHandoff(_ collection: Int, _ position: Int) {
        self.lastHandoff += 1
        self.collections[collection].shards[position].handoff = self.lastHandoff
    }

    // MARK: Time

    /// Performs periodic maintenance, and returns whether the clock must be written to disk.
    private mutating func heartbeat() -> Bool {
        let now = self.moment.now
        self.nextHeartbeat = now + Self.heartbeatMilliseconds
        // Sync deltas from other nodes periodically rather than individually, because their writers have already synced
        // them.
        self.output.needsSync = true
        // Nodes exchange no messages until a program uses a collection, so until then silence does not indicate a
        // failure.
        if self.collections.isEmpty { for node in self.peers.keys { self.peers[node]?.lastSeenAt = now } }
        var canExpire = false
        for collection in self.collections.indices {
            if let polledAt = self.collections[collection].feed?.polledAt, now - polledAt > Self.watchMilliseconds {
                self.collections[collection].feed = nil
            }
            canExpire = self.expire(collection) || canExpire
            self.publishWrites()
            self.handOffAndEvict(collection)
            for node in self.peers.keys.sorted() {
                let digest = self.rangeDigests(of: collection, sharedWith: node).reduce(0, &+)
                let isWatching = self.collections[collection].feed != nil
                self.send(.summary(digest: digest, isWatching: isWatching), of: collection, to: node)
            }
        }
        return canExpire && now - (self.header?.now ?? now) >= Self.clockRecordMilliseconds
    }

    /// Removes expired entries, and returns whether any remaining entry may still expire.
    private mutating func expire(_ collection: Int) -> Bool {
        let (now, writer) = (self.moment.now, self.writer)
        var canExpire = false
        for position in self.collections[collection].shards.indices {
            let expiry = self.collections[collection].shards[position].nextExpiry
            canExpire = canExpire || expiry != Cell.never
            if expiry <= now { self.update(collection, position) { $0.expire(at: now, writer: writer, observer: $1) } }
        }
        return canExpire
    }

    private mutating func handOffAndEvict(_ collection: Int) {
        let declaration = self.collections[collection].declaration
        if self.placement.isFull(declaration.replication), self.isOwner(self.node, of: 0, in: collection) { return }
        let isScanned = self.requests.contains { $0.collection == collection && $0.key == nil }
        var cachedBytes = 0
        for position in self.collections[collection].shards.indices {
            let shard = self.collections[collection].shards[position]
            if shard.handoff != 0 {
                // Send the handoff request to all owners, because some may not know yet that they own the bucket.
                for node in self.placement.owners(of: shard.bucket, replication: declaration.replication) {
                    if self.isReachable(node) { self.send(.offer(bucket: shard.bucket), of: collection, to: node) }
                }
                continue
            }
            let id = ShardID(collection: collection, bucket: shard.bucket)
            guard !isScanned, !shard.hasCounted, !shard.context.isEmpty,
                !self.isHolder(self.node, of: shard.bucket, in: collection),
                !self.peers.values.contains(where: { $0.pulling.contains(id) })
            else { continue }
            cachedBytes += shard.byteCount
            guard cachedBytes > Self.cacheBytesLimit || self.moment.now - shard.usedAt > Self.cacheMilliseconds else {
                continue
            }
            self.update(collection, position) { shard, _ in shard.evict() }
            self.output.records.append(EventualRecord(.evicted(declaration, bucket: shard.bucket)))
        }
    }
}
