package import Columns

extension Expression {
    /// Returns an explicit cast, which is evaluated immediately if the operand is a literal.
    package static func makeCast(
        _ value: Expression,
        to type: SQLType,
        isLenient: Bool = false,
        at range: Range<Int>? = nil
    ) throws(QueryError) -> Expression {
        guard value.type != type else { return value }
        NullConversions.record(value, as: type)
        let range = range ?? value.range
        guard value.type.canBeCast(to: type) else {
            if isLenient, value.type.isNested { return .literal(.null, type) }
            throw QueryError("type-mismatch", "cannot cast \(value.type) to \(type)", at: range)
        }
        if type.isNested, TimeContext.current.zone != nil, value.type.needsZone(toBecome: type) {
            return try TimeContext.castElements(of: value, to: type, isLenient: isLenient, at: range)
        }
        if value.type.isNested, TimeContext.current.dateOrder != .monthFirst, value.type.parsesDates(toBecome: type) {
            return try TimeContext.castElements(of: value, to: type, isLenient: isLenient, at: range)
        }
        let value =
            type.isPointInTime && !isLenient ? try TimeContext.current.dateOrder.applied(to: value, at: range) : value
        if value.type == .timestamptz || type.isPointInTime || type == .time,
            let local = try TimeContext.current.cast(value, to: type, isLenient: isLenient, at: range)
        {
            return local
        }
        if let scalar = value.literalValue {
            do {
                let column = Column(value.type.storage, [scalar])
                let result = try CastKernel(from: value.type, to: type, isLenient: isLenient).run(column)
                return Expression(.literal(result.stored(as: type)[0]), type: type, at: range)
            } catch {
                // Defer the error for any other constant, because it may be in a branch that is never evaluated.
                if value.isUntypedText { throw QueryError(error.code, error.message, help: error.help, at: range) }
            }
        }
        return Expression(.cast(isLenient: isLenient), [value], type: type, at: range)
    }

    /// Returns an implicit cast.
    ///
    /// Any numeric type converts to any other, and dates and timestamps convert to each other. A text literal converts
    /// to any type.
    package static func makeImplicitCast(
        _ value: Expression,
        to type: SQLType,
        at range: Range<Int>? = nil
    ) throws(QueryError) -> Expression {
        guard value.isUntypedText || SQLType.common(value.type, type) != nil else {
            throw QueryError(
                "type-mismatch",
                "expected \(type), but the value has the type \(value.type)",
                help: value.type.canBeCast(to: type) ? "write CAST(… AS \(type))" : "",
                at: value.range ?? range
            )
        }
        return try self.makeCast(value, to: type, at: value.range ?? range)
    }

    /// Converts expressions to their common type.
    package static func unify(_ values: [Expression], at range: Range<Int>? = nil) throws(QueryError) -> [Expression] {
        var type = SQLType.null
        func include(_ value: Expression) throws(QueryError) {
            // JSON can hold nested values of any two types.
            guard let common = SQLType.common(type, value.type) ?? (type.isNested && value.type.isNested ? .json : nil)
            else {
                throw QueryError(
                    "type-mismatch",
                    "cannot combine values of the types \(type) and \(value.type)",
                    help: "convert one of them with CAST",
                    at: range ?? value.range
                )
            }
            type = common
        }
        for value in values where !value.isUntypedText && !value.hasUntypedText { try include(value) }
        var results = values
        for (index, value) in values.enumerated() where value.isUntypedText || value.hasUntypedText {
            results[index] = try value.typed(like: type)
            try include(results[index])
        }
        for index in results.indices { results[index] = try self.makeCast(results[index], to: type) }
        return results
    }

    /// Whether this is a text literal, whose type depends on its context.
    var isUntypedText: Bool { self.type == .text && self.literalValue != nil }

    /// Whether this is a list of text literals, whose type also depends on its context.
    private var hasUntypedText: Bool { self.type == .list(.text) && self.literalValue != nil }

    /// Converts a text literal to the type of its context, widening a decimal type so that no digits are lost.
    func typed(like type: SQLType) throws(QueryError) -> Expression {
        if self.hasUntypedText, case .list(let element) = type, SQLType.common(element, .text) == nil {
            return (try? Self.makeCast(self, to: type)).flatMap { $0.literalValue == nil ? nil : $0 } ?? self
        }
        guard self.isUntypedText, type != .null else { return self }
        // A JSON literal can be combined with a nested value of any type.
        if type.isNested, let value = (try? Self.makeCast(self, to: type)) ?? (try? Self.makeCast(self, to: .json)) {
            return value
        }
        guard type.isDecimal, case .bytes(let bytes) = self.literalValue else {
            return try Self.makeCast(self, to: type)
        }
        let digits = bytes.filter { $0 &- 48 < 10 }.count
        let whole = bytes.prefix { $0 != UInt8(ascii: ".") }.filter { $0 &- 48 < 10 }.count
        let isPlain = digits <= SQLType.precisionLimit && !bytes.contains { $0 >= UInt8(ascii: "A") }
        return try Self.makeCast(self, to: isPlain ? .decimal(wholeDigits: whole, scale: digits - whole) : .double)
    }

    /// The expression folded to a literal if it reads no columns, or otherwise unchanged.
    var foldedIfConstant: Expression {
        self.arguments.isEmpty || self.readsColumn ? self : self.folded()
    }

    /// Whether the expression reads any column.
    ///
    /// The last argument is tested first, because a chain of operators forms a left-deep tree.
    private var readsColumn: Bool { self.columnID != nil || self.arguments.reversed().contains { $0.readsColumn } }

    /// Converts a literal to another type, provided that this does not change the result of any comparison with that
    /// type.
    func exactLiteral(as type: SQLType) -> Expression? {
        guard let scalar = self.literalValue, let common = SQLType.common(self.type, type) else { return nil }
        guard self.type != type else { return self }
        guard type != .null, type != .json else { return nil }
        if common == type {
            let widened = try? Self.makeCast(self, to: type)
            return widened?.literalValue == nil ? nil : widened
        }
        guard !type.isNested else { return nil }
        if case .double(let value) = scalar {
            // Distinct numbers of more than 15 digits can convert to the same double.
            guard value.magnitude * Double(PowersOfTen.wide(type.scale)) < 1e14 else { return nil }
        }
        guard let converted = try? Self.makeCast(self, to: type), converted.literalValue != nil,
            let back = try? Self.makeCast(converted, to: self.type), back.literalValue == scalar
        else { return nil }
        return converted
    }
}
