internal import DequeModule
package import Engine

/// Decides which lane of a program has its next round, and keeps what comes for lanes meanwhile.
///
/// Lanes don't belong to threads: whoever has written to an idle lane runs it next, which spares waking another thread.
package struct LaneSchedule: Sendable {
    /// A lane that somebody has for itself until ``end(_:_:)``.
    package struct Round: Sendable {
        package let lane: Int
        package let inputs: [TransientActors.Input]
        package let batches: [[UInt8]]
        package let events: [TaskEvent]
    }

    /// How a lane is doing behind a round.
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

        /// Its rounds so far, and the batches of the one that hasn't ended.
        var roundCount = 0
        var takenBatches: [[UInt8]] = []

        var isFree: Bool {
            !self.isTaken
                && (self.status.hasWork || !self.batches.isEmpty || !self.inputs.isEmpty || !self.events.isEmpty)
        }
    }

    private var lanes: [Lane]

    /// Tasks that have not started; the next round of any lane takes them, so a long clause delays none.
    private var newTasks = Deque<TaskRequest>()

    /// Tasks wait until the lanes know on which nodes the actors live.
    private var knowsHomes = false
    private static let tasksPerRound = 32

    /// Where the search for a free lane begins, so that each gets its turn.
    private var next = 0
    package private(set) var takenCount = 0

    /// Of the letters that wait for a round, and of those that wait behind a clause.
    private var queuedBytes = 0
    private var heldBytes = 0
    package private(set) var roundCount: UInt64 = 0

    private static let crowdBytes = ActorLimits.waitingBytes / 8

    /// A batch that is shorter takes the next one in.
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

    /// Whether the top level has to wait, so that actors have room for their letters.
    package var isCrowded: Bool { self.waitingBytes > Self.crowdBytes }

    /// Whether letters may come from the log and from other nodes: answers are among them, which shorten backlogs.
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

    /// Adds a letter of the top level, unless that has to wait.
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

    /// Those that a lane doesn't have yet when it has had so many rounds: one may be taken, and not begun.
    package func batches(of lane: Int, after roundCount: Int) -> [[UInt8]] {
        (self.lanes[lane].roundCount > roundCount ? self.lanes[lane].takenBatches : []) + self.lanes[lane].batches
    }

    /// `lane`: Nil for all.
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

    /// Lanes get a round whose time has come.
    package mutating func pass(to now: Int64) {
        for lane in self.lanes.indices where self.lanes[lane].status.deadline.map({ $0 <= now }) == true {
            (self.lanes[lane].status.hasWork, self.lanes[lane].status.deadline) = (true, nil)
        }
    }

    /// `isBrief`: For a thread with other duties, which takes only a lane that has nothing but new letters.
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
