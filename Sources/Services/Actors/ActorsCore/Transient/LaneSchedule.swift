internal import DequeModule
package import Engine

/// A scheduler that decides which shard of a program runs the next round, and queues the input of shards until then.
///
/// Shards are not bound to threads. A thread that has written to an idle shard runs it next, which avoids waking
/// another thread.
package struct LaneSchedule: Sendable {
    /// A shard and its input, held exclusively by one thread until ``end(_:_:)``.
    package struct Round: Sendable {
        package let lane: Int
        package let inputs: [TransientActors.Input]
        package let batches: [[UInt8]]
        package let events: [TaskEvent]
    }

    /// The status of a shard after a round.
    package struct Status: Sendable {
        package fileprivate(set) var hasWork = false
        fileprivate var isIdle = true
        package fileprivate(set) var deadline: Int64?
        fileprivate var queuedBytes = 0
        fileprivate var heldBytes = 0
        fileprivate var messageCount = 0
        fileprivate var refusalCount = 0
    }

    private struct Lane {
        var inputs: [TransientActors.Input] = []
        var batches: [[UInt8]] = []
        var events: [TaskEvent] = []
        var status = Status()
        var isTaken = false

        /// The number of rounds so far.
        ///
        /// `takenBatches` has the batches of the round in progress.
        var roundCount = 0
        var takenBatches: [[UInt8]] = []

        var isFree: Bool {
            !self.isTaken
                && (self.status.hasWork || !self.batches.isEmpty || !self.inputs.isEmpty || !self.events.isEmpty)
        }
    }

    private var lanes: [Lane]

    /// The tasks that have not started.
    ///
    /// The next round of any shard takes them, so a long clause delays none of them.
    private var newTasks = Deque<TaskRequest>()

    /// Whether the shards know which nodes host the actors.
    ///
    /// Tasks wait until they do.
    private var knowsHomes = false
    private static let tasksPerRound = 32

    /// The index at which the search for a free shard starts, which rotates for fairness.
    private var next = 0
    package private(set) var takenCount = 0

    /// The size of the messages that wait for a round.
    ///
    /// `heldBytes` is the size of those that are blocked by a waiting clause.
    private var queuedBytes = 0
    private var heldBytes = 0
    package private(set) var roundCount: UInt64 = 0

    private static let crowdBytes = ActorLimits.waitingBytes / 8

    /// The size below which a batch is merged with the next one.
    private static let shortBytes = 16 << 10

    package init(laneCount: Int) { self.lanes = Array(repeating: Lane(), count: laneCount) }

    package var laneCount: Int { self.lanes.count }
    package var hasFree: Bool {
        self.lanes.contains { $0.isFree } || (self.hasNewTasks && self.takenCount < self.lanes.count)
    }
    private var hasNewTasks: Bool { self.knowsHomes && !self.newTasks.isEmpty }
    package var isIdle: Bool {
        self.takenCount == 0 && self.newTasks.isEmpty && self.lanes.allSatisfy { $0.status.isIdle && !$0.isFree }
    }
    package var deadline: Int64? { self.lanes.lazy.compactMap(\.status.deadline).min() }
    package var messageCount: Int { self.lanes.reduce(0) { $0 + $1.status.messageCount } }
    package var refusalCount: Int { self.lanes.reduce(0) { $0 + $1.status.refusalCount } }

    package var waitingBytes: Int { self.queuedBytes + self.heldBytes }

    /// Whether the top level must wait, to leave capacity for the messages that actors send.
    package var isCrowded: Bool { self.waitingBytes > Self.crowdBytes }

    /// Whether messages from the log and from other nodes are accepted.
    ///
    /// These include replies, which shorten backlogs.
    package var hasRoom: Bool { self.queuedBytes <= Self.crowdBytes && self.waitingBytes <= ActorLimits.waitingBytes }

    package mutating func add(_ batch: [UInt8], to lane: Int) {
        guard !batch.isEmpty else { return }
        self.queuedBytes += batch.count
        let last = self.lanes[lane].batches.count - 1
        if last >= 0, self.lanes[lane].batches[last].count + batch.count < Self.shortBytes {
            self.lanes[lane].batches[last] += batch
        } else {
            self.lanes[lane].batches.append(batch)
        }
    }

    /// Adds a message from the top level, or returns false if the top level must wait.
    package mutating func offer(_ row: Bytes, to lane: Int) -> Bool {
        guard !self.isCrowded else { return false }
        self.queuedBytes += row.count
        let last = self.lanes[lane].batches.count - 1
        if last >= 0, self.lanes[lane].batches[last].count < Self.shortBytes {
            unsafe self.lanes[lane].batches[last].append(contentsOf: row.buffer)
        } else {
            self.lanes[lane].batches.append(row.array)
        }
        return true
    }

    /// Returns the batches that a shard has not seen after `roundCount` rounds, including those of a round that was
    /// taken but has not started.
    package func batches(of lane: Int, after roundCount: Int) -> [[UInt8]] {
        (self.lanes[lane].roundCount > roundCount ? self.lanes[lane].takenBatches : []) + self.lanes[lane].batches
    }

    /// Queues an input for one shard, or for all shards if `lane` is nil.
    package mutating func add(_ input: TransientActors.Input, to lane: Int? = nil) {
        if case .homes(let homes) = input, homes != .unknown { self.knowsHomes = true }
        for place in self.lanes.indices where lane == nil || place == lane { self.lanes[place].inputs.append(input) }
    }

    package mutating func add(_ tasks: [TaskRequest]) { self.newTasks.append(contentsOf: tasks) }

    package mutating func add(_ outcome: CallOutcome, ticket: Int64, to lane: Int) {
        self.lanes[lane].events.append(.completed(ticket: ticket, outcome))
    }

    /// Removes the tasks that have not started.
    package mutating func takeNewTasks() -> [TaskRequest] { Array(exchange(&self.newTasks, with: [])) }

    /// Makes the shards whose deadline has passed runnable.
    package mutating func pass(to now: Int64) {
        for lane in self.lanes.indices where self.lanes[lane].status.deadline.map({ $0 <= now }) == true {
            (self.lanes[lane].status.hasWork, self.lanes[lane].status.deadline) = (true, nil)
        }
    }

    /// Takes the next runnable shard.
    ///
    /// If `isBrief` is true, the calling thread has other work and takes only a shard that has nothing but new
    /// messages.
    package mutating func take(isBrief: Bool) -> Round? {
        for offset in self.lanes.indices {
            let lane = (self.next + offset) % self.lanes.count
            guard self.lanes[lane].isFree || (self.hasNewTasks && !self.lanes[lane].isTaken) else { continue }
            guard !isBrief || (self.lanes[lane].inputs.isEmpty && !self.lanes[lane].status.hasWork) else { continue }
            let batches = exchange(&self.lanes[lane].batches, with: [])
            for batch in batches { self.lanes[lane].status.queuedBytes += batch.count }
            (self.lanes[lane].isTaken, self.lanes[lane].takenBatches) = (true, batches)
            self.lanes[lane].roundCount += 1
            (self.next, self.takenCount) = (lane + 1, self.takenCount + 1)
            self.roundCount += 1
            var events = exchange(&self.lanes[lane].events, with: [])
            let taskCount = self.knowsHomes ? min(self.newTasks.count, Self.tasksPerRound) : 0
            if taskCount > 0 { events.reserveCapacity(events.count + taskCount) }
            for _ in 0..<taskCount { events.append(.start(self.newTasks.removeFirst())) }
            return Round(
                lane: lane,
                inputs: exchange(&self.lanes[lane].inputs, with: []),
                batches: batches,
                events: events
            )
        }
        return nil
    }

    package mutating func end(_ lane: Int, _ status: Status) {
        self.queuedBytes += status.queuedBytes - self.lanes[lane].status.queuedBytes
        self.heldBytes += status.heldBytes - self.lanes[lane].status.heldBytes
        (self.lanes[lane].status, self.lanes[lane].isTaken) = (status, false)
        self.lanes[lane].takenBatches = []
        self.takenCount -= 1
    }
}

extension TransientActors {
    package var status: LaneSchedule.Status {
        LaneSchedule.Status(
            hasWork: self.hasWork,
            isIdle: self.isIdle,
            deadline: self.deadline,
            queuedBytes: self.lane.waitingBytes,
            heldBytes: self.heldBytes,
            messageCount: self.messageCount,
            refusalCount: self.refusalCount
        )
    }
}
