internal import CColumnKernels
package import Columns

extension SQLType {
    /// The type that represents PostgreSQL's `NUMERIC` if the number of decimal places is not known in advance.
    package static let numeric = SQLType.decimal(precision: Self.precisionLimit, scale: 20)

    /// The number of significant digits that PostgreSQL guarantees for a quotient.
    static let quotientDigits = 16

    /// Whether this is ``numeric`` or a similar type, whose trailing zeros are only padding.
    package var isPaddedDecimal: Bool {
        self.scale >= Self.quotientDigits && self.wholeDigits + self.scale == Self.precisionLimit
    }

    /// Whether the PostgreSQL dialect prints values of this type without trailing zeros.
    package var hasTrimmedText: Bool { self == .double || self.isPaddedDecimal }
}

extension Expression {
    /// Returns the product or quotient of decimals by PostgreSQL's rules, or nil if the ordinary operator follows them.
    package static func makeNumericArithmetic(
        _ operation: Arithmetic,
        _ left: Expression,
        _ right: Expression,
        at range: Range<Int>?
    ) throws(QueryError) -> Expression? {
        guard operation == .multiply || operation == .divide, left.type.isDecimal || right.type.isDecimal else {
            return nil
        }
        let operands = [try left.typed(like: right.type), try right.typed(like: left.type)].map(\.foldedIfConstant)
        let (first, second) = (operands[0].type, operands[1].type)
        guard first.isExactNumber, second.isExactNumber else { return nil }
        var scale = max(SQLType.numeric.scale, first.scale, operation == .multiply ? second.scale : 0)
        if let one = operands[0].approximation, let other = operands[1].approximation {
            scale = self.scale(for: operation == .multiply ? one * other : one / other, preferring: scale)
        }
        if operation == .multiply, case let exact = first.scale + second.scale {
            guard exact > scale, first.wholeDigits + second.wholeDigits + exact > SQLType.precisionLimit else {
                return nil
            }
        }
        return self.numeric(operation.rawValue, operands, scale: scale, at: range)
    }

    /// Returns the exact mean of values of a type, from their sum and count.
    package static func makeMean(of type: SQLType, sum: Expression, count: Expression) -> Expression {
        let free = max(SQLType.precisionLimit - type.wholeDigits, SQLType.quotientDigits)
        return self.numeric("/", [sum, count], scale: max(min(free, SQLType.numeric.scale), type.scale), at: nil)
    }

    /// Returns PostgreSQL's cast to `NUMERIC` without a precision.
    package static func makeNumeric(
        _ value: Expression,
        isLenient: Bool = false,
        at range: Range<Int>?
    ) throws(QueryError) -> Expression {
        guard !value.type.isExactNumber else { return try self.makePadded(value, scale: value.type.scale) }
        let value = value.foldedIfConstant
        if value.isUntypedText, let exact = try? value.typed(like: .numeric), exact.type.isDecimal { return exact }
        let scale = self.scale(for: value.approximation ?? 1, preferring: SQLType.numeric.scale)
        guard value.type == .double, !isLenient else {
            let type = SQLType.decimal(precision: SQLType.precisionLimit, scale: scale)
            return try self.makeCast(value, to: type, isLenient: isLenient, at: range)
        }
        return self.makeDecimal(value, as: .decimal(precision: SQLType.precisionLimit, scale: scale), at: range)
    }

    /// Returns a double as a decimal, after rounding it to 15 significant digits.
    package static func makeDecimal(_ value: Expression, as type: SQLType, at range: Range<Int>?) -> Expression {
        Expression(.call("::numeric"), [value], type: type, at: range).foldedIfConstant
    }

    /// Returns an integer or a decimal as a decimal with the given scale.
    package static func makePadded(_ value: Expression, scale: Int) throws(QueryError) -> Expression {
        try self.makeCast(value, to: .decimal(wholeDigits: value.type.wholeDigits, scale: scale))
    }

    private static func numeric(_ name: String, _ operands: [Expression], scale: Int, at range: Range<Int>?) -> Self {
        Expression(.call(name), operands, type: .decimal(precision: SQLType.precisionLimit, scale: scale), at: range)
    }

    /// Returns the preferred scale, unless a constant is too large or too small for it.
    private static func scale(for constant: Double, preferring preferred: Int) -> Int {
        guard constant.isNormal else { return preferred }
        let whole = Int(log10(constant.magnitude).rounded(.down)) + 1
        let wanted = whole < -8 ? max(preferred, SQLType.numeric.scale - whole) : preferred
        return max(0, min(wanted, SQLType.precisionLimit - max(whole, 0)))
    }

    /// The value of a literal as a double.
    private var approximation: Double? {
        guard self.literalValue != nil, let cast = try? Self.makeCast(self, to: .double),
            case .double(let value) = cast.literalValue
        else { return nil }
        return value
    }
}

extension Column {
    /// Formats numbers without the trailing zeros of their fractions.
    package func trimmedText(_ type: SQLType) -> Column {
        let texts = TextConversion.format(self, type)
        var result = Column(.bytes, count: self.count)
        for row in 0..<self.count {
            let text = texts.texts.bytes(at: row)
            var end = text.count
            if text.find(Bytes(".")) != nil, text.find(Bytes("e")) == nil {
                while text[end - 1] == UInt8(ascii: "0") { end -= 1 }
                if text[end - 1] == UInt8(ascii: ".") { end -= 1 }
            }
            result.texts[row] = TextView(padded: text.prefix(end))
        }
        (result.nulls, result.owners) = (texts.nulls, texts.owners)
        return withExtendedLifetime(texts) { result }
    }
}
