internal import Columns

/// The Flink SQL functions whose PostgreSQL equivalents have different names.
enum FlinkFunctions {
    static let all: [ScalarFunction] = [
        ScalarFunction("split_index", [.text, .text, .bigint], .text, [], .slice(Self.part)),
        ScalarFunction("to_timestamp_ltz", [.bigint, .bigint], .timestamptz, [.fallible], .int128(Self.instant)),
    ]

    static let rewrites: [FunctionRewrite] = [
        FunctionRewrite("timestampadd", "unit, count, timestamp", 3...3) { arguments, range throws(QueryError) in
            let unit = try Expression.makeCall("||", [.literal(.text("1 "), .text), arguments[0]], at: range).folded()
            let step = try Expression.makeCast(unit, to: .interval, at: range)
            let length = try Expression.makeArithmetic(.multiply, step, arguments[1], at: range)
            return try .makeArithmetic(.add, arguments[2], length, at: range)
        },
        FunctionRewrite("from_unixtime", "seconds[, pattern]", 1...2) { arguments, range throws(QueryError) in
            let time = try Expression.makeCall("to_timestamp", [arguments[0]], at: range)
            let pattern = arguments.count > 1 ? arguments[1] : .literal(.text("yyyy-MM-dd HH:mm:ss"), .text)
            return try .makeCall("date_format", [time, pattern], at: range)
        },
        FunctionRewrite("unix_timestamp", "timestamp", 1...1) { arguments, range throws(QueryError) in
            let time = try Expression.makeCast(arguments[0], to: .timestamptz, at: range)
            let seconds = try Expression.makeCall("floor", [.makeCall("epoch", [time], at: range)], at: range)
            return try .makeCast(seconds, to: .bigint, at: range)
        },
    ]

    private static func part(_ row: Row) -> Bytes? {
        let (text, separator, index) = (row.text(0), row.text(1), row.int(2))
        guard index >= 0, text.count > 0 else { return nil }
        guard separator.count > 0 else { return index == 0 ? text : nil }
        var start = 0
        for _ in 0..<index {
            guard let found = text.find(separator, from: start) else { return nil }
            start = found + separator.count
        }
        return text[start..<(text.find(separator, from: start) ?? text.count)]
    }

    private static func instant(_ row: Row) -> Int128? {
        switch row.int64(1) {
        case 0: Int128(row.int64(0)) * 1_000_000
        case 3: Int128(row.int64(0)) * 1_000
        case 6: Int128(row.int64(0))
        default: row.fail("the precision must be 0 for seconds, 3 for milliseconds or 6 for microseconds")
        }
    }
}
