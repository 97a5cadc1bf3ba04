package import Columns

/// The recursive-descent parser of SQL text.
///
/// It never backtracks, so its running time is linear in the length of the text.
package final class SQLParser {
    package let bytes: [UInt8]
    let tokens: [Token]
    package var index = 0
    var depth = 0

    /// The table that the `SELECT … INTO` of the current statement creates.
    var selectedInto: Name?
    var acceptsInto = false

    /// The unqualified tables that `FROM` clauses have named so far, in lower case.
    var namedTables: [String] = []

    /// The narrow types of the scalar types that have been parsed for the current casts or column.
    var narrowTypes: [(start: Int, type: NarrowType)] = []

    package init(_ bytes: [UInt8]) throws(QueryError) {
        self.bytes = bytes
        self.tokens = try Lexer.tokens(of: bytes)
    }

    /// Parses statements that are separated by semicolons.
    package static func statements(_ bytes: [UInt8]) throws(QueryError) -> [Statement] {
        let parser = try SQLParser(bytes)
        var statements: [Statement] = []
        while parser.current.kind != .end {
            if parser.accept(";") { continue }
            statements += try parser.statementOrSet()
            guard parser.current.kind == .end || parser.accept(";") else {
                throw parser.unexpected("the end of the statement")
            }
        }
        return statements
    }

    /// Returns whether the text entered at an interactive prompt is complete.
    ///
    /// This is the case if the text ends with a semicolon, contains no tokens, or has an error that additional text
    /// cannot fix.
    package static func isComplete(_ bytes: [UInt8]) -> Bool {
        do {
            let tokens = try Lexer.tokens(of: bytes).dropLast()
            let isSet = tokens.count > 2 && tokens[1].matches("statement") && tokens[2].matches("set")
            guard !isSet || tokens[tokens.count - 2].matches("end") else { return false }
            return tokens.last?.matches(";") ?? true
        } catch {
            return error.code != Lexer.unterminatedCode
        }
    }

    package static func tokens(of bytes: [UInt8]) throws(QueryError) -> [Token] { try Lexer.tokens(of: bytes) }

    /// Parses text that consists of one expression.
    package static func expression(_ text: String) throws(QueryError) -> ExpressionSyntax {
        let parser = try SQLParser(Array(text.utf8))
        let expression = try parser.expression()
        guard parser.current.kind == .end else { throw parser.unexpected("the end of the expression") }
        return expression
    }

    /// Parses the name of a type, such as `DECIMAL(12,2)`.
    package static func type(named text: String, allowsNested: Bool = false) throws(QueryError) -> SQLType {
        try self.field("", type: text, allowsNested: allowsNested).type
    }

    /// Returns a field whose type, which may be narrow, is given as text.
    package static func field(_ name: String, type text: String, allowsNested: Bool = true) throws(QueryError) -> Field
    {
        let parser = try SQLParser(Array(text.utf8))
        let type = allowsNested ? try parser.anyType() : try parser.type()
        guard parser.current.kind == .end else { throw parser.unexpected("the end of the type") }
        var field = Field(name, type)
        field.narrow = parser.takeNarrowTypes(from: 0)
        return field
    }
}

extension SQLParser {
    package var current: Token { self.tokens[self.index] }

    /// The position of the current token.
    package var start: Int { Int(self.tokens[self.index].start) }

    package func peek(_ distance: Int) -> Token { self.tokens[min(self.index + distance, self.tokens.count - 1)] }

    /// Returns the range from a position to the end of the last token that was consumed.
    package func range(from start: Int) -> Range<Int> {
        start..<max(start, Int(self.tokens[max(self.index - 1, 0)].end))
    }

    @discardableResult package func advance() -> Token {
        let token = self.current
        if token.kind != .end { self.index += 1 }
        return token
    }

    package func isAt(_ text: String) -> Bool { self.tokens[self.index].matches(text) }

    package func isAt(_ first: String, _ second: String) -> Bool { self.isAt(first) && self.peek(1).matches(second) }

    package func isAt(anyOf texts: Set<String>, _ distance: Int = 0) -> Bool {
        let token = self.peek(distance)
        return (token.kind == .word || token.kind == .symbol) && texts.contains(token.text)
    }

    @discardableResult package func accept(_ text: String) -> Bool {
        guard self.isAt(text) else { return false }
        self.index += 1
        return true
    }

    @discardableResult package func accept(_ first: String, _ second: String) -> Bool {
        guard self.isAt(first, second) else { return false }
        self.index += 2
        return true
    }

    package func expect(_ text: String) throws(QueryError) {
        guard !self.accept(text) else { return }
        throw self.unexpected(text.first?.isLetter == true ? text.uppercased() : "'\(text)'")
    }

    /// Fails if the current token is the keyword that starts an unsupported feature.
    func refuse(_ keyword: String, _ feature: String, _ help: String) throws(QueryError) {
        if self.isAt(keyword) { throw self.unsupported(feature, help) }
    }

    /// Enters one level of recursion and checks the depth limit.
    ///
    /// The caller must decrement ``depth`` afterwards.
    func descend() throws(QueryError) {
        guard self.depth < SQLLimits.nesting else { throw .nestedTooDeeply(at: self.current.range) }
        self.depth += 1
    }

    package func list<Element>(_ element: () throws(QueryError) -> Element) throws(QueryError) -> [Element] {
        var elements: [Element] = []
        repeat { elements.append(try element()) } while self.acceptSeparator()
        return elements
    }

    /// Parses a list of names that may be reserved words, so that no keyword ends it after a comma.
    func labels<Element>(_ element: () throws(QueryError) -> Element) throws(QueryError) -> [Element] {
        var elements: [Element] = []
        repeat { elements.append(try element()) } while self.accept(",") && !self.isAtCloser(0)
        return elements
    }

    /// Consumes a comma, and returns whether another element follows it, because a list may end with a comma.
    func acceptSeparator() -> Bool { self.accept(",") && !self.isAtCloser(0) && !self.isAtClause }

    private func isAtCloser(_ distance: Int) -> Bool {
        self.peek(distance).kind == .end || self.isAt(anyOf: Keywords.closers, distance)
    }

    /// Whether the current word starts a clause, rather than being a name.
    private var isAtClause: Bool {
        guard self.current.kind == .word else { return false }
        switch self.current.text {
        case "offset": return self.peek(1).kind == .number || self.peek(1).kind == .parameter
        case "window": return self.peek(2).matches("as") && self.peek(3).matches("(")
        case "union" where self.peek(1).matches("from"): return true
        // A reserved word that was meant as a column must get the advice to quote it.
        default:
            return self.isAt(anyOf: Keywords.clauseStarts) && !self.isAtCloser(1)
                && !self.isAt(anyOf: Keywords.nameSuccessors, 1)
        }
    }

    package func parenthesised<Element>(_ element: () throws(QueryError) -> Element) throws(QueryError) -> [Element] {
        try self.expect("(")
        var elements: [Element] = []
        repeat { elements.append(try element()) } while self.accept(",") && !self.isAt(")")
        guard self.accept(")") else { throw self.unexpected("',' or ')'") }
        return elements
    }

    var isAtName: Bool {
        let token = self.current
        return token.kind == .quotedName || (token.kind == .word && !Keywords.reserved.contains(token.text))
    }

    var isAtAlias: Bool { self.isAtName && !self.isAt(anyOf: Keywords.notAliases) }

    func name() throws(QueryError) -> Name {
        guard self.isAtName else { throw self.unexpected("a name", canBeName: true) }
        return try self.label()
    }

    /// Parses an identifier, allowing reserved words.
    func label() throws(QueryError) -> Name {
        guard self.current.kind == .word || self.current.kind == .quotedName else { throw self.unexpected("a name") }
        let token = self.advance()
        guard token.kind == .word else { return Name(token.text, at: token.range, isQuoted: true) }
        return Name(String(decoding: self.bytes[token.range], as: UTF8.self), at: token.range)
    }

    /// Parses a name that may also be written as a string.
    func labelOrString() throws(QueryError) -> Name {
        guard self.current.kind == .string else { return try self.label() }
        let token = self.advance()
        return Name(token.text, at: token.range, isQuoted: true)
    }

    func optionalNames() throws(QueryError) -> [Name] { self.isAt("(") ? try self.parenthesised(self.name) : [] }

    package func unsupported(_ feature: String, _ help: String) -> QueryError {
        .unsupportedSyntax(feature, help, at: self.current.range)
    }

    /// Returns a syntax error for the current token, or for a preceding misspelt keyword that was parsed as an alias.
    package func unexpected(_ expectation: String, canBeName: Bool = false) -> QueryError {
        let token = self.current
        let shown = String(decoding: self.bytes[token.range].prefix(40), as: UTF8.self)
        let found = token.kind == .end ? "the end of the text" : token.kind == .string ? shown : "'\(shown)'"
        var error = QueryError("syntax", "expected \(expectation), but found \(found)", at: token.range)
        for candidate in self.tokens[max(self.index - 1, 0)...self.index] where candidate.kind == .word {
            let word = candidate.text
            guard word.utf8.count > 3, !Keywords.reserved.contains(word), !Keywords.notAliases.contains(word),
                let keyword = Spelling.nearest(to: word, among: Keywords.suggestions), keyword.lowercased() != word
            else { continue }
            let written = String(decoding: self.bytes[candidate.range], as: UTF8.self)
            error.help = "did you mean \(keyword) instead of '\(written)'?"
            error.range = candidate.range
            return error
        }
        if canBeName, token.kind == .word {
            error.help = "\(token.text.uppercased()) is a reserved word; to use it as a name, write \"\(shown)\""
        } else if self.index > 0, self.isAt("select") || self.isAt("create") || self.isAt("insert") {
            error.help = "end each statement with a semicolon, and put a subquery in parentheses"
        }
        return error
    }
}
