internal import Columns

/// An inequality that reads the processing time, and whose result changes at most once for each row as that time passes.
package struct TimedComparison {
    /// The search covers this power of two of milliseconds, which is from 1970 to 2248.
    private static let searchedBits: Int = 43

    package let condition: Expression

    /// Whether the result changes from false to true.
    package let becomesTrue: Bool

    package init?(_ condition: Expression) {
        guard case .compare(let comparison) = condition.kind, comparison != .equal, comparison != .notEqual,
            let slope = condition.slope(weights: [1, -1]), slope != 0
        else { return nil }
        self.condition = condition
        self.becomesTrue = (slope > 0) == (comparison == .greater || comparison == .greaterOrEqual)
    }

    /// Replaces each such comparison in an expression, and treats an equality as two of them.
    package static func replacing(in value: Expression, by replacement: (TimedComparison) -> Expression) -> Expression {
        guard value.readsClock else { return value }
        if let timed = TimedComparison(value) { return replacement(timed) }
        if value.kind == .compare(.equal) || value.kind == .compare(.notEqual) {
            let parts: [TimedComparison] = [Expression.Comparison.greaterOrEqual, .lessOrEqual].compactMap {
                TimedComparison(Expression(.compare($0), value.arguments, type: .boolean, at: value.range))
            }
            if !parts.isEmpty {
                let isEqual: Expression = .all(parts.map(replacement))
                return value.kind == .compare(.equal) ? isEqual : isEqual.negated
            }
        }
        var copy: Expression = value
        copy.arguments = value.arguments.map { self.replacing(in: $0, by: replacement) }
        return copy
    }

    /// Returns the distinct comparisons in some expressions.
    package static func all(in values: [Expression]) -> [TimedComparison] {
        var (found, seen): ([TimedComparison], Set<Expression>) = ([], [])
        for value in values {
            _ = self.replacing(in: value) { timed in
                if seen.insert(timed.condition).inserted { found.append(timed) }
                return .always
            }
        }
        return found
    }

    /// The equivalent comparison of the clock with the first time at which a row has its final result.
    ///
    /// Bisection finds that time, so no function needs an inverse.
    package var againstClock: Expression {
        var arguments: [Expression] = []
        var clock: Expression = self.condition
        func parameterised(_ value: Expression) -> Expression {
            guard value.literalValue == nil else { return value }
            guard value.readsClock else {
                arguments.append(value)
                return .column(arguments.count, value.type)
            }
            if value.arguments.isEmpty { clock = value }
            var copy: Expression = value
            copy.arguments = value.arguments.map(parameterised)
            return copy
        }
        let body: Expression = parameterised(self.condition.withWideIntegers).withClockAsColumn
        let function = ExternalFunction("time_of_change", isVolatile: false, body: body) { [becomesTrue] in
            let evaluator = Result { () throws(QueryError) in try Evaluator([body]) }
            return { batch throws(QueryError) in try Self.search(batch, evaluator.get(), until: becomesTrue) }
        }
        let time = Expression(.external(function), arguments, type: .timestamptz, at: self.condition.range)
        return Expression(.compare(self.becomesTrue ? .lessOrEqual : .greater), [time, clock], type: .boolean)
    }

    private static func search(_ batch: ColumnBatch, _ test: Evaluator, until final: Bool) throws(QueryError) -> Column
    {
        var times = Column(.int64, count: batch.count)
        let (found, ending): (Cells<Int64>, UInt8) = (times.int64s, final ? 1 : 0)
        for row in 0..<batch.count { found[row] = 0 }
        var nulls: Buffer?
        for bit in (0..<self.searchedBits).reversed() {
            let (step, probes): (Int64, Column) = (1_000 << bit, Column(.int64, count: batch.count))
            let cells: Cells<Int64> = probes.int64s
            for row in 0..<batch.count { cells[row] = found[row] &+ step &- 1_000 }
            let results: Column = try test.evaluate(ColumnBatch([probes] + batch.columns, count: batch.count))[0]
            let flags: Cells<UInt8> = results.flags
            for row in 0..<batch.count { found[row] &+= flags[row] == ending ? 0 : step }
            nulls = Column.nulls(inAnyOf: [results])
            extendLifetime(results)
        }
        times.setNulls(nulls)
        return times
    }
}

extension Expression {
    /// For each argument of a function, 1 if the result rises with it, -1 if it falls, and otherwise 0.
    private static let weights: [String: [Int]] = [
        "negate": [-1], "floor": [1], "ceil": [1], "round": [1], "trunc": [1], "epoch": [1], "epoch_ms": [1],
        "epoch_us": [1], "epoch_ns": [1], "to_timestamp": [1], "year": [1], "date_trunc": [0, 1], "date_bin": [0, 1],
        "time_bucket": [0, 1], "timezone": [0, 1], "date_add": [1, 1], "date_subtract": [1, -1], "age": [1, -1],
        "date_diff": [0, -1, 1], "timestampdiff": [0, -1, 1],
    ]

    private var isMeasure: Bool { self.type.isNumeric || self.type.isPointInTime || self.type == .interval }

    /// Whether the value is volatile only because it reads the processing time.
    package var isDeterminedByClock: Bool { !self.withClockAsColumn.isVolatile }

    /// For one row, 1 if the value rises with the processing time, -1 if it falls, 0 if it is constant, or else nil.
    private var slope: Int? {
        guard self.readsClock else { return self.isVolatile ? nil : 0 }
        guard !self.risesWithClock else { return 1 }
        guard self.isMeasure else { return nil }
        switch self.kind {
        case .arithmetic(.add), .coalesce: return self.slope(weights: self.arguments.map { _ in 1 })
        case .arithmetic(.subtract): return self.slope(weights: [1, -1])
        case .arithmetic(.multiply): return self.slope(weights: [self.arguments[1].sign, self.arguments[0].sign])
        case .arithmetic(.divide), .call("/"): return self.slope(weights: [self.arguments[1].sign])
        case .cast(isLenient: false), .call("::numeric"): return self.slope(weights: [1])
        default: break
        }
        switch self.function?.name {
        case "greatest", "least": return self.slope(weights: self.arguments.map { _ in 1 })
        // The difference of two times has no months, so its days do not start again.
        case "day"
        where self.arguments[0].kind == .arithmetic(.subtract) && self.arguments[0].arguments[1].type.isPointInTime:
            return self.slope(weights: [1])
        case let name: return name.flatMap { Self.weights[$0] }.flatMap(self.slope)
        }
    }

    fileprivate func slope(weights: [Int]) -> Int? {
        var total: Int = 0
        for (index, argument) in self.arguments.enumerated() {
            guard let own = argument.slope else { return nil }
            guard own != 0 else { continue }
            guard index < weights.count, weights[index] != 0, total != -own * weights[index] else { return nil }
            total = own * weights[index]
        }
        return total
    }

    /// The sign of a numeric constant, or 0 for any other value.
    private var sign: Int {
        switch self.type.isNumeric ? self.literalValue : nil {
        case .int64(let number): Int(number.signum())
        case .int128(let number): Int(number.signum())
        case .double(let number) where number.isFinite: number > 0 ? 1 : number < 0 ? -1 : 0
        default: 0
        }
    }

    /// The expression with 64 bits for the integers that depend on the clock, because a search tries times after 2038.
    fileprivate var withWideIntegers: Expression {
        func cast(_ value: Expression, to type: SQLType) -> Expression {
            value.type == type ? value : Expression(.cast(isLenient: false), [value], type: type)
        }
        guard self.readsClock else { return self }
        var copy: Expression = self
        copy.arguments = self.arguments.map(\.withWideIntegers)
        switch self.kind {
        case .cast: return cast(copy.arguments[0], to: self.type == .integer ? .bigint : self.type)
        case .arithmetic where self.arguments.allSatisfy { $0.type == .integer },
            .compare where self.arguments[0].type == .integer:
            copy.arguments = copy.arguments.map { cast($0, to: .bigint) }
            copy.type = self.type == .integer ? .bigint : self.type
        default: copy.arguments = zip(copy.arguments, self.arguments).map { cast($0, to: $1.type) }
        }
        return copy
    }
}
