internal import Columns

/// A form of JSON text that does not depend on white space, escapes, trailing zeros or the order of members.
struct JSONKey {
    static let function = ScalarFunction("::key", [.json], .json, [], .batch { Self.keys(of: $0.arguments[0]) })

    /// The largest exponent that is written out, which covers all doubles.
    private static let exponentLimit: Int64 = 400

    /// Whether a `null` member differs from a missing one, and only the last member with each name counts.
    private var keepsNulls = false
    private var output = TextWriter()
    private var scratch = TextWriter()

    /// A stack with the positions in the output of the members of the open objects.
    private var members: [(name: Range<Int>, end: Int)] = []

    static func keys(of column: Column, keepsNulls: Bool = false) -> Column {
        var (result, arena, key) = (Column(.bytes, count: column.count), TextArena(), JSONKey())
        key.keepsNulls = keepsNulls
        let (texts, keys) = (column.texts, result.texts)
        for row in 0..<column.count {
            key.output.count = 0
            if texts[row].count > 0 { key.append(TextCursor(trimming: texts.bytes(at: row)).rest) }
            keys[row] = arena.store(key.output.bytes)
        }
        withExtendedLifetime(key) {}
        (result.nulls, result.owners) = (column.nulls, arena.blocks)
        return result
    }

    private mutating func append(_ value: Bytes) {
        switch Unicode.Scalar(TextCursor(value).next) {
        case "{": self.append(object: value)
        case "[":
            var elements = JSONElements(value)
            self.output.append("[")
            let start = self.output.count
            while let element = elements?.next() {
                if self.output.count > start { self.output.append(",") }
                self.append(element)
            }
            self.output.append("]")
        case "\"":
            self.scratch.count = 0
            self.scratch.append(unescaping: value)
            self.output.append(jsonString: self.scratch.bytes)
        default:
            if self.keepsNulls, self.append(number: value) { return }
            var (cursor, end) = (TextCursor(value), value.count)
            _ = cursor.take("-")
            if cursor.takeDigits().count > 0, cursor.take("."), cursor.takeDigits().count > 0, cursor.isAtEnd {
                while value[end - 1] == UInt8(ascii: "0") { end -= 1 }
                if value[end - 1] == UInt8(ascii: ".") { end -= 1 }
            }
            self.output.append(value[0..<end])
        }
    }

    /// Appends a number without an exponent or needless zeros, or returns false for any other value.
    private mutating func append(number: Bytes) -> Bool {
        var cursor = TextCursor(number)
        let (isNegative, whole) = (cursor.take("-"), cursor.takeDigits())
        let fraction = cursor.take(".") ? cursor.takeDigits() : whole[0..<0]
        var point = whole.count
        if cursor.take("e") || cursor.take("E") {
            let sign = cursor.take("+") || !cursor.take("-") ? 1 : -1
            guard let exponent = cursor.takeNumber(limit: 18), exponent <= Self.exponentLimit else { return false }
            point += sign * Int(exponent)
        }
        guard whole.count > 0, cursor.isAtEnd else { return false }
        let (all, zero) = (0..<whole.count + fraction.count, UInt8(ascii: "0"))
        func digit(_ place: Int) -> UInt8 {
            !all.contains(place) ? zero : place < whole.count ? whole[place] : fraction[place - whole.count]
        }
        let (first, last) = (all.first { digit($0) != zero }, all.last { digit($0) != zero })
        if isNegative, first != nil { self.output.append("-") }
        for place in min(first ?? .max, point - 1)...max(last ?? .min, point - 1) {
            if place == point { self.output.append(".") }
            self.output.append(byte: digit(place))
        }
        return true
    }

    /// Appends an object in the order of its names; in a structure, a `null` member equals a missing one.
    private mutating func append(object: Bytes) {
        var cursor = TextCursor(object[1..<object.count])
        self.output.append("{")
        let (start, first) = (self.output.count, self.members.count)
        while let name = cursor.takeJSONValue() {
            cursor.skipJSONSpaces()
            guard cursor.take(":"), let value = cursor.takeJSONValue() else { break }
            cursor.skipJSONSpaces()
            _ = cursor.take(",")
            guard self.keepsNulls || value[0] != UInt8(ascii: "n") else { continue }
            let offset = self.output.count
            self.append(name)
            let written = offset..<self.output.count
            self.output.append(":")
            self.append(value)
            self.members.append((written, self.output.count))
        }
        let text = self.output.bytes
        let keepsLast = self.keepsNulls
        func sorted(_ member: (name: Range<Int>, end: Int)) -> Bytes {
            text[keepsLast ? member.name : member.name.lowerBound..<member.end]
        }
        self.members[first...].sort { sorted($0).compare(sorted($1)) < 0 }
        self.scratch.count = 0
        for index in first..<self.members.count {
            let (name, end) = self.members[index]
            if keepsLast, index + 1 < self.members.count, text[name].equals(text[self.members[index + 1].name]) {
                continue
            }
            if self.scratch.count > 0 { self.scratch.append(",") }
            self.scratch.append(text[name.lowerBound..<end])
        }
        self.members.removeSubrange(first...)
        self.output.count = start
        self.output.append(self.scratch.bytes)
        self.output.append("}")
    }
}
