package import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

extension TypeModifier {
    /// Creates the modifier that a connector or a materialized view has recorded in a field.
    init?(markedIn field: Field) {
        let isOfText = field.narrow == [.label] || field.narrow == [.opaque]
        self.init(
            mark: field.type.innermostElement.isNested && !isOfText ? nil : field.narrow.first,
            rules: field.textRules
        )
    }

    /// Returns the mark by which clients and materialized views know a column of a type.
    func mark(for type: SQLType) -> NarrowType? {
        !type.isNested || self.textRules != nil ? self.mark : nil
    }

    init?(_ name: TypeName?, _ type: SQLType) {
        guard let name else { return nil }
        switch (name.word, name.size) {
        case ("numeric", nil), ("decimal", nil), ("dec", nil):
            guard type.leaves.allSatisfy(\.isDecimal) else { return nil }
            self = .plainNumeric
        case ("jsonb", nil) where type.innermostElement == .json: self = .jsonb
        case ("uuid", _) where type.innermostElement == .text: self = .uuid
        case (let word, let size) where type == .text:
            let isPadded = ["char", "character", "bpchar"].contains(word)
            guard size != nil || (isPadded && word != "bpchar") else { return nil }
            self = .length(size ?? 1, isPadded: isPadded)
        case (_, let size?) where size < 6 && [.time, .timestamp, .timestamptz, .interval].contains(type):
            self = .secondPlaces(size)
        default: return nil
        }
    }
}

extension TableDefinition {
    /// Whether an insert depends on parts of the declaration that the fields do not express.
    var enforcesModifiers: Bool { self.dialect == .postgres && !self.modifiers.isEmpty }

    /// Whether a worker needs the declaration to bind a query as its manager has.
    package var hasBindingModifiers: Bool { self.enforcesModifiers || self.modifiers.values.contains(.uuid) }

    /// The mark of each field's enforced modifier, which is all that a table from `CREATE TABLE … AS` declares.
    package var marks: [NarrowType] {
        get { self.fields.map { (self.enforcesModifiers ? self.modifiers[$0.name]?.mark : nil) ?? .wide } }
        set {
            for (field, mark) in zip(self.fields, newValue) where mark != .wide {
                (self.modifiers[field.name], self.dialect) = (
                    mark == .uuid ? .uuid : TypeModifier(mark: mark), .postgres
                )
            }
        }
    }

    /// Returns the table's fields with the marks of their declared types.
    package func marking(_ fields: [Field]) -> [Field] {
        fields.map { field in
            guard let mark = self.modifiers[field.name]?.mark(for: field.type) else { return field }
            var field = field
            field.narrow = self.dialect == .postgres ? [mark] : []
            return field
        }
    }
}

extension Binder {
    /// Binds a cast to a plain `NUMERIC`, or from a number whose digits depend on the dialect.
    ///
    /// Returns nil if the ordinary cast applies.
    func dialectCast(
        _ value: Expression,
        to type: SQLType,
        isLenient: Bool,
        _ syntax: ExpressionSyntax
    ) throws(QueryError) -> Expression? {
        let range = self.range(of: syntax)
        let isPlain = TypeModifier(syntax.typeName, type) == .plainNumeric
        guard self.dialect == .postgres else {
            if isPlain { self.checkDigits(of: value, keptBy: type, at: range) }
            return nil
        }
        if isPlain, type.isNested {
            let element = value.type.leaves[0]
            let target: SQLType =
                element.isInteger || element.isDecimal
                ? .decimal(precision: SQLType.precisionLimit, scale: element.scale) : .numeric
            return try .makeCast(value, to: type.mappingScalars { _ in target }, isLenient: isLenient, at: range)
        }
        if isPlain {
            let result = try Expression.makeNumeric(value, isLenient: isLenient, at: range)
            self.checkDigits(of: value, keptBy: result.type, at: range)
            return result
        }
        return isLenient && type != .text ? nil : try self.dialectConversion(value, to: type, at: range)
    }

    /// Converts a number whose digits depend on the dialect, or returns nil if the ordinary cast applies.
    func dialectConversion(
        _ value: Expression,
        to type: SQLType,
        at range: Range<Int>
    ) throws(QueryError) -> Expression? {
        guard self.dialect == .postgres else { return nil }
        if value.type == .double, type.isDecimal { return .makeDecimal(value, as: type, at: range) }
        if type == .list(.json), let array = self.jsonArray(value) { return array }
        return type == .text && value.type.hasTrimmedText ? try self.textOperand(value) : nil
    }

    /// Converts an array literal, whose elements are the texts of JSON values and not JSON strings.
    func jsonArray(_ literal: Expression) -> Expression? {
        guard literal.stringValue?.hasPrefix("{") == true,
            let texts = try? Expression.makeCast(literal, to: .list(.text)),
            let array = try? Expression.makeCast(texts, to: .list(.json)), array.literalValue != nil
        else { return nil }
        return self.usesGeneration(3) ? array : nil
    }

    /// Applies a modifier to a value of its type.
    func modified(
        _ value: Expression,
        by modifier: TypeModifier?,
        isLenient: Bool = false,
        isStored: Bool = false,
        at range: Range<Int>
    ) throws(QueryError) -> Expression {
        switch modifier {
        case .length(let length, let isPadded):
            let text = try Expression.makeCall(isStored ? "::varchar" : "left", [value, .bigint(length)], at: range)
            return isPadded ? try .makeCall("rtrim", [text], at: range) : text
        case .secondPlaces(let places): return try .makeCall("::time", [value, .bigint(places)], at: range)
        case .uuid:
            guard !value.type.isList || self.usesGeneration(3) else { return value }
            return try self.mappingElements(of: value) { text throws(QueryError) in
                try .makeCall(isLenient ? "::uuid?" : "::uuid", [text], at: range)
            }
        case .plainNumeric, .providedUUID, .providedNumber, .label, .opaque, .jsonb, nil: return value
        }
    }

    func mark(of column: PlanColumn) -> NarrowType? { column.details.modifier?.mark(for: column.type) }

    /// Whether the default dialect gives each UUID one spelling, which changes the keys in the state of older streams.
    var normalisesUUIDs: Bool { self.usesGeneration(8) }

    /// Returns a table of the default dialect with its `UUID` columns as the only modifiers that are enforced.
    func enforcingUUIDs(of table: TableDefinition) -> TableDefinition {
        guard table.dialect == .weir, table.modifiers.values.contains(.uuid), self.normalisesUUIDs else { return table }
        var table: TableDefinition = table
        table.modifiers = table.modifiers.filter {
            $1.textRules != nil || [.uuid, .providedUUID, .providedNumber].contains($1)
        }
        table.dialect = .postgres
        return table
    }

    /// Converts the `UUID` and `CHAR(n)` columns of an external table to the form in which they are compared.
    func normalised(
        _ rows: BoundQuery,
        of table: TableDefinition,
        at range: Range<Int>
    ) throws(QueryError) -> BoundQuery {
        guard table.enforcesModifiers else { return rows }
        var (input, values) = (rows.plan, rows.plan.columns.map(\.expression))
        for (index, field) in rows.fields.enumerated() {
            switch table.modifiers[field.name] {
            case .uuid where field.narrow != [.uuid] && (!field.type.isList || self.usesGeneration(3)):
                values[index] = try self.mappingElements(of: values[index]) {
                    .nested("UUID", [$0], .text, at: self.substituteRange ?? range)
                }
            case .length(..<Int.max, isPadded: true): values[index] = .nested("CHAR", [values[index]], .text)
            default: continue
            }
            input.columns[index].details = TypeDetails()
        }
        return BoundQuery(plan: self.replacingColumns(of: input, with: values), fields: rows.fields)
    }

    /// Records the dialect and the type modifiers of a new table.
    func declareModifiers(_ syntax: TableSyntax, of table: inout TableDefinition) {
        table.dialect = self.dialect
        for (index, column) in syntax.columns.enumerated() {
            let modifier = TypeModifier(column.typeName, table.fields[index].type)
            table.modifiers[column.name.text] = modifier
            guard modifier == .plainNumeric else { continue }
            if self.dialect == .postgres { table.fields[index].type = column.type.mappingScalars { _ in .numeric } }
            guard syntax.options != nil else { continue }
            self.checkDigits(of: .column(index, .text), keptBy: table.fields[index].type, at: column.name.range)
        }
    }

    /// Converts a value for a column of a table.
    func stored(
        _ value: Expression,
        in field: Field,
        of table: TableDefinition,
        at range: Range<Int>
    ) throws(QueryError) -> Expression {
        let modifier = table.modifiers[field.name]
        if modifier == .providedNumber, field.type == .text { return try self.digits(of: value, at: range) }
        if modifier == .plainNumeric { self.checkDigits(of: value, keptBy: field.type, at: range) }
        let source = try self.dialectConversion(value, to: field.type, at: range) ?? value
        let result = try self.converted(source, to: field.type, at: range)
        let isEnforced: Bool = table.dialect == .postgres || modifier == .uuid && self.normalisesUUIDs
        return isEnforced ? try self.modified(result, by: modifier, isStored: true, at: range) : result
    }

    /// Checks the plain `NUMERIC` columns that `COPY … FROM` fills.
    func checkDigits(copiedTo positions: [Int], of table: TableDefinition, at range: Range<Int>) {
        for field in positions.map({ table.fields[$0] }) where table.modifiers[field.name] == .plainNumeric {
            self.checkDigits(of: .column(0, .text), keptBy: field.type, at: range)
        }
    }

    /// Warns if the type of a plain `NUMERIC` rounds a constant, or has too few decimal places for another value.
    func checkDigits(of value: Expression, keptBy type: SQLType, at range: Range<Int>) {
        guard !type.isNested else {
            return self.checkDigits(of: .column(0, value.type.leaves[0]), keptBy: type.leaves[0], at: range)
        }
        guard [.double, .text, .json].contains(value.type) || value.type.scale > type.scale else { return }
        let isWide = type.storage == .int128
        var subject = "may round these values"
        if !value.readsColumns, case let constant = value.folded(), let scalar = constant.literalValue {
            let exact = constant.type == .double ? constant : try? Expression.makeNumeric(constant, at: nil)
            guard let exact, let rounded = try? Expression.makeCast(exact, to: type),
                (try? Expression.makeComparison(.notEqual, exact, rounded))?.folded() == .always
            else { return }
            subject = "rounds \(TextConversion.text(of: scalar, constant.type))"
        } else if isWide, !value.type.isDecimal {
            return
        }
        let message = "NUMERIC without a precision is \(type), and \(subject) to \(type.scale) decimal places"
        let help = "specify a precision and a scale" + (isWide ? "" : ", or SET dialect = 'postgres'")
        self.warn(QueryError("numeric-rounding", message, help: help, at: range))
    }
}
