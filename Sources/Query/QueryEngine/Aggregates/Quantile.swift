internal import Columns
internal import Expressions

/// The method by which a quantile function derives its result from the two nearest values in sorted order.
struct Quantile {
    private let fraction: Double
    private let interpolates: Bool

    /// Creates the method for an aggregate call, or returns nil if the call is not a quantile function.
    init?(_ call: AggregateCall) throws(QueryError) {
        guard call.function != "median" else {
            self.fraction = 0.5
            self.interpolates = [.double, .time, .timestamp, .timestamptz, .interval].contains(call.type)
            return
        }
        guard call.function.hasPrefix("quantile") else { return nil }
        guard case .double(let fraction) = call.arguments[1].literalValue, fraction >= 0, fraction <= 1 else {
            throw QueryError("invalid-argument", "the fraction of \(call.function) must be a constant from 0 to 1")
        }
        self.fraction = fraction
        self.interpolates = call.function == "quantile_cont"
    }

    /// Returns the zero-based indexes of the two adjacent values, and the interpolation weight of the upper one.
    func places(among count: Int) -> (lower: Int, upper: Int, weight: Double) {
        guard self.interpolates else {
            let place = max(Int((self.fraction * Double(count)).rounded(.up)) - 1, 0)
            return (place, place, 0)
        }
        let place = self.fraction * Double(max(count - 1, 0))
        return (Int(place), Int(place.rounded(.up)), place - place.rounded(.down))
    }

    /// Computes the quantile for each set of values.
    ///
    /// `counts` holds the size of each set, and `pairs` holds the two values nearest to its quantile.
    func results(pairs: Column, counts: [Int]) -> Column {
        let result = pairs.gathered(Selection(rows: counts.indices.map { 2 * $0 })).droppingUnusedNulls
        guard self.interpolates else { return result }
        let weights = counts.map { self.places(among: $0).weight }
        func blend<Element: Equatable>(_ values: Cells<Element>, _ between: (Element, Element, Double) -> Element) {
            let results = result.values.cells(Element.self)
            for row in weights.indices where values[2 * row] != values[2 * row + 1] {
                results[row] = between(values[2 * row], values[2 * row + 1], weights[row])
            }
        }
        switch pairs.storage {
        case .double: blend(pairs.doubles) { $0.interpolated(to: $1, weight: $2) }
        case .int64: blend(pairs.int64s, Self.between)
        default: blend(pairs.int128s) { Self.between(Interval(packed: $0), Interval(packed: $1), $2).packed }
        }
        return result
    }

    private static func between(_ first: Int64, _ second: Int64, _ weight: Double) -> Int64 {
        Int64(clamping: Int128(first) + Int128((Double(Int128(second) - Int128(first)) * weight).rounded()))
    }

    /// Interpolates between two intervals.
    ///
    /// The result uses days only if one of the two has days or months.
    private static func between(_ first: Interval, _ second: Interval, _ weight: Double) -> Interval {
        let total = self.between(first.totalMicroseconds, second.totalMicroseconds, weight)
        let days = first.days | first.months | second.days | second.months == 0 ? 0 : total / Interval.dayMicroseconds
        return Interval(months: 0, days: days, microseconds: total - days * Interval.dayMicroseconds) ?? first
    }
}
