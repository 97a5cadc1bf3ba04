/// A static analysis that finds values that cannot be emitted: functions and regular expressions.
struct EmittableValues {
    struct Problem {
        /// A description of the finding, such as `this is a function` or `parse holds a function`.
        let text: String
        let help: String
        let range: SourceRange
    }

    /// The type of a value that cannot be emitted.
    private enum Kind {
        case function
        case regex

        var word: String {
            switch self {
            case .function: TypeName.function
            case .regex: "a regular expression"
            }
        }

        var help: String {
            switch self {
            case .function: "call it and emit its result"
            case .regex: "emit the matched text, or the pattern as a string"
            }
        }
    }

    private struct Finding {
        let kind: Kind
        /// Whether the offending value is nested inside the value that is being checked.
        var isNested = false
        /// Whether the offending value is nested inside the value of the variable `name`.
        var isInside = false
        /// The name of the global or local variable that holds the offending value.
        var name: String?
        let range: SourceRange
    }

    private var globals: [String: Finding] = [:]
    private var locals: [Int: Finding] = [:]

    /// Whether builtins and functions named by `define` are allowed, as they are in actor messages and state.
    private let takesNames: Bool

    init(_ forms: [Expression], takingNames takesNames: Bool = false) {
        self.takesNames = takesNames
        for form in forms {
            guard case .define(let name, let value) = form.kind else { continue }
            let found = self.find(in: value)
            let isNamed = found.map { $0.kind == .function && !$0.isNested && !$0.isInside } ?? false
            self.globals[name] = takesNames && isNamed ? nil : found
        }
    }

    /// Records the value to which a local variable is bound.
    mutating func note(_ binding: Binding) {
        self.locals[binding.variable.id] = self.find(in: binding.value)
    }

    mutating func note(_ function: FunctionBinding) {
        self.locals[function.variable.id] = Finding(kind: .function, range: function.lambda.range)
    }

    /// Returns the reason why a value cannot be emitted, or nil if none is statically known.
    func problem(with value: Expression) -> Problem? {
        guard let finding = self.find(in: value) else { return nil }
        let subject = finding.name ?? "this"
        let verb = finding.isInside ? "holds" : "is"
        if self.takesNames, finding.kind == .function {
            let help = "define it at the top level, and send its captured values separately"
            return Problem(
                text: "\(subject) \(verb) a function that is not defined at the top level",
                help: help,
                range: finding.range
            )
        }
        return Problem(
            text: "\(subject) \(verb) \(finding.kind.word)",
            help: finding.kind.help,
            range: finding.range
        )
    }

    private func find(in value: Expression) -> Finding? {
        switch value.kind {
        case .lambda: Finding(kind: .function, range: value.range)
        case .constant(let constant): self.find(in: constant, at: value.range)
        case .global(let name): Self.named(name, self.globals[name], at: value.range)
        case .variable(let variable): Self.named(variable.name, self.locals[variable.id], at: value.range)
        case .list(let elements): self.find(inside: elements)
        case .map(let entries): self.find(inside: entries.flatMap { [$0.key, $0.value] })
        case .let(_, let body), .letrec(_, let body): self.find(in: body)
        case .sequence(let parts): parts.last.flatMap { self.find(in: $0) }
        case .if(_, let then, let otherwise): self.find(in: then) ?? self.find(in: otherwise)
        default: nil
        }
    }

    private func find(inside elements: [Expression]) -> Finding? {
        for element in elements {
            guard var found = self.find(in: element) else { continue }
            found.isNested = true
            return found
        }
        return nil
    }

    private func find(in constant: Constant, at range: SourceRange) -> Finding? {
        switch constant {
        case .builtin(let builtin):
            return self.takesNames ? nil : Finding(kind: .function, name: builtin.name, range: range)
        case .function: return Finding(kind: .function, range: range)
        case .regex: return Finding(kind: .regex, range: range)
        case .list(let elements), .set(let elements):
            return self.find(inside: elements, at: range)
        case .map(let entries): return self.find(inside: entries.flatMap { [$0.key, $0.value] }, at: range)
        case .nil, .boolean, .integer, .longInteger, .float, .string, .symbol, .keyword, .connector: return nil
        }
    }

    private func find(inside elements: [Constant], at range: SourceRange) -> Finding? {
        for element in elements {
            guard var found = self.find(in: element, at: range) else { continue }
            found.isNested = true
            return found
        }
        return nil
    }

    private static func named(_ name: String, _ finding: Finding?, at range: SourceRange) -> Finding? {
        finding.map { Finding(kind: $0.kind, isInside: $0.isInside || $0.isNested, name: name, range: range) }
    }
}
