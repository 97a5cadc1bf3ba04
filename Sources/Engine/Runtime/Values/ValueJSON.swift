internal import FluentSyntax

/// A writer that formats values as compact JSON.
///
/// Keywords and symbols become strings, sets become arrays, and NaN and infinities become null. Keys that are not text
/// are formatted as by `str`. Each invalid UTF-8 byte becomes U+FFFD.
package struct ValueJSON {
    private var text: ValueText

    /// Whether to write a named function as `{"function":"square"}` instead of failing.
    ///
    /// This is used when users inspect actors.
    package var namesFunctions = false

    package init(byteLimit: Int = .max, walk: ValueWalk = ValueWalk()) {
        self.text = ValueText(byteLimit: byteLimit, walk: walk)
    }

    package var walk: ValueWalk { self.text.walk }

    /// Appends a value as JSON.
    ///
    /// - Throws: ``ValueWalkError/notStorable(_:)`` for a function, regex, stream or handle.
    package mutating func append(
        _ value: Value,
        to buffer: inout ByteBuffer,
        depth: Int = 0
    ) throws(ValueWalkError) {
        guard buffer.count <= self.text.byteLimit else { throw .tooLarge }
        switch value.tag {
        case .nil: buffer.append("null")
        case .boolean: value.bits == 0 ? buffer.append("false") : buffer.append("true")
        case .integer: NumberText.append(value.integer, to: &buffer)
        case .longInteger: buffer.append(value.text)
        case .float: buffer.append(utf8: value.float.isFinite ? FloatText.text(of: value.float) : "null")
        case .string, .symbol, .keyword: Self.appendString(value.text, to: &buffer)
        case .list, .set: try self.appendArray(value.elements, to: &buffer, depth: depth)
        case .map: try self.appendObject(value.pairs, to: &buffer, depth: depth)
        case .function:
            guard self.namesFunctions, let name = value.closureName else { throw .notStorable(value.tag) }
            buffer.append("{\"function\":")
            Self.appendString(name, to: &buffer)
            buffer.append(UInt8(ascii: "}"))
        case .regex, .builtin, .stream, .handle: throw .notStorable(value.tag)
        }
    }

    private mutating func appendArray(
        _ elements: Elements,
        to buffer: inout ByteBuffer,
        depth: Int
    ) throws(ValueWalkError) {
        try self.text.walk.visit(elements.count, depth: depth)
        buffer.append(UInt8(ascii: "["))
        for index in 0..<elements.count {
            if index > 0 { buffer.append(UInt8(ascii: ",")) }
            try self.append(elements[index], to: &buffer, depth: depth + 1)
        }
        buffer.append(UInt8(ascii: "]"))
    }

    private mutating func appendObject(
        _ pairs: Elements,
        to buffer: inout ByteBuffer,
        depth: Int
    ) throws(ValueWalkError) {
        try self.text.walk.visit(pairs.count, depth: depth)
        buffer.append(UInt8(ascii: "{"))
        for index in 0..<(pairs.count / 2) {
            if index > 0 { buffer.append(UInt8(ascii: ",")) }
            try self.appendKey(pairs[2 * index], to: &buffer)
            buffer.append(UInt8(ascii: ":"))
            try self.append(pairs[2 * index + 1], to: &buffer, depth: depth + 1)
        }
        buffer.append(UInt8(ascii: "}"))
    }

    private mutating func appendKey(_ key: Value, to buffer: inout ByteBuffer) throws(ValueWalkError) {
        if key.isText { return Self.appendString(key.text, to: &buffer) }
        var shown = ByteBuffer()
        try self.text.append(key, to: &shown)
        Self.appendString(shown.bytes, to: &buffer)
    }

    /// Appends a quoted JSON string.
    package static func appendString(_ text: Bytes, to buffer: inout ByteBuffer) {
        buffer.reserve(text.count + 2)
        buffer.append(UInt8(ascii: "\""))
        var offset = 0
        while true {
            let plain = self.plainCount(text, from: offset)
            buffer.append(text.slice(offset, offset &+ plain))
            offset &+= plain
            guard offset < text.count else { break }
            let byte = text[offset]
            guard byte >= 0x80 else {
                self.appendEscape(byte, to: &buffer)
                offset &+= 1
                continue
            }
            let length = text.unitLength(at: offset)
            if length == 1 { buffer.append("\u{FFFD}") } else { buffer.append(text.slice(offset, offset + length)) }
            offset &+= length
        }
        buffer.append(UInt8(ascii: "\""))
    }

    /// Returns the number of consecutive bytes, from `start`, that need no escaping.
    ///
    /// These are the ASCII characters other than control characters, `"` and `\`. Eight bytes are checked at a time.
    private static func plainCount(_ text: Bytes, from start: Int) -> Int {
        var offset = start
        while offset &+ 8 <= text.count {
            let found = self.specialBits(text.littleEndian(UInt64.self, at: offset))
            if found != 0 { return offset &+ found.trailingZeroBitCount / 8 &- start }
            offset &+= 8
        }
        while offset < text.count {
            let byte = text[offset]
            if byte >= 0x80 || byte < 0x20 || byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") { break }
            offset &+= 1
        }
        return offset &- start
    }

    /// Returns whether all eight bytes can appear in a JSON string without escaping.
    @inline(__always)
    static func isPlain(_ word: UInt64) -> Bool { self.specialBits(word) == 0 }

    /// Returns a mask with the top bit set in the first byte that needs special handling.
    ///
    /// Later bytes may also be marked.
    @inline(__always)
    private static func specialBits(_ word: UInt64) -> UInt64 {
        let ones: UInt64 = 0x0101_0101_0101_0101
        let quote = word ^ ones &* UInt64(UInt8(ascii: "\""))
        let backslash = word ^ ones &* UInt64(UInt8(ascii: "\\"))
        // A byte's top bit is set if it is below 0x20, is a quote or backslash, or is not ASCII. A borrow can set bits
        // above the first such byte, but those are ignored.
        let control = (word &- ones &* 0x20) & ~word
        return (control | ((quote &- ones) & ~quote) | ((backslash &- ones) & ~backslash) | word) & ones &<< 7
    }

    private static func appendEscape(_ byte: UInt8, to buffer: inout ByteBuffer) {
        switch byte {
        case UInt8(ascii: "\""): buffer.append("\\\"")
        case UInt8(ascii: "\\"): buffer.append("\\\\")
        case UInt8(ascii: "\n"): buffer.append("\\n")
        case UInt8(ascii: "\r"): buffer.append("\\r")
        case UInt8(ascii: "\t"): buffer.append("\\t")
        case 0x08: buffer.append("\\b")
        case 0x0C: buffer.append("\\f")
        default:
            buffer.append("\\u00")
            let digits: StaticString = "0123456789abcdef"
            buffer.append(unsafe digits.utf8Start[Int(byte >> 4)])
            buffer.append(unsafe digits.utf8Start[Int(byte & 15)])
        }
    }
}
