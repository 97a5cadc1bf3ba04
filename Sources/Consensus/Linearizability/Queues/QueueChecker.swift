/// A checker that finds anomalies in a history of queue operations.
///
/// Each queue is checked separately.
///
/// It reports no false positives. If some dequeues never returned, it may miss an anomaly that those dequeues could
/// explain.
///
/// - Complexity: O(*n* log *n*)
///
/// Source: Henzinger, Sezgin, Vafeiadis, "Aspect-Oriented Linearizability Proofs", 2013: a complete queue history is
/// linearizable if none of a few patterns occurs.
package struct QueueChecker: Sendable {
    /// Whether the queues must be first-in, first-out.
    package var isOrdered: Bool

    package init(isOrdered: Bool = true) {
        self.isOrdered = isOrdered
    }

    /// Returns at most one anomaly of each kind, from the first queue that has anomalies.
    package func check(_ history: [QueueOperation]) -> [QueueAnomaly] {
        let queues = Dictionary(grouping: history, by: \.queue).sorted { $0.key < $1.key }
        for (_, operations) in queues {
            let anomalies = QueueAudit(operations, isOrdered: self.isOrdered).anomalies
            if !anomalies.isEmpty { return anomalies }
        }
        return []
    }
}

/// The analysis of one queue, based on the periods during which each value was definitely in the queue.
private struct QueueAudit {
    /// An enqueued value, with the operation that dequeued it, if any.
    private struct Item {
        let enqueue: QueueOperation
        let dequeue: QueueOperation?

        /// The time by which the value had definitely been enqueued, or `Int64.max` if the enqueue never returned.
        var enqueuedAt: Int64 { self.enqueue.returnedAt ?? .max }
    }

    /// A dequeue whose result proves that all values enqueued before `time` had left the queue when it returned.
    private struct Witness {
        let time: Int64
        let dequeue: QueueOperation

        var end: Int64 { self.dequeue.returnedAt ?? .max }
    }

    /// A period during which the queue was definitely not empty.
    private struct Stay {
        /// The operation that enqueued the first value in this period.
        let enqueue: QueueOperation
        var end: Int64

        var start: Int64 { self.enqueue.returnedAt ?? .max }
    }

    private let isOrdered: Bool
    private var items: [Item] = []
    private var emptyDequeues: [QueueOperation] = []

    /// The invocation times of the dequeues that never returned, each of which may have removed a value.
    private var openDequeues: [Int64] = []
    private var invented: QueueAnomaly?
    private var doubled: QueueAnomaly?

    init(_ operations: [QueueOperation], isOrdered: Bool) {
        self.isOrdered = isOrdered
        var enqueues: [Int64: QueueOperation] = [:]
        for operation in operations {
            if case .enqueue(let value) = operation.action { enqueues[value] = operation }
        }
        var dequeues: [Int64: QueueOperation] = [:]
        for operation in operations {
            guard case .dequeue(let value) = operation.action else { continue }
            guard let end = operation.returnedAt else {
                self.openDequeues.append(operation.invokedAt)
                continue
            }
            guard let value else {
                self.emptyDequeues.append(operation)
                continue
            }
            if enqueues[value].map({ $0.invokedAt > end }) ?? true {
                self.invented = self.invented ?? .invented(operation)
            }
            if let first = dequeues.updateValue(operation, forKey: value) {
                self.doubled = self.doubled ?? .doubled(first, operation)
            }
        }
        self.openDequeues.sort()
        self.items = enqueues.map { Item(enqueue: $0.value, dequeue: dequeues[$0.key]) }
            .sorted { $0.enqueue.invokedAt < $1.enqueue.invokedAt }
    }

    var anomalies: [QueueAnomaly] {
        let found = [self.invented, self.doubled, self.lost, self.isOrdered ? self.overtaken : nil].compactMap(\.self)
        // A lost value also causes a wrongly empty dequeue, so report the latter only if there is no other anomaly.
        return found.isEmpty ? [self.missed].compactMap(\.self) : found
    }

    /// A lost-value anomaly, or nil if the unfinished dequeues could account for all missing values.
    private var lost: QueueAnomaly? {
        var witnesses = self.emptyDequeues.map { Witness(time: $0.invokedAt, dequeue: $0) }
        if self.isOrdered {
            witnesses += self.items.compactMap { item in
                item.dequeue.map { Witness(time: item.enqueue.invokedAt, dequeue: $0) }
            }
        }
        witnesses.sort { $0.time < $1.time }
        /// A suffix minimum: for each index, the earliest-ending witness at or after that index.
        var earliest = witnesses
        for index in earliest.indices.dropLast().reversed() where earliest[index + 1].end < earliest[index].end {
            earliest[index] = earliest[index + 1]
        }
        let missing = self.items.compactMap { item -> (enqueue: QueueOperation, witness: Witness)? in
            guard item.dequeue == nil, item.enqueue.returnedAt != nil else { return nil }
            let index = witnesses.partition { $0.time > item.enqueuedAt }
            return index < earliest.count ? (item.enqueue, earliest[index]) : nil
        }
        for (index, item) in missing.sorted(by: { $0.witness.end < $1.witness.end }).enumerated() {
            guard index < self.openDequeues.count, self.openDequeues[index] < item.witness.end else {
                return .lost(item.enqueue, witness: item.witness.dequeue)
            }
        }
        return nil
    }

    private var overtaken: QueueAnomaly? {
        let dequeued = self.items.compactMap { item in item.dequeue.map { (enqueue: item.enqueue, dequeue: $0) } }
        let acknowledged = self.items.filter { $0.dequeue != nil }.sorted { $0.enqueuedAt < $1.enqueuedAt }
        var next = 0
        /// Among the values enqueued before the current one, the value that was dequeued last.
        var last: (enqueue: QueueOperation, dequeue: QueueOperation)?
        for item in dequeued {
            while next < acknowledged.count, acknowledged[next].enqueuedAt < item.enqueue.invokedAt {
                let former = acknowledged[next]
                if let dequeue = former.dequeue, dequeue.invokedAt > last?.dequeue.invokedAt ?? .min {
                    last = (former.enqueue, dequeue)
                }
                next += 1
            }
            if let last, let end = item.dequeue.returnedAt, end < last.dequeue.invokedAt {
                return .overtaken(enqueues: [last.enqueue, item.enqueue], dequeues: [item.dequeue, last.dequeue])
            }
        }
        return nil
    }

    /// A missed-value anomaly, or nil if no dequeue reported an empty queue while the queue was definitely non-empty.
    private var missed: QueueAnomaly? {
        let stays = self.items.map { item in
            Stay(enqueue: item.enqueue, end: item.dequeue?.invokedAt ?? self.openDequeues.first ?? .max)
        }
        var joined: [Stay] = []
        for stay in stays.filter({ $0.start < $0.end }).sorted(by: { $0.start < $1.start }) {
            if let last = joined.last, stay.start < last.end {
                joined[joined.count - 1].end = max(last.end, stay.end)
            } else {
                joined.append(stay)
            }
        }
        for dequeue in self.emptyDequeues {
            let next = joined.partition { $0.start >= dequeue.invokedAt }
            guard next > 0, let end = dequeue.returnedAt, end < joined[next - 1].end else { continue }
            return .missed(dequeue, enqueue: joined[next - 1].enqueue)
        }
        return nil
    }
}
