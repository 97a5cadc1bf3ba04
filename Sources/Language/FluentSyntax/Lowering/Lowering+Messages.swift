/// The lowering of actor messages.
///
/// In `(! counter (increment 5))`, `(increment 5)` is data, although it looks like a call.
extension Lowering {
    /// The way in which the message argument of a send is interpreted.
    private enum Sent {
        /// An expression whose value is sent.
        case value

        /// A message with this name, possibly with arguments.
        case message(String)

        /// A name that refers to both a message and a function.
        ///
        /// The form is treated as a message if the target is an actor, and as a function call if the target is a reply
        /// address.
        case either(String)
    }

    /// Lowers `(! actor message)`, `(? actor message)` and `(send-after time actor message)`.
    mutating func lowerSending(_ builtin: Builtin, _ items: [SyntaxNode], range: SourceRange) -> Expression {
        let signature = builtin.signature
        // The :name of a timer becomes the first argument.
        var (items, timerName) = (items, [Expression]())
        if builtin == .sendAfter, items.count == 6, items[4].keywordName != nil {
            let options = self.optionPairs(items[4...], of: signature.name)
            for option in options where option.name != "name" {
                self.reportUnknownOption(option, of: signature.name, among: ["name"])
            }
            timerName = options.map { self.lower($0.value) }
            items.removeLast(2)
        }
        guard items.count == signature.minimumCount + 1, let message = items.last else {
            for item in items.dropFirst() { _ = self.lower(item) }
            return self.fail(
                "argument-count",
                "\(signature.name) takes \(signature.countText), got \(items.count - 1)",
                help: "write \(builtin.sendingUsage)",
                at: range
            )
        }
        let others = timerName + items.dropFirst().dropLast().map { self.lower($0) }
        switch self.reading(of: message, asks: builtin == .ask) {
        case .value: return Expression(.builtin(builtin, arguments: others + [self.lower(message)]), range: range)
        case .message(let name):
            let arguments = message.arguments.map { self.lower($0) }
            let sent = Self.message(name, message.isList ? arguments : nil, at: message.range)
            return Expression(.builtin(builtin, arguments: others + [sent]), range: range)
        case .either(let name): return self.lowerEither(name, message, builtin, others, range: range)
        }
    }

    /// Builds a message: a list of the name and the arguments, or just a symbol if `arguments` is nil.
    private static func message(_ name: String, _ arguments: [Expression]?, at range: SourceRange) -> Expression {
        guard let arguments else { return Expression(.constant(.symbol(name)), range: range) }
        let constants = arguments.compactMap(\.constant)
        if constants.count == arguments.count {
            return Expression(.constant(.list([.symbol(name)] + constants)), range: range)
        }
        return Expression(.list([Expression(.constant(.symbol(name)), range: range)] + arguments), range: range)
    }

    // MARK: Interpretation

    private mutating func reading(of node: SyntaxNode, asks: Bool) -> Sent {
        if let name = node.symbol {
            if self.scope.contains(name) || self.statefulValue(name, range: node.range) != nil { return .value }
            if self.globals.actors.takes(name, asks ? 1 : 0) {
                return asks || self.globals[name] == nil ? .message(name) : .either(name)
            }
            if !asks, self.isInDefinition, Builtin(name: name)?.isReadByName == true { return .value }
            // A builtin cannot be sent as a value, so its name is treated as a message name.
            let isFunction = self.globals[name] == nil && Builtin(name: name) != nil
            return isFunction ? .message(name) : .value
        }
        guard let name = node.headSymbol, !SpecialForm.isForm(name) || self.scope.contains(name) else {
            return .value
        }
        let count = node.arguments.count
        let isTaken = self.globals.actors.takes(name, asks ? count + 1 : count)
        switch self.canCall(name, count) {
        case nil:
            self.checkMessage(name, count, asks: asks, at: node.range)
            return .message(name)
        case true?: return isTaken ? (asks ? .message(name) : .either(name)) : .value
        case false?: return asks || self.globals.actors.messages[name] != nil ? .message(name) : .value
        }
    }

    /// Returns whether the function `name` accepts `count` arguments, or nil if there is no such function.
    private func canCall(_ name: String, _ count: Int) -> Bool? {
        if let local = self.scope.local(name) { return local.parameterCount.map { $0 == count } ?? true }
        switch self.globals[name]?.role {
        case .function(let parameterCount): return parameterCount == count
        case .value, .unavailable: return true
        case .job, .actor: return nil
        case nil: break
        }
        if ConnectorName(rawValue: name) != nil || StreamSetting(rawValue: name) != nil { return nil }
        guard let builtin = Builtin(name: name) else { return nil }
        // These calls are allowed only in some places, so a send cannot keep both readings of a name that is handled.
        let isRestricted =
            [.services, .http, .jobs].contains(builtin.handler) || builtin.handler == .operator && !builtin.isReadByName
        if isRestricted, self.globals.actors.messages[name] != nil { return nil }
        let signature = builtin.signature
        return !builtin.optionNames.isEmpty || builtin.takesZone
            || count >= signature.minimumCount && count <= signature.maximumCount ?? count
    }

    /// Warns about a message that is probably a mistake.
    ///
    /// This is not an error, because actors in other programs may accept the message.
    private mutating func checkMessage(_ name: String, _ count: Int, asks: Bool, at range: SourceRange) {
        let messages = self.globals.actors.messages
        guard let counts = messages[name] else {
            guard let nearest = NearestName.find(name, among: messages.keys) else { return }
            self.diagnostics.warning(
                "unknown-message",
                "no actor in this program handles the message \(name)",
                help: "did you mean \(nearest)?",
                at: range
            )
            return
        }
        guard asks, counts.contains(count), !counts.contains(count + 1) else { return }
        self.diagnostics.warning(
            "unanswered-message",
            "no clause for \(name) has a parameter for the reply address",
            help: "? passes the reply address as the last argument; write ((\(name) … reply-to) (! reply-to value))",
            at: range
        )
    }

    // MARK: Message names that are also functions

    /// Lowers a send such as `(! target (get m k))`, in which `get` is both a function and a message name.
    ///
    /// If the target is an actor, it receives the message. If it is a reply address, it receives the result of the
    /// call.
    private mutating func lowerEither(
        _ name: String,
        _ message: SyntaxNode,
        _ builtin: Builtin,
        _ others: [Expression],
        range: SourceRange
    ) -> Expression {
        let mark = self.scope.mark
        var bindings: [Binding] = []
        func variable(_ name: String, _ value: Expression, _ lowering: inout Lowering, count: Int? = nil) -> Expression
        {
            let bound = lowering.scope.bind(
                Self.hidden(name),
                at: value.range,
                parameterCount: count,
                warnsWhenUnused: false
            )
            bindings.append(Binding(bound, value))
            return Expression(.variable(bound), range: value.range)
        }
        let first = others.enumerated().map { variable("other \($0)", $1, &self) }
        var parts: [SyntaxNode] = []
        var arguments: [Expression] = []
        for (index, argument) in message.arguments.enumerated() {
            let value = self.lower(argument)
            if value.constant != nil {
                // The argument is lowered a second time, so avoid reporting its error twice.
                let isRefused = self.diagnostics.hasError(in: argument.range)
                parts.append(isRefused ? SyntaxNode(.nil, range: argument.range) : argument)
                arguments.append(value)
            } else {
                let name = "argument \(index)"
                arguments.append(variable(name, value, &self, count: argument.lambdaParameters?.count))
                parts.append(SyntaxNode(.symbol(Self.hidden(name)), range: argument.range))
            }
        }
        let call =
            message.isList
            ? SyntaxNode(.list([message.elements?.first ?? message] + parts), range: message.range) : message
        let value = self.lower(call)
        self.leaveScope(mark)
        let sent = Self.message(name, message.isList ? arguments : nil, at: message.range)
        let target = first[first.count - 1]
        let choice = Expression.Kind.if(
            condition: Self.isReplyAddress(target),
            then: Expression(.builtin(builtin, arguments: first + [value]), range: range),
            else: Expression(.builtin(builtin, arguments: first + [sent]), range: range)
        )
        return Expression(.let(bindings, body: Expression(choice, range: range)), range: range)
    }

    /// Returns an expression that tests whether `target` is a reply address.
    private static func isReplyAddress(_ target: Expression) -> Expression {
        let range = target.range
        let key = Expression(.constant(.keyword("reply")), range: range)
        let nothing = Expression(.constant(.nil), range: range)
        let isMap = Expression(.builtin(.isMap, arguments: [target]), range: range)
        let reply = Expression(.builtin(.get, arguments: [target, key, nothing]), range: range)
        return Expression(.and([isMap, reply]), range: range)
    }

    // MARK: Patterns

    /// Converts the pattern of a `receive` clause.
    ///
    /// A quoted name matches a message without arguments.
    mutating func messagePattern(_ pattern: Pattern, at range: SourceRange) -> Pattern? {
        switch pattern {
        case .constant(.symbol(let name)), .constant(.keyword(let name)): return .message(head: name, [])
        case .guarded(let inner, let condition):
            return self.messagePattern(inner, at: range).map { .guarded($0, condition) }
        case .message(let head, _) where SpecialForm.isForm(head):
            self.diagnostics.error(
                "reserved-name",
                "a message cannot be named \(head), because that is a special form",
                help: "choose another name",
                at: range
            )
            return nil
        case .any, .binding, .constant, .list, .message, .map: return pattern
        }
    }

    /// Reports a clause such as `(get …)`, whose pattern looks like a message name but is actually a variable, and so
    /// would match any message.
    ///
    /// Returns whether an error was reported.
    mutating func refusesName(_ parts: [SyntaxNode]) -> Bool {
        guard let name = parts[0].symbol, !name.hasPrefix("_"), name != "else",
            !parts.dropFirst().contains(where: { $0.mentions(name) })
        else { return false }
        self.diagnostics.error(
            "malformed-form",
            "\(name) is an unused variable here, so this clause matches every message",
            help: "write ((\(name)) …) for the message \(name), or (_ …) for all other messages",
            at: parts[0].range
        )
        return true
    }

    // MARK: Actors

    private static let spawnUsage = "(spawn-actor type [key] :node \"name\" :state value)"

    /// Lowers `(spawn-actor type key :node n :state s)`.
    ///
    /// The key defaults to nil, and the options become a map.
    mutating func lowerSpawn(_ items: [SyntaxNode], range: SourceRange) -> Expression {
        let (arguments, written) = self.callParts(items)
        guard (1...2).contains(arguments.count) else {
            return self.fail(
                "argument-count",
                "spawn-actor takes a type and an optional key, got \(Self.counted(arguments.count))",
                help: "write \(Self.spawnUsage)",
                at: range
            )
        }
        self.checkActor(arguments[0], hasKey: arguments.count > 1, for: .spawnActor)
        let options = self.lowerOptions(written, of: Builtin.spawnActor.name, among: ["node", "state"], range: range)
        let key = arguments.count > 1 ? arguments[1] : Expression(.constant(.nil), range: range)
        return Expression(.builtin(.spawnActor, arguments: [arguments[0], key, options]), range: range)
    }

    /// Reports an undefined actor type, an unexpected key or a missing key.
    mutating func checkActor(_ type: Expression, hasKey: Bool, for builtin: Builtin) {
        guard let name = type.constant?.optionText, !self.diagnostics.hasError(in: type.range) else { return }
        let placements = self.globals.actors.placements
        guard let known = placements[name] else {
            let nearest = NearestName.find(name, among: placements.keys).map { "did you mean \($0)?" }
            let help =
                nearest ?? "define it with define-distributed-actor, or use (discover-actors 'type) to find actors of "
                + "other programs"
            self.diagnostics.error("unknown-name", "this program has no actor \(name)", help: help, at: type.range)
            return
        }
        let problem: (String, help: String)? =
            switch (known, hasKey) {
            case (.singleton, true):
                ("\(name) takes no key, because it is a singleton", "write (\(builtin.name) \(name))")
            case (.keyed, false):
                ("\(name) needs a key, because there is one actor per key", "write (\(builtin.name) \(name) key)")
            case (.anywhere, true) where builtin == .spawnActor:
                (
                    "\(name) takes no key, because a key is generated for each new actor",
                    "write :placement 'keyed to have one actor per key"
                )
            case (.anywhere, _) where builtin == .actorAddress:
                (
                    "\(name) cannot be looked up by key",
                    "keep the address that spawn-actor returns, or write :placement 'keyed"
                )
            default: nil
            }
        guard let problem else { return }
        self.diagnostics.error("actor-key", problem.0, help: problem.help, at: type.range)
    }
}

extension SyntaxNode {
    fileprivate var isList: Bool {
        if case .list = self.kind { true } else { false }
    }

    /// The elements of a list after its head.
    fileprivate var arguments: ArraySlice<SyntaxNode> {
        guard case .list(let items) = self.kind else { return [] }
        return items.dropFirst()
    }

    /// Returns whether `name` occurs anywhere in the node, except in quoted data.
    fileprivate func mentions(_ name: String) -> Bool {
        switch self.kind {
        case .symbol(let word): word == name
        case .list(let items), .vector(let items), .map(let items): items.contains { $0.mentions(name) }
        case .nil, .boolean, .integer, .longInteger, .float, .string, .regex, .keyword, .quote: false
        }
    }
}

extension Builtin {
    fileprivate var sendingUsage: String {
        self == .sendAfter
            ? "(send-after milliseconds actor (name argument…))" : "(\(self.name) actor (name argument…))"
    }
}
