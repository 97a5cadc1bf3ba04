package import FluentSyntax

/// A top-level form of a program.
///
/// The forms are evaluated in order.
package enum TopLevelForm: Sendable {
    /// An expression, compiled to a parameterless function.
    ///
    /// A `define` stores its value in the machine's globals.
    case expression(FunctionIndex, isDefinition: Bool, SourceRange)
    /// A job definition.
    ///
    /// Each option is compiled to a parameterless function that computes its value.
    case job(JobForm, options: [JobOption], SourceRange)

    package struct JobOption: Sendable {
        /// The option's name, without the colon.
        package let name: String
        package let value: FunctionIndex
    }
}

extension ProgramCompiler {
    /// Compiles a program's top-level forms.
    ///
    /// The program's global variables are stored in slots of the machine that evaluates the forms.
    package mutating func add(_ program: Program) throws(CompilationError) -> [TopLevelForm] {
        let scope = self.makeScope(nil)
        try self.compilePending()
        var forms: [TopLevelForm] = []
        for form in program.forms {
            guard case .defineJob(let job) = form.kind else {
                forms.append(.expression(try self.add(form, scope: scope), isDefinition: form.isDefinition, form.range))
                continue
            }
            if let definition = job.function(at: form.range) {
                forms.append(.expression(try self.add(definition, scope: scope), isDefinition: true, form.range))
                continue
            }
            // The job's name is a global, which is set by the code that submits jobs.
            _ = self.slot(of: job.name)
            var options: [TopLevelForm.JobOption] = []
            for option in job.options {
                let value = try self.add(option.value, scope: scope)
                options.append(TopLevelForm.JobOption(name: option.name, value: value))
            }
            forms.append(.job(job, options: options, form.range))
        }
        return forms
    }

    private mutating func add(_ expression: Expression, scope: Int) throws(CompilationError) -> FunctionIndex {
        let lambda = Lambda(name: "", parameters: [], body: expression, captured: [], range: expression.range)
        let number = self.declare(lambda, captured: [], scope: scope)
        try self.compilePending()
        return FunctionIndex(rawValue: number)
    }
}

extension JobForm {
    /// Returns the definition of the function that a job with parameters is, or nil for any other job.
    fileprivate func function(at range: SourceRange) -> Expression? {
        guard let parameters = self.parameters else { return nil }
        func make(_ kind: Expression.Kind) -> Expression { Expression(kind, range: range) }
        let arguments: [Variable] = parameters.enumerated().map { Variable(id: -1 - $0.offset, name: $0.element.name) }
        // A list reads the results of an earlier job into memory, so that the job's functions can capture them.
        let bindings: [Binding] = zip(parameters, arguments).map {
            Binding($0, make(.builtin(.first, arguments: [make(.list([make(.variable($1))]))])))
        }
        let body: Expression = make(.let(bindings, body: make(.defineJob(self))))
        let lambda = Lambda(name: self.name, parameters: arguments, body: body, captured: [], range: range)
        return make(.define(self.name, make(.lambda(lambda))))
    }

    /// Returns the operand of ``Opcode/makeJob``.
    func parts(at range: SourceRange) -> Expression {
        let name = Expression(.constant(.symbol(self.name)), range: range)
        let arguments: [Expression] = (self.parameters ?? []).map { Expression(.variable($0), range: range) }
        return Expression(
            .list([name, Expression(.list(arguments), range: range)] + self.options.map(\.value)),
            range: range
        )
    }
}

extension Expression {
    fileprivate var isDefinition: Bool {
        if case .define = self.kind { return true }
        return false
    }
}
