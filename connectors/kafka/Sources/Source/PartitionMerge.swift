internal import ConnectorKit

/// A state machine that interleaves the messages of a reader's partitions by their timestamps.
///
/// Brokers send a backlog in large pieces of each partition. The merge holds a piece until the other partitions have
/// caught up with it, and always keeps the order within a partition. Times are milliseconds since 1970.
///
/// Source: docs/decisions/0160-exactly-once-output-is-ordered-by-event-time.md
struct PartitionMerge {
    private struct Queue {
        var messages: [StreamMessage] = []
        var head = 0

        /// The time since which other partitions have waited for this one.
        var awaitedSince: Int64?

        /// The time at which the partition was last found to have no unread messages.
        var drainedAt: Int64?

        var isEmpty: Bool { self.head == self.messages.count }
    }

    /// The disorder that is not corrected, so that messages leave in runs and a live source never waits.
    static let tolerance: Int64 = 200

    /// How long a burst of old messages waits for the other partitions to announce theirs, and the preceding silence.
    static let settlingTime: Int64 = 200
    private static let burstSilence: Int64 = 1_000

    /// How long a partition is awaited, because an open transaction or a failed leader can block it.
    static let waitLimit: Int64 = 2_000

    /// The memory that librdkafka and the merge use for a message, besides its key and value.
    static let messageBytes = 384

    /// The memory of the held messages, beyond which the merge waits for no partition.
    private let bytesLimit: Int
    private var queues: [Queue] = []
    private var count = 0
    private var byteCount = 0

    /// The timestamp that all partitions are known to have reached.
    private var reached: Int64?
    private var addedAt: Int64?
    private var burstAt: Int64 = 0

    init(memoryBytes: Int) { self.bytesLimit = memoryBytes }

    mutating func addPartition() { self.queues.append(Queue()) }

    func holdsMessages(of partition: Int) -> Bool { !self.queues[partition].isEmpty }

    mutating func add(_ message: StreamMessage, now: Int64) {
        if self.addedAt.map({ now - $0 >= Self.burstSilence }) ?? true { self.burstAt = now }
        self.addedAt = now
        self.queues[message.split].messages.append(message)
        self.queues[message.split].awaitedSince = nil
        self.count += 1
        self.byteCount += Self.size(of: message)
    }

    /// Appends the messages that no older one can still precede.
    ///
    /// `hasUnread` returns whether the broker may have more messages for a partition.
    mutating func release(into block: MessageBlock, now: Int64, hasUnread: (Int) -> Bool) {
        while self.count > 0, !block.isFull {
            var oldest = Int64.max
            for queue in self.queues where !queue.isEmpty {
                oldest = min(oldest, Self.time(of: queue.messages[queue.head], now: now) ?? self.reached ?? now)
            }
            if self.reached.map({ oldest > $0 + Self.tolerance }) ?? true {
                guard self.isFull || self.mayAdvance(to: oldest, now: now, hasUnread) else { return }
                self.reached = oldest
            }
            let reached = min(self.reached ?? oldest, oldest)
            self.reached = reached
            for index in self.queues.indices where !self.queues[index].isEmpty {
                self.release(index, upTo: reached + Self.tolerance, into: block, now: now)
            }
        }
    }

    /// Returns the held messages, which the reader must free.
    mutating func removeAll() -> [StreamMessage] {
        defer { (self.queues, self.count, self.byteCount) = (self.queues.map { _ in Queue() }, 0, 0) }
        return self.queues.flatMap { $0.messages[$0.head...] }
    }

    private var isFull: Bool { self.byteCount >= self.bytesLimit }

    private mutating func mayAdvance(to time: Int64, now: Int64, _ hasUnread: (Int) -> Bool) -> Bool {
        var mayAdvance = now - time <= Self.burstSilence || !(0..<Self.settlingTime).contains(now - self.burstAt)
        for index in self.queues.indices where self.queues[index].isEmpty && self.queues[index].drainedAt != now {
            guard hasUnread(index) else {
                (self.queues[index].awaitedSince, self.queues[index].drainedAt) = (nil, now)
                continue
            }
            let since = self.queues[index].awaitedSince ?? now
            self.queues[index].awaitedSince = since
            if (0..<Self.waitLimit).contains(now - since) { mayAdvance = false }
        }
        return mayAdvance
    }

    private mutating func release(_ index: Int, upTo limit: Int64, into block: MessageBlock, now: Int64) {
        var queue = exchange(&self.queues[index], with: Queue())
        var space = block.capacity - block.count
        while space > 0, !queue.isEmpty, Self.time(of: queue.messages[queue.head], now: now) ?? 0 <= limit {
            block.append(queue.messages[queue.head])
            self.byteCount -= Self.size(of: queue.messages[queue.head])
            (queue.head, space, self.count) = (queue.head + 1, space - 1, self.count - 1)
        }
        if 2 * queue.head >= queue.messages.count {
            queue.messages.removeSubrange(..<queue.head)
            queue.head = 0
        }
        self.queues[index] = queue
    }

    /// Returns a message's timestamp, unless it is in the future and would hold back its partition.
    private static func time(of message: StreamMessage, now: Int64) -> Int64? {
        guard let time = message.timestamp, time <= now else { return nil }
        return time
    }

    private static func size(of message: StreamMessage) -> Int {
        unsafe Self.messageBytes + (message.value?.count ?? 0) + (message.key?.count ?? 0)
    }
}
