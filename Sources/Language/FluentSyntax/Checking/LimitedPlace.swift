/// A kind of function to which some builtins are restricted.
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
        case .side: owner.mayEmitAside
        case .alert: owner.mayAlert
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
        }
    }

    var text: String {
        switch self {
        case .window: "where a window's values are reduced"
        case .record: "where a record of a stream is at hand"
        case .lookup: "in functions of a job that take records, and in the :reduce of a batch job"
        case .file: "where a record is at hand as it was read"
        case .side: "in the :map of a streaming job"
        case .state, .stateChange: "where the records of a key are processed"
        case .actor, .actorIdentity: "in an actor"
        case .invariant: "in an invariant"
        case .alert: "where a stream's windows are reduced or the records of a key are processed"
        }
    }

    /// A phrase that describes what a function does by calling one of the restricted builtins.
    var deed: String {
        switch self {
        case .window: "asks for its window"
        case .record: "asks for the record of a stream"
        case .lookup: "looks up in a table"
        case .file: "asks for the file of a record"
        case .side: "writes to a side output"
        case .state, .stateChange: "uses the state of a key"
        case .actor, .actorIdentity: "does what only actors do"
        case .invariant: "looks into actors"
        case .alert: "alerts"
        }
    }

    var help: String {
        switch self {
        case .window: "call it in the :reduce of a define-streaming-job, or in a function that it calls"
        case .record:
            "call it in the :map or :time of a define-streaming-job, or in a function that they call; (source-file) tells the file "
                + "also in a batch job"
        case .lookup, .file: "call it in :map, or in a function that it calls"
        case .side: "call it there, or write (side :name SINK F) in a define-stream-processor"
        case .state: "call it in the on-event or on-timer of a process, or in a function that they call"
        case .stateChange:
            "call it in the on-event or on-timer of a process, or in a function that they call; "
                + "in an actor write (become state) or (send-after time (self) message)"
        case .actor, .actorIdentity: "call it in a clause of receive, or in a function that it calls"
        case .invariant: "ask the actor for it: (await (? actor (get)))"
        case .alert: "call it in the :reduce of a define-streaming-job or in a process; elsewhere emit what is found"
        }
    }
}
