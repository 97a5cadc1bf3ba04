import FluentSyntax

/// A pass that inlines captured values, constant globals and small helper functions, so that the compiler can optimise
/// across them.
///
/// It preserves behaviour and evaluation order. An argument that could fail or have side effects is bound with `let` at
/// its original point of evaluation, and is never moved, duplicated or removed.
struct Inliner {
    /// The maximum size of an inlined function, in expression nodes.
    static let functionSizeLimit = 200

    /// The maximum total number of nodes that inlining may add to one function.
    static let growthLimit = 4_000

    /// The maximum inlining depth, which keeps trees shallow enough to traverse recursively.
    static let depthLimit = 32

    /// The statically known value of a variable.
    enum Known {
        case constant(Constant)
        /// An alias of another variable.
        case alias(Variable)
        /// A lambda inside the expression being rewritten.
        case lambda(Lambda)
        /// A function defined outside the expression being rewritten.
        case closure(Closure)
    }

    /// The properties of a function that follow from its role in the job.
    struct Context {
        /// The parameters that are known to be sequences.
        var sequences: Set<Variable> = []

        /// The statically known types of the parameters.
        var types: [Variable: StaticType] = [:]

        /// The values that `param` returns, or nil if they are unknown.
        var parameters: [String: String]?

        /// Whether the function's result is used.
        var isValueUsed = true
    }

    struct Result {
        let closure: Closure
        let rewrites: [Rewrite]
    }

    var renaming: VariableRenaming
    var known: [Variable: Known] = [:]

    /// The globals of the functions being inlined, innermost last.
    var scopes: [[String: Constant]]

    /// The variables that the outermost function captured.
    let captured: Set<Variable>

    let context: Context
    var growth = 0

    /// The source ranges of the functions being inlined.
    var open: [SourceRange] = []

    /// The values of the globals that were not inlined.
    var keptGlobals: [String: Constant] = [:]

    /// The values of all globals encountered so far.
    var seenGlobals: [String: Constant]

    /// Whether one global name has different values in two functions.
    var hasGlobalConflict = false
    var constantCount = 0
    var inlinedNames: [String] = []
    var refusals: [Rewrite] = []

    /// Inlines known values and functions into a closure.
    ///
    /// - Parameters:
    ///   - closure: The function to rewrite.
    ///   - role: The name of the function in rewrite descriptions, such as `map`.
    ///   - context: Information about how the function is used.
    /// - Returns: The function with only the captures and globals that it still needs, and the rewrites.
    static func inlined(_ closure: Closure, role: String, in context: Context) -> Result {
        var inliner = Inliner(closure, context)
        let lambda = closure.lambda
        let body = inliner.visit(lambda.body, isUsed: context.isValueUsed)
        guard !inliner.hasGlobalConflict else {
            let reason = "\(role): a global name has different values in two of its functions"
            return Result(closure: closure, rewrites: [Rewrite(.inlining, isApplied: false, reason, at: lambda.range)])
        }
        let captures = zip(lambda.captured, closure.captured).filter { body.useCount(of: $0.0) > 0 }
        let rewritten = Lambda(
            name: lambda.name,
            parameters: lambda.parameters,
            body: body,
            captured: captures.map(\.0),
            range: lambda.range
        )
        let result = Closure(
            lambda: rewritten.recaptured(keeping: captures.map(\.0)),
            captured: captures.map(\.1),
            globals: inliner.neededGlobals(of: body)
        )
        return Result(closure: result, rewrites: inliner.rewrites(role: role))
    }

    private init(_ closure: Closure, _ context: Context) {
        self.renaming = VariableRenaming(nextID: closure.largestVariableID + 1)
        self.scopes = [closure.globals]
        self.seenGlobals = closure.globals
        self.captured = Set(closure.lambda.captured)
        self.context = context
        self.open = [closure.lambda.range]
        self.learn(closure)
    }

    /// Records the values that a closure captured.
    mutating func learn(_ closure: Closure) {
        for (variable, value) in zip(closure.lambda.captured, closure.captured) {
            self.known[variable] = Known(value)
        }
    }

    private func rewrites(role: String) -> [Rewrite] {
        var parts: [String] = []
        if !self.inlinedNames.isEmpty {
            parts.append("functions inlined: \(self.inlinedNames.joined(separator: ", "))")
        }
        if self.constantCount > 0 { parts.append("constants inlined: \(self.constantCount)") }
        let refusals = self.refusals.map { Rewrite($0.name, isApplied: false, "\(role): \($0.reason)", at: $0.range) }
        if parts.isEmpty, !refusals.isEmpty { return refusals }
        let text = parts.isEmpty ? "there is nothing to inline" : parts.joined(separator: "; ")
        return [Rewrite(.inlining, isApplied: !parts.isEmpty, "\(role): \(text)")] + refusals
    }

    /// Returns the globals that the body, or a function reachable from it, still refers to.
    private func neededGlobals(of body: Expression) -> [String: Constant] {
        var needed: [String: Constant] = [:]
        var waiting = body.globalNames
        while let name = waiting.popLast() {
            // A function that was not inlined may need a global that was encountered only in an inlined function.
            let known = self.keptGlobals[name] ?? self.scopes[0][name] ?? self.seenGlobals[name]
            guard needed[name] == nil, let value = known else { continue }
            needed[name] = value
            for closure in value.closures { waiting += closure.reachableGlobalNames }
        }
        return needed
    }
}

extension Inliner.Known {
    init(_ constant: Constant) {
        if case .function(let closure) = constant { self = .closure(closure) } else { self = .constant(constant) }
    }
}
