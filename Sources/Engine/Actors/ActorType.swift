package import FluentSyntax
internal import JobPlan

/// The options of a `define-distributed-actor`, without its code.
package struct ActorType: Hashable, Sendable {
    package let name: String
    package let placement: ActorPlacement

    /// Whether the actors' states and messages survive process restarts.
    package let isDurable: Bool

    /// Whether actors of other programs may send messages to actors of this type.
    package let isExported: Bool

    /// The schema version of the state, starting at 1.
    package let version: Int64

    /// The supervisor that handles this type's failures, if the type names one.
    package var supervisor: String?

    static let task = ActorType(
        name: CompiledTasks.typeName,
        placement: .anywhere,
        isDurable: false,
        isExported: false,
        version: 1
    )
}

/// An evaluated `define-distributed-actor` or `define-supervisor` form, or the set of functions that messages may refer
/// to.
package struct ActorDefinition: Sendable {
    enum Role {
        /// An actor type.
        ///
        /// `initial` returns the state of a new actor, `receive` takes a state and a message, and `upgrade` converts a
        /// state from the previous version.
        case actor(ActorType, initial: Constant, receive: Constant, upgrade: Constant?)

        /// A supervisor.
        ///
        /// `onFailure` takes an actor and an error. If it is nil, every failed actor is restarted.
        case supervisor(ActorSupervisor, onFailure: Constant?)

        /// A service, a health check or a consumer.
        ///
        /// Its options are captured in the closure.
        case tasks(Builtin, Closure)

        /// The functions that can be referenced in messages.
        ///
        /// They are stored in `values`.
        case functions
    }

    /// The reserved name of the internal definition that lists the functions to which messages can refer.
    ///
    /// No program can define this name.
    private static let functionsName = "(functions)"

    package let name: String
    let role: Role

    /// The evaluated options.
    ///
    /// Another process can rebuild the definition from these, the program's source and ``OptionValues``.
    package let values: [String: Constant]
    package let range: SourceRange

    init(functions: [String: Constant], range: SourceRange) {
        (self.name, self.role, self.values) = (Self.functionsName, .functions, functions)
        self.range = range
    }

    /// The names of the globals that an actor's or supervisor's functions refer to, directly or indirectly, including
    /// undefined globals.
    package var globalNames: [String] {
        if case .functions = self.role { return [] }
        let closures = self.values.values.flatMap(\.closures)
        return (closures + closures.flatMap { $0.globals.values.flatMap(\.closures) }).flatMap(\.reachableGlobalNames)
    }

    /// Creates a definition from its evaluated options.
    ///
    /// Throws if the options do not match any kind of definition.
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
                "the definition of the actor \(name) has no state or no receive clauses",
                help: "run the same version of weir on all nodes",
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
    /// Returns the definition that a `define-distributed-actor` passed to the host, with the globals that its functions
    /// use.
    ///
    /// Call this only when the first actor is needed, because the functions may be defined after the form.
    ///
    /// - Parameters:
    ///   - number: The handle that the host received after the arguments.
    ///   - name: The first argument of the form.
    ///   - range: The source range of the form.
    /// - Returns: A definition from which ``CompiledActors`` can be built.
    /// - Throws: An error if the functions use a global whose value cannot be serialised.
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
