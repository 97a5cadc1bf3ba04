package import Columns

/// An evaluator that derives the range of an expression from the ranges of its columns.
///
/// It never fails: the range of a subexpression that fails or is not understood is unknown.
package final class RangeEvaluator {
    private let expression: Expression
    private let arguments: [RangeEvaluator]
    private let monotonicity: Monotonicity?

    /// The positions of the arguments that are not literals.
    private let variables: [Int]

    /// The evaluator of this operation alone, whose columns are the ``variables``.
    private lazy var operation: Evaluator? = {
        var call = self.expression
        call.observer = nil
        for (column, position) in self.variables.enumerated() {
            call.arguments[position] = .column(column, call.arguments[position].type)
        }
        return call.isPureItself ? try? Evaluator([call]) : nil
    }()

    /// The items of an `IN` list in ascending order, without NULL and NaN.
    private lazy var items: [Scalar] = self.expression.arguments.dropFirst()
        .compactMap { $0.literalValue.flatMap { ValueRange(constant: $0).lower } }.sorted { Scalar.isLess($0, $1) }

    package init(_ expression: Expression) {
        let arguments = expression.arguments.prefix(expression.kind == .inList ? 1 : .max)
        self.expression = expression
        self.arguments = arguments.map(RangeEvaluator.init)
        self.variables = arguments.indices.filter { arguments[$0].literalValue == nil }
        self.monotonicity = self.variables.count == 1 ? Monotonicity(expression, in: self.variables[0]) : nil
    }

    /// Returns the range of the expression, given a function that returns the range of a column.
    package func range(_ column: (Int) -> ValueRange) -> ValueRange {
        if let position = self.expression.columnID { return column(position) }
        if let value = self.expression.literalValue { return ValueRange(constant: value) }
        var inputs: [ValueRange] = []
        for argument in self.arguments { inputs.append(argument.range(column)) }
        return self.combine(inputs)
    }

    @inline(never) private func combine(_ inputs: [ValueRange]) -> ValueRange {
        // Rows that are all NULL must not be skipped before their observer has seen them.
        if self.expression.kind == .isNull, self.expression.arguments[0].observer != nil, !inputs[0].mayHaveValues {
            return ValueRange()
        }
        let constants = self.variables.compactMap { inputs[$0].constant }
        if constants.count == self.variables.count {
            return self.apply(constants).map { ValueRange(constant: $0) } ?? ValueRange()
        }
        if self.expression.kind == .isNull {
            return ValueRange(mayBeTrue: inputs[0].mayHaveNulls, false: inputs[0].mayHaveValues, null: false)
        }
        guard self.arguments.allSatisfy(\.expression.type.hasScalarOrder) || self.monotonicity != nil else {
            return ValueRange()
        }
        switch self.expression.kind {
        case .not: return inputs[0].negated
        case .and: return .all(inputs)
        case .or: return ValueRange.all(inputs.map(\.negated)).negated
        case .compare(let comparison): return inputs[0].compared(comparison, inputs[1])
        case .isSame:
            let equal = inputs[0].compared(.equal, inputs[1])
            let mayBeTrue = equal.mayBeTrue || inputs.allSatisfy(\.mayHaveNulls)
            return ValueRange(mayBeTrue: mayBeTrue, false: !equal.isAlwaysTrue, null: false)
        case .inList: return self.membership(inputs[0])
        case .coalesce:
            guard inputs[0].mayHaveNulls else { return inputs[0] }
            var result = inputs.dropFirst().reduce(inputs[0]) { $0.union($1) }
            (result.isExact, result.nullCount) = (false, inputs.allSatisfy(\.mayHaveNulls) ? nil : 0)
            return result
        case .call("like"), .call("starts_with"): return self.prefixMatch(inputs[0])
        default:
            return self.monotonicity?.range(of: inputs[self.variables[0]]) { self.apply([$0]) } ?? ValueRange()
        }
    }

    /// Applies the operation to one value for each variable, or returns nil if it fails.
    private func apply(_ values: [Scalar]) -> Scalar? {
        let columns = zip(self.variables, values).map { Column(self.expression.arguments[$0].type.storage, [$1]) }
        return try? self.operation?.evaluate(ColumnBatch(columns, count: 1))[0][0]
    }

    private func membership(_ input: ValueRange) -> ValueRange {
        let items = self.items
        guard items.count == self.expression.arguments.count - 1 else { return ValueRange() }
        var (low, high) = (0, items.count)
        while low < high {
            let middle = (low + high) / 2
            if Scalar.isLess(items[middle], input.lower) { low = middle + 1 } else { high = middle }
        }
        let mayBeTrue = low < items.count && !Scalar.isLess(input.upper, items[low])
        return ValueRange(mayBeTrue: mayBeTrue, false: true, null: input.mayHaveNulls)
    }

    private func prefixMatch(_ input: ValueRange) -> ValueRange {
        guard self.arguments.count == 2, self.expression.arguments[0].type == .text,
            case .bytes(let pattern) = self.expression.arguments[1].literalValue
        else { return ValueRange() }
        let isLike = self.expression.kind == .call("like")
        let prefix = Array(pattern.prefix { !isLike || !#"%_\"#.utf8.contains($0) })
        let isSufficient = !isLike || pattern.dropFirst(prefix.count).elementsEqual("%".utf8)
        // No text contains the byte 0xFF.
        let tests = [
            input.compared(.greaterOrEqual, ValueRange(constant: .bytes(prefix))),
            input.compared(.lessOrEqual, ValueRange(constant: .bytes(prefix + [0xFF]))),
        ]
        return .all(isSufficient ? tests : tests + [ValueRange()])
    }
}

extension ValueRange {
    /// Creates the range of a condition.
    fileprivate init(mayBeTrue: Bool, false mayBeFalse: Bool, null mayBeNull: Bool) {
        self.init(constant: mayBeTrue || mayBeFalse ? .boolean(mayBeTrue) : .null)
        guard self.mayHaveValues else { return }
        (self.lower, self.nullCount) = (.boolean(!mayBeFalse), mayBeNull ? nil : 0)
        self.isExact = mayBeTrue != mayBeFalse && !mayBeNull
    }

    /// Whether a condition with this range may be true for some row.
    package var mayBeTrue: Bool { self.mayHaveValues && self.upper != .boolean(false) }
    package var isAlwaysTrue: Bool { !self.mayBeFalse && !self.mayHaveNulls }
    private var mayBeFalse: Bool { self.mayHaveValues && self.lower != .boolean(true) }

    fileprivate var negated: ValueRange {
        ValueRange(mayBeTrue: self.mayBeFalse, false: self.mayBeTrue, null: self.mayHaveNulls)
    }

    fileprivate static func all(_ conditions: [ValueRange]) -> ValueRange {
        ValueRange(
            mayBeTrue: conditions.allSatisfy(\.mayBeTrue),
            false: conditions.contains(where: \.mayBeFalse),
            null: conditions.contains(where: \.mayHaveNulls) && !conditions.contains { $0.negated.isAlwaysTrue }
        )
    }

    fileprivate func compared(_ comparison: Expression.Comparison, _ other: ValueRange) -> ValueRange {
        guard self.mayHaveValues, other.mayHaveValues else { return ValueRange(constant: .null) }
        return ValueRange(
            mayBeTrue: self.may(comparison, other),
            false: self.may(comparison.negated, other),
            null: self.mayHaveNulls || other.mayHaveNulls
        )
    }

    /// Returns whether a comparison may be true for some values of the two ranges.
    private func may(_ comparison: Expression.Comparison, _ other: ValueRange) -> Bool {
        switch comparison {
        case .lessOrEqual: !Scalar.isLess(other.upperWithNaN, self.lower)
        case .less: self.may(.lessOrEqual, other) && (self.lower == nil || self.lower != other.upperWithNaN)
        case .greater, .greaterOrEqual: other.may(comparison.mirrored, self)
        case .notEqual: self.may(.less, other) || other.may(.less, self)
        case .equal:
            (self.upperWithNaN == nil && other.upperWithNaN == nil)
                || !(Scalar.isLess(self.upper, other.lower) || Scalar.isLess(other.upper, self.lower))
        }
    }
}
