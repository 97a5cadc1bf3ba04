internal import WireFormat

/// How many items a queue has.
package struct QueueExtent: Hashable, Sendable {
    /// Those that the next who ask get.
    package var freeCount = 0

    /// Given to somebody until a deadline.
    package var heldCount = 0

    /// Those that come later.
    package var delayedCount = 0

    /// Nil where none is free.
    package var first: QueueItem?

    package var count: Int { self.freeCount + self.heldCount + self.delayedCount }

    /// The items that are due, which excludes timers that have not fired.
    package var waitingCount: Int { self.freeCount + self.heldCount }

    package init() {}
}

/// What people want to know of the data, and what a copy of them needs.
extension DataStore {
    /// How much a space has.
    package struct SpaceSize: Hashable, Sendable {
        package var rowCount = 0
        package var itemCount = 0

        /// As it counts against the quota.
        package var byteCount = 0
    }

    /// A piece of the data that another store can take.
    package struct Entry: Hashable, Sendable {
        package enum Kind: Hashable, Sendable {
            case row
            case item
        }

        package let kind: Kind
        package let key: DataKey
        package let content: [UInt8]

        /// How long a row stays, or until when an item waits; nil where it has no deadline.
        package let milliseconds: Int64?

        package init(_ kind: Kind, _ key: DataKey, _ content: [UInt8], milliseconds: Int64?) {
            self.kind = kind
            self.key = key
            self.content = content
            self.milliseconds = milliseconds
        }

        /// Has a store take it.
        package var operation: DataTransaction.Operation {
            switch self.kind {
            case .row: .set(self.key, self.content, milliseconds: self.milliseconds)
            case .item: .append(self.key, self.content, milliseconds: self.milliseconds ?? 0)
            }
        }
    }

    /// By space.
    ///
    /// Looks at every bucket, which takes a moment where there is much.
    package var sizes: [String: SpaceSize] {
        var sizes = self.bytes.mapValues { SpaceSize(byteCount: $0) }
        for (space, shard) in self.buckets.lazy.flatMap(\.shards) {
            sizes[space, default: SpaceSize()].rowCount += shard.rows.count
            sizes[space, default: SpaceSize()].itemCount += shard.queues.values.reduce(0) { $0 + $1.count }
        }
        return sizes
    }

    package func extent(of queue: DataKey) -> QueueExtent {
        self.buckets[queue.bucket].shards[queue.space]?.queues[queue]?.extent ?? QueueExtent()
    }

    /// The queues of a space with the numbers of their items, in no certain order.
    package func queueSizes(in space: String) -> [(queue: DataKey, count: Int)] {
        self.buckets.flatMap { $0.shards[space]?.queues.map { ($0.key, $0.value.count) } ?? [] }
    }

    /// The queues of a space with their numbers of free, held and delayed items, in no certain order.
    package func extents(in space: String) -> [(queue: DataKey, extent: QueueExtent)] {
        self.buckets.flatMap { $0.shards[space]?.queues.map { ($0.key, $0.value.extent) } ?? [] }
    }

    /// What a bucket has of one kind, by space and key, and items in their order.
    ///
    /// An item that somebody holds is free in a copy, in its old place: nobody can say there that it is done.
    package func entries(_ kind: Entry.Kind, inBucket number: Int, of isWanted: (String) -> Bool) -> [Entry] {
        let bucket = self.buckets[number]
        let shards = bucket.shards.filter { isWanted($0.key) }.sorted { $0.key < $1.key }.map(\.value)
        switch kind {
        case .row:
            return shards.flatMap { $0.rows.sorted { $0.key < $1.key } }.map { key, row in
                Entry(.row, key, row.value, milliseconds: self.rest(of: bucket.timetable[.row(key)]))
            }
        case .item:
            return shards.flatMap { $0.queues.sorted { $0.key < $1.key } }.flatMap { key, queue in
                let free = (Array(queue.ready) + queue.held.values).sorted { $0.number < $1.number }
                return free.map { Entry(.item, key, $0.content, milliseconds: nil) }
                    + queue.delayed.sorted { $0.key < $1.key }.map { number, content in
                        Entry(
                            .item,
                            key,
                            content,
                            milliseconds: self.rest(of: bucket.timetable[.item(key, number)])
                        )
                    }
            }
        }
    }

    private func rest(of deadline: Timetable.Deadline?) -> Int64? {
        deadline.map { max(1, $0.isRunning ? $0.milliseconds - self.time : $0.milliseconds) }
    }
}

extension ItemQueue {
    var count: Int { self.ready.count + self.held.count + self.delayed.count }

    fileprivate var extent: QueueExtent {
        var extent = QueueExtent()
        extent.freeCount = self.ready.count
        extent.heldCount = self.held.count
        extent.delayedCount = self.delayed.count
        extent.first = self.ready.first
        return extent
    }
}

extension QueueExtent {
    func write(to writer: inout MessageWriter) {
        for count in [self.freeCount, self.heldCount, self.delayedCount] { writer.write(UInt64(count)) }
        writer.write(self.first) { item, writer in item.write(to: &writer) }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        self.freeCount = Int(clamping: try reader.read(UInt64.self))
        self.heldCount = Int(clamping: try reader.read(UInt64.self))
        self.delayedCount = Int(clamping: try reader.read(UInt64.self))
        self.first = try reader.readOptional { reader throws(MessageError) in try QueueItem(from: &reader) }
        try reader.end()
    }
}
