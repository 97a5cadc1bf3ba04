internal import CoreTypes
internal import FluentSyntax

/// A shard of a program's transient actors, with one queue for all their messages.
///
/// This is the per-message hot path. The shard delivers ordinary messages to existing actors, stores their states, and
/// routes the messages that they send. In every other case it halts and lets its driver (the calling runtime code)
/// decide.
package struct ActorShard: ~Copyable {
    /// The reason why ``run()`` returned.
    package enum Halt {
        /// The queue is empty.
        case empty

        /// The round has used up its step budget, or the next message would take too long for a thread that must not
        /// block.
        case busy

        /// The shard has dequeued a message that the driver must handle: a signal, or a message for an actor that is
        /// paused or does not exist.
        case message(TransientMessage)

        /// A receive clause did more than update its state and send messages, so the shard's driver must handle the
        /// outcome.
        case clause(TransientMessage, ClauseOutcome)
    }

    /// The configuration of a shard: its index among the node's shards, and the resource limits for receive clauses.
    package struct Setting: Sendable {
        package let program: String
        package let number: Int
        package let shardCount: Int
        package let limits: MachineLimits

        package init(program: String, number: Int = 0, shardCount: Int = 1, limits: MachineLimits) {
            (self.program, self.number, self.shardCount, self.limits) = (program, number, shardCount, limits)
        }
    }

    package let setting: Setting
    package private(set) var actors: CompiledActors
    package private(set) var homes = TransientPlacement.alone

    /// The `receive` function of each actor type.
    private(set) var receivers: [FunctionIndex]

    /// Whether actors can be placed on other nodes.
    private var isInCluster = false
    var cells = ActorCells()
    var machine: Machine<TransientHost>

    /// Spare register machines, recycled from clauses that are no longer suspended.
    var spares: [WaitingClause] = []

    /// The queued messages, starting at `position`.
    ///
    /// Messages that arrive while these are being read go to `arrivals`.
    private(set) var queue = ByteBuffer()
    private(set) var position = 0
    private(set) var arrivals = ByteBuffer()

    /// The outgoing batches for other shards.
    ///
    /// `forNodes` holds those for other nodes.
    private var forShards: ShardBatches
    private var forNodes: [(node: UInt32, rows: [UInt8])] = []
    private var hasBatches = false

    /// The replies to clients from receive clauses that completed on the fast path.
    var replies: [ClauseReply] = []

    /// The number of messages delivered to clauses.
    package internal(set) var messageCount = 0

    /// The number of steps left in the scheduling round, which the driver may reduce.
    package var stepsLeft = 0
    private let isCancelled: @Sendable () -> Bool

    /// The number of evaluation steps in one scheduling round, chosen so that a round takes less than a millisecond.
    private static var roundSteps: Int { 1 << 16 }

    /// The buffer capacity in bytes that is retained after the queue drains.
    ///
    /// Any excess is freed.
    private static var keptBytes: Int { 1 << 20 }

    /// Creates a shard.
    ///
    /// `isCancelled` is called a few thousand times per second during a long-running clause.
    package init(
        _ actors: CompiledActors,
        _ setting: Setting,
        seed: UInt64,
        isCancelled: @escaping @Sendable () -> Bool
    ) {
        self.setting = setting
        self.actors = actors
        self.isCancelled = isCancelled
        self.receivers = actors.functions.map(\.receive)
        self.forShards = ShardBatches(shardCount: setting.shardCount)
        self.machine = Self.makeMachine(actors, setting)
        self.cells.liveBytesLimit = ActorLimits.liveStateBytes / setting.shardCount
        self.machine.stop(when: isCancelled)
        self.machine.host.random = SplitMix64(seed: seed)
        // Start at a random request number, so that replies to an earlier incarnation of an actor match no new request.
        self.machine.host.lastRequestNumber = Int64(self.machine.host.random.next() >> 12)
    }

    static func makeMachine(_ actors: CompiledActors, _ setting: Setting) -> Machine<TransientHost> {
        Machine(program: actors.program, limits: setting.limits, host: TransientHost(actors, program: setting.program))
    }

    /// Switches to newly compiled code after the program has added definitions.
    package mutating func use(_ actors: CompiledActors) {
        self.actors = actors
        self.receivers = actors.functions.map(\.receive)
        self.spares = []
        self.exchangeMachine(with: WaitingClause(Self.makeMachine(actors, self.setting)))
    }

    package mutating func use(_ homes: TransientPlacement) {
        self.homes = homes
        self.isInCluster = homes.nodes != nil
        self.machine.host.base.nodes = homes.nodes
    }

    /// Sets the source from which clauses read the transactional store.
    package mutating func read(from source: any DataSource) { self.machine.host.source = source }

    package mutating func use(_ environment: (any ServiceEnvironment)?) { self.machine.host.environment = environment }

    /// Swaps the shard's register machine with the one in `clause`, preserving the per-shard state.
    mutating func exchangeMachine(with clause: WaitingClause) {
        clause.machine.workspace.isCancelled = self.machine.workspace.isCancelled
        clause.machine.host.world = self.machine.host.world
        clause.machine.host.source = self.machine.host.source
        clause.machine.host.environment = self.machine.host.environment
        clause.machine.host.random = self.machine.host.random
        clause.machine.host.lastRequestNumber = self.machine.host.lastRequestNumber
        clause.machine.host.base.nodes = self.homes.nodes
        swap(&self.machine, &clause.machine)
    }

    // MARK: Rounds

    package mutating func beginRound(in world: ClauseContext) {
        if world.isBrief != self.machine.host.world.isBrief {
            if world.isBrief { self.machine.stop { true } } else { self.machine.stop(when: self.isCancelled) }
        }
        self.machine.host.world = world
        self.stepsLeft = Self.roundSteps
    }

    package var isRoundOver: Bool { self.stepsLeft <= 0 }

    /// Delivers messages in arrival order until the shard has to halt.
    package mutating func run() -> Halt {
        while true {
            if self.position == self.queue.count {
                guard self.arrivals.count > 0 else { return .empty }
                self.queue.removeAll(capacityLimit: Self.keptBytes)
                swap(&self.queue, &self.arrivals)
                self.position = 0
            }
            guard self.stepsLeft > 0 else { return .busy }
            let row = MessageRow(at: self.position, of: self.queue.bytes)
            guard !row.isSignal, let slot = self.cells.slot(of: row.name), !self.cells[slot].isHeld else {
                guard !self.machine.host.world.isBrief else { return .busy }
                self.position += row.bytes.count
                self.stepsLeft -= Self.messageSteps
                return .message(row.message)
            }
            let outcome = self.call(slot, row.name, row.content, isTraced: false)
            if case .failed(let error, _)? = outcome, error.code == .cancelled, self.machine.host.world.isBrief {
                // The clause has had no side effects, so it can be restarted on another thread.
                self.messageCount -= 1
                return .busy
            }
            self.position &+= row.bytes.count
            if let outcome { return .clause(row.message, outcome) }
        }
    }

    // MARK: Messages

    /// Enqueues a batch that is addressed to this shard.
    package mutating func add(_ rows: [UInt8]) { rows.withBytes { self.arrivals.append($0) } }

    /// Routes each message of a batch to the node and shard of its receiver.
    package mutating func send(_ rows: [UInt8]) { rows.withBytes { self.send($0) } }

    @inline(__always)
    package mutating func send(_ rows: Bytes) {
        var position = 0
        while position < rows.count {
            let row = MessageRow(at: position, of: rows)
            position &+= row.bytes.count
            if self.isInCluster, self.sendToOtherNode(row) { continue }
            let shard = row.name.shard(of: self.setting.shardCount)
            if shard == self.setting.number {
                self.arrivals.append(row.bytes)
            } else {
                self.forShards.append(row.bytes, for: shard)
                self.hasBatches = true
            }
        }
    }

    /// Forwards a message if its receiver is on another node, and returns true in that case.
    @inline(never)
    private mutating func sendToOtherNode(_ row: MessageRow) -> Bool {
        let isSpawned =
            if case .anywhere = self.machine.host.messages.types[row.name.type].placement { true } else { false }
        // If the destination node is down, the message stays on this node and is rejected here.
        guard let node = self.homes.node(of: row.name, isSpawned: isSpawned), node != self.homes.itself else {
            return false
        }
        self.send(row, to: node)
        return true
    }

    private mutating func send(_ row: MessageRow, to node: UInt32) {
        self.hasBatches = true
        guard let place = self.forNodes.lastIndex(where: { $0.node == node }),
            self.forNodes[place].rows.count < ActorLimits.batchBytes
        else { return self.forNodes.append((node, row.bytes.array)) }
        unsafe self.forNodes[place].rows.append(contentsOf: row.bytes.buffer)
    }

    /// Removes the outgoing batches for other shards and nodes, and passes them to the callbacks.
    package mutating func takeBatches(forShard: (Int, [UInt8]) -> Void, forNode: (UInt32, [UInt8]) -> Void) {
        guard exchange(&self.hasBatches, with: false) else { return }
        self.forShards.take(forShard)
        for (node, rows) in self.forNodes { forNode(node, rows) }
        self.forNodes.removeAll(keepingCapacity: true)
    }

    /// Removes the pending replies to clients, and calls `body` with each one.
    package mutating func takeReplies(_ body: (ClauseReply) -> Void) {
        guard !self.replies.isEmpty else { return }
        for reply in self.replies { body(reply) }
        self.replies.removeAll(keepingCapacity: true)
    }

    /// Removes and returns all queued messages, so that the caller can deliver them in a different order.
    package mutating func takeMessages() -> [TransientMessage] {
        var messages: [TransientMessage] = []
        self.forEachRow { messages.append($0.message) }
        self.position = self.queue.count
        self.arrivals.removeAll()
        return messages
    }

    /// The total size of the queued messages.
    package var waitingBytes: Int { self.queue.count - self.position + self.arrivals.count }
}
