internal import Columns
internal import Expressions
internal import QueryPlan

/// The rules by which the details of a type pass from values to the results that consist of them.
extension Binder {
    /// The functions that return one of their arguments, with the position of the first such argument.
    static let choices = ["coalesce": 0, "ifnull": 0, "nvl": 0, "greatest": 0, "least": 0, "if": 1, "iif": 1]

    /// Converts values to their common type, and returns the details of a result that can be any of them.
    func unify(_ values: inout [Expression], at range: Range<Int>?) throws(QueryError) -> TypeDetails {
        self.trimText(in: &values)
        var modifier = self.commonModifier(of: values)
        if let known = modifier, known.mark == .uuid || known.mark == .padded {
            let type = values.first { $0.modifier != nil }?.type ?? .text
            let adapted = values.map { $0.isUntyped ? try? self.adapted($0, to: known, type, at: range) : $0 }
            // A literal that is no UUID makes the result ordinary text.
            if adapted.contains(where: { $0 == nil }) { modifier = nil }
            if modifier != nil, self.usesGeneration(3) { values = adapted.compactMap(\.self) }
        }
        if modifier == .jsonb, values.contains(where: { $0.type == .list(.json) }) {
            values = values.map { self.jsonArray($0) ?? $0 }
        }
        let origin = values.lazy.compactMap(self.origin).first
        values = try Expression.unify(values, at: range)
        guard let type = values.first?.type else { return TypeDetails() }
        var details = self.details(of: type, modifier)
        (details.nested, details.origin) = (type == .json ? self.commonShape(of: values) : nil, origin)
        return details
    }

    /// Converts text to `CHAR` if that is the type of the first value, which takes precedence in PostgreSQL.
    private func trimText(in values: inout [Expression]) {
        guard self.dialect == .postgres,
            values.first(where: { !$0.isUntyped && !$0.isAbsent })?.modifier?.mark == .padded
        else { return }
        for (index, value) in values.enumerated() where value.type == .text && !value.isUntyped && !value.isAbsent {
            guard value.modifier?.mark == nil, self.usesGeneration(3) else { continue }
            let details = TypeDetails(modifier: TypeModifier(mark: .padded))
            values[index] = ((try? Expression.makeCall("rtrim", [value])) ?? value).with(details)
        }
    }

    private func commonModifier(of values: [Expression]) -> TypeModifier? {
        // These promise nothing about the stored text, so one value suffices.
        if let lasting = values.lazy.compactMap(\.modifier).first(where: { $0 == .jsonb || $0.mark == .label }) {
            return lasting
        }
        let modifiers = Set(values.lazy.filter { !$0.isUntyped && !$0.isAbsent }.map(\.modifier))
        let marks = Set(modifiers.map { $0?.mark })
        // A literal can have another spelling than the database prints, which only `citext` keeps.
        let isOpaque: Bool =
            modifiers == [.opaque(.caseless)] || marks == [.opaque] && !values.contains { $0.stringValue != nil }
        guard marks == [.uuid] || isOpaque || marks == [.padded] && self.dialect == .postgres else {
            return nil
        }
        return modifiers.count == 1 ? modifiers[modifiers.startIndex] : TypeModifier(mark: marks[marks.startIndex])
    }

    /// Returns the shape that JSON values have in common.
    func commonShape(of values: [Expression]) -> NestedType? {
        let types = values.filter { $0.type != .null && $0.literalValue != .null }.map {
            self.shape(of: $0) ?? .unknown
        }
        let common = types.dropFirst().reduce(types.first) { common, type in
            common?.merged(with: type) { $0 == $1 ? $0 : $0.isNumeric && $1.isNumeric ? SQLType.common($0, $1) : nil }
        }
        return self.recorded(common)
    }

    /// Returns the details of a value or a list whose elements are values with a modifier.
    func details(of type: SQLType, _ modifier: TypeModifier?) -> TypeDetails {
        if modifier?.mark == .opaque, type == .text, self.usesGeneration(8) { return TypeDetails(modifier: modifier) }
        guard let mark = modifier?.mark, mark != .opaque, type.innermostElement == (mark == .jsonb ? .json : .text),
            mark == .label || self.usesGeneration(3)
        else { return TypeDetails() }
        return TypeDetails(modifier: modifier, narrow: mark == .uuid ? [.uuid] : [])
    }

    /// Gives a result the modifier of the value, or of the list, from which it is taken.
    func taken(_ result: Expression, from source: Expression) -> Expression {
        var (result, details) = (result, self.details(of: result.type, source.modifier))
        (details.nested, details.origin) = (result.details.nested, self.origin(of: source))
        if details.narrow.isEmpty { details.narrow = result.narrow }
        result.details = details
        return result
    }

    /// Returns a column for a value that an operator passes on.
    func makeColumn(_ name: String, passing value: Expression) -> PlanColumn {
        self.makeColumn(name, value.type, self.details(of: value.type, value.modifier))
    }

    /// Builds a call of a function that returns one of its arguments from `first` on.
    func choice(
        _ name: String,
        _ arguments: [Expression],
        from first: Int,
        at range: Range<Int>
    ) throws(QueryError) -> Expression {
        var results = Array(arguments[first...])
        let details = try self.unify(&results, at: range)
        return try Expression.makeCall(name, arguments[..<first] + results, at: range).with(details)
    }

    func list(of values: [Expression], at range: Range<Int>) throws(QueryError) -> Expression {
        var values = values
        let modifier = try self.unify(&values, at: range).modifier
        let list = try Expression.makeList(values, at: range)
        return list.with(self.details(of: list.type, modifier))
    }

    // MARK: Literals

    /// Converts the string literals and `VARCHAR`s among compared values to the form of a `UUID` or a `CHAR`.
    func adaptingLiterals(_ values: [Expression]) -> [Expression] {
        let values: [Expression] = self.normalisingUUID(among: values)
        let marks: [NarrowType?] = self.dialect == .postgres ? [.uuid, .padded] : [.uuid]
        guard let typed = values.first(where: { marks.contains($0.modifier?.mark) }), let modifier = typed.modifier
        else { return values }
        let adapted = values.map { value in
            if modifier.mark == .padded, case .length(_, isPadded: false) = value.modifier {
                return (try? Expression.makeCall("rtrim", [value])) ?? value
            }
            return value.isUntyped ? (try? self.adapted(value, to: modifier, typed.type, at: nil)) ?? value : value
        }
        return adapted != values && self.usesGeneration(3) ? adapted : values
    }

    /// Gives one spelling to a UUID that keeps the spelling of its source, if it is compared with literals.
    private func normalisingUUID(among values: [Expression]) -> [Expression] {
        let isUnchecked = { (value: Expression) in
            value.type == .text && value.narrow == [.uuid] && value.modifier == nil
        }
        guard values.contains(where: { $0.columnID != nil && isUnchecked($0) }), values.contains(where: \.isUntyped),
            self.normalisesUUIDs
        else { return values }
        return values.map { value in
            guard value.columnID != nil, isUnchecked(value), let text = try? Expression.makeCall("::uuid?", [value])
            else {
                return value
            }
            return text.with(TypeDetails(modifier: .providedUUID, narrow: [.uuid]))
        }
    }

    /// Adapts the literals of a comparison of text, in which the PostgreSQL dialect refuses an invalid UUID.
    func adaptingLiterals(in comparison: Expression, at range: Range<Int>) throws(QueryError) -> Expression {
        guard comparison.arguments.first?.type == .text,
            let modifier = comparison.arguments.lazy.compactMap(\.modifier).first,
            modifier == .providedUUID || self.dialect == .postgres && [.uuid, .padded].contains(modifier.mark)
        else { return comparison }
        var result = comparison
        for (index, argument) in comparison.arguments.enumerated() where argument.literalValue != nil {
            do { result.arguments[index] = try self.adapted(argument, to: modifier, .text, at: range) } catch {
                guard modifier == .providedUUID else { throw error }
            }
        }
        return result
    }

    /// Converts a literal to the form in which values of a type with a modifier are stored.
    func adapted(
        _ literal: Expression,
        to modifier: TypeModifier,
        _ type: SQLType,
        at range: Range<Int>?
    ) throws(QueryError) -> Expression {
        let value = literal.type.isList ? literal : try Expression.makeCast(literal, to: type, at: range)
        let call = try self.mappingElements(of: value) { text throws(QueryError) in
            try .makeCall(modifier.mark == .uuid ? "::uuid" : "rtrim", [text], at: range)
        }
        return .literal(try Evaluator([call]).evaluate(ColumnBatch([], count: 1))[0][0], value.type)
    }

    /// Transforms a scalar, or the innermost elements of a list.
    func mappingElements(
        of value: Expression,
        _ transform: (Expression) throws(QueryError) -> Expression
    ) throws(QueryError) -> Expression {
        guard value.type.isList else { return try transform(value) }
        return try self.each(.transform, value) { parameters throws(QueryError) in
            try self.mappingElements(of: parameters[0], transform)
        }
    }
}

extension Expression {
    /// Whether this is a string literal or a list of them, whose type depends on its context.
    fileprivate var isUntyped: Bool {
        self.literalValue != nil && !self.isAbsent && self.type.innermostElement == .text && self.modifier == nil
            && (self.details.origin != .cast || self.narrow == [.uuid])
    }

    /// Whether this is NULL or a list without elements of any type.
    fileprivate var isAbsent: Bool { self.literalValue == .null || self.type.innermostElement == .null }
}

extension SQLType {
    /// The type itself, or that of the innermost elements of a list.
    var innermostElement: SQLType { if case .list(let element) = self { element.innermostElement } else { self } }
}
