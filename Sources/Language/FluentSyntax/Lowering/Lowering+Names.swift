extension Lowering {
    /// Lowers a reference to a name.
    mutating func lowerName(_ name: String, range: SourceRange) -> Expression {
        if let local = self.scope.resolve(name) { return Expression(.variable(local.variable), range: range) }
        if let value = self.statefulValue(name, range: range) { return value }
        if let global = self.globals[name] {
            switch global.role {
            case .function, .value, .job: return Expression(.global(name), range: range)
            // An actor type is represented by its name, which can be sent in messages.
            case .actor: return Expression(.constant(.symbol(name)), range: range)
            // An error has already been reported for the definition.
            case .unavailable: return Expression(.constant(.nil), range: range)
            }
        }
        if let usage = SpecialForm.usage(of: name) {
            return self.fail(
                "not-a-value",
                "\(name) is a special form, not a value",
                help: "write \(usage)",
                at: range
            )
        }
        if ConnectorName(rawValue: name) != nil { return self.failUncalledConnector(name, at: range) }
        if let setting = StreamSetting(rawValue: name) {
            return self.fail(
                "not-a-value",
                "\(name) must be called to create \(setting.isWindow ? "a window" : "a setting")",
                help: "write \(setting.usage)",
                at: range
            )
        }
        if let form = DataForm(rawValue: name) {
            let message = "\(name) must be called to create \(form.noun)"
            return self.fail("not-a-value", message, help: "write \(form.usage)", at: range)
        }
        if let builtin = Builtin(name: name) {
            if builtin.isReadByName { return Expression(.builtin(builtin, arguments: []), range: range) }
            if builtin.isMiddleware { return self.lowerMiddleware(builtin, [], range: range) }
            guard !builtin.repeatsCode, ![.withLock, .withCircuitBreaker, .consume, .fnil].contains(builtin) else {
                let message = "\(name) must be called directly and cannot be passed as a value"
                return self.fail("not-a-value", message, help: "write \(builtin.usage)", at: range)
            }
            return Expression(.constant(.builtin(builtin)), range: range)
        }
        if self.addedConnectors.contains(name) { return self.failUncalledConnector(name, at: range) }
        return self.failUnknown(name, at: range)
    }

    private mutating func failUncalledConnector(_ name: String, at range: SourceRange) -> Expression {
        self.fail(
            "not-a-value",
            "\(name) must be called to create a source or sink",
            help: "write (\(name))",
            at: range
        )
    }

    mutating func failUnknown(_ name: String, at range: SourceRange) -> Expression {
        guard !self.refusedNames.contains(name) else { return Expression(.constant(.nil), range: range) }
        guard !self.diagnostics.isFull else { return self.fail("unknown-name", "unknown name \(name)", at: range) }
        return self.fail("unknown-name", "unknown name \(name)", help: self.advice(onUnknown: name), at: range)
    }

    private func advice(onUnknown name: String) -> String {
        if self.namesBeingBound.contains(name) {
            return "a let binding is not visible in its own value; use letrec for a recursive function"
        }
        if name == Self.assertName { return "assert is a form and not a function; write \(Self.assertUsage)" }
        if name == "_" { return "_ is a wildcard in patterns and has no value" }
        if let form = SpecialForm.form(containing: name) {
            return "\(name) is only valid inside \(form): \(self.usage(of: form))"
        }
        if name == "window" || name == "aggregate" {
            return "\(name) is only valid inside define-stream-processor: \(self.usage(of: "define-stream-processor"))"
        }
        if name == ActorForms.receive {
            return "receive is only valid inside define-distributed-actor: "
                + "\(self.usage(of: "define-distributed-actor"))"
        }
        if name == ActorForms.onFailure {
            return "on-failure is only valid inside define-supervisor: \(self.usage(of: "define-supervisor"))"
        }
        if let known = Self.otherLanguages[name] { return known }
        if name.hasPrefix("+"), case .integer = NumberText.parse(String(name.dropFirst())) {
            return "write \(name.dropFirst())"
        }
        let candidates =
            self.scope.names + self.globals.names + Builtin.names + SpecialForm.allCases.map(\.rawValue)
            + DefiningForm.allCases.map(\.rawValue)
            + ConnectorName.allCases.map(\.rawValue) + self.addedConnectors + StreamSetting.allCases.map(\.rawValue)
            + DataForm.allCases.map(\.rawValue)
        guard let nearest = NearestName.find(name, among: candidates) else {
            return "define it at the top level, or bind it with let"
        }
        return "did you mean \(nearest)?"
    }

    /// Hints for unknown names that are common in other languages.
    private static let otherLanguages = [
        "def": "use define",
        "defn": "use (define (name a b) body…)",
        "defun": "use (define (name a b) body…)",
        "let*": "use let, in which each binding can refer to earlier ones",
        "progn": "use do",
        "require": "write (import \"file.fl\") at the top level",
        "include": "write (import \"file.fl\") at the top level",
        "print": "use println",
        "foldl": "use fold or reduce",
        "null?": "use nil? or empty?",
        "avg": "use mean",
        "average": "use mean",
        "len": "use count",
        "size": "use count",
        "modulo": "use mod",
        "quotient": "use quot",
        "remainder": "use rem",
        "string-append": "use str",
        "to-string": "use str",
        "setq": "variables are immutable; use let",
        "loop": "use for over a range, or a function that calls itself",
        "while": "use for over a range, or a function that calls itself",
        "delete!": "write (remove! m key)",
        "lock!": "write (with-lock lock body…)",
        "unlock!": "write (with-lock lock body…)",
        "peek!": "write (dequeue! q), or (lease! q) to keep the item until it is acknowledged",
        "define-actor": "use define-distributed-actor",
        "stop-actor": "an actor stops itself with (stop)",
        "register-actor": "use :placement 'keyed or 'singleton, and find the actor with (actor type key)",
        "migrate-actor": "use (migrate-actors-from node) or (rebalance-actors)",
        "sender": "? adds the reply address as the last argument of the message",
        "discover-services": "use (discover-service name) or (service-instances service)",
        "recur": "call the function by name; a self-recursive tail call uses no stack space",
    ]

    /// Binds a name that a form introduces.
    ///
    /// Reports an error and returns nil if it cannot be bound.
    mutating func bind(
        _ node: SyntaxNode,
        what: String,
        parameterCount: Int? = nil,
        warnsWhenUnused: Bool = true
    ) -> Variable? {
        guard let name = node.symbol else {
            self.diagnostics.error(
                "malformed-form",
                "expected a name for \(what), found \(node.description)",
                help: "use a name; let, for and function parameters also accept the patterns [a b] and {:key name}",
                at: node.range
            )
            return nil
        }
        guard self.canBind(name, at: node.range) else { return nil }
        return self.scope.bind(
            name,
            at: node.range,
            parameterCount: parameterCount,
            warnsWhenUnused: warnsWhenUnused
        )
    }

    /// Returns whether `name` can be bound, and reports an error if it is the name of a special form.
    mutating func canBind(_ name: String, at range: SourceRange) -> Bool {
        guard SpecialForm.isForm(name) || SpecialForm.form(containing: name) != nil else { return true }
        self.diagnostics.error(
            "reserved-name",
            "\(name) is a special form and cannot be used as a variable name",
            help: "choose another name",
            at: range
        )
        return false
    }
}

extension SyntaxNode {
    /// A description of the node for error messages.
    var description: String {
        switch self.kind {
        case .nil: "nil"
        case .boolean(let value): "\(value)"
        case .integer(let value): "\(value)"
        case .longInteger(let digits): digits
        case .float(let value): FloatText.text(of: value)
        case .string: "a string"
        case .regex: "a regular expression"
        case .keyword(let name): ":\(name)"
        case .symbol(let name): name
        case .list: "a form in parentheses"
        case .vector: "a vector"
        case .map: "a map"
        case .quote: "quoted data"
        }
    }
}
