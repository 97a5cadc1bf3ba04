internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

/// The tables whose columns or primary key come from their connector.
extension Binder {
    private func schema(
        of reference: TableReference?,
        isWritten: Bool,
        at range: Range<Int>
    ) throws(QueryError) -> RowSchema? {
        if let fixed = self.fixedSchema, reference?.fields == nil { return fixed }
        guard let reference, reference.connector != nil else { return nil }
        do { return try self.context.resolver.schema(of: reference.withoutNarrowTypes, isWritten: isWritten) } catch {
            var error = error
            error.range = error.range ?? range
            throw error
        }
    }

    /// Returns the provided columns if other clauses of `CREATE TABLE` refer to them.
    ///
    /// Any other table contacts its system only when a statement uses it.
    func providedFields(_ syntax: TableSyntax, at name: Name) throws(QueryError) -> [Field] {
        guard syntax.columns.isEmpty, let options = syntax.options,
            syntax.watermark != nil || !syntax.computed.isEmpty || !syntax.primaryKey.isEmpty
        else { return [] }
        let reference = try self.reference(paths: [], format: nil, options)
        return try self.schema(of: reference, isWritten: false, at: name.range)?.fields ?? []
    }

    /// Completes a table that a statement reads, or whose given columns it writes.
    func completed(
        _ table: TableDefinition,
        writing columns: [Name]? = nil,
        at name: Name
    ) throws(QueryError) -> TableDefinition {
        guard var schema = try self.schema(of: table.external, isWritten: columns != nil, at: name.range) else {
            return table
        }
        var table = table
        if columns == nil { self.checkStoredRules(of: table, at: name) }
        // A declaration as text does not give a value of a database the rules of text.
        for field in schema.fields where columns == nil && schema.hasDefaults && table.modifiers[field.name] == nil {
            guard let modifier = TypeModifier(markedIn: field), modifier.textRules != nil else { continue }
            table.modifiers[field.name] = modifier
        }
        for (index, field) in schema.fields.enumerated() where schema.hasDefaults && table.fields.isEmpty {
            guard field.narrow == [.float], field.type.innermostElement == .double else { continue }
            if columns != nil || !self.usesGeneration(3) { schema.fields[index].narrow = [] }
        }
        if table.fields.isEmpty { table.fields = schema.fields }
        if columns == nil, !schema.hasDefaults { self.applyStoredTypes(of: schema.fields, to: &table) }
        schema.fields = table.fields
        let isOfDatabase = schema.hasDefaults
        if let columns, !columns.isEmpty, isOfDatabase {
            schema = schema.selecting(try self.positions(of: columns, in: table).sorted())
            table.external?.watermark = nil
        }
        table.external?.hasFoundKey = columns != nil && isOfDatabase && table.primaryKey.isEmpty
        (table.fields, table.primaryKey) = (schema.fields, schema.primaryKey)
        let options = table.external?.options ?? [:]
        let skips = options["on_error"]?.text?.lowercased() == "skip" || options["dead_letter_table"] != nil
        // A sink that skips refused rows also skips those without a key.
        for position in schema.primaryKey { table.fields[position].isNullable = columns != nil && skips }
        if isOfDatabase { self.applyProvidedTypes(to: &table, isWritten: columns != nil) }
        table.external?.fields = table.fields.map { Field($0.name, $0.type, nested: $0.nested) }
        table.external?.primaryKey = schema.primaryKey
        return table
    }

    /// Refuses a stored table whose column the database now compares or orders in another way.
    private func checkStoredRules(of table: TableDefinition, at name: Name) {
        // The scan reports a database that is unavailable, and a resumed stream needs the rules of its state.
        guard let stored = self.fixedSchema?.fields.filter({ $0.textRules != .unknown }), !stored.isEmpty,
            self.context.identifiers.storedGeneration == nil, let reference = table.external, reference.fields == nil,
            let present = try? self.context.resolver.schema(of: reference.withoutNarrowTypes, isWritten: false)
        else { return }
        for field in stored {
            guard present.fields.first(where: { $0.name == field.name })?.textRules.contradicts(field.textRules) == true
            else { continue }
            let message: String = "the type of '\(field.name)' has changed since the table '\(name.text)' was stored"
            let help: String = "repeat the table's definition with CREATE OR REPLACE TABLE"
            self.doubt(QueryError("type-mismatch", message, help: help, at: name.range))
        }
    }

    /// Gives declared columns the 32-bit floats and the binary UUIDs in which their connector stores them.
    private func applyStoredTypes(of stored: [Field], to table: inout TableDefinition) {
        for (index, field) in zip(table.fields.indices, stored) where table.fields[index].name == field.name {
            let narrow = table.fields[index].narrow.applied(to: field.narrow)
            if narrow != table.fields[index].narrow, narrow.contains(.widenedFloat), self.usesGeneration(3) {
                table.fields[index].narrow = narrow
            }
            guard field.narrow == [.uuid], table.external?.isOfIceberg == true, self.usesGeneration(3) else { continue }
            if !table.enforcesModifiers || table.modifiers[field.name] == nil {
                table.modifiers[field.name] = .providedUUID
            }
        }
    }

    /// Turns the narrow types by which a connector marks its columns into modifiers.
    private func applyProvidedTypes(to table: inout TableDefinition, isWritten: Bool) {
        for (index, field) in table.fields.enumerated() {
            if let modifier = TypeModifier(markedIn: field) {
                if !isWritten { table.modifiers[field.name] = modifier }
                if modifier != .providedUUID { table.fields[index].narrow = [] }
            }
            guard field.narrow == [.float], field.type.leaves[0].isDecimal else { continue }
            table.fields[index].narrow = []
            guard isWritten || table.computed.isEmpty && table.external?.watermark == nil else { continue }
            table.modifiers[field.name] = .providedNumber
            guard isWritten || self.copiedNumbers.contains(field.name) else { continue }
            table.fields[index].type = field.type.mappingScalars { _ in .text }
        }
    }

    /// Binds the query of an insert, so that numbers that it only copies from one table keep all their digits.
    func query(
        _ syntax: QuerySyntax,
        writtenTo positions: [Int],
        of table: TableDefinition
    ) throws(QueryError) -> BoundQuery {
        let rows = try self.query(syntax, outer: nil)
        guard case .project(let values) = rows.plan.operation else { return rows }
        var (input, copied, used) = (rows.plan.inputs[0], [Expression](), [Expression]())
        while case .filter(let condition) = input.operation {
            used.append(condition)
            input = input.inputs[0]
        }
        guard case .scan(let source, _) = input.operation else { return rows }
        for (value, position) in zip(values, positions) {
            let isCopy =
                value.modifier == .providedNumber
                && table.modifiers[table.fields[position].name] == .providedNumber
            if isCopy { copied.append(value) } else { used.append(value) }
        }
        while !copied.isEmpty, let value = used.popLast() {
            copied.removeAll { $0 == value }
            used += value.arguments
        }
        guard !copied.isEmpty else { return rows }
        self.copiedNumbers = Set(
            zip(source.fields, input.columns).filter { copied.contains($1.expression) }.map(\.0.name)
        )
        // An operation that leaves a number unchanged is absent from the plan, and may not accept text.
        return (try? self.query(syntax, outer: nil)) ?? rows
    }

    /// Returns the text of a number, which the database rounds or refuses by the rules of its column.
    func digits(of value: Expression, at range: Range<Int>) throws(QueryError) -> Expression {
        let isDirect = value.type.isNumeric || value.type == .text || value.type == .json
        let text = try self.converted(
            isDirect ? value : self.converted(value, to: .numeric, at: range),
            to: .text,
            at: range
        )
        if value.type == .json {
            let unquoted = try Expression.makeCall("trim", [text, .literal(.text("\""), .text)], at: range)
            return try .makeCall("nullif", [unquoted, .literal(.text("null"), .text)], at: range)
        }
        guard value.type == .decimal(precision: SQLType.precisionLimit, scale: 18) || value.type == .numeric else {
            return text
        }
        // These types stand for numbers without a declared scale, whose column would keep the trailing zeros.
        let trimmed = try Expression.makeCall("rtrim", [text, .literal(.text("0"), .text)], at: range)
        return try .makeCall("rtrim", [trimmed, .literal(.text("."), .text)], at: range)
    }

    /// Adds the primary key to the destination of `COPY … TO`.
    func completed(
        _ destination: TableReference,
        for rows: BoundQuery,
        at range: Range<Int>
    ) throws(QueryError) -> TableReference {
        var (declared, result) = (destination, destination)
        declared.fields = rows.fields
        let schema: RowSchema? = try self.schema(of: declared, isWritten: true, at: range)
        (result.primaryKey, result.hasFoundKey) = (schema?.primaryKey ?? [], schema?.hasDefaults == true)
        return result
    }
}

extension TextRules {
    /// Returns whether values that the earlier rules know have another order or equality now.
    fileprivate func contradicts(_ earlier: TextRules) -> Bool {
        guard case (.labels(let new), .labels(let old)) = (self, earlier) else { return self != earlier }
        let common: Set<String> = Set(new).intersection(old)
        return new.filter(common.contains) != old.filter(common.contains)
    }
}
