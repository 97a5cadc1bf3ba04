package import Columns
package import Expressions

extension AggregateCall {
    /// Computes the final results of a non-holistic aggregate from its merged states.
    package func result(from merged: [Column]) throws(QueryError) -> Column {
        let states: [Column] = self.withoutOrigins(merged)
        defer { extendLifetime(states) }
        let count = states[0].count
        switch self.function {
        case "count", "count_if": return Column(.int64, count: count, values: states[0].values)
        case "sum" where self.type == .interval, "avg" where self.type == .interval: return try self.intervals(states)
        case "sum" where self.type != .double: return try self.exactSums(states[0])
        case "avg": return self.averages(states[0], counts: states[1])
        case "bit_and":
            let clearBits = states[0].int64s
            return .computed(.int64, count: count, nulls: states[0].nulls) { ~clearBits[$0] }
        case "stddev_samp", "stddev_pop", "var_samp", "var_pop", "covar_samp", "covar_pop":
            let (counts, sums) = (states[0].doubles, states[states.count - 1].doubles)
            let (correction, isRoot) = (self.function.hasSuffix("samp") ? 1.0 : 0.0, self.function.hasPrefix("stddev"))
            return .computed(.double, count: count, nulls: Column.flagBuffer(count: count) { counts[$0] <= correction })
            {
                let variance = sums[$0] / (counts[$0] - correction)
                return isRoot ? variance.squareRoot() : variance
            }
        case "corr": return Self.correlations(states)
        case _ where AggregateFunctions.regressionNames.contains(self.function): return self.regressions(states)
        case "approx_count_distinct":
            let sketches = states[0].texts
            return .computed(.int64, count: count) { SketchAccumulator.estimate(sketches.bytes(at: $0)) }
        default: return states[states.count - 1]
        }
    }

    /// Returns the states with absolute means, if they are moments that are relative to origins.
    private func withoutOrigins(_ states: [Column]) -> [Column] {
        guard self.usesMoments, states.count == 4 * self.arguments.count else { return states }
        var absolute = [Column](states.dropLast(self.arguments.count))
        for (index, origin) in states.suffix(self.arguments.count).enumerated() {
            let (means, origins) = (states[2 * index + 1].doubles, origin.doubles)
            absolute[2 * index + 1] = .computed(.double, count: origin.count) { origins[$0] + means[$0] }
        }
        return absolute
    }

    private func exactSums(_ sums: Column) throws(QueryError) -> Column {
        let values = sums.int128s
        let greatestDecimal: Int128 = 99_999_999_999_999_999_999_999_999_999_999_999_999
        let (least, greatest) =
            self.type == .bigint ? (Int128(Int64.min), Int128(Int64.max)) : (-greatestDecimal, greatestDecimal)
        for row in 0..<sums.count where values[row] < least || values[row] > greatest {
            throw .aggregateOverflow(self.function, self.type, self.arguments)
        }
        guard self.type == .bigint else { return sums }
        return .computed(.int64, count: sums.count, nulls: sums.nulls) { Int64(truncatingIfNeeded: values[$0]) }
    }

    private func averages(_ sums: Column, counts: Column) -> Column {
        let divisors = counts.int64s
        guard sums.storage == .int128 else {
            let values = sums.doubles
            return .computed(.double, count: sums.count, nulls: sums.nulls) { values[$0] / Double(divisors[$0]) }
        }
        let values = sums.int128s
        let unit = Double((0..<self.arguments[0].type.scale).reduce(Int128(1)) { power, _ in power * 10 })
        return .computed(.double, count: sums.count, nulls: sums.nulls) { row -> Double in
            let low = Int64(truncatingIfNeeded: values[row])
            return (Int128(low) == values[row] ? Double(low) : Double(values[row])) / (Double(divisors[row]) * unit)
        }
    }

    private static func correlations(_ states: [Column]) -> Column {
        let (counts, first, second, products) = (
            states[0].doubles, states[2].doubles, states[4].doubles, states[5].doubles
        )
        let nulls = Column.flagBuffer(count: states[0].count) { counts[$0] == 0 || first[$0] == 0 || second[$0] == 0 }
        return .computed(.double, count: states[0].count, nulls: nulls) { row -> Double in
            let square = first[row] * second[row]
            let value =
                products[row]
                / (square.isNormal ? square.squareRoot() : first[row].squareRoot() * second[row].squareRoot())
            return value > 1 ? 1 : value < -1 ? -1 : value
        }
    }

    /// Returns a statistic of the least-squares line, whose dependent variable is the first argument.
    private func regressions(_ states: [Column]) -> Column {
        let (count, counts) = (states[0].count, states[0].doubles)
        guard self.function != "regr_count" else { return .computed(.int64, count: count) { Int64(counts[$0]) } }
        let fields = ["regr_avgy", "regr_syy", "regr_avgx", "regr_sxx", "regr_sxy"]
        if let field = fields.firstIndex(of: self.function) {
            let (values, nulls) = (states[field + 1].doubles, Column.flagBuffer(count: count) { counts[$0] == 0 })
            return .computed(.double, count: count, nulls: nulls) { values[$0] }
        }
        let (meansY, squaresY) = (states[1].doubles, states[2].doubles)
        let (meansX, squaresX, products) = (states[3].doubles, states[4].doubles, states[5].doubles)
        let nulls = Column.flagBuffer(count: count) { counts[$0] == 0 || squaresX[$0] == 0 }
        let (isSlope, isIntercept) = (self.function == "regr_slope", self.function == "regr_intercept")
        return .computed(.double, count: count, nulls: nulls) { row -> Double in
            let slope = products[row] / squaresX[row]
            if isSlope { return slope }
            if isIntercept { return meansY[row] - slope * meansX[row] }
            let determination = squaresY[row] == 0 ? 1 : slope * (products[row] / squaresY[row])
            return determination > 1 ? 1 : determination
        }
    }

    /// Returns sums or averages of intervals.
    ///
    /// A fraction of a month or day is carried into the next smaller field.
    private func intervals(_ states: [Column]) throws(QueryError) -> Column {
        var result = Column(.int128, count: states[0].count)
        let (months, days, microseconds) = (states[0].int128s, states[1].int128s, states[2].int128s)
        let (counts, packed) = (states.count > 3 ? states[3].int64s : nil, result.int128s)
        for row in 0..<result.count {
            let divisor = Int128(max(counts?[row] ?? 1, 1))
            let allDays = days[row] + months[row] % divisor * 30
            let allMicroseconds = microseconds[row] + allDays % divisor * Int128(Interval.dayMicroseconds)
            let rounded = (2 * allMicroseconds + allMicroseconds.signum() * divisor) / (2 * divisor)
            guard let rest = Int64(exactly: rounded),
                let interval = Interval(
                    months: Int64(clamping: months[row] / divisor),
                    days: Int64(clamping: allDays / divisor),
                    microseconds: rest
                )
            else { throw .aggregateOverflow(self.function, self.type, self.arguments) }
            packed[row] = interval.packed
        }
        result.setNulls(states[0].nulls)
        return result
    }
}
