package import Columns

/// An intermediate result from which one or more aggregate functions are computed.
///
/// Each input row produces its own state, and the states of a group are merged in row order. A state whose first column
/// is NULL represents an empty input.
package struct AggregateState: Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        /// The number of rows in which the argument, if there is one, is not NULL.
        case count
        /// The sum of integers or unscaled decimals, in 128 bits.
        case exactSum
        case doubleSum
        /// The exact sum of one component of interval values.
        case intervalSum(IntervalField)
        /// The bitwise OR of the values, or of their complements if `isInverted` is true.
        case bitUnion(isInverted: Bool)
        case bitParity
        /// The count, the mean and the sum of squared deviations.
        case moments
        /// The count, both means, both sums of squared deviations and the sum of the products of the deviations.
        case comoments
        /// One non-NULL value, chosen according to the rule.
        case value(Rule)
        /// The encoded sort key and the first argument of one row, chosen according to the rule.
        case row(Rule, skipsNulls: Bool)
        /// A HyperLogLog sketch.
        case sketch
        /// All values, for a function that processes them in sorted order.
        case sortedValues(isDescending: Bool)
        /// All values, either as text with separators or as JSON, followed by the encoded `order` key if there is one.
        case pieces(isJSON: Bool)
    }

    /// The rule that determines whether a later row replaces the row chosen so far.
    package enum Rule: Hashable, Sendable {
        case less
        case greater
        case greaterOrEqual
        case never
    }

    package enum IntervalField: Hashable, Sendable, CaseIterable {
        case months
        case days
        case microseconds
    }

    package var kind: Kind
    package var arguments: [Expression]
    package var filter: Expression?
    package var order: [SortKey] = []

    /// The types of the state's columns.
    package var types: [SQLType] {
        switch self.kind {
        case .count, .bitUnion, .bitParity: [.bigint]
        case .exactSum, .intervalSum: [.decimal(precision: SQLType.precisionLimit, scale: self.arguments[0].type.scale)]
        case .doubleSum: [.double]
        case .moments: Array(repeating: .double, count: self.hasOrigins ? 4 : 3)
        case .comoments: Array(repeating: .double, count: self.hasOrigins ? 8 : 6)
        case .value, .sortedValues: [self.arguments[0].type]
        case .row: [self.order.isEmpty ? .boolean : .bytea, self.arguments[0].type]
        case .sketch: [.bytea]
        case .pieces: Array(repeating: .bytea, count: self.arguments.count + (self.order.isEmpty ? 0 : 1))
        }
    }

    /// Whether moments have a further column for each argument, to which its mean is relative.
    ///
    /// A single double could not tell large exact numbers apart.
    package var hasOrigins: Bool { self.arguments.contains { $0.type != .double } }

    /// Whether the function needs all values of a group, so that states cannot be merged.
    package var isHolistic: Bool {
        switch self.kind {
        case .sortedValues, .pieces: true
        default: false
        }
    }
}

/// The deduplicated intermediate states required by a list of aggregate calls.
package struct AggregateLayout: Sendable {
    package let calls: [AggregateCall]
    package private(set) var states: [AggregateState] = []

    /// For each call, the indexes of the states that its result is computed from.
    package private(set) var inputs: [[Int]] = []

    /// For each state, the positions of its columns in ``types``.
    package private(set) var columns: [Range<Int>] = []
    package private(set) var types: [SQLType] = []

    package init(_ calls: [AggregateCall]) {
        self.calls = calls
        var indexes: [AggregateState: Int] = [:]
        for call in calls {
            let states = call.states
            for state in states where indexes[state] == nil {
                indexes[state] = self.states.count
                self.states.append(state)
                self.columns.append(self.types.count..<self.types.count + state.types.count)
                self.types += state.types
            }
            self.inputs.append(states.compactMap { indexes[$0] })
        }
    }
}

extension AggregateCall {
    /// Whether the function is a variance, a covariance or a statistic that is derived from them.
    package var usesMoments: Bool {
        ["stddev_samp", "stddev_pop", "var_samp", "var_pop"].contains(self.function)
            || AggregateFunctions.bivariateNames.contains(self.function)
    }

    /// The states that the call needs, or an empty list if the function is not an aggregate.
    fileprivate var states: [AggregateState] {
        let value = Array(self.arguments.prefix(1))
        func state(_ kind: AggregateState.Kind, _ arguments: [Expression], order: [SortKey] = []) -> [AggregateState] {
            [AggregateState(kind: kind, arguments: arguments, filter: self.filter, order: order)]
        }
        switch self.function {
        case "count": return state(.count, value.filter { ($0.literalValue ?? .null) == .null })
        case "count_if":
            return [AggregateState(kind: .count, arguments: [], filter: .all((self.filter?.conjuncts ?? []) + value))]
        case "sum", "avg":
            let sums =
                value[0].type == .interval
                ? AggregateState.IntervalField.allCases.flatMap { state(.intervalSum($0), value) }
                : state(value[0].type == .double ? .doubleSum : .exactSum, value)
            return self.function == "avg" ? sums + state(.count, value) : sums
        case "min", "bool_and": return state(.value(.less), value)
        case "max", "bool_or": return state(.value(.greater), value)
        case "any_value" where self.order.isEmpty: return state(.value(.never), value)
        case "any_value": return state(.row(.less, skipsNulls: true), value, order: self.order)
        case "first": return state(.row(.less, skipsNulls: false), value, order: self.order)
        case "last": return state(.row(.greaterOrEqual, skipsNulls: false), value, order: self.order)
        case "arg_min", "arg_max":
            let key = SortKey(self.arguments[1], isDescending: self.function == "arg_max")
            return state(.row(.less, skipsNulls: true), self.arguments, order: [key] + self.order)
        case "bit_and", "bit_or": return state(.bitUnion(isInverted: self.function == "bit_and"), value)
        case "bit_xor": return state(.bitParity, value)
        case _ where self.usesMoments: return state(self.arguments.count == 1 ? .moments : .comoments, self.arguments)
        case "approx_count_distinct": return state(.sketch, value)
        case "median", "quantile_cont", "quantile_disc", "mode":
            return state(.sortedValues(isDescending: self.order.first?.isDescending ?? false), value)
        case "array_agg":
            // The encoding of a list is the concatenation of its elements' encodings.
            return state(.pieces(isJSON: false), [value[0].asList, .literal(.bytes([]), .bytea)], order: self.order)
        case "string_agg", "json_agg":
            return state(.pieces(isJSON: self.function == "json_agg"), self.arguments, order: self.order)
        default: return []
        }
    }
}
