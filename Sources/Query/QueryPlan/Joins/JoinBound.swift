package import Columns
package import Expressions

/// An inequality between the two sides of a join that every matching pair satisfies.
///
/// It only selects candidates, so it may be weaker than the condition from which it is derived.
package struct JoinBound: Sendable {
    package struct Term: Sendable {
        package var value: Expression

        /// The factor of the stored value.
        package var factor = 1.0

        /// Whether the term comes from the lesser operand of the original comparison, which determines the effect of NaN.
        package var isOfLesserOperand = true
    }

    /// A sum of expressions over one side of the join.
    package struct Operand: Sendable {
        package var terms: [Term] = []
        package var constant = 0.0

        /// Whether NULL satisfies the bound.
        package var admitsNull = false

        var columnIDs: Set<Int> { self.terms.reduce(into: []) { $1.value.addColumnIDs(to: &$0) } }

        mutating func bind(_ transform: (Expression) -> Expression) {
            for index in self.terms.indices { self.terms[index].value = transform(self.terms[index].value) }
        }
    }

    /// The magnitude of terms below which their sum cannot overflow.
    package static let magnitudeLimit = 1e300

    package var build: Operand
    package var probe: Operand

    /// The exact comparison of one build term with one probe term, or nil if the sum of both operands is at most zero.
    package var comparison: Expression.Comparison?

    /// Whether the bound and its neighbour limit the build rows in opposite directions.
    package var isInBand = false

    var isUpper: Bool { self.comparison.map { $0 == .less || $0 == .lessOrEqual } ?? (self.build.terms[0].factor > 0) }
}

extension Interval {
    /// Returns a lower limit of a multiple of the length in microseconds, however long the months are.
    package func leastLength(times factor: Double) -> Double {
        factor * Double(self.totalMicroseconds) - abs(factor * Double(self.months) * 3 * Double(Self.dayMicroseconds))
    }
}

/// An analysis that derives the bounds of a join from its conditions.
struct BoundAnalysis {
    /// The maximum number of bounds of a join or of a subexpression, beyond which the others are ignored.
    private static let boundLimit = 6

    /// The maximum depth and number of terms of a rearranged comparison, which limits the rounding error.
    private static let depthLimit = 8

    let probe: Set<Int>
    let build: Set<Int>

    /// Returns the bounds, starting with the pairs that most probably form a narrow band.
    func bounds(of conditions: [Expression], names: [String] = []) -> [JoinBound] {
        var rest = Array(conditions.flatMap(self.bounds(impliedBy:)).prefix(2 * Self.boundLimit))
        // A condition such as `a.id < b.id` usually only removes mirrored pairs.
        func isSymmetric(_ bound: JoinBound) -> Bool {
            !names.isEmpty
                && Set(bound.build.columnIDs.map { names[$0] }) == Set(bound.probe.columnIDs.map { names[$0] })
        }
        func score(_ one: JoinBound, _ other: JoinBound) -> Int {
            guard one.isUpper != other.isUpper else { return 0 }
            if one.build.columnIDs == other.build.columnIDs || one.probe.columnIDs == other.probe.columnIDs { return 3 }
            guard one.build.terms[0].value.type == other.build.terms[0].value.type else { return 0 }
            return isSymmetric(one) || isSymmetric(other) ? 1 : 2
        }
        var bands: [JoinBound] = []
        for wanted in [3, 2, 1] where wanted > 1 || bands.isEmpty {
            while let first = rest.firstIndex(where: { one in rest.contains { score(one, $0) == wanted } }),
                let second = rest.firstIndex(where: { score(rest[first], $0) == wanted })
            {
                bands += [rest.remove(at: second), rest.remove(at: first)]
            }
        }
        for index in bands.indices { bands[index].isInBand = true }
        return Array((bands + rest).prefix(Self.boundLimit))
    }

    func bounds(impliedBy condition: Expression) -> [JoinBound] {
        switch condition.kind {
        case .and: return condition.arguments.flatMap(self.bounds(impliedBy:))
        case .or: return self.bounds(ofOpenEnded: condition.disjuncts)
        case .call("overlaps") where condition.isRepeatable:
            let periods = [Array(condition.arguments.prefix(2)), Array(condition.arguments.suffix(2))]
            return [0, 1].flatMap { index -> [JoinBound] in
                guard let start = try? Expression.makeCall("least", periods[index], at: nil),
                    let end = try? Expression.makeCall("greatest", periods[1 - index], at: nil), start.type == end.type
                else { return [] }
                return self.bounds(start, below: end, isStrict: false)
            }
        case .compare(let comparison) where comparison != .notEqual:
            guard condition.readsAny(self.probe), condition.readsAny(self.build), condition.isRepeatable else {
                return []
            }
            let (left, right) = (condition.arguments[0], condition.arguments[1])
            if comparison == .equal, condition.keyPair(left: self.probe, right: self.build) != nil { return [] }
            let isStrict = comparison == .less || comparison == .greater
            let isLess = comparison == .less || comparison == .lessOrEqual
            return (isLess || comparison == .equal ? self.bounds(left, below: right, isStrict: isStrict) : [])
                + (isLess ? [] : self.bounds(right, below: left, isStrict: isStrict))
        default: return []
        }
    }

    /// Derives bounds from a condition such as `time < end OR end IS NULL`.
    private func bounds(ofOpenEnded branches: [Expression]) -> [JoinBound] {
        var others = branches
        let tested = others.extract { $0.kind == .isNull }.map { $0.arguments[0] }
        guard others.count == 1 else { return [] }
        func isNull(_ operand: JoinBound.Operand, with value: Expression) -> Bool {
            operand.terms.contains {
                $0.value == value || (value.columnID != nil && $0.value.isNull(ifNull: value.columnIDs))
            }
        }
        return self.bounds(impliedBy: others[0]).compactMap { original in
            var bound = original
            for value in tested {
                if isNull(bound.build, with: value) {
                    bound.build.admitsNull = true
                } else if isNull(bound.probe, with: value) {
                    bound.probe.admitsNull = true
                } else {
                    return nil
                }
            }
            return bound
        }
    }

    func isOneSided(_ value: Expression) -> Bool { value.readsOnly(self.probe) || value.readsOnly(self.build) }

    private func bounds(_ lesser: Expression, below greater: Expression, isStrict: Bool) -> [JoinBound] {
        func operands(_ value: Expression, of function: String) -> [JoinBound.Operand] {
            // These functions ignore NULL.
            let isSplit = value.kind == .call(function) && !self.isOneSided(value)
            return (isSplit ? value.arguments : [value]).prefix(Self.boundLimit)
                .filter { $0.type == value.type && !$0.columnIDs.isEmpty }
                .map { JoinBound.Operand(terms: [JoinBound.Term(value: $0)], admitsNull: isSplit) }
        }
        let comparison: Expression.Comparison = isStrict ? .less : .lessOrEqual
        var bounds: [JoinBound] = []
        for low in operands(lesser, of: "greatest") {
            for high in operands(greater, of: "least") {
                for (build, probe, comparison) in [(low, high, comparison), (high, low, comparison.mirrored)]
                where build.columnIDs.isSubset(of: self.build) && probe.columnIDs.isSubset(of: self.probe) {
                    bounds.append(JoinBound(build: build, probe: probe, comparison: comparison))
                }
            }
        }
        guard bounds.isEmpty else { return bounds }
        let sums = Self.add(
            self.sums(lesser, 1, isLesser: true, depth: 0),
            self.sums(greater, -1, isLesser: false, depth: 0)
        )
        return sums.compactMap { sum in
            let build = sum.terms.filter { $0.value.readsAny(self.build) }
            let probe = sum.terms.filter { !$0.value.readsAny(self.build) }
            guard !build.isEmpty, !probe.isEmpty, sum.terms.count <= Self.depthLimit,
                sum.constant.magnitude < JoinBound.magnitudeLimit
            else { return nil }
            return JoinBound(build: .init(terms: build), probe: .init(terms: probe, constant: sum.constant))
        }
    }

    private static func add(_ left: [JoinBound.Operand], _ right: [JoinBound.Operand]) -> [JoinBound.Operand] {
        left.prefix(self.boundLimit).flatMap { one in
            right.prefix(self.boundLimit).map {
                .init(terms: one.terms + $0.terms, constant: one.constant + $0.constant)
            }
        }
    }

    /// Returns sums of one-sided terms, each of which is at most `factor * value`.
    ///
    /// Dates are measured in days, and times and intervals in microseconds.
    private func sums(_ value: Expression, _ factor: Double, isLesser: Bool, depth: Int) -> [JoinBound.Operand] {
        guard depth <= Self.depthLimit, (1e-50...1e50).contains(factor.magnitude),
            value.type.storage != .bytes, value.type.storage != .byte
        else { return [] }
        if let constant = value.leastNumber(times: factor) {
            return [.init(constant: constant - abs(constant) * 1e-14 - 1e-200)]
        }
        guard !self.isOneSided(value) else {
            return [.init(terms: [.init(value: value, factor: factor / value.type.unit, isOfLesserOperand: isLesser)])]
        }
        let arguments = value.arguments
        func part(_ index: Int, _ scale: Double = 1, error: Double = 1e-200) -> [JoinBound.Operand] {
            let sums = self.sums(arguments[index], factor * scale, isLesser: isLesser, depth: depth + 1)
            return Self.add(sums, [.init(constant: -abs(factor) * error)])
        }
        switch value.kind {
        case .arithmetic(.add) where value.type != .time: return Self.add(part(0), part(1))
        case .arithmetic(.subtract) where value.type != .time: return Self.add(part(0), part(1, -1))
        case .arithmetic(.multiply) where value.type.isNumeric:
            return [0, 1].flatMap { index in arguments[1 - index].leastNumber(times: 1).map { part(index, $0) } ?? [] }
        case .arithmetic(.divide) where value.type.isNumeric, .call("/") where value.type.isNumeric:
            guard let divisor = arguments[1].leastNumber(times: 1) else { return [] }
            return value.type == .double ? part(0, 1 / divisor) : part(0, 1 / divisor, error: 1)
        case .cast where value.type.isNumeric && arguments[0].type.isNumeric:
            return value.type == .double ? part(0) : part(0, error: 1 / value.type.unit)
        case .call("::numeric") where arguments[0].type.isNumeric: return part(0, error: 1)
        case .call("negate"): return part(0, -1)
        case .call("abs") where factor > 0: return part(0) + part(0, -1)
        case .call("round"), .call("floor"), .call("ceil"): return arguments.count == 1 ? part(0, error: 1) : []
        case .call("epoch") where arguments[0].type == .interval: return part(0, 1e-6)
        case .call("date_diff"), .call("timestampdiff"):
            // The calendar repeats after 400 years, so 2,000 years give the mean length of every unit.
            let span = 5 * 146_097 * Interval.dayMicroseconds
            var sample = value
            sample.arguments = [
                arguments[0], .literal(.int64(0), arguments[1].type), .literal(.int64(span), arguments[2].type),
            ]
            guard let scale = sample.folded().leastNumber(times: 1 / Double(span)) else { return [] }
            return Self.add(part(2, scale, error: 1.25), part(1, -scale))
        default: return []
        }
    }
}

extension SQLType {
    /// The stored value of the number 1.
    var unit: Double { Double((0..<self.scale).reduce(Int128(1)) { power, _ in power * 10 }) }
}

extension Expression {
    /// Whether the expression may be evaluated more or less often, as it is neither volatile nor user-defined.
    var isRepeatable: Bool {
        !self.isVolatile
            && !self.contains { if case .external = $0.kind { $0.zonedFunctionName == nil } else { false } }
    }

    /// Returns a multiple of a literal number, or a lower limit of that of a literal interval.
    func leastNumber(times factor: Double) -> Double? {
        switch self.literalValue {
        case .int128(let value) where self.type == .interval: Interval(packed: value).leastLength(times: factor)
        case .int128(let value): factor * Double(value) / self.type.unit
        case .int64(let value): factor * Double(value) / self.type.unit
        case .double(let value): factor * value
        default: nil
        }
    }
}
