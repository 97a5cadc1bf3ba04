internal import Columns

/// The precedence of an operator, from lowest to highest, as in PostgreSQL.
enum Precedence: Comparable {
    case lowest
    case or
    case and
    case not
    case test
    case comparison
    case membership
    case other
    case sum
    case product
    case power
    case zone
}

extension SQLParser {
    private static let precedences: [String: Precedence] = {
        let levels: [(Precedence, String)] = [
            (.other, "#> #>> ? ?| ?&"),
            (.or, "or"), (.and, "and"), (.test, "is isnull notnull"), (.comparison, "= == <> != < <= > >="),
            (.membership, "between in like ilike similar not"), (.other, "|| -> ->> & | << >> ~ ~* !~ !~* @> <@ &&"),
            (.sum, "+ -"), (.product, "* / % //"), (.power, "^ **"), (.zone, "at collate"),
        ]
        return Dictionary(
            uniqueKeysWithValues: levels.flatMap { level, words in Keywords.set(words).map { ($0, level) } }
        )
    }()

    private static let negatableOperators = Keywords.set("between in like ilike similar")
    static let quantifiers = Keywords.set("any some all")

    /// The precedence of the current token as an infix operator.
    var precedence: Precedence {
        if self.isAt("operator"), self.isAtSpelledOperator { return .other }
        let token = self.current
        guard token.kind == .word || token.kind == .symbol, let level = Self.precedences[token.text] else {
            return .lowest
        }
        if token.text == "not", !self.isAt(anyOf: Self.negatableOperators, 1) { return .lowest }
        return token.text == "at" && !self.isAt(anyOf: ["time", "local"], 1) ? .lowest : level
    }

    func node(
        _ kind: ExpressionSyntax.Kind,
        _ operands: [ExpressionSyntax] = [],
        from start: Int
    ) throws(QueryError) -> ExpressionSyntax {
        let narrow = self.takeNarrowTypes(from: start)
        let node = ExpressionSyntax(kind, operands, source: self.bytes[self.range(from: start)], narrow: narrow)
        guard node.height <= SQLLimits.nesting else { throw .nestedTooDeeply(at: node.range) }
        return node
    }

    /// Returns the function call that an operator or special syntax desugars to.
    func call(
        _ function: String,
        _ operands: [ExpressionSyntax],
        from start: Int
    ) throws(QueryError) -> ExpressionSyntax {
        try self.node(.call(CallSyntax(name: Name(function, at: self.range(from: start)))), operands, from: start)
    }

    func expression() throws(QueryError) -> ExpressionSyntax { try self.expression(above: .lowest) }

    /// Parses an expression whose operators bind more tightly than the given level.
    func expression(above minimum: Precedence) throws(QueryError) -> ExpressionSyntax {
        try self.descend()
        defer { self.depth -= 1 }
        let start = self.start
        var left = try self.prefixed()
        left = try self.overlaps(left, from: start)
        while case let level = self.precedence, level > minimum {
            switch level {
            case .test: left = try self.test(left, from: start)
            case .comparison: left = try self.comparison(left, from: start)
            case .membership: left = try self.membership(left, from: start)
            case .zone: left = try self.timeZone(left, from: start)
            case .other where self.isAtSpelledOperator: left = try self.spelledOperation(left, from: start)
            default: left = try self.chain(left, level, from: start)
            }
        }
        return left
    }

    private func prefixed() throws(QueryError) -> ExpressionSyntax {
        let start = self.start
        if self.accept("not") { return try self.node(.not, [self.expression(above: .not)], from: start) }
        if let call = try self.numericPrefix() { return call }
        if self.accept("+") { return try self.expression(above: .zone) }
        if self.accept("~") {
            let operand = try self.expression(above: .other)
            return try self.node(.chain(["-"]), [self.node(.number("-1"), from: start), operand], from: start)
        }
        guard self.accept("-") else { return try self.suffixed(self.primary(), from: start) }
        let operand = try self.expression(above: .zone)
        guard case .number(let digits) = operand.kind, !digits.hasPrefix("-") else {
            return try self.call("negate", [operand], from: start)
        }
        return try self.node(.number("-" + digits), from: start)
    }

    private func suffixed(_ primary: ExpressionSyntax, from start: Int) throws(QueryError) -> ExpressionSyntax {
        var value = primary
        defer { self.skipByteCollation() }
        while self.current.kind == .symbol {
            if self.accept("::") {
                let name = self.typeName
                value = try self.node(.cast(self.anyType(), isLenient: false), [value], from: start).spelled(name)
            } else if self.accept("[") {
                value = try self.subscripted(value, from: start)
            } else if self.accept(".", "*") {
                value = try self.call("unnest", [value], from: start)
            } else if self.accept(".") {
                let field = try self.label()
                let key = try self.node(.string(field.text), from: field.range.lowerBound)
                value = try self.node(.element, [value, key], from: start)
            } else {
                break
            }
        }
        return value
    }

    /// Parses a chain of operators with the same precedence into one node, so that long chains need no recursion.
    private func chain(
        _ first: ExpressionSyntax,
        _ level: Precedence,
        from start: Int
    ) throws(QueryError) -> ExpressionSyntax {
        var operands = [first]
        var operators: [String] = []
        while self.precedence == level, !self.isAtSpelledOperator {
            let symbol = self.advance().text
            operators.append(symbol == "**" ? "^" : symbol)
            operands.append(try self.expression(above: level))
        }
        return try self.node(level == .or ? .or : level == .and ? .and : .chain(operators), operands, from: start)
    }

    private func test(_ value: ExpressionSyntax, from start: Int) throws(QueryError) -> ExpressionSyntax {
        let word = self.advance().text
        var isNegated = word == "notnull" || (word == "is" && self.accept("not"))
        let test: ExpressionSyntax
        if word != "is" || self.accept("null") || self.accept("unknown") {
            // For a row, `IS NOT NULL` requires every field to have a value, so it is not the negation of `IS NULL`.
            if case .row = value.kind { return try self.rowTest(value, isNegated: isNegated, from: start) }
            test = try self.node(.isNull, [value], from: start)
        } else if self.isAt("true") || self.isAt("false") {
            test = try self.node(.isTruth(self.advance().text == "true"), [value], from: start)
        } else if self.accept("json") {
            let kind = self.isAt(anyOf: ["value", "scalar", "array", "object"]) ? self.advance().text : "value"
            test = try self.call("is json", [value, self.node(.string(kind), from: start)], from: start)
        } else if self.accept("distinct", "from") {
            isNegated.toggle()
            test = try self.node(.isSame, [value, self.expression(above: .test)], from: start)
        } else {
            throw self.unexpected("NULL, TRUE, FALSE or DISTINCT FROM")
        }
        return isNegated ? try self.node(.not, [test], from: start) : test
    }

    private func rowTest(
        _ row: ExpressionSyntax,
        isNegated: Bool,
        from start: Int
    ) throws(QueryError) -> ExpressionSyntax {
        var tests: [ExpressionSyntax] = []
        for field in row.operands { tests.append(try self.node(.isNull, [field], from: start)) }
        guard isNegated else { return try self.node(.and, tests, from: start) }
        return try self.node(.not, [self.node(.or, tests, from: start)], from: start)
    }

    private func comparison(_ left: ExpressionSyntax, from start: Int) throws(QueryError) -> ExpressionSyntax {
        let written = self.advance().text
        let symbol = written == "==" ? "=" : written == "!=" ? "<>" : written
        if self.isAt(anyOf: Self.quantifiers) {
            let isAll = self.advance().text == "all"
            guard self.isAtSubquery else { return try self.quantifiedList(left, symbol, isAll: isAll, from: start) }
            return try self.node(.quantified(symbol, self.subquery(), isAll: isAll), [left], from: start)
        }
        let right = try self.expression(above: .comparison)
        guard self.precedence != .comparison else {
            let help = "combine two comparisons with AND, or add parentheses"
            throw QueryError("syntax", "comparisons cannot be chained", help: help, at: self.current.range)
        }
        return try self.node(.compare(symbol), [left, right], from: start)
    }

    private func membership(_ value: ExpressionSyntax, from start: Int) throws(QueryError) -> ExpressionSyntax {
        let isNegated = self.accept("not")
        let word = self.advance().text
        let test: ExpressionSyntax
        if word == "between" {
            let isSymmetric = !self.accept("asymmetric") && self.accept("symmetric")
            let lower = try self.expression(above: .membership)
            try self.expect("and")
            let upper = try self.expression(above: .membership)
            test = try self.node(.between(isSymmetric: isSymmetric), [value, lower, upper], from: start)
        } else if word == "in", self.isAtSubquery {
            test = try self.node(.quantified("=", self.subquery(), isAll: false), [value], from: start)
        } else if word == "in", self.isAt("[") || self.isAtName {
            test = try self.quantifiedList(value, "=", isAll: false, from: start)
        } else if word.hasSuffix("like"), self.isAt(anyOf: Self.quantifiers) {
            // `NOT LIKE ALL` is the negation of `LIKE ANY`.
            test = try self.quantifiedList(value, word, isAll: (self.advance().text == "all") != isNegated, from: start)
        } else if word == "in" {
            test = try self.node(.inList, [value] + self.parenthesised(self.expression), from: start)
        } else {
            if word == "similar" { try self.expect("to") }
            var operands = [value, try self.expression(above: .membership)]
            if self.accept("escape") { operands.append(try self.expression(above: .membership)) }
            test = try self.call(word == "similar" ? "similar_to" : word, operands, from: start)
        }
        return isNegated ? try self.node(.not, [test], from: start) : test
    }

    private func timeZone(_ value: ExpressionSyntax, from start: Int) throws(QueryError) -> ExpressionSyntax {
        try self.refuse("collate", "COLLATE", "text is compared by bytes; use lower(…) to ignore case")
        return try self.atTimeZone(value, from: start)
    }
}
