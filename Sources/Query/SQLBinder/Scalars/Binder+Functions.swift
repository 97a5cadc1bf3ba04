package import Columns
package import Expressions
internal import QueryPlan
package import SQLSyntax

/// The declaration of a function whose body is a lambda, an expression in SQL, or Python.
package struct FunctionDefinition: Sendable {
    package typealias Python = FunctionSyntax.Python

    package let name: String
    package let parameters: [Field]
    package let type: SQLType
    package let body: String

    /// The dialect of a body in SQL, or nil for a lambda.
    package var dialect: Dialect?
    package var isStrict = false
    package var python: Python?

    package init(_ syntax: FunctionSyntax, name: String, dialect: Dialect) {
        self.init(
            name: name,
            parameters: syntax.parameters.map { Field($0.name.text, $0.type) },
            type: syntax.type,
            body: syntax.body
        )
        (self.dialect, self.isStrict) = (syntax.isSQL ? dialect : nil, syntax.isStrict)
        self.python = syntax.python
    }

    package init(name: String, parameters: [Field], type: SQLType, body: String) {
        self.name = name
        self.parameters = parameters
        self.type = type
        self.body = body
    }
}

/// A user-defined function in the catalog, with its compiled body.
package struct UserFunction: Sendable {
    package let definition: FunctionDefinition

    /// The lambda or the Python function, or nil for a body in SQL, which each call expands.
    let code: ExternalFunction?

    package init(_ definition: FunctionDefinition, code: ExternalFunction?) {
        self.definition = definition
        self.code = code
    }
}

extension Binder {
    func createFunction(_ creation: CreationSyntax, _ syntax: FunctionSyntax) throws(QueryError) -> BoundStatement {
        let name = creation.name
        guard creation.replaces || self.context.catalog.functions[name.key] == nil else {
            let message = "the function '\(name.text)' already exists"
            throw QueryError("duplicate-name", message, help: "use CREATE OR REPLACE FUNCTION", at: name.range)
        }
        var seen: Set<String> = []
        for parameter in syntax.parameters where !seen.insert(parameter.name.key).inserted {
            throw .duplicate("parameter", parameter.name)
        }
        let definition = FunctionDefinition(syntax, name: name.key, dialect: self.dialect)
        if syntax.isSQL {
            let columns = definition.parameters.map { self.context.identifiers.makeColumn($0.name, $0.type).expression }
            _ = try self.expanded(definition, columns, at: syntax.bodyRange)
        }
        return .createFunction(definition, bodyRange: syntax.bodyRange)
    }

    /// Throws if an operator or a form such as `EXTRACT` stands for a built-in function that the program overrides.
    func refuseOverridden(_ call: CallSyntax, _ syntax: ExpressionSyntax) throws(QueryError) {
        guard Self.isSpecialForm(call, syntax), self.context.catalog.functions[call.name.key] != nil else { return }
        let message = "this expression needs the built-in function \(call.name.key), which the program overrides"
        throw QueryError("duplicate-name", message, help: "give your function another name", at: syntax.range)
    }

    func dropFunction(_ name: Name, isOptional: Bool) throws(QueryError) -> BoundStatement {
        let functions = self.context.catalog.functions
        if functions[name.key] != nil { return .dropFunction(name.key) }
        guard isOptional else { throw .unknown("function", name, among: functions.keys.sorted()) }
        return .nothing
    }

    func call(
        _ function: UserFunction,
        _ arguments: [Expression],
        _ scope: Scope,
        at range: Range<Int>
    ) throws(QueryError) -> Expression {
        let (name, parameters) = (function.definition.name, function.definition.parameters)
        let signature = "\(name)(\(parameters.map { "\($0.name) \($0.type)" }.joined(separator: ", ")))"
        guard arguments.count == parameters.count else {
            let message =
                "\(name) takes \(QueryError.count(parameters.count, "argument")), but the call has \(arguments.count)"
            throw QueryError("argument-count", message, help: "the function is declared as \(signature)", at: range)
        }
        var converted: [Expression] = []
        for (argument, parameter) in zip(arguments, parameters) {
            do throws(QueryError) {
                // Reject a fractional type for an integer parameter, because an implicit conversion would round it.
                if parameter.type.isInteger, argument.type == .double || argument.type.scale > 0 {
                    throw QueryError(
                        "type-mismatch",
                        "expected \(parameter.type), but the value has the type \(argument.type)"
                    )
                }
                converted.append(try .makeImplicitCast(argument, to: parameter.type))
            } catch {
                var error = error
                error.range = error.range ?? argument.range ?? range
                error.help = "the function is declared as \(signature); convert the argument with CAST"
                throw error
            }
        }
        guard let code = function.code else {
            let values = try converted.map { value throws(QueryError) in try self.reusable(value, scope) }
            return try self.expanded(function.definition, values, at: range)
        }
        guard function.definition.python == nil else {
            return Expression(.external(code), converted, type: function.definition.type, at: range)
        }
        // A lambda exchanges nested values as JSON.
        let values = try converted.map { value throws(QueryError) in
            value.type.isNested ? try .makeCast(value, to: .json) : value
        }
        let type = function.definition.type
        return try self.converted(
            Expression(.external(code), values, type: type.isNested ? .json : type, at: range),
            to: type,
            at: range
        )
    }

    /// Binds the body of a function in SQL, which sees only its parameters.
    private func expanded(
        _ function: FunctionDefinition,
        _ values: [Expression],
        at range: Range<Int>
    ) throws(QueryError) -> Expression {
        let names = function.parameters.map(\.name)
        do throws(QueryError) {
            let (syntax, source) = try SQLParser.functionBody(function.body, parameters: names)
            let binder = Binder(self.context, source: source)
            (binder.dialect, binder.substituteRange, binder.context.catalog.functions) = (
                function.dialect ?? .weir, range, [:]
            )
            (binder.isUnbounded, binder.defersClock, binder.nested.lambdas) = (
                self.isUnbounded, self.defersClock, self.nested.lambdas
            )
            let scope = binder.makeScope(parent: nil, clause: Clause(name: "a function"))
            let body = try binder.converted(
                try binder.expression(syntax, naming: values, names, scope),
                to: function.type,
                at: range
            )
            guard function.isStrict, !values.isEmpty else { return body }
            let tests = names.indices.map { "p\($0) IS NOT NULL" }.joined(separator: " AND ")
            let guarded = try SQLParser.expression("CASE WHEN \(tests) THEN body END")
            return try binder.expression(
                guarded,
                naming: values + [body],
                names.indices.map { "p\($0)" } + ["body"],
                scope
            )
        } catch {
            throw QueryError(
                error.code,
                "in the function \(function.name): \(error.message)",
                help: error.help,
                at: range
            )
        }
    }
}
