internal import Calendars
internal import Columns

/// The functions that build, truncate and subtract dates and timestamps.
enum DateFunctions {
    static let all: [ScalarFunction] = Self.units + Self.constructors + ZoneFunctions.all + IntervalFunctions.all
    static let rewrites = ZoneFunctions.rewrites + IntervalFunctions.rewrites + DateFormatFunctions.rewrites

    private static let units: [ScalarFunction] = [
        ScalarFunction(
            "date_trunc",
            [.text, .timestamp],
            typed: Self.typeOfSecond,
            [.options([0]), .fallible],
            .batch { Self.run($0, truncates: true) { Self.truncate($0.int64(1), to: $1) ?? $0.overflow() } }
        ),
        ScalarFunction(
            "date_diff",
            [.text, .timestamp, .timestamp],
            .bigint,
            [.options([0]), .fallible],
            .batch(Self.difference)
        ),
        ScalarFunction(
            "timestampdiff",
            [.text, .timestamp, .timestamp],
            .bigint,
            [.options([0]), .fallible],
            .batch(Self.wholeUnits)
        ),
        ScalarFunction(
            "date_bin",
            [.interval, .timestamp, .timestamp],
            typed: Self.typeOfSecond,
            [.fallible],
            .int64 { Self.bin($0, $0.int64(1)) }
        ),
        ScalarFunction(
            "time_bucket",
            [.interval, .timestamp, .timestamp],
            typed: Self.typeOfSecond,
            [.optionalLast, .fallible],
            .int64 { Self.bin($0, $0.int64(1)) }
        ),
        ScalarFunction("time_bucket", [.interval, .date], .date, [.fallible], .int64(Self.binDate)),
        ScalarFunction("age", [.timestamp, .timestamp], .interval, [.fallible], .int128(Self.age)),
        ScalarFunction("last_day", [.date], .date, [], .int64 { Self.lastDay($0.int64(0)) }),
        ScalarFunction("last_day", [.timestamp], .date, [], .int64 { Self.lastDay(CivilDate.split($0.int64(0)).days) }),
    ]

    private static let constructors: [ScalarFunction] = [
        ScalarFunction("make_date", [.bigint, .bigint, .bigint], .date, [.fallible], .int64(Self.date)),
        ScalarFunction(
            "make_time",
            [.bigint, .bigint, .double],
            .time,
            [.fallible],
            .int64 { Self.time($0, from: 0) }
        ),
        ScalarFunction(
            "make_timestamp",
            [.bigint, .bigint, .bigint, .bigint, .bigint, .double],
            .timestamp,
            [.fallible],
            .int64(Self.timestamp)
        ),
        ScalarFunction("make_timestamp", [.bigint], .timestamp, [], .int64 { $0.int64(0) }),
        ScalarFunction("to_timestamp", [.double], .timestamptz, [.fallible], .int64(Self.fromSeconds)),
        ScalarFunction("epoch_ms", [.bigint], .timestamp, [.fallible], .int128 { Int128($0.int64(0)) * 1_000 }),
        ScalarFunction("epoch_ms", [.timestamp], .bigint, [], .int64 { $0.int64(0).flooredQuotient(1_000) }),
        ScalarFunction("julian", [.timestamp], .double, [], .double(Self.julian)),
        ScalarFunction("yearweek", [.timestamp], .bigint, [], .int64(Self.yearWeek)),
        ScalarFunction("epoch_ns", [.timestamp], .bigint, [.fallible], .int128 { Int128($0.int64(0)) * 1_000 }),
        ScalarFunction("epoch_us", [.timestamp], .bigint, [], .int64 { $0.int64(0) }),
    ]

    private static func typeOfSecond(_ arguments: [Expression]) -> SQLType { arguments[1].type }

    /// The time unit specified by a function's first argument.
    final class Unit {
        let part: DatePart

        init?(_ row: Row) {
            guard let part = DatePart(named: row.text(0).string), part.isUnit else {
                let names = DatePart.allCases.filter(\.isUnit).map(\.rawValue).joined(separator: ", ")
                _ = row.reject("the unit must be one of \(names)") as Bool?
                return nil
            }
            self.part = part
        }
    }

    /// Calls `compute` for each row with that row's time unit.
    ///
    /// A constant unit is looked up only once.
    static func run(
        _ call: FunctionCall,
        truncates: Bool = false,
        _ compute: @escaping @Sendable (Row, DatePart) -> Int64?
    ) -> Column {
        guard call.hasConstantOptions, !call.row(0).isNull(0), let part = call.row(0).prepared(Unit.init)?.part else {
            return call.run(.int64 { row in row.prepared(Unit.init).flatMap { compute(row, $0.part) } })
        }
        return call.run(.int64 { compute($0, part) }, oncePer: truncates ? part : nil, of: 1)
    }

    /// The number of months from the start of the year 0 to a timestamp.
    private static func month(of timestamp: Int64) -> Int64 {
        let date = CivilDate(days: CivilDate.split(timestamp).days)
        return date.year * 12 + date.month - 1
    }

    private static func start(ofMonth month: Int64) -> Int64? {
        let date = CivilDate(year: month.flooredQuotient(12), month: month.flooredRemainder(12) + 1, day: 1)
        return date.isValid ? CivilDate.timestamp(days: date.days, time: 0) : nil
    }

    /// Rounds `value` down to a multiple of `step`, measured from `origin`.
    static func floor(_ value: Int64, step: Int64, origin: Int64) -> Int64? {
        let excess = value.flooredRemainder(step) - origin.flooredRemainder(step)
        let (result, overflow) = value.subtractingReportingOverflow(excess < 0 ? excess + step : excess)
        return overflow ? nil : result
    }

    /// Midnight on Monday 2000-01-03, the origin for weeks and time buckets.
    private static let monday = 10_959 * Interval.dayMicroseconds

    static func truncate(_ timestamp: Int64, to part: DatePart) -> Int64? {
        guard let months = part.months else {
            return self.floor(timestamp, step: part.microseconds ?? 1, origin: self.monday)
        }
        // Centuries and millennia start with the year 1.
        return self.floor(self.month(of: timestamp), step: months, origin: months > 120 ? 12 : 0).flatMap(self.start)
    }

    private static func yearWeek(_ row: Row) -> Int64? {
        DatePart.isoyear.value(timestamp: row.int64(0)) * 100 + DatePart.week.value(timestamp: row.int64(0))
    }

    private static func julian(_ row: Row) -> Double? {
        Double(row.int64(0)) / Double(Interval.dayMicroseconds) + Double(DateFormat.julianEpoch)
    }

    /// Counts the unit boundaries crossed between two timestamps.
    ///
    /// Weeks are instead counted as seven-day periods.
    private static func difference(_ call: FunctionCall) -> Column {
        self.run(call) { row, part in
            let (start, end) = (row.int64(1), row.int64(2))
            if let months = part.months {
                return self.month(of: end).flooredQuotient(months) - self.month(of: start).flooredQuotient(months)
            }
            let step = part == .week ? Interval.dayMicroseconds : part.microseconds ?? 1
            let (count, overflow) = end.flooredQuotient(step).subtractingReportingOverflow(start.flooredQuotient(step))
            return overflow ? row.overflow() : part == .week ? count / 7 : count
        }
    }

    /// Counts the complete units between two timestamps, rounding towards zero.
    private static func wholeUnits(_ call: FunctionCall) -> Column {
        self.run(call) { row, part in
            let (start, end) = (row.int64(1), row.int64(2))
            guard let months = part.months else {
                return Int64(exactly: (Int128(end) - Int128(start)) / Int128(part.microseconds ?? 1)) ?? row.overflow()
            }
            let (first, last) = (self.month(of: min(start, end)), self.month(of: max(start, end)))
            guard let from = self.start(ofMonth: first), let to = self.start(ofMonth: last) else {
                return row.overflow()
            }
            let count = (last - first - (max(start, end) - to < min(start, end) - from ? 1 : 0)) / months
            return start <= end ? count : -count
        }
    }

    /// Subtracts timestamps field by field, and borrows days from the month of the earlier one.
    private static func age(_ row: Row) -> Int128? {
        let (end, start) = (row.int64(0), row.int64(1))
        let (later, earlier) = (CivilDate.split(max(start, end)), CivilDate.split(min(start, end)))
        let (to, from) = (CivilDate(days: later.days), CivilDate(days: earlier.days))
        var (months, days) = (12 * (to.year - from.year) + to.month - from.month, to.day - from.day)
        var time = Int64(later.time) - Int64(earlier.time)
        if time < 0 { (days, time) = (days - 1, time + Interval.dayMicroseconds) }
        if days < 0 { (months, days) = (months - 1, days + from.daysInMonth) }
        let sign: Int64 = end < start ? -1 : 1
        return Interval(months: sign * months, days: sign * days, microseconds: sign * time)?.packed ?? row.overflow()
    }

    static func bin(_ row: Row, _ timestamp: Int64) -> Int64? {
        let width = row.interval(0)
        guard width.totalMicroseconds > 0 else { return row.fail("the bucket width must be greater than zero") }
        guard width.months != 0 else {
            let origin = row.count > 2 ? row.int64(2) : self.monday
            return self.floor(timestamp, step: width.totalMicroseconds, origin: origin) ?? row.overflow()
        }
        guard width.days == 0, width.microseconds == 0 else {
            return row.fail("the bucket width cannot combine months with smaller units")
        }
        let origin = row.count > 2 ? self.month(of: row.int64(2)) : 2_000 * 12
        guard row.count == 2 || self.start(ofMonth: origin) == row.int64(2) else {
            return row.fail("if the bucket width is in months, the origin must be the start of a month")
        }
        return self.floor(self.month(of: timestamp), step: Int64(width.months), origin: origin).flatMap(self.start)
            ?? row.overflow()
    }

    private static func binDate(_ row: Row) -> Int64? {
        guard let timestamp = CivilDate.timestamp(days: row.int64(1), time: 0) else { return row.overflow() }
        return self.bin(row, timestamp).map { CivilDate.split($0).days }
    }

    private static func lastDay(_ days: Int64) -> Int64 {
        let date = CivilDate(days: days)
        return days &- date.day &+ date.daysInMonth
    }

    private static func date(_ row: Row) -> Int64? {
        let year = row.int64(0)
        let date = CivilDate(year: year < 0 ? year + 1 : year, month: row.int64(1), day: row.int64(2))
        return year != 0 && date.isValid ? date.days : row.fail("the arguments do not form a valid date")
    }

    private static func time(_ row: Row, from first: Int) -> Int64? {
        let (hour, minute, second) = (row.int64(first), row.int64(first + 1), row.double(first + 2))
        guard (0...24).contains(hour), (0..<60).contains(minute), second >= 0, second <= 60 else {
            return row.fail("the arguments do not form a valid time")
        }
        let time = (hour * 60 + minute) * 60_000_000 + Int64((second * 1e6).rounded())
        return time <= Interval.dayMicroseconds ? time : row.fail("the arguments do not form a valid time")
    }

    private static func timestamp(_ row: Row) -> Int64? {
        guard let days = self.date(row), let time = self.time(row, from: 3) else { return nil }
        return CivilDate.timestamp(days: days, time: time) ?? row.overflow()
    }

    private static func fromSeconds(_ row: Row) -> Int64? {
        Int64(exactly: (row.double(0) * 1e6).rounded(.toNearestOrEven)) ?? row.overflow()
    }
}
