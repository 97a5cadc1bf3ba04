internal import FluentSyntax

/// The running state of an aggregate function that receives its values one at a time.
struct Aggregate: ~Copyable {
    let builtin: Builtin
    var count: Int64 = 0
    var sum = NumberSum()
    /// The mean so far, and the sum of the squared deviations from it.
    var moments: (mean: Double, squares: Double) = (0, 0)
    /// The first number, to which ``moments`` is relative, so that large values with a small spread keep their digits.
    var origin: (float: Double, integer: Int128?) = (0, nil)
    /// The smallest or largest value so far.
    ///
    /// The caller must protect it from garbage collection.
    var kept = Value.nil
    var widths = TextWidths()
    var distinct = EncodedKeySet()
    /// Whether earlier keys have been spilled to the host, or nil if the host cannot spill.
    var hasSpilled: Bool? = false

    init(_ builtin: Builtin) {
        self.builtin = builtin
    }
}

/// A sum whose printed digits do not depend on the order of its terms.
///
/// Integers are summed in 128 bits, and floats with double-double arithmetic.
package struct NumberSum: Hashable, Sendable {
    package private(set) var integers: Int128 = 0
    package private(set) var high = 0.0
    package private(set) var low = 0.0
    /// The uncompensated sum of the floats, which is the result if the sum is not finite.
    package private(set) var plain = 0.0
    package private(set) var hasFloats = false

    /// Whether an integer wider than 64 bits was added, in which case the sum may be that wide too.
    private(set) var hasLongs = false

    /// Whether an integer with too many digits to be summed exactly was added.
    private(set) var isInexact = false

    package init() {}

    package init(integers: Int128, high: Double, low: Double, plain: Double, hasFloats: Bool) {
        self.integers = integers
        self.high = high
        self.low = low
        self.plain = plain
        self.hasFloats = hasFloats
    }

    @inline(__always)
    package mutating func add(_ integer: Int64) {
        self.integers &+= Int128(integer)
    }

    package mutating func add(_ float: Double) {
        self.hasFloats = true
        self.plain += float
        self.addToPair(float)
    }

    /// Adds an integer wider than 64 bits.
    mutating func add(longInteger digits: Bytes) {
        if let integer = LongInteger.summand(digits) {
            self.integers &+= integer
            self.hasLongs = true
        } else {
            self.isInexact = true
            self.add(LongInteger.float(digits))
        }
    }

    package mutating func add(_ other: NumberSum) {
        self.integers &+= other.integers
        self.hasLongs = self.hasLongs || other.hasLongs
        self.isInexact = self.isInexact || other.isInexact
        guard other.hasFloats else { return }
        self.hasFloats = true
        self.plain += other.plain
        self.addToPair(other.high)
        self.addToPair(other.low)
    }

    /// Adds a float using Knuth's two-sum algorithm, and renormalises `high` and `low`.
    private mutating func addToPair(_ float: Double) {
        let sum = self.high + float
        let part = sum - self.high
        let error = (self.high - (sum - part)) + (float - part) + self.low
        self.high = sum + error
        self.low = error - (self.high - sum)
    }

    /// The sum, or nil if it is an integer that does not fit in 64 bits.
    package var value: Value? {
        if self.hasFloats { return Value(self.float) }
        return Int64(exactly: self.integers).map { Value($0) }
    }

    package var float: Double {
        var total = self
        // Avoid adding terms that are larger than the total, because cancellation would lose the low-order digits of
        // the floats.
        let whole = Double(self.integers)
        total.addToPair(whole)
        if let exact = Int128(exactly: whole), exact != self.integers {
            total.addToPair(Double(self.integers - exact))
        }
        let result = total.high + total.low
        return result.isFinite ? result : self.plain + Double(self.integers)
    }
}

/// The builtins that aggregate a sequence.
extension Workspace {
    mutating func performAggregate(_ builtin: Builtin, _ arguments: Elements) throws(Code) -> Value {
        if builtin == .quantile || builtin == .median { return try self.quantile(builtin, arguments) }
        let isExtreme = builtin == .min || builtin == .max
        var elements = arguments
        if !isExtreme || (arguments.count == 1 && Self.isSequence(arguments[0])) {
            elements = try self.elements(arguments[0], builtin)
        }
        var aggregate = Aggregate(builtin)
        if isExtreme, let first = (0..<elements.count).first(where: { !elements[$0].has(.nil) }) {
            for index in first..<elements.count where !elements[index].has(.nil) {
                try self.checkComparable(elements[first], elements[index], builtin)
            }
        }
        for index in 0..<elements.count { try self.add(elements[index], to: &aggregate) }
        return try self.result(of: aggregate)
    }

    mutating func add(_ value: Value, to aggregate: inout Aggregate) throws(Code) {
        let builtin = aggregate.builtin
        guard !value.has(.nil) || builtin == .count else { return }
        aggregate.count &+= 1
        switch builtin {
        case .sum, .mean:
            if value.has(.integer) {
                aggregate.sum.add(value.integer)
            } else if value.has(.longInteger) {
                aggregate.sum.add(longInteger: value.text)
            } else {
                aggregate.sum.add(try self.number(value, builtin))
            }
        case .min, .max:
            if value.has(.string) { aggregate.widths.bits |= TextWidths(value.text).bits }
            guard aggregate.count > 1 else {
                try self.checkComparable(value, value, builtin)
                aggregate.kept = value
                return
            }
            try self.checkComparable(aggregate.kept, value, builtin)
            let isBetter = Self.holds(builtin == .min ? .less : .greater, value, aggregate.kept)
            let wins = isBetter || Value.winsTie(value, against: aggregate.kept, asMaximum: builtin == .max)
            if wins || (value.isNaN && !aggregate.kept.isNaN) { aggregate.kept = value }
        case .standardDeviation, .variance:
            // Welford's method, which SQL also uses, does not subtract large sums from each other.
            var number: Double = try self.number(value, builtin)
            let integer: Int128? =
                value.has(.integer)
                ? Int128(value.integer) : value.has(.longInteger) && value.count < 38 ? Int128(value.text.string) : nil
            if aggregate.count == 1 { aggregate.origin = (number, integer) }
            number -= aggregate.origin.float
            if let first = aggregate.origin.integer, let integer { number = Double(integer - first) }
            let delta: Double = number - aggregate.moments.mean
            aggregate.moments.mean += delta / Double(aggregate.count)
            aggregate.moments.squares += delta * (number - aggregate.moments.mean)
        case .countDistinct:
            _ = try self.insert(value, into: &aggregate.distinct, builtin)
        default: break
        }
    }

    mutating func result(of aggregate: borrowing Aggregate) throws(Code) -> Value {
        switch aggregate.builtin {
        case .sum:
            let sum = aggregate.sum
            if !sum.isInexact, let value = sum.value { return value }
            guard !sum.isInexact, sum.hasLongs else { throw .integerOverflow(operation: Builtin.sum.name) }
            return try self.makeLong(sum.integers, .sum)
        case .mean: return aggregate.count == 0 ? .nil : Value(aggregate.sum.float / Double(aggregate.count))
        case .min, .max:
            if aggregate.widths.areMixed, aggregate.count > 1, self.limits.isJob {
                try aggregate.widths.check(aggregate.kept, of: aggregate.builtin.name)
            }
            return aggregate.kept
        case .standardDeviation, .variance:
            guard aggregate.count > 1 else { return .nil }
            let variance: Double = aggregate.moments.squares / Double(aggregate.count - 1)
            return Value(aggregate.builtin == .variance ? variance : variance.squareRoot())
        case .countDistinct: return Value(Int64(aggregate.distinct.count))
        default: return Value(aggregate.count)
        }
    }
}
