/// The lowering of services, health checks, consumers and circuit breakers.
extension Lowering {
    // MARK: Definitions

    mutating func lowerService(_ items: [SyntaxNode], range: SourceRange) -> Expression {
        guard let name = self.name(definedBy: .service, items) else { return Expression(.constant(.nil), range: range) }
        let written = self.optionPairs(items[2...], of: DefiningForm.service.rawValue)
        let entries = self.lowerServiceOptions(
            written,
            of: DefiningForm.service.rawValue,
            among: ServiceOption.ofService
        )
        let names = Set(written.map(\.name))
        if names.isDisjoint(with: ["endpoints", "operations"]) {
            _ = self.malformed(.service, "\(name) has neither :endpoints nor :operations", at: items[1].range)
        } else if names.contains("endpoints"), !names.contains("port") {
            let help = "add :port 8080, or :port 0 for any free port"
            _ = self.fail("missing-option", "\(name) has :endpoints but no :port", help: help, at: items[1].range)
        }
        let definition = self.definition(.defineService, called: name, entries, range: range)
        return Expression(.define(name, definition), range: range)
    }

    mutating func lowerHealthCheck(_ items: [SyntaxNode], range: SourceRange) -> Expression {
        let form = DefiningForm.healthCheck
        guard let name = self.name(definedBy: form, items) else { return Expression(.constant(.nil), range: range) }
        guard !items.count.isMultiple(of: 2), let last = items.last, last.keywordName == nil else {
            return self.malformed(form, "\(form.rawValue) needs a function after its options", at: items[0].range)
        }
        let written = self.optionPairs(items[2...].dropLast(), of: form.rawValue)
        var entries = self.lowerServiceOptions(written, of: form.rawValue, among: ServiceOption.ofHealthCheck)
        entries.append(Self.entry(.function, self.lowerTaskFunction(last, of: "a health check", parameters: [])))
        return Expression(
            .define(name, self.definition(.defineHealthCheck, called: name, entries, range: range)),
            range: range
        )
    }

    mutating func lowerCircuitBreaker(_ items: [SyntaxNode], range: SourceRange) -> Expression {
        let form = DefiningForm.circuitBreaker
        guard let name = self.name(definedBy: form, items) else { return Expression(.constant(.nil), range: range) }
        let written = self.optionPairs(items[2...], of: form.rawValue)
        let entries = self.lowerServiceOptions(written, of: form.rawValue, among: ServiceOption.ofCircuitBreaker)
        let arguments = [Self.text(name, at: range), Expression(.map(entries), range: range)]
        return Expression(
            .define(name, Expression(.builtin(.defineCircuitBreaker, arguments: arguments), range: range)),
            range: range
        )
    }

    /// Lowers `(consume queue function :concurrency 4)`.
    mutating func lowerConsume(_ items: [SyntaxNode], range: SourceRange) -> Expression {
        let name = Builtin.consume.name
        guard items.count >= 3, items[1].keywordName == nil, items[2].keywordName == nil else {
            let help = "write \(Builtin.consume.usage)"
            return self.fail("argument-count", "\(name) takes a queue, a function and options", help: help, at: range)
        }
        let queue = Self.entry(.queue, self.lower(items[1]))
        let function = Self.entry(.function, self.lowerTaskFunction(items[2], of: "a consumer", parameters: ["item"]))
        let options = self.lowerServiceOptions(
            self.optionPairs(items[3...], of: name),
            of: name,
            among: ServiceOption.ofConsumer
        )
        return self.definition(.consume, called: name, [queue, function] + options, range: range)
    }

    private mutating func name(definedBy form: DefiningForm, _ items: [SyntaxNode]) -> String? {
        guard items.count >= 2, items[1].keywordName == nil else {
            _ = self.malformed(form, "\(form.rawValue) needs a name before its options", at: items[0].range)
            return nil
        }
        return self.definedName(items[1])
    }

    /// Builds a call of `builtin` in which a single closure captures all of the options.
    ///
    /// See ``ServiceOption/closureKey(of:)``.
    private mutating func definition(
        _ builtin: Builtin,
        called name: String,
        _ entries: [MapEntry],
        range: SourceRange
    ) -> Expression {
        let mark = self.scope.mark
        let options = self.scope.bind(Self.hidden("options"), at: range, warnsWhenUnused: false)
        let closure = self.lowerGenerated(
            parameters: [Self.hidden("unused")],
            [Self.symbol(options.name, at: range)],
            at: range
        )
        self.leaveScope(mark)
        let key = Expression(.constant(.keyword(ServiceOption.closureKey(of: builtin))), range: range)
        let binding = Binding(options, Expression(.map(entries), range: range))
        let map = Expression(
            .let([binding], body: Expression(.map([MapEntry(key, closure)]), range: range)),
            range: range
        )
        return Expression(.builtin(builtin, arguments: [Self.text(name, at: range), map]), range: range)
    }

    // MARK: Options

    private mutating func lowerServiceOptions(
        _ written: [WrittenOption],
        of form: String,
        among known: [ServiceOption]
    ) -> [MapEntry] {
        written.compactMap { given in
            guard let option = ServiceOption(rawValue: given.name), known.contains(option) else {
                _ = self.lower(given.value)
                self.reportUnknownOption(given, of: form, among: known.map(\.rawValue))
                return nil
            }
            let value = self.lowerValue(of: option, given.value)
            if !self.diagnostics.hasError(in: given.value.range), let problem = value.constant.flatMap(option.problem) {
                self.diagnostics.error("option-value", problem, at: given.value.range)
            }
            return Self.entry(option, value)
        }
    }

    private mutating func lowerValue(of option: ServiceOption, _ node: SyntaxNode) -> Expression {
        switch (option, node.kind) {
        case (.middleware, .vector(let items)):
            let functions = items.map {
                self.lowerTaskFunction($0, of: "a middleware function", parameters: ["req", "next"])
            }
            return Expression(.list(functions), range: node.range)
        case (.operations, .map(let items)):
            let entries = stride(from: 0, to: items.count, by: 2).map {
                MapEntry(
                    self.lowerOperationName(items[$0]),
                    self.lowerTaskFunction(items[$0 + 1], of: "", parameters: nil)
                )
            }
            return Expression(.map(entries), range: node.range)
        case (.idempotent, .vector(let items)):
            return Expression(.list(items.map { self.lowerOperationName($0) }), range: node.range)
        case (.health, .vector(let items)):
            // A health check may be defined after the service that uses it.
            let names = items.map { item in
                guard let name = item.symbol, self.globals.healthChecks.contains(name) else { return self.lower(item) }
                return Self.text(name, at: item.range)
            }
            return Expression(.list(names), range: node.range)
        default: return self.lower(node)
        }
    }

    private mutating func lowerOperationName(_ node: SyntaxNode) -> Expression {
        node.symbol.map { Self.text($0, at: node.range) } ?? self.lower(node)
    }

    /// Lowers a function that runs as a task, and checks its parameter count unless `parameters` is nil.
    ///
    /// A global function is looked up when it is called, so it may be defined later in the program.
    private mutating func lowerTaskFunction(_ node: SyntaxNode, of noun: String, parameters: [String]?) -> Expression {
        let count = self.parameterCount(of: node)
        if let parameters, let count, count != parameters.count {
            self.diagnostics.error(
                "argument-count",
                "\(noun) is called with \(Self.counted(parameters.count)), but this function takes \(count)",
                help: "write (lambda (\(parameters.joined(separator: " "))) …)",
                at: node.range
            )
        }
        guard let name = node.symbol, !self.scope.contains(name), let count else { return self.lowerJobFunction(node) }
        let names = (0..<count).map { Self.hidden("argument \($0)") }
        let call = SyntaxNode(.list([node] + names.map { Self.symbol($0, at: node.range) }), range: node.range)
        return self.lowerGenerated(parameters: names, [call], at: node.range)
    }

    private mutating func lowerGenerated(
        parameters: [String],
        _ body: [SyntaxNode],
        at range: SourceRange
    ) -> Expression {
        let names = parameters.map { Self.symbol($0, at: range) }
        let text = FunctionText(name: "", parameters: names[...], body: body[...], range: range, warnsWhenUnused: false)
        return Expression(.lambda(self.lowerFunction(text)), range: range)
    }

    // MARK: Routes and responses

    mutating func lowerRoute(_ builtin: Builtin, path: SyntaxNode, target: SyntaxNode, range: SourceRange) -> Expression
    {
        if case .string(let text) = path.kind {
            do { _ = try RoutePattern(text) } catch { self.diagnostics.error("route", error.message, at: path.range) }
        }
        let first = self.lower(path)
        let second =
            builtin == .staticRoute
            ? self.lower(target) : self.lowerTaskFunction(target, of: "a handler", parameters: ["req"])
        return Expression(.builtin(builtin, arguments: [first, second]), range: range)
    }

    mutating func lowerResponseWithoutBody(_ status: SyntaxNode, range: SourceRange) -> Expression {
        Expression(.builtin(.response, arguments: [self.lower(status)]), range: range)
    }

    /// Lowers a built-in middleware to `(lambda (req next) (or (BUILTIN req options) (next req)))`.
    ///
    /// The builtin returns a response if it rejects the request, and otherwise nil.
    mutating func lowerMiddleware(_ builtin: Builtin, _ items: ArraySlice<SyntaxNode>, range: SourceRange) -> Expression
    {
        let mark = self.scope.mark
        let (settings, key) = self.lowerMiddlewareOptions(builtin, items, range: range)
        let bindings = ([settings] + (key.map { [$0] } ?? [])).enumerated().map { index, value in
            Binding(self.scope.bind(Self.hidden("option \(index)"), at: range, warnsWhenUnused: false), value)
        }
        self.scope.enterFunction()
        let parameters = ["request", "next"].map { self.scope.bind(Self.hidden($0), at: range, warnsWhenUnused: false) }
        let values = (parameters + bindings.map(\.variable)).map { self.lowerName($0.name, range: range) }
        let call = { (function: Expression) in
            Expression(.call(function: function, arguments: [values[0]]), range: range)
        }
        let check = Expression(
            .builtin(builtin, arguments: [values[0], values[2]] + values.dropFirst(3).map(call)),
            range: range
        )
        let body = Expression(.or([check, call(values[1])]), range: range)
        let captured = self.scope.leaveFunction()
        self.leaveScope(mark)
        let lambda = Lambda(name: builtin.name, parameters: parameters, body: body, captured: captured, range: range)
        return Expression(.let(bindings, body: Expression(.lambda(lambda), range: range)), range: range)
    }

    private mutating func lowerMiddlewareOptions(
        _ builtin: Builtin,
        _ items: ArraySlice<SyntaxNode>,
        range: SourceRange
    ) -> (settings: Expression, key: Expression?) {
        if builtin == .requireToken {
            if items.count > 1 {
                _ = self.fail("argument-count", "require-token takes a token or a list of tokens", at: range)
            }
            let parameter = Expression(.builtin(.param, arguments: [Self.text("token", at: range)]), range: range)
            return (items.first.map { self.lower($0) } ?? parameter, nil)
        }
        let written = self.optionPairs(items, of: builtin.name)
        let key = written.first { $0.name == "by" && builtin == .rateLimit }
        let known = builtin.optionNames.compactMap(ServiceOption.init)
        let others = self.lowerServiceOptions(written.filter { $0.range != key?.range }, of: builtin.name, among: known)
        return (
            Expression(.map(others), range: range),
            key.map { self.lowerTaskFunction($0.value, of: "the :by function", parameters: ["req"]) }
        )
    }

    // MARK: Circuit breakers

    /// Lowers `(with-circuit-breaker breaker body…)`, which acquires a permit and reports the outcome of the body to
    /// the breaker.
    mutating func lowerWithCircuitBreaker(_ items: [SyntaxNode], range: SourceRange) -> Expression {
        let builtin = Builtin.withCircuitBreaker
        guard items.count > 2 else {
            for item in items.dropFirst() { _ = self.lower(item) }
            let help = "write \(builtin.usage)"
            return self.fail(
                "argument-count",
                "\(builtin.name) takes a circuit breaker and a body",
                help: help,
                at: range
            )
        }
        let acquire = Expression(.builtin(builtin, arguments: [self.lower(items[1])]), range: range)
        // If the body is a function without parameters, call it, as `distributed-transaction` does.
        let isFunction = items.count == 3 && self.parameterCount(of: items[2]) == 0
        let forms = isFunction ? [SyntaxNode(.list([items[2]]), range: items[2].range)] : items[2...]
        let body = self.lowerBody(forms, of: builtin.name, range: range)
        let mark = self.scope.mark
        let permit = self.scope.bind(Self.hidden("permit"), at: range, warnsWhenUnused: false)
        let result = self.scope.bind(Self.hidden("result"), at: range, warnsWhenUnused: false)
        self.leaveScope(mark)
        let release = { (hasSucceeded: Bool) in
            let arguments = [Expression.Kind.variable(permit), .constant(.boolean(hasSucceeded))]
            return Expression(
                .builtin(builtin, arguments: arguments.map { Expression($0, range: range) }),
                range: range
            )
        }
        let success = Expression(.sequence([release(true), Expression(.variable(result), range: range)]), range: range)
        // After a success, the cleanup is a no-op, because a permit is released only once.
        let attempt = Expression.Kind.attempt(
            body: Expression(.let([Binding(result, body)], body: success), range: range),
            handler: nil,
            cleanup: release(false)
        )
        return Expression(.let([Binding(permit, acquire)], body: Expression(attempt, range: range)), range: range)
    }

    // MARK: Constants

    private static func text(_ text: String, at range: SourceRange) -> Expression {
        Expression(.constant(.string(Array(text.utf8))), range: range)
    }

    private static func symbol(_ name: String, at range: SourceRange) -> SyntaxNode {
        SyntaxNode(.symbol(name), range: range)
    }

    private static func entry(_ option: ServiceOption, _ value: Expression) -> MapEntry {
        MapEntry(Expression(.constant(.keyword(option.rawValue)), range: value.range), value)
    }
}
