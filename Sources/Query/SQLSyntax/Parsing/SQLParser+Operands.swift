internal import Columns

extension SQLParser {
    func primary() throws(QueryError) -> ExpressionSyntax {
        if let columns = try self.columnsOperand() { return columns }
        let start = self.start
        if let literal = try self.nestedOperand() { return literal }
        switch self.current.kind {
        case .number: return try self.node(.number(self.advance().text), from: start)
        case .string: return try self.node(.string(self.advance().text), from: start)
        case .parameter: return try self.node(.parameter(self.advance().text), from: start)
        case .quotedName: return try self.namedOperand()
        case .word:
            if let operand = try self.keywordOperand() { return operand }
            return try self.namedOperand()
        case .symbol, .end: break
        }
        if self.isAtSubquery { return try self.node(.subquery(self.subquery()), from: start) }
        if self.isAt("(") {
            let values = try self.parenthesised(self.expression)
            return values.count == 1 ? values[0] : try self.node(.row, values, from: start)
        }
        if self.accept("*") { return try self.star(of: nil, from: start) }
        if self.isAt("?") || self.isAt(":") { throw self.unsupported("this form of parameter", "write $name") }
        throw self.unexpected("an expression")
    }

    /// Parses an operand that starts with a keyword, or returns nil if the current word is a name.
    private func keywordOperand() throws(QueryError) -> ExpressionSyntax? {
        let start = self.start
        let word = self.current.text
        let next = self.peek(1)
        if self.accept("null") { return try self.node(.null, from: start) }
        if self.accept("true") || self.accept("false") { return try self.node(.boolean(word == "true"), from: start) }
        if self.accept("case") { return try self.conditional(from: start) }
        if word == "interval", let interval = try self.interval() { return interval }
        if let literal = try self.typedLiteral() { return literal }
        guard next.matches("(") else {
            guard self.isAt(anyOf: Keywords.clockFunctions) else { return nil }
            return try self.call(self.advance().text, [], from: start)
        }
        if self.accept("unnest") { return try self.call(word, [self.unnestArgument()], from: start) }
        if self.accept("exists") { return try self.node(.exists(self.subquery()), from: start) }
        if self.accept("row") { return try self.node(.row, self.parenthesised(self.expression), from: start) }
        guard self.accept("cast", "(") || self.accept("try_cast", "(") else { return try self.specialCall(word) }
        let value = try self.expression()
        try self.expect("as")
        let name = self.typeName
        let type = try self.anyType()
        try self.expect(")")
        return try self.node(.cast(type, isLenient: word == "try_cast"), [value], from: start).spelled(name)
    }

    private func namedOperand() throws(QueryError) -> ExpressionSyntax {
        let start = self.start
        guard self.isAtName else { throw self.unexpected("an expression", canBeName: !self.isAt("select")) }
        if self.systemPrefix() > 0 || self.isAt(anyOf: ["public", "main"]), self.peek(1).matches("."),
            self.peek(3).matches("(")
        {
            self.index += 2
        }
        var names = [try self.label()]
        if self.isAt("(") { return try self.functionCall(names[0]) }
        while self.accept(".") {
            if names.count == 1, self.accept("*") { return try self.star(of: names[0], from: start) }
            if names.count == 2, self.accept("*") {
                names[1].schema = names[0].key
                return try self.star(of: names[1], from: start)
            }
            guard names.count < SQLLimits.chainLength else { throw .nestedTooDeeply(at: self.current.range) }
            names.append(try self.label())
        }
        try self.refuse("(", "a qualified function name", "write the call as name(arguments)")
        return try self.node(.column(names), from: start)
    }

    private func star(of table: Name?, from start: Int) throws(QueryError) -> ExpressionSyntax {
        var star = StarSyntax(table: table)
        if self.accept("exclude") {
            star.excluded = self.isAt("(") ? try self.parenthesised(self.qualifiedName) : [try self.qualifiedName()]
        }
        if self.accept("replace") {
            star.replaced = self.isAt("(") ? try self.parenthesised(self.replacement) : [try self.replacement()]
        }
        if self.accept("rename") {
            star.renamed = self.isAt("(") ? try self.parenthesised(self.renaming) : [try self.renaming()]
        }
        return try self.node(.star(star), from: start)
    }

    private func qualifiedName() throws(QueryError) -> [Name] {
        let first = try self.name()
        return self.accept(".") ? [first, try self.label()] : [first]
    }

    private func renaming() throws(QueryError) -> (column: [Name], name: Name) {
        let column = try self.qualifiedName()
        try self.expect("as")
        return (column, try self.label())
    }

    private func replacement() throws(QueryError) -> (name: Name, value: ExpressionSyntax) {
        let value = try self.expression()
        try self.expect("as")
        return (try self.label(), value)
    }

    private func conditional(from start: Int) throws(QueryError) -> ExpressionSyntax {
        let hasSubject = !self.isAt("when")
        var operands = hasSubject ? [try self.expression()] : []
        try self.expect("when")
        repeat {
            operands.append(try self.expression())
            try self.expect("then")
            operands.append(try self.expression())
        } while self.accept("when")
        operands.append(self.accept("else") ? try self.expression() : try self.node(.null, from: start))
        guard self.accept("end") else { throw self.unexpected("WHEN, ELSE or END") }
        return try self.node(.conditional(hasSubject: hasSubject), operands, from: start)
    }
}

extension SQLParser {
    /// The units of `FLOOR(time TO unit)`, which exclude weeks because Flink starts them on Sunday.
    private static let floorUnits = Keywords.set("year quarter month day hour minute second millisecond")

    /// Parses a standard function whose arguments are separated by keywords, or returns nil for any other function.
    private func specialCall(_ word: String) throws(QueryError) -> ExpressionSyntax? {
        if word == "make_interval" { return try self.makeInterval() }
        let hasUnit = (word == "timestampadd" || word == "timestampdiff") && self.isAt(anyOf: Keywords.intervalUnits, 2)
        guard hasUnit || ["extract", "position", "substring", "overlay", "trim"].contains(word) else { return nil }
        let start = self.start
        self.index += 2
        var function = word
        var arguments: [ExpressionSyntax]
        switch word {
        case "extract":
            let field = try self.labelOrString()
            let part = try self.node(.string(field.key), from: field.range.lowerBound)
            try self.expect("from")
            (function, arguments) = ("date_part", [part, try self.expression()])
        case "timestampadd", "timestampdiff":
            let unit = self.advance()
            arguments = [try self.node(.string(unit.text), from: Int(unit.start))]
            while self.acceptSeparator() { arguments.append(try self.expression()) }
        case "position":
            let needle = try self.expression(above: .membership)
            try self.expect("in")
            (function, arguments) = ("strpos", [try self.expression(), needle])
        case "trim":
            (function, arguments) = try self.trimArguments()
        default:
            arguments = try self.list(self.expression)
            if word == "overlay", self.accept("placing") { arguments.append(try self.expression()) }
            let position = self.accept("from") ? try self.expression() : nil
            if self.accept("for") {
                let first = try self.node(.number("1"), from: start)
                arguments += [position ?? first, try self.expression()]
            } else if let position {
                arguments.append(position)
            }
        }
        try self.expect(")")
        return try self.call(function, arguments, from: start)
    }

    private func trimArguments() throws(QueryError) -> (function: String, arguments: [ExpressionSyntax]) {
        let function = self.accept("leading") ? "ltrim" : self.accept("trailing") ? "rtrim" : "btrim"
        if function == "btrim" { self.accept("both") }
        if self.accept("from") { return (function, try self.list(self.expression)) }
        let first = try self.list(self.expression)
        return (function, self.accept("from") ? [try self.expression()] + first : first)
    }

    private func functionCall(_ name: Name) throws(QueryError) -> ExpressionSyntax {
        var call = CallSyntax(name: name)
        try self.expect("(")
        if !self.accept("all") { call.isDistinct = self.accept("distinct") }
        let hasPairs = name.key == "json_object" || name.key == "json_objectagg"
        var arguments = self.isAt(")") ? [] : try hasPairs ? self.keysAndValues() : self.arguments(of: name)
        if ["floor", "ceil", "ceiling"].contains(name.key), arguments.count == 1, self.isAt("to"),
            self.isAt(anyOf: Self.floorUnits, 1)
        {
            self.advance()
            let unit = self.advance()
            arguments.insert(try self.node(.string(unit.text), from: Int(unit.start)), at: 0)
            call = CallSyntax(name: Name(name.key == "floor" ? "date_trunc" : "date_ceil", at: name.range))
        }
        if self.isAt("=>") || self.isAt(":=") { throw self.unsupported("a named argument", "pass it by position") }
        try self.callModifiers(&call)
        return try self.node(.call(call), arguments, from: name.range.lowerBound)
    }

    /// Parses arguments of the form `[KEY] key VALUE value` or `key, value`.
    private func keysAndValues() throws(QueryError) -> [ExpressionSyntax] {
        var arguments: [ExpressionSyntax] = []
        repeat {
            // KEY may also be the name of a column.
            let next = self.peek(1)
            let isOperand =
                next.kind == .string
                || [.word, .quotedName].contains(next.kind) && !next.matches("value")
                    && self.isAt(anyOf: ["value", ".", "||", "::"], 2)
                || next.matches("cast")
            if isOperand, arguments.count.isMultiple(of: 2) { self.accept("key") }
            arguments.append(try self.expression())
            if self.accept("value") { arguments.append(try self.expression()) }
        } while self.acceptSeparator()
        return arguments
    }

    /// Parses everything after the arguments of a call.
    private func callModifiers(_ call: inout CallSyntax) throws(QueryError) {
        self.nullTreatment(&call)
        call.order = try self.orderClause()
        self.nullTreatment(&call)
        guard self.accept(")") else { throw self.unexpected("',' or ')'") }
        if call.order.isEmpty, self.accept("within", "group") {
            try self.expect("(")
            guard self.isAt("order") else { throw self.unexpected("ORDER BY") }
            call.order = try self.orderClause()
            call.isWithinGroup = true
            try self.expect(")")
        }
        if self.accept("filter", "(") {
            self.accept("where")
            call.filter = try self.expression()
            try self.expect(")")
        }
        self.nullTreatment(&call)
        guard self.accept("over") else { return }
        call.window = self.isAt("(") ? try self.window() : WindowSyntax(parent: try self.name())
    }

    private func nullTreatment(_ call: inout CallSyntax) {
        if !self.accept("respect", "nulls"), self.accept("ignore", "nulls") { call.ignoresNulls = true }
    }

    func window() throws(QueryError) -> WindowSyntax {
        var window = WindowSyntax()
        try self.expect("(")
        if self.isAtName, !self.isAt("partition"), self.frameUnit == nil { window.parent = try self.name() }
        if self.accept("partition") {
            try self.expect("by")
            window.partition = try self.list(self.expression).flatMap(\.rowFields)
        }
        window.order = try self.orderClause()
        if let unit = self.frameUnit { window.frame = try self.frame(unit) }
        try self.expect(")")
        return window
    }

    private var frameUnit: FrameSyntax.Unit? {
        self.current.kind == .word ? FrameSyntax.Unit(rawValue: self.current.text) : nil
    }

    private func frame(_ unit: FrameSyntax.Unit) throws(QueryError) -> FrameSyntax {
        let start = Int(self.advance().start)
        let hasEnd = self.accept("between")
        let first = try self.frameBound()
        if hasEnd { try self.expect("and") }
        let last = hasEnd ? try self.frameBound() : .currentRow
        if self.accept("exclude", "no") { try self.expect("others") }
        var exclusion: FrameSyntax.Exclusion?
        if self.accept("exclude") {
            exclusion = self.accept("current", "row") ? .currentRow : self.accept("group") ? .group : .ties
            if exclusion == .ties { try self.expect("ties") }
        }
        return FrameSyntax(unit: unit, start: first, end: last, range: self.range(from: start), exclusion: exclusion)
    }

    private func frameBound() throws(QueryError) -> FrameSyntax.Bound {
        if self.accept("current", "row") { return .currentRow }
        let distance = self.accept("unbounded") ? nil : try self.expression(above: .membership)
        if self.accept("preceding") { return .preceding(distance) }
        guard self.accept("following") else { throw self.unexpected("PRECEDING or FOLLOWING") }
        return .following(distance)
    }
}
