internal import Columns
internal import Expressions
internal import QueryPlan

extension Binder {
    /// Gives the columns of a scan the narrow types that a table's definition or options declare.
    func declaring(_ fields: [Field], for rows: BoundQuery) -> BoundQuery {
        var rows = rows
        let names = rows.names
        let positions = Dictionary(zip(names, 0...)) { first, _ in first }
        for field in fields where !field.narrow.isEmpty {
            let position = positions[field.name] ?? names.firstIndex { $0.lowercased() == field.name.lowercased() }
            if let position { rows.plan.columns[position].details.narrow = field.narrow }
        }
        return rows
    }

    /// Gives the columns of a scan the narrow types of a table, and the modifiers that its rows are known to satisfy.
    func declaring(_ table: TableDefinition, for rows: BoundQuery) -> BoundQuery {
        var rows = self.declaring(table.fields, for: rows)
        for (position, field) in rows.fields.enumerated() {
            guard let modifier = table.modifiers[field.name],
                table.enforcesModifiers || modifier.textRules != nil
                    || [.providedUUID, .providedNumber].contains(modifier)
            else { continue }
            rows.plan.columns[position].details.modifier = modifier
        }
        return rows
    }

    /// Gives the `REAL` columns of binary messages the form of 32-bit floats, because the writers' schemas are unknown.
    func withFloats(_ rows: BoundQuery, of table: TableReference, at range: Range<Int>) -> BoundQuery {
        guard table.paths.isEmpty, let format = table.format,
            format.contains("avro") || format == "protobuf"
        else { return rows }
        var values = rows.plan.columns.map(\.expression)
        for (index, value) in values.enumerated() {
            if value.narrow.contains(.float) {
                let message =
                    "'\(rows.fields[index].name)' is FLOAT, so a 32-bit 4.1 in a message is read as 4.099999904632568"
                self.warn(QueryError("float-width", message, help: "declare it as REAL or DOUBLE", at: range))
            }
            guard value.narrow.contains(.real), self.usesGeneration(3) else { continue }
            values[index] = value.converting(value.narrow.map { $0 == .real }, .toFloat)
        }
        var plan = self.replacingColumns(of: rows.plan, with: values)
        for (index, old) in rows.plan.columns.enumerated() where plan.columns[index].id != old.id {
            plan.columns[index].details.narrow = old.details.narrow.map { $0 == .real ? .widenedFloat : $0 }
        }
        return BoundQuery(plan: plan, fields: rows.fields)
    }

    /// Returns a statement whose result has narrow types if they are stored, and the digits of its floats if not.
    func withNarrowTypes(_ statement: BoundStatement) -> BoundStatement {
        switch statement {
        case .query(let rows): return .query(self.printed(self.narrowed(rows, for: TableReference(), declared: nil)))
        case .copy(let rows, let reference):
            return .copy(self.narrowed(rows, for: reference, declared: nil), to: reference)
        case .insert(var table, let contents):
            let isDeclared = table.external == nil || table.external?.fields != nil
            let rows = self.narrowed(contents, for: table.external, declared: isDeclared ? table.fields : nil)
            if !isDeclared { table.fields = rows.fields }
            return .insert(table, rows)
        case .createTable(var table, let contents?):
            let rows = self.narrowed(contents, for: table.external, declared: nil)
            for (index, field) in zip(table.fields.indices, rows.fields) { table.fields[index].narrow = field.narrow }
            return .createTable(table, contents: rows)
        case .explain(let inner, let isAnalysed): return .explain(self.withNarrowTypes(inner), isAnalysed: isAnalysed)
        default: return statement
        }
    }

    /// Prepares rows for a destination, which is nil for an in-memory table.
    ///
    /// JSON values whose shape was sampled are converted to nested types if they are written to Parquet or Avro.
    private func narrowed(_ rows: BoundQuery, for destination: TableReference?, declared: [Field]?) -> BoundQuery {
        self.checkOpaqueValues(in: rows.plan)
        var inference = NarrowTypeInference(self.context.identifiers)
        let plan = inference.rewrite(rows.plan)
        let storesTypes = destination?.storesTypes == true
        var (fields, values) = (rows.fields, plan.columns.map(\.expression))
        var isChanged = inference.hasConverted
        for (index, column) in plan.columns.enumerated() {
            let source = inference[column].fitted(to: column.type)
            let target = declared?[index].narrow.fitted(to: column.type) ?? source
            let holdsFloat = { (type: NarrowType) in
                storesTypes ? type == .real || type == .widenedFloat : destination == nil && type == .widenedFloat
            }
            let printed = zip(source, target).map { $0 == .widenedFloat && $1 != .wide && !holdsFloat($1) }
            let rounded = zip(source, target).map { $0 != .widenedFloat && $1 == .widenedFloat }
            values[index] = values[index].converting(printed, .toDigits).converting(rounded, .toFloat)
            fields[index].narrow = target.unlessWide
            let isNarrow = target.contains { $0 != .wide }
            let isStored =
                storesTypes || destination == nil
                || isNarrow && destination?.isOfIceberg == true && self.usesGeneration(3)
            if storesTypes, declared == nil, destination?.hasLegacyTypes == false, column.type == .json {
                values[index] = self.typedValue(column.expression)
                fields[index] = Field(fields[index].name, values[index].type)
                if values[index].type.isNested { self.nested.storesSampledShapes = true }
            }
            isChanged = isChanged || values[index].columnID == nil || (isStored && isNarrow)
        }
        for (index, column) in rows.plan.columns.enumerated() {
            let isUUID = !inference.hasUncheckedUUIDs && column.type == .text && fields[index].narrow == [.uuid]
            self.context.record.marks[index] = isUUID ? .uuid : self.mark(of: column)
            self.context.record.textRules[index] = column.details.modifier?.textRules
        }
        guard isChanged, self.usesGeneration(2) else {
            fields = rows.fields
            for index in fields.indices { fields[index].narrow = [] }
            return BoundQuery(plan: rows.plan, fields: fields)
        }
        return BoundQuery(plan: self.replacingColumns(of: plan, with: values), fields: fields)
    }
}

extension TableReference {
    /// The reference as formats and workers see it.
    var withoutNarrowTypes: TableReference {
        var copy = self
        for index in (self.fields ?? []).indices { copy.fields?[index].narrow = [] }
        for index in self.fieldTypes.indices { copy.fieldTypes[index].narrow = [] }
        return copy
    }

    fileprivate var hasLegacyTypes: Bool {
        ["true", "on", "1"].contains(self.options["legacy_types"]?.text?.lowercased() ?? "")
    }

    /// The format option, or otherwise the extension of the path.
    private var formatName: String {
        self.format ?? String(self.paths.first?.lowercased().split(separator: ".").dropFirst().last ?? "")
    }

    var isOfIceberg: Bool { self.connector == "iceberg" }
    var isOfParquet: Bool { ["parquet", "parq", "pq"].contains(self.formatName) }
    var storesTypes: Bool { self.isOfParquet || self.formatName == "avro" }
}
