internal import Columns

/// The functions that format and parse timestamps using a pattern.
enum DateFormatFunctions {
    static let all: [ScalarFunction] = [
        Self.writers("strftime", .percent), Self.writers("to_char", .template), Self.writers("date_format", .java),
        Self.others, FormatFunctions.all,
    ].flatMap(\.self)

    private static let others: [ScalarFunction] = [
        ScalarFunction("to_char", [.interval, .text], .text, Self.parsing, .text(Self.writeDuration)),
        ScalarFunction("to_char", [.time, .text], .text, Self.parsing, .text(Self.writeDuration)),
        ScalarFunction("strptime", [.text, .text], .timestamp, Self.parsing, .int64 { Self.read($0, .percent) }),
        ScalarFunction(
            "try_strptime",
            [.text, .text],
            .timestamp,
            [.options([1])],
            .int64 { Self.format($0, .percent)?.read($0.text(0))?.value(as: .timestamptz) }
        ),
        ScalarFunction("parse_java_time", [.text, .text], .timestamp, Self.parsing, .int64 { Self.read($0, .java) }),
        ScalarFunction(
            "to_timestamp",
            [.text, .text],
            .timestamptz,
            Self.parsing,
            .int64 { Self.read($0, .template) }
        ),
        ScalarFunction(
            "to_timestamp",
            [.text, .text, .text],
            .timestamptz,
            Self.parsing + [.zones([2])],
            .int64 { Self.read($0, .template) }
        ),
        ScalarFunction(
            "to_date",
            [.text, .text],
            .date,
            Self.parsing,
            .int64 { Self.read($0, .template)?.flooredQuotient(Interval.dayMicroseconds) }
        ),
        Self.name("dayname", .dayofweek), Self.name("monthname", .month),
    ]

    static let rewrites: [FunctionRewrite] = [
        FunctionRewrite("strftime", "timestamp, format", 2...2) { arguments, range throws(QueryError) in
            try ScalarFunctions.resolve(
                "strftime",
                arguments[1].type.isPointInTime ? arguments.reversed() : arguments,
                at: range
            )
        },
        Self.parser("to_timestamp", .timestamp), Self.parser("to_date", .date), Self.percentParser("strptime"),
        Self.percentParser("try_strptime"),
    ]

    private static let parsing: [ScalarFunction.Trait] = [.options([1]), .fallible]

    /// Returns a rewrite that distinguishes Flink's forms of a function from those of PostgreSQL.
    private static func parser(_ name: String, _ type: SQLType) -> FunctionRewrite {
        FunctionRewrite(name, "value[, pattern]", 1...2) { arguments, range throws(QueryError) in
            if arguments.count == 2, self.isJava(arguments[1]) {
                return try .makeCast(ScalarFunctions.resolve("parse_java_time", arguments, at: range), to: type)
            }
            let isText =
                arguments[0].type == .text && (try? Expression.makeImplicitCast(arguments[0], to: .double)) == nil
            if arguments.count == 1, isText || type == .date { return try .makeCast(arguments[0], to: type, at: range) }
            return try ScalarFunctions.resolve(name, arguments, at: range)
        }
    }

    /// Returns a rewrite that gives a `TIMESTAMPTZ` if the text has an offset and the session has a time zone.
    ///
    /// The UTC time would otherwise be mistaken for a local time.
    private static func percentParser(_ name: String) -> FunctionRewrite {
        FunctionRewrite(name, "text, format", 2...2) { arguments, range throws(QueryError) in
            let time = try ScalarFunctions.resolve(name, arguments, at: range)
            guard TimeContext.current.zone != nil, self.contains(arguments[1], anyOf: ["%z", "%Z"]) else { return time }
            return try .makeCall("timezone", [.string("UTC"), time], at: range)
        }
    }

    /// Returns whether a constant pattern makes sense only in Java's syntax.
    private static func isJava(_ pattern: Expression) -> Bool {
        guard !self.contains(pattern, anyOf: ["YY", "DD", "MI", "mi", "24", "12"]) else { return false }
        return self.contains(pattern, anyOf: ["MMM", "EEE", "H:mm", "'T'", "M/d/", "d/M/", "-M-"])
            || (self.contains(pattern, anyOf: ["MM"]) && self.contains(pattern, anyOf: ["mm"]))
    }

    static func contains(_ pattern: Expression, anyOf parts: [StaticString]) -> Bool {
        let text = Buffer(copying: Array((pattern.stringValue ?? "").utf8))
        return withExtendedLifetime(text) { parts.contains { text.bytes.find(Bytes($0)) != nil } }
    }

    private static func writers(_ name: String, _ syntax: DateFormat.Syntax) -> [ScalarFunction] {
        let plain = Kernel.text { self.format($0, syntax)?.write($0.int64(0), in: nil, &$1) != nil }
        let periodic = Kernel.batch { call in
            let isKnown = call.hasConstantOptions && !call.row(0).isNull(0) && !call.row(0).isNull(1)
            return call.run(plain, oncePer: isKnown ? self.format(call.row(0), syntax)?.resolution : nil, of: 0)
        }
        let zoned = Kernel.text { row, output in
            guard let zone = row.zone(2), let local = zone.local(row.int64(0)) else { return row.overflow() }
            return self.format(row, syntax)?.write(local, in: zone, &output) != nil
        }
        return [
            ScalarFunction(name, [.timestamp, .text], .text, [.options([1])], periodic),
            ScalarFunction(name, [.type(.timestamptz), .text, .text], .text, self.parsing + [.zones([2])], zoned),
        ]
    }

    private static func name(_ name: String, _ part: DatePart) -> ScalarFunction {
        let kernel = Kernel.text { row, output in
            output.append(DateFormat.name(part, part.value(timestamp: row.int64(0))), in: .capitalised)
            return true
        }
        return ScalarFunction(name, [.timestamp], .text, [], .batch { $0.run(kernel, oncePer: part, of: 0) })
    }

    private static func format(_ row: Row, _ syntax: DateFormat.Syntax) -> DateFormat? {
        row.compiled { () throws(QueryError) in try DateFormat(row.text(1), syntax) }
    }

    private static func writeDuration(_ row: Row, _ output: inout TextWriter) -> Bool? {
        guard let format = self.format(row, .template), let value = row.duration(0) else { return nil }
        return format.write(value, &output) ? true : row.reject("the pattern needs a date")
    }

    private static func read(_ row: Row, _ syntax: DateFormat.Syntax) -> Int64? {
        guard let format = self.format(row, syntax) else { return nil }
        guard let written = format.read(row.text(0)), written.zoneName == nil else {
            return row.fail("the text is not a valid date in the given format")
        }
        return written.instant(in: row.count == 3 ? row.zone(2) : nil) ?? row.overflow()
    }
}

extension Row {
    /// Returns the cached pattern that `compile` creates from the row's options, or rejects the options.
    func compiled<Pattern: AnyObject>(_ compile: () throws(QueryError) -> Pattern) -> Pattern? {
        self.prepared { row -> Pattern? in
            do throws(QueryError) { return try compile() } catch { return row.reject(error.description) }
        }
    }
}
