internal import Columns
internal import Encodings

/// The Flink SQL functions whose PostgreSQL equivalents have different names.
enum FlinkFunctions {
    static let all: [ScalarFunction] = [
        ScalarFunction("split_index", [.text, .text, .bigint], .text, [], .slice(Self.part)),
        ScalarFunction(
            "to_timestamp_ltz",
            [.bigint, .bigint],
            .timestamptz,
            [.fallible, .optionalLast],
            .int128(Self.instant)
        ),
        ScalarFunction("locate", [.text, .text, .bigint], .integer, [.optionalLast], .int64(Self.locate)),
        ScalarFunction("parse_url", [.text, .text, .text], .text, [.optionalLast], .slice(Self.urlPart)),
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
        FunctionRewrite("unix_timestamp", "timestamp[, pattern]", 1...2) { arguments, range throws(QueryError) in
            var time =
                arguments.count == 1 ? arguments[0] : try Expression.makeCall("parse_java_time", arguments, at: range)
            if arguments.count == 2, DateFormatFunctions.contains(arguments[1], anyOf: ["z", "xxx", "sZ", "SZ", " Z"]) {
                time = try .makeCall("timezone", [.string("UTC"), time], at: range)
            }
            time = try .makeCast(time, to: .timestamptz, at: range)
            let seconds = try Expression.makeCall("floor", [.makeCall("epoch", [time], at: range)], at: range)
            return try .makeCast(seconds, to: .bigint, at: range)
        },
        FunctionRewrite("convert_tz", "time, from, to", 3...3) { arguments, range throws(QueryError) in
            let local = try Expression.makeCast(arguments[0], to: .timestamp, at: range)
            let time = try ScalarFunctions.resolve("convert_tz", [local, arguments[1], arguments[2]], at: range)
            return arguments[0].type == .text ? try .makeCall("strftime", [time, .string("%F %T")], at: range) : time
        },
        FunctionRewrite("date_ceil", "unit, timestamp", 2...2) { arguments, range throws(QueryError) in
            let before = try Expression.makeArithmetic(
                .subtract,
                arguments[1],
                .makeCast(.string("1 us"), to: .interval)
            )
            let start = try Expression.makeCall("date_trunc", [arguments[0], before], at: range)
            return try .makeCall("timestampadd", [arguments[0], .literal(.int64(1), .bigint), start], at: range)
        },
        FunctionRewrite("json_value", "json, path", 2...2) { arguments, range throws(QueryError) in
            try .makeCall("->>", [Self.select(arguments, isContainer: false, at: range), .string("$")], at: range)
        },
        FunctionRewrite("json_query", "json, path", 2...2) { arguments, range throws(QueryError) in
            try Self.select(arguments, isContainer: true, at: range)
        },
        FunctionRewrite("json_exists", "json, path", 2...2) { arguments, range throws(QueryError) in
            let value = try Self.select(arguments, isContainer: nil, at: range)
            return try .makeConditional([arguments[0].isNullTest.negated, value.isNullTest.negated], at: range)
        },
        FunctionRewrite("is json", "text, kind", 2...2) { arguments, range throws(QueryError) in
            let kinds = ["value": ".", "scalar": "string|number|boolean|null"][arguments[1].stringValue ?? ""]
            let type = try Expression.makeCall("json_typeof", [.makeCast(arguments[0], to: .json, isLenient: true)])
            let matches = try Expression.makeCall("~", [type, kinds.map(Expression.string) ?? arguments[1]], at: range)
            return try .makeConditional([arguments[0].isNullTest.negated, .makeCall("coalesce", [matches, .never])])
        },
        FunctionRewrite("json_string", "value", 1...1) { arguments, range throws(QueryError) in
            try .makeCast(.makeCall("to_json", arguments, at: range), to: .text)
        },
        FunctionRewrite("regexp", "text, pattern", 2...2) { arguments, range throws(QueryError) in
            try .makeCall("~", arguments, at: range)
        },
        FunctionRewrite("e", "", 0...0) { _, range throws(QueryError) in
            try .makeCall("exp", [.literal(.double(1), .double)], at: range)
        },
        Self.test("is_digit", #"\A\p{Nd}+\z"#), Self.test("is_alpha", #"\A\p{L}+\z"#),
        Self.test("is_decimal", #"\A[-+]?(\d++\.?\d*+|\.\d+)([eE][-+]?\d+)?\z"#),
    ]

    /// Returns a function that tests text with a regular expression, and is false for NULL.
    private static func test(_ name: String, _ pattern: String) -> FunctionRewrite {
        FunctionRewrite(name, "text", 1...1) { arguments, range throws(QueryError) in
            let match = try Expression.makeCall("~", FunctionRewrite.asTexts(arguments) + [.string(pattern)], at: range)
            return try .makeCall("coalesce", [match, .never], at: range)
        }
    }

    /// Returns the JSON value at a path, or NULL if the text is invalid or the value is not of the wanted kind.
    private static func select(
        _ arguments: [Expression],
        isContainer: Bool?,
        at range: Range<Int>?
    ) throws(QueryError) -> Expression {
        var path = arguments[1]
        if let text = path.stringValue, ["lax $", "strict $"].contains(where: { text.lowercased().hasPrefix($0) }) {
            path = .string(String(text.drop { $0 != "$" }))
        }
        let value = try self.extract(path, from: .makeCast(arguments[0], to: .json, isLenient: true), at: range)
        guard let isContainer else { return value }
        let test = try Expression.makeInList(.makeCall("json_typeof", [value]), [.string("object"), .string("array")])
        return try .makeConditional([isContainer ? test : test.negated, value], at: range)
    }

    /// Returns the value at a path, or the array of all matches if the path is a constant with one `[*]`.
    private static func extract(
        _ path: Expression,
        from json: Expression,
        at range: Range<Int>?
    ) throws(QueryError) -> Expression {
        guard let parts = path.stringValue?.split(separator: "*" as Character), parts.count == 2, parts[0].last == "[",
            parts[1].first == "]"
        else { return try .makeCall("->", [json, path], at: range) }
        let array = try Expression.makeCall("->", [json, .string(String(parts[0].dropLast()))], at: range)
        let part = try Expression.makeCall("->", [.column(0, .json), .string("$" + parts[1].dropFirst())], at: range)
        var list = try Expression.makeCast(array, to: .list(.json), isLenient: true)
        if parts[1].count > 1 {
            list = ListLambda.filter.call(list, parameters: [0, 1], body: part.isNullTest.negated, at: range)
        }
        return try .makeCast(ListLambda.transform.call(list, parameters: [0, 1], body: part, at: range), to: .json)
    }

    private static func locate(_ row: Row) -> Int64? {
        let (text, position) = (row.text(1), row.count > 2 ? max(row.int(2), 1) : 1)
        guard row.text(0).count > 0 else { return 1 }
        let found = text.find(row.text(0), from: text.length(ofFirst: position - 1))
        return found.map { Int64(text.prefix($0).characterCount + 1) } ?? 0
    }

    private static func urlPart(_ row: Row) -> Bytes? {
        let (text, part): (Bytes, Bytes) = (row.text(0), row.text(1))
        let buffer = unsafe UnsafeRawBufferPointer(start: text.base, count: text.count)
        let url = unsafe URLParts(buffer)
        guard url.scheme != nil else { return nil }
        guard row.count == 2 else {
            var pairs: Range<Int>? = part.spells("query") ? url.query : nil
            while let (name, value) = unsafe URLParts.takeParameter(from: &pairs, in: buffer) {
                if let value, text[name].equals(row.text(2)) { return text[value] }
            }
            return nil
        }
        if part.spells("path") { return text[url.path] }
        if part.spells("file") { return text[url.path.lowerBound..<(url.query ?? url.path).upperBound] }
        if part.spells("host") { return url.host.map { text[$0] } }
        if part.spells("userinfo") { return url.user.map { text[$0] } }
        if part.spells("authority") { return url.authority.map { text[$0] } }
        if part.spells("protocol") { return url.scheme.map { text[$0] } }
        return (part.spells("query") ? url.query : part.spells("ref") ? url.fragment : nil).map { text[$0] }
    }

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
        switch row.count > 1 ? row.int64(1) : 3 {
        case 0: Int128(row.int64(0)) * 1_000_000
        case 3: Int128(row.int64(0)) * 1_000
        case 6: Int128(row.int64(0))
        default: row.fail("the precision must be 0 for seconds, 3 for milliseconds or 6 for microseconds")
        }
    }
}
