internal import FluentSyntax

/// A writer that formats values as compact JSON.
///
/// Keywords and symbols become strings, and sets become arrays. Keys that are not text are formatted as by `str`.
package struct ValueJSON {
    /// The way to write NaN, the infinities and bytes that are not UTF-8, for which JSON has no notation.
    package enum Style: Sendable {
        /// Such floats become null, and each such byte becomes U+FFFD.
        case display
        /// Such floats become strings, as in SQL, and such a byte is an error.
        case sink
        /// Such floats become strings, and such bytes are kept.
        case bytes
        /// The forms that Python's parser restores: words, and lone surrogates as with `surrogateescape`.
        case python
    }

    private let style: Style
    private var text: ValueText

    /// Whether to write a named function as `{"function":"square"}` instead of failing.
    ///
    /// This is used when users inspect actors.
    package var namesFunctions = false

    /// Whether parsing the text that was written gives a value whose text is the same.
    private(set) var isReversible = true

    package init(_ style: Style = .display, byteLimit: Int = .max, walk: ValueWalk = ValueWalk()) {
        self.style = style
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
        case .float where value.float.isFinite: buffer.append(utf8: FloatText.text(of: value.float))
        case .float where self.style == .display: buffer.append("null")
        case .float:
            let word = value.float.isNaN ? "NaN" : value.float < 0 ? "-Infinity" : "Infinity"
            buffer.append(utf8: self.style == .python ? word : "\"\(word)\"")
        case .string, .symbol, .keyword: try self.append(text: value.text, to: &buffer)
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
        if depth >= JSONReader.depthLimit { self.isReversible = false }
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
        if depth >= JSONReader.depthLimit { self.isReversible = false }
        buffer.append(UInt8(ascii: "{"))
        for index in 0..<(pairs.count / 2) {
            let (key, value) = (pairs[2 &* index], pairs[2 &* index &+ 1])
            if index > 0 { buffer.append(UInt8(ascii: ",")) }
            if !(key.isTextKey && Self.appendPlain(key.text, to: &buffer)) { try self.appendKey(key, to: &buffer) }
            buffer.append(UInt8(ascii: ":"))
            guard buffer.count <= self.text.byteLimit else { throw .tooLarge }
            if value.has(.integer) {
                NumberText.append(value.integer, to: &buffer)
            } else if !(value.has(.string) && Self.appendPlain(value.text, to: &buffer)) {
                try self.append(value, to: &buffer, depth: depth + 1)
            }
        }
        buffer.append(UInt8(ascii: "}"))
    }

    /// Appends the value of an outermost object's member, or returns false if it cannot be written.
    @inline(__always)
    mutating func append(member value: Value, to buffer: inout ByteBuffer) -> Bool {
        if value.has(.string), Self.appendPlain(value.text, to: &buffer) { return true }
        return (try? self.append(value, to: &buffer, depth: 1)) != nil
    }

    /// Appends a quoted string, or returns false without appending anything unless the text is ASCII without escapes.
    @inline(__always)
    static func appendPlain(_ text: Bytes, to buffer: inout ByteBuffer) -> Bool {
        let count = text.count
        buffer.reserve(count &+ 2)
        let target = unsafe buffer.end + 1
        var special: UInt64 = 0
        if count >= 8 {
            // The last word overlaps the one before it.
            for next in stride(from: 0, to: count, by: 8) {
                let offset = min(next, count &- 8)
                let word = text.littleEndian(UInt64.self, at: offset)
                special |= self.specialBits(word)
                unsafe UnsafeMutableRawPointer(target + offset).storeBytes(of: word.littleEndian, as: UInt64.self)
            }
        } else if count >= 4 {
            let (first, last) = (text.littleEndian(UInt32.self, at: 0), text.littleEndian(UInt32.self, at: count &- 4))
            special = self.specialBits(UInt64(first) | UInt64(last) << 32)
            unsafe text.copy(to: target)
        } else if count > 0 {
            let bytes = UInt64(text[0]) | UInt64(text[count >> 1]) << 8 | UInt64(text[count &- 1]) << 16
            special = self.specialBits(bytes | 0x2020_2020_2000_0000)
            unsafe text.copy(to: target)
        }
        guard special == 0 else { return false }
        unsafe target[-1] = UInt8(ascii: "\"")
        unsafe target[count] = UInt8(ascii: "\"")
        unsafe buffer.accept(upTo: target + count + 1)
        return true
    }

    private mutating func appendKey(_ key: Value, to buffer: inout ByteBuffer) throws(ValueWalkError) {
        // Different keys of other types, or with invalid bytes, can have the same text.
        if !key.isTextKey || !key.text.isUTF8 { self.isReversible = false }
        if key.isText { return try self.append(text: key.text, to: &buffer) }
        var shown = ByteBuffer()
        try self.text.append(key, to: &shown)
        try self.append(text: shown.bytes, to: &buffer)
    }

    private func append(text: Bytes, to buffer: inout ByteBuffer) throws(ValueWalkError) {
        if !Self.appendString(text, to: &buffer, style: self.style), self.style == .sink { throw .invalidText }
    }

    /// Appends a quoted JSON string.
    package static func appendString(_ text: Bytes, to buffer: inout ByteBuffer) {
        _ = self.appendString(text, to: &buffer, style: .display)
    }

    /// Appends a quoted JSON string, and returns whether the text is valid UTF-8.
    private static func appendString(_ text: Bytes, to buffer: inout ByteBuffer, style: Style) -> Bool {
        var isValid = true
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
            if length == 1 { isValid = false }
            if length > 1 || style == .bytes {
                buffer.append(text.slice(offset, offset + length))
            } else if style == .python {
                buffer.append(utf8: "\\udc" + String(byte, radix: 16))
            } else {
                buffer.append("\u{FFFD}")
            }
            offset &+= length
        }
        buffer.append(UInt8(ascii: "\""))
        return isValid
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
    private static func specialBits(_ word: UInt64) -> UInt64 { self.escapeBits(word) | word & 0x8080_8080_8080_8080 }

    /// Returns a mask like ``specialBits(_:)``, for quotes, backslashes and control characters only.
    @inline(__always)
    static func escapeBits(_ word: UInt64) -> UInt64 {
        let ones: UInt64 = 0x0101_0101_0101_0101
        let quote = word ^ ones &* UInt64(UInt8(ascii: "\""))
        let backslash = word ^ ones &* UInt64(UInt8(ascii: "\\"))
        // A borrow can set bits above the first such byte, but those are ignored.
        let control = (word &- ones &* 0x20) & ~word
        return (control | ((quote &- ones) & ~quote) | ((backslash &- ones) & ~backslash)) & ones &<< 7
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
