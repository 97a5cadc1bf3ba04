/// The lowering of `define-supervisor`, which resembles an actor definition but has a failure handler instead of
/// `receive`.
extension Lowering {
    private static let supervisorOptionNames = ["strategy", "max-restarts", "within", "children", "supervisor"]

    /// The largest allowed value of `:max-restarts`.
    private static let restartsLimit: Int64 = 1_000

    mutating func lowerSupervisor(_ items: [SyntaxNode], range: SourceRange) -> Expression {
        let form = DefiningForm.supervisor
        guard items.count >= 2, items[1].keywordName == nil else {
            return self.malformed(form, "\(form.rawValue) needs a name before its options", at: items[0].range)
        }
        guard let name = self.definedName(items[1]) else { return Expression(.constant(.nil), range: range) }
        self.checkSupervision(of: name, at: items[1].range)
        let parts = ProcessorParts(items[2...])
        var values: [String: Constant] = [
            "strategy": .string(Array(SupervisorStrategy.oneForOne.rawValue.utf8)), "max-restarts": .integer(3),
            "within": .integer(60_000), "children": .list([]),
        ]
        for option in self.optionPairs(parts.options[...], of: form.rawValue) {
            guard Self.supervisorOptionNames.contains(option.name) else {
                _ = self.lower(option.value)
                self.reportUnknownOption(option, of: form.rawValue, among: Self.supervisorOptionNames)
                continue
            }
            if let value = self.supervisorOption(option) { values[option.name] = value }
        }
        var entries = values.sorted { $0.key < $1.key }.map { name, value in
            MapEntry(Expression(.constant(.keyword(name)), range: range), Expression(.constant(value), range: range))
        }
        if let function = self.lowerOnFailure(parts.clauses) {
            entries.append(MapEntry(Expression(.constant(.keyword(ActorForms.onFailure)), range: range), function))
        }
        let text = Expression(.constant(.string(Array(name.utf8))), range: items[1].range)
        let options = Expression(.map(entries), range: range)
        let definition = Expression(.builtin(.distributedActor, arguments: [text, options]), range: range)
        return Expression(.define(name, definition), range: range)
    }

    private mutating func supervisorOption(_ option: WrittenOption) -> Constant? {
        if option.name == "supervisor" { return self.supervisorName(option) }
        if option.name == "children" { return self.childNames(option) }
        let value = self.lower(option.value)
        guard !self.diagnostics.hasError(in: option.value.range) else { return nil }
        switch (option.name, value.constant) {
        case ("strategy", let strategy?) where strategy.optionText.flatMap(SupervisorStrategy.init) != nil:
            return strategy.optionText.map { .string(Array($0.utf8)) }
        case ("strategy", _):
            let names = SupervisorStrategy.allCases.map { "'\($0.rawValue)" }.joined(separator: ", ")
            self.refuseValue(of: option, "a restart strategy", help: "write one of \(names)")
        case ("within", let span?) where TimeSpan.problem(with: span, atLeast: 1) == nil:
            return TimeSpan.milliseconds(of: span).map { .integer($0) }
        case ("within", _): self.refuseValue(of: option, "a duration", help: TimeSpan.advice)
        case (_, .integer(0...Self.restartsLimit)?): return value.constant
        default: self.refuseValue(of: option, "a number from 0 to \(Self.restartsLimit)", help: "write :max-restarts 3")
        }
        return nil
    }

    /// Lowers `(on-failure (lambda (actor error) …))`, or returns nil if there is no such clause.
    private mutating func lowerOnFailure(_ clauses: [SyntaxNode]) -> Expression? {
        var function: Expression?
        for clause in clauses {
            guard function == nil, clause.headSymbol == ActorForms.onFailure, let items = clause.elements,
                items.count == 2
            else {
                let message = "define-supervisor takes options and at most one on-failure clause with a function"
                _ = self.malformed(.supervisor, message, at: clause.range)
                continue
            }
            let value = self.lowerJobFunction(items[1])
            let shape = FunctionShape(counts: 2...2, usage: "(lambda (actor error) 'restart)")
            self.checkJobFunction(ActorForms.onFailure, value, shape)
            function = value
        }
        return function
    }

    // MARK: Names

    /// Lowers the value of `:supervisor`, which may name a supervisor that is defined later in the program.
    mutating func supervisorName(_ option: WrittenOption) -> Constant? {
        let supervisors = self.globals.actors.supervisors
        if let name = option.value.symbol ?? option.value.word, supervisors.contains(name) {
            return .string(Array(name.utf8))
        }
        let nearest = option.value.symbol.flatMap { NearestName.find($0, among: supervisors) }
        let help = nearest.map { "did you mean \($0)?" } ?? "write \(DefiningForm.supervisor.usage)"
        self.refuseValue(of: option, "the name of a supervisor in this program", help: help)
        return nil
    }

    private mutating func childNames(_ option: WrittenOption) -> Constant? {
        let actors = self.globals.actors
        let nodes = option.value.elements ?? [option.value]
        let names = nodes.compactMap { $0.symbol ?? $0.word }
        guard names.count == nodes.count, names.allSatisfy({ actors.contains($0) }) else {
            let help = "write :children [worker other-supervisor]"
            self.refuseValue(of: option, "names of actors and supervisors in this program", help: help)
            return nil
        }
        return .list(names.map { .string(Array($0.utf8)) })
    }

    /// Reports an actor or supervisor that has more than one supervisor or is part of a supervision cycle.
    mutating func checkSupervision(of name: String, at range: SourceRange) {
        guard let problem = self.globals.actors.supervisionProblem(of: name) else { return }
        let help =
            "list each actor in the :children of one supervisor, or name that supervisor in the actor's :supervisor"
        self.diagnostics.error("supervision", problem, help: help, at: range)
    }
}
