internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

extension Binder {
    /// The functions that return `INTEGER` in PostgreSQL, which matters to drivers that return `BIGINT` as a string.
    private static let integerFunctions: Set = [
        "ntile", "array_length", "array_upper", "array_position", "cardinality", "json_array_length",
        "jsonb_array_length",
    ]

    private static let jsonBuilders: Set = [
        "to_json", "json_array", "json_object", "json_build_array", "json_build_object", "jsonb_build_array",
        "jsonb_build_object",
    ]

    /// Reports the first warning of each kind in a statement.
    func warn(_ warning: QueryError) {
        if self.warningCodes.insert(warning.code).inserted { self.context.warn?(warning) }
    }

    /// Records a reason to refuse the statement once it has been bound.
    func doubt(_ error: QueryError) { self.firstDoubt = self.firstDoubt ?? error }

    /// Throws the first doubt, except in a stream that resumes, whose state depends on the meaning that it has had.
    func checkDoubts() throws(QueryError) {
        guard let doubt = self.firstDoubt, self.context.refusesDoubts else { return }
        guard self.context.identifiers.storedGeneration != nil else { throw doubt }
        self.warn(doubt)
    }

    /// Adapts a bound expression to the dialect.
    func inDialect(_ value: Expression, _ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Expression {
        let range = self.range(of: syntax)
        var value = self.trackingOrigin(of: value, syntax)
        self.checkDateLiterals(in: value, syntax)
        guard self.dialect == .postgres else {
            self.checkGlobalFlag(in: value, syntax)
            switch syntax.kind {
            case .compare, .isSame, .inList: return try self.adaptingLiterals(in: value, at: range)
            case .cast(_, let isLenient)
            where TypeModifier(syntax.typeName, value.type) == .uuid && self.normalisesUUIDs:
                // A cast of this dialect does not check its value, so other text stays as it is.
                let (text, keepsText): (Expression, Bool) = (value, !isLenient && value.type == .text)
                let uuid: Expression = try self.modified(value, by: .uuid, isLenient: isLenient || keepsText, at: range)
                value = uuid
                if keepsText {
                    value = try Expression.makeCall("coalesce", [uuid, text], at: range).with(uuid.details)
                }
                value.details.modifier = .providedUUID
                return value
            default: return value
            }
        }
        if case .call(let call) = syntax.kind, call.isDistinct { self.nested.needsPostgresKeys = true }
        if value.type == .json {
            self.nested.needsPostgresKeys = true
            if self.hasJSONBResult(value, syntax) { value.details.modifier = .jsonb }
        }
        switch syntax.kind {
        case .number(let text) where value.type == .double:
            guard case .double(let number) = value.literalValue, (1e-20..<1e38).contains(number.magnitude) else {
                return value
            }
            let exact = try Expression.makeNumeric(.literal(.text(text), .text), at: range)
            return try Expression.makeCall("trim_scale", [exact], at: range).folded()
        case .cast(_, let isLenient):
            guard let modifier = TypeModifier(syntax.typeName, value.type) else { return value }
            var result = try self.modified(value, by: modifier, isLenient: isLenient, at: range)
            result.details.modifier = modifier
            return result
        case .compare, .isSame, .inList: return try self.adaptingLiterals(in: value, at: range)
        case .chain: return try self.withUnicodeClasses(value)
        case .call(let call) where Self.datePartFunctions.contains(call.name.key):
            guard Self.isSpecialForm(call, syntax) else { return try self.converted(value, to: .double, at: range) }
            guard !value.type.isDecimal else { return value }
            let hasFraction = value.type == .double && value.arguments.first?.type != .date
            let type: SQLType = hasFraction ? .decimal(precision: 21, scale: 6) : .decimal(precision: 15, scale: 0)
            return try self.converted(value, to: type, at: range)
        case .call(let call) where call.name.key == "avg" && self.context.catalog.functions["avg"] == nil:
            return try self.exactMean(value, syntax, scope)
        case .call(let call) where self.context.catalog.functions[call.name.key] == nil:
            return try self.postgresResult(self.withUnicodeClasses(value), of: call.name.key, at: range)
        default: return value
        }
    }

    /// Returns whether the parser derived a call from an operator or from a form such as `EXTRACT`.
    static func isSpecialForm(_ call: CallSyntax, _ syntax: ExpressionSyntax) -> Bool {
        call.name.range == syntax.range
    }

    /// Makes `\w` and classes such as `[:alpha:]` in the pattern of a call match all letters.
    func withUnicodeClasses(_ value: Expression) throws(QueryError) -> Expression {
        if value.kind == .not { return try self.withUnicodeClasses(value.arguments[0]).negated }
        guard case .call(let name) = value.kind, name.hasPrefix("regexp_") || name == "~" || name == "substring",
            value.arguments.count > 1, value.arguments[1].type == .text
        else { return value }
        if value.type != .boolean { self.checkAlternatives(of: value.arguments[1], at: value.range) }
        let option = "(*UCP)"
        if case .bytes(let bytes) = value.arguments[1].literalValue {
            let hasClass = bytes.contains { "wW:".utf8.contains($0) }
            guard hasClass, !bytes.starts(with: option.utf8) else { return value }
        }
        let prefix = Expression.literal(.text(option), .text)
        guard value.arguments[1].arguments.first != prefix else { return value }
        var result = value
        result.arguments[1] = try Expression.makeCall("||", [prefix, value.arguments[1]]).folded()
        return result
    }

    private func postgresResult(
        _ value: Expression,
        of name: String,
        at range: Range<Int>
    ) throws(QueryError) -> Expression {
        if value.type == .bigint, self.hasPostgresArrays, Self.integerFunctions.contains(name) {
            return try self.converted(value, to: .integer, at: range)
        }
        guard ["round", "trunc", "floor", "ceil", "ceiling", "sign"].contains(name),
            let type = value.arguments.first?.type
        else { return value }
        if type == .double, name == "round", value.arguments.count == 1 {
            return try .makeCall("rint", value.arguments, at: range)
        }
        // PostgreSQL rounds only decimals to a number of places, and computes powers and deviations as decimals.
        if type == .double, name == "round", case .int64(let places) = value.arguments[1].literalValue,
            (0...SQLType.numeric.scale).contains(Int(places))
        {
            let rounded = SQLType.decimal(precision: SQLType.precisionLimit, scale: Int(places))
            return .makeDecimal(value.arguments[0], as: rounded, at: range)
        }
        guard type != .double else { return try self.converted(value, to: .double, at: range) }
        var scale = value.type.scale
        if value.arguments.count == 2, case .int64(let places) = value.arguments[1].literalValue {
            scale = max(scale, min(Int(places), SQLType.numeric.scale))
        }
        return try .makePadded(value, scale: scale)
    }

    /// Returns the scope and the call of the aggregate whose result is a value.
    private func aggregate(computing value: Expression, _ scope: Scope) -> (owner: Scope, call: AggregateCall)? {
        guard let id = value.columnID else { return nil }
        for owner in scope.chain {
            if let found = owner.aggregates.last(where: { $0.column.id == id }) { return (owner, found.call) }
        }
        return nil
    }

    /// Replaces the mean of integers or decimals with the quotient of their sum and count.
    private func exactMean(
        _ mean: Expression,
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        func quotient(
            _ call: AggregateCall,
            _ add: (AggregateCall) throws(QueryError) -> Expression
        ) throws(QueryError) -> Expression {
            let type = call.arguments[0].type
            guard type.isInteger || type.isDecimal else { return mean }
            var (sum, count) = (call, call)
            (sum.function, sum.type) = ("sum", try AggregateCall.make("sum", call.arguments)?.type ?? type)
            (count.function, count.type) = ("count", .bigint)
            return .makeMean(of: type, sum: try add(sum), count: try add(count))
        }
        if let (owner, call) = self.aggregate(computing: mean, scope) {
            return try quotient(call) { part in
                if let column = owner.aggregateColumns[part] { return column.expression }
                let column = self.makeColumn(part.function, part.type)
                owner.aggregateColumns[part] = column
                owner.aggregates.append((column, part))
                return column.expression
            }
        }
        for (columns, window) in scope.windows {
            guard let index = columns.firstIndex(where: { $0.id == mean.columnID }) else { continue }
            return try quotient(window.calls[index].call) { part throws(QueryError) in
                var call = window.calls[index]
                call.call = part
                return try self.add(call, partition: window.partition, order: window.order, syntax, scope)
            }
        }
        return mean
    }

    /// Binds a binary operator whose result depends on the dialect, or returns nil if the ordinary operator applies.
    func dialectOperation(
        _ symbol: String,
        _ left: Expression,
        _ right: Expression,
        at range: Range<Int>
    ) throws(QueryError) -> Expression? {
        guard self.dialect == .postgres else { return nil }
        if let operation = Expression.Arithmetic(rawValue: symbol) {
            return try .makeNumericArithmetic(operation, left, right, at: range)
        }
        if symbol == "//", let type = SQLType.common(left.type, right.type), type.isDecimal {
            // Without its remainder, the quotient cannot be rounded up to a whole number.
            let multiple = try Expression.makeArithmetic(
                .subtract,
                left,
                .makeArithmetic(.remainder, left, right, at: range)
            )
            let exact =
                left.isVolatile || right.isVolatile
                    || !multiple.fits(nodes: SQLLimits.nesting, levels: SQLLimits.nesting) ? left : multiple
            guard let quotient = try Expression.makeNumericArithmetic(.divide, exact, right, at: range) else {
                return nil
            }
            return try .makeCall("trunc", [quotient], at: range)
        }
        guard symbol == "||", left.type == .text || right.type == .text,
            left.type.hasTrimmedText || right.type.hasTrimmedText
        else { return nil }
        return try .makeCall(symbol, [self.textOperand(left), self.textOperand(right)], at: range)
    }

    /// Binds a scalar function whose result depends on the dialect, or returns nil if the ordinary function applies.
    func dialectCall(_ name: String, _ arguments: [Expression], at range: Range<Int>) throws(QueryError) -> Expression?
    {
        guard self.dialect == .postgres else { return nil }
        if name == "date_trunc", arguments.count == 2, arguments[1].type == .date {
            return try .makeCall(name, [arguments[0], .makeCast(arguments[1], to: .timestamptz)], at: range)
        }
        if name == "div", arguments.count == 2 {
            return try self.dialectOperation("//", arguments[0], arguments[1], at: range)
        }
        if Self.jsonBuilders.contains(name) { return try .makeCall(name, arguments.map(self.jsonOperand), at: range) }
        let isFormat = name == "format" && arguments.first?.stringValue?.contains("{") == false
        guard isFormat || ["concat", "concat_ws", "quote_literal", "quote_nullable"].contains(name) else { return nil }
        var texts = try arguments.map(self.textOperand)
        for index in texts.indices where texts[index].type == .boolean && name.hasPrefix("concat") {
            texts[index] = try .makeCall("left", [.makeCast(texts[index], to: .text), .bigint(1)])
        }
        return try .makeCall(name, texts, at: range)
    }

    /// Formats a number that is about to be converted to text, if the dialect prints it without trailing zeros.
    func textOperand(_ value: Expression) throws(QueryError) -> Expression {
        guard self.dialect == .postgres, value.type.hasTrimmedText else { return value }
        if value.type.isDecimal, value.readsColumns, value.kind != .call("::numeric") {
            let message = "NUMERIC without a precision has no trailing zeros as text, so 10.50 becomes 10.5"
            let help = "specify a precision and a scale, or write round(x, 2)"
            self.warn(QueryError("numeric-text", message, help: help, at: value.range))
        }
        return try .makeCall("::text", [value], at: value.range)
    }

    /// Removes the padding from the plain `NUMERIC` values in a value that is about to become JSON.
    func jsonOperand(_ value: Expression) throws(QueryError) -> Expression {
        guard self.dialect == .postgres, value.type.contains(where: \.isPaddedDecimal), self.usesGeneration(3) else {
            return value
        }
        if value.type.isDecimal { return try .makeCast(.makeCall("::text", [value], at: value.range), to: .json) }
        if value.type.isList { return try self.mappingElements(of: value, self.jsonOperand) }
        guard let members = value.type.members, value.kind == .call("struct_pack") || value.columnID != nil else {
            return value
        }
        let parts = value.columnID == nil ? value.arguments : members.indices.map(value.member)
        let row = self.structure(try parts.map(self.jsonOperand), names: members.map(\.name))
        return value.columnID == nil ? row : try .makeConditional([value.isNullTest.negated, row])
    }

    /// Returns a query with the columns that are printed without trailing zeros.
    func printed(_ query: BoundQuery) -> BoundQuery {
        var query = query
        query.postgresTypes = self.system.resultTypes
        for (position, mark) in self.context.record.marks { query.postgresTypes[position] = PostgresType(marked: mark) }
        if self.dialect == .postgres {
            query.trimmedColumns = query.fields.indices.filter { query.fields[$0].type.hasTrimmedText }
        }
        return query
    }

    private func checkGlobalFlag(in value: Expression, _ syntax: ExpressionSyntax) {
        guard case .call(let call) = syntax.kind, call.name.key == "regexp_matches", value.arguments.count == 3,
            value.arguments[2].stringValue?.contains("g") == true
        else { return }
        let message = "regexp_matches returns a boolean, so the flag g has no effect"
        let help = "to get a row for each match, call it in FROM, or SET dialect = 'postgres'"
        self.doubt(QueryError("ignored-flag", message, help: help, at: self.range(of: syntax)))
    }
}
