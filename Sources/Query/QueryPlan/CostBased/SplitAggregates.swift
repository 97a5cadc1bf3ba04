internal import Columns
internal import Expressions

/// Aggregate calls that are computed from the results of an aggregate over finer groups.
struct SplitAggregates {
    private let identifiers: PlanIdentifiers

    /// The calls of the finer aggregate.
    private(set) var lower: [(column: PlanColumn, call: AggregateCall)] = []

    /// The calls that combine the results of the finer aggregate.
    var upper: [(column: PlanColumn, call: AggregateCall)] = []

    /// The original columns, as expressions over the results of ``upper``.
    private(set) var results: [(column: PlanColumn, value: Expression)] = []

    init(_ identifiers: PlanIdentifiers) { self.identifiers = identifiers }

    /// Adds a call for which ``AggregateCall/isSplittable`` is true, with a filter that applies to the finer groups.
    mutating func add(_ call: AggregateCall, as column: PlanColumn, upperFilter: Expression? = nil) {
        let name = self.identifiers.names[column.id]
        guard call.function == "avg" else {
            let merged = self.merge(call, name, filter: upperFilter)
            return self.results.append((column, call.result(from: merged)))
        }
        // Dividing the unscaled sum only once gives the same rounding as `avg`.
        let type = call.arguments[0].type
        var (sum, count) = (call, call)
        (sum.function, sum.type) = (
            "sum", type == .double ? type : .decimal(precision: SQLType.precisionLimit, scale: 0)
        )
        (count.function, count.type) = ("count", .bigint)
        let parts = [sum, count].map { part in
            let merged = self.merge(part, "\(part.function) of \(name)", filter: upperFilter).expression
            return merged.type == .double ? merged : Expression(.cast(isLenient: false), [merged], type: .double)
        }
        let divisor = Expression(
            .arithmetic(.multiply),
            [parts[1], .literal(.double(type.unit), .double)],
            type: .double
        )
        self.results.append((column, Expression(.arithmetic(.divide), [parts[0], divisor], type: .double)))
    }

    private mutating func merge(_ call: AggregateCall, _ name: String, filter: Expression?) -> PlanColumn {
        let index = self.lower.firstIndex { $0.call == call } ?? self.lower.count
        if index == self.lower.count { self.lower.append((self.identifiers.makeColumn(name, call.type), call)) }
        var merging = call.merging(self.lower[index].column.expression)
        merging.filter = filter
        let column = self.identifiers.makeColumn(name, call.type)
        self.upper.append((column, merging))
        return column
    }
}

extension AggregateCall {
    private static let splittableFunctions: Set<String> = [
        "count", "count_if", "sum", "avg", "min", "max", "bool_and", "bool_or", "bit_and", "bit_or", "bit_xor",
    ]

    private static let statisticalFunctions = AggregateFunctions.regressionNames.union([
        "stddev_samp", "stddev_pop", "var_samp", "var_pop", "covar_samp", "covar_pop", "corr", "median",
        "quantile_cont",
        "quantile_disc", "approx_count_distinct",
    ])

    var isSplittable: Bool {
        Self.splittableFunctions.contains(self.function) && !self.isDistinct && self.order.isEmpty
            && self.type != .interval
    }

    /// Whether the order of the rows affects at most the rounding of the result.
    var ignoresOrder: Bool {
        Self.splittableFunctions.contains(self.function) || Self.statisticalFunctions.contains(self.function)
    }

    /// Returns the call that combines results of this splittable call, which must not be an average.
    func merging(_ results: Expression) -> AggregateCall {
        AggregateCall(self.resultOfNoRows == .null ? self.function : "sum", [results], type: self.type)
    }
}
