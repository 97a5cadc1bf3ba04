/// The actors that a program defines and the messages that they accept, collected before lowering.
struct ActorTable {
    /// The placement of each actor, or nil if its definition specifies an invalid placement.
    private(set) var placements: [String: ActorPlacement?] = [:]

    /// The argument counts that receive clauses accept for each message name.
    private(set) var messages: [String: Set<Int>] = [:]

    private(set) var supervisors: Set<String> = []

    /// The declared supervisors of each actor or supervisor.
    ///
    /// In a valid program, each has at most one.
    private var parents: [String: Set<String>] = [:]

    var isEmpty: Bool { self.placements.isEmpty }

    /// Returns whether a name refers to an actor or a supervisor.
    func contains(_ name: String) -> Bool { self.placements[name] != nil || self.supervisors.contains(name) }

    mutating func collect(_ form: [SyntaxNode]) {
        guard let name = form[1].symbol else { return }
        let parts = ProcessorParts(form[2...])
        let value = parts.value(of: "placement")
        self.placements[name] = .some(value.map { $0.word.flatMap(ActorPlacement.init) } ?? .anywhere)
        self.note(supervisorOf: name, in: parts)
        for clause in parts.clauses where clause.headSymbol == ActorForms.receive {
            for case let pattern? in (clause.elements ?? []).dropFirst().map({ $0.elements?.first }) {
                self.collect(pattern: pattern)
            }
        }
    }

    mutating func collect(supervisor form: [SyntaxNode]) {
        guard let name = form[1].symbol else { return }
        let parts = ProcessorParts(form[2...])
        self.supervisors.insert(name)
        self.note(supervisorOf: name, in: parts)
        for child in parts.value(of: "children")?.elements ?? [] {
            if let child = child.symbol ?? child.word { self.parents[child, default: []].insert(name) }
        }
    }

    private mutating func note(supervisorOf name: String, in parts: ProcessorParts) {
        let value = parts.value(of: "supervisor")
        if let supervisor = value?.symbol ?? value?.word { self.parents[name, default: []].insert(supervisor) }
    }

    /// Returns an error message if the supervision of the given actor or supervisor is invalid, and nil otherwise.
    func supervisionProblem(of name: String) -> String? {
        let above = (self.parents[name] ?? []).sorted()
        guard above.count < 2 else { return "\(name) has two supervisors, \(above[0]) and \(above[1])" }
        var seen: Set<String> = []
        var next = above.first
        while let supervisor = next, seen.insert(supervisor).inserted {
            if supervisor == name { return "\(name) supervises itself, directly or through other supervisors" }
            next = self.parents[supervisor]?.min()
        }
        return nil
    }

    private mutating func collect(pattern: SyntaxNode) {
        if let name = pattern.headSymbol, let items = pattern.elements {
            if name == SpecialForm.when.rawValue {
                if items.count > 1 { self.collect(pattern: items[1]) }
            } else {
                self.messages[name, default: []].insert(items.count - 1)
            }
        } else if pattern.symbol == nil, let name = pattern.word {
            self.messages[name, default: []].insert(0)
        }
    }

    /// Returns whether any clause accepts a message with this name and argument count.
    func takes(_ name: String, _ count: Int) -> Bool { self.messages[name]?.contains(count) ?? false }
}

/// The names of the clauses in actor definitions.
package enum ActorForms {
    /// The clause of `define-distributed-actor` that handles messages.
    static let receive = "receive"

    /// The clause of `define-supervisor` that decides how to handle a failure.
    package static let onFailure = "on-failure"
}

extension ProcessorParts {
    /// Returns the unevaluated value of the given option.
    fileprivate func value(of option: String) -> SyntaxNode? {
        let place = self.options.firstIndex { $0.keywordName == option }
        return place.flatMap { $0 + 1 < self.options.count ? self.options[$0 + 1] : nil }
    }
}

extension SyntaxNode {
    /// The text of `'word`, `:word` or `"word"`, or nil for any other form.
    var word: String? {
        switch self.kind {
        case .keyword(let name), .string(let name): name
        case .quote(let inner): inner.symbol
        default: nil
        }
    }
}
