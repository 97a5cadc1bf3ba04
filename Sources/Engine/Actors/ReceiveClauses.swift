internal import FluentSyntax
internal import JobPlan

/// The message patterns of a `receive` form, which are used to explain why a message matched no clause.
struct ReceiveClauses: Sendable {
    private struct Clause: Sendable {
        let name: String

        /// The variable name of each argument, or `_` if its pattern is not a variable.
        let parameters: [String]

        /// Whether the last argument appears to be a reply address.
        let replies: Bool

        var text: String { "(\(([self.name] + self.parameters).joined(separator: " ")))" }
    }

    private var clauses: [Clause] = []

    /// The maximum number of clauses that an explanation lists.
    private static let listedLimit = 12

    init() {}

    init(_ receive: Constant) {
        guard case .function(let closure) = receive, case .match(_, let clauses) = closure.lambda.body.kind else {
            return
        }
        for clause in clauses {
            guard let (name, arguments) = clause.message else { continue }
            let variables = arguments.map { if case .binding(let variable) = $0 { variable } else { Variable?.none } }
            let replies =
                variables.last.flatMap(\.self).map { $0.name == "reply-to" || Self.sends(to: $0, in: clause.body) }
                ?? false
            self.clauses.append(Clause(name: name, parameters: variables.map { $0?.name ?? "_" }, replies: replies))
        }
    }

    private static func sends(to variable: Variable, in expression: Expression) -> Bool {
        expression.containsAny { call in
            guard case .builtin(.send, let arguments) = call.kind, case .variable(let target)? = arguments.first?.kind
            else { return false }
            return target.id == variable.id
        }
    }

    /// Returns an explanation of why the given message matched no clause, or nil if no clause has a named message
    /// pattern.
    func explain(_ message: Value) -> String? {
        guard !self.clauses.isEmpty else { return nil }
        let head = message.has(.list) && message.count > 0 ? message.elements[0] : Value.nil
        guard head.has(.symbol) else {
            return "the message is not a list that starts with a name; the clauses are \(Self.list(self.clauses))"
        }
        let name = head.text.string
        let named = self.clauses.filter { $0.name == name }
        guard !named.isEmpty else {
            let nearest = FluentSyntax.NearestName.find(name, among: self.clauses.map(\.name)).map {
                " (did you mean \($0)?)"
            }
            return "no clause has this name\(nearest ?? ""); the clauses are \(Self.list(self.clauses))"
        }
        let count = message.count - 1
        let isRequest = count > 0 && !ActorReference.Fields(message.elements[count]).reply.has(.nil)
        let fitting = named.filter { $0.parameters.count == count }
        if !fitting.isEmpty { return "its arguments do not match the patterns or the guard of \(Self.list(fitting))" }
        if isRequest, let clause = named.first(where: { $0.parameters.count == count - 1 && !$0.replies }) {
            return "\(clause.text) takes no reply address; send the message with !, or over HTTP without ?wait="
        }
        if !isRequest, let clause = named.first(where: { $0.parameters.count == count + 1 && $0.replies }) {
            return "\(clause.text) expects a reply address; send the message with ?, or over HTTP with ?wait=10s"
        }
        let given = isRequest ? count - 1 : count
        return "it has \(given) argument\(given == 1 ? "" : "s")\(isRequest ? " and a reply address" : ""), "
            + "but must match \(Self.list(named))"
    }

    private static func list(_ clauses: [Clause]) -> String {
        var seen: Set<String> = []
        let texts = clauses.map(\.text).filter { seen.insert($0).inserted }
        return texts.prefix(self.listedLimit).joined(separator: ", ") + (texts.count > self.listedLimit ? ", …" : "")
    }
}

extension MatchClause {
    /// The name and the arguments of the message that the clause receives, if its pattern has a name.
    var message: (name: String, arguments: [Pattern])? {
        var pattern: Pattern = self.pattern
        while case .guarded(let inner, _) = pattern { pattern = inner }
        guard case .message(let name, let arguments) = pattern else { return nil }
        return (name, arguments)
    }
}

extension ActorMachine {
    /// Returns the error text for a message that matched no clause of the given actor type.
    package mutating func explainUnmatched(_ content: [UInt8], of type: Int) -> String {
        self.machine.beginRecord()
        let message = try? self.decode(NumberedReply(content)?.message ?? content, "a message")
        let detail = message.flatMap { self.actors.functions[type].clauses.explain($0) }
        return "no receive clause matches the message" + (detail.map { ": \($0)" } ?? "")
    }
}
