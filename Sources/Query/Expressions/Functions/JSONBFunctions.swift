internal import Columns

/// The functions behind PostgreSQL's operators for `jsonb`, which test, compare and change JSON values.
///
/// Those that compare values receive them as ``JSONKey``s, in which equal values have equal text.
enum JSONBFunctions {
    static let all: [ScalarFunction] = [
        ScalarFunction("jsonb_contains", [.json, .json], .boolean, [], .boolean(Self.contains)),
        ScalarFunction("jsonb_exists", [.json, .json], .boolean, [], .boolean(Self.exists)),
        ScalarFunction("jsonb_cmp", [.json, .json], .bigint, [.fallible], .int64(Self.compare)),
        ScalarFunction("jsonb_concat", [.json, .json], .json, [.fallible], .text(Self.concatenate)),
        ScalarFunction("jsonb_delete", [.json, .json], .json, [.fallible], .text(Self.delete)),
        ScalarFunction("jsonb_set", [.json, .json, .json, .boolean], .json, [.fallible], .text(Self.set)),
        ScalarFunction("::jsonb", [.json], .json, [], .batch { JSONKey.keys(of: $0.arguments[0], keepsNulls: true) }),
    ]

    static let rewrites =
        Self.operators + [
            FunctionRewrite("jsonb_set", "json, path, json, create", 3...4) { arguments, range throws(QueryError) in
                let path = try Expression.makeCall("to_json", [.makeCast(arguments[1], to: .list(.text))], at: range)
                let values = try [arguments[0], path, arguments[2]].map { value throws(QueryError) in
                    try Expression.makeCall("::jsonb", [value], at: range)
                }
                let creates = arguments.count == 4 ? arguments[3] : .always
                return try ScalarFunctions.resolve("jsonb_set", values + [creates], at: range).jsonbKey
            }
        ]

    private static let operators: [FunctionRewrite] =
        ["jsonb_contains", "jsonb_cmp", "jsonb_concat", "jsonb_exists", "jsonb_delete"].map { name in
            let takesKey = name == "jsonb_exists" || name == "jsonb_delete"
            return FunctionRewrite(name, takesKey ? "json, key" : "json, json", 2...2) {
                arguments,
                range throws(QueryError) in
                var values = arguments
                if takesKey {
                    let isIndex = values[1].type.isInteger && name == "jsonb_delete"
                    if !isIndex { values[1] = try .makeImplicitCast(values[1], to: .text) }
                    values[1] = try .makeCall("to_json", [values[1]], at: range)
                }
                values = try values.map { value throws(QueryError) in try .makeCall("::jsonb", [value], at: range) }
                let call = try ScalarFunctions.resolve(name, values, at: range)
                return name == "jsonb_concat" ? call.jsonbKey : call
            }
        }

    /// The number of bytes that one test for containment may examine, since it compares all pairs of elements.
    private static let searchedBytesLimit = 256 << 20

    /// The kinds of values, in their sort order.
    private enum Kind: Comparable {
        case null, string, number, boolean, array, object

        init(_ value: Bytes) {
            switch Unicode.Scalar(TextCursor(value).next) {
            case "{": self = .object
            case "[": self = .array
            case "\"": self = .string
            case "t", "f": self = .boolean
            case "n": self = .null
            default: self = .number
            }
        }
    }

    /// The members of an object, or the elements of an array, each of which is its own key.
    private struct Entries: Sequence, IteratorProtocol {
        private var cursor: TextCursor

        init(_ value: Bytes) { self.cursor = TextCursor(Kind(value) < .array ? value : value[1..<value.count]) }

        mutating func next() -> (key: Bytes, value: Bytes)? {
            defer { _ = self.cursor.take(",") }
            guard let key = self.cursor.takeJSONValue() else { return nil }
            return (key, self.cursor.take(":") ? self.cursor.takeJSONValue() ?? key : key)
        }
    }

    private static func exists(_ row: Row) -> Bool? { Entries(row.text(0)).contains { $0.key.equals(row.text(1)) } }

    private static func contains(_ row: Row) -> Bool? {
        // Only the outermost array can contain a scalar.
        if Kind(row.text(0)) == .array, Kind(row.text(1)) < .array { return self.exists(row) }
        var budget = self.searchedBytesLimit
        let isFound = self.includes(row.text(0), row.text(1), &budget)
        return budget > 0 ? isFound : row.fail("the arrays are too large to be compared", code: "limit-exceeded")
    }

    private static func includes(_ whole: Bytes, _ part: Bytes, _ budget: inout Int) -> Bool {
        budget -= whole.count + part.count
        guard budget > 0 else { return false }
        let kind = Kind(part)
        guard kind >= .array, Kind(whole) == kind else { return whole.equals(part) }
        // The members of both objects have the same order, so the search continues after each match.
        var candidates = Entries(whole)
        return Entries(part).allSatisfy { key, value in
            guard kind == .object else { return Entries(whole).contains { self.includes($0.value, value, &budget) } }
            while let entry = candidates.next() {
                if entry.key.equals(key) { return self.includes(entry.value, value, &budget) }
            }
            return false
        }
    }

    private static func compare(_ row: Row) -> Int64? {
        let (left, right) = (row.text(0), row.text(1))
        guard !left.equals(right) else { return 0 }
        // PostgreSQL sorts an empty array before everything else.
        if left.equals(Bytes("[]")) || right.equals(Bytes("[]")) { return left.equals(Bytes("[]")) ? -1 : 1 }
        guard Kind(left) == Kind(right) else { return Kind(left) < Kind(right) ? -1 : 1 }
        switch Kind(left) {
        case .array, .object: return row.fail("arrays and objects cannot be ordered")
        case .null, .boolean: return Int64(left.compare(right).signum())
        case .number:
            guard let first = left.parsedDouble, let second = right.parsedDouble else {
                return row.overflow()
            }
            guard first == second else { return first < second ? -1 : 1 }
            return row.fail("the numbers are too close to be ordered; cast them to DECIMAL")
        case .string:
            return row.prepared { _ in Unescaped() }.map { Int64($0.compare(left, right).signum()) }
        }
    }

    private final class Unescaped {
        private var text = TextWriter()

        func compare(_ left: Bytes, _ right: Bytes) -> Int {
            self.text.count = 0
            self.text.append(unescaping: left)
            let middle = self.text.count
            self.text.append(unescaping: right)
            return Int(self.text.bytes[0..<middle].compare(self.text.bytes[middle..<self.text.count]))
        }
    }

    /// Joins two values, and leaves it to ``JSONKey`` to remove the members that the second one replaces.
    private static func concatenate(_ row: Row, _ output: inout TextWriter) -> Bool? {
        let kind: Kind = Kind(row.text(0)) == .object && Kind(row.text(1)) == .object ? .object : .array
        output.append(kind == .object ? "{" : "[")
        for side in 0...1 {
            let value = row.text(side)
            let contents = Kind(value) == kind ? value[1..<value.count - 1] : value
            if contents.count > 0, output.count > 1 { output.append(",") }
            output.append(contents)
        }
        output.append(kind == .object ? "}" : "]")
        return JSONFunctions.checkDepth(of: output, row)
    }

    private static func set(_ row: Row, _ output: inout TextWriter) -> Bool? {
        guard Kind(row.text(0)) >= .array else { return row.fail("the value is neither an array nor an object") }
        guard self.set(in: row.text(0), at: Entries(row.text(1)), row, &output) else { return nil }
        return JSONFunctions.checkDepth(of: output, row)
    }

    /// Copies a value with a replacement at a path, and returns false after an error.
    ///
    /// The recursion follows existing values, whose depth is limited.
    private static func set(in value: Bytes, at path: Entries, _ row: Row, _ output: inout TextWriter) -> Bool {
        var rest = path
        guard Kind(value) >= .array, let step = rest.next()?.key else {
            output.append(value)
            return true
        }
        guard Kind(step) == .string else { return row.fail("an element of the path is NULL") ?? false }
        let (isObject, isLast) = (Kind(value) == .object, !rest.contains { _ in true })
        var index = 0
        if !isObject {
            guard let number = Int32(step[1..<step.count - 1].string) else {
                return row.fail("the path element \(step.string) is not an index of an array") ?? false
            }
            index = Int(number) + (number < 0 ? JSONValues.count(value) ?? 0 : 0)
        }
        output.append(byte: value[0])
        let start = output.count
        func begin(_ key: Bytes, _ output: inout TextWriter) {
            if output.count > start { output.append(",") }
            guard isObject else { return }
            output.append(key)
            output.append(":")
        }
        var isMissing = isLast && row.boolean(3)
        if isMissing, index < 0 {
            output.append(row.text(2))
            isMissing = false
        }
        for (position, entry) in Entries(value).enumerated() {
            let isSelected = isObject ? entry.key.equals(step) : position == index
            isMissing = isMissing && !isSelected
            begin(entry.key, &output)
            if !isSelected || isLast {
                output.append(isSelected ? row.text(2) : entry.value)
            } else if !self.set(in: entry.value, at: rest, row, &output) {
                return false
            }
        }
        if isMissing {
            begin(step, &output)
            output.append(row.text(2))
        }
        output.append(byte: value[value.count - 1])
        return true
    }

    private static func delete(_ row: Row, _ output: inout TextWriter) -> Bool? {
        let (value, selector) = (row.text(0), row.text(1))
        var cursor = TextCursor(selector)
        let isFromEnd = cursor.take("-")
        let index = cursor.takeNumber(limit: 18).map { isFromEnd ? (JSONValues.count(value) ?? 0) - Int($0) : Int($0) }
        guard Kind(value) >= .array else { return row.fail("the value is neither an array nor an object") }
        guard Kind(value) == .array || index == nil else { return row.fail("an object has no indexes") }
        output.append(byte: value[0])
        for (position, entry) in Entries(value).enumerated()
        where index == nil ? !entry.key.equals(selector) : position != index {
            if output.count > 1 { output.append(",") }
            output.append(entry.key)
            guard Kind(value) == .object else { continue }
            output.append(":")
            output.append(entry.value)
        }
        output.append(byte: value[value.count - 1])
        return true
    }
}

extension Expression {
    /// The form of a JSON value in which the values that are equal as `jsonb` have the same text.
    package var jsonbKey: Expression {
        self.kind == .call("::jsonb") ? self : .nested("::jsonb", [self], .json, at: self.range)
    }
}
