internal import Calendars
internal import Columns

/// A field of a date, time or interval, also used as a unit of time.
enum DatePart: String, CaseIterable, Sendable {
    case millennium, century, decade, year, quarter, month, week, day
    case hour, minute, second, millisecond, microsecond
    case dayofweek, isodow, dayofyear, isoyear, epoch

    private static let abbreviations: [String: DatePart] = [
        "millennia": .millennium, "centuries": .century, "y": .year, "yr": .year, "mon": .month, "w": .week, "d": .day,
        "dayofmonth": .day, "h": .hour, "hr": .hour, "m": .minute, "min": .minute, "s": .second, "sec": .second,
        "ms": .millisecond, "msec": .millisecond, "us": .microsecond, "usec": .microsecond, "dow": .dayofweek,
        "doy": .dayofyear,
    ]

    /// Finds a part by its name, its plural or an abbreviation, ignoring case.
    init?(named written: String) {
        let name = written.lowercased()
        let singular = name.last == "s" ? String(name.dropLast()) : name
        guard let part = Self.abbreviations[name] ?? DatePart(rawValue: singular) ?? Self.abbreviations[singular] else {
            return nil
        }
        self = part
    }

    /// The length of the unit in months, if it is a whole number of months.
    var months: Int64? {
        switch self {
        case .millennium: 12_000
        case .century: 1_200
        case .decade: 120
        case .year: 12
        case .quarter: 3
        case .month: 1
        default: nil
        }
    }

    /// The length of the unit in microseconds, if it is not measured in months.
    var microseconds: Int64? {
        switch self {
        case .week: 7 * Interval.dayMicroseconds
        case .day: Interval.dayMicroseconds
        case .hour: 3_600_000_000
        case .minute: 60_000_000
        case .second: 1_000_000
        case .millisecond: 1_000
        case .microsecond: 1
        default: nil
        }
    }

    var isUnit: Bool { self.months != nil || self.microseconds != nil }
    var isOfTime: Bool { self.microseconds ?? .max < Interval.dayMicroseconds }

    /// Extracts this part from a date, numbering 1 BC as the year -1.
    func value(days: Int64) -> Int64 {
        let weekday = (days &+ 3).flooredRemainder(7)
        let thursday = days &- weekday &+ 3
        let date = CivilDate(days: self == .week || self == .isoyear ? thursday : days)
        switch self {
        case .year, .isoyear: return date.year > 0 ? date.year : date.year &- 1
        case .month: return date.month
        case .day: return date.day
        case .quarter: return (date.month &+ 2) / 3
        case .decade: return date.year.flooredQuotient(10)
        case .century, .millennium:
            let length: Int64 = self == .century ? 100 : 1_000
            return (date.year &- 1).flooredQuotient(length) &+ (date.year > 0 ? 1 : 0)
        case .week: return (thursday &- CivilDate(year: date.year, month: 1, day: 1).days) / 7 &+ 1
        case .dayofyear: return days &- CivilDate(year: date.year, month: 1, day: 1).days &+ 1
        case .isodow: return weekday &+ 1
        case .dayofweek: return (weekday &+ 1) % 7
        default: return 0
        }
    }

    /// Extracts this part from a time in microseconds.
    ///
    /// The millisecond and microsecond parts include the whole seconds.
    func value(time: Int64) -> Int64 {
        switch self {
        case .hour: time / 3_600_000_000
        case .minute: time / 60_000_000 % 60
        case .second: time / 1_000_000 % 60
        case .millisecond: time / 1_000 % 60_000
        default: time % 60_000_000
        }
    }

    func value(timestamp: Int64) -> Int64 {
        let (days, time) = CivilDate.split(timestamp)
        return self.isOfTime ? self.value(time: time) : self.value(days: days)
    }

    func value(interval: Interval) -> Int64 {
        let months = Int64(interval.months)
        return switch self {
        case .month: months % 12
        case .quarter: months % 12 / 3 + 1
        case .week: Int64(interval.days) / 7
        case .day: Int64(interval.days)
        default: self.months.map { months / $0 } ?? self.value(time: interval.microseconds)
        }
    }
}

/// The functions that return one field of a date, a time or an interval.
enum DateParts {
    static let all: [ScalarFunction] =
        DatePart.allCases.filter { $0 != .epoch }.flatMap(Self.functions) + Self.epochs + Self.seconds

    static let rewrites =
        [FunctionRewrite("date_part", "field, value", 2...2, Self.extract)] + DateFunctions.rewrites
        + FormatFunctions.rewrites

    private static func functions(_ part: DatePart) -> [ScalarFunction] {
        let name = part.rawValue
        let field = Kernel.int64 { part.value(timestamp: $0.int64(0)) }
        var functions = [
            ScalarFunction(name, [.date], .bigint, [], .batch { self.values(part, ofDates: $0.arguments[0]) }),
            ScalarFunction(name, [.timestamp], .bigint, [], .batch { $0.run(field, oncePer: part, of: 0) }),
        ]
        if part.isOfTime {
            functions.append(ScalarFunction(name, [.time], .bigint, [], .int64 { part.value(time: $0.int64(0)) }))
        }
        if part.isUnit {
            functions.append(
                ScalarFunction(name, [.interval], .bigint, [], .int64 { part.value(interval: $0.interval(0)) })
            )
        }
        return functions
    }

    private static func values(_ part: DatePart, ofDates column: Column) -> Column {
        var result = Column(.int64, count: column.count)
        let (days, values) = (column.int64s, result.int64s)
        // The most common parts have dedicated loops that skip the other fields of the date.
        switch part {
        case .year:
            for row in 0..<column.count {
                let year = CivilDate(days: days[row]).year
                values[row] = year > 0 ? year : year &- 1
            }
        case .month: for row in 0..<column.count { values[row] = CivilDate(days: days[row]).month }
        default: for row in 0..<column.count { values[row] = part.value(days: days[row]) }
        }
        result.setNulls(column.nulls)
        return result
    }

    private static let epochs: [ScalarFunction] = [
        ScalarFunction("epoch", [.date], .double, [], .double { Double($0.int64(0)) * 86_400 }),
        ScalarFunction("epoch", [.timestamp], .double, [], .double { Double($0.int64(0)) / 1e6 }),
        ScalarFunction("epoch", [.time], .double, [], .double { Double($0.int64(0)) / 1e6 }),
        // A year has 365.25 days here, whereas the total length of an interval assumes 360.
        ScalarFunction(
            "epoch",
            [.interval],
            .double,
            [],
            .double { row in
                Double(row.interval(0).totalMicroseconds) / 1e6 + Double(row.interval(0).months / 12) * 5.25 * 86_400
            }
        ),
    ]

    /// The functions for fractional seconds and milliseconds, which return the microseconds as a scaled decimal.
    private static let seconds: [ScalarFunction] = Self.functions(.microsecond).flatMap { function in
        [
            ScalarFunction("exact_second", function.parameters, .decimal(precision: 8, scale: 6), [], function.kernel),
            ScalarFunction(
                "exact_millisecond",
                function.parameters,
                .decimal(precision: 8, scale: 3),
                [],
                function.kernel
            ),
        ]
    }

    private static func extract(_ arguments: [Expression], at range: Range<Int>?) throws(QueryError) -> Expression {
        guard arguments[0].type == .text, case .bytes(let bytes) = arguments[0].foldedIfConstant.literalValue else {
            throw QueryError(
                "wrong-arguments",
                "the field of date_part must be a string constant, such as 'year'",
                at: range
            )
        }
        let name = String(decoding: bytes, as: UTF8.self)
        guard let part = DatePart(named: name) else {
            if let field = try ZoneFunctions.field(name.lowercased(), of: arguments[1], at: range) { return field }
            let help = "the valid fields are \(DatePart.allCases.map(\.rawValue).joined(separator: ", "))"
            throw QueryError(
                FunctionCall.invalidOptionCode,
                "there is no field '\(name)'",
                help: help,
                at: arguments[0].range ?? range
            )
        }
        let whole = try ScalarFunctions.resolve(part.rawValue, [arguments[1]], at: range)
        guard part == .second || part == .millisecond else { return whole }
        return try ScalarFunctions.resolve("exact_\(part.rawValue)", whole.arguments, at: range)
    }
}
