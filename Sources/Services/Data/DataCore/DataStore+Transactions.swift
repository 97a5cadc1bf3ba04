/// The execution of a ``DataTransaction``.
extension DataStore {
    mutating func commit(_ transaction: DataTransaction, at index: UInt64) -> DataOutcome {
        let outcome = self.refusal(of: transaction) ?? self.applyOperations(of: transaction, at: index)
        self.reservations.update(for: transaction, after: outcome, at: index)
        return outcome
    }

    private mutating func applyOperations(of transaction: DataTransaction, at index: UInt64) -> DataOutcome {
        var items: [QueueItem?] = []
        for (place, operation) in transaction.operations.enumerated() {
            let stamp = Stamp(index: index, change: place)
            switch operation {
            case .set(let key, let value, let milliseconds):
                self.set(key, value, stamp)
                self.setDeadline(milliseconds, of: .row(key), in: key.bucket, stamp)
            case .replace(let key, let value): self.set(key, value, stamp)
            case .remove(let key): self.remove(key)
            case .renew(let key, let milliseconds):
                guard self[key] != nil else { continue }
                self.setDeadline(milliseconds, of: .row(key), in: key.bucket, stamp)
            case .append(let key, let content, let milliseconds): self.append(content, to: key, milliseconds, stamp)
            case .take(let key, let number, _):
                _ = self.take(from: key) { $0.remove(number) }
            case .renewLease(let key, let number, let attempt, let milliseconds):
                let held = self.buckets[key.bucket].shards[key.space]?.queues[key]?.held[number]
                if held?.attempt == attempt {
                    self.setDeadline(milliseconds, of: .item(key, number), in: key.bucket, stamp)
                }
            case .expect: continue
            case .dequeue(let key): items.append(self.takeFirst(from: key))
            case .lease(let key, let milliseconds, let attemptLimit, let failures):
                items.append(self.lease(key, milliseconds, attemptLimit, failures, stamp))
            case .clear(let space, let buckets): self.clear(space, buckets)
            case .feed(let id, let action): self.feeds.perform(action, on: id, in: self.buckets, at: index)
            case .removeNamed(let key, let name):
                let numbers = self.buckets[key.bucket].shards[key.space]?.queues[key]?.numbers(named: name)
                for number in numbers ?? [] { _ = self.take(from: key) { $0.cancel(number) } }
            case .skipVersions(let version): self.skipVersions(to: version)
            }
        }
        return .done(version: index, items: items)
    }

    /// Validates a transaction and returns the reason for rejecting it, or nil if the whole transaction can be applied.
    private func refusal(of transaction: DataTransaction) -> DataOutcome? {
        if let read = transaction.reads.firstIndex(where: { (self[$0.key]?.version ?? 0) != $0.version }) {
            return .conflict(read: read)
        }
        var taken: Set<TakenItem> = []
        var addedBytes = 0
        for (place, operation) in transaction.operations.enumerated() {
            switch operation {
            case .set(let key, let content, _), .replace(let key, let content), .append(let key, let content, _):
                addedBytes += Self.cost(key, content)
            case .take(let key, let number, let attempt):
                guard self.item(number, attempt: attempt, of: key) != nil,
                    taken.insert(TakenItem(queue: key, number: number)).inserted
                else { return .missing(operation: place) }
            case .expect(let key, let after, let number):
                guard (self.firstItem(of: key, after: after)?.number ?? 0) == number else {
                    return .missing(operation: place)
                }
            case .remove, .renew, .renewLease, .dequeue, .lease, .clear, .feed, .removeNamed, .skipVersions: continue
            }
        }
        if !self.reservations.isEmpty, self.reservations.blocks(transaction) { return .deferred }
        let quota = taken.isEmpty ? self.quota : self.quota.withReserve
        // If usage is well below the quota, skip computing how much space the transaction frees.
        guard self.byteCount + addedBytes > min(quota.spaceBytes, quota.storeBytes) else { return nil }
        return self.exceeds(quota, transaction) ? .full : nil
    }

    private func exceeds(_ quota: Quota, _ transaction: DataTransaction) -> Bool {
        var growth: [String: Int] = [:]
        for operation in transaction.operations {
            switch operation {
            case .set(let key, let value, _), .replace(let key, let value):
                let before = self[key].map { Self.cost(key, $0.value) } ?? 0
                growth[key.space, default: 0] += Self.cost(key, value) - before
            case .append(let key, let content, _): growth[key.space, default: 0] += Self.cost(key, content)
            case .take(let key, let number, let attempt):
                growth[key.space, default: 0] -=
                    self.item(number, attempt: attempt, of: key).map { Self.cost(key, $0.content) } ?? 0
            case .expect, .remove, .renew, .renewLease, .dequeue, .lease, .clear, .feed, .removeNamed, .skipVersions:
                continue
            }
        }
        let isFull = growth.contains { space, bytes in
            bytes > 0 && self.bytes[space, default: 0] + bytes > quota.spaceBytes
        }
        let total = growth.values.reduce(0, +)
        return isFull || (total > 0 && self.byteCount + total > quota.storeBytes)
    }

    private func item(_ number: UInt64, attempt: UInt16, of queue: DataKey) -> QueueItem? {
        self.buckets[queue.bucket].shards[queue.space]?.queues[queue]?.item(number, attempt: attempt)
    }

    private struct TakenItem: Hashable {
        let queue: DataKey
        let number: UInt64
    }

    private mutating func set(_ key: DataKey, _ value: [UInt8], _ stamp: Stamp) {
        let before = self.change(key) { $0.rows.updateValue(Row(value: value, version: stamp.index), forKey: key) }
        self.count(Self.cost(key, value) - (before.map { Self.cost(key, $0.value) } ?? 0), in: key.space)
        self.noteChange(of: key, to: value)
    }

    private mutating func append(_ content: [UInt8], to key: DataKey, _ milliseconds: Int64, _ stamp: Stamp) {
        self.count(Self.cost(key, content), in: key.space)
        guard milliseconds > 0 else {
            let item = QueueItem(number: stamp.rawValue, content: content, attempt: 0)
            self.changes.add(.queue(key))
            return self.change(key) { $0.queues[key, default: ItemQueue()].append(item) }
        }
        self.change(key) { $0.queues[key, default: ItemQueue()].delay(content, number: stamp.rawValue) }
        self.setDeadline(milliseconds, of: .item(key, stamp.rawValue), in: key.bucket, stamp)
    }

    private mutating func takeFirst(from key: DataKey) -> QueueItem? {
        let claimed: UInt64 = self.lastClaimed(in: key)
        return self.take(from: key) { $0.removeFirst(after: claimed) }
    }

    private mutating func take(from key: DataKey, _ body: (inout ItemQueue) -> QueueItem?) -> QueueItem? {
        let item = self.change(key) { shard -> QueueItem? in
            guard let place = shard.queues.index(forKey: key) else { return nil }
            defer { if shard.queues.values[place].isEmpty { shard.queues.remove(at: place) } }
            return body(&shard.queues.values[place])
        }
        self.tidy(key)
        guard let item else { return nil }
        self.count(-Self.cost(key, item.content), in: key.space)
        self.setDeadline(nil, of: .item(key, item.number), in: key.bucket)
        return item
    }

    /// Leases the first available item, moving items that have exhausted their delivery attempts to `failures`.
    private mutating func lease(
        _ key: DataKey,
        _ milliseconds: Int64,
        _ attemptLimit: UInt16,
        _ failures: DataKey,
        _ stamp: Stamp
    ) -> QueueItem? {
        while var item = self.takeFirst(from: key) {
            guard item.attempt < attemptLimit else {
                item.attempt = 0
                self.count(Self.cost(failures, item.content), in: failures.space)
                self.change(failures) { [item] in $0.queues[failures, default: ItemQueue()].insert(item) }
                self.changes.add(.queue(failures))
                continue
            }
            item.attempt += 1
            self.count(Self.cost(key, item.content), in: key.space)
            self.change(key) { [item] in $0.queues[key, default: ItemQueue()].hold(item) }
            self.setDeadline(milliseconds, of: .item(key, item.number), in: key.bucket, stamp)
            return item
        }
        return nil
    }

    private mutating func clear(_ space: String, _ buckets: Range<Int>) {
        for bucket in buckets {
            guard let shard = self.buckets[bucket].shards.removeValue(forKey: space) else { continue }
            self.count(-shard.bytes, in: space)
            for key in shard.rows.all.map(\.key).sorted() {
                self.setDeadline(nil, of: .row(key), in: bucket)
                self.noteChange(of: key, to: nil)
            }
            for (key, queue) in shard.queues {
                for number in Array(queue.held.keys) + queue.delayed.keys {
                    self.setDeadline(nil, of: .item(key, number), in: bucket)
                }
            }
        }
    }
}
