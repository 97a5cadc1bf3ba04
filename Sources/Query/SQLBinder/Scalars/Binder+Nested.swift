internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

extension Binder {
    func nestedType(of value: Expression) -> NestedType? { value.type == .json ? value.details.nested : nil }

    /// Returns the shape of a JSON value, of a nested value, or of a nested value that is converted to JSON.
    func shape(of value: Expression) -> NestedType? {
        let type = value.kind == .cast(isLenient: false) && value.type == .json ? value.arguments[0].type : value.type
        return type.isNested ? NestedType(type, isInferred: false) : self.nestedType(of: value)
    }

    /// Returns a shape if it is that of a container, whose values must then be compared by value.
    func recorded(_ shape: NestedType?) -> NestedType? {
        guard shape?.isContainer == true else { return nil }
        self.nested.hasShapes = true
        return shape
    }

    func shaped(_ value: Expression, as shape: NestedType?) -> Expression {
        var value = value
        if value.type == .json { value.details.nested = self.recorded(shape) }
        return value
    }

    func makeColumn(for field: Field) -> PlanColumn {
        if field.type.isNested { _ = self.usesGeneration(2) }
        if field.type == .json, self.dialect == .postgres { self.nested.needsPostgresKeys = true }
        let shape = field.type == .json ? self.recorded(field.nested) : nil
        return self.makeColumn(field.name, field.type, TypeDetails(nested: shape))
    }

    /// Returns the query with each output field annotated with its known nested type.
    func withNestedTypes(_ query: BoundQuery) -> BoundQuery {
        var query = query
        for (position, column) in query.plan.columns.enumerated() {
            query.fields[position].nested = self.nestedType(of: column.expression)
        }
        return query
    }

    /// Converts a member or element of a nested value to its type, if that is known.
    func typed(_ part: Expression, as nested: NestedType, at range: Range<Int>) -> Expression {
        guard nested.isContainer || (nested.type != .json && nested.type != .null) else { return part }
        return self.shaped(part.read(as: nested, at: range), as: nested)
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
        if value.type.isNested { return try self.typedPart(key, of: value, at: range) }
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
            guard let position = try self.position(of: name, among: members.map(\.name)) else {
                if nested.isInferred { break }
                throw .unknown("member", name, among: members.map(\.name))
            }
            let member = members[position]
            // The `->` operator would interpret some names that start with a dollar sign as JSON paths.
            let isPath = member.name == "$" || member.name.hasPrefix("$.") || member.name.hasPrefix("$[")
            (key, type) = (.literal(.text(isPath ? "$.\"\(member.name)\"" : member.name), .text), member.type)
        case .list: throw .noMembers(at: range)
        case .structure, .leaf: throw .noElements(at: range)
        }
        let parent = nested.isInferred && !value.isNestedRead ? value.read(as: nested, at: range) : value
        return self.typed(try self.element(key, of: parent, at: range, scope), as: type, at: range)
    }

    /// Returns the position of the member with a name, or nil if there is none.
    func position(of name: Name, among members: [String]) throws(QueryError) -> Int? {
        // If several members have the same name, the `->` operator reads the last one.
        if let exact = members.lastIndex(of: name.text) { return exact }
        let key = name.key
        let found = members.indices.filter { members[$0].lowercased() == key }
        guard found.count <= 1 else {
            let help = "write one of \(QueryError.list(found.map { members[$0] }))"
            throw QueryError("ambiguous-name", "the member '\(name.text)' is ambiguous", help: help, at: name.range)
        }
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
        let array = try self.array(self.listOperand(argument, scope), argument)
        let (element, position) = (
            self.makeColumn("unnest", array.type.element ?? .json), self.makeColumn("ordinality", .bigint)
        )
        let value = self.value(of: element, in: array, at: self.substituteRange ?? syntax.range)
        var columns = [ScopeColumn(name: "unnest", table: "unnest", value: value)]
        // Flink and PostgreSQL return the members of structures as columns, and DuckDB returns the structures.
        let form = NestedSyntax(argument)
        var members = self.memberColumns(of: value, isRecursive: form == .recursive)
        for index in members.indices { members[index].table = "unnest" }
        let expands =
            array.type.isMap || form == .zip || form == .recursive || syntax.columns.count > (hasOrdinality ? 2 : 1)
        if expands, !members.isEmpty { columns = members }
        if hasOrdinality {
            columns.append(ScopeColumn(name: "ordinality", table: "unnest", value: position.expression))
        }
        if let alias = syntax.alias, syntax.columns.isEmpty, alias.key != "unnest", columns[0].value == value {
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
        let operand = try self.listOperand(syntax.operands[0], scope)
        let isStructure = self.typedValue(operand).type.members != nil
        if isStructure || NestedSyntax(syntax.operands[0]) == .recursive { self.nested.expandedCall = syntax }
        return isStructure ? operand : try self.unnest(self.array(operand, syntax.operands[0]), syntax, scope)
    }

    /// Unnests a list in a select list, side by side with any lists that it already unnests.
    func unnest(_ array: Expression, _ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Expression {
        let range = self.range(of: syntax)
        if let (element, known) = scope.unnested, known == array {
            return self.value(of: element, in: array, at: range)
        }
        func add(_ list: Expression) throws(QueryError) -> PlanColumn {
            let element = self.makeColumn("unnest", list.type.element ?? .json)
            let attachment = Attachment.unnest(element, position: self.makeColumn("ordinality", .bigint), list)
            _ = try self.attach(attachment, as: element, at: syntax.range, scope)
            scope.unnested = (element, list)
            return element
        }
        guard let (earlier, known) = scope.unnested else { return self.value(of: try add(array), in: array, at: range) }
        let (isInner, followsInner) = (self.readsElement(array, scope), self.readsElement(known, scope))
        if array.columnIDs.contains(earlier.id) { return self.value(of: try add(array), in: array, at: range) }
        guard !isInner, !followsInner else {
            throw .unsupportedSyntax("an unnest of an unnest beside another unnest", "move it to FROM", at: range)
        }
        let lists = try [known, array].map { list throws(QueryError) in
            list.type == .json ? try self.converted(list, to: .list(.json), at: range) : list
        }
        let pairs = try add(.nested("list_zip", lists, .list(.row(lists.compactMap(\.type.element)))))
        try self.checkSize(of: pairs.type, at: range)
        let element = self.makeColumn("unnest", pairs.type.children[1])
        scope.attachments[earlier.id] = .value(earlier, pairs.expression.member(at: 0))
        scope.attachments[element.id] = .value(element, pairs.expression.member(at: 1))
        return self.value(of: element, in: array, at: range)
    }

    /// Returns whether a value depends on an element that the select list unnests.
    private func readsElement(_ value: Expression, _ scope: Scope) -> Bool {
        var (pending, seen) = (Array(value.columnIDs), Set<Int>())
        while let id = pending.popLast() {
            if case .unnest = scope.attachments[id] { return true }
            if seen.insert(id).inserted { pending += scope.attachments[id]?.referencedIDs ?? [] }
        }
        return false
    }

    private func array(_ operand: Expression, _ syntax: ExpressionSyntax) throws(QueryError) -> Expression {
        let value = try self.checked(operand, syntax)
        if value.type.element != nil { return self.unnestedList(value, syntax) }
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
            let help = self.shape(of: value) == nil ? "convert text with ::JSON" : "select its members as in value.name"
            throw QueryError("type-mismatch", message, help: help, at: syntax.range)
        }
    }

    private func value(of element: PlanColumn, in array: Expression, at range: Range<Int>) -> Expression {
        var value = element.expression
        value.range = range
        if case .list(let type) = self.nestedType(of: array)?.shape { value = self.typed(value, as: type, at: range) }
        return value.columnID == nil ? value : self.taken(value.asField, from: array)
    }
}
