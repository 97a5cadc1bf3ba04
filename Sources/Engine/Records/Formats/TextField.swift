package import ConnectorKit

/// The reader of a key or a value in a line that ``PairFormatter`` has written as text.
package enum TextField {
    /// Returns the kind of value other than text that is written as these bytes, or no kind.
    @inline(__always)
    static func lookalike(of text: Bytes) -> TextShape.Kinds {
        guard text.count > 0 else { return .null }
        switch text[0] {
        case UInt8(ascii: "["), UInt8(ascii: "{"): return .collection
        case UInt8(ascii: "t"): return Self.spells(text, "true") ? .boolean : []
        case UInt8(ascii: "f"): return Self.spells(text, "false") ? .boolean : []
        case UInt8(ascii: "n"), UInt8(ascii: "i"):
            return Self.spells(text, "nan") || Self.spells(text, "inf") ? .number : []
        case UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"): return Self.number(text) == nil ? [] : .number
        default: return []
        }
    }

    @inline(__always)
    private static func spells(_ text: Bytes, _ word: StaticString) -> Bool {
        unsafe text.count == word.utf8CodeUnitCount
            && Bytes.areEqual(text, Bytes(start: word.utf8Start, count: text.count))
    }

    /// Parses a number, whose digits remain in `text` if it is a long integer.
    @inline(never)
    private static func number(_ text: Bytes) -> Value? {
        // Numbers are never written with a leading zero or a plus sign.
        guard !text.hasCodePrefix else { return nil }
        if let integer = NumberText.integer(of: text) { return Value(integer) }
        if LongInteger.isCanonical(text) { return Value(.longInteger, text: text) }
        if Self.spells(text, "nan") { return Value(Double.nan) }
        if Self.spells(text, "inf") || Self.spells(text, "-inf") {
            return Value(text.count == 3 ? Double.infinity : -Double.infinity)
        }
        return NumberText.float(of: text).map { Value($0) }
    }

    /// Returns whether both a text and another value among the kinds could have been written as these bytes.
    package static func isAmbiguous(_ text: Bytes, among kinds: TextShape.Kinds) -> Bool {
        let kind = Self.lookalike(of: text)
        return !kind.isEmpty && kinds.contains(kind) && kinds.contains(kind.asText)
    }

    /// Returns the value that was written, or nil if the arena is full.
    package static func value(of text: Bytes, among kinds: TextShape.Kinds, in arena: inout Arena) -> Value? {
        let kind = Self.lookalike(of: text).intersection(kinds)
        if kind == .null { return Value.nil }
        if kind == .boolean { return Value(text[0] == UInt8(ascii: "t")) }
        if kind == .number, let number = Self.number(text), !number.has(.longInteger) { return number }
        if kind == .number { return arena.makeText(.longInteger, copying: text) }
        if kind == .collection {
            guard let copy = arena.makeText(.string, copying: text) else { return nil }
            if let value = try? JSONReader.read(copy.text, in: &arena) { return value }
        }
        var plain = ByteBuffer()
        Self.unescape(text, into: &plain)
        let tags = kinds.intersection([.string, .keyword, .symbol])
        return arena.makeText(tags == .keyword ? .keyword : tags == .symbol ? .symbol : .string, copying: plain.bytes)
    }

    /// Appends a line as it would be without escapes.
    static func unescape(line: Bytes, of shape: TextShape, into plain: inout ByteBuffer) {
        let tab = unsafe line.buffer.firstIndex(of: UInt8(ascii: "\t")) ?? line.count
        func append(_ text: Bytes, _ kinds: TextShape.Kinds, _ plain: inout ByteBuffer) {
            // The backslashes of a collection belong to its JSON.
            let isJSON = Self.lookalike(of: text).intersection(kinds) == .collection
            if isJSON { plain.append(text) } else { Self.unescape(text, into: &plain) }
        }
        append(line.slice(0, tab), shape.key, &plain)
        guard tab < line.count else { return }
        plain.append(UInt8(ascii: "\t"))
        append(line.slice(tab + 1, line.count), shape.value, &plain)
    }

    private static func unescape(_ text: Bytes, into plain: inout ByteBuffer) {
        var index = 0
        while index < text.count {
            let byte = text[index]
            index += 1
            guard byte == UInt8(ascii: "\\"), index < text.count else {
                plain.append(byte)
                continue
            }
            switch text[index] {
            case UInt8(ascii: "t"): plain.append(UInt8(ascii: "\t"))
            case UInt8(ascii: "n"): plain.append(UInt8(ascii: "\n"))
            case UInt8(ascii: "r"): plain.append(UInt8(ascii: "\r"))
            case let other: plain.append(other)
            }
            index += 1
        }
    }
}
