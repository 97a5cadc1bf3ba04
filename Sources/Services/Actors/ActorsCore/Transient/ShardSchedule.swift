internal import DequeModule
package import Engine

/// A scheduler that decides which of a program's shards runs next, and queues each shard's input until it runs.
///
/// Shards are not bound to threads. A thread that has sent messages to an idle shard runs that shard next, which avoids
/// waking another thread.
package struct ShardSchedule: Sendable {
    /// A shard and its input, held exclusively by one thread until ``end(_:_:)``.
    package struct Round: Sendable {
        package let shard: Int
        package let inputs: [TransientActors.Input]
        package let batches: [[UInt8]]
        package let events: [TaskEvent]
    }

    /// The status of a shard after a round.
    package struct Status: Sendable {
        package fileprivate(set) var hasWork = false

        /// Whether the round sent messages to other shards, but too few to keep them busy.
        package fileprivate(set) var feedsOtherShards = false
        fileprivate var isIdle = true
        package fileprivate(set) var deadline: Int64?
        fileprivate var queuedBytes = 0
        fileprivate var heldBytes = 0
        fileprivate var messageCount = 0
        fileprivate var refusalCount = 0
    }

    private struct Shard {
        var inputs: [TransientActors.Input] = []
        var batches: [[UInt8]] = []
        var events: [TaskEvent] = []
        var status = Status()
        var isTaken = false

        /// The number of rounds that the shard has started.
        ///
        /// `takenBatches` holds the batches of the round in progress.
        var roundCount = 0
        var takenBatches: [[UInt8]] = []

        var isFree: Bool {
            !self.isTaken
                && (self.status.hasWork || !self.batches.isEmpty || !self.inputs.isEmpty || !self.events.isEmpty)
        }
    }

    private var shards: [Shard]

    /// The tasks that have not started.
    ///
    /// Whichever shard runs next picks them up, so a slow clause on one shard does not delay them.
    private var newTasks = Deque<TaskRequest>()

    /// Whether the shards have received the assignment of actors to nodes.
    ///
    /// Tasks do not start until then.
    private var knowsHomes = false
    private static let tasksPerRound = 32

    /// The index at which the search for a runnable shard starts.
    ///
    /// It rotates for fairness.
    private var next = 0
    package private(set) var takenCount = 0

    /// The total size of the messages that are waiting for their shard to run.
    ///
    /// `heldBytes` is the total size of the messages queued for actors whose clauses are suspended.
    private var queuedBytes = 0
    private var heldBytes = 0
    package private(set) var roundCount: UInt64 = 0

    private static let crowdBytes = ActorLimits.waitingBytes / 8

    /// The size below which a batch is merged with the next one.
    private static let shortBytes = 16 << 10

    package init(shardCount: Int) { self.shards = Array(repeating: Shard(), count: shardCount) }

    package var shardCount: Int { self.shards.count }
    package var hasFree: Bool {
        self.shards.indices.contains { self.shards[$0].isFree }
            || (self.hasNewTasks && self.takenCount < self.shards.count)
    }
    private var hasNewTasks: Bool { self.knowsHomes && !self.newTasks.isEmpty }
    package var isIdle: Bool {
        self.takenCount == 0 && self.newTasks.isEmpty && self.shards.allSatisfy { $0.status.isIdle && !$0.isFree }
    }
    package var deadline: Int64? { self.shards.lazy.compactMap(\.status.deadline).min() }
    package var messageCount: Int { self.shards.reduce(0) { $0 + $1.status.messageCount } }
    package var refusalCount: Int { self.shards.reduce(0) { $0 + $1.status.refusalCount } }

    package var waitingBytes: Int { self.queuedBytes + self.heldBytes }

    /// Whether the program's top-level code must pause sending, to reserve capacity for messages between actors.
    package var isCrowded: Bool { self.waitingBytes > Self.crowdBytes }

    /// Whether there is capacity for messages from the log and from other nodes.
    ///
    /// These messages include replies, which help to drain backlogs.
    package var hasCapacity: Bool {
        self.queuedBytes <= Self.crowdBytes && self.waitingBytes <= ActorLimits.waitingBytes
    }

    package mutating func add(_ batch: [UInt8], to shard: Int) {
        guard !batch.isEmpty else { return }
        self.queuedBytes += batch.count
        let last = self.shards[shard].batches.count - 1
        if last >= 0, self.shards[shard].batches[last].count + batch.count < Self.shortBytes {
            self.shards[shard].batches[last] += batch
        } else {
            self.shards[shard].batches.append(batch)
        }
    }

    /// Enqueues a message from the program's top-level code.
    ///
    /// Returns false if backpressure requires the sender to wait.
    package mutating func offer(_ row: Bytes, to shard: Int) -> Bool {
        guard !self.isCrowded else { return false }
        self.queuedBytes += row.count
        let last = self.shards[shard].batches.count - 1
        if last >= 0, self.shards[shard].batches[last].count < Self.shortBytes {
            unsafe self.shards[shard].batches[last].append(contentsOf: row.buffer)
        } else {
            self.shards[shard].batches.append(row.array)
        }
        return true
    }

    /// Returns the batches that were still unprocessed after the shard's first `roundCount` rounds.
    ///
    /// This includes the batches of a round that has been claimed but not started.
    package func batches(of shard: Int, after roundCount: Int) -> [[UInt8]] {
        (self.shards[shard].roundCount > roundCount ? self.shards[shard].takenBatches : []) + self.shards[shard].batches
    }

    /// Queues an input for one shard, or for all shards if `shard` is nil.
    package mutating func add(_ input: TransientActors.Input, to shard: Int? = nil) {
        if case .homes(let homes) = input, homes != .unknown { self.knowsHomes = true }
        for place in self.shards.indices where shard == nil || place == shard {
            self.shards[place].inputs.append(input)
        }
    }

    package mutating func add(_ tasks: [TaskRequest]) { self.newTasks.append(contentsOf: tasks) }

    package mutating func add(_ outcome: CallOutcome, ticket: Int64, to shard: Int) {
        self.shards[shard].events.append(.completed(ticket: ticket, outcome))
    }

    /// Removes the tasks that have not started.
    package mutating func takeNewTasks() -> [TaskRequest] { Array(exchange(&self.newTasks, with: [])) }

    /// Marks each shard whose deadline has passed as runnable.
    package mutating func pass(to now: Int64) {
        for shard in self.shards.indices where self.shards[shard].status.deadline.map({ $0 <= now }) == true {
            (self.shards[shard].status.hasWork, self.shards[shard].status.deadline) = (true, nil)
        }
    }

    /// Claims the next runnable shard.
    ///
    /// If `isBrief` is true, the calling thread has other work to do, and claims only a shard whose sole work is new
    /// messages. The search starts at `preferred`. Pass it only if other threads are available to run the other shards.
    package mutating func take(isBrief: Bool, preferring preferred: Int? = nil) -> Round? {
        for offset in self.shards.indices {
            let shard = ((preferred ?? self.next) + offset) % self.shards.count
            guard self.shards[shard].isFree || (self.hasNewTasks && !self.shards[shard].isTaken) else { continue }
            guard !isBrief || (self.shards[shard].inputs.isEmpty && !self.shards[shard].status.hasWork) else {
                continue
            }
            let batches = exchange(&self.shards[shard].batches, with: [])
            for batch in batches { self.shards[shard].status.queuedBytes += batch.count }
            (self.next, self.shards[shard].takenBatches) = (shard + 1, batches)
            self.begin(shard)
            var events = exchange(&self.shards[shard].events, with: [])
            let taskCount = self.knowsHomes ? min(self.newTasks.count, Self.tasksPerRound) : 0
            if taskCount > 0 { events.reserveCapacity(events.count + taskCount) }
            for _ in 0..<taskCount { events.append(.start(self.newTasks.removeFirst())) }
            return Round(
                shard: shard,
                inputs: exchange(&self.shards[shard].inputs, with: []),
                batches: batches,
                events: events
            )
        }
        return nil
    }

    /// Claims a shard for a request that bypasses the queue.
    ///
    /// Returns false if the shard has any other work, which the request must not overtake, or if the sender must wait.
    package mutating func takeIfIdle(_ shard: Int) -> Bool {
        guard !self.shards[shard].isTaken, !self.shards[shard].isFree, !self.isCrowded else { return false }
        self.begin(shard)
        return true
    }

    private mutating func begin(_ shard: Int) {
        self.shards[shard].isTaken = true
        self.shards[shard].roundCount += 1
        self.takenCount += 1
        self.roundCount += 1
    }

    /// Ends a round that has changed nothing in the shard's status except its total number of messages.
    package mutating func end(_ shard: Int, messageCount: Int) {
        (self.shards[shard].status.messageCount, self.shards[shard].isTaken) = (messageCount, false)
        self.takenCount -= 1
    }

    package mutating func end(_ shard: Int, _ status: Status) {
        self.queuedBytes += status.queuedBytes - self.shards[shard].status.queuedBytes
        self.heldBytes += status.heldBytes - self.shards[shard].status.heldBytes
        (self.shards[shard].status, self.shards[shard].isTaken) = (status, false)
        self.shards[shard].takenBatches = []
        self.takenCount -= 1
    }
}

extension TransientActors {
    package var status: ShardSchedule.Status {
        ShardSchedule.Status(
            hasWork: self.hasWork,
            feedsOtherShards: self.feedsOtherShards,
            isIdle: self.isIdle,
            deadline: self.deadline,
            queuedBytes: self.shard.waitingBytes,
            heldBytes: self.heldBytes,
            messageCount: self.messageCount,
            refusalCount: self.refusalCount
        )
    }
}
