internal import Columns

extension SQLParser {
    private static let pivotWords = Keywords.set("pivot pivot_wider unpivot pivot_longer")
    private static let sampleMethods = Keywords.set("bernoulli system reservoir")

    /// Whether a query starts at the current token, at a place where no expression or table can.
    var isAtQuery: Bool {
        self.isAt("(") || self.isAt(anyOf: Keywords.queryStarts) || self.isAt(anyOf: Self.pivotWords)
            || self.isAt("summarize")
    }

    /// Returns whether a token starts `PIVOT`, `UNPIVOT` or `SUMMARIZE`, although these words can also be names.
    func isAtOperatorQuery(_ distance: Int) -> Bool {
        if self.peek(distance).matches("summarize") {
            let next = self.peek(distance + 1)
            if next.kind == .string || self.isAt(anyOf: Keywords.queryStarts, distance + 1) { return true }
            if next.matches("(") { return self.isAt(anyOf: ["select", "from", "with"], distance + 2) }
            guard next.kind == .word || next.kind == .quotedName, !self.isAt(anyOf: Keywords.reserved, distance + 1),
                !self.isAt(anyOf: Keywords.notAliases, distance + 1)
            else { return false }
            return self.isAt(anyOf: [")", "."], distance + 2) || self.peek(distance + 3).kind == .string
        }
        guard self.isAt(anyOf: Self.pivotWords, distance) else { return false }
        var position = distance + 1
        while self.peek(position).kind != .end, !self.isAt(anyOf: [")", ";", "join"], position) {
            let token = self.peek(position)
            if self.isAt(anyOf: ["on", "using", "group"], position), !self.isAt(anyOf: [".", "within"], position - 1) {
                return true
            }
            if token.matches("("), token.partner <= 0 { break }
            position = (token.matches("(") ? Int(token.partner) - self.index : position) + 1
        }
        return false
    }

    /// Parses `PIVOT table …`, `UNPIVOT table …` or `SUMMARIZE …`, or returns nil for any other query.
    func operatorQuery() throws(QueryError) -> QuerySyntax? {
        guard self.isAt(anyOf: Self.pivotWords) || self.isAt("summarize") else { return nil }
        let isAmbiguous = self.index > 0 && self.peek(-1).matches("(") && self.peek(2).matches(")")
        let keyword = try self.label()
        let table: FromSyntax
        let operation: TableOperatorSyntax
        if keyword.key != "summarize" {
            table = try self.joinedTable()
            let isPivot = keyword.key == "pivot" || keyword.key == "pivot_wider"
            operation = isPivot ? .pivot(try self.pivotClauses()) : .unpivot(try self.unpivotClauses())
        } else if self.isAt(anyOf: Keywords.queryStarts) || self.isAtOperatorQuery(0) {
            let query = try self.query()
            (table, operation) = (
                FromSyntax(source: .query(query, isLateral: false), range: query.range), .summary(keyword: nil)
            )
        } else {
            (table, operation) = (try self.tablePrimary(), .summary(keyword: isAmbiguous ? keyword : nil))
        }
        let range = self.range(from: keyword.range.lowerBound)
        return self.selection(of: [], from: FromSyntax(source: .derived(operation, table), range: range))
    }

    /// Parses the `TABLESAMPLE`, `PIVOT` and `UNPIVOT` clauses that follow a table.
    func operators(after input: FromSyntax) throws(QueryError) -> FromSyntax {
        let operation: TableOperatorSyntax
        if self.accept("tablesample") {
            operation = .sample(try self.sample())
        } else if self.accept("pivot") {
            operation = .pivot(try self.standardPivot())
        } else if self.accept("unpivot") {
            operation = .unpivot(try self.standardUnpivot())
        } else {
            return input
        }
        try self.descend()
        defer { self.depth -= 1 }
        var table = FromSyntax(source: .derived(operation, input), range: self.range(from: input.range.lowerBound))
        if self.accept("as") || self.isAtAlias {
            (table.alias, table.columns) = (try self.name(), try self.optionalNames())
        }
        return try self.operators(after: table)
    }

    private func aliased() throws(QueryError) -> AliasedSyntax {
        let value = try self.expression()
        return AliasedSyntax(value: value, alias: self.accept("as") || self.isAtAlias ? try self.labelOrString() : nil)
    }

    private func pivotKey() throws(QueryError) -> PivotSyntax.Key {
        let start = self.start
        // The key ends before IN, which binds more tightly than a comparison.
        var value = try self.expression(above: .membership)
        if self.isAt(anyOf: ["=", "<>", "<", "<=", ">", ">="]) {
            value = try self.node(
                .compare(self.advance().text),
                [value, self.expression(above: .membership)],
                from: start
            )
        }
        var key = PivotSyntax.Key(value: value)
        guard self.accept("in") else { return key }
        if self.isAtSubquery {
            key.query = try self.subquery()
        } else if self.accept("(", "any") {
            try self.expect(")")
        } else {
            key.values = try self.parenthesised(self.aliased)
        }
        return key
    }

    private func pivotClauses() throws(QueryError) -> PivotSyntax {
        var pivot = PivotSyntax()
        guard self.isAt(anyOf: ["on", "using", "group"]) else { throw self.unexpected("ON, USING or GROUP BY") }
        if self.accept("on") { pivot.keys = try self.list(self.pivotKey) }
        if self.accept("using") { pivot.aggregates = try self.list(self.aliased) }
        if self.accept("group", "by") { pivot.groups = try self.list(self.expression) }
        return pivot
    }

    private func standardPivot() throws(QueryError) -> PivotSyntax {
        try self.expect("(")
        var pivot = PivotSyntax(aggregates: try self.list(self.aliased))
        try self.expect("for")
        repeat {
            pivot.keys.append(try self.pivotKey())
        } while self.acceptSeparator() || self.isAtName || self.isAt("(")
        if self.accept("group", "by") { pivot.groups = try self.list(self.expression) }
        try self.expect(")")
        return pivot
    }

    private func unpivotClauses() throws(QueryError) -> UnpivotSyntax {
        try self.expect("on")
        let entries = try self.list(self.aliased)
        var (name, values) = ("name", ["value"])
        if self.accept("into") {
            try self.expect("name")
            name = try self.labelOrString().text
            if !self.accept("values") { try self.expect("value") }
            values = try (self.isAt("(") ? self.parenthesised(self.labelOrString) : self.labels(self.labelOrString))
                .map(
                    \.text
                )
        }
        return UnpivotSyntax(entries: entries, name: name, values: values, includesNulls: false)
    }

    private func standardUnpivot() throws(QueryError) -> UnpivotSyntax {
        let includesNulls = !self.accept("exclude", "nulls") && self.accept("include", "nulls")
        try self.expect("(")
        let values = self.isAt("(") ? try self.parenthesised(self.labelOrString) : [try self.labelOrString()]
        try self.expect("for")
        let name = try self.labelOrString()
        try self.expect("in")
        let entries = try self.parenthesised(self.aliased)
        try self.expect(")")
        return UnpivotSyntax(
            entries: entries,
            name: name.text,
            values: values.map(\.text),
            includesNulls: includesNulls
        )
    }

    /// Parses the rest of `TABLESAMPLE` or `USING SAMPLE`.
    func sample() throws(QueryError) -> SampleSyntax {
        var method = self.current.kind == .word ? try self.sampleMethod() : nil
        let isParenthesised = self.accept("(")
        let size = isParenthesised && !self.peek(1).matches("%") ? try self.expression() : try self.primary()
        let isPercentage = self.accept("%") || self.accept("percent")
        let isCount = !isPercentage && self.accept("rows")
        var seed: ExpressionSyntax?
        if isParenthesised {
            try self.expect(")")
        } else if self.accept("(") {
            method = try self.sampleMethod()
            if self.accept(",") { seed = try self.expression() }
            try self.expect(")")
        }
        if self.accept("repeatable", "(") {
            seed = try self.expression()
            try self.expect(")")
        }
        // As in PostgreSQL, the argument of BERNOULLI and SYSTEM is a percentage even without a unit.
        if isCount || (!isPercentage && (method == nil || method == "reservoir" || !isParenthesised)) {
            return SampleSyntax(size: size, method: .rows, seed: seed)
        }
        return SampleSyntax(size: size, method: method == "reservoir" ? .exactPercentage : .probability, seed: seed)
    }

    private func sampleMethod() throws(QueryError) -> String {
        guard self.isAt(anyOf: Self.sampleMethods) else { throw self.unexpected("BERNOULLI, SYSTEM or RESERVOIR") }
        return self.advance().text
    }

    /// Parses `COLUMNS(…)` or `*COLUMNS(…)`, or returns nil for any other operand.
    func columnsOperand() throws(QueryError) -> ExpressionSyntax? {
        let start = self.start
        let isUnpacked = self.isAt("*", "columns") && self.peek(2).matches("(") && self.accept("*")
        guard self.accept("columns", "(") else { return nil }
        let selector: ColumnsSyntax.Selector
        if self.accept("[") {
            selector = .names(try self.labels(self.labelOrString))
            try self.expect("]")
        } else if self.peek(1).matches("->") || self.accept("lambda") {
            let parameter = try self.name()
            if !self.accept("->") { try self.expect(":") }
            selector = .predicate(parameter, try self.expression())
        } else {
            selector = .expression(try self.expression())
        }
        try self.expect(")")
        return try self.node(.columns(ColumnsSyntax(selector: selector, isUnpacked: isUnpacked)), from: start)
    }
}
