package import FluentSyntax

/// What a `define-supervisor` says, without its function.
package struct ActorSupervisor: Hashable, Sendable {
    package let name: String
    package let strategy: SupervisorStrategy

    /// More restarts within so many milliseconds are a failure of its own.
    package let restartLimit: Int
    package let milliseconds: Int64

    /// Types of actors and supervisors, in their order.
    package let children: [String]

    /// The one above, where this says it.
    package let supervisor: String?

    package init(
        name: String,
        strategy: SupervisorStrategy = .oneForOne,
        restartLimit: Int = 3,
        milliseconds: Int64 = 60_000,
        children: [String] = [],
        supervisor: String? = nil
    ) {
        self.name = name
        self.strategy = strategy
        self.restartLimit = restartLimit
        self.milliseconds = milliseconds
        self.children = children
        self.supervisor = supervisor
    }

    /// Nil for the options of an actor.
    init?(name: String, values: [String: Constant]) {
        guard let strategy = values["strategy"]?.optionText.flatMap(SupervisorStrategy.init) else { return nil }
        var children: [String] = []
        if case .list(let names)? = values["children"] { children = names.compactMap(\.optionText) }
        self.init(
            name: name,
            strategy: strategy,
            restartLimit: values["max-restarts"]?.integer.flatMap { Int(exactly: $0) } ?? 0,
            milliseconds: values["within"]?.integer ?? 0,
            children: children,
            supervisor: values["supervisor"]?.optionText
        )
    }
}

/// What a supervisor wants to come of an actor that has failed.
package enum FailureVerdict: String, Sendable {
    /// It gets its first state again.
    case restart
    /// It ends.
    case stop
    /// Whoever is above decides.
    case escalate
}

extension ActorMachine {
    /// Those of the program, in the order of their definitions.
    package var supervisors: [ActorSupervisor] { self.actors.supervisors }

    /// What `on-failure` gets to know of an error, as `catch` does; to be called before anything else runs.
    ///
    /// - Returns: Bytes of ``ValueCodec``.
    package mutating func value(of error: EvaluationError) -> [UInt8] {
        self.machine.encoding(of: error)
    }

    /// Asks a supervisor what is to come of an actor.
    ///
    /// - Parameters:
    ///   - supervisor: Its place in ``supervisors``.
    ///   - actor: The one that has failed.
    ///   - error: What ``value(of:)`` said of the reason.
    ///   - moment: The world for this.
    ///   - work: Gets what the function does to exact data.
    /// - Returns: The verdict, and what else the function did, which is still to be done.
    /// - Throws: What the function fails with, or that it answers something else.
    package mutating func judge(
        _ supervisor: Int,
        _ actor: ActorAddress,
        _ error: [UInt8],
        at moment: ActorMoment,
        adding work: inout DataWork?
    ) throws(EvaluationError) -> (verdict: FailureVerdict, step: ActorStep) {
        guard let function = self.actors.judges[supervisor] else { return (.restart, ActorStep()) }
        let range = self.actors.program.functions[function.rawValue].lambda?.range ?? SourceRange(start: 0, end: 0)
        return try self.working(on: &work) { machine throws(EvaluationError) in
            machine.machine.beginRecord()
            let error = try machine.decode(error, "an error")
            guard let address = actor.value(in: &machine.machine.workspace.arena) else {
                let limit = machine.machine.workspace.limits.memoryBytes
                throw EvaluationError(.memoryLimit(bytes: Int64(limit)), at: range)
            }
            machine.machine.host.begin(actor, state: .nil, at: moment, mayAct: true)
            let answer = try machine.machine.call(function, address, error)
            guard answer.isText, let verdict = FailureVerdict(rawValue: answer.text.string) else {
                let reason = "it answers 'restart, 'stop or 'escalate, and not \(answer.typeName)"
                throw EvaluationError(.invalidArgument(operation: ActorForms.onFailure, reason: reason), at: range)
            }
            return (verdict, machine.machine.host.takeStep(isTaken: true))
        }
    }
}

extension Machine where Host: ~Copyable {
    /// What `catch` would get for the error that the last call has failed with.
    mutating func encoding(of error: EvaluationError) -> [UInt8] {
        var buffer = ByteBuffer(capacity: 64)
        if case .thrown = error.code, (try? ValueCodec.encode(self.thrown, into: &buffer)) != nil,
            buffer.count <= ActorLimits.valueBytes
        {
            return buffer.bytes.array
        }
        buffer.removeAll()
        self.beginRecord()
        let text = String(error.code.message.prefix(Self.messageLimit))
        guard let pairs = self.workspace.arena.makeElements(4),
            let name = self.workspace.arena.makeText(.string, utf8: error.code.name),
            let message = self.workspace.arena.makeText(.string, utf8: text)
        else { return [] }
        (pairs[0], pairs[1]) = (Value(.keyword, lasting: "error"), name)
        (pairs[2], pairs[3]) = (Value(.keyword, lasting: "message"), message)
        // A map of texts can be encoded.
        try? ValueCodec.encode(Value(.map, of: pairs), into: &buffer)
        return buffer.bytes.array
    }

    private static var messageLimit: Int { 10_000 }
}
