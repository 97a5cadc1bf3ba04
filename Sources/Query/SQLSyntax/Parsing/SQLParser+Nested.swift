internal import Columns

/// The calls that the syntax of nested values desugars to, whose names cannot be written without quotes.
package enum NestedSyntax: String, Sendable {
    case list = "list literal"
    /// The operands are pairs of a name, as a string, and a value.
    case structure = "structure literal"
    /// The operands are pairs of a key and a value.
    case map = "map literal"
    case subquery = "array subquery"
    /// The operands are a list or text, two bounds and a step.
    case slice = "slice expression"
    /// The operands are the names of the parameters, as strings, and the body.
    case lambda = "lambda expression"
    /// The operands are a value, an operator as a string, and a list.
    case any = "any element"
    case all = "all elements"
    /// The operands are a list, the lambda of a condition and the lambda of the result.
    case comprehension = "list comprehension"
    /// The arguments of `unnest(a, b)`.
    case zip = "several lists"
    /// The argument of `unnest(a, recursive := true)`.
    case recursive = "recursive argument"

    /// The functions that take a lambda, each with its canonical name.
    package static let lambdaFunctions: [String: String] = Dictionary(
        uniqueKeysWithValues: ["list_", "array_", ""].flatMap { (prefix: String) -> [(String, String)] in
            ["transform", "filter", "reduce"].map { (prefix + $0, "list_" + $0) } + [
                (prefix + "apply", "list_transform")
            ]
        }
    )

    package init?(_ syntax: ExpressionSyntax) {
        guard case .call(let call) = syntax.kind, !call.name.isQuoted else { return nil }
        self.init(rawValue: call.name.text)
    }
}

extension SQLParser {
    private func call(
        _ form: NestedSyntax,
        _ operands: [ExpressionSyntax],
        from start: Int
    ) throws(QueryError) -> ExpressionSyntax {
        try self.call(form.rawValue, operands, from: start)
    }

    /// Parses a literal of a nested value, or returns nil if there is none.
    func nestedOperand() throws(QueryError) -> ExpressionSyntax? {
        let start = self.start
        if self.accept("[") || self.accept("array", "[") { return try self.listLiteral(from: start) }
        if self.accept("{") { return try self.call(.structure, self.pairs(until: "}", self.nameString), from: start) }
        if self.accept("map", "{") { return try self.call(.map, self.pairs(until: "}", self.expression), from: start) }
        guard self.peek(1).matches("("), self.accept("array") else { return nil }
        guard self.isAtSubquery else { return try self.call(.list, self.parenthesised(self.expression), from: start) }
        return try self.call(.subquery, [self.node(.subquery(self.subquery()), from: start)], from: start)
    }

    /// Parses the arguments of a function, which may be lambdas or named members if the function takes them.
    func arguments(of function: Name) throws(QueryError) -> [ExpressionSyntax] {
        var arguments: [ExpressionSyntax] = []
        repeat {
            let start = self.start
            if self.isAt(anyOf: [":=", "=>"], 1), function.key.hasPrefix("struct_") {
                arguments.append(try self.call(.structure, self.pairs(until: ")", self.nameString), from: start))
                self.index -= 1
            } else if arguments.count == 1, NestedSyntax.lambdaFunctions[function.key] != nil, self.isAtLambda {
                arguments.append(try self.lambda())
            } else {
                arguments.append(try self.expression())
            }
        } while self.acceptSeparator()
        return arguments
    }

    private var isAtLambda: Bool {
        if self.isAt("lambda"), self.isAt(anyOf: [":", ","], 2) { return true }
        if self.isAt("(") {
            return [2, 4, 6].contains { self.peek($0).matches(")") && self.peek($0 + 1).matches("->") }
        }
        // `j -> 'a'` may be the argument of a user-defined function, so the binder decides what it means.
        return self.peek(1).matches("->") && !self.isAt(anyOf: [")", ","], 3)
            && !(self.peek(2).kind == .string && self.isAt(anyOf: ["->", "->>"], 3))
    }

    private func lambda() throws(QueryError) -> ExpressionSyntax {
        let start = self.start
        let hasKeyword = !self.peek(1).matches("->") && self.accept("lambda")
        let names = self.isAt("(") ? try self.parenthesised(self.nameString) : try self.labels(self.nameString)
        try self.expect(hasKeyword ? ":" : "->")
        return try self.call(.lambda, names + [self.expression()], from: start)
    }

    private func nameString() throws(QueryError) -> ExpressionSyntax {
        let name = try self.labelOrString()
        return try self.node(.string(name.text), from: name.range.lowerBound)
    }

    private func pairs(
        until closing: String,
        _ key: () throws(QueryError) -> ExpressionSyntax
    ) throws(QueryError) -> [ExpressionSyntax] {
        var operands: [ExpressionSyntax] = []
        while !self.isAt(closing) {
            operands.append(try key())
            if closing == "}" || !self.accept("=>") { try self.expect(closing == "}" ? ":" : ":=") }
            operands.append(try self.expression())
            guard self.accept(",") else { break }
        }
        try self.expect(closing)
        return operands
    }

    private func listLiteral(from start: Int) throws(QueryError) -> ExpressionSyntax {
        var (form, operands) = (NestedSyntax.list, [ExpressionSyntax]())
        while !self.isAt("]") {
            operands.append(try self.expression())
            guard self.accept(",") else { break }
        }
        if operands.count == 1, self.accept("for") {
            let names = try self.labels(self.nameString)
            try self.expect("in")
            let list = try self.expression()
            let condition = self.accept("if") ? try self.expression() : try self.node(.boolean(true), from: start)
            let test = try self.call(.lambda, names + [condition], from: start)
            (form, operands) = (.comprehension, [list, test, try self.call(.lambda, names + operands, from: start)])
        }
        guard self.accept("]") else { throw self.unexpected("',' or ']'") }
        return try self.call(form, operands, from: start)
    }

    /// Parses the rest of `value[index]`, `value[first:last:step]` or Flink's `MAP[key, value, …]`.
    func subscripted(_ value: ExpressionSyntax, from start: Int) throws(QueryError) -> ExpressionSyntax {
        let first = self.isAt(":") || self.isAt("::") ? nil : try self.expression()
        if let first, self.accept("]") { return try self.node(.element, [value, first], from: start) }
        if let first, value.source.count == 3, value.text.lowercased() == "map", self.accept(",") {
            let operands = [first] + (try self.list(self.expression))
            guard operands.count.isMultiple(of: 2) else { throw self.unexpected("',' and the value for the last key") }
            try self.expect("]")
            return try self.call(.map, operands, from: start)
        }
        guard self.isAt("::") || self.accept(":") else { throw self.unexpected("']'") }
        if self.isAt("-", ":") { self.advance() }
        let last = self.isAt(anyOf: [":", "::", "]"]) ? nil : try self.expression()
        let (one, end) = (try self.node(.number("1"), from: start), try self.node(.number("-1"), from: start))
        let step = (self.accept(":") || self.accept("::")) && !self.isAt("]") ? try self.expression() : one
        try self.expect("]")
        let isReversed = if case .number(let digits) = step.kind { digits.hasPrefix("-") } else { false }
        let bounds = [first ?? (isReversed ? end : one), last ?? (isReversed ? one : end)]
        return try self.call(.slice, [value] + bounds + [step], from: start)
    }

    /// Parses the list or subquery after `ANY` or `ALL`, or a list after `IN`.
    func quantifiedList(
        _ value: ExpressionSyntax,
        _ symbol: String,
        isAll: Bool,
        from start: Int
    ) throws(QueryError) -> ExpressionSyntax {
        var list = try self.expression(above: .membership)
        if case .row = list.kind { list = try self.call(.list, list.operands, from: start) }
        if case .subquery = list.kind { list = try self.call(.subquery, [list], from: start) }
        return try self.call(isAll ? .all : .any, [value, self.node(.string(symbol), from: start), list], from: start)
    }

    /// Parses any further arguments of `unnest`, and returns them together with the first as one operand.
    func unnestOperand(after first: ExpressionSyntax) throws(QueryError) -> ExpressionSyntax {
        guard self.acceptSeparator() else { return first }
        let start = first.range.lowerBound
        guard self.accept("recursive", ":=") || self.accept("recursive", "=>") else {
            return try self.call(.zip, [first] + self.list(self.expression), from: start)
        }
        let isRecursive = !self.accept("false")
        if isRecursive { try self.expect("true") }
        self.accept(",")
        return isRecursive ? try self.call(.recursive, [first], from: start) : first
    }
}

extension SQLParser {
    /// Parses a type, which may be a list, a structure or a map.
    func anyType() throws(QueryError) -> SQLType {
        var pendingClosers = 0
        let type = try self.anyType(level: 0, &pendingClosers)
        guard pendingClosers == 0 else { throw self.unexpected("only one '>'") }
        return type
    }

    /// Parses a type; if it ends in `>>`, `pendingClosers` records that the second `>` closes the enclosing type.
    private func anyType(level: Int, _ pendingClosers: inout Int) throws(QueryError) -> SQLType {
        let isContainer = self.isAt(anyOf: ["row", "struct", "array", "list", "map", "multiset"])
        var type = isContainer ? try self.containerType(level: level, &pendingClosers) : try self.type()
        while pendingClosers == 0, self.isAt("[") || self.isAt("array") && self.isAt(anyOf: ["[", ")", ",", ">"], 1) {
            // After `::`, a bare ARRAY can be an alias.
            if self.isAt("array"), !self.peek(1).matches("["), level == 0, self.isAfterCastOperator { break }
            self.accept("array")
            if self.accept("[") {
                if self.current.kind == .number { self.advance() }
                try self.expect("]")
            }
            type = .list(type)
            guard level + type.depth <= SQLType.depthLimit else { throw .typeTooDeep(at: self.current.range) }
        }
        return type
    }

    private var isAfterCastOperator: Bool { self.tokens[..<self.index].suffix(8).contains { $0.matches("::") } }

    private func containerType(level: Int, _ pendingClosers: inout Int) throws(QueryError) -> SQLType {
        guard level < SQLType.depthLimit else { throw .typeTooDeep(at: self.current.range) }
        let kind = self.advance().text
        let (hasNames, isParenthesised) = (kind == "row" || kind == "struct", self.accept("("))
        if !isParenthesised { try self.expect("<") }
        var members: [SQLType.Member] = []
        repeat {
            let name = hasNames ? try self.label().text : ""
            if hasNames { self.accept(":") }
            members.append(.init(name, try self.anyType(level: level + 1, &pendingClosers)))
            guard pendingClosers == 0 else { break }
            _ = self.accept("not", "null") || self.accept("null")
            if hasNames, self.current.kind == .string { self.advance() }
        } while (hasNames || (kind == "map" && members.count == 1)) && self.accept(",") && !self.isAt(")")
        if isParenthesised, self.isAt(",", ")") { self.advance() }
        guard kind != "map" || members.count == 2 else { throw self.unexpected("',' and the type of the values") }
        if pendingClosers > 0, !isParenthesised {
            pendingClosers -= 1
        } else if !isParenthesised, self.accept(">>") {
            pendingClosers += 1
        } else {
            try self.expect(isParenthesised ? ")" : ">")
        }
        return switch kind {
        case "map": .map(key: members[0].type, value: members[1].type)
        case "multiset": .map(key: members[0].type, value: .bigint)
        default: hasNames ? .structure(members) : .list(members[0].type)
        }
    }
}
