internal import CoreTypes
internal import FluentSyntax

/// The world of an actor that isn't durable.
///
/// What most messages do is done here without an allocation: `become`, and messages to other such actors. All else is left to
/// the host of durable actors.
struct TransientHost: ~Copyable, MachineHost {
    var base: ActorHost
    var world = ClauseWorld()
    var source: (any DataSource)?

    /// The lane's, which lends them to the clause that runs.
    var random = SplitMix64(seed: 0)
    var lastQuestion: Int64 = 0

    let program: String

    /// Its rows are those of the clause that runs.
    var letters: LetterWriter

    // The clause that runs.
    private(set) var type = 0
    private(set) var key: Bytes
    private var state = Value.nil

    /// Whether each message gets an envelope, which is the slow way.
    private(set) var isTraced = false

    /// Empty where it is as it was.
    private(set) var newState = ByteBuffer()

    /// What it has answered to clients.
    var answers: [ClientAnswer] = []
    var answerBytes = 0

    /// Letters and answers.
    var sendCount = 0

    /// Whether ``base`` has done something since the clause began, or last waited.
    private(set) var hasUsedBase = false
    private var stops = false

    /// Who was asked the questions that it may still wait for.
    var questions: [Int64: TransientID?] = [:]
    var wait: ClauseWait?
    var news: ClauseNews?
    var transaction = TransactionProgress()
    var eventual = EventualCalls()

    /// The program's eventually consistent collections that have been opened, by their handles.
    var eventualHandles: [EventualHandle?] = []

    /// Nil in a simulation.
    var environment: (any ServiceEnvironment)?
    var caller = ServiceCaller()

    /// Nil while the clause of an actor runs.
    var task: TaskContext?
    private var taskHome: (node: UInt32, lane: Int, laneCount: Int) = (0, 0, 1)
    private var taskKey = ByteBuffer(capacity: 32)

    /// Buffers give back what a clause has needed beyond this.
    private static var keptBytes: Int { 64 << 10 }

    init(_ actors: CompiledActors, program: String) {
        self.base = ActorHost(actors)
        self.program = program
        self.letters = LetterWriter(actors.types, program: program)
        self.key = Value(.string, lasting: "").text
    }

    /// The next call is for this actor; key and state lie in the machine's arena.
    @inline(__always)
    mutating func begin(_ type: Int, key: Bytes, state: Value, isTraced: Bool) {
        (self.type, self.key, self.state, self.isTraced) = (type, key, state, isTraced)
        self.newState.removeAll(capacityLimit: Self.keptBytes)
        self.letters.rows.removeAll(capacityLimit: Self.keptBytes)
        if !self.answers.isEmpty { self.answers.removeAll(keepingCapacity: self.answers.count == 1) }
        (self.sendCount, self.answerBytes, self.hasUsedBase, self.stops) = (0, 0, false, false)
        self.transaction = TransactionProgress()
        if !self.questions.isEmpty { self.questions.removeAll(keepingCapacity: self.questions.count == 1) }
        if !self.base.namedData.isEmpty { self.base.namedData = [] }
    }

    /// The next call starts a task.
    @inline(__always)
    mutating func begin(_ request: TaskRequest, type: Int, home: (node: UInt32, lane: Int, laneCount: Int)) {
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

    /// Gives a task the key of a spawned actor that lives in its lane, so that replies are routed to it.
    mutating func addressTask() {
        guard self.key.count == 0, self.task != nil else { return }
        repeat {
            self.taskKey.removeAll()
            self.taskKey.append(ValueCodec.Mark.string)
            self.taskKey.append(utf8: "\(String(self.random.next(), radix: 36))@\(self.taskHome.node)")
        } while ActorName(self.type, self.taskKey.bytes).lane(of: self.taskHome.laneCount) != self.taskHome.lane
        self.key = self.taskKey.bytes
    }

    /// Whether the clause has done nothing but to change its state, to write letters and to answer.
    @inline(__always)
    var isPlain: Bool { !self.hasUsedBase && !self.stops }

    mutating func takeDeeds(isTaken: Bool) -> ClauseDeeds {
        var step = self.hasUsedBase ? self.base.takeStep(isTaken: isTaken) : ActorStep(isTaken: isTaken)
        self.stops = self.stops || step.stops
        step.stops = self.stops
        defer { self.letters.rows.removeAll() }
        (self.sendCount, self.answerBytes, self.hasUsedBase) = (0, 0, false)
        return ClauseDeeds(step: step, rows: self.letters.rows.bytes.array, answers: exchange(&self.answers, with: []))
    }

    mutating func isSuspending(after code: EvaluationError.Code) -> Bool {
        // A builtin refuses a brief round before it has any effect. A clause is then restarted, but a task resumes.
        if self.wait == nil, self.task != nil, self.world.isBrief, code == .cancelled { self.wait = .thread }
        return self.wait != nil
    }

    /// What makes the machine stop, so that it performs the same instruction again when there are ``news``.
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
        case .selfAddress: value = self.ownKey(in: &arena).flatMap { self.letters.reference(self.type, $0, in: &arena) }
        case .actorAddress: value = unsafe self.letters.reference(arguments, in: &arena)
        case .become:
            try self.become(unsafe arguments[0], at: range)
            return .nil
        case .send: if try unsafe self.send(arguments[1], to: arguments[0], at: range, in: &arena) { return .nil }
        case .ask: return try unsafe self.ask(arguments, at: range, in: &arena)
        case .await: return try self.answer(to: unsafe arguments[0], at: range, in: &arena)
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
        // The clause may have them from before it waited.
        let namedData = self.base.namedData
        self.base.begin(itself, state: self.state, at: moment, mayAct: true)
        self.base.namedData = namedData
    }

    private mutating func become(_ state: Value, at range: SourceRange) throws(EvaluationError) {
        let start = self.newState.count
        guard (try? ValueCodec.encodeNamingFunctions(state, into: &self.newState)) != nil,
            self.newState.count - start <= ActorLimits.valueBytes
        else {
            // The clause may catch it, and keep the state before.
            self.newState.truncate(to: start)
            _ = try state.encodedForActors(by: .become, "the state", at: range)
            return
        }
        if start > 0 { self.newState.removeFirst(start) }
    }

    /// Nil where the arena is full.
    @inline(__always)
    func ownKey(in arena: inout Arena) -> Value? {
        self.key.count == 0 ? Value.nil : try? ValueCodec.decode(self.key, in: &arena, text: .borrowed)
    }
}
