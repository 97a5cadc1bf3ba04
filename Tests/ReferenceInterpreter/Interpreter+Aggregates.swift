import FluentSyntax

extension Interpreter {
    func performAggregate(_ call: BuiltinCall) throws(EvaluationError) -> ReferenceValue {
        switch call.builtin {
        case .sum: return try Self.sum(call, try call.elements(0).present)
        case .mean: return try Self.mean(call, try call.elements(0).present)
        case .min: return try Self.extreme(call, .less)
        case .max: return try Self.extreme(call, .greater)
        case .quantile: return try Self.quantile(call)
        case .median: return try Self.quantile(call, 0.5, of: try call.elements(0).present)
        default: return .integer(Int64(try Self.distinct(call, try call.elements(0).present).count))
        }
    }

    private static func sum(_ call: BuiltinCall, _ values: [ReferenceValue]) throws(EvaluationError) -> ReferenceValue {
        let total = Total(try call.numbers(values))
        if total.isInexact { throw call.overflow() }
        if total.hasFloat { return .float(total.double) }
        if let integer = Int64(exactly: total.integers) { return .integer(integer) }
        guard total.hasLong else { throw call.overflow() }
        return .longInteger(String(total.integers))
    }

    private static func mean(_ call: BuiltinCall, _ values: [ReferenceValue]) throws(EvaluationError) -> ReferenceValue
    {
        let total = Total(try call.numbers(values))
        return values.isEmpty ? .nil : .float(total.double / Double(values.count))
    }

    private static func extreme(_ call: BuiltinCall, _ wanted: Ordering) throws(EvaluationError) -> ReferenceValue {
        let values = (call.count == 1 ? call[0].elements ?? [call[0]] : call.arguments).present
        guard var best = try call.comparables(values).first else { return .nil }
        for value in values.dropFirst() where !best.isNaN {
            let order = Self.compare(value, best)
            if value.isNaN || order == wanted { best = value }
            if order == .equal, Self.isPreferred(value, to: best, wanted) { best = value }
        }
        return best
    }

    /// Breaks ties between equal numbers.
    ///
    /// An integer is preferred to a float, and between zeros the wanted sign is preferred.
    private static func isPreferred(_ value: ReferenceValue, to best: ReferenceValue, _ wanted: Ordering) -> Bool {
        switch (value, best) {
        case (.integer, .float), (.longInteger, .float): true
        case (.float(let value), .float(let best)):
            value.sign != best.sign && (value.sign == .minus) == (wanted == .less)
        default: false
        }
    }

    /// Returns the nearest-rank quantile: the first element that is at least as large as the fraction `q` of all
    /// elements.
    private static func quantile(_ call: BuiltinCall) throws(EvaluationError) -> ReferenceValue {
        // The type of the first argument determines the argument order.
        let isShareFirst = [TypeName.integer, TypeName.longInteger, TypeName.float].contains(call[0].typeName)
        let values = isShareFirst ? [] : try call.elements(0)
        let share = try call.number(call[isShareFirst ? 0 : 1]).double
        return try Self.quantile(call, share, of: (isShareFirst ? try call.elements(1) : values).present)
    }

    private static func quantile(
        _ call: BuiltinCall,
        _ share: Double,
        of values: [ReferenceValue]
    ) throws(EvaluationError) -> ReferenceValue {
        _ = try call.numbers(values)
        guard (0...1).contains(share) else { throw call.invalid("the fraction must be a number from 0 to 1") }
        guard !values.isEmpty else { return .nil }
        let sorted = ReferenceValue.sorted(values) { $0 }
        let rank = max(1, Int((share * Double(sorted.count)).rounded(.up)))
        return sorted[rank - 1]
    }

    static func distinct(_ call: BuiltinCall, _ values: [ReferenceValue]) throws(EvaluationError) -> [ReferenceValue] {
        var distinct: [ReferenceValue] = []
        for value in values {
            let key = try call.key(value)
            if !distinct.contains(where: { $0.isSame(as: key, .key) }) { distinct.append(value) }
        }
        return distinct
    }
}

extension [ReferenceValue] {
    /// The elements other than nil, which are the ones that an aggregate uses.
    var present: [ReferenceValue] { self.filter { if case .nil = $0 { false } else { true } } }
}

/// A sum whose printed digits do not depend on the order of its terms.
struct Total {
    private(set) var integers: Int128 = 0
    private(set) var hasFloat = false
    private(set) var hasLong = false

    /// Whether there was an integer of more than 27 digits.
    private(set) var isInexact = false
    /// The high part of the sum of the floats, which is `high + low`.
    ///
    /// `low` is below the precision of `high`.
    private var high = 0.0
    private var low = 0.0
    private var plain = 0.0

    init(_ numbers: [Number]) {
        for number in numbers {
            switch number {
            case .integer(let integer): self.integers += Int128(integer)
            case .longInteger(let digits) where digits.drop { $0 == "-" }.count <= 27:
                self.hasLong = true
                self.integers += Int128(digits) ?? 0
            case .longInteger, .float:
                if case .longInteger = number { self.isInexact = true }
                self.hasFloat = true
                self.add(number.double)
            }
        }
    }

    /// The sum of all terms.
    var double: Double {
        var total = self
        let rounded = Double(self.integers)
        total.add(rounded)
        // Add the error from rounding the integers to a float. It is at most 2^75, which a float holds precisely
        // enough.
        if rounded.isFinite, let exact = Int128(exactly: rounded) { total.add(Double(self.integers - exact)) }
        let sum = total.high + total.low
        return sum.isFinite ? sum : total.plain
    }

    /// Source: Knuth, The Art of Computer Programming, volume 2, 4.2.2, theorem B.
    private mutating func add(_ float: Double) {
        self.plain += float
        let sum = self.high + float
        let rest = sum - self.high
        let error = (self.high - (sum - rest)) + (float - rest)
        let lower = self.low + error
        self.high = sum + lower
        self.low = lower - (self.high - sum)
    }
}
