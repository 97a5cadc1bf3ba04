/// An expression in the small core language that the planner analyses and the engine compiles.
///
/// Lowering from ``SyntaxNode`` resolves every name and expands `cond`, `when`, `unless`, `->`, `->>`, `|>`, `do`,
/// builtin aliases and `for` with several bindings, so later stages never see those forms.
package struct Expression: Sendable {
    package indirect enum Kind: Sendable {
        case constant(Constant)
        case variable(Variable)
        /// A name that is defined at the top level of the program.
        case global(String)
        /// Sequential bindings, followed by the body.
        case `let`([Binding], body: Expression)
        /// Mutually recursive functions, followed by the body.
        case letrec([FunctionBinding], body: Expression)
        case `if`(condition: Expression, then: Expression, else: Expression)
        /// A short-circuit operator that returns the last operand that it evaluated.
        ///
        /// `(and)` is true, and `(or)` is nil.
        case and([Expression])
        case or([Expression])
        /// A non-empty sequence of expressions, which evaluates to the value of the last expression.
        case sequence([Expression])
        case lambda(Lambda)
        /// A call of a function value.
        ///
        /// Self tail calls are recognised by `Lambda.name` and `Variable`.
        case call(function: Expression, arguments: [Expression])
        case builtin(Builtin, arguments: [Expression])
        case list([Expression])
        case map([MapEntry])
        /// The loop `(for (x xs) body)`, which evaluates the body for each element in order.
        ///
        /// Its value is the list of the body's values, flattened by one level for each extra binding. `isNested` means
        /// that the body is the inner loop of the same form. Values are not collected if the result is unused.
        case forEach(Variable, sequence: Expression, body: Expression, isNested: Bool)
        case match(Expression, [MatchClause])
        case attempt(body: Expression, handler: CatchClause?, cleanup: Expression?)
        /// A call of a source or sink constructor: `(distributed-files "…" :format 'csv)`.
        case connector(name: String, arguments: [Expression], options: [JobForm.Option])
        /// A top-level `define`.
        case define(String, Expression)
        /// A job definition such as `define-mapreduce`, with its options lowered but not evaluated.
        case defineJob(JobForm)
    }

    package let kind: Kind
    package let range: SourceRange

    package init(_ kind: Kind, range: SourceRange) {
        self.kind = kind
        self.range = range
    }
}

extension Expression {
    /// Whether the expression only defines a function, a constant, an actor, an invariant or a distributed data
    /// structure.
    ///
    /// A sequence of such forms at the start of a program can be registered before any other form needs an actor.
    package var onlyDefines: Bool {
        guard case .define(_, let value) = self.kind else { return false }
        return switch value.kind {
        case .lambda, .constant, .builtin(.defineCircuitBreaker, _): true
        case .builtin(let builtin, _): builtin.effects.contains(.defines)
        case .connector(let name, _, _): DataForm(rawValue: name) != nil
        default: false
        }
    }
}

/// A bound name.
///
/// Two bindings of the same name are distinct variables, because `id` is unique within a program.
package struct Variable: Hashable, Sendable {
    package let id: Int
    package let name: String

    package init(id: Int, name: String) {
        self.id = id
        self.name = name
    }
}

package struct Binding: Sendable {
    package let variable: Variable
    package let value: Expression

    package init(_ variable: Variable, _ value: Expression) {
        self.variable = variable
        self.value = value
    }
}

package struct FunctionBinding: Sendable {
    package let variable: Variable
    package let lambda: Lambda

    package init(_ variable: Variable, _ lambda: Lambda) {
        self.variable = variable
        self.lambda = lambda
    }
}

/// A function literal.
package struct Lambda: Sendable {
    /// The name to which the function is bound, for error messages, or an empty string.
    package let name: String
    package let parameters: [Variable]
    package let body: Expression

    /// The variables of enclosing functions that the body uses, in order of first use.
    package let captured: [Variable]
    package let range: SourceRange

    package init(
        name: String,
        parameters: [Variable],
        body: Expression,
        captured: [Variable],
        range: SourceRange
    ) {
        self.name = name
        self.parameters = parameters
        self.body = body
        self.captured = captured
        self.range = range
    }
}

package struct MapEntry: Sendable {
    package let key: Expression
    package let value: Expression

    package init(_ key: Expression, _ value: Expression) {
        self.key = key
        self.value = value
    }
}

package struct MatchClause: Sendable {
    package let pattern: Pattern
    package let body: Expression

    package init(_ pattern: Pattern, _ body: Expression) {
        self.pattern = pattern
        self.body = body
    }
}

package indirect enum Pattern: Sendable {
    /// The wildcard `_`.
    case any
    case binding(Variable)
    /// A value that equals the constant under `=`.
    case constant(Constant)
    /// `[a b c]`: a list of exactly this length.
    case list([Pattern])
    /// `(head a b)`: a list of exactly this length that starts with the symbol `head`.
    case message(head: String, [Pattern])
    /// `{:key pattern}`: a map that has at least these keys.
    case map([MapPatternEntry])
    /// `(when pattern guard)`: a pattern with a condition.
    case guarded(Pattern, Expression)
}

package struct MapPatternEntry: Sendable {
    package let key: Constant
    package let pattern: Pattern

    package init(_ key: Constant, _ pattern: Pattern) {
        self.key = key
        self.pattern = pattern
    }
}

package struct CatchClause: Sendable {
    package let variable: Variable
    package let body: Expression

    package init(_ variable: Variable, _ body: Expression) {
        self.variable = variable
        self.body = body
    }
}

/// A form that defines a job, with its option values lowered.
package struct JobForm: Sendable {
    package enum Kind: String, Sendable {
        case mapReduce = "define-mapreduce"
        case streamingJob = "define-streaming-job"
        case streamProcessor = "define-stream-processor"
        case dataflow = "define-dataflow"
    }

    package struct Option: Sendable {
        /// The option's name, without the colon.
        package let name: String
        package let value: Expression

        package init(name: String, value: Expression) {
            self.name = name
            self.value = value
        }
    }

    package let kind: Kind
    package let name: String
    package let options: [Option]

    /// The clauses of a `define-stream-processor`; nil for other forms.
    package let processor: ProcessorForm?

    /// The clauses of a `define-dataflow`; nil for other forms.
    package let dataflow: DataflowForm?

    /// The parameters of a job that is defined as a function, whose calls evaluate the options; nil for other jobs.
    package internal(set) var parameters: [Variable]?

    package init(
        kind: Kind,
        name: String,
        options: [Option],
        processor: ProcessorForm? = nil,
        dataflow: DataflowForm? = nil
    ) {
        self.kind = kind
        self.name = name
        self.options = options
        self.processor = processor
        self.dataflow = dataflow
    }
}

/// A checked program: its top-level forms in order.
package struct Program: Sendable {
    package let source: SourceFile
    package let forms: [Expression]

    /// Whether the program defines a streaming job.
    ///
    /// Jobs can only be defined at the top level.
    package var definesStream: Bool {
        self.forms.contains { form in
            if case .defineJob(let job) = form.kind { job.isStream } else { false }
        }
    }

    /// The names of the jobs that are defined as functions.
    package var jobsWithParameters: [String] {
        self.forms.compactMap { if case .defineJob(let job) = $0.kind, job.parameters != nil { job.name } else { nil } }
    }

    package init(source: SourceFile, forms: [Expression]) {
        self.source = source
        self.forms = forms
    }
}
