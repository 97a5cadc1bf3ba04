internal import Columns

/// The functions that return one of their arguments, after converting them to a common type.
enum ChoiceFunctions {
    static let all: [ScalarFunction] = [
        ScalarFunction(
            "nullif",
            [.any, .any],
            typed: ScalarFunction.typeOfFirst,
            [.acceptsNull],
            .batch(Self.nullIfEqual)
        ),
        ScalarFunction(
            "greatest",
            [.any],
            typed: ScalarFunction.typeOfFirst,
            [.variadic, .acceptsNull],
            .batch { Self.extreme($0, .greater) }
        ),
        ScalarFunction(
            "least",
            [.any],
            typed: ScalarFunction.typeOfFirst,
            [.variadic, .acceptsNull],
            .batch { Self.extreme($0, .less) }
        ),
    ]

    private static func nullIfEqual(_ call: FunctionCall) -> Column {
        let isEqual = ComparisonKernel.compare(.equal, call.arguments[0], call.arguments[1], call.type)
        guard isEqual.trueCount > 0 else { return call.arguments[0] }
        let equalRows = Column(.byte, count: call.count, values: isEqual.values, nulls: isEqual.values)
        var result = call.arguments[0].gathered(Selection(range: 0..<call.count))
        result.setNulls(Column.nulls(inAnyOf: [result, equalRows]))
        return result
    }

    /// Returns the greatest or least argument that is not NULL.
    private static func extreme(_ call: FunctionCall, _ comparison: Expression.Comparison) -> Column {
        let all = Selection(range: 0..<call.count)
        var best = call.arguments[0]
        for other in call.arguments.dropFirst() {
            let isBetter = ComparisonKernel.compare(comparison, other, best, call.type)
            let flags = isBetter.flags
            if let nulls = best.nullFlags { for row in 0..<call.count { flags[row] |= nulls[row] } }
            let rows = isBetter.rows(where: true)
            best = Column(merging: [(all, best), (rows, other.gathered(rows))], count: call.count, call.type)
        }
        return best
    }
}
