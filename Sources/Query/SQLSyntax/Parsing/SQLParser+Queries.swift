internal import Columns

extension SQLParser {
    /// Whether the current token is the opening parenthesis of a subquery, rather than of an expression or a join.
    var isAtSubquery: Bool {
        var distance = 0
        while self.peek(distance).matches("(") {
            let partner = Int(self.peek(distance).partner)
            if distance > 0, partner > 0, !self.isAt(anyOf: Keywords.queryContinuations, partner + 1 - self.index) {
                return false
            }
            distance += 1
        }
        if distance > 0, self.isAtOperatorQuery(distance) { return true }
        guard distance > 0, self.isAt(anyOf: Keywords.queryStarts, distance) else { return false }
        return !self.peek(distance).matches("values") || self.peek(distance + 1).matches("(")
    }

    func subquery() throws(QueryError) -> QuerySyntax {
        try self.expect("(")
        let query = try self.query()
        try self.expect(")")
        return query
    }

    /// Parses `WITH …`, if it is present.
    func withClause() throws(QueryError) -> [CommonTableSyntax] {
        guard self.accept("with") else { return [] }
        let isRecursive = self.accept("recursive")
        var tables: [CommonTableSyntax] = []
        repeat {
            tables.append(try self.commonTable(isRecursive: isRecursive))
        } while self.acceptSeparator() && !self.isAt("insert", "into")
        try self.refuseStatement()
        return tables
    }

    /// Parses a query, or its rest if the caller has parsed its `WITH` clause from `position` on.
    func query(with written: [CommonTableSyntax]? = nil, from position: Int? = nil) throws(QueryError) -> QuerySyntax {
        try self.descend()
        defer { self.depth -= 1 }
        let start = position ?? self.start
        let commonTables = if let written { written } else { try self.withClause() }
        let body = try self.setOperations(isIntersection: false)
        return try self.modified(body, commonTables: commonTables, from: start)
    }

    /// Parses the clauses that follow the body of a query, such as `ORDER BY` and `LIMIT`.
    private func modified(
        _ body: QuerySyntax,
        commonTables: [CommonTableSyntax],
        from start: Int
    ) throws(QueryError) -> QuerySyntax {
        let order = try self.orderClause()
        var limit: ExpressionSyntax?
        var offset: ExpressionSyntax?
        var keepsTies = false
        while true {
            if limit == nil, self.isAt("limit") || self.isAt("fetch") {
                limit = try self.limit()
                keepsTies = self.accept("with", "ties")
            } else if offset == nil, self.accept("offset") {
                offset = try self.expression()
                _ = self.accept("rows") || self.accept("row")
            } else {
                break
            }
        }
        try self.refuse("for", "FOR UPDATE", "remove it; Weir's SQL has no transactions")
        if commonTables.isEmpty, order.isEmpty, limit == nil, offset == nil { return body }
        return QuerySyntax(
            body.isPlain ? body.body : .nested(body),
            commonTables: commonTables,
            order: order,
            limit: limit,
            offset: offset,
            keepsTies: keepsTies,
            at: self.range(from: start)
        )
    }

    private func limit() throws(QueryError) -> ExpressionSyntax {
        let start = self.start
        if self.accept("limit", "all") { return try self.node(.null, from: start) }
        if self.accept("limit") {
            if self.peek(1).matches("percent") || (self.peek(1).matches("%") && self.peek(2).kind != .number) {
                throw self.unsupported("a percentage in LIMIT", "use QUALIFY percent_rank() OVER (…) < fraction")
            }
            let count = try self.expression()
            try self.refuse(",", "LIMIT offset, count", "write LIMIT count OFFSET offset")
            return count
        }
        self.advance()
        guard self.accept("first") || self.accept("next") else { throw self.unexpected("FIRST or NEXT") }
        let count =
            self.isAt("row") || self.isAt("rows") ? try self.node(.number("1"), from: start) : try self.expression()
        guard self.accept("rows") || self.accept("row") else { throw self.unexpected("ROWS") }
        if !self.isAt("with", "ties") { try self.expect("only") }
        return count
    }

    private func commonTable(isRecursive: Bool) throws(QueryError) -> CommonTableSyntax {
        let name = try self.name()
        let columns = try self.optionalNames()
        try self.refuse("using", "USING KEY", "keep all rows, and select the last one of each key afterwards")
        try self.expect("as")
        let hint: Bool? = self.accept("materialized") ? true : self.accept("not", "materialized") ? false : nil
        if self.isAt("("), self.isAt(anyOf: ["update", "delete", "merge"], 1) {
            self.advance()
            try self.refuseStatement()
        }
        let first = self.namedTables.count
        let query = try self.subquery()
        try self.refuse("search", "SEARCH", "compute the depth or the path in a column, and order by it")
        try self.refuse("cycle", "CYCLE", "use UNION, or keep the path in a column and test it in WHERE")
        return CommonTableSyntax(
            name: name,
            columns: columns,
            isMaterialised: hint,
            query: query,
            references: isRecursive ? Set(self.namedTables[first...]) : []
        )
    }

    /// Parses a chain of `INTERSECT`, or a chain of `UNION` and `EXCEPT`, which bind less tightly.
    private func setOperations(isIntersection: Bool) throws(QueryError) -> QuerySyntax {
        let start = self.start
        let first = isIntersection ? try self.simpleQuery() : try self.setOperations(isIntersection: true)
        var rest: [SetOperationSyntax] = []
        while self.current.kind == .word, let kind = SetOperationSyntax.Kind(rawValue: self.current.text),
            (kind == .intersect) == isIntersection
        {
            self.advance()
            let isAll = self.accept("all")
            if !isAll { self.accept("distinct") }
            let isByName = kind == .union && self.accept("by", "name")
            let query = isIntersection ? try self.simpleQuery() : try self.setOperations(isIntersection: true)
            rest.append(SetOperationSyntax(kind: kind, isAll: isAll, isByName: isByName, query: query))
        }
        return rest.isEmpty ? first : QuerySyntax(.combined(first, rest), at: self.range(from: start))
    }

    private func simpleQuery() throws(QueryError) -> QuerySyntax {
        let start = self.start
        if self.isAt("(") { return try self.subquery() }
        if self.accept("table") { return try self.wholeTable() }
        if self.accept("values") { return QuerySyntax(.values(try self.list(self.row)), at: self.range(from: start)) }
        if let query = try self.operatorQuery() { return query }
        guard self.isAt("select") || self.isAt("from") else { throw self.unexpected("SELECT") }
        return QuerySyntax(.select(try self.select()), at: self.range(from: start))
    }

    private func row() throws(QueryError) -> [ExpressionSyntax] { try self.parenthesised(self.expression) }

    /// Parses a table, path or table function as a query that selects all of its rows.
    func wholeTable() throws(QueryError) -> QuerySyntax { self.selection(of: [], from: try self.tablePrimary()) }

    /// Returns a query that selects the given columns of a table, or all columns if the list is empty.
    func selection(of columns: [Name], from table: FromSyntax) -> QuerySyntax {
        var select = SelectSyntax()
        select.from = [table]
        select.items = columns.map { (ExpressionSyntax(.column([$0]), [], source: self.bytes[$0.range]), nil) }
        if columns.isEmpty { select.items = [(self.implicitStar(at: table.range), nil)] }
        return QuerySyntax(.select(select), at: table.range)
    }

    private func implicitStar(at range: Range<Int>) -> ExpressionSyntax {
        ExpressionSyntax(.star(StarSyntax()), [], source: self.bytes[range])
    }

    private func select() throws(QueryError) -> SelectSyntax {
        var select = SelectSyntax()
        let first = self.current.range
        if self.accept("from") { select.from = try self.list(self.joinedTable) }
        if self.isAt("select", "from"), self.index > 1, self.peek(-2).matches("exists") {
            self.advance()
            select.items = [(try self.node(.null, from: first.lowerBound), nil)]
        } else if self.accept("select") {
            try self.selectList(&select)
        } else {
            select.items = [(self.implicitStar(at: first), nil)]
        }
        if self.acceptsInto, self.depth == 1, self.selectedInto == nil, self.accept("into") {
            if !self.peek(1).matches("from") { _ = self.accept("temp") || self.accept("temporary") }
            self.accept("table")
            self.selectedInto = try self.tableName()
        }
        if select.from.isEmpty, self.accept("from") { select.from = try self.list(self.joinedTable) }
        if self.accept("using", "sample") { select.sample = try self.sample() }
        if self.accept("where") { select.filter = try self.expression() }
        if self.accept("group") { try self.groupClause(&select) }
        if self.accept("having") { select.having = try self.expression() }
        if self.accept("window") { select.windows = try self.list(self.namedWindow) }
        if self.accept("qualify") { select.qualify = try self.expression() }
        if select.windows.isEmpty, self.accept("window") { select.windows = try self.list(self.namedWindow) }
        if select.sample == nil, self.accept("using", "sample") { select.sample = try self.sample() }
        return select
    }

    private func selectList(_ select: inout SelectSyntax) throws(QueryError) {
        if self.accept("distinct", "on") {
            select.distinctOn = try self.row()
        } else if !self.accept("all") {
            select.isDistinct = self.accept("distinct")
        }
        if self.isAt("top"), self.peek(1).kind == .number || self.peek(1).matches("(") {
            throw self.unsupported("TOP", "write LIMIT at the end of the query")
        }
        repeat {
            var alias = self.peek(1).matches(":") ? try self.labelOrString() : nil
            if alias != nil { self.advance() }
            let value = try self.expression()
            if self.accept("as") {
                alias = try self.labelOrString()
            } else if self.isAtAlias {
                alias = try self.label()
            }
            select.items.append((value, alias))
        } while self.acceptSeparator()
    }

    private func namedWindow() throws(QueryError) -> (name: Name, window: WindowSyntax) {
        let name = try self.name()
        try self.expect("as")
        return (name, try self.window())
    }

    private func groupClause(_ select: inout SelectSyntax) throws(QueryError) {
        try self.expect("by")
        select.groupsByAll = self.accept("all")
        guard !select.groupsByAll else { return }
        select.hasDistinctSets = self.accept("distinct")
        repeat { select.groups.append(try self.grouping()) } while self.acceptSeparator()
        let keys: [[ExpressionSyntax]] = select.groups.compactMap { if case .keys(let keys) = $0 { keys } else { nil } }
        if keys.count == select.groups.count, self.accept("with", "rollup") { select.groups = [.rollup(keys)] }
    }

    /// Skips a `COLLATE` clause that asks for the ordering by bytes, which is the only one.
    func skipByteCollation() {
        guard self.isAt("collate") else { return }
        let distance = 1 + self.systemPrefix(at: 1)
        if ["c", "posix", "binary", "ucs_basic", "default"].contains(self.peek(distance).text.lowercased()) {
            self.index += distance + 1
        }
    }

    private func grouping() throws(QueryError) -> GroupingSyntax {
        if self.accept("grouping", "sets") { return .sets(try self.parenthesised(self.grouping)) }
        guard self.isAt("rollup", "(") || self.isAt("cube", "(") else { return .keys(try self.groupingKeys()) }
        let isCube = self.advance().text == "cube"
        let elements = try self.parenthesised(self.groupingKeys)
        return isCube ? .cube(elements) : .rollup(elements)
    }

    private func groupingKeys() throws(QueryError) -> [ExpressionSyntax] {
        if self.accept("(", ")") { return [] }
        let key = try self.expression()
        if case .row = key.kind { return key.operands }
        return [key]
    }

    func orderClause() throws(QueryError) -> [OrderSyntax] {
        guard self.accept("order") else { return [] }
        try self.expect("by")
        return try self.list(self.orderKey)
    }

    func orderKey() throws(QueryError) -> OrderSyntax {
        var key = OrderSyntax(expression: self.accept("all") ? nil : try self.expression())
        if !self.accept("asc"), !self.accept("using", "<") {
            key.isDescending = self.accept("desc") || self.accept("using", ">")
        }
        guard self.accept("nulls") else { return key }
        key.areNullsFirst = self.isAt("first")
        guard self.accept("first") || self.accept("last") else { throw self.unexpected("FIRST or LAST") }
        return key
    }
}

extension SQLParser {
    func joinedTable() throws(QueryError) -> FromSyntax {
        let start = self.start
        let first = try self.aliasedTable()
        var joins: [JoinSyntax] = []
        while let join = try self.join() { joins.append(join) }
        return joins.isEmpty ? first : FromSyntax(source: .joined(first, joins), range: self.range(from: start))
    }

    private func join() throws(QueryError) -> JoinSyntax? {
        try self.descend()
        defer { self.depth -= 1 }
        if self.accept("asof") {
            guard var join = try self.join() else { throw self.unexpected("JOIN") }
            join.isAsOf = true
            return join
        }
        if self.accept("positional", "join") {
            return JoinSyntax(kind: .full, right: try self.aliasedTable(), condition: .positional)
        }
        if self.peek(1).matches("apply") { throw self.unsupported("APPLY", "use JOIN LATERAL (…) ON true") }
        if self.accept("cross") {
            try self.expect("join")
            return JoinSyntax(kind: .inner, right: try self.aliasedTable(), condition: .always)
        }
        let isNatural = self.accept("natural")
        if self.isAt("left", "semi") || self.isAt("left", "anti") { self.advance() }
        let written = self.current.kind == .word ? JoinSyntax.Kind(rawValue: self.current.text) : nil
        guard isNatural || written != nil || self.isAt("join") else { return nil }
        if written != nil { self.advance() }
        if written == .left || written == .right || written == .full { self.accept("outer") }
        try self.expect("join")
        let kind = written ?? .inner
        var right = try self.aliasedTable()
        if isNatural { return JoinSyntax(kind: kind, right: right, condition: .natural) }
        right = try self.nestedJoins(after: right)
        if self.accept("using") {
            return JoinSyntax(kind: kind, right: right, condition: .using(try self.parenthesised(self.name)))
        }
        guard self.accept("on") else { throw self.unexpected("ON or USING (or write CROSS JOIN)") }
        return JoinSyntax(kind: kind, right: right, condition: .on(try self.expression()))
    }

    /// Parses the nested joins in `a JOIN b JOIN c ON x ON y`.
    private func nestedJoins(after first: FromSyntax) throws(QueryError) -> FromSyntax {
        if self.isAt("on") || self.isAt("using") { return first }
        var joins: [JoinSyntax] = []
        while let join = try self.join() { joins.append(join) }
        return FromSyntax(source: .joined(first, joins), range: self.range(from: first.range.lowerBound))
    }

    private func aliasedTable() throws(QueryError) -> FromSyntax {
        var table = try self.tablePrimary()
        if self.isAt("with", "ordinality") {
            throw self.unsupported("WITH ORDINALITY without a set-returning function", "use row_number() OVER ()")
        }
        if self.accept("for", "system_time") {
            guard self.accept("as", "of") else { throw self.unexpected("AS OF") }
            table.systemTime = try self.expression()
        }
        if case .setFunction(.records, _, _, _) = table.source {
            try self.recordColumns(of: &table)
        } else if self.accept("as") || self.isAtAlias {
            table.alias = try self.name()
            table.columns = try self.optionalNames()
        }
        try self.refuse("match_recognize", "MATCH_RECOGNIZE", "use the window function lag, or a join on a time range")
        return try self.operators(after: table)
    }

    func tablePrimary() throws(QueryError) -> FromSyntax {
        let start = self.start
        let isLateral = self.accept("lateral")
        if self.peek(3).matches("(") { self.index += self.systemPrefix() }
        let source: FromSyntax.Source
        if self.isAtSubquery {
            source = .query(try self.subquery(), isLateral: isLateral)
        } else if self.accept("(") {
            try self.descend()
            defer { self.depth -= 1 }
            source = .joined(try self.joinedTable(), [])
            try self.expect(")")
        } else if self.current.kind == .string || self.current.kind == .parameter {
            source = .path(try self.path())
        } else if self.isAt("values", "(") {
            source = .query(try self.simpleQuery(), isLateral: isLateral)
        } else if self.accept("table", "(") {
            source = try self.tableFunction()
            try self.expect(")")
        } else if self.peek(1).matches("(") {
            source = try self.tableFunction()
        } else {
            guard self.isAtName else { throw self.unexpected("a table or a path in single quotes", canBeName: true) }
            let name = try self.tableName()
            if name.schema == nil { self.namedTables.append(name.key) }
            source = .named(name)
        }
        return FromSyntax(source: source, range: self.range(from: start), call: self.scalarCall(source))
    }

    func unnestArgument() throws(QueryError) -> ExpressionSyntax {
        try self.expect("(")
        let array = try self.unnestOperand(after: self.expression())
        try self.expect(")")
        return array
    }

    private func tableFunction() throws(QueryError) -> FromSyntax.Source {
        if let function = try self.setFunction() { return function }
        if let window = try self.timeWindow() { return window }
        if self.accept("unnest") {
            return .unnest(try self.unnestArgument(), hasOrdinality: self.accept("with", "ordinality"))
        }
        let name = try self.name()
        try self.expect("(")
        var arguments: [OptionSyntax.Value] = []
        var options: [OptionSyntax] = []
        while !self.isAt(")") {
            if self.isAt(anyOf: ["=", "=>", ":="], 1) {
                let option = try self.labelOrString()
                self.advance()
                options.append(OptionSyntax(name: option, value: try self.optionValue()))
            } else {
                arguments.append(try self.optionValue())
            }
            guard self.accept(",") else { break }
        }
        guard self.accept(")") else { throw self.unexpected("',' or ')'") }
        return .function(name, arguments: arguments, options: options)
    }
}
