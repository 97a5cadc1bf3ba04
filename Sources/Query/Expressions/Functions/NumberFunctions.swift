internal import CColumnKernels
internal import Columns
internal import CoreTypes
internal import SimulationSwitch

/// The functions and operators for numbers.
enum NumberFunctions {
    static let all: [ScalarFunction] = Self.signs + Self.roundings + Self.reals + Self.bits + DecimalFunctions.all

    private static let signs: [ScalarFunction] =
        [ScalarFunction.Parameter.integer, .bigint, .decimal].flatMap { type -> [ScalarFunction] in
            let traits: [ScalarFunction.Trait] = type == .decimal ? [] : [.fallible]
            return [
                ScalarFunction(
                    "negate",
                    [type],
                    typed: ScalarFunction.typeOfFirst,
                    traits,
                    .batch { Self.resign($0) { -$0 } }
                ),
                ScalarFunction(
                    "abs",
                    [type],
                    typed: ScalarFunction.typeOfFirst,
                    traits,
                    .batch { Self.resign($0) { abs($0) } }
                ),
                ScalarFunction("sign", [type], .integer, [], .int64 { Int64($0.exact(0).signum()) }),
            ]
        } + [
            ScalarFunction("negate", [.double], .double, [], .double { -$0.double(0) }),
            ScalarFunction("abs", [.double], .double, [], .double { $0.double(0).magnitude }),
            ScalarFunction(
                "sign",
                [.double],
                .integer,
                [],
                .int64 { $0.double(0) > 0 ? 1 : $0.double(0) < 0 ? -1 : 0 }
            ),
            ScalarFunction(
                "negate",
                [.interval],
                .interval,
                [.fallible],
                .int128 { row in
                    Interval(packed: 0).adding(row.interval(0), sign: -1)?.packed ?? row.overflow()
                }
            ),
            ScalarFunction("isnan", [.double], .boolean, [], .boolean { $0.double(0).isNaN }),
            ScalarFunction("isinf", [.double], .boolean, [], .boolean { $0.double(0).isInfinite }),
            ScalarFunction("isfinite", [.double], .boolean, [], .boolean { $0.double(0).isFinite }),
        ]

    /// Applies a sign-changing function to integers or decimals.
    ///
    /// It uses 64-bit arithmetic unless a value is the minimum of its type.
    @inline(__always)
    private static func resign(_ call: FunctionCall, _ change: @escaping @Sendable (Int128) -> Int128) -> Column {
        let column = call.arguments[0]
        let limit = min(call.type.storedRange.upperBound, Int128(Int64.max))
        guard column.storage == .int64, column.isWithin(-limit...limit) else {
            return call.run(.int128 { change($0.exact(0)) })
        }
        var result = Column(.int64, count: column.count)
        let (from, to) = (column.int64s, result.int64s)
        for row in 0..<column.count { to[row] = Int64(truncatingIfNeeded: change(Int128(from[row]))) }
        result.nulls = column.nulls
        return result
    }

    private static let roundings: [ScalarFunction] = [
        Self.rounding("round", .toNearestOrAwayFromZero), Self.rounding("trunc", .towardZero),
        Self.rounding("floor", .down), Self.rounding("ceil", .up),
    ].flatMap(\.self)

    private static func rounding(_ name: String, _ rule: FloatingPointRoundingRule) -> [ScalarFunction] {
        let hasPlaces = rule == .toNearestOrAwayFromZero || rule == .towardZero
        let places: [ScalarFunction.Parameter] = hasPlaces ? [.bigint] : []
        let traits: [ScalarFunction.Trait] = hasPlaces ? [.optionalLast, .fallible] : []
        let exact = Kernel.batch { call in
            self.roundNarrow(call, rule) ?? call.run(.int128 { self.roundExact($0, rule) })
        }
        return [
            ScalarFunction(name, [.double] + places, .double, traits, .batch { self.roundDoubles($0, rule) }),
            ScalarFunction(name, [.integer] + places, .integer, traits, exact),
            ScalarFunction(name, [.bigint] + places, .bigint, traits, exact),
            ScalarFunction(name, [.decimal] + places, typed: self.roundedType, traits, exact),
        ]
    }

    /// Returns the result type for rounding a decimal, with one extra integer digit in case rounding carries.
    ///
    /// The type has the requested scale if that scale is a constant and is less than the scale of the argument.
    private static func roundedType(_ arguments: [Expression]) -> SQLType {
        let type = arguments[0].type
        var scale = arguments.count == 1 ? 0 : type.scale
        if arguments.count == 2, case .int64(let places) = arguments[1].literalValue {
            scale = min(max(Int(places), 0), scale)
        }
        return .decimal(wholeDigits: type.wholeDigits + 1, scale: scale)
    }

    /// Rounds 64-bit values to the scale of the result, or returns nil if this fast path does not apply.
    private static func roundNarrow(_ call: FunctionCall, _ rule: FloatingPointRoundingRule) -> Column? {
        let (column, scale) = (call.arguments[0], Int128(call.type.scale))
        guard column.storage == .int64, call.arguments.count == 1 || call.arguments[1].isWithin(scale...scale),
            let unit = Int64(exactly: PowersOfTen.wide(call.types[0].scale - call.type.scale))
        else { return nil }
        var result = Column(.int64, count: column.count)
        let (from, to) = (column.int64s, result.int64s)
        // If the remainder reaches one of these thresholds, the quotient is rounded away from zero.
        let up = rule == .up ? 1 : rule == .toNearestOrAwayFromZero ? (unit + 1) / 2 : unit
        let down = rule == .down ? -1 : rule == .toNearestOrAwayFromZero ? -up : -unit
        for row in 0..<column.count {
            let (quotient, remainder) = from[row].quotientAndRemainder(dividingBy: unit)
            to[row] = quotient &+ (remainder >= up ? 1 : 0) &- (remainder <= down ? 1 : 0)
        }
        result.setNulls(Column.nulls(inAnyOf: call.arguments))
        return result
    }

    private static func roundExact(_ row: Row, _ rule: FloatingPointRoundingRule) -> Int128? {
        let (value, scale, resultScale) = (row.exact(0), row.call.types[0].scale, row.call.type.scale)
        let places = row.count == 1 ? 0 : min(max(row.int(1), -100), scale)
        guard scale - places <= SQLType.precisionLimit else { return 0 }
        let unit = PowersOfTen.wide(scale - places)
        let rounded: Int128 =
            switch rule {
            case .towardZero: value / unit
            case .down: value / unit - (value % unit < 0 ? 1 : 0)
            case .up: value / unit + (value % unit > 0 ? 1 : 0)
            default: value.dividedAndRounded(by: unit)
            }
        return rounded * PowersOfTen.wide(resultScale - places)
    }

    private static func roundDoubles(_ call: FunctionCall, _ rule: FloatingPointRoundingRule) -> Column {
        guard call.arguments.count == 1 else {
            let (places, factor) = (call.row(0).int64(1), pow(10, Double(call.row(0).int64(1)).magnitude))
            return call.run(.double { self.roundDouble($0, rule, factor: $0.int64(1) == places ? factor : nil) })
        }
        var result = Column(.double, count: call.count)
        let (from, to) = (call.arguments[0].doubles, result.doubles)
        switch rule {
        case .down: for row in 0..<call.count { to[row] = from[row].rounded(.down) }
        case .up: for row in 0..<call.count { to[row] = from[row].rounded(.up) }
        default: for row in 0..<call.count { to[row] = from[row].rounded(rule) }
        }
        result.nulls = call.arguments[0].nulls
        return result
    }

    private static func roundDouble(_ row: Row, _ rule: FloatingPointRoundingRule, factor: Double?) -> Double? {
        let value = row.double(0)
        guard value.isFinite else { return value }
        let factor = factor ?? pow(10, Double(row.int64(1)).magnitude)
        guard row.int64(1) < 0 else {
            // A double of this magnitude has no fractional digits to round.
            guard (value * factor).magnitude < 0x1p52 else { return value }
            // The product can be slightly below the exact whole number, as with 0.29 times 100.
            let nearest = (value * factor).rounded()
            return nearest / factor == value ? value : (value * factor).rounded(rule) / factor
        }
        let result = factor.isFinite ? (value / factor).rounded(rule) * factor : 0
        return result.isFinite ? result : row.overflow()
    }

    private static let reals: [ScalarFunction] = [
        Self.real("sqrt") { $0.squareRoot() },
        Self.real("cbrt") { cbrt($0) },
        Self.real("exp") { exp($0) },
        Self.real("ln") { $0 == 0 ? .nan : log($0) },
        Self.real("log") { $0 == 0 ? .nan : log10($0) },
        Self.real("log2") { $0 == 0 ? .nan : log2($0) },
        Self.real("sin") { sin($0) },
        Self.real("cos") { cos($0) },
        Self.real("tan") { tan($0) },
        Self.real("cot") { 1 / tan($0) },
        Self.real("asin") { asin($0) },
        Self.real("acos") { acos($0) },
        Self.real("atan") { atan($0) },
        Self.real("sinh") { sinh($0) },
        Self.real("cosh") { cosh($0) },
        Self.real("tanh") { tanh($0) },
        Self.real("asinh") { asinh($0) },
        Self.real("acosh") { acosh($0) },
        Self.real("atanh") { atanh($0) },
        Self.real("degrees") { $0 / (.pi / 180) },
        Self.real("radians") { $0 * (.pi / 180) },
        Self.real("atan2", of: { atan2($0, $1) }),
        Self.real("power", of: { $0 == 0 && $1 < 0 ? .nan : pow($0, $1) }),
        Self.real("log", of: { $0 == 0 || $0 == 1 || $1 == 0 ? .nan : log10($1) / log10($0) }),
        ScalarFunction("pi", [], .double, [], .double { _ in .pi }),
        ScalarFunction("random", [], .double, [.volatile], .batch(Self.random)),
    ]

    static func real(_ name: String, _ compute: @escaping @Sendable (Double) -> Double) -> ScalarFunction {
        let kernel = Kernel.double { self.checked(compute($0.double(0)), $0) }
        return ScalarFunction(name, [.double], .double, [.fallible], kernel)
    }

    static func real(
        _ name: String,
        of compute: @escaping @Sendable (Double, Double) -> Double
    ) -> ScalarFunction {
        let kernel = Kernel.double { self.checked(compute($0.double(0), $0.double(1)), $0) }
        return ScalarFunction(name, [.double, .double], .double, [.fallible], kernel)
    }

    /// Raises an error if the result is NaN and no argument is NaN, or if it is infinite and all arguments are finite.
    private static func checked(_ result: Double, _ row: Row) -> Double? {
        guard !result.isFinite else { return result }
        let (first, last) = (row.double(0), row.double(row.count - 1))
        guard result.isNaN else { return first.isFinite && last.isFinite ? row.overflow() : result }
        return first.isNaN || last.isNaN ? result : row.fail("the function is not defined for this value")
    }

    private static func random(_ call: FunctionCall) -> Column {
        let result = Column(.double, count: call.count)
        var generator = SplitMix64(seed: FixedEnvironment.nextSeed())
        for row in 0..<call.count { result.doubles[row] = Double(generator.next() >> 11) * 0x1p-53 }
        return result
    }

    private static let bits: [ScalarFunction] = [SQLType.integer, .bigint].flatMap { type -> [ScalarFunction] in
        let pair: [ScalarFunction.Parameter] = [.type(type), .type(type)]
        return [
            ScalarFunction("&", pair, type, [], .int64 { $0.int64(0) & $0.int64(1) }),
            ScalarFunction("|", pair, type, [], .int64 { $0.int64(0) | $0.int64(1) }),
            ScalarFunction("xor", pair, type, [], .int64 { $0.int64(0) ^ $0.int64(1) }),
            ScalarFunction("~", [.type(type)], type, [], .int64 { ~$0.int64(0) }),
            ScalarFunction(
                "<<",
                pair,
                type,
                [.fallible],
                .int128 { row in
                    row.int(1) < 0
                        ? row.fail("the shift count cannot be negative") : Int128(row.int64(0)) << min(row.int(1), 64)
                }
            ),
            ScalarFunction(
                ">>",
                pair,
                type,
                [.fallible],
                .int64 { row in
                    row.int(1) < 0 ? row.fail("the shift count cannot be negative") : row.int64(0) >> row.int(1)
                }
            ),
            ScalarFunction("gcd", pair, type, [.fallible], .int128 { Self.divisor($0) }),
            ScalarFunction(
                "lcm",
                pair,
                type,
                [.fallible],
                .int128 { row in
                    abs(row.exact(0) * row.exact(1)) / max(Self.divisor(row), 1)
                }
            ),
        ]
    }

    private static func divisor(_ row: Row) -> Int128 {
        var (first, second) = (row.int64(0).magnitude, row.int64(1).magnitude)
        while second != 0 { (first, second) = (second, first % second) }
        return Int128(first)
    }
}
