internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax
internal import StreamQuery

extension Binder {
    /// Adds the computed columns, the metadata and the watermark of `CREATE TABLE` to an external table.
    func addStreamClauses(_ syntax: TableSyntax, to table: inout TableDefinition) throws(QueryError) {
        let special =
            syntax.computed.first?.name ?? syntax.watermark?.column
            ?? syntax.columns.first { $0.metadata != nil }?.name
        guard var reference = table.external else {
            guard let special else { return }
            let feature = "a computed column, a metadata column or a watermark in an in-memory table"
            throw .unsupportedSyntax(feature, "add WITH (connector = '…'), or use a view", at: special.range)
        }
        (reference.tableName, reference.primaryKey) = (table.name, table.primaryKey)
        reference.hasInferredFields = reference.connector != nil && !syntax.declaresColumns
        reference.hasStoredFields = self.fixedSchema != nil && !syntax.declaresColumns
        for (index, column) in syntax.columns.enumerated() {
            reference.metadata[index] = column.metadata
            if column.isVirtual { table.virtualFields.insert(index) }
        }
        if reference.hasFlinkOptions { self.hasFlinkTables = true }
        let stored = table.fields.map { self.makeColumn(for: $0) }
        var columns = zip(table.fields, stored).map { self.column($1, as: $0, of: table, syntax) }
        let indexes = Dictionary(uniqueKeysWithValues: zip(stored.map(\.id), 0...))
        func overFields(_ value: Expression) -> Expression {
            value.replacingColumns { id, type in indexes[id].map { .column($0, type) } }.withRange(nil)
        }
        // The expression of a watermark must be the same in every query.
        let timePosition = syntax.computed.first { $0.name.key == syntax.watermark?.column.key }?.position ?? -1
        defer { self.defersClock = false }
        for (name, value, position) in syntax.computed {
            self.defersClock = position > timePosition
            let scope = self.makeScope(ColumnList(columns), parent: nil, clause: Clause(name: "a computed column"))
            guard scope.list.matches(name).isEmpty else { throw .duplicate("column", name) }
            let hidClock: Bool = self.context.record.hidesClock
            var bound = try self.withoutAttachments(self.clauseExpression(value, scope), value, scope)
            if name.key == syntax.watermark?.column.key, !bound.readsColumns {
                // A watermark on CURRENT_TIMESTAMP means the time of each row, and not that of this statement.
                (self.isUnbounded, self.bindsWatermark, self.context.record.hidesClock) = (true, true, hidClock)
                defer { (self.isUnbounded, self.bindsWatermark) = (false, false) }
                bound = try self.clauseExpression(value, scope)
            }
            columns.append(ScopeColumn(name: name.text, value: bound))
            let field = Field(name.text, bound.type, nested: self.nestedType(of: bound))
            table.computed.append((position, field, overFields(bound)))
        }
        if let (name, value) = syntax.watermark {
            guard let position = try ColumnList(columns).position(of: name) else {
                throw .unknown("column", name, among: columns.map(\.name), otherwise: "declare the table's columns")
            }
            let time = overFields(try self.timestamp(columns[position].value, "event time", at: name.range).folded())
            let delay = try self.delay(value, after: name)
            guard !time.isClock else { return table.external = reference }
            guard let field = time.columnIDs.min(), !time.isVolatile else {
                throw .unsupportedSyntax(
                    "a watermark for a constant or volatile expression",
                    TimeWindowSyntax.eventTimeHelp,
                    at: name.range
                )
            }
            reference.watermark = .init(field: field, delay: delay, expression: time.columnID == nil ? time : nil)
        }
        table.external = reference
    }

    /// Returns a stored column as the expressions of the computed columns see it.
    private func column(
        _ column: PlanColumn,
        as field: Field,
        of table: TableDefinition,
        _ syntax: TableSyntax
    ) -> ScopeColumn {
        var value = column.expression
        if table.enforcesModifiers, !syntax.computed.isEmpty {
            value.details.modifier = self.details(of: field.type, table.modifiers[field.name]).modifier
        }
        return ScopeColumn(name: field.name, value: value)
    }

    /// Inlines any subexpressions that the binder has factored out into separate columns.
    private func withoutAttachments(
        _ value: Expression,
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        var result = value
        for attachment in scope.takeAttachments(for: [value]).reversed() {
            guard case .value(let column, let shared) = attachment, !shared.isVolatile else {
                throw .unsupportedSyntax("this expression in a computed column", "use a view", at: syntax.range)
            }
            result = try self.checked(result.replacingColumns { id, _ in id == column.id ? shared : nil }, syntax)
        }
        return result
    }

    /// Returns the watermark delay in milliseconds, relative to the event-time column.
    private func delay(_ syntax: ExpressionSyntax, after column: Name) throws(QueryError) -> Int64 {
        func isColumn(_ operand: ExpressionSyntax) -> Bool {
            if case .column(let names) = operand.kind { names.count == 1 && names[0].key == column.key } else { false }
        }
        if isColumn(syntax) { return 0 }
        if case .chain(["-"]) = syntax.kind, isColumn(syntax.operands[0]),
            case let length = try self.length(syntax.operands[1], of: "a watermark's delay"), length >= 0
        {
            return length / 1_000
        }
        throw .unsupportedSyntax("this watermark", "write \(column.text) - INTERVAL '5' SECOND", at: syntax.range)
    }

    private static let deferredClockName = "time of the query"

    /// The placeholder for `now()` in a computed column.
    var deferredClock: Expression {
        let now = self.context.nowMicroseconds
        let function = ExternalFunction(Self.deferredClockName, isVolatile: false) {
            { batch throws(QueryError) in Column(.int64, repeating: .int64(now), count: batch.count) }
        }
        return Expression(.external(function), type: .timestamptz)
    }

    private func resolvingClock(in value: Expression, isAge: Bool, at range: Range<Int>) -> Expression {
        if case .external(let function) = value.kind, function.name == Self.deferredClockName {
            return self.isUnbounded
                ? self.runningClock(isArrivalTime: !(isAge && self.usesGeneration(8)), at: range)
                : .literal(.int64(self.context.nowMicroseconds), .timestamptz)
        }
        var copy = value
        // The clock is the present if it is combined with a column, and otherwise the time of arrival.
        let isChoice: Bool = [.coalesce, .conditional].contains(value.kind)
        copy.arguments = value.arguments.indices.map { index in
            let hasColumn: Bool = value.arguments.indices.contains { $0 != index && value.arguments[$0].readsColumns }
            return self.resolvingClock(in: value.arguments[index], isAge: isAge || hasColumn && !isChoice, at: range)
        }
        return copy
    }

    /// Adds a table's computed columns to its stored columns, at their declared positions.
    func addingComputedColumns(of table: TableDefinition, to rows: BoundQuery, at range: Range<Int>) -> BoundQuery {
        guard !table.computed.isEmpty else { return rows }
        var (outputs, fields) = (rows.plan.columns.map { (column: $0, value: $0.expression) }, rows.fields)
        for (position, field, value) in table.computed {
            let bound: Expression = self.resolvingClock(in: value, isAge: false, at: range)
                .withRange(self.substituteRange ?? range).replacingColumns { index, _ in
                    rows.plan.columns[index].expression
                }
            var column = self.makeColumn(for: field)
            let modifier: TypeModifier? = self.enumModifier(ofComputed: bound, named: field.name) ?? bound.modifier
            column.details.modifier = self.details(of: field.type, modifier).modifier
            outputs.insert((column, bound), at: min(position, outputs.count))
            fields.insert(field, at: min(position, fields.count))
        }
        return BoundQuery(plan: rows.plan.projected(outputs), fields: fields)
    }
}

extension TableDefinition {
    /// The table without the columns that `INSERT` does not write.
    var writable: TableDefinition {
        guard !self.virtualFields.isEmpty, var reference = self.external else { return self }
        let kept = self.fields.indices.filter { !self.virtualFields.contains($0) }
        let key = self.primaryKey.compactMap(kept.firstIndex)
        let metadata = reference.metadata
        reference.fields = reference.fields.map { fields in kept.map { fields[$0] } }
        (reference.primaryKey, reference.watermark, reference.metadata) = (key, nil, [:])
        for (position, index) in kept.enumerated() { reference.metadata[position] = metadata[index] }
        return TableDefinition(
            name: self.name,
            fields: kept.map { self.fields[$0] },
            primaryKey: key,
            external: reference
        )
    }
}

extension Expression {
    /// Returns the expression with the given source range set on every node.
    fileprivate func withRange(_ range: Range<Int>?) -> Expression {
        Expression(self.kind, self.arguments.map { $0.withRange(range) }, type: self.type, at: range)
    }
}

extension TableSyntax {
    fileprivate var declaresColumns: Bool {
        !self.columns.isEmpty || self.options?.contains { $0.name.key == "columns" } == true
    }
}
