/// The context in which an expression is evaluated, such as the top level, a job function or an actor.
enum CodeOwner: Hashable {
    /// The top level of the program.
    case program
    /// The `:map` of a batch job.
    case batchMap
    /// The `:reduce` of a batch job.
    case job
    /// The `:map` of a streaming job.
    case streamMap
    /// The `:reduce` of a streaming job.
    case windowReduce
    case combiner
    /// A function of a streaming job that is called only for its return value: `:time`, `filter` or `group-by`.
    case valued
    /// A function that has access to keyed state.
    case stateful
    /// A `receive` clause of a durable actor.
    case actor
    /// A `receive` clause of a transient actor, which may block.
    case transientActor
    /// A task, which is a request handler, a middleware function, an operation, a health check or a consumer.
    case task
    /// The expression for an actor's initial state, which is evaluated only for its value.
    case actorState
    /// The failure handler of a supervisor.
    case supervisor
    /// The condition of an invariant.
    case invariant
    /// The body of a global function.
    case function(String)
    /// A function that is returned by the named global function.
    ///
    /// Calling the global function does not perform the effects of the returned function.
    case result(of: String)

    var isJob: Bool {
        switch self {
        case .batchMap, .job, .streamMap, .windowReduce, .combiner, .valued, .stateful: true
        case .program, .function, .result, .actor, .transientActor, .actorState, .task, .supervisor, .invariant: false
        }
    }

    /// The global function that contains the code.
    var functionName: String? {
        switch self {
        case .function(let name), .result(let name): name
        default: nil
        }
    }

    /// Whether the code belongs to an actor.
    var isActor: Bool { self == .actor || self == .transientActor || self == .actorState }

    var mayEmit: Bool {
        switch self {
        case .batchMap, .job, .streamMap, .windowReduce, .function, .result, .stateful: true
        case .program, .combiner, .valued, .actor, .transientActor, .actorState, .task, .supervisor, .invariant: false
        }
    }

    /// Whether the code may call functions that emit pairs.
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

    /// Whether the code may run while a stream record is being processed.
    var mayHaveRecord: Bool {
        switch self {
        case .streamMap, .valued, .function, .result: true
        case .program, .batchMap, .job, .windowReduce, .combiner, .stateful, .actor, .transientActor, .actorState,
            .task, .supervisor,
            .invariant:
            false
        }
    }

    /// Whether the code may use lookup tables.
    var mayLookUp: Bool { self.mayHaveRecord || self == .batchMap || self == .job || self == .stateful }

    /// Whether the code may write to side outputs.
    var mayEmitToSideOutput: Bool { self.mayHaveRecord && self != .valued }

    /// Whether the code may increment the counters of a job.
    var mayCount: Bool {
        switch self {
        case .batchMap, .job, .function, .result: true
        default: self.isStream
        }
    }

    /// Whether the code is a function of a stream or of a dataflow.
    var isStream: Bool { [.streamMap, .windowReduce, .valued, .stateful].contains(self) }

    /// Whether the code may raise alerts.
    var mayAlert: Bool { ![.batchMap, .job, .streamMap, .actorState, .invariant].contains(self) }

    /// Whether the code may use builtins that are restricted to actors.
    var mayAct: Bool {
        switch self {
        case .actor, .transientActor, .function, .result: true
        case .program, .batchMap, .job, .streamMap, .windowReduce, .combiner, .valued, .stateful, .actorState,
            .task, .supervisor, .invariant:
            false
        }
    }

    /// Whether the code may read the state of actors.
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

extension CodeOwner {
    /// Creates the context of an option's function, or returns nil if the option is not a job function.
    init?(_ option: JobForm.Option, of kind: JobForm.Kind) {
        switch DataflowForm.localName(of: option.name) {
        case "map": self = kind.isStream ? .streamMap : .batchMap
        case "reduce": self = kind.isStream ? .windowReduce : .job
        case "combiner": self = .combiner
        case "time": self = .valued
        case let name where ProcessorForm.isStateful(name): self = .stateful
        case let name where ProcessorForm.isFunction(name): self = .valued
        default: return nil
        }
    }
}

extension JobForm {
    /// The values of the options that are called for records, keys or timers.
    package var functions: [Expression] { self.options.filter { CodeOwner($0, of: self.kind) != nil }.map(\.value) }
}
