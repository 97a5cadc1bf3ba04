internal import DataCore
internal import DataService
internal import Engine
internal import FluentSyntax
internal import JobExecution
internal import JobPlan
internal import Locks
internal import Platform

/// An evaluator that runs the top-level forms of a program in order.
struct ProgramEvaluation: ~Copyable {
    private let context: ProgramContext
    private let program: Program
    private let forms: [TopLevelForm]

    /// A flag for each form that indicates whether the actors must be running before it is evaluated.
    ///
    /// The flag is false for forms that only define functions or values for actors to use.
    private let needActors: [Bool]
    private var machine: Machine<ProgramHost>
    private var plainDefinitions: [ProgramDefinition] = []

    /// The jobs without parameters, and the calls of other jobs if the program is being planned.
    var definitions: [ProgramDefinition] { self.plainDefinitions + self.machine.host.jobs.plannedCalls }

    /// The error for the first job that could not be planned because its definition depends on run-time results.
    private(set) var unplanned: ProgramProblem?

    /// The number of actor and supervisor definitions that have been started.
    ///
    /// `knownInvariantCount` is the number of invariants that have been passed to the simulator.
    private var knownActorCount = 0
    private var knownInvariantCount = 0

    /// The globals that the actors' functions use, but that were undefined when the actors started.
    private var lackedGlobals: Set<String> = []

    /// Additional globals that were undefined when the actors started, and that the actors need only if they are later
    /// defined as functions.
    private var passedGlobals: Set<String> = []

    /// Whether any global that the actors need has been defined since they started.
    private var hasNewGlobals = false

    /// Whether the program submits its jobs explicitly.
    private let submitsJobs: Bool

    /// Compiles the program.
    ///
    /// If `isPlanning` is true, only its definitions are evaluated, without side effects.
    init(
        _ program: Program,
        context: ProgramContext,
        isPlanning: Bool,
        handles: ProgramHandles = ProgramHandles()
    ) throws(ProgramProblem) {
        var compiler = ProgramCompiler()
        do {
            self.forms = try compiler.add(program)
        } catch {
            throw .refused([error.diagnostic])
        }
        self.needActors = program.needActors
        self.program = program
        self.context = context
        self.submitsJobs = program.submitsJobs
        self.machine = Machine(
            program: compiler.finish(),
            limits: context.machineLimits(memoryBytes: MachineLimits().memoryBytes),
            host: ProgramHost(context: context, isPlanning: isPlanning, handles: handles)
        )
        self.machine.stop(when: { [context] in context.wasCancelled })
    }

    /// Evaluates the forms in order.
    mutating func run() throws(ProgramProblem) {
        let isPlanning = self.machine.host.isPlanning
        if !isPlanning { try self.usingData { host throws(EvaluationError.Code) in try host.journal.takeOver() } }
        for (place, form) in self.forms.enumerated() {
            if self.context.wasCancelled { return }
            switch form {
            case .expression(let function, let isDefinition, let range):
                guard !isPlanning || isDefinition else { continue }
                if !isPlanning, self.needActors[place] { try self.startActors(before: range) }
                try self.evaluate(function, isShown: self.context.options.showsValues && !isDefinition)
                if case .define(let name, _) = self.program.forms[place].kind { self.noteDefinition(of: name) }
                if !isPlanning { try self.handleEvents() }
            case .job(let form, let options, let range):
                do throws(ProgramProblem) {
                    try self.define(form, options, at: range)
                } catch {
                    // This job depends on a skipped call, but other jobs may not.
                    guard self.machine.host.hasLeftOut else { throw error }
                    if self.unplanned == nil { self.unplanned = error }
                }
            }
        }
        // Start the actors even if no form used them, because other clients or earlier runs may send them messages.
        guard !isPlanning else { return }
        let end = self.context.source.bytes.count
        try self.startActors(before: SourceRange(start: end, end: end))
        do { try self.context.repeatRounds(readBy: nil, at: SourceRange(start: end, end: end)) } catch {
            if !self.context.wasCancelled { throw .failed(error.code.message) }
        }
        if let deviation = self.machine.host.journal.deviation { throw self.problem(deviation) }
        try self.usingData { host throws(EvaluationError.Code) in
            try host.context.flushData()
            try host.journal.finish()
        }
    }

    /// Returns the value of a global in the form in which a prompt keeps it for later entries.
    func saved(_ name: String) throws(ProgramProblem) -> Constant {
        self.machine.host.handles.exportsNumbers = true
        defer { self.machine.host.handles.exportsNumbers = false }
        do {
            return try self.machine.export(self.machine.global(name) ?? .nil, at: SourceRange(start: 0, end: 0))
        } catch {
            throw .failed(
                "cannot keep \(name) for later entries: it contains results that are read on demand, a Raft node, a "
                    + "function of letrec or too deep a value; use it in a let, or load results with (concat results)"
            )
        }
    }

    /// Runs a store operation that is not associated with any top-level form.
    private mutating func usingData(
        _ body: (inout ProgramHost) throws(EvaluationError.Code) -> Void
    ) throws(ProgramProblem) {
        do throws(EvaluationError.Code) { try body(&self.machine.host) } catch {
            if error != .cancelled { throw .failed(error.message) }
        }
    }

    private mutating func noteDefinition(of name: String) {
        let isFunction = self.passedGlobals.contains(name) && self.machine.global(name)?.isFunction == true
        if isFunction || self.lackedGlobals.contains(name) { self.hasNewGlobals = true }
    }

    /// Starts the actors that the program has defined.
    ///
    /// By now, their functions are defined as well.
    private mutating func startActors(before range: SourceRange) throws(ProgramProblem) {
        let defined = self.machine.host.actors.definedActors
        let invariants = self.context.isSimulated ? self.machine.host.actors.definedInvariants : []
        let hasMore =
            defined.count > self.knownActorCount || invariants.count > self.knownInvariantCount
            || self.hasNewGlobals
        guard hasMore else { return }
        (self.knownActorCount, self.knownInvariantCount) = (defined.count, invariants.count)
        do {
            let functions = self.machine.namedFunctions(of: self.program, before: range)
            var definitions = [functions.definition]
            for actor in defined {
                definitions.append(
                    try self.machine.actorDefinition(held: actor.options, name: actor.name, at: actor.range)
                )
            }
            self.lackedGlobals = functions.lacked.union(definitions.flatMap(\.globalNames)).filter {
                self.machine.global($0) == nil
            }
            self.passedGlobals = self.program.passedGlobalNames.filter {
                self.machine.global($0) == nil && functions.definition.values[$0] == nil
            }
            self.hasNewGlobals = false
            var conditions: [ActorInvariant] = []
            for invariant in invariants {
                conditions.append(
                    try self.machine.invariant(held: invariant.options, name: invariant.name, at: invariant.range)
                )
            }
            try self.context.actors.use(definitions, conditions, in: self.context)
            if let local = self.context.actors.makeLocalActors() { self.machine.host.actors.localActors.append(local) }
        } catch let error as EvaluationError {
            throw self.problem(error)
        } catch let error as CompilationError {
            throw .refused([error.diagnostic])
        } catch let code as EvaluationError.Code {
            let subject = self.program.definesServices ? "cannot start the program" : "cannot run the program's actors"
            if code != .cancelled { throw .failed("\(subject): \(code.message)") }
        } catch {
            throw .failed("cannot run the program's actors: \(error)")
        }
    }

    private mutating func evaluate(_ function: FunctionIndex, isShown: Bool) throws(ProgramProblem) {
        do {
            self.machine.beginForm()
            let value = try self.machine.call(function)
            if isShown { self.machine.host.show(value) }
        } catch {
            // Cancellation is not an error, and no further form is evaluated.
            if error.code == .cancelled, self.context.wasCancelled { return }
            // A skipped call has no value, so errors in forms that depend on it are expected.
            if self.machine.host.hasLeftOut { return }
            throw self.problem(error)
        }
    }

    private mutating func define(
        _ form: JobForm,
        _ options: [TopLevelForm.JobOption],
        at range: SourceRange
    ) throws(ProgramProblem) {
        var values: [String: Constant] = [:]
        for option in options {
            do {
                self.machine.beginForm()
                let value = try self.machine.call(option.value)
                values[option.name] = try self.machine.export(value, at: range)
            } catch {
                throw self.problem(error)
            }
        }
        do {
            let definition = try ProgramDefinition(
                form: form,
                values: values,
                range: range,
                program: self.context.source,
                parameters: self.context.options.parameters
            )
            self.plainDefinitions.append(definition)
            let handle = self.machine.host.handles.add(.definition(definition))
            self.machine.setGlobal(form.name, to: handle)
        } catch {
            throw .refused(error.problems)
        }
    }

    /// Submits the job implicitly if the program defines exactly one job and contains no call that submits a job.
    ///
    /// Does nothing if the program contains such a call, even if it was never executed.
    mutating func submitOnlyJob() throws(ProgramProblem) {
        guard !self.submitsJobs, !self.context.hasSubmitted, !self.context.wasCancelled, !self.context.isSimulated
        else { return }
        guard let only = self.definitions.first, self.definitions.count == 1 else { return }
        do {
            _ = try self.context.start(only, at: only.range)
        } catch {
            throw self.problem(error)
        }
    }

    // MARK: The cluster

    private static let pollMilliseconds: Int64 = 250

    /// Runs the event loop for as long as the program may still be notified of membership changes or map changes.
    mutating func serve() throws(ProgramProblem) {
        guard !self.machine.host.cluster.forms.hooks.isEmpty || !self.machine.host.data.watches.isEmpty else { return }
        while !self.context.wasCancelled {
            // Check for completion first, so that the actors' last changes are among the events handled below.
            let isOver =
                self.machine.host.cluster.forms.hooks.isEmpty && !self.context.hasRunningJobs
                && self.context.actors.leaveDataAlone(self.context)
            self.machine.host.cluster.pollNodes()
            guard try !self.handleEvents() else { continue }
            try self.usingData { host throws(EvaluationError.Code) in try host.context.flushData() }
            if isOver { return }
            self.waitForEvents()
        }
    }

    private func waitForEvents() {
        guard let seen = self.machine.host.data.watches.map(\.seen).min(), let log = try? self.context.openData().log
        else {
            return Wakeup().wait(milliseconds: Self.pollMilliseconds)
        }
        let watch = DataWatch(log) { $0.mapsVersion > seen }
        watch.wait(atMost: Self.pollMilliseconds)
        watch.close()
    }

    /// Passes new changes to a watch's function, and returns whether there were any.
    private mutating func handleChanges(_ number: Int) throws(EvaluationError) -> Bool {
        var watch = self.machine.host.data.watches[number]
        let range = watch.range
        let changes = try EvaluationError.locating(at: range) { () throws(EvaluationError.Code) in try watch.next() }
        self.machine.host.data.watches[number] = watch
        for (place, change) in changes.enumerated() {
            self.machine.beginForm()
            _ = try self.machine.call(held: watch.function, stored: [Array(change.key.key), change.value], at: range)
            guard changes.dropFirst(place + 1).first?.version != change.version else { continue }
            try EvaluationError.locating(at: range) { () throws(EvaluationError.Code) in try watch.note(change.version)
            }
        }
        return !changes.isEmpty
    }

    /// Calls the program's handlers for the pending events.
    ///
    /// - Returns: Whether a watched map has changed.
    @discardableResult private mutating func handleEvents() throws(ProgramProblem) -> Bool {
        let wasOn = exchange(&self.machine.host.journal.isOn, with: false)
        defer { self.machine.host.journal.isOn = wasOn }
        self.context.batchRuns.withLock { $0.isInHandler = true }
        defer { self.context.batchRuns.withLock { $0.isInHandler = false } }
        do {
            while let event = self.machine.host.cluster.forms.takeEvent() {
                self.machine.beginForm()
                try self.reply(event)
                self.machine.host.cluster.forms.running = nil
            }
            var hasChanges = false
            for number in self.machine.host.data.watches.indices {
                hasChanges = try self.handleChanges(number) || hasChanges
            }
            return hasChanges
        } catch {
            if error.code == .cancelled, self.context.wasCancelled { return false }
            throw self.problem(error)
        }
    }

    private mutating func reply(_ event: ClusterForms.Event) throws(EvaluationError) {
        switch event {
        case .defined(let index):
            try self.machine.host.cluster.make(index)
            let node = self.machine.host.cluster.forms.raftNodes[index]
            guard node.restoresState, let options = node.options, try self.machine.host.cluster.isNew(index) else {
                return
            }
            self.machine.host.cluster.forms.running = index
            let state = try self.machine.call(held: options, member: "restore", at: node.range)
            if let state { try self.machine.host.cluster.restore(state, in: index) }
        case .changed(let index):
            let node = self.machine.host.cluster.forms.raftNodes[index]
            guard let options = node.options else { return }
            let state = try self.machine.host.cluster.state(of: index) ?? Array("{}".utf8)
            self.machine.host.cluster.forms.running = index
            _ = try self.machine.call(held: options, member: "persist", [state], at: node.range)
        case .moved(let hook, let node):
            _ = try self.machine.call(held: hook.function, [ClusterBuiltins.json(node)], at: hook.range)
        }
    }

    /// Converts an error to a usage error or a human-readable failure.
    ///
    /// The message of a failed job already includes its location.
    private func problem(_ error: EvaluationError) -> ProgramProblem {
        if error == self.machine.host.jobs.failure { return .failed(error.code.message) }
        if case .unsetParameter = error.code { return .refused([error.diagnostic]) }
        let message = error.code.message(evaluating: "this top-level form")
        let diagnostic = Diagnostic(.error, error.code.name, message, at: error.range)
        return .failed(DiagnosticRenderer(source: self.context.source).text(diagnostic))
    }
}

extension EvaluationError {
    fileprivate var diagnostic: Diagnostic {
        Diagnostic(.error, self.code.name, self.code.message, at: self.range)
    }
}
