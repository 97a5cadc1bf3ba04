package import Columns

/// A call of an aggregate function.
package struct AggregateCall: Hashable, Sendable {
    /// The canonical name of the function.
    ///
    /// `count` without arguments is `count(*)`.
    package var function: String
    package var arguments: [Expression]
    package var type: SQLType

    /// Whether duplicate arguments are ignored.
    ///
    /// The optimiser rewrites such calls, so no stage contains one.
    package var isDistinct = false

    /// The condition of `FILTER (WHERE …)`.
    package var filter: Expression?

    /// The order in which the function receives its input, or an empty list if the order does not matter.
    package var order: [SortKey] = []

    package init(_ function: String, _ arguments: [Expression], type: SQLType) {
        self.function = function
        self.arguments = arguments
        self.type = type
    }

    package var expressions: [Expression] {
        self.arguments + (self.filter.map { [$0] } ?? []) + self.order.map(\.expression)
    }

    package func mapExpressions(_ transform: (Expression) -> Expression) -> AggregateCall {
        var copy = self
        copy.arguments = self.arguments.map(transform)
        copy.filter = self.filter.map(transform)
        copy.order = self.order.map { $0.mapExpression(transform) }
        return copy
    }
}

/// One key of an ordering.
package struct SortKey: Hashable, Sendable {
    package var expression: Expression
    package var isDescending: Bool
    package var areNullsFirst: Bool

    package init(_ expression: Expression, isDescending: Bool = false, areNullsFirst: Bool? = nil) {
        self.expression = expression
        self.isDescending = isDescending
        self.areNullsFirst = areNullsFirst ?? isDescending
    }

    package func mapExpression(_ transform: (Expression) -> Expression) -> SortKey {
        SortKey(transform(self.expression), isDescending: self.isDescending, areNullsFirst: self.areNullsFirst)
    }
}

/// A call of a window function, or of an aggregate function over a window frame.
package struct WindowCall: Hashable, Sendable {
    package enum FrameUnit: Hashable, Sendable {
        case rows
        case range
        case groups
    }

    /// The start or end of a window frame.
    package enum FrameBound: Hashable, Sendable {
        case unbounded
        case currentRow
        /// An offset from the current row, in rows or peer groups.
        ///
        /// It is negative for `PRECEDING`.
        case offset(Int64)
        /// In a `RANGE` frame, the sort key's value at this bound, such as `price - 5`.
        ///
        /// The frame has a single sort key, and the expression has the type of that key.
        case value(Expression)
    }

    /// The function with its arguments and filter.
    package var call: AggregateCall
    package var unit = FrameUnit.range
    package var start = FrameBound.unbounded
    package var end = FrameBound.currentRow

    /// Whether `IGNORE NULLS` was given.
    package var ignoresNulls = false

    package init(_ call: AggregateCall) {
        self.call = call
    }

    package var expressions: [Expression] {
        self.call.expressions
            + [self.start, self.end].compactMap { if case .value(let value) = $0 { value } else { nil } }
    }

    package func mapExpressions(_ transform: (Expression) -> Expression) -> WindowCall {
        var copy = self
        copy.call = self.call.mapExpressions(transform)
        if case .value(let value) = self.start { copy.start = .value(transform(value)) }
        if case .value(let value) = self.end { copy.end = .value(transform(value)) }
        return copy
    }
}

/// Window functions that share their partitioning and ordering.
package struct WindowSpecification: Hashable, Sendable {
    package var partition: [Expression]
    package var order: [SortKey]
    package var calls: [WindowCall]

    package init(partition: [Expression], order: [SortKey], calls: [WindowCall]) {
        self.partition = partition
        self.order = order
        self.calls = calls
    }

    package var expressions: [Expression] {
        self.partition + self.order.map(\.expression) + self.calls.flatMap(\.expressions)
    }

    package func mapExpressions(_ transform: (Expression) -> Expression) -> WindowSpecification {
        WindowSpecification(
            partition: self.partition.map(transform),
            order: self.order.map { $0.mapExpression(transform) },
            calls: self.calls.map { $0.mapExpressions(transform) }
        )
    }
}
