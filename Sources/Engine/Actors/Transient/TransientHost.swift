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

    var isSuspending: Bool { self.wait != nil }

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
