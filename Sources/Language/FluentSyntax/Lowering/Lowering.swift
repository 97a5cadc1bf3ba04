/// The pass that converts syntax nodes to expressions.
///
/// It resolves names, expands syntactic sugar and reports all errors.
///
/// After an error it substitutes a constant for the form and continues, so that one mistake produces one message.
struct Lowering {
    /// The maximum nesting depth of expressions, including the levels added by `cond`, `->` and `for` with several
    /// bindings.
    static let depthLimit = 1_000

    let source: SourceFile
    let globals: GlobalTable
    var diagnostics = DiagnosticList()
    /// The errors that leave a program with a meaning, so that they refuse a new program but not a stored one.
    var mistakes = DiagnosticList()
    var scope = Scope()
    /// The names whose definitions were rejected.
    ///
    /// Using them does not cause further errors.
    var refusedNames: Set<String> = []
    /// The `let` variables whose initialisers are being lowered.
    ///
    /// These variables are not yet in scope.
    var namesBeingBound: [String] = []
    /// Whether a function with keyed state is being lowered.
    var isStateful = false
    /// Whether the code being lowered is inside a `define`, whose callers decide what state it has.
    var isInDefinition = false
    /// The calls of `(emit record)` in such code.
    var recordEmissions: Set<SourceRange> = []
    /// Whether the program observes event time through a builtin.
    var readsEventTime = false
    /// Whether the code being lowered is inside an actor definition.
    var isInActor = false
    /// The variable that `state` refers to in the clauses of a `receive`.
    var actorState: Variable?
    var connectorCalls = ConnectorCalls()
    /// The names of sources and sinks that are not built in.
    ///
    /// Built-in names take precedence.
    var addedConnectors: Set<String> = []
    var connectors: (any ConnectorChecking)?
    private var depth = 0
    private let patternProblem: ((String) -> String?)?

    init(source: SourceFile, forms: [SyntaxNode], patternProblem: ((String) -> String?)?) {
        self.source = source
        self.patternProblem = patternProblem
        self.globals = GlobalTable(forms)
    }

    /// Lowers the top-level forms.
    mutating func lowerProgram(_ forms: [SyntaxNode]) -> [Expression] {
        for (name, range) in self.globals.redefinitions {
            let first = self.globals[name].map { " at \(self.place($0.range))" } ?? ""
            self.diagnostics.error(
                "redefinition",
                "\(name) is defined twice",
                help: "the first definition is\(first); choose another name",
                at: range
            )
        }
        for case .list(let items) in forms.map(\.kind) where items.count > 1 {
            guard let head = items[0].symbol, Self.bindingFormsElsewhere.contains(head) else { continue }
            if self.globals[head] == nil, let name = items[1].symbol { self.refusedNames.insert(name) }
        }
        return forms.map { self.lowerTopLevel($0) }
    }

    private mutating func lowerTopLevel(_ form: SyntaxNode) -> Expression {
        guard case .list(let items) = form.kind, let head = items.first?.symbol else { return self.lower(form) }
        self.isInDefinition = SpecialForm(rawValue: head) == .define
        defer { self.isInDefinition = false }
        if self.isInDefinition { return self.lowerDefine(items, range: form.range) }
        if head == ImportBundler.formName, self.globals[head] == nil {
            return self.refuseImport(isTopLevel: true, at: form.range)
        }
        guard let defining = self.definingForm(head) else { return self.lower(form) }
        if case .job = defining.definition.role, items.count > 1, case .list = items[1].kind {
            return self.lowerJobWithParameters(defining, items, range: form.range)
        }
        return defining.definition.lower(&self, items, form.range)
    }

    /// Returns the defining form with the given name, or nil if there is none or the program shadows it.
    func definingForm(_ name: String) -> DefiningForm? {
        DefiningForm(rawValue: name).flatMap { self.globals[name] == nil ? $0 : nil }
    }

    /// Lowers a form.
    ///
    /// If it is a function, `name` identifies it in messages.
    mutating func lower(_ node: SyntaxNode, name: String = "") -> Expression {
        self.nested(1, in: node.range) { lowering in
            switch node.kind {
            case .nil: Expression(.constant(.nil), range: node.range)
            case .boolean(let value): Expression(.constant(.boolean(value)), range: node.range)
            case .integer(let value): Expression(.constant(.integer(value)), range: node.range)
            case .longInteger(let digits): Expression(.constant(.longInteger(digits)), range: node.range)
            case .float(let value): Expression(.constant(.float(value)), range: node.range)
            case .string(let text): Expression(.constant(.string(Array(text.utf8))), range: node.range)
            case .regex(let pattern): Expression(.constant(lowering.regex(pattern, at: node.range)), range: node.range)
            case .keyword(let name): Expression(.constant(.keyword(name)), range: node.range)
            case .symbol(let name): lowering.lowerName(name, range: node.range)
            case .list(let items): lowering.lowerList(items, range: node.range, name: name)
            case .vector(let items): lowering.lowerVector(items, range: node.range)
            case .map(let items): lowering.lowerMap(items, range: node.range)
            case .quote(let quoted): Expression(.constant(lowering.constant(quoted)), range: node.range)
            }
        }
    }

    mutating func regex(_ pattern: String, at range: SourceRange) -> Constant {
        if let problem = self.patternProblem?(pattern) {
            self.diagnostics.error(
                "invalid-pattern",
                "this regular expression does not compile: \(problem)",
                help: "to match one of ( ) [ ] { } * + ? . ^ $ | literally, escape it with a backslash",
                at: range
            )
        }
        return .regex(pattern)
    }

    /// Runs `body` with the nesting depth increased by `levels`, or reports an error if that exceeds the limit.
    mutating func nested(
        _ levels: Int,
        in range: SourceRange,
        _ body: (inout Lowering) -> Expression
    ) -> Expression {
        guard self.canNest(levels) else { return self.failNesting(in: range) }
        self.depth += levels
        defer { self.depth -= levels }
        return body(&self)
    }

    func canNest(_ levels: Int) -> Bool { self.depth + levels <= Self.depthLimit }

    mutating func failNesting(in range: SourceRange) -> Expression {
        self.fail(
            "nesting-limit",
            "expressions are nested more than \(Self.depthLimit) levels deep after expansion",
            help: "move some of the code into separate functions",
            at: range
        )
    }

    /// Lowers the forms of a body.
    ///
    /// If the body is empty, an error is reported for `form`.
    mutating func lowerBody(_ forms: ArraySlice<SyntaxNode>, of form: String, range: SourceRange) -> Expression {
        guard let first = forms.first, let last = forms.last else {
            return self.fail("malformed-form", "\(form) needs a body", help: self.usage(of: form), at: range)
        }
        guard forms.count > 1 else { return self.lower(first) }
        let lowered = forms.map { self.lower($0) }
        return Expression(.sequence(lowered), range: SourceRange(start: first.range.start, end: last.range.end))
    }

    // MARK: Diagnostics

    /// Reports an error and returns a placeholder for the form.
    mutating func fail(
        _ code: String,
        _ message: String,
        help: String = "",
        at range: SourceRange
    ) -> Expression {
        self.diagnostics.error(code, message, help: help, at: range)
        return Expression(.constant(.nil), range: range)
    }

    mutating func malformed(_ form: SpecialForm, _ message: String, at range: SourceRange) -> Expression {
        self.fail("malformed-form", message, help: "write \(form.usage)", at: range)
    }

    mutating func malformed(_ form: DefiningForm, _ message: String, at range: SourceRange) -> Expression {
        self.fail("malformed-form", message, help: "write \(form.usage)", at: range)
    }

    func usage(of form: String) -> String {
        SpecialForm.usage(of: form).map { "write \($0)" } ?? ""
    }

    /// Removes the bindings created since `mark`, and warns about unused variables.
    mutating func leaveScope(_ mark: Int) {
        for local in self.scope.leave(mark) {
            let name = local.variable.name
            self.diagnostics.warning(
                "unused-binding",
                "\(name) is never used",
                help: "remove it, or rename it to _\(name) if this is intentional",
                at: local.range
            )
        }
    }

    func place(_ range: SourceRange) -> String { self.source.shortPosition(of: range.start) }
}
