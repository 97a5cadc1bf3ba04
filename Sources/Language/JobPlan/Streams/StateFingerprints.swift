package import FluentSyntax

/// A collector of hashes for the parameters, values and helper functions that the given functions depend on.
///
/// Checkpoints store the hashes, so they must not depend on source positions or the names of local variables.
struct StateFingerprints {
    /// The maximum number of dependencies that are recorded for an operator.
    private static let countLimit = 1_000

    private let parameters: [String: String]

    /// The canonical source texts of each dependency, keyed by name.
    ///
    /// There may be several, because different functions can capture different values under the same name.
    private var texts: [String: Set<String>] = [:]
    private var seen: Set<Closure> = []
    private var pending: [(closure: Closure, outer: [String: Constant])] = []

    /// Returns a hash for each dependency, keyed by a description such as `the parameter by` or `the function amount`.
    static func of(_ functions: [Closure], parameters: [String: String]) -> [String: UInt64] {
        var search = StateFingerprints(parameters: parameters, pending: functions.map { ($0, [:]) })
        while search.texts.count < self.countLimit, let (closure, outer) = search.pending.popLast() {
            search.visit(
                closure,
                globals: closure.globals.isEmpty ? outer : closure.globals.merging(outer) { own, _ in own }
            )
        }
        return search.texts.mapValues { self.hash($0.sorted().joined(separator: "\n")) }
    }

    /// Returns one hash of the parts and of everything that their functions depend on.
    static func of(_ parts: Set<StateInputs.Part>, parameters: [String: String]) -> UInt64 {
        let texts: [String] = parts.map { part in
            part.text + (part.function.map { " \(self.whole([$0], parameters: parameters))" } ?? "")
        }
        return self.hash(Set(texts).sorted().joined(separator: "\n"))
    }

    /// Returns a hash of the functions' own code, in order.
    static func code(of functions: [Closure]) -> UInt64 {
        let texts = functions.map { function in
            // A part of a function has free variables, so variables are numbered in the order of their first use.
            var (variables, used) = (function.lambda.parameters, Set(function.lambda.parameters))
            _ = function.lambda.body.containsAny { expression in
                if case .variable(let variable) = expression.kind, used.insert(variable).inserted {
                    variables.append(variable)
                }
                return false
            }
            var renaming = VariableRenaming(nextID: 0)
            let whole = function.lambda.with(parameters: variables, body: function.lambda.body)
            return ExpressionPrinter(showsIDs: true).text(renaming.copy(whole))
        }
        return self.hash(texts.joined(separator: "\n"))
    }

    /// Returns one hash of the functions' code and of everything that they depend on.
    static func whole(_ functions: [Closure], parameters: [String: String]) -> UInt64 {
        let texts: [String] = functions.map { function in
            let dependencies = self.of([function], parameters: parameters).map { "\($0.key) \($0.value)" }
            return ([self.text(of: function.lambda)] + dependencies.sorted()).joined(separator: " ")
        }
        return self.hash(texts.joined(separator: "\n"))
    }

    /// Returns a hash of the values that a function has captured, in order, or nil if it has captured none.
    static func captures(of function: Closure) -> UInt64? {
        let texts: [String] = function.captured.map { value in
            let functions: [String] = value.closures.map { "\(self.text(of: $0.lambda)) \(self.captures(of: $0) ?? 0)" }
            let isFunction: Bool = if case .function = value { true } else { false }
            return ((isFunction ? [] : [value.sourceText]) + functions).joined(separator: " ")
        }
        return texts.isEmpty ? nil : self.hash(texts.joined(separator: "\n"))
    }

    /// Returns a hash of all values that the functions reach through captures, in order.
    ///
    /// The closures of one lambda capture different values under one name, which ``of(_:parameters:)`` cannot tell apart.
    static func reachedCaptures(of functions: [Closure]) -> UInt64 {
        var (texts, seen): ([String], Set<Closure>) = ([], [])
        var pending: [(closure: Closure, outer: [String: Constant])] = functions.map { ($0, [:]) }
        while seen.count < self.countLimit, let (closure, outer) = pending.popLast() {
            let (body, globals) = (closure.lambda.body, closure.globals.merging(outer) { own, _ in own })
            let used = zip(closure.lambda.captured, closure.captured).filter { body.useCount(of: $0.0) > 0 }.map(\.1)
            texts += used.map { $0.closures.isEmpty ? $0.sourceText : "\($0.closures.map(\.lambda.canonicalText))" }
            guard seen.insert(closure).inserted else { continue }
            pending += (used + body.globalNames.compactMap { globals[$0] }).flatMap(\.closures).map { ($0, globals) }
        }
        return self.hash(texts.joined(separator: "\n"))
    }

    private init(parameters: [String: String], pending: [(closure: Closure, outer: [String: Constant])]) {
        self.parameters = parameters
        self.pending = pending
    }

    private mutating func visit(_ closure: Closure, globals: [String: Constant]) {
        let body = closure.lambda.body
        for (variable, value) in zip(closure.lambda.captured, closure.captured) where body.useCount(of: variable) > 0 {
            self.add(variable.name, value, globals)
        }
        _ = body.containsAny { expression in
            switch expression.kind {
            case .global(let name): if let value = globals[name] { self.add(name, value, globals) }
            case .builtin(.param, let arguments): self.addParameter(arguments)
            default: break
            }
            return false
        }
    }

    private mutating func add(_ name: String, _ value: Constant, _ globals: [String: Constant]) {
        let closures = value.closures
        let bodies = closures.map { Self.text(of: $0.lambda) }
        let isFunction = if case .function = value { true } else { false }
        let text = ((isFunction ? [] : [value.sourceText]) + bodies).joined(separator: " ")
        let prefix: String = isFunction ? CodeFingerprint.functionPrefix : CodeFingerprint.valuePrefix
        self.texts[prefix + name, default: []].insert(text)
        for closure in closures where self.seen.insert(closure).inserted { self.pending.append((closure, globals)) }
    }

    private mutating func addParameter(_ arguments: [Expression]) {
        guard let name = arguments.first?.constant?.optionText else {
            // The name is computed, so any parameter of the program may be read.
            for (name, value) in self.parameters where !name.contains(".") {
                self.texts[CodeFingerprint.parameterPrefix + name, default: []].insert(value)
            }
            return
        }
        let fallback = arguments.dropFirst().first?.constant.map { $0.optionText ?? $0.sourceText }
        self.texts[CodeFingerprint.parameterPrefix + name, default: []].insert(self.parameters[name] ?? fallback ?? "")
    }

    /// Returns a function's canonical text, in which local variables are numbered and captures are identified by
    /// position.
    static func text(of lambda: Lambda) -> String {
        let whole = lambda.with(parameters: lambda.captured + lambda.parameters, body: lambda.body)
        var renaming = VariableRenaming(nextID: 0)
        return ExpressionPrinter(showsIDs: true).text(renaming.copy(whole))
    }

    /// Returns the 64-bit FNV-1a hash of the text.
    ///
    /// Source: Fowler, Noll and Vo.
    private static func hash(_ text: String) -> UInt64 {
        text.utf8.reduce(0xCBF2_9CE4_8422_2325) { ($0 ^ UInt64($1)) &* 0x0000_0100_0000_01B3 }
    }
}

/// The names under which a checkpoint stores the hashes of an operator's own code.
package enum CodeFingerprint {
    package static let steps = "the code of a step"
    static let captures = "a captured value"

    /// The name that marks an operator whose state the program's own functions read and write.
    package static let ownState: String = "process"

    /// The names of a query's hashes that include its filters, and the rows of its lookup tables.
    package static let filters: String = "a filter or a constant"
    package static let lookupRows: String = "a lookup table"

    /// The same rows, if the key of a result is unique only while they stay the same.
    package static let lookupKeys: String = "a lookup table that proves the key of the result"

    package static let parameterPrefix: String = "the parameter "
    package static let functionPrefix: String = "the function "
    static let valuePrefix: String = "the value "

    /// The name that replaces an operator's ID for the hash of the whole program, and the name of that hash.
    package static let program = "(program)"
    package static let text = "text"
    package static let parameters: String = "parameters"

    /// Returns one hash of what a batch job computes, which omits its connectors and its resources.
    package static func batchJob(_ options: [String: Constant], parameters: [String: String]) -> UInt64 {
        let parts: [StateInputs.Part] = options.flatMap { name, value -> [StateInputs.Part] in
            if case .connector(let call) = value {
                return [.init("\(name) \(call.option("format")?.sourceText ?? "")")]
            }
            guard value.closures.isEmpty else { return value.closures.map { .init(name, $0) } }
            return ["memory", "partitions"].contains(name) ? [] : [.init("\(name) \(value.sourceText)")]
        }
        return StateFingerprints.of(Set(parts), parameters: parameters)
    }

    /// Returns the name that replaces the operator's ID.
    ///
    /// Earlier releases neither write nor compare the hashes under this name.
    package static func owner(_ operatorID: String) -> String { "code of \(operatorID)" }

    /// Returns the name of the hashes that are compared instead of all others if a window's aggregates have changed.
    package static func grouping(_ operatorID: String) -> String { "grouping of \(operatorID)" }

    /// Returns the name of the hash of the sources and filters before an operator, which may change freely.
    package static func selection(_ operatorID: String) -> String { "selection of \(operatorID)" }
}

extension StreamPlan {
    mutating func setFingerprints(parameters: [String: String]?) {
        let parameters: [String: String] = parameters ?? [:]
        for (id, inputs) in self.definition.stateInputs {
            let dependencies: [String: UInt64] = StateFingerprints.of(inputs.functions, parameters: parameters)
            var code = inputs.definitions.mapValues { StateFingerprints.of($0, parameters: parameters) }
            code[CodeFingerprint.steps] = StateFingerprints.code(of: inputs.functions)
            code[CodeFingerprint.captures] = StateFingerprints.reachedCaptures(of: inputs.functions)
            self.fingerprints[id] = dependencies
            self.fingerprints[CodeFingerprint.owner(id)] = code
            self.fingerprints[CodeFingerprint.selection(id)] = [
                CodeFingerprint.text: StateFingerprints.of(inputs.selection, parameters: parameters)
            ]
            guard let grouping = inputs.grouping else { continue }
            code[CodeFingerprint.steps] = StateFingerprints.code(of: grouping)
            code[CodeFingerprint.captures] = StateFingerprints.reachedCaptures(of: grouping)
            // An aggregate that captures other values is another aggregate.
            let own = Set(inputs.functions.flatMap(\.lambda.captured).map { CodeFingerprint.valuePrefix + $0.name })
            let shared: [String: UInt64] = dependencies.filter { !own.contains($0.key) }
            self.fingerprints[CodeFingerprint.grouping(id)] = code.merging(shared) { $1 }
        }
        for stage in self.graph.stages {
            guard let id = stage.operatorID, case .process = stage.keyed?.operation else { continue }
            self.fingerprints[CodeFingerprint.owner(id)]?[CodeFingerprint.ownState] = 1
        }
    }
}

extension Lambda {
    /// A text that does not depend on layout, comments or the names of local variables.
    package var canonicalText: String { StateFingerprints.text(of: self) }
}

extension DataflowDefinition.Query {
    /// A function that represents the query in fingerprints, regardless of its indentation and line breaks.
    var asClosure: Closure {
        let words = self.text.split(whereSeparator: \.isWhitespace).joined(separator: " ")
        let body = Expression(.constant(.string(Array(words.utf8))), range: self.range)
        let lambda = Lambda(name: "", parameters: [], body: body, captured: [], range: self.range)
        return Closure(lambda: lambda, captured: [], globals: [:])
    }
}

extension Sequence<ProcessingStep> {
    /// The functions of the steps that change records.
    var transformations: [Closure] {
        self.compactMap { step in
            switch step {
            case .function(.map, _), .function(.flatMap, _), .enrich: step.function?.asClosure
            case .function(.filter, _), .side: nil
            }
        }
    }
}

extension RecordFunction {
    /// A closure that refers to this function, by name if possible, so that a named function is recorded as a
    /// dependency.
    var asClosure: Closure {
        let closure = self.closure(named: "record")
        guard !closure.lambda.name.isEmpty else { return closure }
        let body = Expression(.global(closure.lambda.name), range: self.range)
        let lambda = Lambda(name: "", parameters: [], body: body, captured: [], range: self.range)
        return Closure(lambda: lambda, captured: [], globals: [closure.lambda.name: .function(closure)])
    }
}

extension Closure {
    /// The parts of a `:map` function that compute its emitted keys and values, excluding any conditions around `emit`.
    var emittedPart: Closure {
        var parts: [Expression] = []
        self.collectEmitted(self.lambda.body, into: &parts)
        return self.part(parts)
    }

    /// The part of a `:reduce` that computes the inputs of its aggregates.
    var aggregatedPart: Closure {
        var parts: [Expression] = []
        _ = self.lambda.body.containsAny { expression in
            if case .builtin(let builtin, let arguments) = expression.kind, AggregateKind(builtin) != nil,
                arguments.count == 1
            {
                parts += arguments
            }
            return false
        }
        return self.part(parts)
    }

    private func part(_ parts: [Expression]) -> Closure {
        let body = Expression(.list(parts), range: self.lambda.range)
        return Closure(lambda: self.lambda.with(body: body), captured: self.captured, globals: self.globals)
    }

    private func collectEmitted(_ expression: Expression, into parts: inout [Expression]) {
        switch expression.kind {
        case .if, .and, .or, .sequence: expression.forEachChild { self.collectEmitted($0, into: &parts) }
        case .let(let bindings, let body):
            self.collectEmitted(body, into: &parts)
            for binding in bindings.reversed() {
                if parts.contains(where: { $0.useCount(of: binding.variable) > 0 }) {
                    parts.append(binding.value)
                } else {
                    self.collectEmitted(binding.value, into: &parts)
                }
            }
        case .forEach(_, let sequence, let body, _):
            let count = parts.count
            self.collectEmitted(body, into: &parts)
            if parts.count > count { parts.append(sequence) }
        default: if self.mayEmit(expression) { parts.append(expression) }
        }
    }

    private func mayEmit(_ expression: Expression) -> Bool {
        let captured = Dictionary(zip(self.lambda.captured, self.captured)) { first, _ in first }
        return expression.containsAny { inner in
            let called: Constant?
            switch inner.kind {
            case .builtin(let builtin, _): return builtin == .emit
            case .global(let name): called = self.globals[name]
            case .variable(let variable): called = captured[variable]
            // A call to a local function may emit.
            case .call(let function, _):
                guard case .variable = function.kind else { return false }
                return true
            default: return false
            }
            return called.map { self.reachesEmit($0) } ?? false
        }
    }

    private func reachesEmit(_ value: Constant) -> Bool {
        var seen: Set<Closure> = []
        var pending = value.closures
        while let closure = pending.popLast() {
            guard seen.insert(closure).inserted else { continue }
            if closure.lambda.body.containsAny({ if case .builtin(.emit, _) = $0.kind { true } else { false } }) {
                return true
            }
            let globals = closure.lambda.body.globalNames.compactMap { closure.globals[$0] ?? self.globals[$0] }
            pending += (globals + closure.captured).flatMap(\.closures)
        }
        return false
    }
}
