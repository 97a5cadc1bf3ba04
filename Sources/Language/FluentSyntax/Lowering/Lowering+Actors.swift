/// The lowering of `define-distributed-actor` to a builtin call whose function takes the state and a message.
extension Lowering {
    private static let receiveUsage = "(receive ((name argument…) body…)…)"

    private static let actorOptionNames = [
        "placement", "state", "durable", "exported", "version", "upgrade", "supervisor",
    ]

    mutating func lowerActor(_ items: [SyntaxNode], range: SourceRange) -> Expression {
        let form = DefiningForm.distributedActor
        guard items.count >= 2, items[1].keywordName == nil else {
            return self.malformed(form, "\(form.rawValue) needs a name before its options", at: items[0].range)
        }
        guard let name = self.definedName(items[1]) else { return Expression(.constant(.nil), range: range) }
        self.checkSupervision(of: name, at: items[1].range)
        let wasInActor = self.isInActor
        self.isInActor = true
        defer { self.isInActor = wasInActor }
        let parts = ProcessorParts(items[2...])
        var entries = self.lowerActorOptions(parts.options, name: items[1])
        if let receive = self.receiveClause(parts.clauses, name: items[1]) {
            let function = self.lowerReceive(receive, of: name)
            entries.append(MapEntry(Self.key(ActorForms.receive, at: receive.range), function))
        }
        let text = Expression(.constant(.string(Array(name.utf8))), range: items[1].range)
        let options = Expression(.map(entries), range: range)
        let definition = Expression(.builtin(.distributedActor, arguments: [text, options]), range: range)
        return Expression(.define(name, definition), range: range)
    }

    private static func key(_ name: String, at range: SourceRange) -> Expression {
        Expression(.constant(.keyword(name)), range: range)
    }

    // MARK: Options

    private mutating func lowerActorOptions(_ nodes: [SyntaxNode], name: SyntaxNode) -> [MapEntry] {
        let form = DefiningForm.distributedActor.rawValue
        let written = self.optionPairs(nodes[...], of: form)
        var entries: [MapEntry] = []
        for option in written {
            guard Self.actorOptionNames.contains(option.name) else {
                _ = self.lower(option.value)
                self.reportUnknownOption(option, of: form, among: Self.actorOptionNames)
                continue
            }
            let value = self.lowerActorOption(option)
            entries.append(MapEntry(Self.key(option.name, at: option.range), value))
        }
        if !written.contains(where: { $0.name == "state" }) {
            let nothing = SyntaxNode(.nil, range: name.range)
            entries.append(MapEntry(Self.key("state", at: name.range), self.lowerThunk(nothing)))
        }
        let version = written.first { $0.name == "version" }
        if let upgrade = written.first(where: { $0.name == "upgrade" }), version?.value.isAboveOne != true {
            self.diagnostics.error(
                "missing-option",
                ":upgrade requires a :version above 1, because it converts state from the previous version",
                help: "write :version 2",
                at: upgrade.range
            )
        }
        return entries
    }

    private mutating func lowerActorOption(_ option: WrittenOption) -> Expression {
        if option.name == "state" { return self.lowerThunk(option.value) }
        if option.name == "supervisor" {
            return Expression(.constant(self.supervisorName(option) ?? .nil), range: option.value.range)
        }
        if option.name == "upgrade" {
            let value = self.lowerJobFunction(option.value)
            self.checkJobFunction(":upgrade", value, FunctionShape(counts: 1...2, usage: "(lambda (old) …)"))
            return value
        }
        let value = self.lower(option.value)
        guard !self.diagnostics.hasError(in: option.value.range) else { return value }
        switch (option.name, value.constant) {
        case ("placement", let placement?) where placement.optionText.flatMap(ActorPlacement.init) != nil: break
        case ("placement", let found):
            let names = ActorPlacement.allCases.map(\.rawValue)
            let nearest = found?.optionText.flatMap { NearestName.find($0, among: names) }
            self.refuseValue(
                of: option,
                "a placement",
                help: (nearest.map { "did you mean '\($0)? " } ?? "")
                    + "use 'singleton for one instance per cluster, 'keyed for one per key, or 'anywhere for any number"
            )
        case ("version", .integer(1...)?): break
        case ("version", _): self.refuseValue(of: option, "a positive integer", help: "write :version 2")
        case (_, .boolean?): break
        default:
            self.refuseValue(
                of: option,
                "true or false",
                help: "use a literal, because the value is read before the program runs"
            )
        }
        return value
    }

    mutating func refuseValue(of option: WrittenOption, _ needs: String, help: String) {
        let message = "the option :\(option.name) needs \(needs), found \(option.value.description)"
        self.diagnostics.error("option-value", message, help: help, at: option.value.range)
    }

    /// Wraps a form in a function without parameters, so that it is evaluated for each actor.
    private mutating func lowerThunk(_ value: SyntaxNode) -> Expression {
        let function = FunctionText(name: "", parameters: [], body: [value], range: value.range)
        return Expression(.lambda(self.lowerFunction(function)), range: value.range)
    }

    // MARK: receive

    private mutating func receiveClause(_ clauses: [SyntaxNode], name: SyntaxNode) -> SyntaxNode? {
        var found: SyntaxNode?
        for clause in clauses {
            if clause.headSymbol == ActorForms.receive, found == nil {
                found = clause
                continue
            }
            let message =
                found != nil && clause.headSymbol == ActorForms.receive
                ? "an actor can have only one receive form, with a clause for each message"
                : "this clause is not allowed in define-distributed-actor"
            _ = self.malformed(.distributedActor, message, at: clause.range)
        }
        if found == nil, clauses.isEmpty {
            let message = "\(name.symbol ?? "this actor") has no receive form, so it cannot handle any messages"
            _ = self.fail("missing-option", message, help: "write \(Self.receiveUsage)", at: name.range)
        }
        return found
    }

    /// Lowers `(receive ((increment n) …)…)` to a function that takes the state and a message, and returns whether a
    /// clause matched.
    private mutating func lowerReceive(_ clause: SyntaxNode, of name: String) -> Expression {
        let items = clause.elements ?? []
        guard items.count > 1 else {
            return self.fail(
                "malformed-form",
                "this receive form has no clauses, so it cannot handle any messages",
                help: "write \(Self.receiveUsage)",
                at: clause.range
            )
        }
        let mark = self.scope.mark
        self.scope.enterFunction()
        let state = self.scope.bind(Self.stateName, at: items[0].range, warnsWhenUnused: false)
        let message = self.scope.bind(Self.hidden("message"), at: items[0].range, warnsWhenUnused: false)
        self.actorState = state
        defer { self.actorState = nil }
        var clauses = self.lowerMatchClauses(items[1...], of: .receive).map { clause in
            let yes = Expression(.constant(.boolean(true)), range: clause.body.range)
            return MatchClause(clause.pattern, Expression(.sequence([clause.body, yes]), range: clause.body.range))
        }
        if !clauses.contains(where: { $0.pattern.covers(.any) }) {
            clauses.append(MatchClause(.any, Expression(.constant(.boolean(false)), range: clause.range)))
        }
        self.leaveScope(mark)
        let subject = Expression(.variable(message), range: clause.range)
        let lambda = Lambda(
            name: name,
            parameters: [state, message],
            body: Expression(.match(subject, clauses), range: clause.range),
            captured: self.scope.leaveFunction(),
            range: clause.range
        )
        return Expression(.lambda(lambda), range: clause.range)
    }

    private static let stateName = "state"

    /// Returns an internal name that cannot appear in a program.
    static func hidden(_ name: String) -> String { " " + name }
}

extension SyntaxNode {
    fileprivate var isAboveOne: Bool {
        if case .integer(2...) = self.kind { true } else { false }
    }
}
