internal import CoreTypes
package import FluentSyntax

/// The interpreter host for an actor's functions, which provides the actor's identity and collects the functions'
/// effects in an ``ActorStep``.
struct ActorHost: ~Copyable, MachineHost {
    let actors: CompiledActors
    private var itself = ActorAddress(program: "", type: "")

    /// The actor's state at the start of the call.
    ///
    /// The value does not change during the call.
    private var state = Value.nil
    private var moment = ActorMoment(millisecondsSince1970: 0, seed: 0)

    /// Whether the function is allowed to have side effects.
    private(set) var mayAct = false
    private var step = ActorStep()
    private var effectCount = 0
    private var effectBytes = 0
    private var identifierCount: UInt64 = 0

    /// The store reads and writes of the actor's current turn, or nil if the function only computes a state.
    var work: DataWork?

    /// The references to distributed collections that were created during the current call.
    var namedData: [DataReference] = []

    /// A function that returns the state of an actor.
    ///
    /// This is set only while an invariant is evaluated.
    var stateOf: ((ActorAddress) throws(EvaluationError) -> [UInt8]?)?

    /// The nodes on which actors can be spawned, or nil in a standalone process.
    var nodes: ActorNodes?

    /// The number to assign to the actor's next request, or nil if the actor cannot wait for replies.
    var request: Int64?

    init(_ actors: CompiledActors) {
        self.actors = actors
    }

    /// Prepares the host for a call on behalf of an actor.
    mutating func begin(_ itself: ActorAddress, state: Value, at moment: ActorMoment, mayAct: Bool) {
        self.itself = itself
        self.state = state
        self.moment = moment
        self.mayAct = mayAct
        self.step = ActorStep()
        self.effectCount = 0
        self.effectBytes = 0
        self.identifierCount = 0
        self.namedData = []
    }

    /// Returns the side effects that the call has collected, and clears them.
    mutating func takeStep(isTaken: Bool) -> ActorStep {
        var step = ActorStep()
        swap(&step, &self.step)
        step.isTaken = isTaken
        return step
    }

    mutating func emit(key: Value, value: Value) throws(EvaluationError) {
        throw EvaluationError(
            .host(message: "emit can be used only in a job's functions"),
            at: SourceRange(start: 0, end: 0)
        )
    }

    mutating func next(of stream: Int, in arena: inout Arena) throws(EvaluationError) -> Value? { nil }

    mutating func rewind(_ stream: Int) throws(EvaluationError) {}

    mutating func perform(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        switch builtin {
        case .state: return self.state
        case .groupKey: return try self.key(at: range, in: &arena)
        case .selfAddress: return try self.value(of: self.itself, at: range, in: &arena)
        case .stateOf: return try self.state(of: unsafe arguments[0], at: range, in: &arena)
        case .actorAddress:
            let address = try unsafe ActorAddress(arguments, in: self.itself.program, self.actors.types, at: range)
            return try self.value(of: address, at: range, in: &arena)
        case .now: return Value(self.moment.millisecondsSince1970)
        case .uuid: return try arena.text(self.makeIdentifier(), at: range)
        case .param:
            let (name, fallback) = unsafe (arguments[0], arguments.count == 2 ? arguments[1] : nil)
            let parameters = self.actors.parameters
            return try HostFunctions.parameter(name, default: fallback, among: parameters, at: range, in: &arena)
        case _ where builtin.isServiceValue:
            return try unsafe ServiceValues.perform(builtin, arguments, at: range, in: &arena)
        case .keys where self.dataReference(unsafe arguments[0])?.isEventual == true, _ where builtin.isStoreOperation:
            return try self.performOnData(builtin, unsafe Array(arguments), at: range, in: &arena)
        default: return try unsafe self.act(builtin, arguments, at: range, in: &arena)
        }
    }

    // MARK: Queries

    private func key(at range: SourceRange, in arena: inout Arena) throws(EvaluationError) -> Value {
        guard let key = self.itself.key else { return .nil }
        guard let value = try? ValueCodec.decode(key, in: &arena) else { throw arena.limitError(at: range) }
        return value
    }

    private func value(
        of address: ActorAddress,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        guard let value = address.value(in: &arena) else { throw arena.limitError(at: range) }
        return value
    }

    private func state(of actor: Value, at range: SourceRange, in arena: inout Arena) throws(EvaluationError) -> Value {
        guard let stateOf = self.stateOf else {
            throw EvaluationError(.host(message: "state-of can be used only in an invariant"), at: range)
        }
        guard let reference = ActorReference(actor), case .actor(let address) = reference.target else {
            throw EvaluationError(
                .typeMismatch(operation: Builtin.stateOf.name, expected: "an actor", found: actor.typeName),
                at: range
            )
        }
        guard let state = try stateOf(address) else { return .nil }
        guard let value = try? ValueCodec.decode(state, in: &arena) else { throw arena.limitError(at: range) }
        return value
    }

    /// Returns a version 4 UUID (RFC 9562).
    ///
    /// Re-running the step produces the same identifiers.
    private mutating func makeIdentifier() -> String {
        self.identifierCount += 1
        var high = SplitMix64(seed: UInt64(truncatingIfNeeded: self.moment.seed >> 64) &+ self.identifierCount)
        var low = SplitMix64(seed: UInt64(truncatingIfNeeded: self.moment.seed) ^ self.identifierCount << 32)
        return HostFunctions.uuid(high.next(), low.next())
    }

    // MARK: Effects

    private mutating func act(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        guard self.mayAct, builtin.isActorEffect else {
            let place =
                self.mayAct
                ? "inside an actor"
                : self.stateOf == nil ? "while an actor's state is being created or upgraded" : "in an invariant"
            throw EvaluationError(.host(message: "\(builtin.name) cannot be used \(place)"), at: range)
        }
        let program = self.itself.program
        switch builtin {
        case .become:
            let state = try unsafe arguments[0].encodedForActors(by: .become, "the state", at: range)
            try self.count(state.count, builtin, at: range)
            self.step.state = state
        case .stopActor: self.step.stops = true
        case .send:
            let message = try unsafe ActorMessage(arguments[1], to: arguments[0], from: program, at: range, in: &arena)
            try self.add(message, after: 0, builtin, at: range)
        case .sendAfter where arguments.count > 3:
            try self.add(try unsafe self.timer(arguments, of: self.itself, at: range, in: &arena), builtin, at: range)
        case .cancelTimer:
            let name = try Self.timerName(unsafe arguments[0], of: self.itself, for: builtin, at: range)
            try self.add(.cancel(name: name), builtin, at: range)
        case .sendAfter:
            let delay = try unsafe ActorStep.Send.delay(arguments[0], at: range)
            let message = try unsafe ActorMessage(
                arguments[2],
                to: arguments[1],
                from: program,
                by: builtin,
                at: range,
                in: &arena
            )
            try self.add(message, after: delay, builtin, at: range)
        case .ask:
            let asker = ActorMessage.Requester.actor(self.itself, request: self.request)
            let message = try unsafe ActorMessage(
                asking: arguments[0],
                arguments[1],
                for: asker,
                from: program,
                at: range,
                in: &arena
            )
            try self.add(message, after: 0, builtin, at: range)
        case .spawnActor: return try unsafe self.spawn(arguments, at: range, in: &arena)
        case .watchActor: try self.watch(unsafe arguments[0], at: range)
        case .distributeState: try self.distribute(unsafe arguments[1], to: unsafe arguments[0], at: range)
        default: try self.addLine(unsafe Array(arguments), by: builtin, at: range)
        }
        return .nil
    }

    /// Adds one effect to the step's totals, and throws if a limit is exceeded.
    private mutating func count(_ bytes: Int, _ builtin: Builtin, at range: SourceRange) throws(EvaluationError) {
        self.effectCount += 1
        self.effectBytes += bytes
        guard self.effectCount <= ActorLimits.effects, self.effectBytes <= ActorLimits.effectBytes else {
            throw Self.tooManyEffects(builtin, at: range)
        }
    }

    static func tooManyEffects(_ builtin: Builtin, at range: SourceRange) -> EvaluationError {
        let reason =
            "an actor may perform at most \(ActorLimits.effects) side effects (\(ActorLimits.effectBytes) bytes in "
            + "total) per message; split the work across several messages that the actor sends to itself"
        return EvaluationError(.invalidArgument(operation: builtin.name, reason: reason), at: range)
    }

    private mutating func add(
        _ message: ActorMessage,
        after delay: Int64,
        _ builtin: Builtin,
        at range: SourceRange
    ) throws(EvaluationError) {
        let keyBytes = if case .actor(let address) = message.target { address.key?.count ?? 0 } else { 0 }
        try self.count(keyBytes + message.content.count, builtin, at: range)
        self.step.sends.append(ActorStep.Send(message: message, delayMilliseconds: delay))
    }

    private mutating func add(
        _ change: ActorStep.TimerChange,
        _ builtin: Builtin,
        at range: SourceRange
    ) throws(EvaluationError) {
        // Setting a timer takes two transaction operations, each of which includes the actor's key.
        let keyBytes = self.itself.key?.count ?? 0
        try self.count(keyBytes + change.name.count, builtin, at: range)
        if case .set(let name, let content, _) = change {
            try self.count(keyBytes + name.count + content.count, builtin, at: range)
        }
        self.step.timers.append(change)
    }

    private mutating func spawn(
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        let key = self.makeIdentifier()
        let spawn = try unsafe ActorSpawn(
            arguments,
            in: self.itself.program,
            self.actors.types,
            newKey: { key },
            nodes: self.nodes,
            at: range
        )
        try self.count((spawn.state?.count ?? 0) + (spawn.address.key?.count ?? 0), .spawnActor, at: range)
        self.step.spawned.append(spawn)
        return try self.value(of: spawn.address, at: range, in: &arena)
    }

    private mutating func watch(_ value: Value, at range: SourceRange) throws(EvaluationError) {
        guard let reference = ActorReference(value), case .actor(let address) = reference.target else {
            let code = EvaluationError.Code.typeMismatch(
                operation: Builtin.watchActor.name,
                expected: "an actor",
                found: value.typeName
            )
            throw EvaluationError(code, at: range)
        }
        try self.count(address.key?.count ?? 0, .watchActor, at: range)
        self.step.watched.append(address)
    }

    private mutating func distribute(_ value: Value, to nodes: Value, at range: SourceRange) throws(EvaluationError) {
        var names: [String] = []
        if nodes.has(.list) || nodes.has(.set) {
            for index in 0..<nodes.count {
                names.append(try nodes.elements[index].nodeName(for: .distributeState, at: range))
            }
        } else {
            names.append(try nodes.nodeName(for: .distributeState, at: range))
        }
        let state = try value.encodedForActors(by: .distributeState, "the state", at: range)
        try self.count(state.count, .distributeState, at: range)
        self.step.copies.append(ActorStep.Copy(nodes: names, state: state))
    }

    private mutating func addLine(_ values: [Value], by builtin: Builtin, at range: SourceRange) throws(EvaluationError)
    {
        let line = try HostFunctions.line(of: values, by: builtin, byteLimit: ActorLimits.valueBytes, at: range)
        try self.count(line.count, builtin, at: range)
        self.step.lines.append(ActorStep.Line(kind: builtin.lineKind, text: line))
    }
}

extension ActorStep.Send {
    /// Parses the delay of `send-after`, which is a number of milliseconds or a string such as `"5 min"`.
    package static func delay(_ value: Value, at range: SourceRange) throws(EvaluationError) -> Int64 {
        let constant: Constant =
            value.has(.integer) ? .integer(value.integer) : value.has(.string) ? .string(value.text.array) : .nil
        guard let delay = TimeSpan.milliseconds(of: constant), delay >= 0 else {
            let reason = "the first argument must be a duration; \(TimeSpan.advice)"
            throw EvaluationError(.invalidArgument(operation: Builtin.sendAfter.name, reason: reason), at: range)
        }
        return delay
    }
}

extension Builtin {
    fileprivate var lineKind: ActorStep.Line.Kind {
        switch self {
        case .println: .printed
        case .logWarn, .alert: .warning
        case .logError: .error
        default: .info
        }
    }
}
