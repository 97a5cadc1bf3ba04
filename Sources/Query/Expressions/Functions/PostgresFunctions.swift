internal import CColumnKernels
internal import Columns

/// PostgreSQL's type modifiers, and its functions for quoting, bytes, JSON paths and angles in degrees.
enum PostgresFunctions {
    static let all: [ScalarFunction] = Self.conversions + Self.lenientDates + Self.texts + Self.angles

    /// The functions that give the ISO form of a date or a timestamp in any spelling, or NULL.
    private static let lenientDates: [ScalarFunction] = DateOrder.allCases.map { order in
        ScalarFunction(
            "::\(order.rawValue.lowercased())?",
            [.text],
            .text,
            [],
            .text { row, output in order.rewrite(row.text(0), hasTime: true, to: &output) ? true : nil }
        )
    }

    private static let conversions: [ScalarFunction] = [
        ScalarFunction("::text", [.any], .text, [], .batch { $0.arguments[0].trimmedText($0.types[0]) }),
        ScalarFunction("::varchar", [.text, .bigint], .text, [.fallible], .slice(Self.fitted)),
        ScalarFunction("::uuid", [.text], .text, [.fallible], .text(Self.checkedUUID)),
        // Only the binder calls these, to convert a column to its declared type, so they keep a primary key unique.
        ScalarFunction("UUID", [.text], .text, [.fallible], .text(Self.checkedUUID)),
        ScalarFunction("CHAR", [.text], .text, [], .slice(Self.unpadded)),
        ScalarFunction("::uuid?", [.text], .text, [], .text(Self.uuid)),
        ScalarFunction(
            "::time",
            [.timestamp, .bigint],
            typed: ScalarFunction.typeOfFirst,
            [.fallible],
            .int128(Self.time)
        ),
        ScalarFunction("::time", [.time, .bigint], .time, [.fallible], .int128(Self.time)),
        ScalarFunction("::time", [.interval, .bigint], .interval, [.fallible], .int128(Self.time)),
        ScalarFunction("rint", [.double], .double, [], .double { $0.double(0).rounded(.toNearestOrEven) }),
    ]

    private static let texts: [ScalarFunction] = [
        ScalarFunction("bit_length", [.text], .bigint, [], .int64 { Int64($0.text(0).count) * 8 }),
        ScalarFunction("bit_length", [.bytea], .bigint, [], .int64 { Int64($0.text(0).count) * 8 }),
        ScalarFunction("json_extract_path", [.json, .text], .json, [.variadic], .text(Self.extract)),
        ScalarFunction("get_byte", [.bytea, .bigint], .integer, [.fallible], .int64(Self.byte)),
        ScalarFunction("convert_to", [.text, .text], .bytea, [.options([1]), .fallible], .slice(Self.recoded)),
        ScalarFunction("convert_from", [.bytea, .text], .text, [.options([1]), .fallible], .slice(Self.recoded)),
    ]

    private static let angles: [ScalarFunction] = [
        NumberFunctions.real("sind") { Self.sine($0) },
        NumberFunctions.real("cosd") { Self.sine(90 - $0) },
        NumberFunctions.real("tand") { Self.sine($0) / Self.sine(90 - $0) + 0 },
        NumberFunctions.real("cotd") { Self.sine(90 - $0) / Self.sine($0) + 0 },
        NumberFunctions.real("asind") { $0.magnitude == 0.5 ? $0 * 60 : asin($0) / .pi * 180 },
        NumberFunctions.real("acosd") { $0.magnitude == 0.5 ? 90 - $0 * 60 : acos($0) / .pi * 180 },
        NumberFunctions.real("atand") { atan($0) / .pi * 180 },
        NumberFunctions.real("atan2d", of: { atan2($0, $1) / .pi * 180 }),
    ]

    static let rewrites: [FunctionRewrite] = [
        Self.quoting("quote_literal", "%L"), Self.quoting("quote_ident", "%I"),
        FunctionRewrite("quote_nullable", "value", 1...1) { arguments, range throws(QueryError) in
            let quoted = try Expression.makeCall("quote_literal", arguments, at: range)
            return Expression(.coalesce, [quoted, .literal(.text("NULL"), .text)], type: .text)
        },
        FunctionRewrite("trim_scale", "decimal", 1...1) { arguments, range throws(QueryError) in
            let scale = try ScalarFunctions.resolve("min_scale", arguments, at: range).foldedIfConstant
            if scale.literalValue != nil { return try .makeCall("round", arguments + [scale], at: range) }
            guard (1..<SQLType.numeric.scale).contains(arguments[0].type.scale) else { return arguments[0] }
            return try .makeCast(arguments[0], to: .numeric, at: range)
        },
        FunctionRewrite("json_extract_path_text", "json, key, …", 2...Int.max) { arguments, range throws(QueryError) in
            let value = try ScalarFunctions.resolve("json_extract_path", arguments, at: range)
            return try .makeCall("->>", [value, .literal(.text("$"), .text)], at: range)
        },
        Self.pathOperator("#>", calling: "json_extract_path"),
        Self.pathOperator("#>>", calling: "json_extract_path_text"),
        Self.counting("num_nulls") { $0.isNullTest },
        Self.counting("num_nonnulls") { $0.isNullTest.negated },
    ]

    private static func pathOperator(_ symbol: String, calling name: String) -> FunctionRewrite {
        FunctionRewrite(symbol, "json, path", 2...2) { arguments, range throws(QueryError) in
            guard arguments[1].type == .text, case .bytes(let bytes) = arguments[1].literalValue,
                case let path = String(decoding: bytes, as: UTF8.self), path.hasPrefix("{"), path.hasSuffix("}"),
                !path.contains(where: { $0 == "\"" || $0 == "\\" })
            else {
                let message = "the path of \(symbol) must be a constant such as '{a,0}', without quoted keys"
                throw QueryError("invalid-argument", message, help: "use \(name)", at: range)
            }
            let keys = path.dropFirst().dropLast().split(separator: ",").map { (part: Substring) -> Expression in
                var key = part.drop(while: \.isWhitespace)
                while key.last?.isWhitespace == true { key.removeLast() }
                return .literal(.text(String(key)), .text)
            }
            guard keys.isEmpty else { return try .makeCall(name, [arguments[0]] + keys, at: range) }
            return try .makeCall(symbol == "#>" ? "->" : "->>", [arguments[0], .literal(.text("$"), .text)], at: range)
        }
    }

    /// Follows a path in which each step is a key of an object or an index of an array.
    private static func extract(_ row: Row, _ output: inout TextWriter) -> Bool? {
        var value = row.text(0)
        for step in 1..<row.count {
            var cursor = TextCursor(row.text(step))
            var next = JSONValues.member(value, row.text(step), scratch: &output)
            let sign = cursor.take("-") ? -1 : 1
            if next == nil, let index = cursor.takeNumber(limit: 18), cursor.isAtEnd {
                next = JSONValues.element(value, sign * Int(index))
            }
            guard let next else { return nil }
            value = next
        }
        output.count = 0
        output.append(value)
        return true
    }

    private static let countedArgumentLimit = 100

    private static func counting(
        _ name: String,
        _ test: @escaping @Sendable (Expression) -> Expression
    ) -> FunctionRewrite {
        FunctionRewrite(name, "value, …", 1...Self.countedArgumentLimit) { arguments, _ throws(QueryError) in
            var count = Expression.literal(.int64(0), .integer)
            for argument in arguments {
                count = try .makeArithmetic(.add, count, .makeCast(test(argument), to: .integer))
            }
            return count
        }
    }

    /// Returns the sine of an angle in degrees, which is exact if it is rational.
    private static func sine(_ degrees: Double) -> Double {
        var angle = degrees.remainder(dividingBy: 360)
        if angle.magnitude > 90 { angle = (angle < 0 ? -180 : 180) - angle }
        return angle.magnitude == 30 ? angle / 60 : sin(angle / 180 * .pi)
    }

    /// Returns text for a column of limited length, which may lose only trailing spaces.
    private static func fitted(_ row: Row) -> Bytes? {
        let text = row.text(0)
        let end = text.length(ofFirst: row.int(1))
        guard (end..<text.count).contains(where: { text[$0] != 32 }) else { return text.prefix(end) }
        let message = "the value \(text.quoted) is too long for a column of length \(row.int(1))"
        let help = "declare a longer column, or truncate the value with ::VARCHAR(\(row.int(1)))"
        row.call.fail(QueryError("text-too-long", message, help: help).at(row: row.index))
        return nil
    }

    /// Writes the canonical form of a UUID, which may have braces and a hyphen after any group of four digits.
    private static func unpadded(_ row: Row) -> Bytes? {
        var text = row.text(0)
        while text.count > 0, text[text.count - 1] == UInt8(ascii: " ") { text = text[0..<text.count - 1] }
        return text
    }

    private static func checkedUUID(_ row: Row, _ output: inout TextWriter) -> Bool? {
        self.uuid(row, &output) ?? row.fail("this is not a UUID")
    }

    private static func uuid(_ row: Row, _ output: inout TextWriter) -> Bool? {
        var cursor = TextCursor(row.text(0))
        let hasBraces = cursor.take("{")
        for place in 0..<32 {
            if place > 0, place % 4 == 0 {
                _ = cursor.take("-")
                if (8...20).contains(place) { output.append("-") }
            }
            guard !cursor.isAtEnd, TextCursor.hexValue(cursor.next) != nil else { return nil }
            output.append(byte: cursor.next | 32)
            cursor.offset += 1
        }
        return cursor.take("}") == hasBraces && cursor.isAtEnd ? true : nil
    }

    /// Rounds the seconds to a number of decimal places.
    private static func time(_ row: Row) -> Int128? {
        let unit = PowersOfTen.wide(6 - min(max(row.int(1), 0), 6))
        guard row.call.type == .interval else {
            // PostgreSQL rounds a tie away from 2000-01-01.
            let origin: Int128 = row.call.type == .time ? 0 : 946_684_800_000_000
            return (row.exact(0) - origin).dividedAndRounded(by: unit) * unit + origin
        }
        let value = row.interval(0)
        return Int64(exactly: Int128(value.microseconds).dividedAndRounded(by: unit) * unit).flatMap {
            Interval(months: Int64(value.months), days: Int64(value.days), microseconds: $0)?.packed
        } ?? row.overflow()
    }

    private static func byte(_ row: Row) -> Int64? {
        guard (0..<row.text(0).count).contains(row.int(1)) else { return row.fail("the index is out of range") }
        return Int64(row.text(0)[row.int(1)])
    }

    private static func recoded(_ row: Row) -> Bytes? {
        guard row.text(1).spells("utf8") || row.text(1).spells("utf-8") else {
            return row.reject("the encoding must be 'UTF8'")
        }
        let text = row.text(0)
        let bytes = (0..<text.count).lazy.map { text[$0] }.makeIterator()
        let isInvalid = transcode(bytes, from: UTF8.self, to: UTF8.self, stoppingOnError: true) { _ in }
        return isInvalid ? row.fail("the bytes are not valid UTF-8") : text
    }

    private static func quoting(_ name: String, _ placeholder: String) -> FunctionRewrite {
        FunctionRewrite(name, "value", 1...1) { arguments, range throws(QueryError) in
            let quoted = try Expression.makeCall(
                "format",
                [.string(placeholder)] + FunctionRewrite.asTexts(arguments),
                at: range
            )
            return try .makeConditional([arguments[0].isNullTest.negated, quoted], at: range)
        }
    }
}
