/// The checks that require the call graph, such as those for `emit` outside a job and for values that cannot be sent to
/// workers.
///
/// They run on lowered forms. A function belongs to a job if `:map` or `:reduce` refers to it, directly or indirectly.
struct FunctionUseCheck {
    private struct Use {
        let owner: CodeOwner
        let isInTransaction: Bool
        let name: String
        let range: SourceRange
    }

    /// A call or other use of a builtin that is restricted to certain contexts.
    private struct Site {
        let owner: CodeOwner
        let isInTransaction: Bool
        let builtin: Builtin
        let range: SourceRange
    }

    private let source: SourceFile
    private let recordEmissions: Set<SourceRange>
    private var uses: [Use] = []
    private var emissions: [Site] = []
    private var limited: [LimitedPlace: [Site]] = [:]
    private var hosts: [Site] = []
    private var emittable: EmittableValues
    private var sendable: EmittableValues

    /// Whether the code being visited is in a transaction, and so is retried on conflict.
    private var isInTransaction = false
    /// The global variables whose values are process-local and cannot be sent elsewhere, with a description of each
    /// value.
    private var boundGlobals: [String: String] = [:]
    private var boundLocals: [Int: String] = [:]
    private var namesEventual = false
    private var diagnostics = DiagnosticList()

    init(source: SourceFile, forms: [Expression], recordEmissions: Set<SourceRange>) {
        (self.source, self.recordEmissions) = (source, recordEmissions)
        self.emittable = EmittableValues(forms)
        self.sendable = EmittableValues(forms, takingNames: true)
        for form in forms { self.visitTopLevel(form) }
    }

    mutating func check() -> [Diagnostic] {
        self.checkEmissions()
        for place in LimitedPlace.allCases { self.check(self.limited[place] ?? [], place) }
        self.checkSerializability()
        return self.diagnostics.sorted()
    }

    // MARK: Collecting

    private mutating func visitTopLevel(_ form: Expression) {
        guard case .define(let name, let value) = form.kind else { return self.visit(form, .program) }
        if let word = self.boundWord(value) { self.boundGlobals[name] = word }
        self.visit(value, .program, tail: .defines(name))
    }

    /// The role of a lambda in tail position: the value of a definition, the result of a function, or neither.
    private enum Tail {
        case nothing
        case defines(String)
        case isResult(of: String)
    }

    private mutating func visit(_ expression: Expression, _ owner: CodeOwner, tail: Tail = .nothing) {
        switch expression.kind {
        case .constant(.builtin(let builtin)): self.visitLimited(builtin, owner, at: expression.range)
        case .constant: break
        case .variable(let variable): self.visitVariable(variable, owner, at: expression.range)
        case .global(let name): self.visitGlobal(name, owner, at: expression.range)
        case .let(let bindings, let body):
            for binding in bindings {
                if let word = self.boundWord(binding.value) { self.boundLocals[binding.variable.id] = word }
                self.emittable.note(binding)
                self.sendable.note(binding)
                self.visit(binding.value, owner)
            }
            self.visit(body, owner, tail: tail)
        case .letrec(let functions, let body):
            for function in functions { self.note(function) }
            for function in functions { self.visit(function.lambda.body, owner) }
            self.visit(body, owner, tail: tail)
        case .if(let condition, let then, let otherwise):
            self.visit(condition, owner)
            self.visit(then, owner, tail: tail)
            self.visit(otherwise, owner, tail: tail)
        case .and(let parts), .or(let parts), .sequence(let parts):
            for part in parts.dropLast() { self.visit(part, owner) }
            if let last = parts.last { self.visit(last, owner, tail: tail) }
        case .lambda(let lambda): self.visitLambda(lambda, owner, tail: tail)
        case .builtin(.distributedActor, let arguments): self.visitActor(arguments)
        case .builtin(.invariant, let arguments): self.visitInvariant(arguments[1])
        case .builtin(let builtin, let arguments) where builtin.effects.contains(.defines):
            self.visitLimited(builtin, owner, at: expression.range)
            self.visitTaskDefinition(arguments[1], owner)
        case .builtin(let builtin, let arguments): self.visitCall(of: builtin, arguments, owner, at: expression.range)
        case .call(let function, let arguments):
            self.visit(function, owner)
            for argument in arguments { self.visit(argument, owner) }
        case .list(let elements): for element in elements { self.visit(element, owner) }
        case .map(let entries): for part in entries.flatMap({ [$0.key, $0.value] }) { self.visit(part, owner) }
        case .forEach(_, let sequence, let body, _):
            self.visit(sequence, owner)
            self.visit(body, owner)
        case .match(let value, let clauses):
            self.visit(value, owner)
            for clause in clauses {
                self.visit(clause.pattern, owner)
                self.visit(clause.body, owner, tail: tail)
            }
        case .attempt(let body, let handler, let cleanup):
            self.visit(body, owner, tail: tail)
            if let handler { self.visit(handler.body, owner, tail: tail) }
            if let cleanup { self.visit(cleanup, owner) }
        case .connector(_, let arguments, let options):
            if expression.mayBeEventual { self.namesEventual = true }
            for argument in arguments { self.visit(argument, owner) }
            for option in options { self.visit(option.value, owner) }
        case .define(_, let value): self.visit(value, owner)
        case .defineJob(let job): self.visitJob(job, owner)
        }
    }

    private mutating func visit(_ pattern: Pattern, _ owner: CodeOwner) {
        switch pattern {
        case .any, .binding, .constant: break
        case .list(let parts), .message(_, let parts): for part in parts { self.visit(part, owner) }
        case .map(let entries): for entry in entries { self.visit(entry.pattern, owner) }
        case .guarded(let inner, let condition):
            self.visit(inner, owner)
            self.visit(condition, owner)
        }
    }

    private mutating func visitLambda(_ lambda: Lambda, _ owner: CodeOwner, tail: Tail) {
        switch tail {
        case .nothing: self.visit(lambda.body, owner)
        case .defines(let name): self.visit(lambda.body, .function(name), tail: .isResult(of: name))
        case .isResult(let name): self.visit(lambda.body, .result(of: name))
        }
    }

    private mutating func visitGlobal(_ name: String, _ owner: CodeOwner, at range: SourceRange) {
        self.uses.append(Use(owner: owner, isInTransaction: self.isInTransaction, name: name, range: range))
    }

    private mutating func visitCall(
        of builtin: Builtin,
        _ arguments: [Expression],
        _ owner: CodeOwner,
        at range: SourceRange
    ) {
        self.visitLimited(builtin, owner, at: range)
        let wasInTransaction = self.isInTransaction
        defer { self.isInTransaction = wasInTransaction }
        for (index, argument) in arguments.enumerated() {
            // A job reads a map through a cache, so the map itself is not sent to the workers.
            if builtin == .lookup, index == 0, self.isNameOfMap(argument) { continue }
            self.isInTransaction = wasInTransaction || index == builtin.repeatedArgument
            self.visit(argument, builtin.isRoute && index == 1 ? .task : owner)
        }
        if builtin.effects.contains(.serializes) { self.checkEmitted(arguments, by: builtin) }
    }

    private func isNameOfMap(_ value: Expression) -> Bool {
        switch value.kind {
        case .variable: self.boundWord(value) == DataForm.map.noun
        // The global may be defined after the function that uses it. Anything other than a table or a map fails at run
        // time.
        case .global: self.boundWord(value) ?? DataForm.map.noun == DataForm.map.noun
        default: false
        }
    }

    private mutating func note(_ function: FunctionBinding) {
        self.emittable.note(function)
        self.sendable.note(function)
    }

    private mutating func visitVariable(_ variable: Variable, _ owner: CodeOwner, at range: SourceRange) {
        guard owner.isJob, let word = self.boundLocals[variable.id] else { return }
        self.reportNotSerializable(variable.name, word, at: range)
    }

    private mutating func visitLimited(_ builtin: Builtin, _ owner: CodeOwner, at range: SourceRange) {
        let site = Site(owner: owner, isInTransaction: self.isInTransaction, builtin: builtin, range: range)
        switch builtin.context {
        case .anywhere: break
        case .emitter: self.emissions.append(site)
        case .only(let place): self.limited[place, default: []].append(site)
        case .topLevel, .topLevelOrTask, .blocking, .topLevelOrActor, .transactional, .outsideJobs:
            self.hosts.append(site)
        }
    }

    /// Visits the functions of a `define-distributed-actor`.
    private mutating func visitActor(_ arguments: [Expression]) {
        guard case .map(let entries)? = arguments.last?.kind else { return }
        let option = { (name: String) in entries.first { $0.key.constant == .keyword(name) }?.value.constant }
        let placement = option("placement")?.optionText.flatMap(ActorPlacement.init) ?? .anywhere
        let isDurable = option("durable").map { $0 == .boolean(true) } ?? placement.isDurable
        for entry in entries {
            let owner: CodeOwner =
                switch entry.key.constant {
                case .keyword(ActorForms.receive): isDurable ? .actor : .transientActor
                case .keyword(ActorForms.onFailure): .supervisor
                default: .actorState
                }
            guard case .lambda(let lambda) = entry.value.kind else {
                self.visit(entry.value, owner)
                continue
            }
            self.visit(lambda.body, owner)
            if owner == .actorState { self.checkEmitted([lambda.body], by: .distributedActor) }
        }
    }

    /// Visits a service, health check or consumer.
    ///
    /// Its functions run as tasks, and its other options are evaluated at the top level.
    private mutating func visitTaskDefinition(_ options: Expression, _ owner: CodeOwner) {
        guard case .let(let bindings, _) = options.kind, case .map(let entries)? = bindings.first?.value.kind else {
            return
        }
        for entry in entries {
            let option = entry.key.constant?.optionText.flatMap(ServiceOption.init)
            self.visit(entry.value, [.middleware, .operations, .function].contains(option) ? .task : owner)
        }
    }

    private mutating func visitInvariant(_ function: Expression) {
        guard case .lambda(let lambda) = function.kind else { return self.visit(function, .invariant) }
        self.visit(lambda.body, .invariant)
    }

    private mutating func visitJob(_ job: JobForm, _ owner: CodeOwner) {
        self.boundGlobals[job.name] = "a job"
        for option in job.options {
            self.visit(option.value, CodeOwner(option, of: job.kind) ?? owner)
        }
    }

    /// Returns a description of `value` if it is known to be process-local, such as a job handle.
    private func boundWord(_ value: Expression) -> String? {
        switch value.kind {
        case .builtin(.submitJob, _): "a job handle"
        case .builtin(.jobWaitCompletion, _): "a promise"
        case .builtin(.raftNode, _): "a Raft node"
        case .connector where value.mayBeEventual: nil
        case .connector(let name, _, _): DataForm(rawValue: name)?.noun
        case .global(let name): self.boundGlobals[name]
        case .variable(let variable): self.boundLocals[variable.id]
        case .let(_, let body), .letrec(_, let body): self.boundWord(body)
        case .sequence(let parts): parts.last.flatMap { self.boundWord($0) }
        case .if(_, let then, let otherwise): self.boundWord(then) ?? self.boundWord(otherwise)
        default: nil
        }
    }

    // MARK: emit

    private mutating func checkEmissions() {
        for emission in self.emissions where !emission.owner.mayEmit {
            let (message, help) =
                switch emission.owner {
                case .combiner:
                    (
                        "a combiner cannot emit: only its return value is used",
                        "return the combined value instead"
                    )
                case .valued: ("this function cannot emit: only its return value is used", "return the value")
                default: ("emit works only inside a job", "call it in :map or :reduce, or in a function that they call")
                }
            self.diagnostics.error("emit-outside-job", message, help: help, at: emission.range)
        }
        self.checkRecordEmissions()
        let emitters = self.functions(reaching: self.emissions)
        let pairEmitters = self.functions(reaching: self.emissions.filter { !self.recordEmissions.contains($0.range) })
        for use in self.uses where !use.owner.mayEmitPairs {
            guard let emission = (use.owner == .stateful ? pairEmitters : emitters)[use.name] else { continue }
            let advice =
                use.owner == .stateful ? "write (emit record) there" : "use the function only in :map or :reduce"
            let caller =
                switch use.owner {
                case .combiner: "a combiner"
                case .valued: "a function that may only return a value"
                case .stateful: "a process function"
                case .actor, .transientActor, .actorState: "an actor"
                case .supervisor: "a supervisor"
                case .invariant: "an invariant"
                case .task: "a service"
                default: "the top level"
                }
            self.diagnostics.error(
                "emit-outside-job",
                "\(use.name) calls emit\(use.owner == .stateful ? " with a key" : ""), so \(caller) cannot use it",
                help: "the call to emit is at \(self.place(emission)); \(advice)",
                at: use.range
            )
        }
    }

    /// Reports each `(emit record)` in a function that a `:map` or `:reduce` uses.
    private mutating func checkRecordEmissions() {
        let names = self.names { $0.isJob && $0.mayEmitPairs }
        for site in self.emissions where self.recordEmissions.contains(site.range) {
            guard let name = site.owner.functionName, names.contains(name) else { continue }
            let help = "write (emit key value), because :map or :reduce uses \(name)"
            self.diagnostics.error("argument-count", "emit takes 2 arguments, got 1", help: help, at: site.range)
        }
    }

    private mutating func checkEmitted(_ values: [Expression], by builtin: Builtin) {
        let isForActors = builtin.handler == .actors
        for value in values {
            guard let found = (isForActors ? self.sendable : self.emittable).problem(with: value) else { continue }
            self.diagnostics.error(
                "cannot-travel",
                "\(found.text), which \(builtin.name) cannot "
                    + "serialise\(isForActors ? "" : ": only data can be sent or stored")",
                help: found.help,
                at: found.range
            )
        }
    }

    /// Reports calls of builtins that are restricted to one kind of function.
    private mutating func check(_ sites: [Site], _ place: LimitedPlace) {
        for site in sites where !place.includes(site.owner) {
            let message = "\(site.builtin.name) works only \(place.text)"
            self.diagnostics.error(place.code, message, help: place.help, at: site.range)
        }
        let callers = self.functions(reaching: sites)
        for use in self.uses where !place.includes(use.owner) {
            guard let site = callers[use.name] else { continue }
            self.diagnostics.error(
                place.code,
                "\(use.name) \(place.action), so it works only \(place.text)",
                help: "the call is at \(self.place(site)); \(place.help)",
                at: use.range
            )
        }
    }

    /// Returns the functions that directly or indirectly reach one of the given call sites, with the location of that
    /// site.
    private func functions(reaching sites: [Site]) -> [String: SourceRange] {
        var found: [String: SourceRange] = [:]
        var pending: [String] = []
        for site in sites {
            guard case .function(let name) = site.owner, found[name] == nil else { continue }
            found[name] = site.range
            pending.append(name)
        }
        let callers = self.callers()
        while let name = pending.popLast() {
            for caller in callers[name] ?? [] where found[caller] == nil {
                found[caller] = found[name]
                pending.append(caller)
            }
        }
        return found
    }

    /// Returns the reverse call graph, which maps each global to the functions that refer to it.
    private func callers() -> [String: [String]] {
        var callers: [String: [String]] = [:]
        for use in self.uses {
            if case .function(let caller) = use.owner { callers[use.name, default: []].append(caller) }
        }
        return callers
    }

    // MARK: Values that cannot be sent

    private mutating func checkSerializability() {
        let away = self.names { $0 != .program }
        let inJobs = self.names { $0.isJob }
        var reported: Set<SourceRange> = []
        for use in self.uses {
            guard let word = self.boundGlobals[use.name] else { continue }
            // Data structures in the store can also be used in actors.
            let isStoreValue = DataForm.allCases.contains { $0.noun == word }
            let isBound: Bool
            switch use.owner {
            case .function(let name), .result(let name): isBound = (isStoreValue ? inJobs : away).contains(name)
            case .program: isBound = false
            default: isBound = use.owner.isJob || !isStoreValue
            }
            guard isBound, reported.insert(use.range).inserted else { continue }
            self.reportNotSerializable(use.name, word, at: use.range)
        }
        // A strongly consistent map in a job is reported above, because it cannot be sent to workers.
        let refusedInJobs = self.hosts.filter { !(self.namesEventual && $0.builtin.acceptsEventual) }
        let (logs, calls) = (refusedInJobs.filter(\.builtin.isLog), refusedInJobs.filter { !$0.builtin.isLog })
        self.checkHosts(calls, in: "a job", "not-in-job", advice: \.adviceInJob) { owner, _ in owner.isJob }
        self.checkHosts(logs, in: "a job", "not-in-job", advice: \.adviceInJob) { owner, _ in
            owner.isJob && !owner.isStream
        }
        let others = self.hosts.filter { !$0.builtin.worksInActors }
        self.checkHosts(others, in: "an actor", "not-in-actor", advice: \.adviceInActor) { owner, _ in
            owner == .actor || owner == .supervisor
        }
        let lasting = others.filter { $0.builtin.context != .blocking }
        self.checkHosts(lasting, in: "an actor", "not-in-actor", advice: \.adviceInActor) { owner, _ in
            owner == .transientActor
        }
        let topLevel = self.hosts.filter { $0.builtin.context == .topLevel }
        self.checkHosts(topLevel, in: "a service", "not-in-service", advice: \.adviceInTask) { owner, _ in
            owner == .task
        }
        let effects = self.hosts.filter { $0.builtin.context != .outsideJobs }
        let place = "the initial state of an actor"
        self.checkHosts(effects, in: place, "not-in-actor", advice: \.adviceInActor) { owner, _ in owner == .actorState
        }
        let advice = { (_: Builtin) in "an invariant is read-only: use (state-of actor) to read an actor's state" }
        self.checkHosts(effects, in: "an invariant", "not-in-invariant", advice: advice) { owner, _ in
            owner == .invariant
        }
        let final = self.hosts.filter(\.builtin.isRefusedInTransactions)
        self.checkHosts(final, in: "a transaction", "not-in-transaction", advice: \.adviceInTransaction) { $1 }
    }

    /// Reports each builtin that is allowed at the top level but is used in a context for which `isRestricted` returns
    /// true.
    private mutating func checkHosts(
        _ hosts: [Site],
        in place: String,
        _ code: String,
        advice: (Builtin) -> String,
        isRestricted: (_ owner: CodeOwner, _ isInTransaction: Bool) -> Bool
    ) {
        let reported = self.diagnostics.diagnostics.map(\.range)
        // An error in one of the arguments may already explain the problem.
        func isReported(_ range: SourceRange) -> Bool {
            reported.contains { $0.start >= range.start && $0.end <= range.end }
        }
        // One form may expand to several calls.
        var seen: Set<SourceRange> = []
        for host in hosts where isRestricted(host.owner, host.isInTransaction) && !isReported(host.range) {
            guard seen.insert(host.range).inserted else { continue }
            let message = "\(host.builtin.name) cannot be used inside \(place)"
            self.diagnostics.error(code, message, help: advice(host.builtin), at: host.range)
        }
        let callers = self.functions(reaching: hosts)
        for use in self.uses where isRestricted(use.owner, use.isInTransaction) {
            guard let range = callers[use.name], !isReported(range),
                let host = hosts.first(where: { $0.range == range })
            else { continue }
            self.diagnostics.error(
                code,
                "\(use.name) calls \(host.builtin.name), which cannot be used inside \(place)",
                help: "the call is at \(self.place(range)); \(advice(host.builtin))",
                at: use.range
            )
        }
    }

    private mutating func reportNotSerializable(_ name: String, _ word: String, at range: SourceRange) {
        self.diagnostics.error(
            "cannot-travel",
            "\(name) is \(word) and cannot be sent to the workers with the job's function",
            help: "compute the value that the function needs at the top level, and use that value instead",
            at: range
        )
    }

    /// Returns the globals that are reachable from code in the selected contexts.
    private func names(reachedBy isMeant: (CodeOwner) -> Bool) -> Set<String> {
        var callees: [String: [String]] = [:]
        var pending: [String] = []
        for use in self.uses {
            switch use.owner {
            case .function(let name), .result(let name): callees[name, default: []].append(use.name)
            default: if isMeant(use.owner) { pending.append(use.name) }
            }
        }
        var reached: Set<String> = []
        while let name = pending.popLast() {
            guard reached.insert(name).inserted else { continue }
            pending.append(contentsOf: callees[name] ?? [])
        }
        return reached
    }

    private func place(_ range: SourceRange) -> String { self.source.shortPosition(of: range.start) }
}
