import Engine
import FluentSyntax

/// A runner for actor programs that keeps mailboxes in memory, handles one message at a time, and persists nothing.
final class ActorWorld {
    struct Refusal: Error {
        let reason: String
    }

    private(set) var actors: CompiledActors?
    private(set) var definitions: [ActorDefinition] = []
    private(set) var states: [ActorAddress: [UInt8]] = [:]

    /// The lines that the top level and the actors have printed.
    private(set) var lines: [String] = []
    private(set) var copies: [ActorStep.Copy] = []
    private(set) var spawned: [ActorSpawn] = []

    /// The messages that matched no clause, as text.
    private(set) var untaken: [String] = []
    private var waiting: [ActorMessage] = []
    private var delayed: [(delay: Int64, message: ActorMessage)] = []
    private var watchers: [ActorAddress: [ActorAddress]] = [:]
    private var replies: [Int64: [UInt8]] = [:]
    private var requestCount: Int64 = 0
    private var seed: UInt128 = 0
    private let limits: MachineLimits

    init(limits: MachineLimits = MachineLimits()) {
        self.limits = limits
    }

    /// Runs all forms of a program named `test.fl`, and returns the value of the last one as text.
    @discardableResult
    func run(_ text: String) throws -> String {
        let source = SourceFile(name: "test.fl", text: text)
        let checked = Frontend.check(source)
        guard let program = checked.program else {
            throw Refusal(reason: DiagnosticRenderer(source: source).text(checked.diagnostics))
        }
        var compiler = ProgramCompiler()
        let forms = try compiler.add(program)
        var machine = Machine(program: compiler.finish(), host: ActorWorldHost(world: self))
        var value = "nil"
        for (form, expression) in zip(forms, program.forms) {
            guard case .expression(let function, _, _) = form else { continue }
            if !expression.onlyDefines, machine.host.definitions.count > self.actors?.types.count ?? 0 {
                var definitions: [ActorDefinition] = []
                for found in machine.host.definitions {
                    definitions.append(try machine.actorDefinition(held: found.held, name: found.name, at: found.range))
                }
                self.definitions = definitions
                self.actors = try CompiledActors(definitions, parameters: ["region": "eu"])
            }
            machine.beginForm()
            value = try machine.call(function).shown
        }
        try self.settle()
        return value
    }

    // MARK: Messages

    func add(_ message: ActorMessage) { self.waiting.append(message) }

    func add(_ spawn: ActorSpawn) throws(EvaluationError) {
        self.spawned.append(spawn)
        guard self.states[spawn.address] == nil else { return }
        if let state = spawn.state {
            self.states[spawn.address] = state
        } else {
            try self.begin(spawn.address)
        }
    }

    func add(_ line: String) { self.lines.append(line) }

    func makeRequest() -> ActorRequest {
        self.requestCount += 1
        return ActorRequest(client: 7, number: self.requestCount)
    }

    func reply(to number: Int64) throws(EvaluationError) -> [UInt8]? {
        try self.settle()
        return self.replies.removeValue(forKey: number)
    }

    /// Returns the addresses of the existing actors of a type, ordered by their encodings.
    func addresses(of type: String) -> [ActorAddress] {
        self.states.keys.filter { $0.type == type }.sorted { $0.encoding.lexicographicallyPrecedes($1.encoding) }
    }

    func moment() -> ActorMoment {
        self.seed += 1
        return ActorMoment(millisecondsSince1970: 1_700_000_000_000, seed: self.seed)
    }

    private func begin(_ address: ActorAddress) throws(EvaluationError) {
        guard let actors = self.actors, let type = actors.index(of: address.type) else { return }
        var machine = ActorMachine(actors, limits: self.limits)
        self.states[address] = try machine.initialState(of: type, for: address, at: self.moment())
    }

    /// Delivers messages until none is left.
    ///
    /// Delayed messages are delivered last.
    private func settle() throws(EvaluationError) {
        while true {
            if self.waiting.isEmpty {
                guard let first = self.delayed.indices.min(by: { self.delayed[$0].delay < self.delayed[$1].delay })
                else { return }
                self.waiting.append(self.delayed.remove(at: first).message)
            }
            let message = self.waiting.removeFirst()
            switch message.target {
            case .client(let request): self.replies[request.number] = message.content
            case .actor(let address): try self.deliver(message.content, to: address)
            }
        }
    }

    private func deliver(_ message: [UInt8], to address: ActorAddress) throws(EvaluationError) {
        guard let actors = self.actors, let type = actors.index(of: address.type) else { return }
        if self.states[address] == nil { try self.begin(address) }
        guard let state = self.states[address] else { return }
        var machine = ActorMachine(actors, limits: self.limits)
        let step = try machine.step(type, address, state: state, message: message, at: self.moment())
        guard step.isTaken else { return self.untaken.append(Self.shown(message)) }
        if let state = step.state { self.states[address] = state }
        self.copies += step.copies
        self.lines += step.lines.map { String(decoding: $0.text, as: UTF8.self) }
        for spawn in step.spawned { try self.add(spawn) }
        for watched in step.watched { self.watchers[watched, default: []].append(address) }
        for send in step.sends {
            if send.delayMilliseconds == 0 {
                self.waiting.append(send.message)
            } else {
                self.delayed.append((send.delayMilliseconds, send.message))
            }
        }
        if step.stops { self.states[address] = nil }
    }

    // MARK: Formatting

    func state(of type: String, key: String? = nil) -> String? {
        let address =
            key.map { ActorAddress(program: "test.fl", type: type, textKey: $0) }
            ?? ActorAddress(program: "test.fl", type: type)
        return self.states[address].map(Self.shown)
    }

    static func shown(_ encoding: [UInt8]) -> String {
        var arena = Arena(limitBytes: 16 << 20)
        return unsafe encoding.withUnsafeBufferPointer { buffer in
            guard let start = buffer.baseAddress else { return "" }
            let bytes = unsafe Bytes(start: start, count: buffer.count)
            return (try? ValueCodec.decode(bytes, in: &arena, text: .copied))?.shown ?? "?"
        }
    }
}

/// The host for the top level of a program in an ``ActorWorld``.
struct ActorWorldHost: MachineHost {
    let world: ActorWorld
    var definitions: [(name: String, held: Int, range: SourceRange)] = []
    var invariants: [(name: String, held: Int, range: SourceRange)] = []

    init(world: ActorWorld) {
        self.world = world
    }

    mutating func emit(key: Value, value: Value) throws(EvaluationError) {}
    mutating func next(of stream: Int, in arena: inout Arena) throws(EvaluationError) -> Value? { nil }
    mutating func rewind(_ stream: Int) throws(EvaluationError) {}

    mutating func perform(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        let types = self.world.actors?.types ?? []
        switch builtin {
        case .distributedActor:
            self.definitions.append((unsafe arguments[0].text.string, Int(unsafe arguments[2].integer), range))
            return .nil
        case .invariant:
            self.invariants.append((unsafe arguments[0].text.string, Int(unsafe arguments[2].integer), range))
            return .nil
        case .spawnActor:
            let count = self.world.spawned.count
            let spawn = try unsafe ActorSpawn(
                arguments,
                in: "test.fl",
                types,
                newKey: { "new \(count)" },
                nodes: nil,
                at: range
            )
            try self.world.add(spawn)
            return spawn.address.value(in: &arena) ?? .nil
        case .actorAddress:
            return try unsafe ActorAddress(arguments, in: "test.fl", types, at: range).value(in: &arena) ?? .nil
        case .send:
            self.world.add(
                try unsafe ActorMessage(arguments[1], to: arguments[0], from: "test.fl", at: range, in: &arena)
            )
            return .nil
        case .ask:
            let request = self.world.makeRequest()
            let (to, what) = unsafe (arguments[0], arguments[1])
            self.world.add(
                try ActorMessage(asking: to, what, for: .client(request), from: "test.fl", at: range, in: &arena)
            )
            return Value(.handle, bits: UInt64(request.number))
        case .await:
            guard let reply = try self.world.reply(to: Int64(unsafe arguments[0].bits)) else { return .nil }
            return unsafe reply.withUnsafeBufferPointer { buffer in
                guard let start = buffer.baseAddress else { return .nil }
                let bytes = unsafe Bytes(start: start, count: buffer.count)
                return (try? ValueCodec.decode(bytes, in: &arena, text: .copied)) ?? .nil
            }
        case .discoverActors:
            let found = self.world.addresses(of: unsafe arguments[0].text.string)
            guard let list = arena.makeElements(found.count) else { return .nil }
            for (index, address) in found.enumerated() { list[index] = address.value(in: &arena) ?? .nil }
            return Value(.list, of: list)
        case .println:
            self.world.add(unsafe arguments.map { $0.shown }.joined(separator: " "))
            return .nil
        default: throw EvaluationError(.host(message: "\(builtin.name) is not available in this test"), at: range)
        }
    }
}
