extension Lowering {
    /// Lowers a call of a function value.
    mutating func lowerCall(_ items: [SyntaxNode], range: SourceRange) -> Expression {
        let function = self.lower(items[0])
        let arguments = items.dropFirst().map { self.lower($0) }
        if let expected = self.parameterCount(of: items[0]), expected != arguments.count {
            return self.fail(
                "argument-count",
                "\(items[0].symbol ?? "this function") takes \(Self.counted(expected)), got \(arguments.count)",
                help: self.adviceOnCount(items[0]),
                at: range
            )
        }
        if let name = items[0].symbol, self.scope.local(name) == nil, case .actor = self.globals[name]?.role {
            return self.fail(
                "not-a-function",
                "\(name) is an actor and cannot be called",
                help: "send it a message: (! (actor \(name)) (message argument))",
                at: items[0].range
            )
        }
        if case .global(let name) = function.kind, case .job = self.globals[name]?.role {
            return self.fail(
                "not-a-function",
                "\(name) is a job and cannot be called",
                help: "submit it: (submit-job \(name))",
                at: items[0].range
            )
        }
        return Expression(.call(function: function, arguments: arguments), range: range)
    }

    /// Returns the number of parameters of a callee, if it is known statically.
    func parameterCount(of callee: SyntaxNode) -> Int? {
        if let parameters = callee.lambdaParameters { return parameters.count }
        guard let name = callee.symbol else { return nil }
        if let local = self.scope.local(name) { return local.parameterCount }
        guard case .function(let count) = self.globals[name]?.role else { return nil }
        return count
    }

    private func adviceOnCount(_ callee: SyntaxNode) -> String {
        guard let name = callee.symbol else { return "" }
        guard let range = self.scope.local(name)?.range ?? self.globals[name]?.range else { return "" }
        return "\(name) is defined at \(self.place(range))"
    }

    mutating func lowerBuiltin(_ builtin: Builtin, _ items: [SyntaxNode], range: SourceRange) -> Expression {
        if builtin == .forEachCall, items.count >= 2, case .vector = items[1].kind {
            let loop = self.lowerFor(items, range: range)
            return Expression(
                .sequence([loop, Expression(.constant(.nil), range: range)]),
                range: range
            )
        }
        switch builtin {
        case .send, .ask, .sendAfter: return self.lowerSending(builtin, items, range: range)
        case .spawnActor: return self.lowerSpawn(items, range: range)
        case .transaction: return self.lowerTransaction(items, range: range)
        case .withLock: return self.lowerWithLock(items, range: range)
        case .withCircuitBreaker: return self.lowerWithCircuitBreaker(items, range: range)
        case .consume: return self.lowerConsume(items, range: range)
        case .response where items.count == 2: return self.lowerResponseWithoutBody(items[1], range: range)
        case .response, .httpPost:
            // In `(response 302 :headers {…})`, `:headers` starts an option and must not be mistaken for the body.
            guard items.count.isMultiple(of: 2), items.count > 2, let name = items[2].keywordName,
                builtin.optionNames.contains(name)
            else { break }
            let body = SyntaxNode(.nil, range: items[2].range)
            return self.lowerCallWithOptions(builtin, items[..<2] + [body] + items[2...], range: range)
        case .getRoute, .postRoute, .putRoute, .patchRoute, .deleteRoute, .staticRoute:
            if items.count == 3 { return self.lowerRoute(builtin, path: items[1], target: items[2], range: range) }
        case _ where builtin.isMiddleware: return self.lowerMiddleware(builtin, items.dropFirst(), range: range)
        default: break
        }
        if !builtin.optionNames.isEmpty { return self.lowerCallWithOptions(builtin, items, range: range) }
        var arguments =
            builtin.takesZone ? self.timeArguments(builtin, items) : items.dropFirst().map { self.lower($0) }
        if builtin == .emit, self.isStateful { return self.passing(arguments, range: range) }
        if builtin == .emit, self.isInDefinition, arguments.count == 1 {
            self.recordEmissions.insert(range)
            return self.passing(arguments, range: range)
        }
        if [.eventTime, .watermark, .alert].contains(builtin) { self.readsEventTime = true }
        let signature = builtin.signature
        let isTooMany = signature.maximumCount.map { arguments.count > $0 } ?? false
        guard arguments.count >= signature.minimumCount, !isTooMany else {
            return self.fail(
                "argument-count",
                "\(items[0].symbol ?? signature.name) takes \(signature.countText), got \(arguments.count)",
                help: "write \(builtin.usage)",
                at: range
            )
        }
        if builtin == .fnil { return self.lowerFnil(arguments, range: range) }
        if builtin == .lookup { arguments[0] = self.lookedUpMap(arguments[0]) }
        self.checkFunctionArgument(of: builtin, items)
        if builtin == .actorAddress { self.checkActor(arguments[0], hasKey: arguments.count > 1, for: builtin) }
        if builtin.takesZone { self.checkTimeArguments(builtin, arguments) }
        self.checkSortOrder(of: builtin, arguments)
        if let definition = arguments.first, builtin.takesSubmittedJob {
            self.checkIsSubmitted(definition, for: builtin)
        }
        if builtin == .submitJob { self.checkHasArguments(job: arguments[0]) }
        return Expression(.builtin(builtin, arguments: arguments), range: range)
    }

    /// Reports a sort order that is known to be neither `<` nor `>`, as in `(sort xs :desc)`.
    private mutating func checkSortOrder(of builtin: Builtin, _ arguments: [Expression]) {
        guard builtin == .sort || builtin == .sortBy, arguments.count == builtin.signature.maximumCount else { return }
        let (order, list) = (arguments[arguments.count - 2], arguments[arguments.count - 1])
        let isWrong =
            switch (order.kind, list.kind) {
            case (.constant(.builtin(.less)), _), (.constant(.builtin(.greater)), _): false
            case (.constant, _), (.lambda, _), (.list, _), (_, .constant(.builtin)), (_, .constant(.keyword)): true
            default: false
            }
        guard isWrong, !self.diagnostics.hasError(in: order.range) else { return }
        self.diagnostics.error(
            "sort-order",
            "the sort order of \(builtin.name) must be < or >, and must come before the list",
            help: "write (\(builtin.name) \(builtin == .sort ? "" : "function ")> list) for descending order",
            at: order.range
        )
    }

    /// Reports an error if a job definition is passed instead of the result of `submit-job`.
    private mutating func checkIsSubmitted(_ value: Expression, for builtin: Builtin) {
        guard case .global(let name) = value.kind, case .job = self.globals[name]?.role else { return }
        self.diagnostics.error(
            "not-submitted",
            "\(builtin.name) needs a submitted job, but \(name) is a job definition",
            help: "submit the job and use the result: (let ((job (submit-job \(name)))) … (\(builtin.name) job))",
            at: value.range
        )
    }

    /// Checks the parameter count of a function that is passed to a higher-order builtin.
    private mutating func checkFunctionArgument(of builtin: Builtin, _ items: [SyntaxNode]) {
        let (place, expected) = builtin == .watchMap ? (2, 2) : (1, builtin.calledArgumentCount)
        guard let expected, items.count > place else { return }
        guard let count = self.parameterCount(of: items[place]), count != expected else { return }
        self.diagnostics.error(
            "argument-count",
            "\(builtin.name) calls its function with \(Self.counted(expected)), but this one takes \(count)",
            help: "write \(builtin.usage)",
            at: items[place].range
        )
    }

    static func counted(_ count: Int) -> String { "\(count) argument\(count == 1 ? "" : "s")" }
}

extension Builtin {
    fileprivate var takesSubmittedJob: Bool { self.handler == .jobs && self != .submitJob }

    /// The number of arguments that the builtin passes to its function argument, or nil if it does not take a function.
    var calledArgumentCount: Int? {
        switch self {
        case .map, .filter, .flatMap, .groupBy, .sortBy, .any, .all, .forEachCall, .clusterOnNodeJoin,
            .clusterOnNodeLeave, .partitionBy, .takeWhile, .dropWhile, .maxBy, .minBy:
            1
        case .reduce, .fold, .mapIndexed: 2
        default: nil
        }
    }
}

extension Builtin.Signature {
    /// The accepted number of arguments, formatted for error messages, such as `2 arguments`, `1 to 3 arguments` or `at
    /// least 1 argument`.
    var countText: String {
        guard let maximumCount = self.maximumCount else { return "at least \(Lowering.counted(self.minimumCount))" }
        if maximumCount == self.minimumCount {
            return maximumCount == 0 ? "no arguments" : Lowering.counted(maximumCount)
        }
        let joint = maximumCount == self.minimumCount + 1 ? "or" : "to"
        return "\(self.minimumCount) \(joint) \(Lowering.counted(maximumCount))"
    }
}
