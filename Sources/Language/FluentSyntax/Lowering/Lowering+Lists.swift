extension Lowering {
    /// Lowers a parenthesised list as a special form or a call, and reports an error if its head is not callable.
    mutating func lowerList(_ items: [SyntaxNode], range: SourceRange, name: String) -> Expression {
        guard let head = items.first else { return Expression(.constant(.list([])), range: range) }
        switch head.kind {
        case .symbol(let word): return self.lowerHead(word, items, range: range, name: name)
        case .keyword(let key): return self.lowerKeywordCall(key, items, range: range)
        case .list: return self.lowerCall(items, range: range)
        case .nil, .boolean, .integer, .longInteger, .float, .string, .regex, .vector, .map, .quote:
            return self.fail(
                "not-a-function",
                "\(head.description) cannot be called",
                help: "write [1 2] or (list 1 2) for a list, or (do …) for a sequence of forms",
                at: head.range
            )
        }
    }

    private mutating func lowerHead(
        _ word: String,
        _ items: [SyntaxNode],
        range: SourceRange,
        name: String
    ) -> Expression {
        if self.scope.contains(word) {
            // If `state` is bound to the actor's state, `(state)` reads the variable instead of calling it.
            let isState = items.count == 1 && self.actorState == self.scope.local(word)?.variable
            return isState ? self.lowerName(word, range: range) : self.lowerCall(items, range: range)
        }
        if let form = SpecialForm(rawValue: word) { return self.lowerForm(form, items, range: range, name: name) }
        if let form = self.definingForm(word) {
            _ = self.refuseInnerDefinition(items)
            return form.definition.lower(&self, items, range)
        }
        if let global = self.globals[word] {
            guard case .unavailable = global.role else { return self.lowerCall(items, range: range) }
            // An error has already been reported for the definition.
            self.noteUses(in: items.dropFirst())
            return Expression(.constant(.nil), range: range)
        }
        if ConnectorName(rawValue: word) != nil { return self.lowerConnector(items, range: range) }
        if let setting = StreamSetting(rawValue: word) { return self.lowerSetting(setting, items, range: range) }
        if let form = DataForm(rawValue: word) { return self.lowerDataForm(form, items, range: range) }
        if word == Builtin.setTimer.name { self.checkTimerOptions(items) }
        if let builtin = Builtin(name: word) { return self.lowerBuiltin(builtin, items, range: range) }
        if self.addedConnectors.contains(word) { return self.lowerConnector(items, range: range) }
        if word == StoreConnector.changes.rawValue { return self.lowerChanges(items, range: range) }
        if word == Self.assertName { return self.lowerAssert(items, range: range) }
        if word == ImportBundler.formName { return self.refuseImport(isTopLevel: false, at: range) }
        return self.lowerUnknownCall(word, items, range: range)
    }

    private mutating func lowerUnknownCall(_ word: String, _ items: [SyntaxNode], range: SourceRange) -> Expression {
        // Do not lower the contents of an unknown binding form, because the names that it binds would be reported as
        // undefined.
        let definesNames = word.hasPrefix("define-") || Self.bindingFormsElsewhere.contains(word)
        if definesNames { self.noteUses(in: items.dropFirst()) }
        let unknown = self.failUnknown(word, at: items[0].range)
        if !definesNames {
            for item in items.dropFirst() { _ = self.lower(item) }
        }
        return unknown
    }

    /// The forms that define functions and values in other Lisps.
    static let bindingFormsElsewhere: Set<String> = [
        "def", "defn", "defn-", "defun", "defmacro", "defvar", "defparameter", "let*", "loop", "setq",
    ]

    /// Marks every variable that the given nodes refer to as used, without lowering the nodes.
    private mutating func noteUses(in nodes: ArraySlice<SyntaxNode>) {
        for node in nodes {
            switch node.kind {
            case .symbol(let name): self.scope.noteUse(of: name)
            case .list(let items), .vector(let items), .map(let items): self.noteUses(in: items[...])
            case .quote(let inner): self.noteUses(in: [inner])
            case .nil, .boolean, .integer, .longInteger, .float, .string, .regex, .keyword: break
            }
        }
    }

    private mutating func lowerForm(
        _ form: SpecialForm,
        _ items: [SyntaxNode],
        range: SourceRange,
        name: String
    ) -> Expression {
        switch form {
        case .lambda, .fn: return self.lowerLambda(items, range: range, name: name)
        case .let: return self.lowerLet(items, range: range)
        case .letrec: return self.lowerLetrec(items, range: range)
        case .define: return self.refuseInnerDefinition(items)
        case .if: return self.lowerIf(items, range: range)
        case .when, .unless: return self.lowerWhen(form, items, range: range)
        case .cond: return self.lowerCond(items, range: range)
        case .and: return self.lowerShortCircuit(items, range: range, empty: .boolean(true)) { .and($0) }
        case .or: return self.lowerShortCircuit(items, range: range, empty: .nil) { .or($0) }
        case .do, .begin:
            guard items.count > 1 else { return Expression(.constant(.nil), range: range) }
            return self.lowerBody(items[1...], of: form.rawValue, range: range)
        case .for: return self.lowerFor(items, range: range)
        case .match: return self.lowerMatch(items, range: range)
        case .attempt: return self.lowerTry(items, range: range)
        case .threadFirst, .pipe, .threadLast: return self.lowerThread(form, items, range: range)
        case .assign: return self.refuseAssignment(items, range: range)
        case .quote:
            guard items.count == 2 else { return self.malformed(.quote, "'quote' takes one form", at: range) }
            return Expression(.constant(self.constant(items[1])), range: range)
        }
    }

    private mutating func refuseAssignment(_ items: [SyntaxNode], range: SourceRange) -> Expression {
        self.noteUses(in: items.dropFirst())
        let name = items.dropFirst().first?.symbol ?? "a name"
        return self.fail(
            "no-assignment",
            "set! cannot change \(name): variables are immutable",
            help: "bind the new value with let, or accumulate it with fold or reduce",
            at: items[0].range
        )
    }

    /// Lowers `(:name m)` and `(:name m default)`.
    private mutating func lowerKeywordCall(_ key: String, _ items: [SyntaxNode], range: SourceRange) -> Expression {
        let constant = Expression(.constant(.keyword(key)), range: items[0].range)
        let arguments = items.dropFirst().map { self.lower($0) }
        guard (1...2).contains(arguments.count) else {
            return self.fail(
                "argument-count",
                ":\(key) as a function takes a map and an optional default, got \(Self.counted(arguments.count))",
                help: "write (:\(key) value) or (:\(key) value default)",
                at: range
            )
        }
        var all = [arguments[0], constant]
        all.append(contentsOf: arguments.dropFirst())
        return Expression(.builtin(.get, arguments: all), range: range)
    }
}
