internal import Engine
internal import FluentSyntax
internal import JobExecution

/// The virtual machine host that performs the side-effecting calls in a program's top-level code.
///
/// It checks that each call is allowed, journals it, and dispatches it to the builtin's handler.
struct ProgramHost: ~Copyable, MachineHost {
    let context: ProgramContext

    /// Whether the program is evaluated only to collect its definitions.
    ///
    /// In this mode it prints nothing, starts no jobs and changes no data.
    let isPlanning: Bool

    /// Whether a call was skipped because the program is being planned.
    private(set) var hasLeftOut = false
    let handles: ProgramHandles
    let journal: CallJournal

    private let console: ConsoleBuiltins
    private(set) var jobs: JobBuiltins
    var cluster: ClusterBuiltins
    var actors: ActorBuiltins
    var data: DataBuiltins
    private var services: ServiceBuiltins

    init(context: ProgramContext, isPlanning: Bool, handles: ProgramHandles) {
        self.context = context
        self.handles = handles
        self.isPlanning = isPlanning
        self.journal = CallJournal(context: context, handles: handles)
        self.console = ConsoleBuiltins(context: context)
        self.jobs = JobBuiltins(context: context, handles: self.handles)
        self.cluster = ClusterBuiltins(context: context, handles: self.handles)
        self.actors = ActorBuiltins(context: context, journal: self.journal)
        self.data = DataBuiltins(context: context, handles: self.handles, journal: self.journal)
        self.services = ServiceBuiltins(context: context, journal: self.journal)
    }

    mutating func perform(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        if !self.data.isInTransaction,
            let value = try unsafe self.actors.performLocally(builtin, arguments, at: range, in: &arena)
        {
            return value
        }
        if builtin.isServiceValue { return try unsafe ServiceValues.perform(builtin, arguments, at: range, in: &arena) }
        let arguments = unsafe Array(arguments)
        if self.isPlanning, builtin.handler == .output { return .nil }
        try self.checkMayPerform(builtin, at: range)
        try self.journal.checkReplayedMessages()
        guard builtin.journaling == .host, self.journal.isOn else {
            return try self.dispatch(builtin, arguments, at: range, in: &arena)
        }
        let (journal, transience) = (self.journal, self.actors.transience(of: builtin, arguments))
        return try journal.performOnce(builtin, arguments, transience: transience, at: range, in: &arena) {
            arena throws(EvaluationError) in
            try self.dispatch(builtin, arguments, at: range, in: &arena)
        }
    }

    private mutating func dispatch(
        _ builtin: Builtin,
        _ arguments: [Value],
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        // `await` waits for either a job or an actor's reply.
        if builtin == .await, let request = ActorRequest(arguments[0]) {
            return try self.actors.reply(to: request, at: range, in: &arena)
        }
        switch builtin.handler {
        case .output, .environment: return try self.console.perform(builtin, arguments, at: range, in: &arena)
        case .jobs: return try self.jobs.perform(builtin, arguments, at: range, in: &arena)
        case .cluster: return try self.cluster.perform(builtin, arguments, at: range, in: &arena)
        case .actors: return try self.actors.perform(builtin, arguments, at: range, in: &arena)
        case .services where builtin.effects.contains(.defines):
            return try self.actors.defineTasks(builtin, arguments, at: range, in: &arena)
        case .services: return try self.services.perform(builtin, arguments, at: range, in: &arena)
        case .http:
            let http = HTTPBuiltins(context: self.context, journal: self.journal, deadline: self.services.deadline)
            return try http.perform(builtin, arguments, at: range, in: &arena)
        case .store, .mapLookup: return try self.data.perform(builtin, arguments, at: range, in: &arena)
        case .pure, .machine, .operator, .transaction: throw builtin.unavailableAtTopLevel(at: range)
        }
    }

    private mutating func checkMayPerform(_ builtin: Builtin, at range: SourceRange) throws(EvaluationError) {
        guard !self.isPlanning || builtin.effects.contains(.plannable) else {
            throw self.leavingOut(builtin, at: range)
        }
        guard !self.data.isInTransaction || !builtin.isRefusedInTransactions else {
            throw EvaluationError(
                .host(message: "\(builtin.name) cannot be used in a transaction: \(builtin.adviceInTransaction)"),
                at: range
            )
        }
        guard !self.context.isSimulated || !builtin.effects.contains(.external) else {
            let advice = "skip it if (param \"sim\" nil) is set, and run 'weir sim FILE -D sim=1'"
            throw EvaluationError(.host(message: "\(builtin.name) is not simulated: \(advice)"), at: range)
        }
    }

    private mutating func leavingOut(_ builtin: Builtin, at range: SourceRange) -> EvaluationError {
        self.hasLeftOut = true
        return EvaluationError(
            .host(message: "the result of \(builtin.name) is available only when the program runs"),
            at: range
        )
    }

    /// Prints the value of a form, unless it is nil or too large.
    func show(_ value: Value) {
        if case .job(let job) = self.handles[value] { return self.context.observer.printLine(Array(job.id.utf8)) }
        if value.tag != .nil { try? self.console.printLine([value], at: SourceRange(start: 0, end: 0)) }
    }

    // MARK: Instructions

    mutating func emit(key: Value, value: Value) throws(EvaluationError) {
        throw EvaluationError(
            .host(message: "emit can be used only in a job's functions"),
            at: SourceRange(start: 0, end: 0)
        )
    }

    mutating func makeConnector(
        _ call: ConnectorEvaluation,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        try self.handles.makeConnector(call, at: range)
    }

    mutating func makeJob(
        _ name: String,
        arguments: Constant,
        options: [Constant],
        at range: SourceRange
    ) throws(EvaluationError) -> Value {
        try self.jobs.define(name, arguments: arguments, options: options, isPlanning: self.isPlanning, at: range)
    }

    func constant(ofHandle handle: Int) -> Constant? { self.handles.constant(ofHandle: handle) }

    mutating func next(of stream: Int, in arena: inout Arena) throws(EvaluationError) -> Value? {
        try self.jobs.next(of: stream, in: &arena)
    }

    mutating func rewind(_ stream: Int) throws(EvaluationError) { try self.jobs.rewind(stream) }

    mutating func beginTransaction(
        _ limit: Value,
        for builtin: Builtin,
        at range: SourceRange
    ) throws(EvaluationError) {
        guard !self.isPlanning else { throw self.leavingOut(builtin, at: range) }
        try self.data.beginTransaction(limit, for: builtin, at: range)
    }

    mutating func endTransaction(at range: SourceRange) throws(EvaluationError) -> Bool {
        try self.data.endTransaction(at: range)
    }

    mutating func failTransaction(_ error: EvaluationError) throws(EvaluationError) -> Bool {
        try self.data.failTransaction(error)
    }
}

extension Builtin {
    func unavailableAtTopLevel(at range: SourceRange) -> EvaluationError {
        EvaluationError(.host(message: "\(self.name) cannot be used at the top level"), at: range)
    }
}

extension EvaluationError {
    /// Runs `body` and attaches a source position to its error.
    static func locating<Result>(
        at range: SourceRange,
        _ body: () throws(EvaluationError.Code) -> Result
    ) throws(EvaluationError) -> Result {
        do throws(EvaluationError.Code) { return try body() } catch { throw EvaluationError(error, at: range) }
    }
}
