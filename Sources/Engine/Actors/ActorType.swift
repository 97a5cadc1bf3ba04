package import FluentSyntax
internal import JobPlan

/// What a `define-distributed-actor` says of its actors, without their code.
package struct ActorType: Hashable, Sendable {
    package let name: String
    package let placement: ActorPlacement

    /// Whether states and messages outlast the processes that hold them.
    package let isDurable: Bool

    /// Whether actors of other programs may write to them.
    package let isExported: Bool

    /// Of the shape of the state, from 1.
    package let version: Int64

    /// Who decides what comes of its failures, where the type says it.
    package var supervisor: String?

    static let task = ActorType(
        name: CompiledTasks.typeName,
        placement: .anywhere,
        isDurable: false,
        isExported: false,
        version: 1
    )
}

/// A `define-distributed-actor` or `define-supervisor`, evaluated; or the functions that messages may name.
package struct ActorDefinition: Sendable {
    enum Role {
        /// `initial` answers the state of a new actor, `receive` takes a state and a message, and `upgrade` makes a state of the
        /// version before into one of this.
        case actor(ActorType, initial: Constant, receive: Constant, upgrade: Constant?)

        /// `onFailure` takes an actor and an error; nil: all are restarted.
        case supervisor(ActorSupervisor, onFailure: Constant?)

        /// A service, a health check or a consumer; the closure has captured its options.
        case tasks(Builtin, Closure)

        /// They are among the values.
        case functions
    }

    /// No program can define it.
    private static let functionsName = "(functions)"

    package let name: String
    let role: Role

    /// What its options were evaluated to: with the program's source, and ``OptionValues``, all that another process needs.
    package let values: [String: Constant]
    package let range: SourceRange

    init(functions: [String: Constant], range: SourceRange) {
        (self.name, self.role, self.values) = (Self.functionsName, .functions, functions)
        self.range = range
    }

    /// Those that the functions of an actor or supervisor name, and all that these do, whether they are defined or not.
    package var globalNames: [String] {
        if case .functions = self.role { return [] }
        let closures = self.values.values.flatMap(\.closures)
        return (closures + closures.flatMap { $0.globals.values.flatMap(\.closures) }).flatMap(\.reachableGlobalNames)
    }

    /// - Throws: The values aren't those that a form has.
    package init(name: String, values: [String: Constant], range: SourceRange) throws(CompilationError) {
        self.name = name
        self.values = values
        self.range = range
        if name == Self.functionsName {
            self.role = .functions
            return
        }
        for builtin in [Builtin.defineService, .defineHealthCheck, .consume] {
            guard case .function(let closure)? = values[ServiceOption.closureKey(of: builtin)] else { continue }
            self.role = .tasks(builtin, closure)
            return
        }
        if let supervisor = ActorSupervisor(name: name, values: values) {
            self.role = .supervisor(supervisor, onFailure: values[ActorForms.onFailure])
            return
        }
        guard let initial = values["state"], let receive = values["receive"] else {
            throw CompilationError(
                "actor-definition",
                "the definition of the actor \(name) has no state or no receive",
                help: "run the same weir everywhere",
                at: range
            )
        }
        let placement = values["placement"]?.placement ?? .anywhere
        let type = ActorType(
            name: name,
            placement: placement,
            isDurable: values["durable"].map { $0 == .boolean(true) } ?? placement.isDurable,
            isExported: values["exported"] == .boolean(true),
            version: values["version"]?.integer ?? 1,
            supervisor: values["supervisor"]?.optionText
        )
        self.role = .actor(type, initial: initial, receive: receive, upgrade: values["upgrade"])
    }
}

extension Constant {
    var integer: Int64? {
        if case .integer(let value) = self { value } else { nil }
    }

    fileprivate var placement: ActorPlacement? {
        switch self {
        case .string(let text): ActorPlacement(rawValue: String(decoding: text, as: UTF8.self))
        case .symbol(let name), .keyword(let name): ActorPlacement(rawValue: name)
        default: nil
        }
    }
}

extension Machine where Host: ~Copyable {
    /// The definition that a `define-distributed-actor` gave to the host, with the globals that its functions use.
    ///
    /// To be called when the first actor is needed, not before: the functions may be defined below the form.
    ///
    /// - Parameters:
    ///   - number: What the host was given behind the arguments.
    ///   - name: The first argument.
    ///   - range: The form.
    /// - Returns: What ``CompiledActors`` are made of.
    /// - Throws: A global that they use holds what can't travel.
    package func actorDefinition(
        held number: Int,
        name: String,
        at range: SourceRange
    ) throws(EvaluationError) -> ActorDefinition {
        let options = self.held[number]
        var values: [String: Constant] = [:]
        for index in 0..<(options.has(.map) ? options.count : 0) {
            let value = options.pairs[2 * index + 1]
            values[options.pairs[2 * index].text.string] = try self.export(value, at: range)
        }
        do {
            return try ActorDefinition(name: name, values: values, range: range)
        } catch {
            throw EvaluationError(.host(message: error.diagnostic.message), at: range)
        }
    }
}
