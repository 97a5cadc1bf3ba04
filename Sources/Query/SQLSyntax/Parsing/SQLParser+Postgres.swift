internal import Columns

/// The parts of a type as written whose meaning depends on the dialect.
package struct TypeName: Sendable {
    /// The first word, or `varchar` for `CHARACTER VARYING`.
    package let word: String

    /// The first number in parentheses.
    package let size: Int?
}

/// A function that returns any number of rows.
package enum SetFunction: String, Sendable {
    case series = "generate_series"
    case range
    case subscripts = "generate_subscripts"
    case matches = "regexp_matches"
    case patternSplit = "regexp_split_to_table"
    case textSplit = "string_to_table"
    case elements = "json_array_elements"
    case elementTexts = "json_array_elements_text"
    case keys = "json_object_keys"
    case members = "json_each"
    case memberTexts = "json_each_text"
    case records = "json_to_recordset"

    package init?(named name: String) {
        self.init(rawValue: name.hasPrefix("jsonb_") ? "json" + name.dropFirst("jsonb".count) : name)
    }
}

extension SQLParser {
    /// The name of the type that starts at the current token.
    var typeName: TypeName {
        let first = self.systemPrefix()
        let length = first + (self.peek(first + 1).matches("varying") ? 2 : 1)
        let size = self.peek(length).matches("(") ? Int(self.peek(length + 1).text) : nil
        return TypeName(word: length == first + 2 ? "varchar" : self.peek(first).text, size: size)
    }

    /// Parses an application of `|/`, `||/` or `@`, or returns nil if there is none.
    func numericPrefix() throws(QueryError) -> ExpressionSyntax? {
        let start = self.start
        let name = self.accept("|", "/") ? "sqrt" : self.accept("||", "/") ? "cbrt" : self.accept("@") ? "abs" : nil
        guard let name else { return nil }
        return try self.call(name, [self.expression(above: .other)], from: start)
    }

    /// Parses a call of a set-returning function in `FROM`, or returns nil if there is none.
    func setFunction() throws(QueryError) -> FromSyntax.Source? {
        guard self.isAtName, let function = SetFunction(named: self.current.text.lowercased()) else { return nil }
        let name = try self.name()
        try self.expect("(")
        var arguments: [ExpressionSyntax] = []
        repeat { arguments.append(try self.expression()) } while self.accept(",") && !self.isAt(")")
        guard self.accept(")") else { throw self.unexpected("',' or ')'") }
        let call = try self.call(name.key, arguments, from: name.range.lowerBound)
        return .setFunction(function, name, call, hasOrdinality: self.accept("with", "ordinality"))
    }

    /// Parses the alias and the column definitions of a function that returns records.
    func recordColumns(of table: inout FromSyntax) throws(QueryError) {
        self.accept("as")
        if self.isAtAlias { table.alias = try self.name() }
        guard self.isAt("(") else { throw self.unexpected("the column definitions, as in AS r(id INT, name TEXT)") }
        table.definitions = try self.parenthesised { () throws(QueryError) in
            let (start, name, typeName) = (self.start, try self.name(), self.typeName)
            let type = try self.anyType()
            let operands = try FromSyntax.recordParameters.map { parameter throws(QueryError) in
                try self.node(.column([Name(parameter, at: name.range)]), from: start)
            }
            let member = try self.node(.chain([type == .json || type.isNested ? "->" : "->>"]), operands, from: start)
            return (name, try self.node(.cast(type, isLenient: false), [member], from: start).spelled(typeName))
        }
    }
}

extension ExpressionSyntax {
    /// Returns this cast with the name of its type.
    func spelled(_ name: TypeName) -> ExpressionSyntax {
        ExpressionSyntax(self.kind, self.operands, source: self.source, typeName: name, narrow: self.narrow)
    }

    /// Returns a function call at the same place in the text.
    package func replaced(byCallOf name: String, _ operands: [ExpressionSyntax]) -> ExpressionSyntax {
        self.replaced(by: .call(CallSyntax(name: Name(name, at: self.range))), operands)
    }
}
