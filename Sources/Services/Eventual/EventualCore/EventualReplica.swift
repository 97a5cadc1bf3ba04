internal import CoreTypes
package import Engine
package import FluentSyntax

/// One node's replica of the eventually consistent maps, counters and sets, including all replication logic.
///
/// Reads and writes of local keys are direct calls. ``step(_:at:)`` turns the writes since the last step into records
/// and messages (`docs/decisions/0091-eventual-collections-have-no-tombstones.md`).
package struct EventualReplica: Sendable {
    /// The node's current clock values, in milliseconds.
    package struct Moment: Sendable {
        /// A monotonic clock that continues after a restart, used for timeouts and expiry.
        package var now: Int64

        /// The wall-clock time, which is used only to order concurrent puts.
        package var wall: Int64

        package init(now: Int64, wall: Int64) { (self.now, self.wall) = (now, wall) }
    }

    package enum Input: Sendable {
        case members(EventualMembers)
        case received(EventualMessage, from: UInt32)

        /// An operation on remotely stored keys.
        ///
        /// Its result appears in ``Output/replies`` under the same request number.
        case request(UInt64, collection: Int, Operation)

        /// The node is stopping, so pending requests must complete now.
        case stop
    }

    package enum Operation: Sendable {
        case read([UInt8])

        /// A write.
        ///
        /// Unchecked writes come from transactions that have already committed, so they are never rejected.
        case write([UInt8], EventualChange, isChecked: Bool)
        case scan(prefix: [UInt8])

        /// A scan of all keys that also returns their times to live.
        case export
    }

    /// The disk writes and messages that a replica step produces.
    ///
    /// The records must be written, and synced if `needsSync` is set, before any message is sent. This ensures that a
    /// node never reuses the identifier of a write that another node has seen.
    package struct Output: Sendable {
        package var records: [EventualRecord] = []
        package var needsSync = false
        package var messages: [(node: UInt32, message: EventualMessage)] = []
        package var replies: [(request: UInt64, result: Result<[EventualRow], EvaluationError.Code>)] = []
        package var warnings: [String] = []
    }

    struct ShardID: Hashable, Sendable {
        let collection: Int
        let bucket: Int
    }

    /// The maximum number of collections that programs may open.
    ///
    /// A node accepts up to four times as many from other nodes.
    package static let collectionsLimit = 1_024

    /// The limit on the estimated memory use of a node's data.
    ///
    /// Once it is reached, puts and new counters are rejected.
    package static let bytesLimit = 4 << 30

    package let node: UInt32
    var writer: UInt64
    var random: SplitMix64

    /// The hybrid logical clock, with milliseconds in the upper bits and a counter in the lower 16.
    var stamp: UInt64 = 0
    var placement = Placement(EventualMembers(replicas: []))
    var collections: [StoredCollection] = []
    private var indexes: [[UInt8]: Int] = [:]
    package internal(set) var byteCount = 0

    /// The shards with local writes that have not yet been added to a replication delta.
    var dirty: [ShardID] = []
    var peers: [UInt32: Peer] = [:]
    var requests: [Request] = []
    var lastHandoff: UInt64
    var nextHeartbeat = Int64.min

    /// The most recently written or restored log header.
    var header: EventualRecord.Header?

    /// The output that the current step has accumulated.
    var output = Output()
    var moment = Moment(now: 0, wall: 0)

    /// Creates an empty replica.
    ///
    /// The seed must be different each time that the node starts.
    package init(node: UInt32, seed: UInt64) {
        var random = SplitMix64(seed: seed)
        self.node = node
        self.writer = UInt64(node) << 32 | random.next() >> 32
        self.lastHandoff = random.next() >> 3
        self.random = random
    }

    /// Whether the next step has local writes to record.
    package var isDirty: Bool { !self.dirty.isEmpty }

    // MARK: Collections

    /// The collections that any node has opened.
    package var declarations: [EventualCollection] { self.collections.map(\.declaration) }

    /// Returns the index of the given collection, creating the collection if necessary.
    package mutating func open(_ declaration: EventualCollection) throws(EvaluationError.Code) -> Int {
        guard let index = self.index(of: declaration, limit: Self.collectionsLimit) else {
            throw .host(
                message: "cannot create \(declaration.name): a cluster can have at most \(Self.collectionsLimit) "
                    + "eventually consistent maps, counters and sets; use the keys of one map instead"
            )
        }
        return index
    }

    /// Returns the index of a collection, creating it if necessary.
    ///
    /// If programs disagree about the replication factor, the highest value applies.
    mutating func index(of declaration: EventualCollection, limit: Int = 4 * Self.collectionsLimit) -> Int? {
        let name = [declaration.kind.rawValue] + declaration.name.utf8
        if self.indexes[name] == nil {
            guard self.collections.count < limit else { return nil }
            self.indexes[name] = self.collections.count
            self.collections.append(StoredCollection(EventualCollection(declaration.kind, declaration.name)))
        }
        guard let index = self.indexes[name] else { return nil }
        if declaration.replication > self.collections[index].declaration.replication {
            self.collections[index].declaration = declaration
            self.output.records.append(EventualRecord(.declared(declaration)))
            self.restartHandoffs(of: index)
        }
        return index
    }

    @inline(__always)
    func isOwner(_ node: UInt32, of bucket: Int, in collection: Int) -> Bool {
        self.placement.isOwner(node, of: bucket, replication: self.collections[collection].declaration.replication)
    }

    /// Returns whether a node replicates a bucket, either because it owns the bucket or because it watches the
    /// collection.
    func isHolder(_ node: UInt32, of bucket: Int, in collection: Int) -> Bool {
        if self.isOwner(node, of: bucket, in: collection) { return true }
        return node == self.node
            ? self.collections[collection].feed != nil : self.collections[collection].watchers.contains(node)
    }

    // MARK: Reads

    /// Reads a key.
    ///
    /// Returns nil if the key is stored on other nodes, in which case the caller must submit a request.
    package func read(_ key: [UInt8], in collection: Int, now: () -> Int64) -> EventualValue?? {
        let key = HashedKey(key)
        guard self.isOwner(self.node, of: key.bucket, in: collection) else { return .none }
        return .some(self.value(of: key, in: collection, now: now))
    }

    /// Implements ``EventualStore/copyValue(of:in:to:)``.
    func copyValue(of key: Bytes, hash: UInt64, in collection: Int, to buffer: inout ByteBuffer) -> Bool {
        let bucket = HashedKey.bucket(of: hash)
        guard self.isOwner(self.node, of: bucket, in: collection),
            let position = self.collections[collection].position(of: bucket)
        else { return false }
        return self.collections[collection].shards[position].table.copyValue(of: key, hash: hash, to: &buffer)
    }

    @inline(__always)
    func value(of key: HashedKey, in collection: Int, now: () -> Int64) -> EventualValue? {
        guard let position = self.collections[collection].position(of: key.bucket) else { return nil }
        return self.collections[collection].shards[position].cells(of: key).value(at: now)
    }

    /// Returns the entries in no particular order.
    ///
    /// Returns nil if some are stored on other nodes, in which case the caller must submit a request.
    package func scan(_ collection: Int, prefix: [UInt8], now: Int64) -> [EventualRow]? {
        guard self.placement.isFull(self.collections[collection].declaration.replication),
            self.isOwner(self.node, of: 0, in: collection)
        else { return nil }
        return self.rows(of: collection, prefix: prefix, now: now)
    }

    func rows(of collection: Int, prefix: [UInt8], now: Int64, withExpiry: Bool = false) -> [EventualRow] {
        var rows: [EventualRow] = []
        for shard in self.collections[collection].shards {
            for entry in shard.table.entries where entry.key.bytes.starts(with: prefix) {
                guard let value = entry.cells.value(at: { now }) else { continue }
                // A concurrent put that outlives the visible one keeps the key alive.
                let expiry = withExpiry ? entry.cells.map(\.expiry).max() ?? Cell.never : Cell.never
                let milliseconds = expiry == Cell.never ? nil : max(1, expiry - now)
                rows.append(EventualRow(key: entry.key.bytes, value: value, milliseconds: milliseconds))
            }
        }
        return rows
    }

    /// Returns a collection's changes after the given position.
    ///
    /// The replica keeps recording changes as long as this method is called regularly.
    package mutating func changes(of collection: Int, after position: UInt64?, now: Int64) -> EventualChanges {
        var feed = self.collections[collection].feed.take() ?? ChangeFeed(start: self.random.next() >> 3, now: now)
        feed.polledAt = now
        self.collections[collection].feed = feed
        return feed.changes(after: position)
    }

    // MARK: Writes

    /// Writes a key.
    ///
    /// Returns false if the key is stored on other nodes, in which case the caller must submit a request.
    ///
    /// The clocks are not read if an increment can be merged in place into the previous one.
    package mutating func write(
        _ change: EventualChange,
        to key: [UInt8],
        in collection: Int,
        isChecked: Bool = true,
        at moment: () -> Moment
    ) throws(EvaluationError.Code) -> Bool {
        let key = HashedKey(key)
        if case .increment(let amount) = change, self.requests.isEmpty || isChecked,
            self.incrementInPlace(key, by: amount, in: collection)
        {
            return true
        }
        guard self.isOwner(self.node, of: key.bucket, in: collection) else { return false }
        try self.apply(change, to: key, in: collection, isChecked: isChecked, at: moment())
        return true
    }

    /// Increments this node's counter cell for a key in place.
    ///
    /// Returns false if there is no such cell or it has already been published in a delta.
    mutating func incrementInPlace(_ key: HashedKey, by amount: Int128, in collection: Int) -> Bool {
        guard let position = self.collections[collection].position(of: key.bucket),
            self.collections[collection].shards[position].incrementInPlace(key, by: amount, writer: self.writer)
        else { return false }
        self.report(key, in: collection, at: position)
        return true
    }

    mutating func apply(
        _ change: EventualChange,
        to key: HashedKey,
        in collection: Int,
        isChecked: Bool,
        at moment: Moment
    ) throws(EvaluationError.Code) {
        if isChecked {
            let old = self.value(of: key, in: collection) { moment.now }
            try change.check(against: old)
            if case .put = change {
                try self.checkCapacity()
            } else if old == nil, change != .remove {
                try self.checkCapacity()
            }
        }
        let position = self.collections[collection].makeShard(key.bucket)
        if case .put = change { self.stamp = max(self.stamp + 1, UInt64(min(max(moment.wall, 0), 1 << 44)) << 16) }
        let (writer, stamp) = (self.writer, self.stamp)
        self.update(collection, position) { shard, observer in
            let existed = observer != nil && shard.cells(of: key).watchedValue != nil
            switch change {
            case .put(let bytes, let milliseconds):
                let expiry = milliseconds.map { moment.now + min($0, Int64(CompactReader.numberLimit) / 4) }
                shard.put(key, .value(bytes, stamp: stamp, expiry: expiry ?? Cell.never), writer: writer)
            case .increment(let amount): shard.increment(key, by: amount, writer: writer)
            case .remove: shard.remove(key, writer: writer)
            }
            shard.usedAt = moment.now
            if existed || change != .remove { observer?(key.bytes, shard.cells(of: key).watchedValue) }
        }
    }

    package func checkCapacity() throws(EvaluationError.Code) {
        guard self.byteCount >= Self.bytesLimit else { return }
        throw .host(
            message:
                "cannot write: the eventually consistent data on this node has reached \(Self.bytesLimit >> 30) GiB; "
                + "remove entries, give them a :ttl, or add nodes"
        )
    }

    private mutating func report(_ key: HashedKey, in collection: Int, at position: Int) {
        guard self.collections[collection].feed != nil else { return }
        let value = self.collections[collection].shards[position].cells(of: key).watchedValue
        self.collections[collection].feed?.append(EventualRow(key: key.bytes, value: value))
    }

    /// Modifies a shard, and updates the replica's size and its list of dirty shards.
    @discardableResult
    mutating func update<Result>(
        _ collection: Int,
        _ position: Int,
        _ body: (inout Shard, Shard.Observer?) -> Result
    ) -> Result {
        let wasDirty = self.collections[collection].shards[position].isDirty
        self.byteCount -= self.collections[collection].shards[position].byteCount
        let result = self.collections[collection].update(position, body)
        self.byteCount += self.collections[collection].shards[position].byteCount
        if !wasDirty, self.collections[collection].shards[position].isDirty {
            let bucket = self.collections[collection].shards[position].bucket
            self.dirty.append(ShardID(collection: collection, bucket: bucket))
        }
        return result
    }

    // MARK: Metrics

    package var entryCount: Int { self.collections.reduce(0) { $1.shards.reduce($0) { $0 + $1.table.entries.count } } }

    /// Whether this node may hold the only copy of some keys, so that it must not leave the cluster yet.
    package var isNeeded: Bool {
        let isReplica = self.placement.members.replicas.contains(self.node)
        return self.isDirty || self.handoffCount > 0 || isReplica && self.entryCount > 0
    }

    /// The number of buckets whose writes still have to be handed off to a replica.
    package var handoffCount: Int {
        self.collections.reduce(0) { $0 + $1.shards.count { $0.handoff != 0 } }
    }
}
