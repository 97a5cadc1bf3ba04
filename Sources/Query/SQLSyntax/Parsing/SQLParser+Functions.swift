internal import Columns

extension SQLParser {
    private static let functionHelp =
        "write CREATE FUNCTION name(a BIGINT) RETURNS BIGINT LANGUAGE fluent AS '(lambda (a) …)'"

    /// Parses the rest of a statement after `CREATE FUNCTION`.
    func createFunction(replaces: Bool) throws(QueryError) -> Statement.Kind {
        let name = try self.name()
        var parameters: [(name: Name, type: SQLType)] = []
        if !self.accept("(", ")") {
            parameters = try self.parenthesised { () throws(QueryError) in (try self.name(), try self.type()) }
        }
        guard self.accept("returns") else { throw self.incompleteFunction("RETURNS") }
        guard !self.isAt("table"), !self.isAt("setof") else {
            throw self.unsupported("a function that returns rows", "use a flat-map step in define-dataflow")
        }
        let type = try self.type()
        var (hasLanguage, body): (Bool, Token?) = (false, nil)
        while !hasLanguage || body == nil {
            if !hasLanguage, self.accept("language") {
                let language = try self.labelOrString()
                guard language.key == "fluent" else {
                    throw .unsupportedSyntax("LANGUAGE \(language.text)", Self.functionHelp, at: language.range)
                }
                hasLanguage = true
            } else if body == nil, self.accept("as") {
                guard self.current.kind == .string else { throw self.incompleteFunction("a string") }
                body = self.advance()
            } else {
                throw self.incompleteFunction(hasLanguage ? "AS" : "LANGUAGE fluent")
            }
        }
        let function = FunctionSyntax(
            parameters: parameters,
            type: type,
            body: body?.text ?? "",
            bodyRange: body?.range ?? name.range
        )
        return .createFunction(CreationSyntax(name: name, replaces: replaces, isOptional: false), function)
    }

    /// Parses the rest of a statement after `DROP FUNCTION`.
    func dropFunction() throws(QueryError) -> Statement.Kind {
        let isOptional = self.accept("if", "exists")
        let name = try self.name()
        // Functions cannot be overloaded, so parameter types are parsed but ignored.
        if !self.accept("(", ")"), self.isAt("(") { _ = try self.parenthesised(self.type) }
        return .dropFunction(name, isOptional: isOptional)
    }

    private func incompleteFunction(_ expectation: String) -> QueryError {
        var error = self.unexpected(expectation)
        if error.help.isEmpty { error.help = Self.functionHelp }
        return error
    }
}
