package import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

/// A property of a declared type that its ``SQLType`` does not express.
enum TypeModifier: Hashable, Sendable {
    /// `NUMERIC` without a precision.
    case plainNumeric
    /// `VARCHAR(n)`, or `CHAR(n)`, whose trailing spaces are insignificant and are not stored.
    case length(Int, isPadded: Bool)
    case secondPlaces(Int)
    case uuid
    /// A UUID of a database, which literals match in every dialect.
    case providedUUID
    /// A number of a database, which only text holds exactly.
    case providedNumber
    /// A value of a database, such as an enum, that Weir can order only as text.
    case label
    /// A value of a database, such as `citext` or a range, whose equality and functions also differ from those of text.
    case opaque
    case jsonb

    /// Creates the modifier that a connector or a materialized view has recorded in a field.
    init?(markedIn field: Field) {
        let isOfText = field.narrow == [.label] || field.narrow == [.opaque]
        switch field.type.isNested && !isOfText ? nil : field.narrow.first {
        case .uuid: self = .providedUUID
        case .padded: self = .length(.max, isPadded: true)
        case .label: self = .label
        case .opaque: self = .opaque
        case .jsonb: self = .jsonb
        default: return nil
        }
    }

    var mark: NarrowType? {
        switch self {
        case .uuid, .providedUUID: .uuid
        case .length(_, isPadded: true): .padded
        case .label: .label
        case .opaque: .opaque
        case .jsonb: .jsonb
        default: nil
        }
    }

    init?(_ name: TypeName?, _ type: SQLType) {
        guard let name else { return nil }
        switch (name.word, name.size) {
        case ("numeric", nil), ("decimal", nil), ("dec", nil):
            guard type.leaves.allSatisfy(\.isDecimal) else { return nil }
            self = .plainNumeric
        case ("jsonb", nil) where type == .json: self = .jsonb
        case (let word, let size) where type == .text:
            let isPadded = ["char", "character", "bpchar"].contains(word)
            guard word == "uuid" || size != nil || (isPadded && word != "bpchar") else { return nil }
            self = word == "uuid" ? .uuid : .length(size ?? 1, isPadded: isPadded)
        case (_, let size?) where size < 6 && [.time, .timestamp, .timestamptz, .interval].contains(type):
            self = .secondPlaces(size)
        default: return nil
        }
    }
}

extension TableDefinition {
    /// Whether an insert depends on parts of the declaration that the fields do not express.
    package var enforcesModifiers: Bool { self.dialect == .postgres && !self.modifiers.isEmpty }

    /// Returns the table's fields with the marks of their declared types.
    package func marking(_ fields: [Field]) -> [Field] {
        fields.map { field in
            guard let mark = self.modifiers[field.name]?.mark else { return field }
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
        return type == .text && value.type.hasTrimmedText ? try self.textOperand(value) : nil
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
        case .uuid: return try .makeCall(isLenient ? "::uuid?" : "::uuid", [value], at: range)
        case .plainNumeric, .providedUUID, .providedNumber, .label, .opaque, .jsonb, nil: return value
        }
    }

    /// Records the modifiers that the stored rows of a table are known to satisfy.
    func trackModifiers(of table: TableDefinition, in rows: BoundQuery) {
        for (field, column) in zip(rows.fields, rows.plan.columns) {
            guard let modifier = table.modifiers[field.name],
                table.enforcesModifiers || [.providedUUID, .providedNumber, .label, .opaque].contains(modifier)
            else { continue }
            self.modifiers[column.expression] = modifier
        }
    }

    func mark(of column: PlanColumn) -> NarrowType? { self.modifiers[column.expression]?.mark }

    /// Converts the `UUID` and `CHAR(n)` columns of an external table to the form in which they are compared.
    func normalised(_ rows: BoundQuery, of table: TableDefinition, at range: Range<Int>) -> BoundQuery {
        guard table.enforcesModifiers else { return rows }
        let values = zip(rows.fields, rows.plan.columns).map { field, column -> Expression in
            switch table.modifiers[field.name] {
            case .uuid where field.narrow != [.uuid]:
                .nested("UUID", [column.expression], .text, at: self.substituteRange ?? range)
            case .length(..<Int.max, isPadded: true): .nested("CHAR", [column.expression], .text)
            default: column.expression
            }
        }
        let plan = self.replacingColumns(of: rows.plan, with: values)
        for (old, new) in zip(rows.plan.columns, plan.columns) where old.id != new.id { self.narrowTypes[old.id] = nil }
        return BoundQuery(plan: plan, fields: rows.fields)
    }

    func warnIfLabel(_ value: Expression, at range: Range<Int>) {
        guard !self.modifiers.isEmpty, self.modifiers[value] == .label else { return }
        let message = "this value is ordered as text, although its type in PostgreSQL may have another order"
        let help = "order an enum by array_position(ARRAY['low', 'high'], x), or write x || '' to order it as text"
        self.warn(QueryError("text-order", message, help: help, at: range))
    }

    /// Converts the string literals that are compared with a `UUID` or a `CHAR(n)` to the form of such values.
    func adaptingLiterals(_ value: Expression, at range: Range<Int>) throws(QueryError) -> Expression {
        guard !self.modifiers.isEmpty, value.arguments.first?.type == .text else { return value }
        let function: String
        switch value.arguments.compactMap({ self.modifiers[$0] }).first {
        case .providedUUID: function = "::uuid?"
        case _ where self.dialect != .postgres: return value
        case .uuid: function = "::uuid"
        case .length(_, isPadded: true): function = "rtrim"
        default: return value
        }
        var result = value
        for (index, argument) in value.arguments.enumerated() where argument.literalValue != nil {
            let evaluator = try Evaluator([.makeCall(function, [argument], at: range)])
            let adapted = try evaluator.evaluate(ColumnBatch([], count: 1))[0][0]
            if adapted != .null { result.arguments[index] = .literal(adapted, .text) }
        }
        return result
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
        return table.dialect == .postgres ? try self.modified(result, by: modifier, isStored: true, at: range) : result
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
