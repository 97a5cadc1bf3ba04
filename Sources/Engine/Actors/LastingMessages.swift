internal import FluentSyntax
internal import JobPlan

/// The search for the messages to transient actors whose effect outlasts those actors.
package struct LastingMessages: Sendable {
    /// What the clauses for one message do, with the functions that they call.
    private struct Summary {
        var lasts: Bool = false

        /// The types whose state they change.
        var changed: Set<String> = []

        var setsTimer: Bool = false

        /// The symbols that they contain, which include the names of the messages that they send.
        var symbols: Set<String> = []

        /// The types that receive the message.
        var receivers: Set<String> = []

        mutating func add(_ builtin: Builtin, in type: String) {
            switch builtin {
            case .become: self.changed.insert(type)
            case .sendAfter: self.setsTimer = true
            case .httpPost, .httpRequest, .remoteCall: self.lasts = true
            default:
                switch builtin.handler {
                case .store, .transaction: self.lasts = self.lasts || builtin.effects.contains(.writes)
                default: break
                }
            }
        }

        mutating func add(_ constant: Constant, in type: String) {
            switch constant {
            case .builtin(let builtin): self.add(builtin, in: type)
            case .symbol(let name): self.symbols.insert(name)
            case .list(let elements): for element in elements.prefix(1) { self.add(element, in: type) }
            default: break
            }
        }

        mutating func add(_ body: Expression, globals: [String: Constant], in type: String) {
            self.receivers.insert(type)
            var (waiting, seen): ([Expression], Set<String>) = ([body], [])
            while let next = waiting.popLast() {
                _ = next.containsAny { expression in
                    switch expression.kind {
                    case .builtin(let builtin, _): self.add(builtin, in: type)
                    case .constant(let constant): self.add(constant, in: type)
                    case .global(let name) where seen.insert(name).inserted:
                        waiting += (globals[name]?.closures ?? []).map(\.lambda.body)
                    default: break
                    }
                    return false
                }
            }
        }
    }

    private var summaries: [String: Summary] = [:]

    /// The messages that lead to a lasting effect, directly or through other messages.
    ///
    /// If one of them changes the state of a type, its other messages would rebuild only a part of that state, and are
    /// included too. Messages that lead to a repeating timer are excluded, because that timer must be started again.
    package private(set) var names: Set<String> = []

    /// The messages that lead to no change of a state and to no timer.
    package private(set) var queries: Set<String> = []

    package init(_ definitions: [ActorDefinition]) {
        for definition in definitions {
            if case .actor(let type, _, let receive, _) = definition.role { self.add(type, receive: receive) }
        }
        let repeating: Set<String> = Set(self.summaries.keys.filter(self.isRepeatingTimer))
        let starting: Set<String> = self.senders { !$0.symbols.isDisjoint(with: repeating) }
        let lasting: Set<String> = self.senders(of: \.lasts).subtracting(starting)
        let types: Set<String> = Set(lasting.flatMap { self.summaries[$0]?.changed ?? [] })
        self.names = self.senders { $0.lasts || !$0.receivers.isDisjoint(with: types) }.subtracting(starting)
        self.queries = Set(self.summaries.keys).subtracting(self.senders { $0.setsTimer || !$0.changed.isEmpty })
    }

    private mutating func add(_ type: ActorType, receive: Constant) {
        guard case .function(let closure) = receive, case .match(_, let clauses) = closure.lambda.body.kind else {
            return
        }
        for clause in clauses {
            guard let name = clause.message?.name else { continue }
            if type.isDurable {
                self.summaries[name, default: Summary()].lasts = true
            } else {
                self.summaries[name, default: Summary()].add(clause.body, globals: closure.globals, in: type.name)
            }
        }
    }

    private func isRepeatingTimer(_ name: String) -> Bool {
        self.summaries[name]?.setsTimer == true && self.senders { $0.symbols.contains(name) }.contains(name)
    }

    private func senders(of isWanted: (Summary) -> Bool) -> Set<String> {
        var found: Set<String> = Set(self.summaries.filter { isWanted($0.value) }.keys)
        var added: Set<String> = found
        while !added.isEmpty {
            added = Set(self.summaries.filter { !$0.value.symbols.isDisjoint(with: added) }.keys).subtracting(found)
            found.formUnion(added)
        }
        return found
    }
}
