package import FluentSyntax

/// The options of a `define-supervisor`, without its function.
package struct ActorSupervisor: Hashable, Sendable {
    package let name: String
    package let strategy: SupervisorStrategy

    /// The maximum number of restarts within `milliseconds`.
    ///
    /// Exceeding it is a failure of the supervisor itself.
    package let restartLimit: Int
    package let milliseconds: Int64

    /// The names of the supervised actor types and supervisors, in order.
    package let children: [String]

    /// The parent supervisor, if this definition names one.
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

    /// Parses the options of a supervisor, or returns nil if they are the options of an actor.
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

/// A supervisor's decision about an actor that has failed.
package enum FailureVerdict: String, Sendable {
    /// A durable actor continues with its committed state, and a transient one with its initial state.
    case restart
    /// The actor returns to its initial state, even if it is durable.
    case reset
    /// The actor is stopped, but a durable one keeps its committed state.
    case stop
    /// The parent supervisor decides.
    case escalate
}

extension ActorMachine {
    /// The program's supervisors in order of definition.
    package var supervisors: [ActorSupervisor] { self.actors.supervisors }

    /// Encodes an error as the value that is passed to `on-failure`, which is the same value that `catch` receives.
    ///
    /// Call this before running anything else on the machine.
    package mutating func value(of error: EvaluationError) -> [UInt8] {
        self.machine.encoding(of: error)
    }

    /// Runs a supervisor's function to decide what happens to a failed actor.
    ///
    /// - Parameters:
    ///   - supervisor: The index in ``supervisors``.
    ///   - actor: The actor that failed.
    ///   - error: The error, as encoded by ``value(of:)``.
    ///   - moment: The time and random seed for the call.
    ///   - work: The transaction to which the function's store operations are added.
    /// - Returns: The verdict and the function's other effects, which the caller must still apply.
    /// - Throws: Any error that the function raises, or an error if it does not return a verdict.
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
            let reply = try machine.machine.call(function, address, error)
            guard reply.isText, let verdict = FailureVerdict(rawValue: reply.text.string) else {
                let reason = "the function must return 'restart, 'reset, 'stop or 'escalate, not \(reply.typeName)"
                throw EvaluationError(.invalidArgument(operation: ActorForms.onFailure, reason: reason), at: range)
            }
            return (verdict, machine.machine.host.takeStep(isTaken: true))
        }
    }
}

extension Machine where Host: ~Copyable {
    /// Returns the encoded value that `catch` would receive for the error of the last call.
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
        // Encoding a map of strings cannot fail.
        try? ValueCodec.encode(Value(.map, of: pairs), into: &buffer)
        return buffer.bytes.array
    }

    private static var messageLimit: Int { 10_000 }
}
