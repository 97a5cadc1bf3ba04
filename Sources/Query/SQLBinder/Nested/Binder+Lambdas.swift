internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

extension Binder {
    /// The maximum number of lambdas that may enclose each other, which is low because a body may be bound again.
    private static let lambdaDepthLimit = 8

    /// Resolves the name of a lambda's or a macro's parameter.
    func parameter(named name: Name, _ scope: Scope) throws(QueryError) -> Expression? {
        guard let parameter = self.nested.parameters.last(where: { $0.name == name.key }) else { return nil }
        if parameter.scope === scope, parameter.clause == scope.clause.name { return parameter.value }
        guard parameter.scope !== scope, !scope.list.matches(name).isEmpty else { throw Self.escapes(at: name.range) }
        return nil
    }

    func readsLambdaParameter(_ value: Expression) -> Bool {
        !self.nested.lambdas.isEmpty && !value.columnIDs.isDisjoint(with: self.nested.lambdas.joined())
    }

    private static func escapes(at range: Range<Int>) -> QueryError {
        let feature = "a lambda's parameter in a subquery, in unnest, or in an aggregate or window function"
        return .unsupportedSyntax(feature, "unnest the list instead", at: range)
    }

    /// Binds an expression in which the given names stand for the given values.
    func expression(
        _ syntax: ExpressionSyntax,
        naming values: [Expression],
        _ names: [String],
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        let outer = self.nested.parameters
        defer { self.nested.parameters = outer }
        self.nested.parameters += zip(names, values).map {
            .init(name: $0.lowercased(), value: $1, scope: scope, clause: scope.clause.name)
        }
        return try self.clauseExpression(syntax, scope)
    }

    /// Binds the body of a lambda, which may omit the last of its parameters.
    private func body(
        of lambda: ExpressionSyntax,
        _ values: [Expression],
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        var names: [String] = []
        if NestedSyntax(lambda) == .lambda {
            for name in lambda.operands.dropLast() { names.append(try self.text(of: name)) }
        } else if case .chain(["->"]) = lambda.kind, case .column(let written) = lambda.operands[0].kind {
            names = written.count == 1 ? [written[0].text] : []
        }
        guard let syntax = lambda.operands.last, (values.count - 1...values.count).contains(names.count) else {
            let example = values.count == 2 ? "x -> x + 1 or (x, i) -> x * i" : "(total, x) -> total + x"
            throw QueryError("invalid-argument", "expected a lambda such as \(example)", at: lambda.range)
        }
        guard self.nested.lambdas.count < Self.lambdaDepthLimit else {
            throw .limitExceeded(Self.lambdaDepthLimit, "levels of lambdas", at: lambda.range)
        }
        let ids = values.flatMap(\.columnIDs)
        self.nested.lambdas.append(ids)
        defer { self.nested.lambdas.removeLast() }
        let body = try self.expression(syntax, naming: values.map(\.asField), names, scope)
        guard scope.attachments.values.allSatisfy({ $0.referencedIDs.isDisjoint(with: ids) }) else {
            throw Self.escapes(at: lambda.range)
        }
        return self.comparingByValue(self.typedValue(body))
    }

    /// Transforms or filters a list with an expression of each element and its position.
    func each(
        _ function: ListLambda,
        _ list: Expression,
        _ body: ([Expression]) throws(QueryError) -> Expression
    ) throws(QueryError) -> Expression {
        let type = list.type.element ?? .null
        let element = self.makeColumn("element", type, self.details(of: type, list.modifier))
        let columns = [element, self.makeColumn("position", .bigint)]
        let result = try body(columns.map(\.expression))
        let call = function.call(list, parameters: columns.map(\.id), body: result, at: nil)
        return self.taken(call, from: function == .filter ? list : result)
    }

    func lambdaCall(_ function: ListLambda, _ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Expression
    {
        guard syntax.operands.count == 2 || function == .reduce && syntax.operands.count == 3 else {
            throw QueryError("argument-count", "\(function.rawValue) takes a list and a lambda", at: syntax.range)
        }
        let list = try self.list(self.listOperand(syntax.operands[0], scope), for: function.rawValue)
        guard function != .reduce else { return try self.reduction(of: list, syntax, scope) }
        return try self.each(function, list) { values throws(QueryError) in
            let body = try self.body(of: syntax.operands[1], values, scope)
            return function == .filter ? try self.boolean(body, syntax.operands[1], in: function.rawValue) : body
        }
    }

    /// Binds `[result FOR x IN list IF condition]`, in which each element contributes a list of at most one result.
    func comprehension(_ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Expression {
        let list = try self.list(self.listOperand(syntax.operands[0], scope), for: "FOR")
        let parts = try self.each(.transform, list) { values throws(QueryError) in
            let condition = try self.body(of: syntax.operands[1], values, scope)
            return try .makeConditional([condition, self.body(of: syntax.operands[2], values, scope).asList])
        }
        return .nested("flatten", [parts], parts.type.children[0])
    }

    private func reduction(
        of list: Expression,
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        let (range, element, hasInitial) = (self.range(of: syntax), list.type.children[0], syntax.operands.count == 3)
        let list = try self.reusable(list, scope)
        let initial =
            hasInitial
            ? try self.expression(syntax.operands[2], scope) : .nested("list_extract", [list, .bigint(1)], element)
        let rest = hasInitial ? list : .nested("list_slice", [list, .bigint(2), .bigint(-1), .bigint(1)], list.type)
        var columns = [initial.type, element, .bigint].map { self.makeColumn("parameter", $0) }
        func bind() throws(QueryError) -> Expression {
            let position = try Expression.makeArithmetic(
                .add,
                columns[2].expression,
                .bigint(hasInitial ? 0 : 1),
                at: range
            )
            return try self.body(
                of: syntax.operands[1],
                [columns[0].expression, columns[1].expression, position],
                scope
            )
        }
        var body = try bind()
        if body.type != initial.type {
            var type = SQLType.common(initial.type, body.type) ?? body.type
            if type.isDecimal {
                // A product gains decimal places at every step, so no decimal type can hold it.
                let isExact = type.scale <= max(initial.type.scale, element.scale) || element.isNested
                type = isExact ? .decimal(precision: SQLType.precisionLimit, scale: type.scale) : .double
            }
            columns[0] = self.makeColumn("parameter", type)
            body = try bind()
            if type.isDecimal, body.type.scale > type.scale {
                columns[0] = self.makeColumn("parameter", .double)
                body = try bind()
            }
            body = try self.converted(body, to: columns[0].type, at: range)
        }
        let first = try self.converted(initial, to: body.type, at: range)
        return ListLambda.reduce.call(rest, initial: first, parameters: columns.map(\.id), body: body, at: range)
    }

    /// Binds `value operator ANY (list)` or `value operator ALL (list)`.
    func quantifiedList(_ syntax: ExpressionSyntax, isAll: Bool, _ scope: Scope) throws(QueryError) -> Expression {
        let (symbol, range) = (try self.text(of: syntax.operands[1]), self.range(of: syntax))
        var value = self.typedValue(try self.aliasOID(self.expression(syntax.operands[0], scope)))
        let operand = try self.aliasOID(self.listOperand(syntax.operands[2], scope))
        self.trackParameter(syntax.operands[2], comparedWith: value)
        let isRounded = value.type.isDecimal && operand.type != .null || value.type.isNumeric && operand.type == .json
        var list = try self.list(
            operand,
            of: isRounded ? Self.fieldType(comparedWith: value.type) : value.type,
            for: "ANY or ALL"
        )
        while let inner = list.type.element, inner.isList, !value.type.isList {
            list = .nested("flatten", [list], inner)
        }
        let element = list.type.children[0]
        value = self.adaptingLiterals([value, self.taken(.column(0, element), from: operand)])[0]
        list = self.taken(self.adaptingLiterals([value, list])[1], from: operand)
        value = try self.reusable(self.adaptingFields([value, .column(0, element)], syntax.operands)[0], scope)
        if symbol == (isAll ? "<>" : "="), case .bytes(let bytes) = list.literalValue, !bytes.isEmpty {
            let items = ListElements(of: Column(.bytes, [.bytes(bytes)]), element).values.scalars
            let listed = try Expression.makeInList(value, items.map { .literal($0, element) }, at: range)
            let test = try self.adaptingLiterals(in: listed, at: range)
            return isAll ? test.negated : test
        }
        let tests = try self.each(.transform, list) { values throws(QueryError) in
            let test: Expression
            if let comparison = Expression.Comparison(rawValue: symbol) {
                test = self.comparingByValue(try .makeComparison(comparison, value, values[0], at: range))
            } else {
                test = try .makeCall(symbol, [value, values[0]], at: range)
            }
            return isAll ? test.negated : test
        }
        let result = Expression.nested("list_any", [tests], .boolean, at: range)
        return isAll ? result.negated : result
    }
}
