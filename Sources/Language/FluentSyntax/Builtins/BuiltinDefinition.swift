/// One row of the table of builtins.
package struct BuiltinDefinition: Sendable {
    /// The component that evaluates a call.
    package enum Handler: Hashable, Sendable {  // tidy:allow the standard term for the code that serves a call
        /// The virtual machine computes the result from the arguments.
        case pure
        /// The virtual machine performs the action itself, by emitting or throwing.
        case machine
        /// The store evaluates the call if the first argument is a distributed map.
        ///
        /// Otherwise the virtual machine evaluates it.
        case mapLookup
        case output
        case environment
        /// The call is evaluated by the operator that is processing the current record or window.
        case `operator`
        case jobs
        case cluster
        case actors
        /// The runtime for services, including their requests, calls, health checks and circuit breakers.
        case services
        /// The HTTP client.
        case http
        /// The transactional store.
        ///
        /// The first argument must be a data structure of the given kind.
        case store(DataForm)
        /// The compiler turns the call into instructions that open and commit a transaction.
        case transaction
    }

    /// The side effects of a call.
    ///
    /// Raising an error is not an effect.
    package struct Effects: OptionSet, Sendable {
        package let rawValue: UInt16

        package init(rawValue: UInt16) { self.rawValue = rawValue }

        /// The result depends on external state, not only on the arguments.
        package static let reads = Effects(rawValue: 1 << 0)
        /// The call changes state or prints.
        package static let writes = Effects(rawValue: 1 << 1)
        /// The call produces job output.
        package static let emits = Effects(rawValue: 1 << 2)
        /// The arguments are encoded, so the checker requires values that can be sent or stored.
        package static let serializes = Effects(rawValue: 1 << 3)
        /// The last argument holds functions that are called later, so the virtual machine keeps it alive.
        package static let callback = Effects(rawValue: 1 << 4)
        /// The call accesses jobs, files or nodes, so `weir sim` rejects it.
        package static let external = Effects(rawValue: 1 << 5)
        /// The call is safe to evaluate while a program is only being planned.
        package static let plannable = Effects(rawValue: 1 << 6)
        /// The program's actors must be running before the call.
        package static let startsActors = Effects(rawValue: 1 << 7)
        /// Any program that contains this call keeps state in the transactional store.
        package static let persists = Effects(rawValue: 1 << 8)
        /// The call only registers a definition, which takes effect when the program's actors start.
        package static let defines = Effects(rawValue: 1 << 12)
    }

    /// The parts of a program in which a builtin may be called.
    package enum Context: Hashable, Sendable {
        case anywhere
        /// Allowed only in job functions that may emit.
        case emitter
        /// Allowed only in the given kind of function, which belongs to a job, an actor or an invariant.
        case only(LimitedPlace)
        case topLevel
        /// Allowed at the top level and in tasks: request handlers, operations, health checks and consumers.
        case topLevelOrTask
        /// Allowed at the top level, in tasks and in transient actors, which are the contexts that can block.
        case blocking
        /// Allowed at the top level and in actors, but not in a transaction, which may be retried.
        case topLevelOrActor
        /// Allowed at the top level, in actors and in transactions.
        case transactional
        /// Allowed everywhere except in job functions.
        case outsideJobs
    }

    /// The component that records a top-level call in the journal, so that a restarted program does not repeat it.
    package enum Journaling: Sendable {
        /// The call is evaluated again after a restart.
        case never
        /// The host records the result and replays it without calling the handler.
        case host
        /// The handler writes its own journal entries, because a replay must also restore the handler's state.
        case handler
    }

    package let signature: Builtin.Signature

    /// The argument names.
    ///
    /// Optional arguments are in brackets, and `…` follows an argument that may be repeated.
    let argumentNames: String
    let handler: Handler
    let effects: Effects
    let context: Context
    let journaling: Journaling
    private(set) var optionNames: [String] = []

    /// Creates a row.
    ///
    /// `names` is the name followed by its aliases, separated by spaces.
    init(
        _ names: String,
        _ argumentCount: some RangeExpression<Int>,
        _ argumentNames: String,
        _ handler: Handler,
        _ effects: Effects,
        _ context: Context,
        _ journaling: Journaling
    ) {
        let words = names.split(separator: " ").map { String($0) }
        let counts = argumentCount.relative(to: 0..<Int.max)
        self.signature = Builtin.Signature(
            name: words[0],
            minimumCount: counts.lowerBound,
            maximumCount: counts.upperBound == .max ? nil : counts.upperBound - 1,
            aliases: Array(words.dropFirst())
        )
        self.argumentNames = argumentNames
        self.handler = handler
        self.effects = effects
        self.context = context
        self.journaling = journaling
    }

    /// Defines a pure function, which has no effects, works anywhere and is never journaled.
    static func pure(_ names: String, _ argumentCount: some RangeExpression<Int>, _ argumentNames: String) -> Self {
        Self(names, argumentCount, argumentNames, .pure, [], .anywhere, .never)
    }

    /// Defines a builtin that takes a name and options, and registers code that runs as tasks.
    static func definition(_ name: String, _ argumentNames: String) -> Self {
        let effects: Effects = [.writes, .callback, .plannable, .persists, .defines]
        return Self(name, 2...2, argumentNames, .services, effects, .topLevel, .never)
    }

    /// Defines a function that builds or reads a route, a request or a response.
    static func serviceValue(_ name: String, _ count: some RangeExpression<Int>, _ argumentNames: String) -> Self {
        Self(name, count, argumentNames, .services, .plannable, .outsideJobs, .never)
    }

    /// Defines a call that depends on the running services and may block.
    static func serviceCall(
        _ name: String,
        _ count: some RangeExpression<Int>,
        _ argumentNames: String,
        _ effects: Effects
    ) -> Self {
        Self(name, count, argumentNames, .services, [effects, .startsActors, .external], .blocking, .host)
    }

    /// Returns a copy of the row that accepts the given keyword options after its arguments.
    func accepting(options: [String]) -> Self {
        var row = self
        row.optionNames = options
        return row
    }
}
