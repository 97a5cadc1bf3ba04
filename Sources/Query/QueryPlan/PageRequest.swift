package import Columns
package import Expressions

/// A request for the first rows that satisfy a condition, and for all that tie with the last of them.
///
/// Its expressions refer to the fields of a table by index.
package struct PageRequest: Sendable {
    /// The size of a condition above which a page is not searched, because each constant needs a binary search.
    private static let nodeLimit = 256

    /// The values of three-valued logic, in the order in which `AND` is the minimum and `OR` the maximum.
    package enum Truth: Comparable, Sendable {
        case no, null, yes

        fileprivate var negated: Truth { self == .null ? .null : self == .no ? .yes : .no }
    }

    package let condition: Expression
    package let order: [SortKey]
    package let count: Int

    package init?(where condition: Expression, order: [SortKey], count: Int) {
        guard condition.nodeCount <= Self.nodeLimit else { return nil }
        (self.condition, self.order, self.count) = (condition, order, count)
    }

    /// Returns the constants with which the condition compares a field.
    package func constants(of field: Int) -> Set<Scalar> {
        func collect(_ node: Expression) -> [Scalar] {
            if node.kind == .inList, node.arguments[0].columnID == field {
                return node.arguments.compactMap(\.literalValue)
            }
            guard let (column, _, value) = node.columnComparison else { return node.arguments.flatMap(collect) }
            return column == field ? [value] : []
        }
        return Set(collect(self.condition))
    }

    /// Returns the possible results of the condition for a row of which some fields are known.
    ///
    /// They depend only on whether each known field is NULL, and on how it compares with its ``constants(of:)``.
    package func results(given values: [Int: Scalar]) -> ClosedRange<Truth> { Self.results(self.condition, values) }

    /// Returns whether a value is less than another, where NaN is the greatest number and NULL is last.
    package static func precedes(_ left: Scalar, _ right: Scalar) -> Bool {
        switch (left, right) {
        case (.null, _): false
        case (_, .null): true
        case (.double(let left), .double(let right)) where right.isNaN: !left.isNaN
        default: Scalar.isLess(left, right)
        }
    }

    private static func results(_ node: Expression, _ values: [Int: Scalar]) -> ClosedRange<Truth> {
        let (unknown, arguments) = (Truth.no ... .yes, node.arguments)
        func exactly(_ isTrue: Bool) -> ClosedRange<Truth> { isTrue ? .yes ... .yes : .no ... .no }
        switch node.kind {
        case .literal(.boolean(let isTrue)): return exactly(isTrue)
        case .literal(.null): return .null ... .null
        case .compare:
            guard let (field, comparison, limit) = node.columnComparison, let value = values[field] else { break }
            return value == .null || limit == .null ? .null ... .null : exactly(self.holds(value, comparison, limit))
        case .inList:
            let tests = arguments.dropFirst().map { Expression(.compare(.equal), [arguments[0], $0], type: .boolean) }
            return self.results(Expression(.or, tests, type: .boolean), values)
        case .isNull:
            if let value = arguments[0].columnID.flatMap({ values[$0] }) { return exactly(value == .null) }
        case .not:
            let inner = self.results(arguments[0], values)
            return inner.upperBound.negated...inner.lowerBound.negated
        case .and, .or:
            let combine: (Truth, Truth) -> Truth = node.kind == .and ? { min($0, $1) } : { max($0, $1) }
            return arguments.map { self.results($0, values) }.reduce(exactly(node.kind == .and)) {
                combine($0.lowerBound, $1.lowerBound)...combine($0.upperBound, $1.upperBound)
            }
        // A row comparison is bound as a CASE whose tests have the form `(a = 1) IS NOT TRUE`.
        case .isSame where arguments[1].literalValue == .boolean(true):
            let inner = self.results(arguments[0], values)
            if inner.lowerBound == .yes || inner.upperBound < .yes { return exactly(inner.lowerBound == .yes) }
        case .conditional where !arguments.count.isMultiple(of: 2):
            for index in stride(from: 0, to: arguments.count - 1, by: 2) {
                let test = self.results(arguments[index], values)
                guard test.upperBound == .yes else { continue }
                return test.lowerBound == .yes ? self.results(arguments[index + 1], values) : unknown
            }
            return self.results(arguments[arguments.count - 1], values)
        default: break
        }
        return unknown
    }

    private static func holds(_ value: Scalar, _ comparison: Expression.Comparison, _ limit: Scalar) -> Bool {
        let (isLess, isGreater) = (self.precedes(value, limit), self.precedes(limit, value))
        return switch comparison {
        case .less: isLess
        case .lessOrEqual: !isGreater
        case .equal: !isLess && !isGreater
        case .notEqual: isLess || isGreater
        case .greaterOrEqual: !isLess
        case .greater: isGreater
        }
    }
}
