extension TextCursor {
    /// The maximum nesting depth of JSON, beyond which a document is treated as invalid.
    ///
    /// This grammar must accept everything that the readers of records accept, because their nested values are not
    /// checked again. It therefore includes `NaN` and the infinities. `Fuzz/JSON` compares the two.
    package static let jsonDepthLimit = 256

    /// Returns whether the text is exactly one valid JSON value.
    package static func isJSON(_ text: Bytes) -> Bool {
        var cursor = TextCursor(text)
        guard cursor.takeJSONValue() != nil else { return false }
        cursor.skipJSONSpaces()
        return cursor.isAtEnd
    }

    @inlinable package mutating func skipJSONSpaces() {
        while self.next == 32 || self.next == 10 || self.next == 13 || self.next == 9 { self.offset &+= 1 }
    }

    /// Consumes white space and one JSON value, and returns the text of the value, or nil if it is invalid.
    package mutating func takeJSONValue() -> Bytes? {
        self.skipJSONSpaces()
        let start = self.offset
        return self.skipValue(depth: 0) ? self.bytes[start..<self.offset] : nil
    }

    private mutating func skipValue(depth: Int) -> Bool {
        self.skipJSONSpaces()
        switch Unicode.Scalar(self.next) {
        case "\"": return self.skipString()
        case "{", "[": return depth < Self.jsonDepthLimit && self.skipContainer(depth: depth)
        case "t": return self.skip("true")
        case "f": return self.skip("false")
        case "n": return self.skip("null")
        case "N": return self.skip("NaN")
        default:
            _ = self.take("-")
            guard self.take("0") || self.takeDigits().count > 0 else { return self.skip("Infinity") }
            if self.take("."), self.takeDigits().count == 0 { return false }
            guard self.take("e") || self.take("E") else { return true }
            _ = self.takeSign()
            return self.takeDigits().count > 0
        }
    }

    private mutating func skip(_ literal: StaticString) -> Bool {
        let word = Bytes(literal)
        guard self.rest.count >= word.count, self.rest[0..<word.count].equals(word) else { return false }
        self.offset &+= word.count
        return true
    }

    private mutating func skipContainer(depth: Int) -> Bool {
        let isObject = self.next == UInt8(ascii: "{")
        self.offset &+= 1
        self.skipJSONSpaces()
        if self.take(isObject ? "}" : "]") { return true }
        repeat {
            if isObject {
                self.skipJSONSpaces()
                guard self.skipString() else { return false }
                self.skipJSONSpaces()
                guard self.take(":") else { return false }
            }
            guard self.skipValue(depth: depth &+ 1) else { return false }
            self.skipJSONSpaces()
        } while self.take(",")
        return self.take(isObject ? "}" : "]")
    }

    private mutating func skipString() -> Bool {
        guard self.take("\"") else { return false }
        while true {
            self.skipPlainWords()
            guard !self.take("\"") else { return true }
            guard self.next >= 32 else { return false }
            guard self.take("\\") else {
                self.offset &+= 1
                continue
            }
            guard self.takeEscape() != nil else { return false }
        }
    }

    /// Advances, eight bytes at a time, towards the next quote, backslash or control character.
    @inline(__always) private mutating func skipPlainWords() {
        let ones: UInt64 = 0x0101_0101_0101_0101
        while self.offset &+ 8 <= self.bytes.count {
            let word = self.bytes.word(at: self.offset)
            // Flipping one bit turns the quote into 32, and leaves the control characters below it.
            let low: UInt64 = (word ^ (2 &* ones)) &- 33 &* ones
            let backslashes: UInt64 = (word ^ (0x5C &* ones)) &- ones
            let found = (low | backslashes) & ~word & (0x80 &* ones)
            guard found == 0 else { return self.offset &+= found.trailingZeroBitCount / 8 }
            self.offset &+= 8
        }
    }

    /// Consumes the escape sequence after a backslash, and returns its UTF-16 code unit.
    fileprivate mutating func takeEscape() -> UInt32? {
        let letter = self.next
        guard !self.isAtEnd else { return nil }
        self.offset &+= 1
        switch Unicode.Scalar(letter) {
        case "\"", "\\", "/": return UInt32(letter)
        case "b": return 8
        case "t": return 9
        case "n": return 10
        case "f": return 12
        case "r": return 13
        case "u":
            var unit: UInt32 = 0
            for _ in 0..<4 {
                guard let digit = Self.hexValue(self.next) else { return nil }
                unit = unit << 4 | UInt32(digit)
                self.offset &+= 1
            }
            return unit
        default: return nil
        }
    }
}

extension TextWriter {
    /// Unescapes a valid, quoted JSON string and appends its contents.
    ///
    /// An unpaired surrogate becomes the replacement character.
    package mutating func append(unescaping string: Bytes) {
        var cursor = TextCursor(string[1..<string.count &- 1])
        while !cursor.isAtEnd {
            guard cursor.take("\\") else {
                self.append(byte: cursor.next)
                cursor.offset &+= 1
                continue
            }
            var code = cursor.takeEscape() ?? 0xFFFD
            var ahead = cursor
            if code & 0xFC00 == 0xD800, ahead.take("\\"), let low = ahead.takeEscape(), low & 0xFC00 == 0xDC00 {
                code = 0x10000 + ((code & 0x3FF) << 10 | low & 0x3FF)
                cursor = ahead
            }
            self.append(scalar: Unicode.Scalar(code) ?? "\u{FFFD}")
        }
    }
}
