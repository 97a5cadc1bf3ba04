internal import Columns

extension SQLParser {
    private static let windowFunctions = Keywords.set("tumble hop cumulate session")

    /// Parses a statement, or the statements between `EXECUTE STATEMENT SET BEGIN` and `END`.
    ///
    /// A statement set needs no syntax node, because consecutive `INSERT` statements already form one job.
    func statementOrSet() throws(QueryError) -> [Statement] {
        if self.accept("execute", "statement") {
            try self.expect("set")
            try self.expect("begin")
        } else if self.accept("begin", "statement") {
            try self.expect("set")
        } else {
            if self.isAt("execute", "insert") { self.advance() }
            return [try self.statement()]
        }
        var statements: [Statement] = []
        while !self.accept("end") {
            if self.accept(";") { continue }
            guard self.isAt("insert") || self.isAt("copy") else { throw self.unexpected("INSERT or END") }
            statements.append(try self.statement())
            guard self.isAt(";") || self.isAt("end") else { throw self.unexpected("the end of the statement") }
        }
        return statements
    }

    /// Parses the rest of `SET name = value`, whose name may be a string or contain dots and hyphens.
    func setting() throws(QueryError) -> Statement.Kind {
        let start = self.start
        var text = try self.labelOrString().text
        while self.isAt(".") || self.isAt("-") { text += self.advance().text + (try self.label().text) }
        let name = Name(text, at: self.range(from: start))
        guard self.accept("=") || self.accept("to") else {
            let help = "write SET name = 'value'"
            throw .unsupportedSyntax("this form of SET", help, at: name.range)
        }
        guard self.current.kind == .word, self.peek(1).matches(";") || self.peek(1).kind == .end else {
            return .set(name, try self.expression())
        }
        let word = self.advance()
        return .set(name, try self.node(.string(word.text), from: Int(word.start)))
    }

    /// Parses `WATERMARK FOR column AS expression`.
    func watermark(of table: inout TableSyntax) throws(QueryError) {
        guard table.watermark == nil else {
            throw QueryError(
                "syntax",
                "a table can have only one watermark",
                help: "remove one of the WATERMARK clauses",
                at: self.current.range
            )
        }
        self.index += 2
        let column = try self.name()
        try self.expect("as")
        table.watermark = (column, try self.expression())
    }

    /// Parses the rest of `METADATA [FROM 'key'] [VIRTUAL]`.
    func metadata(of column: inout ColumnSyntax) throws(QueryError) {
        column.metadata = self.accept("from") ? try self.labelOrString().text : column.name.key
        column.isVirtual = self.accept("virtual")
    }

    func skipComment() {
        if self.isAt("comment"), self.peek(1).kind == .string { self.index += 2 }
    }

    /// Parses a call of `tumble`, `hop`, `cumulate` or `session`, or returns nil if there is none.
    func timeWindow() throws(QueryError) -> FromSyntax.Source? {
        guard self.isAt(anyOf: Self.windowFunctions) else { return nil }
        try self.descend()
        defer { self.depth -= 1 }
        let function = try self.label()
        let lengths =
            switch function.key {
            case "tumble": ["size", "offset"]
            case "hop": ["slide", "size", "offset"]
            case "cumulate": ["step", "size", "offset"]
            default: ["gap"]
            }
        let parameters = ["data", "timecol"] + lengths
        var (table, time, partition): (FromSyntax?, Name?, [ExpressionSyntax]) = (nil, nil, [])
        var (values, seen) = ([String: ExpressionSyntax](), Set<String>())
        try self.expect("(")
        repeat {
            if self.isAt("partition", "by") {
                partition += try self.partition(isLast: table != nil && time != nil)
                continue
            }
            let name = try self.parameter(among: parameters, seen: &seen, of: function)
            if name == "data" {
                table = try self.windowInput()
            } else if name == "timecol" {
                time = try self.timeColumn()
            } else {
                values[name] = try self.expression()
            }
            if self.isAt("partition", "by") { partition += try self.partition(isLast: time != nil) }
        } while self.acceptSeparator()
        guard self.accept(")") else { throw self.unexpected("',' or ')'") }
        let given = lengths.prefix { values[$0] != nil }.compactMap { values[$0] }
        guard let table, let time, given.count == values.count else { throw Self.usage(of: function) }
        return .timeWindow(
            TimeWindowSyntax(function: function, time: time, lengths: given, partition: partition),
            table
        )
    }

    private static func usage(of function: Name) -> QueryError {
        QueryError(
            "argument-count",
            "the arguments of \(function.key) are not valid",
            help: "write " + TimeWindowSyntax.usage(of: function.key),
            at: function.range
        )
    }

    /// Returns the parameter name for the next argument, either written explicitly before `=>` or implied by its
    /// position.
    private func parameter(
        among names: [String],
        seen: inout Set<String>,
        of function: Name
    ) throws(QueryError) -> String {
        var name = names.first { !seen.contains($0) }
        if self.isAt(anyOf: ["=>", ":="], 1) {
            let written = try self.label()
            self.advance()
            name = written.key == "time_col" ? "timecol" : written.key
        }
        guard let name, names.contains(name), seen.insert(name).inserted else { throw Self.usage(of: function) }
        return name
    }

    private func windowInput() throws(QueryError) -> FromSyntax {
        if self.isAt("table"), !self.peek(1).matches("(") || self.isAt(anyOf: Keywords.queryStarts, 2) {
            self.advance()
        }
        return try self.tablePrimary()
    }

    private func timeColumn() throws(QueryError) -> Name {
        let isWrapped = self.accept("descriptor", "(")
        if self.isAt("proctime", "(") {
            throw self.unsupported("PROCTIME() as the column of a window", "declare a column such as pt AS PROCTIME()")
        }
        var name = try self.name()
        if self.accept(".") { name = try self.label() }
        if isWrapped { try self.expect(")") }
        return name
    }

    /// Parses `PARTITION BY`.
    ///
    /// If the keys have no parentheses and this is not the last argument, they end before the time column.
    private func partition(isLast: Bool) throws(QueryError) -> [ExpressionSyntax] {
        self.index += 2
        if self.isAt("(") { return try self.parenthesised(self.expression) }
        var keys = [try self.expression()]
        while self.isAt(","), self.peek(1).kind == .word || self.peek(1).kind == .quotedName {
            let isKey = self.peek(2).matches(",") && self.peek(3).kind != .string && !self.peek(3).matches("interval")
            guard isKey || (isLast && self.peek(2).matches(")")) else { break }
            self.advance()
            keys.append(try self.expression())
        }
        return keys
    }
}
