internal import CoreTypes
internal import FluentSyntax

/// Some of the actors of a program that aren't durable, and their letters in one queue: what runs for each message.
///
/// It gives plain messages to actors that are there, keeps their states, and sorts what they send. For all else it halts, and
/// whoever runs it decides.
package struct ActorLane: ~Copyable {
    /// Why ``run()`` has returned.
    package enum Halt {
        /// No letter waits.
        case empty

        /// The round has taken its steps, or a brief one has met a letter that takes longer.
        case busy

        /// A signal, or a letter for an actor that is held or isn't there; it has left the queue.
        case letter(TransientLetter)

        /// A clause has done more than to become something and to send.
        case clause(TransientLetter, ClauseOutcome)
    }

    /// What a lane is among others, and what its clauses may do.
    package struct Setting: Sendable {
        package let program: String
        package let number: Int
        package let laneCount: Int
        package let limits: MachineLimits

        package init(program: String, number: Int = 0, laneCount: Int = 1, limits: MachineLimits) {
            (self.program, self.number, self.laneCount, self.limits) = (program, number, laneCount, limits)
        }
    }

    package let setting: Setting
    package private(set) var actors: CompiledActors
    package private(set) var homes = TransientHomes.alone
    var cells = ActorCells()
    var machine: Machine<TransientHost>

    /// Machines in which clauses have waited.
    var spares: [WaitingClause] = []

    /// Letters from `position` on, and those that have come since these are read.
    private(set) var queue = ByteBuffer()
    private(set) var position = 0
    private(set) var arrivals = ByteBuffer()

    /// Batches for the other lanes, and for other nodes.
    private var forLanes: [[UInt8]]
    private var forNodes: [(node: UInt32, rows: [UInt8])] = []
    private var hasBatches = false

    /// Of plain clauses.
    var answers: [ClientAnswer] = []

    /// Messages that clauses were given.
    package internal(set) var messageCount = 0
    var stepsLeft = 0
    private let isCancelled: @Sendable () -> Bool

    /// Of a round: a fraction of a millisecond.
    private static var roundSteps: Int { 1 << 16 }

    /// A queue gives back what it has needed beyond this.
    private static var keptBytes: Int { 1 << 20 }

    /// `isCancelled` is asked a few thousand times a second while a clause runs long.
    package init(
        _ actors: CompiledActors,
        _ setting: Setting,
        seed: UInt64,
        isCancelled: @escaping @Sendable () -> Bool
    ) {
        self.setting = setting
        self.actors = actors
        self.isCancelled = isCancelled
        self.forLanes = Array(repeating: [], count: setting.laneCount)
        self.machine = Self.makeMachine(actors, setting)
        self.machine.stop(when: isCancelled)
        self.machine.host.random = SplitMix64(seed: seed)
        // Answers to an earlier life of an actor have other numbers.
        self.machine.host.lastQuestion = Int64(self.machine.host.random.next() >> 12)
    }

    static func makeMachine(_ actors: CompiledActors, _ setting: Setting) -> Machine<TransientHost> {
        Machine(program: actors.program, limits: setting.limits, host: TransientHost(actors, program: setting.program))
    }

    /// The program has defined more.
    package mutating func use(_ actors: CompiledActors) {
        self.actors = actors
        self.spares = []
        self.exchangeMachine(with: WaitingClause(Self.makeMachine(actors, self.setting)))
    }

    package mutating func use(_ homes: TransientHomes) {
        self.homes = homes
        self.machine.host.base.nodes = homes.nodes
    }

    /// Where clauses read exact data from now on.
    package mutating func read(from source: any DataSource) { self.machine.host.source = source }

    package mutating func use(_ environment: (any ServiceEnvironment)?) { self.machine.host.environment = environment }

    /// Goes on with another machine, which gets what is the lane's.
    mutating func exchangeMachine(with clause: WaitingClause) {
        clause.machine.workspace.isCancelled = self.machine.workspace.isCancelled
        clause.machine.host.world = self.machine.host.world
        clause.machine.host.source = self.machine.host.source
        clause.machine.host.environment = self.machine.host.environment
        clause.machine.host.random = self.machine.host.random
        clause.machine.host.lastQuestion = self.machine.host.lastQuestion
        clause.machine.host.base.nodes = self.homes.nodes
        swap(&self.machine, &clause.machine)
    }

    // MARK: Rounds

    package mutating func beginRound(in world: ClauseWorld) {
        if world.isBrief != self.machine.host.world.isBrief {
            if world.isBrief { self.machine.stop { true } } else { self.machine.stop(when: self.isCancelled) }
        }
        self.machine.host.world = world
        self.stepsLeft = Self.roundSteps
    }

    package var isRoundOver: Bool { self.stepsLeft <= 0 }

    /// Gives letters out, in the order in which they came.
    package mutating func run() -> Halt {
        while true {
            if self.position == self.queue.count {
                guard self.arrivals.count > 0 else { return .empty }
                self.queue.removeAll(capacityLimit: Self.keptBytes)
                swap(&self.queue, &self.arrivals)
                self.position = 0
            }
            guard self.stepsLeft > 0 else { return .busy }
            let row = LetterRow(at: self.position, of: self.queue.bytes)
            guard !row.isSignal, let slot = self.cells.slot(of: row.name), !self.cells.slots[slot].isHeld else {
                guard !self.machine.host.world.isBrief else { return .busy }
                self.position += row.bytes.count
                self.stepsLeft -= Self.letterSteps
                return .letter(row.letter)
            }
            let outcome = self.call(slot, row.name, row.content, isTraced: false)
            if case .failed(let error, _)? = outcome, error.code == .cancelled, self.machine.host.world.isBrief {
                // Nothing has come of it, so another thread can begin it again.
                self.messageCount -= 1
                return .busy
            }
            self.position &+= row.bytes.count
            if let outcome { return .clause(row.letter, outcome) }
        }
    }

    // MARK: Letters

    /// Takes a batch that is for this lane.
    package mutating func add(_ rows: [UInt8]) { rows.withBytes { self.arrivals.append($0) } }

    /// Sorts a batch by the homes of its receivers.
    package mutating func send(_ rows: [UInt8]) { rows.withBytes { self.send($0) } }

    @inline(__always)
    mutating func send(_ rows: Bytes) {
        var position = 0
        while position < rows.count {
            let row = LetterRow(at: position, of: rows)
            position &+= row.bytes.count
            let isSpawned = self.machine.host.letters.types[row.name.type].placement == .anywhere
            // This node refuses what is for one that is down.
            if let node = self.homes.node(of: row.name, isSpawned: isSpawned), node != self.homes.itself {
                self.send(row, to: node)
                continue
            }
            let lane = row.name.lane(of: self.setting.laneCount)
            if lane == self.setting.number {
                self.arrivals.append(row.bytes)
            } else {
                if self.forLanes[lane].isEmpty { self.forLanes[lane].reserveCapacity(Self.firstBatchBytes) }
                unsafe self.forLanes[lane].append(contentsOf: row.bytes.buffer)
                self.hasBatches = true
            }
        }
    }

    private static var firstBatchBytes: Int { 960 }

    private mutating func send(_ row: LetterRow, to node: UInt32) {
        self.hasBatches = true
        guard let place = self.forNodes.lastIndex(where: { $0.node == node }),
            self.forNodes[place].rows.count < ActorLimits.batchBytes
        else { return self.forNodes.append((node, row.bytes.array)) }
        unsafe self.forNodes[place].rows.append(contentsOf: row.bytes.buffer)
    }

    /// Hands on what was sent to other lanes and nodes.
    package mutating func takeBatches(forLane: (Int, [UInt8]) -> Void, forNode: (UInt32, [UInt8]) -> Void) {
        guard exchange(&self.hasBatches, with: false) else { return }
        for lane in self.forLanes.indices where !self.forLanes[lane].isEmpty {
            forLane(lane, exchange(&self.forLanes[lane], with: []))
        }
        for (node, rows) in self.forNodes { forNode(node, rows) }
        self.forNodes.removeAll(keepingCapacity: true)
    }

    /// Hands on what plain clauses have answered to clients.
    package mutating func takeAnswers(_ body: (ClientAnswer) -> Void) {
        guard !self.answers.isEmpty else { return }
        for answer in self.answers { body(answer) }
        self.answers.removeAll(keepingCapacity: true)
    }

    /// Empties the queue, for whoever chooses another order.
    package mutating func takeLetters() -> [TransientLetter] {
        var letters: [TransientLetter] = []
        self.forEachRow { letters.append($0.letter) }
        self.position = self.queue.count
        self.arrivals.removeAll()
        return letters
    }

    /// Of the letters in the queue.
    package var waitingBytes: Int { self.queue.count - self.position + self.arrivals.count }
}
