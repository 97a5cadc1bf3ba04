internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

extension Binder {
    func nestedType(of value: Expression) -> NestedType? { value.type == .json ? self.nestedTypes[value] : nil }

    func setNestedType(of value: Expression, to type: NestedType?) {
        if value.type == .json { self.nestedTypes[value] = type?.isContainer == true ? type : nil }
    }

    func makeColumn(for field: Field) -> PlanColumn {
        let column = self.makeColumn(field.name, field.type)
        self.setNestedType(of: column.expression, to: field.nested)
        return column
    }

    /// Returns the query with each output field annotated with its known nested type.
    func withNestedTypes(_ query: BoundQuery) -> BoundQuery {
        var query = query
        for (position, column) in query.plan.columns.enumerated() {
            query.fields[position].nested = self.nestedType(of: column.expression)
        }
        return query
    }

    /// Records the nested type of a value that always equals one of the given source values.
    func setNestedType(of value: Expression, toCommonOf sources: [Expression]) {
        guard value.type == .json else { return }
        let types = sources.filter { $0.type != .null && $0.literalValue != .null }.map {
            self.nestedType(of: $0) ?? .unknown
        }
        let common = types.dropFirst().reduce(types.first) { common, type in
            common?.merged(with: type) { $0 == $1 ? $0 : $0.isNumeric && $1.isNumeric ? SQLType.common($0, $1) : nil }
        }
        self.setNestedType(of: value, to: common)
    }

    /// Records the nested type of a `CASE` or `COALESCE`.
    func setNestedType(ofChoice choice: Expression) {
        guard choice.type == .json else { return }
        // In a CASE, only the conditions have a different type from the result.
        self.setNestedType(of: choice, toCommonOf: choice.arguments.filter { $0.type == .json })
    }

    /// Converts a member or element of a nested value to its type, if that is known.
    func typed(_ part: Expression, as nested: NestedType, at range: Range<Int>) -> Expression {
        guard nested.isContainer || (nested.type != .json && nested.type != .null) else { return part }
        let result = part.read(as: nested, at: range)
        self.setNestedType(of: result, to: nested)
        return result
    }

    /// Binds `value.field` or `value[key]`, whose type is derived from the nested type of the value.
    func part(
        _ key: Expression,
        of value: Expression,
        at range: Range<Int>,
        _ scope: Scope
    ) throws(QueryError)
        -> Expression
    {
        guard let nested = self.nestedType(of: value) else { return try self.element(key, of: value, at: range, scope) }
        var (key, type) = (key, NestedType.unknown)
        switch nested.shape {
        case .list(let element) where key.type != .text: type = element
        case .map(let entry):
            type = entry
            if key.type.isInteger { key = try self.converted(key, to: .text, at: range) }
        case .structure(let members) where !key.type.isInteger:
            guard case .bytes(let bytes) = key.literalValue else { break }
            let name = Name(String(decoding: bytes, as: UTF8.self), at: range)
            guard let member = try self.member(name, among: members, isComplete: !nested.isInferred) else { break }
            // The `->` operator would interpret some names that start with a dollar sign as JSON paths.
            let isPath = member.name == "$" || member.name.hasPrefix("$.") || member.name.hasPrefix("$[")
            (key, type) = (.literal(.text(isPath ? "$.\"\(member.name)\"" : member.name), .text), member.type)
        case .list:
            let help = "select an element as in [1], or all elements with unnest(…)"
            throw QueryError("type-mismatch", "this value is a list and has no members", help: help, at: range)
        case .structure, .leaf:
            let help = "select a member as in value.name"
            throw QueryError("type-mismatch", "this value is a structure and has no elements", help: help, at: range)
        }
        let parent = nested.isInferred && !value.isNestedRead ? value.read(as: nested, at: range) : value
        return self.typed(try self.element(key, of: parent, at: range, scope), as: type, at: range)
    }

    /// Looks up a member by name.
    ///
    /// Returns nil if the name is unknown but the type allows additional members.
    private func member(
        _ name: Name,
        among members: [NestedType.Member],
        isComplete: Bool
    ) throws(QueryError) -> NestedType.Member? {
        // If several members have the same name, the `->` operator reads the last one.
        if let exact = members.last(where: { $0.name == name.text }) { return exact }
        let key = name.key
        let found = members.filter { $0.name.lowercased() == key }
        guard found.count <= 1 else {
            let help = "write one of \(QueryError.list(found.map(\.name)))"
            throw QueryError("ambiguous-name", "the member '\(name.text)' is ambiguous", help: help, at: name.range)
        }
        guard !found.isEmpty || !isComplete else { throw .unknown("member", name, among: members.map(\.name)) }
        return found.first
    }
}

extension Binder {
    /// Binds `unnest` in `FROM`, which can refer to the tables before it.
    func unnestedTable(
        _ argument: ExpressionSyntax,
        hasOrdinality: Bool,
        _ syntax: FromSyntax,
        siblings: Scope
    ) throws(QueryError) -> Relation {
        try self.countTable(at: syntax.range)
        let scope = self.makeScope(parent: siblings, clause: .from)
        let array = try self.array(argument, scope)
        let (element, position) = (self.makeColumn("unnest", .json), self.makeColumn("ordinality", .bigint))
        let value = self.value(of: element, in: array, at: self.substituteRange ?? syntax.range)
        var columns = [ScopeColumn(name: "unnest", table: "unnest", value: value)]
        if hasOrdinality {
            columns.append(ScopeColumn(name: "ordinality", table: "unnest", value: position.expression))
        }
        if let alias = syntax.alias, syntax.columns.isEmpty, alias.key != "unnest" {
            // PostgreSQL names the column after the alias and DuckDB after the function, so accept both names.
            columns.append(ScopeColumn(name: "unnest", value: value, visibility: .unlisted))
            columns[0].name = alias.text
        }
        let plan = scope.prepare(.singleRow, for: [array]).attaching([.unnest(element, position: position, array)])
        return Relation(plan: plan, columns: columns)
    }

    /// Binds `unnest` in a select list.
    func unnestCall(_ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Expression {
        let help = "move it to FROM, as in FROM t, unnest(t.tags) AS u(tag)"
        guard scope.clause.name == Clause.select.name else {
            throw QueryError("syntax", "unnest is not allowed in \(scope.clause.name)", help: help, at: syntax.range)
        }
        let array = try self.array(syntax.operands[0], scope)
        let range = self.range(of: syntax)
        if let (element, known) = scope.unnested {
            guard known == array else { throw .unsupportedSyntax("a second unnest in a select list", help, at: range) }
            return self.value(of: element, in: array, at: range)
        }
        let element = self.makeColumn("unnest", .json)
        let attachment = Attachment.unnest(element, position: self.makeColumn("ordinality", .bigint), array)
        _ = try self.attach(attachment, as: element, at: syntax.range, scope)
        scope.unnested = (element, array)
        return self.value(of: element, in: array, at: range)
    }

    private func array(_ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Expression {
        let value = try self.clauseExpression(syntax, scope)
        if value.type == .null || (value.type == .text && value.literalValue != nil) {
            return try self.converted(value, to: .json, at: self.range(of: syntax))
        }
        let nested = self.nestedType(of: value)
        switch nested?.shape {
        case .list: return value
        case nil where value.type == .json: return value
        default:
            let message =
                "unnest needs a list or a JSON array, but this value is \(nested?.description ?? "\(value.type)")"
            let help = nested == nil ? "convert text with ::JSON" : "select its members as in value.name"
            throw QueryError("type-mismatch", message, help: help, at: syntax.range)
        }
    }

    private func value(of element: PlanColumn, in array: Expression, at range: Range<Int>) -> Expression {
        var value = element.expression
        value.range = range
        if case .list(let type) = self.nestedType(of: array)?.shape { value = self.typed(value, as: type, at: range) }
        guard value.columnID != nil else { return value }
        // Wrap the element in `->` so that, if its type is unknown, it gets the same implicit conversions as a JSON
        // field.
        return Expression(.call("->"), [value, .literal(.text("$"), .text)], type: .json, at: range)
    }
}
