internal import Engine

/// This node's part of one map, counter or set.
struct StoredCollection: Sendable {
    var declaration: EventualCollection

    /// The shards, one for each bucket that has been used.
    var shards: [Shard] = []
    private var positions = [Int16](repeating: -1, count: HashedKey.bucketCount)

    /// The change feed, or nil unless a program on this node watches the collection.
    var feed: ChangeFeed?

    /// The other nodes that watch the collection, and therefore receive all of its buckets.
    var watchers: [UInt32] = []

    init(_ declaration: EventualCollection) { self.declaration = declaration }

    @inline(__always)
    func position(of bucket: Int) -> Int? { self.positions[bucket] < 0 ? nil : Int(self.positions[bucket]) }

    mutating func makeShard(_ bucket: Int) -> Int {
        if let position = self.position(of: bucket) { return position }
        self.positions[bucket] = Int16(self.shards.count)
        self.shards.append(Shard(bucket: bucket))
        return self.shards.count - 1
    }

    func shard(_ bucket: Int) -> Shard { self.position(of: bucket).map { self.shards[$0] } ?? Shard(bucket: bucket) }

    /// Modifies a shard, and appends the resulting value changes to the change feed.
    mutating func update<Result>(_ position: Int, _ body: (inout Shard, Shard.Observer?) -> Result) -> Result {
        guard var feed = self.feed.take() else { return body(&self.shards[position], nil) }
        defer { self.feed = feed }
        return body(&self.shards[position]) { feed.append(EventualRow(key: $0, value: $1)) }
    }
}

/// The recent changes of a collection on this node, in the order in which they became visible.
struct ChangeFeed: Sendable {
    /// The feed's size limit.
    ///
    /// When it is exceeded, the older half of the changes is dropped.
    ///
    /// A watcher that needs the dropped changes is notified of the gap.
    private static let bytesLimit = 8 << 20
    private static let pageLimit = 1_000
    private static let pageBytesLimit = 1 << 20

    private var rows: [EventualRow] = []
    private var byteCount = 0

    /// The position before the first row.
    ///
    /// It is initialised randomly, so that positions from another feed can be detected.
    private var start: UInt64
    var polledAt: Int64

    init(start: UInt64, now: Int64) { (self.start, self.polledAt) = (start, now) }

    private static func byteCount(of row: EventualRow) -> Int {
        guard case .bytes(let bytes)? = row.value else { return row.key.count + Cell.overheadBytes }
        return row.key.count + bytes.count + Cell.overheadBytes
    }

    mutating func append(_ row: EventualRow) {
        self.rows.append(row)
        self.byteCount += Self.byteCount(of: row)
        guard self.byteCount > Self.bytesLimit else { return }
        let dropped = self.rows.count / 2
        for row in self.rows[..<dropped] { self.byteCount -= Self.byteCount(of: row) }
        self.rows.removeFirst(dropped)
        self.start += UInt64(dropped)
    }

    func changes(after position: UInt64?) -> EventualChanges {
        let end = self.start + UInt64(self.rows.count)
        guard let position else { return EventualChanges(rows: [], position: end) }
        guard (self.start...end).contains(position) else { return EventualChanges(rows: nil, position: end) }
        var page: [EventualRow] = []
        var byteCount = 0
        for row in self.rows[Int(position - self.start)...].prefix(Self.pageLimit) {
            guard byteCount < Self.pageBytesLimit else { break }
            byteCount += Self.byteCount(of: row)
            page.append(row)
        }
        return EventualChanges(rows: page, position: position + UInt64(page.count))
    }
}
