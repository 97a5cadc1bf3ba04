internal import Columns

/// The way in which an operation preserves or reverses the order of one argument, if the others are literals.
enum Monotonicity {
    case always
    /// A field of a time, such as the month, which is monotonic within the enclosing unit.
    case within(DatePart, unitMicroseconds: Int64)
    /// A time as text that starts with the year, which is monotonic for years of four digits.
    case formatted(unitMicroseconds: Int64)
    /// A function in a time zone, which is monotonic except for the changes of the zone's offset.
    case zoned
    /// The first characters of a text.
    case prefix(Int)

    /// The functions that are monotonic in a number or a point in time, with the position of that argument.
    private static let functions = [
        "negate": 0, "floor": 0, "ceil": 0, "round": 0, "trunc": 0, "sqrt": 0, "year": 0, "isoyear": 0, "decade": 0,
        "century": 0, "millennium": 0, "epoch": 0, "epoch_ms": 0, "epoch_us": 0, "epoch_ns": 0, "to_timestamp": 0,
        "last_day": 0, "date_trunc": 1, "date_bin": 1, "time_bucket": 1,
    ]

    private static let enclosingUnits: [String: DatePart] = [
        "quarter": .year, "month": .year, "dayofyear": .year, "day": .month, "week": .week, "isodow": .week,
        "dayofweek": .day, "hour": .day, "minute": .hour,
    ]

    private static let orderedFormats = [
        "strftime": ["%Y", "%Y-%m", "%Y-%m-%d", "%F", "%Y%m", "%Y%m%d", "%Y-%m-%d %H", "%Y-%m-%d %H:%M"],
        "to_char": ["YYYY", "YYYY-MM", "YYYY-MM-DD", "YYYYMM", "YYYYMMDD"],
        "date_format": ["yyyy", "yyyy-MM", "yyyy-MM-dd", "yyyyMM", "yyyyMMdd"],
    ]

    /// The days from 1000-01-01 to 9999-12-31.
    private static let fourDigitDays: ClosedRange<Int64> = -354_285...2_932_896

    /// A bound on the difference between two offsets of one time zone.
    private static let offsetChangeLimit = 2 * Interval.dayMicroseconds

    init?(_ call: Expression, in position: Int) {
        let (from, to) = (call.arguments[position].type, call.type)
        let unit = from == .date ? Interval.dayMicroseconds : 1
        guard [from, to].allSatisfy({ $0.isNumeric || $0.isPointInTime || $0 == .text }) else { return nil }
        switch call.kind {
        case .call(let name) where from == .text:
            let numbers = call.arguments.dropFirst().map(\.literalValue)
            guard name == "left" || (name == "substring" && numbers.count == 2 && numbers[0] == .int64(1)),
                case .int64(let count)? = numbers[numbers.count - 1], count >= 0
            else { return nil }
            self = .prefix(Int(count))
        case _ where from == .text: return nil
        case .cast where from == .date && to == .text: self = .formatted(unitMicroseconds: unit)
        case .cast where to != .text && from.isNumeric == to.isNumeric: self = .always
        case .arithmetic(let operation):
            guard operation != .remainder, operation != .divide || position == 0 else { return nil }
            // Adding months maps the last days of a month to the same day, but keeps their times.
            let other = call.arguments[1 - position]
            if other.type == .interval, case .int128(let packed) = other.literalValue {
                guard Interval(packed: packed).months == 0 || from == .date else { return nil }
            }
            self = .always
        case .call(let name) where Self.functions[name] == position: self = .always
        case .call(let name) where from.isPointInTime:
            if let part = Self.enclosingUnits[name] {
                self = .within(part, unitMicroseconds: unit)
            } else if Self.orderedFormats[name]?.contains(call.arguments.last?.stringValue ?? "") == true {
                self = .formatted(unitMicroseconds: unit)
            } else {
                return nil
            }
        case .external where call.zonedFunctionName == "timezone": self = .zoned
        default: return nil
        }
    }

    /// Returns the range of the results, or nil if it is unknown.
    ///
    /// `apply` computes the result for one value, or returns nil if that fails.
    func range(of input: ValueRange, apply: (Scalar) -> Scalar?) -> ValueRange? {
        guard let lower = input.lower, let upper = input.upper, self.holds(from: lower, to: upper) else { return nil }
        var result = input
        if case .prefix(let count) = self {
            (result.lower, result.upper) = (Self.prefix(count, of: lower), Self.prefix(count, of: upper) ?? upper)
            return result.lower == nil ? nil : result
        }
        guard let first = apply(lower), let last = apply(upper), first != .null, last != .null else { return nil }
        (result.lower, result.upper) = Scalar.isLess(last, first) ? (last, first) : (first, last)
        if case (.double(let first), .double(let last)) = (first, last) {
            guard first.isFinite, last.isFinite else { return nil }
            // Zeros of both signs may be among the results.
            if first == 0 || last == 0 { result.isExact = false }
        } else if input.mayHaveNaN {
            return nil
        }
        if case (.zoned, .int64(let low)?, .int64(let high)?) = (self, result.lower, result.upper) {
            result.lower = .int64(max(low, .min + Self.offsetChangeLimit) - Self.offsetChangeLimit)
            result.upper = .int64(min(high, .max - Self.offsetChangeLimit) + Self.offsetChangeLimit)
            result.isExact = false
        }
        return result
    }

    private func holds(from lower: Scalar, to upper: Scalar) -> Bool {
        func time(_ value: Scalar, _ unit: Int64) -> Int64? {
            guard case .int64(let count) = value,
                Self.fourDigitDays.contains(count.flooredQuotient(Interval.dayMicroseconds / unit))
            else { return nil }
            return count * unit
        }
        switch self {
        case .always, .zoned, .prefix: return true
        case .formatted(let unit): return time(lower, unit) != nil && time(upper, unit) != nil
        case .within(let part, let unit):
            guard let first = time(lower, unit), let last = time(upper, unit) else { return false }
            return DateFunctions.truncate(first, to: part) == DateFunctions.truncate(last, to: part)
        }
    }

    /// Returns the first characters of a bound, or nil if truncation has made them invalid.
    private static func prefix(_ count: Int, of bound: Scalar) -> Scalar? {
        guard case .bytes(let bytes) = bound else { return nil }
        let end = bytes.indices.lazy.filter { bytes[$0] & 0xC0 != 0x80 }.dropFirst(count).first ?? bytes.count
        return String(validating: bytes[..<end], as: UTF8.self).map(Scalar.text)
    }
}
