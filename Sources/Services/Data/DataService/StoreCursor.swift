package import DataCore
internal import WireFormat

/// A page of records read from a queue or change feed, starting after a given position.
package struct CursorPage: Sendable {
    package struct Record: Hashable, Sendable {
        package let position: UInt64

        /// The key of a changed entry, or nil for a queue item.
        package let key: [UInt8]?

        /// The value, or nil if the entry was removed.
        package let value: [UInt8]?
    }

    package internal(set) var records: [Record] = []

    /// The position after which the next page starts.
    package internal(set) var through: UInt64

    /// A lower bound on the number of records after this page, or 0 if this is the last page.
    package internal(set) var remainingCount: UInt64 = 0

    /// Whether the store has more records, but provides them only after an acknowledgement.
    package internal(set) var isBlocked = false
}

/// A stream's registration as the reader of a queue or of a map's changes.
///
/// The store retains every record until it is acknowledged. Records are never skipped silently: a read fails if the
/// records after the requested position are no longer available.
package protocol StoreCursor: Sendable {
    /// The numbers that identify the registration in checkpoints.
    var identity: [UInt64] { get }

    func read(after position: UInt64) throws(StoreFailure) -> CursorPage

    /// Allows the store to discard the records up to and including the given position.
    ///
    /// Those records must already be covered by a checkpoint.
    func acknowledge(through position: UInt64) throws(StoreFailure)

    /// Keeps the records up to the given position from other consumers, for the duration of a ``QueueClaim``.
    func claim(through position: UInt64) throws(StoreFailure)

    /// Removes the registration.
    ///
    /// Call this only when no later run can resume from it.
    func release() throws(StoreFailure)
}

/// A cursor that reads the snapshot and the changes of a map from a change feed.
package struct MapCursor: StoreCursor {
    private let client: StoreClient
    private let id: UInt64
    private let openedAt: UInt64

    package var identity: [UInt64] { [self.id, self.openedAt] }

    /// Registers a feed under a random identifier.
    package init(_ client: StoreClient, map: String, id: UInt64, limitBytes: Int) throws(StoreFailure) {
        try client.perform([.feed(id, .open(space: DataKey.space(ofMap: map), limitBytes: limitBytes))])
        guard let page = try client.read(.feed(id, after: .max), FeedPage.read) else { throw Self.historyGone }
        (self.client, self.id, self.openedAt) = (client, id, page.openedAt)
    }

    /// Resumes a registration, or returns nil if `identity` does not identify a feed.
    package init?(_ client: StoreClient, identity: [UInt64]) {
        guard identity.count == 2 else { return nil }
        (self.client, self.id, self.openedAt) = (client, identity[0], identity[1])
    }

    private static let historyGone = StoreFailure(
        "the changes that this stream has not read yet are no longer available: they exceeded :retain, the store "
            + "dropped them to free space for other readers, or this is a different store; start the stream without "
            + "its checkpoint to read a new snapshot",
        isTransient: false
    )

    package func read(after position: UInt64) throws(StoreFailure) -> CursorPage {
        var page = try self.page(after: position)
        // Copy the snapshot on demand, so that copying never runs ahead of the reader.
        if page.changes.isEmpty, page.mayCopy {
            try self.client.perform([.feed(self.id, .copy)])
            page = try self.page(after: position)
        }
        var result = CursorPage(through: position + UInt64(page.changes.count))
        result.records = page.changes.enumerated().map { index, change in
            CursorPage.Record(position: position + 1 + UInt64(index), key: Array(change.key.key), value: change.value)
        }
        result.remainingCount = page.newest - min(result.through, page.newest) + (page.hasSnapshot ? 0 : 1)
        result.isBlocked = page.changes.isEmpty && !page.hasSnapshot && !page.mayCopy
        return result
    }

    private func page(after position: UInt64) throws(StoreFailure) -> FeedPage {
        guard let page = try self.client.read(.feed(self.id, after: position), FeedPage.read),
            page.openedAt == self.openedAt, position <= page.newest
        else { throw Self.historyGone }
        guard page.acknowledged <= position else {
            let message =
                "the changes after this checkpoint were discarded when a later checkpoint completed; resume from the "
                + "newest checkpoint, or start the stream without one to read a new snapshot"
            throw StoreFailure(message, isTransient: false)
        }
        return page
    }

    package func acknowledge(through position: UInt64) throws(StoreFailure) {
        try self.client.perform([.feed(self.id, .acknowledge(through: position))])
    }

    /// Does nothing, because every feed has its own copy of the changes.
    package func claim(through position: UInt64) throws(StoreFailure) {}

    package func release() throws(StoreFailure) { try self.client.perform([.feed(self.id, .close)]) }
}

/// A cursor that reads the items in a queue without dequeuing them, and removes them when they are acknowledged.
///
/// A registration row identifies the single stream that reads the queue, and the last item that the stream has removed.
package struct QueueCursor: StoreCursor {
    private let client: StoreClient
    private let queue: DataKey
    private let registration: DataKey
    private let id: UInt64

    /// The maximum number of consecutive conflicts with other consumers when removing items.
    private static let conflictLimit = 16

    package var identity: [UInt64] { [self.id] }

    /// Resumes a registration, or returns nil if `identity` does not identify a queue's reader.
    package init?(_ client: StoreClient, queue name: String, identity: [UInt64]) {
        guard identity.count == 1, let queue = DataKey(queue: name),
            let registration = DataKey(KeySpace.queueReaders.rawValue, name.utf8)
        else { return nil }
        (self.client, self.queue, self.registration, self.id) = (client, queue, registration, identity[0])
    }

    /// Returns the reader of each queue in a store, with the last item that it has removed and the first that remains.
    package static func readers(in store: DataStore) -> [(id: UInt64, removed: UInt64, first: UInt64?)] {
        let rows = (0..<DataKey.bucketCount).flatMap { bucket in
            store.entries(.row, inBucket: bucket) { $0 == KeySpace.queueReaders.rawValue }
        }
        return rows.compactMap { row in
            var reader = MessageReader(row.content)
            guard let id = try? reader.read(UInt64.self), let removed = try? reader.read(UInt64.self),
                let queue = DataKey(queue: String(decoding: row.key.key, as: UTF8.self))
            else { return nil }
            return (id, removed, store.extent(of: queue).first?.number)
        }
    }

    /// Registers this stream as the queue's reader, replacing any previous one.
    package func register() throws(StoreFailure) {
        for _ in 0..<Self.conflictLimit {
            let row = try self.client.row(self.registration)
            if self.removed(in: row) != nil { return }
            let reads = [DataTransaction.Read(self.registration, version: row?.version ?? 0)]
            switch try self.client.commit(DataTransaction(reads: reads, operations: [self.marking(0)])) {
            case .done: return
            case .conflict: continue
            case let outcome: throw StoreClient.failure(outcome)
            }
        }
        throw Self.contention
    }

    package func read(after position: UInt64) throws(StoreFailure) -> CursorPage {
        let items: (elements: [QueueItem], isLast: Bool) = try self.claimItems(after: position)
        // Check progress after the read, because the read is valid only if no items were removed before it.
        let (removed, version) = try self.progress()
        guard removed <= position else {
            let message =
                "the items after this checkpoint were removed when a later checkpoint completed; resume from the "
                + "newest checkpoint, or start the stream without one"
            throw StoreFailure(message, isTransient: false)
        }
        var page = CursorPage(through: items.elements.last?.number ?? position)
        page.records = items.elements.filter { $0.attempt == 0 }.map {
            CursorPage.Record(position: $0.number, key: nil, value: $0.content)
        }
        let returned = items.elements.filter { $0.attempt > 0 }
        // Move redelivered items to the end of the queue. On a conflict, the next acknowledgement moves them.
        if !returned.isEmpty { _ = try self.remove(returned, version: version) }
        page.remainingCount = items.isLast && returned.isEmpty ? 0 : 1
        return page
    }

    package func acknowledge(through position: UInt64) throws(StoreFailure) {
        var conflictCount = 0
        while conflictCount < Self.conflictLimit {
            let version = try self.progress().version
            let covered = try self.items(after: 0).elements.prefix { $0.number <= position }
            guard !covered.isEmpty else { return }
            conflictCount = try self.remove(Array(covered), version: version) ? 0 : conflictCount + 1
        }
        throw Self.contention
    }

    package func release() throws(StoreFailure) {}

    package func claim(through position: UInt64) throws(StoreFailure) {
        _ = try self.progress()
        guard let key = QueueClaim.key(of: self.queue),
            let operation = QueueClaim.operation(on: self.queue, through: position)
        else { return }
        for _ in 0..<Self.conflictLimit {
            // The condition keeps a delayed request from replacing a later claim.
            let reads = [DataTransaction.Read(key, version: try self.client.row(key)?.version ?? 0)]
            switch try self.client.commit(DataTransaction(reads: reads, operations: [operation])) {
            case .done: return
            case .conflict: continue
            case let outcome: throw StoreClient.failure(outcome)
            }
        }
        throw Self.contention
    }

    /// Claims a page, and reads it again, because another consumer may have taken an item before the claim.
    private func claimItems(after position: UInt64) throws(StoreFailure) -> (elements: [QueueItem], isLast: Bool) {
        guard let last = try self.items(after: position).elements.last?.number else { return ([], true) }
        try self.claim(through: last)
        let page: DataPage<QueueItem> = try self.items(after: position)
        let claimed: [QueueItem] = page.elements.filter { $0.number <= last }
        return (claimed, page.isLast && claimed.count == page.elements.count)
    }

    /// Removes items that have been read.
    ///
    /// Returns false if the transaction conflicts.
    ///
    /// An item whose lease has expired returns to its old position, which the stream may already have passed. Such an
    /// item is therefore moved to the end of the queue instead of being read in place.
    private func remove(_ items: [QueueItem], version: UInt64) throws(StoreFailure) -> Bool {
        var operations = items.map {
            DataTransaction.Operation.take(self.queue, number: $0.number, attempt: $0.attempt)
        }
        operations += items.filter { $0.attempt > 0 }.map { .append(self.queue, $0.content, milliseconds: 0) }
        if let last = items.last(where: { $0.attempt == 0 }) { operations.append(self.marking(last.number)) }
        let reads = [DataTransaction.Read(self.registration, version: version)]
        switch try self.client.commit(DataTransaction(reads: reads, operations: operations)) {
        case .done: return true
        case .conflict, .missing: return false
        case let outcome: throw StoreClient.failure(outcome)
        }
    }

    private func items(after number: UInt64) throws(StoreFailure) -> DataPage<QueueItem> {
        try self.client.read(.items(self.queue, after: number)) { try DataStore.items(from: $0) }
    }

    private static let contention = StoreFailure("other consumers keep changing the queue", isTransient: true)

    private func progress() throws(StoreFailure) -> (removed: UInt64, version: UInt64) {
        guard let row = try self.client.row(self.registration), let removed = self.removed(in: row) else {
            let message =
                "another stream has started to read the queue, or the queue is in a different store; only one stream "
                + "can read a queue, so stop the other one and start this one without its checkpoint"
            throw StoreFailure(message, isTransient: false)
        }
        return (removed, row.version)
    }

    /// Returns the number of the last removed item, or nil if the row does not belong to this reader.
    private func removed(in row: DataStore.Row?) -> UInt64? {
        var reader = MessageReader(row?.value ?? [])
        return (try? reader.read(UInt64.self)) == self.id ? try? reader.read(UInt64.self) : nil
    }

    private func marking(_ removed: UInt64) -> DataTransaction.Operation {
        var writer = MessageWriter()
        writer.write(self.id)
        writer.write(removed)
        return .set(self.registration, writer.bytes, milliseconds: nil)
    }
}
