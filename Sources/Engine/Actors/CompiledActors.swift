internal import FluentSyntax

/// The compiled actors of a program.
///
/// Isolation: immutable, so any thread may create machines from it.
package final class CompiledActors: Sendable {
    /// The actor types in order of definition.
    ///
    /// Steps refer to a type by its index here.
    package let types: [ActorType]

    /// The messages that a run must not send again to the transient actors that replace earlier ones.
    package let lastingMessages: LastingMessages

    /// The names of the invariants in order of definition.
    package let invariants: [String]
    package let supervisors: [ActorSupervisor]

    /// The failure handler of each supervisor, or nil if the supervisor always restarts.
    let judges: [FunctionIndex?]
    let program: CompiledProgram
    let functions: [ActorFunctions]
    let conditions: [FunctionIndex]

    package let tasks: CompiledTasks

    /// The index in ``types`` of the internal actor type through which tasks receive replies, or nil if the program has
    /// no tasks.
    package let taskType: Int?

    /// The program's parameters, which `param` returns.
    let parameters: [String: String]

    /// Compiles the actors of a program.
    ///
    /// - Parameters:
    ///   - definitions: The definitions of all the program's actors.
    ///   - invariants: The invariants to check, or an empty array if none are checked.
    ///   - parameters: The parameters of the run.
    /// - Throws: An error if a function exceeds the limits of the machine.
    package init(
        _ definitions: [ActorDefinition],
        invariants: [ActorInvariant] = [],
        parameters: [String: String] = [:]
    ) throws(CompilationError) {
        var compiler = ProgramCompiler()
        var types: [ActorType] = []
        var functions: [ActorFunctions] = []
        var supervisors: [ActorSupervisor] = []
        var judges: [FunctionIndex?] = []
        var tasks = CompiledTasks()
        for definition in definitions {
            if case .functions = definition.role { try compiler.add(named: definition.values) }
        }
        for definition in definitions {
            let range = definition.range
            let add = { (function: Constant, count: Int) throws(CompilationError) in
                try compiler.add(function: function, argumentCount: count, at: range)
            }
            switch definition.role {
            case .actor(let type, let initial, let receive, let upgrade):
                types.append(type)
                let takesVersion =
                    if case .function(let closure)? = upgrade { closure.lambda.parameters.count == 2 } else { false }
                functions.append(
                    ActorFunctions(
                        initial: try add(initial, 0),
                        receive: try add(receive, 2),
                        upgrade: try upgrade.map { upgrade throws(CompilationError) in try add(upgrade, 1) },
                        upgradeTakesVersion: takesVersion,
                        clauses: ReceiveClauses(receive)
                    )
                )
            case .supervisor(let supervisor, let onFailure):
                supervisors.append(supervisor)
                judges.append(try onFailure.map { function throws(CompilationError) in try add(function, 2) })
            case .tasks(let builtin, let closure):
                if tasks.entries.isEmpty {
                    // Shards never call these functions, because no actor of this type is ever started.
                    let (initial, receive) = (try add(.builtin(.list), 0), try add(.builtin(.list), 2))
                    types.append(.task)
                    functions.append(ActorFunctions(initial: initial, receive: receive, upgrade: nil))
                }
                try tasks.add(builtin, called: definition.name, closure, to: &compiler)
            case .functions: continue
            }
        }
        self.conditions = try invariants.map { invariant throws(CompilationError) in
            try compiler.add(function: invariant.condition, argumentCount: 0, at: invariant.range)
        }
        self.invariants = invariants.map(\.name)
        (self.types, self.lastingMessages) = (types, LastingMessages(definitions))
        self.tasks = tasks
        self.taskType = types.firstIndex(of: .task)
        self.supervisors = supervisors
        self.judges = judges
        self.functions = functions
        self.parameters = parameters
        self.program = compiler.finish()
    }

    /// Returns the index in ``types`` of the actor type with the given name.
    package func index(of name: String) -> Int? { self.types.firstIndex { $0.name == name } }
}

/// The compiled functions of one actor type.
struct ActorFunctions: Sendable {
    let initial: FunctionIndex
    let receive: FunctionIndex
    let upgrade: FunctionIndex?

    /// Whether `upgrade` has a second parameter, for the version of the old state.
    var upgradeTakesVersion = false
    var clauses = ReceiveClauses()
}
