internal import Columns

// The syntax with which PostgreSQL's clients make their catalog queries independent of the search path.
extension SQLParser {
    /// The types of the system catalogs; the binder gives casts to `oid` and to its aliases their meaning.
    static let systemTypes: [String: SQLType] = [
        "oid": .bigint, "xid": .bigint, "name": .text, "aclitem": .text, "regclass": .text, "regtype": .text,
        "regproc": .text, "regnamespace": .text, "regrole": .text, "sql_identifier": .text, "character_data": .text,
        "regprocedure": .text, "yes_or_no": .text, "cardinal_number": .integer,
    ]

    private static let matchSymbols = Keywords.set("~ ~* !~ !~*")

    /// The words that cannot be an alias without `AS`.
    package static let keywords = Keywords.reserved.union(Keywords.notAliases).sorted().map {
        (word: $0, isReserved: Keywords.reserved.contains($0))
    }

    /// Splits a qualified name and converts its unquoted parts to lower case, or returns nil for any other text.
    package static func identifiers(in text: String) -> [String]? {
        guard let tokens = try? Lexer.tokens(of: Array(text.utf8)), tokens.count.isMultiple(of: 2) else { return nil }
        var names: [String] = []
        for index in stride(from: 0, to: tokens.count, by: 2) {
            let (name, next) = (tokens[index], tokens[index + 1])
            guard name.kind == .word || name.kind == .quotedName, next.kind == .end || next.matches(".") else {
                return nil
            }
            names.append(name.text)
        }
        return names
    }

    /// Returns the number of tokens of `pg_catalog.` or `information_schema.` at a distance, or 0.
    func systemPrefix(at distance: Int = 0) -> Int {
        guard self.peek(distance + 1).matches("."), case let token = self.peek(distance),
            token.kind == .word || token.kind == .quotedName
        else { return 0 }
        return token.text == "pg_catalog" || token.text == "information_schema" ? 2 : 0
    }

    /// Whether the current token starts `OPERATOR(…)`, `~ ANY` or a symbol for `LIKE`, after an operand.
    var isAtSpelledOperator: Bool {
        if self.isAt(anyOf: Self.matchSymbols), self.isAt(anyOf: Self.quantifiers, 1) { return true }
        guard self.isAt("operator", "(") else { return self.isAtLikeSymbol }
        return self.peek(2 + self.systemPrefix(at: 2)).kind == .symbol
    }

    /// Whether the next two tokens form `~~`, `~~*`, `!~~` or `!~~*`.
    private var isAtLikeSymbol: Bool {
        (self.isAt("~") || self.isAt("!~")) && self.isAt(anyOf: ["~", "~*"], 1)
            && self.peek(1).start == self.current.end
    }

    func spelledOperation(_ left: ExpressionSyntax, from start: Int) throws(QueryError) -> ExpressionSyntax {
        let isWrapped = self.accept("operator", "(")
        if isWrapped { self.index += self.systemPrefix() }
        let (isLike, level) = (self.isAtLikeSymbol, self.precedence)
        guard level != .lowest else { throw self.unexpected("an operator") }
        let written = self.advance().text
        let function = !isLike ? nil : self.advance().text == "~" ? "like" : "ilike"
        if isWrapped { try self.expect(")") }
        let symbol = function ?? ["!=": "<>", "==": "=", "**": "^", "!~": "~", "!~*": "~*"][written] ?? written
        let isNegated = written.hasPrefix("!~")
        let result: ExpressionSyntax
        if Self.matchSymbols.contains(written) || level == .comparison, self.isAt(anyOf: Self.quantifiers) {
            result = try self.quantifiedList(
                left,
                symbol,
                isAll: (self.advance().text == "all") != isNegated,
                from: start
            )
        } else if isLike {
            result = try self.call(symbol, [left, self.expression(above: .other)], from: start)
        } else {
            let kind: ExpressionSyntax.Kind = level == .comparison ? .compare(symbol) : .chain([symbol])
            result = try self.node(kind, [left, self.expression(above: .other)], from: start)
        }
        return isNegated ? try self.node(.not, [result], from: start) : result
    }

    /// Returns a table function as a call of a scalar function, or nil if it has options.
    func scalarCall(_ source: FromSyntax.Source) -> ExpressionSyntax? {
        func operand(_ value: OptionSyntax.Value) -> ExpressionSyntax? {
            switch value {
            case .expression(let syntax): return syntax
            case .word(let name):
                let truth = name.isQuoted ? nil : Bool(name.key)
                return ExpressionSyntax(
                    truth.map { .boolean($0) } ?? .column([name]),
                    [],
                    source: self.bytes[name.range]
                )
            case .list(let values):
                let (items, range) = (values.compactMap(operand), self.peek(-1).range)
                let call = CallSyntax(name: Name(NestedSyntax.list.rawValue, at: range))
                return items.count == values.count
                    ? ExpressionSyntax(.call(call), items, source: self.bytes[range]) : nil
            default: return nil
            }
        }
        guard case .function(let name, let arguments, let options) = source, options.isEmpty,
            case let operands = arguments.compactMap(operand), operands.count == arguments.count
        else { return nil }
        return ExpressionSyntax(
            .call(CallSyntax(name: name)),
            operands,
            source: self.bytes[self.range(from: name.range.lowerBound)]
        )
    }
}
