internal import Columns

extension SQLParser {
    private static let intervalParameters = ["years", "months", "weeks", "days", "hours", "mins", "secs"]

    /// Parses `SET TIME ZONE`, `RESET TimeZone` or `SHOW TimeZone`, or returns nil for any other statement.
    func zoneStatement() throws(QueryError) -> Statement.Kind? {
        guard self.isAt(anyOf: ["set", "reset", "show"]) else { return nil }
        let (first, start) = (self.index, self.start)
        let verb = self.advance().text
        _ = self.accept("session") || self.accept("global")
        guard self.accept("time", "zone") || self.accept("timezone") else {
            self.index = first
            return nil
        }
        let name = Name("TimeZone", at: self.range(from: start))
        if verb == "show" {
            var select = SelectSyntax()
            select.items = [(try self.call("current_timezone", [], from: start), name)]
            return .query(QuerySyntax(.select(select), at: name.range))
        }
        if verb == "reset" { return .set(name, try self.node(.string("UTC"), from: start)) }
        _ = self.accept("=") || self.accept("to")
        if self.isAt("interval") {
            let seconds = try self.call("epoch", [self.expression()], from: start)
            return .set(
                name,
                try self.node(.chain(["/"]), [seconds, self.node(.number("3600"), from: start)], from: start)
            )
        }
        guard self.current.kind == .word || self.current.kind == .quotedName else {
            return .set(name, try self.expression())
        }
        return .set(name, try self.node(.string(self.advance().text), from: start))
    }

    /// Parses `AT TIME ZONE zone` or `AT LOCAL`.
    func atTimeZone(_ value: ExpressionSyntax, from start: Int) throws(QueryError) -> ExpressionSyntax {
        guard !self.accept("at", "local") else { return try self.call("at time zone", [value], from: start) }
        self.index += 2
        try self.expect("zone")
        return try self.call("at time zone", [self.expression(above: .zone), value], from: start)
    }

    /// Parses the rest of `(start, end) OVERLAPS (start, end)`, or returns the row if that does not follow.
    func overlaps(_ row: ExpressionSyntax, from start: Int) throws(QueryError) -> ExpressionSyntax {
        guard self.isAt("overlaps", "(") || self.isAt("overlaps", "row"), case .row = row.kind, row.operands.count == 2
        else { return row }
        self.advance()
        self.accept("row")
        return try self.call("overlaps", row.operands + self.parenthesised(self.expression), from: start)
    }

    /// Parses a call of `make_interval`, whose arguments may be named.
    func makeInterval() throws(QueryError) -> ExpressionSyntax {
        let start = self.start
        self.index += 2
        var values: [Int: ExpressionSyntax] = [:]
        while !self.accept(")") {
            if !values.isEmpty { try self.expect(",") }
            if self.accept(")") { break }
            let isNamed = self.peek(1).matches("=>") || self.peek(1).matches(":=")
            let position = isNamed ? Self.intervalParameters.firstIndex(of: self.current.text) : values.count
            guard let position, values[position] == nil else {
                throw self.unexpected("one of \(Self.intervalParameters.joined(separator: ", ")), each at most once")
            }
            if isNamed { self.index += 2 }
            values[position] = try self.expression()
        }
        let zero = try self.node(.number("0"), from: start)
        let count = (values.keys.max() ?? -1) + 1
        return try self.call("make_interval", (0..<count).map { values[$0] ?? zero }, from: start)
    }

    /// Parses the rest of an interval literal with a range of units, such as `INTERVAL '1 02:03' DAY TO MINUTE`.
    func intervalRange(
        _ amount: ExpressionSyntax,
        first: String,
        from start: Int
    ) throws(QueryError) -> ExpressionSyntax {
        guard case .string(var text) = amount.kind else {
            throw self.unsupported("a range of units after a number", "write INTERVAL '1 02:03' DAY TO MINUTE")
        }
        self.advance()
        let last = self.advance().text
        if self.isAt("(") { _ = try self.parenthesised(self.expression) }
        let colonCount = text.count { $0 == ":" }
        if Double(text) != nil {
            text += " " + last
        } else if last == "hour", colonCount == 0, text.last?.isNumber == true {
            text += ":00"
        } else if first == "minute", colonCount == 1, let colon = text.firstIndex(of: ":") {
            let sign = text[..<colon].split(separator: " ").last?.first == "-" ? "-" : ""
            text.replaceSubrange(colon...colon, with: " minutes " + sign)
        }
        let value = try self.node(
            .cast(.interval, isLenient: false),
            [self.node(.string(text), from: start)],
            from: start
        )
        return last == "second"
            ? value : try self.call("date_trunc", [self.node(.string(last), from: start), value], from: start)
    }
}
