internal import Columns

extension SQLParser {
    /// The suggested alternative to each unsupported statement.
    private static let alternatives: [(words: Set<String>, help: String)] = [
        (Keywords.set("update delete merge truncate alter"), replacementHelp),
        (
            Keywords.set("begin start commit rollback abort savepoint"),
            "Weir's SQL has no transactions; each statement takes effect on its own"
        ),
        (Keywords.set("reset pragma"), "use SET, or a command-line option"),
        (Keywords.set("prepare execute deallocate"), "use $name parameters"),
        (Keywords.set("attach detach install load"), "read files with FROM 'path'"),
        (Keywords.set("grant revoke vacuum analyze call comment checkpoint"), "remove the statement"),
    ]

    private static let explainOptions = Keywords.set(
        "analyze analyse verbose costs settings buffers timing summary format"
    )
    private static let replacementHelp = "compute the new contents with CREATE OR REPLACE TABLE … AS SELECT …"
    private static let likeHelp = "list the columns and options of the other table"

    func statement() throws(QueryError) -> Statement {
        let start = self.start
        let kind = try self.statementKind()
        return Statement(kind: kind, range: self.range(from: start), source: self.bytes)
    }

    private func statementKind() throws(QueryError) -> Statement.Kind {
        if self.isAtQuery { return try self.queryStatement() }
        try self.refuseSequenceStatement()
        if let statement = try self.schemaStatement() { return statement }
        if let statement = try self.storedStatement() { return .stored(statement) }
        if self.accept("create") { return try self.create() }
        if let kind = try self.zoneStatement() { return kind }
        if self.accept("set") { return try self.setting() }
        if self.accept("drop") { return try self.drop() }
        if self.accept("insert") { return try self.insert() }
        if self.accept("copy") { return try self.copy() }
        if self.accept("explain") { return try self.explain() }
        if self.accept("describe") || self.accept("desc") { return .describe(try self.queryOrTable()) }
        if self.accept("show") {
            self.accept("all")
            try self.refuse(
                "jobs",
                "SHOW JOBS",
                "run weir jobs, or query weir.views for the jobs of materialized views"
            )
            try self.expect("tables")
            return .showTables
        }
        try self.refuseStatement()
        throw self.unexpected("a statement such as SELECT")
    }

    /// Parses a query, `SELECT … INTO` or `WITH … INSERT`.
    private func queryStatement() throws(QueryError) -> Statement.Kind {
        let start = self.start
        let tables = try self.withClause()
        if self.accept("insert"), case .insert(let table, let columns, let rows) = try self.insert() {
            return .insert(table, columns: columns, QuerySyntax(.nested(rows), commonTables: tables, at: rows.range))
        }
        self.acceptsInto = true
        defer { self.acceptsInto = false }
        let query = try self.query(with: tables, from: start)
        guard let name = self.selectedInto.take() else { return .query(query) }
        return .createTable(CreationSyntax(name: name, replaces: false, isOptional: false), TableSyntax(query: query))
    }

    func refuseStatement() throws(QueryError) {
        for (words, help) in Self.alternatives where self.isAt(anyOf: words) {
            throw self.unsupported(self.current.text.uppercased(), help)
        }
    }

    private func explain() throws(QueryError) -> Statement.Kind {
        var isAnalysed = self.accept("analyze") || self.accept("analyse")
        if !isAnalysed, self.isAt("("), self.isAt(anyOf: Self.explainOptions, 1) {
            isAnalysed = try self.parenthesised(self.explainOption).contains(true)
        }
        self.accept("verbose")
        guard !self.isAt("explain") else { throw self.unexpected("a query") }
        return .explain(try self.statement(), isAnalysed: isAnalysed)
    }

    /// Parses an option of `EXPLAIN`, and returns whether it enables `ANALYZE`, the only one that has an effect.
    private func explainOption() throws(QueryError) -> Bool {
        guard self.isAt(anyOf: Self.explainOptions) else { throw self.unexpected("an option of EXPLAIN") }
        let name = self.advance().text
        guard name != "format" || self.accept("text") else { throw self.unsupported("this format", "use FORMAT TEXT") }
        if self.accept("false") || self.accept("off") { return false }
        _ = self.accept("true") || self.accept("on")
        return name == "analyze" || name == "analyse"
    }

    private func queryOrTable() throws(QueryError) -> QuerySyntax {
        self.isAt("(") || self.isAt(anyOf: Keywords.queryStarts) || self.isAtOperatorQuery(0)
            ? try self.query() : try self.wholeTable()
    }

    private func create() throws(QueryError) -> Statement.Kind {
        let replaces = self.accept("or", "replace")
        if self.isAt(anyOf: ["local", "global"]), self.isAt(anyOf: ["temp", "temporary"], 1) { self.advance() }
        _ = self.accept("temp") || self.accept("temporary")
        if self.accept("function") { return try self.createFunction(replaces: replaces) }
        if self.accept("index") { return try self.createIndex() }
        if self.isAt("unique", "index") { throw self.unsupported("CREATE UNIQUE INDEX", "declare a PRIMARY KEY") }
        try self.refuse("materialized", "a temporary materialized view", "use CREATE TEMPORARY TABLE … AS")
        try self.refuse("external", "CREATE EXTERNAL TABLE", "use CREATE TABLE … WITH (path = '…')")
        if self.isAt(anyOf: Keywords.set("macro procedure trigger type")) {
            let feature = "CREATE \(self.current.text.uppercased())"
            throw self.unsupported(feature, "only schemas, tables, views and functions can be created")
        }
        let isRecursive = self.accept("recursive", "view")
        let isView = isRecursive || self.accept("view")
        guard isView || self.accept("table") else { throw self.unexpected("TABLE or VIEW") }
        let creation = try self.creation(replaces: replaces, self.tableName)
        guard isView else { return .createTable(creation, try self.tableBody()) }
        let columns = try self.optionalNames()
        try self.expect("as")
        let query = try self.query()
        guard isRecursive else { return .createView(creation, columns: columns, query) }
        let name = Name(creation.name.text, at: creation.name.range)
        let table = CommonTableSyntax(
            name: name,
            columns: columns,
            isMaterialised: nil,
            query: query,
            references: [name.key]
        )
        let rows = self.selection(of: [], from: FromSyntax(source: .named(name), range: name.range))
        return .createView(creation, columns: [], QuerySyntax(rows.body, commonTables: [table], at: query.range))
    }

    private func createIndex() throws(QueryError) -> Statement.Kind {
        if self.accept("if", "not") { try self.expect("exists") }
        if !self.isAt("on") { _ = try self.name() }
        try self.expect("on")
        let table = try self.tableName()
        if self.accept("using") { _ = try self.name() }
        _ = try self.parenthesised(self.orderKey)
        return .createIndex(table: table)
    }

    private func tableBody() throws(QueryError) -> TableSyntax {
        var table = TableSyntax()
        if self.isAt("("), self.tokens[Int(self.current.partner) + 1].matches("as") {
            table.queryColumns = try self.optionalNames()
        } else if self.accept("(") {
            repeat { try self.tableElement(&table) } while self.accept(",") && !self.isAt(")")
            guard self.accept(")") else { throw self.unexpected("',' or ')'") }
        }
        if self.accept("on", "commit"), !self.accept("preserve", "rows") { throw self.unexpected("PRESERVE ROWS") }
        self.skipComment()
        let partitioning = try self.partitionedBy()
        try self.refuse("like", "CREATE TABLE … LIKE", Self.likeHelp)
        if self.accept("with") {
            table.options = try self.parenthesised(self.option) + partitioning
            try self.refuse("like", "CREATE TABLE … LIKE", Self.likeHelp)
            try self.refuse("as", "CREATE TABLE … WITH (…) AS", "write the rows with COPY (query) TO 'path'")
        } else if table.columns.isEmpty, table.computed.isEmpty, table.watermark == nil {
            guard self.accept("as") else { throw self.unexpected("a list of columns, AS or WITH") }
            var query = try self.query()
            if !self.accept("with", "data"), self.accept("with", "no") {
                try self.expect("data")
                query = QuerySyntax(
                    .nested(query),
                    limit: try self.node(.number("0"), from: self.start),
                    at: query.range
                )
            }
            table.query = query
        }
        return table
    }

    func tableElement(_ table: inout TableSyntax) throws(QueryError) {
        if self.isAt("watermark", "for") { return try self.watermark(of: &table) }
        if self.accept("constraint") { _ = try self.name() }
        if self.isAt("primary", "key") {
            try self.startPrimaryKey(of: table)
            table.primaryKey = try self.parenthesised(self.name)
            self.accept("not", "enforced")
            return
        }
        if self.peek(1).matches("(") || self.isAt("foreign", "key") { try self.refuseConstraint() }
        let name = try self.name()
        if self.accept("as") {
            table.computed.append((name, try self.expression(), table.columns.count + table.computed.count))
            return self.skipComment()
        }
        let typeName = self.typeName
        var column = ColumnSyntax(name: name, type: try self.anyType())
        column.typeName = typeName
        while true {
            if self.accept("constraint") { _ = try self.name() }
            if self.accept("not", "null") {
                column.isNullable = false
            } else if self.accept("metadata") {
                try self.metadata(of: &column)
            } else if self.isAt("primary", "key") {
                try self.startPrimaryKey(of: table)
                table.primaryKey = [name]
                self.accept("not", "enforced")
            } else if !self.accept("null"), !self.accept("default", "null") {
                break
            }
        }
        try self.refuseSequenceColumn()
        try self.refuse("default", "DEFAULT", "give the value in each INSERT; an omitted column is NULL")
        try self.refuseConstraint()
        self.skipComment()
        column.narrow = self.takeNarrowTypes(from: name.range.lowerBound)
        table.columns.append(column)
    }

    private func startPrimaryKey(of table: TableSyntax) throws(QueryError) {
        guard table.primaryKey.isEmpty else {
            let help = "list all its columns in one PRIMARY KEY (…)"
            throw QueryError("syntax", "a table can have only one primary key", help: help, at: self.current.range)
        }
        self.index += 2
    }

    private func refuseConstraint() throws(QueryError) {
        guard self.isAt(anyOf: Keywords.set("unique check references foreign generated collate")) else { return }
        throw self.unsupported(
            self.current.text.uppercased(),
            "the only supported constraints are PRIMARY KEY and NOT NULL"
        )
    }

    private func drop() throws(QueryError) -> Statement.Kind {
        self.accept("temporary")
        if self.accept("function") { return try self.dropFunction() }
        let isView = self.accept("view")
        guard isView || self.accept("table") else { throw self.unexpected("TABLE or VIEW") }
        let isOptional = self.accept("if", "exists")
        let names = try self.list(self.tableName)
        let cascades = !self.accept("restrict") && self.accept("cascade")
        return .drop(names, isView: isView, isOptional: isOptional, cascades: cascades)
    }

    private func insert() throws(QueryError) -> Statement.Kind {
        let help = "exclude existing keys with WHERE NOT EXISTS (…)"
        try self.refuse("or", "INSERT OR …", help)
        try self.refuse("overwrite", "INSERT OVERWRITE", "use INSERT INTO with the table option overwrite_partitions")
        try self.expect("into")
        let table = try self.tableName()
        let columns = self.isAtSubquery ? [] : try self.optionalNames()
        if self.isAt("by", "name") { throw self.unsupported("BY NAME", "list the columns after the table") }
        let query = try self.query()
        if self.isAt("on"),
            self.tokens[self.index...].prefix(while: { !$0.matches(";") }).contains(where: { $0.matches("update") })
        {
            throw self.unsupported("ON CONFLICT … DO UPDATE", Self.replacementHelp)
        }
        try self.refuse("on", "ON CONFLICT", help)
        try self.refuse("returning", "RETURNING", "select the rows in another statement")
        return .insert(table, columns: columns, query)
    }

    private func copy() throws(QueryError) -> Statement.Kind {
        let start = self.start
        let query: QuerySyntax
        if self.isAt("(") {
            query = try self.subquery()
        } else if self.current.kind == .string || self.current.kind == .parameter {
            let path = try self.path()
            query = self.selection(of: [], from: FromSyntax(source: .path(path), range: path.range))
        } else {
            let table = try self.tableName()
            let columns = try self.optionalNames()
            if self.accept("from") {
                return .copyFrom(table, columns: columns, path: try self.path(), options: try self.copyOptions())
            }
            query = self.selection(of: columns, from: FromSyntax(source: .named(table), range: self.range(from: start)))
        }
        try self.expect("to")
        return .copyTo(query, path: try self.path(), options: try self.copyOptions())
    }

    func path() throws(QueryError) -> ExpressionSyntax {
        let token = self.current
        guard token.kind == .string || token.kind == .parameter else {
            throw self.unexpected("a path in single quotes")
        }
        self.advance()
        return try self.node(
            token.kind == .string ? .string(token.text) : .parameter(token.text),
            from: Int(token.start)
        )
    }

    private func copyOptions() throws(QueryError) -> [OptionSyntax] {
        self.accept("with")
        return self.isAt("(") ? try self.parenthesised(self.option) : try self.bareCopyOptions()
    }

    /// Parses `name = value`, `name value` or `name`.
    func option() throws(QueryError) -> OptionSyntax {
        let name = try self.labelOrString()
        if self.isAt(",") || self.isAt(")") { return OptionSyntax(name: name, value: nil) }
        _ = self.accept("=") || self.accept("=>") || self.accept(":=")
        return OptionSyntax(name: name, value: try self.optionValue())
    }

    func optionValue() throws(QueryError) -> OptionSyntax.Value {
        try self.descend()
        defer { self.depth -= 1 }
        if let name = try self.secretReference() { return .secret(name) }
        if self.accept("{") {
            var members: [OptionSyntax] = []
            repeat {
                let name = try self.labelOrString()
                try self.expect(":")
                members.append(OptionSyntax(name: name, value: try self.optionValue()))
            } while self.accept(",") && !self.isAt("}")
            try self.expect("}")
            return .structure(members)
        }
        if self.accept("[") {
            var values: [OptionSyntax.Value] = []
            repeat { values.append(try self.optionValue()) } while self.accept(",") && !self.isAt("]")
            try self.expect("]")
            return .list(values)
        }
        let closers: Set<String> = [",", ")", "]", "}"]
        if self.isAt("("), self.isAt(anyOf: closers, 2) { return .list(try self.parenthesised(self.optionValue)) }
        let isWord = self.current.kind == .word || self.current.kind == .quotedName
        guard isWord, self.isAt(anyOf: closers, 1), !self.isAt(anyOf: Keywords.clockFunctions), !self.isAt("null")
        else { return .expression(try self.expression()) }
        return .word(try self.label())
    }
}
