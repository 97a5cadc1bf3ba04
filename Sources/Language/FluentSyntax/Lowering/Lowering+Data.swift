/// The lowering of distributed data structures and transactions.
extension Lowering {
    /// Lowers `(distributed-map "name" :consistency 'strong)`.
    mutating func lowerDataForm(_ form: DataForm, _ items: [SyntaxNode], range: SourceRange) -> Expression {
        let (arguments, written) = self.callParts(items)
        guard arguments.count == 1 else {
            return self.fail(
                "argument-count",
                "\(form.rawValue) takes a name and options, got \(Self.counted(arguments.count))",
                help: "write \(form.usage)",
                at: range
            )
        }
        if let problem = arguments[0].constant.flatMap({ form.problem(withName: $0) }) {
            self.report(problem, at: arguments[0].range)
        }
        var options: [JobForm.Option] = []
        for option in written {
            let value = self.lower(option.value)
            guard form.optionNames.contains(option.name) else {
                self.reportUnknownOption(option, of: form.rawValue, among: form.optionNames)
                continue
            }
            options.append(JobForm.Option(name: option.name, value: value))
            if let problem = value.constant.flatMap({ form.problem(withOption: option.name, $0) }) {
                self.report(problem, at: option.value.range)
            }
        }
        let isStrong = options.allSatisfy { $0.name != "consistency" || $0.value.constant?.optionText == "strong" }
        if form == .map, isStrong, let replication = options.first(where: { $0.name == "replication" }) {
            self.report(DataForm.replicatedStrongMap, at: replication.value.range)
        }
        return Expression(.connector(name: form.rawValue, arguments: arguments, options: options), range: range)
    }

    private mutating func report(_ problem: DataForm.Problem, at range: SourceRange) {
        self.diagnostics.error("option-value", problem.message, help: problem.help, at: range)
    }

    private static let transactionUsage = "(distributed-transaction :timeout 30000 (lambda () body…))"

    /// Lowers `(distributed-transaction :timeout t (lambda () …))` to a call whose arguments are the timeout (or nil)
    /// and the function.
    mutating func lowerTransaction(_ items: [SyntaxNode], range: SourceRange) -> Expression {
        let name = Builtin.transaction.name
        guard items.count.isMultiple(of: 2), let last = items.last, last.keywordName == nil else {
            for item in items.dropFirst() where item.keywordName == nil { _ = self.lower(item) }
            return self.fail(
                "malformed-form",
                "\(name) takes options followed by a function",
                help: "write \(Self.transactionUsage)",
                at: range
            )
        }
        var timeout = Expression(.constant(.nil), range: range)
        for option in self.optionPairs(items[1..<(items.count - 1)], of: name) {
            let value = self.lower(option.value)
            switch option.name {
            // The option is ignored, because the Raft leader coordinates all transactions.
            case "coordinator": break
            case "timeout":
                timeout = value
                guard let problem = value.constant.flatMap({ TimeSpan.problem(with: $0, atLeast: 1) }) else { continue }
                self.diagnostics.error("option-value", "the option :timeout \(problem)", at: option.value.range)
            default: self.reportUnknownOption(option, of: name, among: ["timeout", "coordinator"])
            }
        }
        let function = self.lower(last)
        if let count = self.parameterCount(of: last), count != 0 {
            return self.fail(
                "argument-count",
                "\(name) calls its function without arguments, but this one takes \(count)",
                help: "write \(Self.transactionUsage)",
                at: last.range
            )
        }
        return Expression(.builtin(.transaction, arguments: [timeout, function]), range: range)
    }
}

// MARK: Locks

extension Lowering {
    /// Lowers `(with-lock l body…)`, which acquires the lock and releases it even if the body fails.
    mutating func lowerWithLock(_ items: [SyntaxNode], range: SourceRange) -> Expression {
        guard items.count > 2 else {
            for item in items.dropFirst() { _ = self.lower(item) }
            return self.fail(
                "argument-count",
                "with-lock takes a lock and a body, got \(Self.counted(items.count - 1))",
                help: "write \(Builtin.withLock.usage)",
                at: range
            )
        }
        let lock = self.lower(items[1])
        let mark = self.scope.mark
        let variable = self.scope.bind(Self.hidden("lock"), at: items[1].range, warnsWhenUnused: false)
        let body = self.lowerBody(items[2...], of: Builtin.withLock.name, range: range)
        self.leaveScope(mark)
        let held = Expression(.variable(variable), range: lock.range)
        let isOver = Expression(.constant(.boolean(true)), range: range)
        let take = Expression(.builtin(.withLock, arguments: [held]), range: range)
        let giveBack = Expression(.builtin(.withLock, arguments: [held, isOver]), range: range)
        let guarded = Expression(.attempt(body: body, handler: nil, cleanup: giveBack), range: range)
        let all = Expression(.sequence([take, guarded]), range: range)
        return Expression(.let([Binding(variable, lock)], body: all), range: range)
    }
}

extension Builtin {
    /// Whether the builtin retries a function until its transaction commits.
    ///
    /// Such a builtin cannot be used as a function value.
    var repeatsCode: Bool { self == .updateEntry || self == .transaction }

    /// The index of the function argument that is retried, or nil if the builtin does not retry.
    var repeatedArgument: Int? { self.repeatsCode ? (self == .updateEntry ? 2 : 1) : nil }
}
