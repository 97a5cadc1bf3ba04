internal import Columns
internal import SQLSyntax

/// The tables whose columns or primary key come from their connector.
extension Binder {
    private func schema(
        of reference: TableReference?,
        isWritten: Bool,
        at range: Range<Int>
    ) throws(QueryError) -> RowSchema? {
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
        if table.fields.isEmpty { table.fields = schema.fields } else { schema.fields = table.fields }
        if let columns, !columns.isEmpty, schema.hasDefaults {
            schema = schema.selecting(try self.positions(of: columns, in: table).sorted())
            table.external?.watermark = nil
        }
        (table.fields, table.primaryKey) = (schema.fields, schema.primaryKey)
        for position in schema.primaryKey { table.fields[position].isNullable = false }
        table.external?.fields = schema.fields.map { Field($0.name, $0.type, nested: $0.nested) }
        table.external?.primaryKey = schema.primaryKey
        return table
    }

    /// Adds the primary key to the destination of `COPY … TO`.
    func completed(
        _ destination: TableReference,
        for rows: BoundQuery,
        at range: Range<Int>
    ) throws(QueryError) -> TableReference {
        var (declared, result) = (destination, destination)
        declared.fields = rows.fields
        result.primaryKey = try self.schema(of: declared, isWritten: true, at: range)?.primaryKey ?? []
        return result
    }
}
