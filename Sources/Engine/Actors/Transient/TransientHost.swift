internal import CoreTypes
internal import FluentSyntax

/// The interpreter host that implements builtins for transient actors.
///
/// It performs the most common operations, `become` and sends to other transient actors, without allocating. It
/// delegates everything else to the host for durable actors.
struct TransientHost: ~Copyable, MachineHost {
    var base: ActorHost
    var world = ClauseContext()
    var source: (any DataSource)?

    /// The shard's random generator and request counter, which the running clause borrows.
    var random = SplitMix64(seed: 0)
    var lastRequestNumber: Int64 = 0

    let program: String

    /// The writer that holds the messages sent by the running clause.
    var messages: MessageRowWriter

    // The type, key and state of the actor whose clause is running.
    private(set) var type = 0
    private(set) var key: Bytes
    private var state = Value.nil

    /// Whether each message is wrapped in an envelope, which requires the slow path.
    private(set) var isTraced = false

    /// The encoded new state.
    ///
    /// The buffer is empty if the state is unchanged or the new state is stored in decoded form.
    private(set) var newState = ByteBuffer()

    /// The cached decoded state, or nil if the state was decoded into the machine's arena.
    var live: LiveState?

    /// The new state, if it was allocated in the heap of ``live``.
    var newLiveState: StateHeap.Entry?

    /// The replies that the clause has sent to clients.
    var replies: [ClauseReply] = []
    var replyBytes = 0

    /// The number of messages and replies sent.
    var sendCount = 0

    /// Whether ``base`` has been used since the clause started or last resumed.
    private(set) var hasUsedBase = false
    private var stops = false

    /// The receiver of each outstanding request that the clause can await, keyed by request number.
    var requests: [Int64: TransientID?] = [:]
    var wait: ClauseWait?
    var event: ClauseEvent?
    var transaction = TransactionProgress()
    var eventual = EventualCalls()

    /// A cache of the program's open eventually consistent collections, indexed by handle number.
    var eventualHandles: [EventualHandle?] = []

    /// The environment for external calls, or nil in a simulation.
    var environment: (any ServiceEnvironment)?
    var caller = ServiceCaller()

    /// The context of the running task, or nil while an actor's clause runs.
    var task: TaskContext?
    private var taskHome: (node: UInt32, shard: Int, shardCount: Int) = (0, 0, 1)
    private var taskKey = ByteBuffer(capacity: 32)

    /// The capacity that buffers retain between clauses.
    ///
    /// Any excess is freed.
    private static var keptBytes: Int { 64 << 10 }

    init(_ actors: CompiledActors, program: String) {
        self.base = ActorHost(actors)
        self.program = program
        self.messages = MessageRowWriter(actors.types, program: program)
        self.key = Value(.string, lasting: "").text
    }

    /// Prepares to run a clause of the given actor.
    ///
    /// The key must be in the machine's arena, and the state in the arena or in ``live``.
    @inline(__always)
    mutating func begin(_ type: Int, key: Bytes, state: Value, isTraced: Bool) {
        (self.type, self.key, self.state, self.isTraced) = (type, key, state, isTraced)
        self.newState.removeAll(capacityLimit: Self.keptBytes)
        self.messages.rows.removeAll(capacityLimit: Self.keptBytes)
        if !self.replies.isEmpty { self.replies.removeAll(keepingCapacity: self.replies.count == 1) }
        (self.sendCount, self.replyBytes, self.hasUsedBase, self.stops) = (0, 0, false, false)
        self.transaction = TransactionProgress()
        if !self.requests.isEmpty { self.requests.removeAll(keepingCapacity: self.requests.count == 1) }
        if !self.base.namedData.isEmpty { self.base.namedData = [] }
    }

    /// Prepares to start a task.
    @inline(__always)
    mutating func begin(_ request: TaskRequest, type: Int, home: (node: UInt32, shard: Int, shardCount: Int)) {
        self.taskKey.removeAll()
        self.begin(type, key: self.taskKey.bytes, state: .nil, isTraced: request.trace != nil)
        self.taskHome = home
        let method: String? = if case .http(let incoming) = request.input { incoming.method } else { nil }
        self.task = TaskContext(
            deadline: request.deadline,
            isHTTP: method != nil,
            isRead: method == "GET" || method == "HEAD"
        )
    }

    /// Assigns the task an actor key that hashes to the task's shard, so that replies can be routed to the task.
    mutating func addressTask() {
        guard self.key.count == 0, self.task != nil else { return }
        repeat {
            self.taskKey.removeAll()
            self.taskKey.append(ValueCodec.Mark.string)
            self.taskKey.append(utf8: "\(String(self.random.next(), radix: 36))@\(self.taskHome.node)")
        } while ActorName(self.type, self.taskKey.bytes).shard(of: self.taskHome.shardCount) != self.taskHome.shard
        self.key = self.taskKey.bytes
    }

    /// Whether the clause's only effects are state changes, fast-path messages and replies to clients.
    @inline(__always)
    var isPlain: Bool { !self.hasUsedBase && !self.stops }

    mutating func takeClauseEffects(isTaken: Bool) -> ClauseEffects {
        var step = self.hasUsedBase ? self.base.takeStep(isTaken: isTaken) : ActorStep(isTaken: isTaken)
        self.stops = self.stops || step.stops
        step.stops = self.stops
        defer { self.messages.rows.removeAll() }
        (self.sendCount, self.replyBytes, self.hasUsedBase) = (0, 0, false)
        return ClauseEffects(
            step: step,
            rows: self.messages.rows.bytes.array,
            replies: exchange(&self.replies, with: [])
        )
    }

    mutating func isSuspending(after code: EvaluationError.Code) -> Bool {
        // On a thread that must not block, a builtin that might block aborts before causing any side effect. A receive
        // clause is then restarted, whereas a task is resumed.
        if self.wait == nil, self.task != nil, self.world.isBrief, code == .cancelled { self.wait = .thread }
        return self.wait != nil
    }

    /// Returns an error that suspends the machine.
    ///
    /// The machine retries the current instruction once ``event`` is set.
    mutating func suspension(for wait: ClauseWait, at range: SourceRange) -> EvaluationError {
        self.wait = wait
        return EvaluationError(.cancelled, at: range)
    }

    // MARK: Builtins

    mutating func emit(key: Value, value: Value) throws(EvaluationError) { try self.base.emit(key: key, value: value) }

    mutating func makeConnector(
        _ call: ConnectorEvaluation,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        try self.base.makeConnector(call, at: range, in: &arena)
    }

    @inline(__always)
    mutating func performDirectly(_ operation: ActorOperation, _ arguments: Elements, in arena: inout Arena) -> Value? {
        switch operation {
        case .become: self.become(arguments[0]) ? Value.nil : nil
        case .send: self.sendDirectly(arguments[1], to: arguments[0], in: &arena) ? Value.nil : nil
        case .address:
            self.messages.reference(called: arguments[0], arguments.count > 1 ? arguments[1] : .nil, in: &arena)
        case .ownAddress: self.ownAddress(in: &arena)
        case .ownKey: self.ownKey(in: &arena)
        }
    }

    mutating func perform(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        if unsafe arguments.first?.has(.handle) == true,
            let value = try unsafe self.performEventual(builtin, arguments, at: range, in: &arena)
        {
            return value
        }
        var value: Value?
        switch builtin {
        case .state: return self.state
        case .now: return Value(self.world.millisecondsSince1970)
        case .groupKey: value = self.ownKey(in: &arena)
        case .selfAddress: value = self.ownAddress(in: &arena)
        case .actorAddress: value = unsafe self.messages.reference(arguments, in: &arena)
        case .become:
            let state = unsafe arguments[0]
            if !self.become(state) { _ = try state.encodedForActors(by: .become, "the state", at: range) }
            return .nil
        case .send: if try unsafe self.send(arguments[1], to: arguments[0], at: range, in: &arena) { return .nil }
        case .ask: return try unsafe self.ask(arguments, at: range, in: &arena)
        case .await: return try self.reply(to: unsafe arguments[0], at: range, in: &arena)
        case .spawnActor: try self.checkLoad(at: range)
        case .sendAfter: try self.checkTimers(at: range)
        case .param: return try unsafe self.base.perform(builtin, arguments, at: range, in: &arena)
        case _ where builtin.isServiceValue:
            return try unsafe ServiceValues.perform(builtin, arguments, at: range, in: &arena)
        case _ where builtin.isExternalCall:
            return try self.performCall(builtin, unsafe Array(arguments), at: range, in: &arena)
        case .get, .contains, .keys, .scanMap, .watchMap:
            guard self.task != nil, self.transaction.depth == 0, let map = self.base.dataReference(unsafe arguments[0]),
                map.form == .map
            else {
                guard builtin.isStoreOperation else { break }
                return try unsafe self.performOnData(builtin, arguments, at: range, in: &arena)
            }
            return try self.performRead(builtin, unsafe Array(arguments), on: map, at: range, in: &arena)
        case _ where builtin.isStoreOperation:
            return try unsafe self.performOnData(builtin, arguments, at: range, in: &arena)
        default: break
        }
        if let value { return value }
        self.useBase()
        return try unsafe self.base.perform(builtin, arguments, at: range, in: &arena)
    }

    mutating func useBase() {
        guard !self.hasUsedBase else { return }
        self.hasUsedBase = true
        self.addressTask()
        let itself = TransientID(type: self.type, key: self.key.array).address(of: self.program, self.base.actors.types)
        let seed = UInt128(self.random.next()) << 64 | UInt128(self.random.next())
        let moment = ActorMoment(millisecondsSince1970: self.world.millisecondsSince1970, seed: seed)
        // Keep the distributed collection references, which the clause may have obtained before it was suspended.
        let namedData = self.base.namedData
        self.base.begin(itself, state: self.state, at: moment, mayAct: true)
        self.base.namedData = namedData
    }

    /// Records the new state.
    ///
    /// Returns false if the state cannot be stored. The clause may then catch the error and keep the previous state.
    private mutating func become(_ state: Value) -> Bool {
        if self.live != nil, self.becomeLive(state) { return true }
        let start = self.newState.count
        guard Self.append(state, to: &self.newState) else { return false }
        if start > 0 { self.newState.removeFirst(start) }
        self.newLiveState = nil
        return true
    }

    @inline(never)
    private mutating func becomeLive(_ state: Value) -> Bool {
        // The lower threshold adds hysteresis, so that a state near the minimum size does not switch representation on
        // every message.
        guard let entry = self.live?.heap.add(state), entry.encodedBytes >= LiveState.minimumBytes / 2 else {
            return false
        }
        self.newLiveState = entry
        self.newState.removeAll()
        return true
    }

    /// Appends the encoding of a state or reply.
    ///
    /// Returns false and appends nothing if the value cannot be encoded or is too large.
    @inline(__always)
    static func append(_ value: Value, to buffer: inout ByteBuffer) -> Bool {
        ShortValueCodec.append(value, to: &buffer) || Self.appendLong(value, to: &buffer)
    }

    @inline(never)
    private static func appendLong(_ value: Value, to buffer: inout ByteBuffer) -> Bool {
        let start = buffer.count
        guard (try? ValueCodec.encodeNamingFunctions(value, into: &buffer)) != nil,
            buffer.count - start <= ActorLimits.valueBytes
        else {
            buffer.truncate(to: start)
            return false
        }
        return true
    }

    private func ownAddress(in arena: inout Arena) -> Value? {
        self.ownKey(in: &arena).flatMap { self.messages.reference(self.type, $0, in: &arena) }
    }

    /// Returns the actor's key as a value, or nil if the arena is full.
    @inline(__always)
    func ownKey(in arena: inout Arena) -> Value? {
        if let key = ShortValueCodec.decode(self.key, in: &arena) { return key }
        return self.key.count == 0 ? Value.nil : try? ValueCodec.decode(self.key, in: &arena, text: .borrowed)
    }
}
