internal import DequeModule

/// A buffer of a program's asynchronous writes, grouped into batches of one transaction each.
package struct WriteBacklog: Sendable {
    package struct Portion: Sendable {
        package private(set) var operations: [DataTransaction.Operation] = []
        package private(set) var notes: [[UInt8]] = []
        private var byteCount = 0

        /// Whether the batch must be committed in its own transaction instead of waiting to be merged into the next
        /// one.
        fileprivate var isDue = false

        private static let bytesLimit = 256 << 10
        private static let operationsLimit = 1_000

        fileprivate var isFull: Bool {
            self.byteCount >= Self.bytesLimit || self.operations.count >= Self.operationsLimit
        }

        fileprivate mutating func add(_ operations: [DataTransaction.Operation], _ notes: [[UInt8]], isUrgent: Bool) {
            self.operations += operations
            self.notes += notes
            for note in notes { self.byteCount += note.count }
            for operation in operations { self.byteCount += operation.byteCount }
            self.isDue = self.isDue || isUrgent || self.isFull
        }
    }

    private var portions = Deque<Portion>()

    private static let portionsLimit = 16

    package init() {}

    /// Whether the backlog is full, so that the program must wait before adding more writes.
    package var isFull: Bool { self.portions.count >= Self.portionsLimit }
    package var hasDue: Bool { self.portions.first?.isDue == true }

    /// Adds operations that must commit atomically.
    ///
    /// Set `isUrgent` if another party may be waiting for them.
    package mutating func add(_ operations: [DataTransaction.Operation], noting notes: [[UInt8]], isUrgent: Bool) {
        if self.portions.last?.isFull != false { self.portions.append(Portion()) }
        self.portions[self.portions.count - 1].add(operations, notes, isUrgent: isUrgent)
    }

    /// Marks all buffered writes to be committed without further delay.
    package mutating func hurry() { if !self.portions.isEmpty { self.portions[self.portions.count - 1].isDue = true } }

    package var first: Portion? { self.portions.first }

    package mutating func takeFirst() -> Portion? { self.portions.popFirst() }
}

extension DataTransaction.Operation {
    /// The number of bytes that the operation adds to a store.
    package var byteCount: Int {
        switch self {
        case .set(let key, let content, _), .replace(let key, let content), .append(let key, let content, _):
            DataStore.cost(key, content)
        case .remove, .renew, .renewLease, .take, .expect, .dequeue, .lease, .clear, .feed, .removeNamed, .skipVersions:
            0
        }
    }
}
