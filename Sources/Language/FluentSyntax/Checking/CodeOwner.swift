/// Whose code an expression is.
enum CodeOwner: Hashable {
    /// Runs where the program runs.
    case program
    /// Inside the `:map` of a batch job.
    case batchMap
    /// Inside the `:reduce` of a batch job.
    case job
    /// Inside the `:map` of a streaming job.
    case streamMap
    /// Inside the `:reduce` of a streaming job.
    case windowReduce
    case combiner
    /// Inside a function of a streaming job whose value is what counts: `:time`, `filter`, `group-by`.
    case valued
    /// Inside a function that runs with the state of a key.
    case stateful
    /// Inside a clause of an actor's `receive`.
    case actor
    /// The same for an actor that isn't durable, and so may wait.
    case transientActor
    /// Inside a request handler, a middleware, an operation, a health check or a consumer.
    case task
    /// Inside what an actor's state is made with, where only the value counts.
    case actorState
    /// Inside what a supervisor does when an actor fails.
    case supervisor
    /// Inside a condition that holds at all times.
    case invariant
    /// The body of a global function.
    case function(String)
    /// A function that a global function returns: what it does isn't done by calling the global.
    case result(of: String)

    var isJob: Bool {
        switch self {
        case .batchMap, .job, .streamMap, .windowReduce, .combiner, .valued, .stateful: true
        case .program, .function, .result, .actor, .transientActor, .actorState, .task, .supervisor, .invariant: false
        }
    }

    /// Whether it belongs to an actor.
    var isActor: Bool { self == .actor || self == .transientActor || self == .actorState }

    var mayEmit: Bool {
        switch self {
        case .batchMap, .job, .streamMap, .windowReduce, .function, .result, .stateful: true
        case .program, .combiner, .valued, .actor, .transientActor, .actorState, .task, .supervisor, .invariant: false
        }
    }

    /// Whether it may call functions that emit pairs.
    var mayEmitPairs: Bool { self.mayEmit && self != .stateful }

    var mayHaveState: Bool {
        switch self {
        case .stateful, .function, .result: true
        case .program, .batchMap, .job, .streamMap, .windowReduce, .combiner, .valued, .actor, .transientActor,
            .actorState,
            .task, .supervisor, .invariant:
            false
        }
    }

    var mayHaveWindow: Bool {
        switch self {
        case .windowReduce, .function, .result: true
        case .program, .batchMap, .job, .streamMap, .combiner, .valued, .stateful, .actor, .transientActor, .actorState,
            .task, .supervisor, .invariant:
            false
        }
    }

    /// Whether it is called with the records of a stream.
    var mayHaveRecord: Bool {
        switch self {
        case .streamMap, .valued, .function, .result: true
        case .program, .batchMap, .job, .windowReduce, .combiner, .stateful, .actor, .transientActor, .actorState,
            .task, .supervisor,
            .invariant:
            false
        }
    }

    /// Whether it may look up in tables.
    var mayLookUp: Bool { self.mayHaveRecord || self == .batchMap || self == .job || self == .stateful }

    /// Whether it may write to side outputs.
    var mayEmitAside: Bool { self.mayHaveRecord && self != .valued }

    /// Whether what it alerts goes anywhere.
    var mayAlert: Bool { ![.batchMap, .job, .streamMap, .actorState, .invariant].contains(self) }

    /// Whether it may do what only actors do.
    var mayAct: Bool {
        switch self {
        case .actor, .transientActor, .function, .result: true
        case .program, .batchMap, .job, .streamMap, .windowReduce, .combiner, .valued, .stateful, .actorState,
            .task, .supervisor, .invariant:
            false
        }
    }

    /// Whether it may look into actors.
    var mayReadActors: Bool {
        switch self {
        case .invariant, .function, .result: true
        case .program, .batchMap, .job, .streamMap, .windowReduce, .combiner, .valued, .stateful, .actor,
            .transientActor, .actorState,
            .task, .supervisor:
            false
        }
    }
}
