internal import Columns
internal import Encodings

/// The text and binary string functions.
///
/// Character positions start at 1.
enum TextFunctions {
    static let all: [ScalarFunction] =
        Self.measures + Self.slices + Self.builders + Self.encodings + PostgresFunctions.all

    private static let measures: [ScalarFunction] = [
        ScalarFunction("length", [.text], .integer, [], .int64 { Int64($0.text(0).characterCount) }),
        ScalarFunction("length", [.bytea], .integer, [], .int64 { Int64($0.text(0).count) }),
        ScalarFunction("octet_length", [.text], .integer, [], .int64 { Int64($0.text(0).count) }),
        ScalarFunction("octet_length", [.bytea], .integer, [], .int64 { Int64($0.text(0).count) }),
        ScalarFunction("strpos", [.text, .text], .integer, [], .int64(Self.position)),
        ScalarFunction("contains", [.text, .text], .boolean, [], .boolean { $0.text(0).find($0.text(1)) != nil }),
        ScalarFunction("starts_with", [.text, .text], .boolean, [], .boolean { $0.text(0).starts(with: $0.text(1)) }),
        ScalarFunction("ends_with", [.text, .text], .boolean, [], .boolean { $0.text(0).ends(with: $0.text(1)) }),
        ScalarFunction("ascii", [.text], .integer, [], .int64(Self.code)),
    ]

    private static let slices: [ScalarFunction] = [
        ScalarFunction(
            "substring",
            [.text, .bigint, .bigint],
            .text,
            [.optionalLast, .options([2])],
            .slice(Self.substring)
        ),
        ScalarFunction("left", [.text, .bigint], .text, [], .slice(Self.left)),
        ScalarFunction("right", [.text, .bigint], .text, [], .slice(Self.right)),
        ScalarFunction(
            "btrim",
            [.text, .text],
            .text,
            [.optionalLast],
            .slice { Self.trim($0, start: true, end: true) }
        ),
        ScalarFunction(
            "ltrim",
            [.text, .text],
            .text,
            [.optionalLast],
            .slice { Self.trim($0, start: true, end: false) }
        ),
        ScalarFunction(
            "rtrim",
            [.text, .text],
            .text,
            [.optionalLast],
            .slice { Self.trim($0, start: false, end: true) }
        ),
        ScalarFunction("split_part", [.text, .text, .bigint], .text, [.options([2])], .slice(Self.part)),
    ]

    private static let builders: [ScalarFunction] = [
        ScalarFunction("||", [.text], .text, [.variadic], .text(Self.concatenate)),
        ScalarFunction("||", [.bytea], .bytea, [.variadic], .text(Self.concatenate)),
        ScalarFunction("concat", [.text], .text, [.variadic, .acceptsNull], .text(Self.concatenate)),
        ScalarFunction("concat_ws", [.text, .text], .text, [.variadic, .acceptsNull], .text(Self.join)),
        ScalarFunction("upper", [.text], .text, [], .text { Self.changeCase($0.text(0), .upper, &$1) }),
        ScalarFunction("lower", [.text], .text, [], .text { Self.changeCase($0.text(0), .lower, &$1) }),
        ScalarFunction("initcap", [.text], .text, [], .text { Self.changeCase($0.text(0), .initial, &$1) }),
        ScalarFunction(
            "lpad",
            [.text, .bigint, .text],
            .text,
            [.optionalLast, .fallible],
            .text { Self.pad($0, &$1, isLeft: true) }
        ),
        ScalarFunction(
            "rpad",
            [.text, .bigint, .text],
            .text,
            [.optionalLast, .fallible],
            .text { Self.pad($0, &$1, isLeft: false) }
        ),
        ScalarFunction(
            "repeat",
            [.text, .bigint],
            .text,
            [.fallible],
            .text { Self.append($0.text(0), times: $0.int(1), &$1) }
        ),
        ScalarFunction("replace", [.text, .text, .text], .text, [.fallible], .text(Self.replace)),
        ScalarFunction("translate", [.text, .text, .text], .text, [], .text(Self.translate)),
        ScalarFunction("reverse", [.text], .text, [], .text(Self.reverse)),
        ScalarFunction(
            "overlay",
            [.text, .text, .bigint, .bigint],
            .text,
            [.optionalLast, .options([2])],
            .text(Self.overlay)
        ),
        ScalarFunction("chr", [.bigint], .text, [.fallible], .text(Self.character)),
        ScalarFunction("error", [.text], .null, [.fallible, .acceptsNull], .batch(Self.raise)),
    ]

    private static let encodings: [ScalarFunction] = [
        ScalarFunction("hex", [.text], .text, [.fallible], .text(Self.upperHex)),
        ScalarFunction("hex", [.bytea], .text, [.fallible], .text(Self.upperHex)),
        ScalarFunction(
            "hex",
            [.bigint],
            .text,
            [],
            .text { Self.hex(UInt64(bitPattern: $0.int64(0)), "0123456789ABCDEF", &$1) }
        ),
        ScalarFunction(
            "to_hex",
            [.integer],
            .text,
            [],
            .text { Self.hex(UInt64(bitPattern: $0.int64(0)) & 0xFFFF_FFFF, "0123456789abcdef", &$1) }
        ),
        ScalarFunction(
            "to_hex",
            [.bigint],
            .text,
            [],
            .text { Self.hex(UInt64(bitPattern: $0.int64(0)), "0123456789abcdef", &$1) }
        ),
        ScalarFunction("encode", [.bytea, .text], .text, [.options([1]), .fallible], .text(Self.encode)),
        ScalarFunction("decode", [.text, .text], .bytea, [.options([1]), .fallible], .text(Self.decode)),
    ]

    /// Clamps a position to a limit that exceeds the length of any text but is small enough that sums cannot overflow.
    private static func bounded(_ value: Int) -> Int { min(max(value, -(1 << 61)), 1 << 61) }

    private static func position(_ row: Row) -> Int64? {
        row.text(0).find(row.text(1)).map { Int64(row.text(0).prefix($0).characterCount + 1) } ?? 0
    }

    private static func code(_ row: Row) -> Int64? {
        row.text(0).count == 0 ? 0 : Int64(row.text(0).firstScalar?.value ?? 0xFFFD)
    }

    private static func substring(_ row: Row) -> Bytes? {
        let (text, skipped) = (row.text(0), self.bounded(row.int(1)) - 1)
        let rest = text.suffix(from: text.length(ofFirst: skipped))
        guard row.count == 3 else { return rest }
        guard row.int(2) >= 0 else { return row.reject("the length cannot be negative") }
        return rest.prefix(rest.length(ofFirst: self.bounded(row.int(2)) + min(skipped, 0)))
    }

    private static func left(_ row: Row) -> Bytes? {
        let (text, count) = (row.text(0), self.bounded(row.int(1)))
        return text.prefix(count >= 0 ? text.length(ofFirst: count) : text.offset(ofLast: -count))
    }

    private static func right(_ row: Row) -> Bytes? {
        let (text, count) = (row.text(0), self.bounded(row.int(1)))
        return text.suffix(from: count >= 0 ? text.offset(ofLast: count) : text.length(ofFirst: -count))
    }

    private static func trim(_ row: Row, start trimsStart: Bool, end trimsEnd: Bool) -> Bytes? {
        let text = row.text(0)
        func isTrimmed(_ character: Bytes) -> Bool {
            row.count == 1 ? character.count == 1 && character[0] == 32 : row.text(1).find(character) != nil
        }
        var (start, end) = (0, text.count)
        while trimsStart, start < end, isTrimmed(text[start..<text.after(start)]) { start = text.after(start) }
        while trimsEnd, start < end, isTrimmed(text[text.before(end)..<end]) { end = text.before(end) }
        return text[start..<end]
    }

    private static func part(_ row: Row) -> Bytes? {
        let (text, separator) = (row.text(0), row.text(1))
        var number = row.int(2)
        guard number != 0 else {
            return row.reject("the position cannot be 0; use 1 for the first part or -1 for the last")
        }
        guard separator.count > 0 else { return number == 1 || number == -1 ? text : text.prefix(0) }
        var start = 0
        if number < 0 {
            number += 2
            while let found = text.find(separator, from: start) {
                (start, number) = (found + separator.count, number + 1)
            }
            guard number > 0 else { return text.prefix(0) }
            start = 0
        }
        for _ in 1..<number {
            guard let found = text.find(separator, from: start) else { return text.prefix(0) }
            start = found + separator.count
        }
        return text[start..<(text.find(separator, from: start) ?? text.count)]
    }

    private static func concatenate(_ row: Row, _ output: inout TextWriter) -> Bool? {
        for argument in 0..<row.count { output.append(row.text(argument)) }
        return true
    }

    private static func join(_ row: Row, _ output: inout TextWriter) -> Bool? {
        guard !row.isNull(0) else { return nil }
        var isFirst = true
        for argument in 1..<row.count where !row.isNull(argument) {
            if !isFirst { output.append(row.text(0)) }
            output.append(row.text(argument))
            isFirst = false
        }
        return true
    }

    private enum LetterCase {
        case upper
        case lower
        case initial
    }

    /// Converts case by mapping each character to exactly one character, so that `ß` is unchanged in upper case.
    private static func changeCase(_ text: Bytes, _ wanted: LetterCase, _ output: inout TextWriter) -> Bool {
        if wanted != .initial, self.changeASCIICase(text, isUpper: wanted == .upper, &output) { return true }
        var (offset, isInWord) = (0, false)
        while offset < text.count {
            let isUpper = wanted == .upper || (wanted == .initial && !isInWord)
            let byte = text[offset]
            guard byte >= 0x80 else {
                let isLetter = (byte | 32) &- 97 < 26
                output.append(byte: isLetter ? (isUpper ? byte & ~32 : byte | 32) : byte)
                (offset, isInWord) = (offset &+ 1, isLetter || byte &- 48 < 10)
                continue
            }
            let character = text[offset..<text.after(offset)]
            offset &+= character.count
            guard let properties = character.firstScalar?.properties else {
                output.append(character)
                continue
            }
            isInWord = properties.isAlphabetic
            let mapped = (isUpper ? properties.uppercaseMapping : properties.lowercaseMapping).unicodeScalars
            if let first = mapped.first, !isUpper || mapped.count == 1 {
                output.append(scalar: first)
            } else {
                output.append(character)
            }
        }
        return true
    }

    /// Converts case eight bytes at a time, or returns false without writing anything if the text is not ASCII.
    private static func changeASCIICase(_ text: Bytes, isUpper: Bool, _ output: inout TextWriter) -> Bool {
        guard output.count == 0, output.reserve(text.count) else { return false }
        let ones: UInt64 = 0x0101_0101_0101_0101
        let (first, last): (UInt64, UInt64) = isUpper ? (97, 122) : (65, 90)
        let target = unsafe UnsafeMutableRawPointer(output.cells.base)
        for offset in stride(from: 0, to: text.count, by: 8) {
            let word = text.word(at: offset) & (UInt64.max &>> (8 &* max(offset &+ 8 &- text.count, 0)))
            guard word & (ones &* 0x80) == 0 else { return false }
            let letters = (word &+ ones &* (128 &- first)) & ~(word &+ ones &* (127 &- last)) & (ones &* 0x80)
            unsafe target.storeBytes(of: word ^ (letters &>> 2), toByteOffset: offset, as: UInt64.self)
        }
        output.count = text.count
        return true
    }

    @discardableResult
    private static func append(_ text: Bytes, times: Int, _ output: inout TextWriter) -> Bool {
        guard text.count > 0, times > 0, output.reserve(min(times, TextView.lengthLimit + 1) * text.count) else {
            return true
        }
        for _ in 0..<times { output.append(text) }
        return true
    }

    private static func pad(_ row: Row, _ output: inout TextWriter, isLeft: Bool) -> Bool {
        let (width, filler) = (max(row.int(1), 0), row.count == 3 ? row.text(2) : Bytes(" "))
        let text = row.text(0).prefix(row.text(0).length(ofFirst: width))
        let (missing, period) = (width - text.characterCount, filler.characterCount)
        if !isLeft { output.append(text) }
        if period > 0 {
            self.append(filler, times: missing / period, &output)
            output.append(filler.prefix(filler.length(ofFirst: missing % period)))
        }
        if isLeft { output.append(text) }
        return true
    }

    private static func replace(_ row: Row, _ output: inout TextWriter) -> Bool? {
        let (text, old) = (row.text(0), row.text(1))
        var start = 0
        while old.count > 0, let found = text.find(old, from: start) {
            output.append(text[start..<found])
            output.append(row.text(2))
            start = found + old.count
        }
        output.append(text.suffix(from: start))
        return true
    }

    private static func translate(_ row: Row, _ output: inout TextWriter) -> Bool? {
        let (text, old, new) = (row.text(0), row.text(1), row.text(2))
        var offset = 0
        while offset < text.count {
            var character = text[offset..<text.after(offset)]
            offset += character.count
            if let found = old.find(character) {
                let rest = new.suffix(from: new.length(ofFirst: old.prefix(found).characterCount))
                character = rest.prefix(rest.length(ofFirst: 1))
            }
            output.append(character)
        }
        return true
    }

    private static func reverse(_ row: Row, _ output: inout TextWriter) -> Bool? {
        let text = row.text(0)
        var end = text.count
        while end > 0 {
            output.append(text[text.before(end)..<end])
            end = text.before(end)
        }
        return true
    }

    private static func overlay(_ row: Row, _ output: inout TextWriter) -> Bool? {
        let (text, kept) = (row.text(0), self.bounded(row.int(2)) - 1)
        guard kept >= 0 else { return row.reject("the start position must be at least 1") }
        let replaced = row.count == 4 ? self.bounded(row.int(3)) : row.text(1).characterCount
        output.append(text.prefix(text.length(ofFirst: kept)))
        output.append(row.text(1))
        output.append(text.suffix(from: text.length(ofFirst: kept + replaced)))
        return true
    }

    private static func raise(_ call: FunctionCall) -> Column {
        if call.count > 0 {
            var message = "error() was called, and its message is NULL"
            if case .bytes(let text) = call.arguments[0][0] {
                message = String(decoding: text.prefix(Self.messageBytesLimit), as: UTF8.self)
            }
            call.fail(QueryError("raised", message))
        }
        return Column(SQLType.null.storage, repeating: .null, count: call.count)
    }

    /// The length at which the message of `error` is cut.
    private static let messageBytesLimit = 4 << 10

    private static func character(_ row: Row, _ output: inout TextWriter) -> Bool? {
        guard let code = UInt32(exactly: row.int64(0)), let scalar = Unicode.Scalar(code) else {
            return row.fail("the number is not a valid Unicode code point")
        }
        output.append(scalar: scalar)
        return true
    }

    private static func hex(_ value: UInt64, _ digits: StaticString, _ output: inout TextWriter) -> Bool {
        for place in (0..<max(16 - value.leadingZeroBitCount / 4, 1)).reversed() {
            output.append(byte: Bytes(digits)[Int((value >> (4 * place)) & 15)])
        }
        return true
    }

    private static func upperHex(_ row: Row, _ output: inout TextWriter) -> Bool? {
        let (bytes, digits) = (row.text(0), Bytes("0123456789ABCDEF"))
        for index in 0..<bytes.count {
            output.append(byte: digits[Int(bytes[index] >> 4)])
            output.append(byte: digits[Int(bytes[index] & 15)])
        }
        return true
    }

    private static func isBase64(_ row: Row) -> Bool? {
        row.text(1).spells("base64")
            ? true : row.text(1).spells("hex") ? false : row.reject("the format must be 'hex' or 'base64'")
    }

    private static func encode(_ row: Row, _ output: inout TextWriter) -> Bool? {
        guard let isBase64 = self.isBase64(row) else { return nil }
        let bytes = row.text(0)
        guard isBase64 else {
            output.append(hex: bytes)
            return true
        }
        unsafe Base64.encode(UnsafeRawBufferPointer(start: bytes.base, count: bytes.count)) { output.append(byte: $0) }
        return true
    }

    private static func decode(_ row: Row, _ output: inout TextWriter) -> Bool? {
        guard let isBase64 = self.isBase64(row) else { return nil }
        let text: Bytes = row.text(0)
        guard !isBase64 else {
            let digits = unsafe UnsafeRawBufferPointer(start: text.base, count: text.count)
            switch unsafe Base64.decode(digits, to: { output.append(byte: $0) }) {
            case nil: return true
            case .invalidCharacter: return row.fail("the text contains a character that is not valid in this encoding")
            case .truncated: return row.fail("the encoded text is truncated, because its last byte is incomplete")
            }
        }
        var high: UInt8?
        for index in 0..<text.count where !TextCursor.isSpace(text[index]) {
            guard let digit = TextCursor.hexValue(text[index]) else {
                return row.fail("the text contains a character that is not valid in this encoding")
            }
            if let first = high.take() { output.append(byte: first << 4 | digit) } else { high = digit }
        }
        return high == nil ? true : row.fail("the encoded text is truncated, because its last byte is incomplete")
    }
}
