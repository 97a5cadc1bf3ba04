package import Columns

extension SQLParser {
    private static let functionHelp =
        "write CREATE FUNCTION name(a BIGINT) RETURNS BIGINT LANGUAGE fluent AS '(lambda (a) …)', or end it with "
        + "LANGUAGE SQL RETURN a + 1"

    /// Parses the rest of a statement after `CREATE FUNCTION`.
    func createFunction(replaces: Bool) throws(QueryError) -> Statement.Kind {
        let name = try self.name()
        var parameters: [(name: Name, type: SQLType)] = []
        var unsized: Range<Int>?
        func type() throws(QueryError) -> SQLType {
            if self.isAt(anyOf: ["numeric", "decimal"]), !self.isAt(anyOf: ["("], 1) { unsized = self.current.range }
            return try self.anyType()
        }
        if !self.accept("(", ")") {
            parameters = try self.parenthesised { () throws(QueryError) in (try self.name(), try type()) }
        }
        guard self.accept("returns") else { throw self.incompleteFunction("RETURNS") }
        guard !self.isAt("table"), !self.isAt("setof") else {
            throw self.unsupported("a function that returns rows", "use a flat-map step in define-dataflow")
        }
        var function = FunctionSyntax(parameters: parameters, type: try type())
        var (language, bodyRange): (Name?, Range<Int>?) = (nil, nil)
        var (python, optionsRange): (FunctionSyntax.Python, Range<Int>?) = (.init(), nil)
        while true {
            if language == nil, self.accept("language") {
                language = try self.labelOrString()
            } else if bodyRange == nil, self.accept("as") {
                guard self.current.kind == .string else { throw self.incompleteFunction("a string") }
                (function.body, bodyRange) = (self.current.text, self.advance().range)
            } else if bodyRange == nil, self.isAt("return") {
                let start = self.advance().range.upperBound
                _ = try self.expression()
                bodyRange = self.range(from: start)
                function.body = String(decoding: self.bytes[self.range(from: start)], as: UTF8.self)
                language = language ?? Name("sql", at: name.range)
            } else if self.accept("strict") || self.accept(words: "returns null on null input") {
                function.isStrict = true
            } else if self.isAt(anyOf: ["with", "code"]) {
                optionsRange = self.current.range
                try self.pythonClause(&python)
            } else if self.accept("immutable") {
                python.isImmutable = true
            } else if !self.acceptHint() {
                break
            }
        }
        guard let language, let bodyRange else { throw self.incompleteFunction(language == nil ? "LANGUAGE" : "AS") }
        guard ["fluent", "sql", "python"].contains(language.key) else {
            let help =
                language.key.contains("python") ? "write LANGUAGE python AS 'file.py:function'" : Self.functionHelp
            throw .unsupportedSyntax("LANGUAGE \(language.text)", help, at: language.range)
        }
        function.python = language.key == "python" ? python : nil
        if let optionsRange, function.python == nil {
            throw .unsupportedSyntax("options in LANGUAGE \(language.text)", "remove them", at: optionsRange)
        }
        if let unsized, language.key != "fluent" {
            let help: String = "write NUMERIC(38, 10) or DOUBLE"
            throw .unsupportedSyntax("NUMERIC without a precision in a function", help, at: unsized)
        }
        (function.isSQL, function.bodyRange) = (language.key == "sql", bodyRange)
        return .createFunction(CreationSyntax(name: name, replaces: replaces, isOptional: false), function)
    }

    /// Parses `WITH (name = value, …)` or `CODE 'files'`.
    private func pythonClause(_ python: inout FunctionSyntax.Python) throws(QueryError) {
        guard self.advance().matches("with") else {
            guard self.current.kind == .string else { throw self.incompleteFunction("a string") }
            return python.files = self.advance().text
        }
        _ = try self.parenthesised { () throws(QueryError) in
            let name: Name = try self.labelOrString()
            let value: String = self.accept("=") || self.accept("=>") ? self.advance().text : "true"
            guard python.options.updateValue(value.lowercased(), forKey: name.key) != nil else { return }
            throw QueryError("duplicate-name", "the option \(name.text) is set twice", at: name.range)
        }
    }

    /// Skips an attribute that is the default, or that Weir derives from the body.
    private func acceptHint() -> Bool {
        ["stable", "volatile"].contains { self.accept($0) } || self.accept("parallel", "safe")
            || self.accept(words: "called on null input")
    }

    private func accept(words: String) -> Bool {
        let list = words.split(separator: " ").map(String.init)
        guard list.indices.allSatisfy({ self.peek($0).matches(list[$0]) }) else { return false }
        self.index += list.count
        return true
    }

    /// Parses the body of a function in SQL, which is one expression that may follow `SELECT`.
    package static func functionBody(
        _ text: String,
        parameters: [String]
    ) throws(QueryError) -> (ExpressionSyntax, source: [UInt8]) {
        var bytes = Array(text.utf8)
        let tokens = try Self.tokens(of: bytes)
        for token in tokens.reversed() where token.kind == .parameter {
            guard let number = Int(token.text), parameters.indices.contains(number - 1) else {
                throw QueryError("invalid-function", "the function has no parameter $\(token.text)")
            }
            bytes.replaceSubrange(token.range, with: parameters[number - 1].asQuotedName.utf8)
        }
        let parser = try SQLParser(bytes)
        parser.accept("select")
        let expression = try parser.expression()
        parser.accept(";")
        guard parser.current.kind == .end, !tokens.dropFirst().contains(where: { $0.matches("select") }) else {
            throw QueryError(
                "unsupported",
                "the body of a function in SQL must be one expression without a subquery",
                help: "use a view"
            )
        }
        return (expression, bytes)
    }

    /// Parses the rest of a statement after `DROP FUNCTION`.
    func dropFunction() throws(QueryError) -> Statement.Kind {
        let isOptional = self.accept("if", "exists")
        let name = try self.name()
        // Functions cannot be overloaded, so parameter types are parsed but ignored.
        if !self.accept("(", ")"), self.isAt("(") { _ = try self.parenthesised(self.anyType) }
        return .dropFunction(name, isOptional: isOptional)
    }

    private func incompleteFunction(_ expectation: String) -> QueryError {
        var error = self.unexpected(expectation)
        if error.help.isEmpty { error.help = Self.functionHelp }
        return error
    }
}
