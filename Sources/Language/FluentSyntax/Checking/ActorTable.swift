/// The actors that a program defines, and the messages that they take: found before anything is lowered.
struct ActorTable {
    /// The placement of each; nil where the form doesn't say it rightly.
    private(set) var placements: [String: ActorPlacement?] = [:]

    /// For each name of a message, how many arguments clauses take with it.
    private(set) var messages: [String: Set<Int>] = [:]

    private(set) var supervisors: Set<String> = []

    /// Who is said to supervise an actor or a supervisor: one, where the program is right.
    private var parents: [String: Set<String>] = [:]

    var isEmpty: Bool { self.placements.isEmpty }

    /// Whether it is an actor or a supervisor.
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

    /// What is wrong with who supervises an actor or a supervisor; nil where nothing is.
    func supervisionProblem(of name: String) -> String? {
        let above = (self.parents[name] ?? []).sorted()
        guard above.count < 2 else { return "\(name) has two supervisors, \(above[0]) and \(above[1])" }
        var seen: Set<String> = []
        var next = above.first
        while let supervisor = next, seen.insert(supervisor).inserted {
            if supervisor == name { return "\(name) supervises itself, or who supervises it" }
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

    /// Whether some clause takes a message with this name and so many arguments.
    func takes(_ name: String, _ count: Int) -> Bool { self.messages[name]?.contains(count) ?? false }
}

/// The forms of actors.
package enum ActorForms {
    /// The clause of `define-distributed-actor` that takes messages.
    static let receive = "receive"

    /// The clause of `define-supervisor` that says what comes of a failure.
    package static let onFailure = "on-failure"
}

extension ProcessorParts {
    /// What an option is given, as it is written.
    fileprivate func value(of option: String) -> SyntaxNode? {
        let place = self.options.firstIndex { $0.keywordName == option }
        return place.flatMap { $0 + 1 < self.options.count ? self.options[$0 + 1] : nil }
    }
}

extension SyntaxNode {
    /// What `'word`, `:word` and `"word"` have in common.
    var word: String? {
        switch self.kind {
        case .keyword(let name), .string(let name): name
        case .quote(let inner): inner.symbol
        default: nil
        }
    }
}
