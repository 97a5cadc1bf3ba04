internal import Columns

/// The functions that read and build JSON text.
enum JSONFunctions {
    static let all: [ScalarFunction] = Self.readers + Self.builders + JSONBFunctions.all

    private static let readers: [ScalarFunction] = [
        ScalarFunction("->", [.json, .text], .json, [.options([1])], .slice(Self.value)),
        ScalarFunction("->", [.json, .bigint], .json, [], .slice { JSONValues.element($0.text(0), $0.int(1)) }),
        ScalarFunction("->>", [.json, .text], .text, [.options([1])], .text { JSONValues.write(Self.value($0), &$1) }),
        ScalarFunction(
            "->>",
            [.json, .bigint],
            .text,
            [],
            .text { JSONValues.write(JSONValues.element($0.text(0), $0.int(1)), &$1) }
        ),
        ScalarFunction(
            "json_array_length",
            [.json, .text],
            .bigint,
            [.optionalLast, .options([1]), .fallible],
            .int64(Self.length)
        ),
        ScalarFunction("json_type", [.json, .text], .text, [.optionalLast, .options([1])], .text(Self.type)),
        ScalarFunction("json_typeof", [.json], .text, [], .text(Self.standardType)),
        ScalarFunction("json_valid", [.text], .boolean, [], .boolean { TextCursor.isJSON($0.text(0)) }),
    ]

    private static let builders: [ScalarFunction] = [
        ScalarFunction("to_json", [.any], .json, [], .batch(Self.convert)),
        ScalarFunction(
            "json_array",
            [.json],
            .json,
            [.variadic, .optionalLast, .acceptsNull, .fallible],
            .text { Self.container($0, isObject: false, &$1) }
        ),
        ScalarFunction(
            "json_object",
            [.json],
            .json,
            [.variadic, .optionalLast, .acceptsNull, .fallible],
            .text { Self.container($0, isObject: true, &$1) }
        ),
    ]

    static let rewrites: [FunctionRewrite] = [
        FunctionRewrite("json_array", "value, …", 0...Int.max) { arguments, range throws(QueryError) in
            try Self.build("json_array", arguments, at: range)
        },
        FunctionRewrite("json_object", "key, value, …", 0...Int.max) { arguments, range throws(QueryError) in
            guard arguments.count.isMultiple(of: 2) else {
                throw ScalarFunctions.mismatch("json_object", arguments, ["json_object(key, value, …)"], at: range)
            }
            var values = arguments
            for key in stride(from: 0, to: values.count, by: 2) {
                values[key] = try Expression.makeCast(values[key], to: .text)
            }
            return try Self.build("json_object", values, at: range)
        },
    ]

    private static func build(
        _ name: String,
        _ values: [Expression],
        at range: Range<Int>?
    ) throws(QueryError) -> Expression {
        var parts = values
        for index in parts.indices where parts[index].type != .json {
            parts[index] = try ScalarFunctions.resolve("to_json", [parts[index]], at: range)
        }
        return try ScalarFunctions.resolve(name, parts, at: range)
    }

    /// Returns the value at the path in the second argument, or the whole document if no path is given.
    private static func value(_ row: Row) -> Bytes? {
        guard row.count == 2 else { return TextCursor(trimming: row.text(0)).rest }
        return row.prepared {
            JSONPath($0.text(1)) ?? $0.reject("the JSON path must have the form $.key[0].\"other key\"")
        }?.find(
            in: row.text(0)
        )
    }

    private static func length(_ row: Row) -> Int64? {
        guard let value = self.value(row), !value.equals(Bytes("null")) else { return nil }
        return JSONValues.count(value).map { Int64($0) } ?? row.fail("the value is not an array")
    }

    private static func names(_ value: Bytes) -> (standard: StaticString, sql: StaticString) {
        switch Unicode.Scalar(TextCursor(value).next) {
        case "{": return ("object", "OBJECT")
        case "[": return ("array", "ARRAY")
        case "\"": return ("string", "VARCHAR")
        case "t", "f": return ("boolean", "BOOLEAN")
        case "n": return ("null", "NULL")
        default:
            var cursor = TextCursor(value)
            let isNegative = cursor.take("-")
            return (
                "number",
                cursor.takeDigits().count > 0 && cursor.isAtEnd ? (isNegative ? "BIGINT" : "UBIGINT") : "DOUBLE"
            )
        }
    }

    private static func type(_ row: Row, _ output: inout TextWriter) -> Bool? {
        self.value(row).map { output.append(self.names($0).sql) } != nil
    }

    private static func standardType(_ row: Row, _ output: inout TextWriter) -> Bool? {
        self.value(row).map { output.append(self.names($0).standard) } != nil
    }

    private static func convert(_ call: FunctionCall) -> Column {
        guard call.types[0] == .text else {
            do {
                return try TextConversion.json(call.arguments[0], call.types[0])
            } catch {
                call.fail(error)
                return Column(.bytes, repeating: .null, count: call.count)
            }
        }
        return call.run(
            .text { row, output in
                output.append(jsonString: row.text(0))
                return true
            }
        )
    }

    private static func container(_ row: Row, isObject: Bool, _ output: inout TextWriter) -> Bool? {
        output.append(isObject ? "{" : "[")
        for argument in 0..<row.count {
            let isKey = isObject && argument.isMultiple(of: 2)
            if argument > 0 { output.append(isObject && !isKey ? ":" : ",") }
            let value = row.text(argument)
            guard value.count > 0 || !isKey else { return row.fail("an object key cannot be NULL") }
            output.append(value.count > 0 ? value : Bytes("null"))
        }
        output.append(isObject ? "}" : "]")
        return self.checkDepth(of: output, row)
    }

    static func checkDepth(of output: borrowing TextWriter, _ row: Row) -> Bool? {
        // Short text cannot exceed the nesting limit.
        guard output.count > 2 * TextCursor.jsonDepthLimit, !output.isTooLong, !TextCursor.isJSON(output.bytes) else {
            return true
        }
        return row.fail("the result has more than \(TextCursor.jsonDepthLimit) levels of nesting")
    }
}

/// Functions that extract parts of JSON text, and treat malformed parts as missing.
enum JSONValues {
    /// Calls `body` with each element of an array until `body` returns false, and returns whether the value is an
    /// array.
    static func forEachElement(_ array: Bytes, _ body: (Bytes) -> Bool) -> Bool {
        var cursor = TextCursor(array)
        cursor.skipJSONSpaces()
        guard cursor.take("[") else { return false }
        while let element = cursor.takeJSONValue(), body(element) {
            cursor.skipJSONSpaces()
            guard cursor.take(",") else { break }
        }
        return true
    }

    static func count(_ array: Bytes) -> Int? {
        var count = 0
        let isArray = self.forEachElement(array) { _ in
            count += 1
            return true
        }
        return isArray ? count : nil
    }

    /// Returns an element, counted from 0 or, if the index is negative, from the end.
    static func element(_ array: Bytes, _ index: Int) -> Bytes? {
        var left = index < 0 ? (self.count(array) ?? 0) + index : index
        var found: Bytes?
        _ = self.forEachElement(array) { element in
            if left == 0 { found = element }
            left &-= 1
            return left >= 0 && left != .max
        }
        return found
    }

    /// Returns the last member of an object that has the given key.
    static func member(_ object: Bytes, _ key: Bytes, scratch: inout TextWriter) -> Bytes? {
        var cursor = TextCursor(object)
        var found: Bytes?
        cursor.skipJSONSpaces()
        guard cursor.take("{") else { return nil }
        while let name = cursor.takeJSONValue(), name[0] == UInt8(ascii: "\"") {
            cursor.skipJSONSpaces()
            guard cursor.take(":"), let value = cursor.takeJSONValue() else { break }
            var plain = name[1..<name.count - 1]
            if plain.count >= key.count, plain.find(Bytes("\\")) != nil {
                scratch.count = 0
                scratch.append(unescaping: name)
                plain = scratch.bytes
            }
            if plain.equals(key) { found = value }
            cursor.skipJSONSpaces()
            guard cursor.take(",") else { break }
        }
        return found
    }

    /// Writes a JSON value as text, without quotes if it is a string.
    ///
    /// Returns false for null.
    static func write(_ value: Bytes?, _ output: inout TextWriter) -> Bool {
        guard let value, !value.equals(Bytes("null")) else { return false }
        if value.count >= 2, value[0] == UInt8(ascii: "\"") {
            output.append(unescaping: value)
        } else {
            output.append(value)
        }
        return true
    }

    /// Returns the text of each value, as `->>` does.
    static func texts(_ column: Column) -> Column {
        var result = Column(.bytes, count: column.count)
        var (arena, writer) = (TextArena(), TextWriter())
        result.nulls = column.copyOfNulls()
        for row in 0..<column.count {
            writer.count = 0
            if !self.write(TextCursor(trimming: column.texts.bytes(at: row)).rest, &writer) {
                result.nullFlags?[row] = 1
            }
            result.texts[row] = arena.store(writer.bytes)
        }
        withExtendedLifetime(writer) {}
        result.owners = arena.blocks
        return result
    }
}

/// A compiled path such as `$.a[0]`, or a single key if the text is not a path.
private final class JSONPath {
    private enum Step {
        case key(Buffer)
        case index(Int)
    }

    private var steps: [Step] = []
    private var scratch = TextWriter()

    init?(_ path: Bytes) {
        var cursor = TextCursor(path)
        guard cursor.take("$"), cursor.isAtEnd || cursor.next == UInt8(ascii: ".") || cursor.next == UInt8(ascii: "[")
        else {
            self.steps = [.key(Buffer(copying: path.array))]
            return
        }
        while !cursor.isAtEnd {
            guard let step = cursor.take("[") ? Self.index(&cursor) : Self.key(&cursor) else { return nil }
            self.steps.append(step)
        }
    }

    private static func index(_ cursor: inout TextCursor) -> Step? {
        let isNegative = cursor.take(word: "#-") || cursor.take("-")
        guard let index = cursor.takeNumber(limit: 18), cursor.take("]") else { return nil }
        return .index(Int(isNegative ? -index : index))
    }

    private static func key(_ cursor: inout TextCursor) -> Step? {
        guard cursor.take(".") else { return nil }
        let isQuoted = cursor.take("\"")
        let ends = isQuoted ? "\"" : ".["
        let start = cursor.offset
        while !cursor.isAtEnd, !ends.utf8.contains(cursor.next) { cursor.offset += 1 }
        let key = cursor.bytes[start..<cursor.offset]
        guard isQuoted ? cursor.take("\"") : key.count > 0 && !key.equals(Bytes("*")) else { return nil }
        return .key(Buffer(copying: key.array))
    }

    func find(in document: Bytes) -> Bytes? {
        var value: Bytes? = TextCursor(trimming: document).rest
        for step in self.steps {
            guard let parent = value else { break }
            switch step {
            case .key(let key): value = JSONValues.member(parent, key.bytes, scratch: &self.scratch)
            case .index(let index): value = JSONValues.element(parent, index)
            }
        }
        return value
    }
}
