internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

extension Binder {
    /// The maximum number of nodes in one expression.
    ///
    /// It equals the maximum SQL text length, so it can be exceeded only if binding duplicates operands.
    private static let nodeLimit = SQLLimits.textBytes

    /// The maximum size, in nodes, of an operand that may be duplicated.
    ///
    /// A larger operand is computed once, in its own column.
    private static let copyLimit = 256

    /// Binds a top-level expression of a clause, and checks its size.
    func clauseExpression(_ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Expression {
        try self.checked(self.expression(syntax, scope), syntax)
    }

    func checked(_ expression: Expression, _ syntax: ExpressionSyntax) throws(QueryError) -> Expression {
        guard expression.fits(nodes: Self.nodeLimit, levels: SQLLimits.nesting) else {
            throw .nestedTooDeeply(at: syntax.range)
        }
        return expression
    }

    /// Binds a constant expression and evaluates it to a literal, implicitly cast to `type` if one is given.
    func constant(_ syntax: ExpressionSyntax, as type: SQLType?, in place: String) throws(QueryError) -> Expression {
        let help = "write a literal or a $name parameter"
        let error = QueryError("invalid-argument", "\(place) must be a constant", help: help, at: syntax.range)
        if case .column = syntax.kind { throw error }
        var value = try self.clauseExpression(syntax, self.makeScope(parent: nil, clause: Clause(name: place)))
        guard !value.readsColumns, !value.isVolatile else { throw error }
        do {
            if let type { value = try .makeImplicitCast(value, to: type) }
            value = value.folded()
            // Folding leaves a failing expression unchanged, so it is evaluated here to obtain the error.
            if value.literalValue == nil {
                value = .literal(try Evaluator([value]).evaluate(ColumnBatch([], count: 1))[0][0], value.type)
            }
        } catch {
            var error = error
            error.range = error.range ?? syntax.range
            throw error
        }
        value.range = self.range(of: syntax)
        return value
    }

    func expression(_ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Expression {
        try self.descend(at: syntax.range)
        defer { self.depth -= 1 }
        let (firstID, attachmentCount) = (self.context.identifiers.names.count, scope.attachments.count)
        if let key = try self.groupedSubquery(syntax, scope) { return key }
        self.noteFlinkAdaptations(in: syntax)
        var result: Expression
        switch syntax.kind {
        case .null, .boolean, .number, .string, .parameter: result = try self.literal(syntax)
        case .star: result = if let row = try self.wholeRow(syntax, scope) { row } else { try self.literal(syntax) }
        case .row: result = self.structure(try self.expressions(syntax.operands, scope))
        case .column(let names): result = try self.column(names, syntax, scope)
        case .call(let call): result = try self.call(call, syntax, scope)
        case .subquery, .exists, .quantified: result = try self.subquery(syntax, scope)
        case .columns: throw .unsupportedSyntax("COLUMNS in this place", "list the columns", at: syntax.range)
        case .compare, .isSame, .inList, .between: result = try self.test(syntax, scope)
        default: result = try self.operation(syntax, self.expressions(syntax.operands, scope), scope)
        }
        if scope.attachments.count > attachmentCount { self.guardSubqueries(in: result, from: firstID, scope) }
        result = try self.inDialect(result, syntax, scope)
        if result.type.isNested { try self.checkSize(of: result.type, at: syntax.range) }
        if result.range == nil || result.columnID != nil { result.range = self.range(of: syntax) }
        if case .cast = syntax.kind { self.declare(syntax, on: &result) }
        self.trackParameters(of: syntax, boundTo: result)
        return result
    }

    private func test(_ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Expression {
        try self.withInfinity(syntax) { syntax throws(QueryError) in
            guard case .between = syntax.kind else { return try self.comparison(syntax, scope) }
            return try self.operation(syntax, self.expressions(syntax.operands, scope), scope)
        }
    }

    /// Gives a value the details of a cast, which leaves no other trace if it keeps the value's ``SQLType``.
    func declare(_ cast: ExpressionSyntax, on value: inout Expression, isSelected: Bool = false) {
        value.details.narrow = cast.narrow
        guard let mark = value.modifier?.mark, mark != TypeModifier(cast.typeName, value.type)?.mark,
            mark != .jsonb || cast.typeName != nil, isSelected || self.usesGeneration(3)
        else { return }
        value.details.modifier = nil
    }

    func expressions(_ syntaxes: [ExpressionSyntax], _ scope: Scope) throws(QueryError) -> [Expression] {
        var values: [Expression] = []
        for syntax in syntaxes { values.append(try self.expression(syntax, scope)) }
        return values
    }

    private func literal(_ syntax: ExpressionSyntax) throws(QueryError) -> Expression {
        switch syntax.kind {
        case .null: return .literal(.null, .null)
        case .boolean(let value): return .literal(.boolean(value), .boolean)
        case .number(let digits): return try Self.number(digits, at: syntax.range)
        case .star:
            let help = "* is allowed only as a select-list item without an alias, or in count(*)"
            throw QueryError("syntax", "* is not allowed here", help: help, at: syntax.range)
        default:
            if let value = self.positionalParameter(syntax) { return value }
            return .literal(.text(try self.text(of: syntax)), .text)
        }
    }

    /// Returns a numeric literal with the narrowest type that can represent it: INTEGER, BIGINT, DECIMAL or DOUBLE.
    private static func number(_ text: String, at range: Range<Int>) throws(QueryError) -> Expression {
        if let value = Int64(text) { return .literal(.int64(value), Int32(exactly: value) == nil ? .bigint : .integer) }
        let parts = text.utf8.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        let scale = parts.count > 1 ? parts[1].count : 0
        let precision = max(1, parts[0].drop { $0 == UInt8(ascii: "-") || $0 == UInt8(ascii: "0") }.count + scale)
        if precision <= SQLType.precisionLimit, let value = Int128(String(decoding: parts.joined(), as: UTF8.self)) {
            let type = SQLType.decimal(precision: precision, scale: scale)
            return .literal(type.storage == .int64 ? .int64(Int64(value)) : .int128(value), type)
        }
        guard let value = Double(text), value.isFinite else {
            throw QueryError(
                "overflow",
                "the number is too large for DOUBLE",
                help: "write 'Infinity'::DOUBLE",
                at: range
            )
        }
        return .literal(.double(value), .double)
    }

    /// Returns the text of a string, a parameter or another constant.
    func text(of syntax: ExpressionSyntax) throws(QueryError) -> String {
        switch syntax.kind {
        case .string(let text), .number(let text): return text
        case .parameter(let name):
            let parameters = self.context.parameters
            if let value = parameters[name] { return value }
            let names = parameters.keys.sorted()
            if let key = names.first(where: { $0.lowercased() == name.lowercased() }) { return parameters[key] ?? "" }
            let nearest = Spelling.nearest(to: name, among: names).map { "did you mean $\($0)?" }
            let message = "the parameter $\(name) has no value"
            throw QueryError("unknown-parameter", message, help: nearest ?? "pass a value for it", at: syntax.range)
        default:
            let value = try self.converted(self.constant(syntax, as: nil, in: "an option"), to: .text, at: syntax.range)
            guard case .bytes(let bytes) = value.folded().literalValue else {
                throw QueryError(
                    "invalid-argument",
                    "an option cannot be NULL",
                    help: "omit the option to use its default",
                    at: syntax.range
                )
            }
            return String(decoding: bytes, as: UTF8.self)
        }
    }

    func boolean(_ value: Expression, _ syntax: ExpressionSyntax, in place: String) throws(QueryError) -> Expression {
        let value = try self.readingFolder(value, as: .boolean)
        if value.type == .boolean { return value }
        if value.type == .null || (value.type == .text && value.literalValue != nil) {
            return try self.converted(value, to: .boolean, at: self.range(of: syntax))
        }
        let message = "the condition of \(place) must be BOOLEAN, but it is \(value.type)"
        throw QueryError("type-mismatch", message, help: "compare it with a value", at: syntax.range)
    }

    /// Binds an operator whose operands are all ordinary scalar values.
    private func operation(
        _ syntax: ExpressionSyntax,
        _ operands: [Expression],
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        let range = self.range(of: syntax)
        switch syntax.kind {
        case .chain(let operators):
            if self.keepsJSON(operators, operands, syntax) {
                return try self.chain(operators, operands, syntax, scope)
            }
            let type: SQLType = Expression.Arithmetic(rawValue: operators[0]) == nil ? .text : .double
            let values = try operands.map(self.aliasName)
            return try self.chain(operators, self.readingFields(values, syntax.operands, as: type), syntax, scope)
        case .isNull: return try self.nullableFields(operands, syntax.operands)[0].isNullTest
        case .isTruth(let truth):
            let value = try self.boolean(operands[0], syntax.operands[0], in: truth ? "IS TRUE" : "IS FALSE")
            return try .makeIsSame(value, truth ? .always : .never, at: range)
        case .between(let isSymmetric):
            let values = try self.adaptingFields(
                self.comparedValues(self.adaptingFolders(operands), isOrdering: true, at: range),
                syntax.operands
            )
            return try self.between(values, isSymmetric: isSymmetric, at: range, scope)
        case .conditional(let hasSubject): return try self.conditional(operands, hasSubject: hasSubject, syntax, scope)
        case .cast(let type, let isLenient):
            self.compareWithFlink(casting: operands[0], to: type, syntax)
            if let cast = try self.systemCast(operands[0], to: type, isLenient: isLenient, syntax, scope) {
                return cast
            }
            if type == .text, operands[0].type == .text, operands[0].modifier?.mark == .opaque {
                return try .makeCall("||", [operands[0], .literal(.text(""), .text)], at: range)
            }
            if type == .text, let text = try self.arrayText(operands[0], syntax, scope) { return text }
            if let cast = try self.dialectCast(operands[0], to: type, isLenient: isLenient, syntax) { return cast }
            let values = type == .text ? try self.readingFields(operands, syntax.operands, as: .text) : operands
            let cast: Expression = try .makeCast(values[0], to: type, isLenient: isLenient, at: range)
            guard isLenient, values[0].type == .text, type.isPointInTime, self.usesGeneration(8) else { return cast }
            // The lenient kernel knows only the spellings that start with the year.
            let text: Expression = try .makeCall("::\(TimeContext.current.dateOrder.rawValue)?", values, at: range)
            return try Expression.makeCall("coalesce", [cast, .makeCast(text, to: type, isLenient: true, at: range)])
                .folded()
        case .element where operands[0].type == .text && operands[1].type.isInteger:
            return try self.builtIn("list_extract", operands, syntax, scope)
        case .element: return try self.part(operands[1], of: operands[0], at: range, scope)
        default: return try self.logic(syntax, operands)
        }
    }

    private func logic(_ syntax: ExpressionSyntax, _ operands: [Expression]) throws(QueryError) -> Expression {
        let keyword = if case .and = syntax.kind { "AND" } else if case .or = syntax.kind { "OR" } else { "NOT" }
        var conditions: [Expression] = []
        for (value, operand) in zip(operands, syntax.operands) {
            conditions.append(try self.boolean(value, operand, in: keyword))
        }
        return keyword == "AND" ? .all(conditions) : keyword == "OR" ? .any(conditions) : conditions[0].negated
    }

    private func between(
        _ operands: [Expression],
        isSymmetric: Bool,
        at range: Range<Int>,
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        let value = try self.reusable(operands[0], scope)
        func test(_ lower: Expression, _ upper: Expression) throws(QueryError) -> Expression {
            .all([
                try self.adaptingLiterals(in: .makeComparison(.greaterOrEqual, value, lower, at: range), at: range),
                try self.adaptingLiterals(in: .makeComparison(.lessOrEqual, value, upper, at: range), at: range),
            ])
        }
        guard isSymmetric else { return try test(operands[1], operands[2]) }
        let (first, second) = (try self.reusable(operands[1], scope), try self.reusable(operands[2], scope))
        return .any([try test(first, second), try test(second, first)])
    }

    private func conditional(
        _ operands: [Expression],
        hasSubject: Bool,
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        let subject = hasSubject ? try self.reusable(operands[0], scope) : nil
        var arguments = operands
        for index in stride(from: hasSubject ? 1 : 0, to: operands.count - 1, by: 2) {
            let test = syntax.operands[index]
            if let subject {
                let values: [Expression] = try self.adaptingLiterals(self.comparingOIDs([subject, operands[index]]))
                let pair: [Expression] = try self.comparisonKeys(values, isOrdering: false, at: self.range(of: test))
                arguments[index] = try .makeComparison(.equal, pair[0], pair[1], at: self.range(of: test))
            } else {
                arguments[index] = try self.boolean(operands[index], test, in: "WHEN")
            }
        }
        arguments = try self.unifyingAliases(Array(arguments.dropFirst(hasSubject ? 1 : 0)), scope)
        var positions = arguments.indices.filter { $0 % 2 == 1 || $0 == arguments.count - 1 }
        // PostgreSQL considers the type of ELSE first, which matters only between CHAR and other text.
        if arguments.count % 2 == 1, arguments.contains(where: { $0.modifier?.mark == .padded }) {
            positions.insert(positions.removeLast(), at: 0)
        }
        var results = positions.map { arguments[$0] }
        let details = try self.unify(&results, at: self.range(of: syntax))
        for (position, result) in zip(positions, results) { arguments[position] = result }
        return try Expression.makeConditional(arguments, at: self.range(of: syntax)).with(details)
    }

    /// Returns an expression that reads a JSON object's field or a JSON array's element.
    ///
    /// Array indexes start at 1, except in PostgreSQL's `jsonb`.
    func element(
        _ key: Expression,
        of value: Expression,
        at range: Range<Int>,
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        guard value.type == .json else {
            let message = "only a nested or JSON value has fields and elements, but this value is \(value.type)"
            throw QueryError("type-mismatch", message, help: "convert text with ::JSON, or use substring", at: range)
        }
        let isJSONB = self.dialect == .postgres && value.modifier == .jsonb
        guard key.type.isInteger, !isJSONB else { return try .makeCall("->", [value, key], at: range) }
        if case .int64(let index) = key.literalValue {
            guard index != 0 else { throw .subscriptZero(at: range) }
            return try .makeCall("->", [value, .literal(.int64(index > 0 ? index - 1 : index), key.type)], at: range)
        }
        let index = try self.reusable(key, scope)
        let branches: [Expression] = [
            try .makeComparison(.greater, index, .bigint(0), at: range),
            try .makeArithmetic(.subtract, index, .bigint(1), at: range),
            try .makeComparison(.less, index, .bigint(0), at: range), index, .literal(.null, .null),
        ]
        return try .makeCall("->", [value, .makeConditional(branches, at: range)], at: range)
    }

    /// Returns an equivalent expression that is safe to use more than once.
    ///
    /// Duplicating a volatile expression would give different results, and repeatedly duplicating a large one would
    /// cause exponential growth.
    func reusable(_ value: Expression, _ scope: Scope) throws(QueryError) -> Expression {
        let isSmall = value.fits(nodes: Self.copyLimit, levels: SQLLimits.nesting / 2)
        guard isSmall || value.fits(nodes: Self.nodeLimit, levels: SQLLimits.nesting) else {
            throw .nestedTooDeeply(at: value.range)
        }
        let isVolatile = value.isVolatile && !(isSmall && self.context.repeatsClock && value.isDeterminedByClock)
        if isSmall, !isVolatile { return value }
        if isVolatile, !self.nested.lambdas.isEmpty {
            throw .unsupportedSyntax(
                "this use of a volatile value in a lambda",
                "compute it with list_transform first",
                at: value.range ?? 0..<0
            )
        }
        if self.readsLambdaParameter(value) { return value }
        var details = self.details(of: value.type, value.modifier)
        (details.nested, details.origin) = (value.details.nested, self.origin(of: value))
        if let column = scope.sharedValues[value] { return column.expression.with(details) }
        let column = self.makeColumn("value", value.type, details)
        if !isVolatile { scope.sharedValues[value] = column }
        return try self.attach(.value(column, value), as: column, at: value.range, scope)
    }

    func attach(
        _ attachment: Attachment,
        as column: PlanColumn,
        at range: Range<Int>?,
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        guard scope.attachments.count < SQLLimits.nesting else { throw .nestedTooDeeply(at: range) }
        scope.attachments[column.id] = attachment
        return column.expression
    }
}

extension Binder {
    private func chain(
        _ operators: [String],
        _ operands: [Expression],
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        if operators.count > SQLLimits.chainLength, let regrouped = try self.regroupable(operators, operands) {
            return try self.balanced(regrouped[...], operators, isInverted: false, at: self.range(of: syntax))
        }
        guard operators.count < SQLLimits.nesting else { throw .nestedTooDeeply(at: syntax.range) }
        var result = operands[0]
        for (index, symbol) in operators.enumerated() {
            let end =
                index == operators.count - 1 ? syntax.range.upperBound : syntax.operands[index + 1].range.upperBound
            let range = self.substituteRange ?? syntax.range.lowerBound..<end
            if let json = try self.jsonOperator(symbol, result, operands[index + 1], syntax, scope) {
                result = json
                continue
            }
            if let list = try self.listOperator(symbol, result, operands[index + 1], syntax, scope) {
                result = list
                continue
            }
            let pair = [result, operands[index + 1]]
            result = try self.apply(symbol, pair[0], pair[1], at: range)
            if symbol == "/" { result = self.trackingQuotient(result, of: pair, at: range) }
        }
        return operators.count > SQLLimits.chainLength ? try self.checked(result, syntax) : result
    }

    private func apply(
        _ symbol: String,
        _ left: Expression,
        _ right: Expression,
        at range: Range<Int>
    ) throws(QueryError) -> Expression {
        if let result = try self.dialectOperation(symbol, left, right, at: range) { return result }
        if let arithmetic = Expression.Arithmetic(rawValue: symbol) {
            return try .makeArithmetic(arithmetic, left, right, at: range)
        }
        guard symbol.hasPrefix("!") else { return try .makeCall(symbol, [left, right], at: range) }
        return try Expression.makeCall(String(symbol.dropFirst()), [left, right], at: range).negated
    }

    /// Converts the operands of an operator chain to types for which it can be reassociated, or returns nil if the
    /// chain is not associative.
    private func regroupable(_ operators: [String], _ operands: [Expression]) throws(QueryError) -> [Expression]? {
        let (symbols, types) = (Set(operators), Set(operands.map(\.type)).subtracting([.null]))
        guard !types.contains(where: \.isNested) else { return nil }
        let target: SQLType
        if symbols == ["||"] {
            guard !types.contains(.json), !types.contains(.bytea) else { return types.count == 1 ? operands : nil }
            target = .text
        } else if symbols.isSubset(of: ["+", "-"]) || symbols == ["*"], types.allSatisfy(\.isNumeric) {
            // Widen INTEGER operands first, so that regrouping them cannot cause an overflow that left-to-right
            // evaluation would avoid.
            target = types.contains(.double) ? .double : types == [.integer] ? .integer : .bigint
        } else {
            return symbols == ["&"] || symbols == ["|"] ? operands : nil
        }
        var converted: [Expression] = []
        for operand in operands {
            let isKept = operand.type.isDecimal && target == .bigint
            converted.append(isKept ? operand : try self.converted(operand, to: target, at: operand.range))
        }
        return converted
    }

    /// Combines operands in a balanced tree, in which `a - b + c` may become `a - (b - c)`.
    private func balanced(
        _ operands: ArraySlice<Expression>,
        _ operators: [String],
        isInverted: Bool,
        at range: Range<Int>
    ) throws(QueryError) -> Expression {
        guard operands.count > 1 else { return operands[operands.startIndex] }
        let middle = operands.startIndex + operands.count / 2
        let written = operators[middle - 1]
        let left = try self.balanced(operands[..<middle], operators, isInverted: isInverted, at: range)
        let right = try self.balanced(operands[middle...], operators, isInverted: written == "-", at: range)
        return try self.apply(!isInverted ? written : written == "-" ? "+" : "-", left, right, at: range)
    }
}
