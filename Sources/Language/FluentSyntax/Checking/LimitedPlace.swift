/// A kind of function to which certain builtins are restricted.
package enum LimitedPlace: CaseIterable, Sendable {
    case window
    case state
    case stateChange
    case actor
    case actorIdentity
    case invariant
    case lookup
    case file
    case record
    case side
    case alert
    case counter

    func includes(_ owner: CodeOwner) -> Bool {
        switch self {
        case .window: owner.mayHaveWindow
        case .state: owner.mayHaveState || owner.isActor
        case .stateChange: owner.mayHaveState
        case .actor: owner.mayAct
        case .actorIdentity: owner.mayAct || owner.isActor
        case .invariant: owner.mayReadActors
        case .lookup: owner.mayLookUp
        case .file: owner.mayHaveRecord || owner == .batchMap
        case .record: owner.mayHaveRecord
        case .side: owner.mayEmitToSideOutput
        case .alert: owner.mayAlert
        case .counter: owner.mayCount
        }
    }

    var code: String {
        switch self {
        case .window: "no-window"
        case .record, .lookup, .file: "no-record"
        case .side: "no-side-output"
        case .state, .stateChange: "no-state"
        case .actor, .actorIdentity: "no-actor"
        case .invariant: "no-invariant"
        case .alert: "no-alerts"
        case .counter: "no-counters"
        }
    }

    var text: String {
        switch self {
        case .window: "in the reduce function of a window"
        case .record: "in functions that process a stream record"
        case .lookup: "in job functions that process records, and in the :reduce function of a batch job"
        case .file: "in functions that receive a record directly from the source"
        case .side: "in the :map function of a streaming job"
        case .state, .stateChange: "in functions that process the records of a key"
        case .actor, .actorIdentity: "in an actor"
        case .invariant: "in an invariant"
        case .alert: "in the reduce function of a window, and in functions that process the records of a key"
        case .counter: "in the :map and :reduce functions of a job, and in the functions of a stream"
        }
    }

    /// A verb phrase for error messages that describes a call of a restricted builtin, such as "uses keyed state".
    var action: String {
        switch self {
        case .window: "accesses the current window"
        case .record: "accesses the current stream record"
        case .lookup: "uses a lookup table"
        case .file: "accesses the source file of a record"
        case .side: "writes to a side output"
        case .state, .stateChange: "uses keyed state"
        case .actor, .actorIdentity: "uses an actor-only operation"
        case .invariant: "reads the state of actors"
        case .alert: "alerts"
        case .counter: "increments a counter"
        }
    }

    var help: String {
        switch self {
        case .window: "call it in the :reduce function of a define-streaming-job, or in a function that it calls"
        case .record:
            "call it in the :map or :time function of a define-streaming-job, or in a function that they call; in a "
                + "batch job, use (source-file) to get the file name"
        case .lookup, .file: "call it in :map, or in a function that it calls"
        case .side: "call it in :map, or use (side :name SINK F) in a define-stream-processor"
        case .state: "call it in the on-event or on-timer function of a process, or in a function that they call"
        case .stateChange:
            "call it in the on-event or on-timer function of a process, or in a function that they call; in an actor, "
                + "use (become state) or (send-after time (self) message)"
        case .actor, .actorIdentity: "call it in a receive clause, or in a function that the clause calls"
        case .invariant: "request the state from the actor: (await (? actor (get)))"
        case .alert:
            "call it in the :reduce function of a define-streaming-job or in a process; elsewhere, use emit "
                + "instead"
        case .counter: "call it in :map or :reduce, or in a function that they call; elsewhere, emit the counts"
        }
    }
}
