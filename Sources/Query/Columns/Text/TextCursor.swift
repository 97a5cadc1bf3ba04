/// A cursor for reading tokens from text.
@usableFromInline
package struct TextCursor {
    @usableFromInline package let bytes: Bytes
    @usableFromInline package var offset = 0

    @inlinable package init(_ bytes: Bytes) {
        self.bytes = bytes
    }

    /// Creates a cursor over the text without its leading and trailing white space.
    package init(trimming bytes: Bytes) {
        var end = bytes.count
        while end > 0, Self.isSpace(bytes[end &- 1]) { end &-= 1 }
        self.init(bytes[0..<end])
        self.skipSpaces()
    }

    @inlinable package static func isSpace(_ byte: UInt8) -> Bool { byte == 32 || byte &- 9 < 5 }

    @inlinable package var isAtEnd: Bool { self.offset >= self.bytes.count }

    /// The next byte, or 0 at the end.
    @inlinable package var next: UInt8 { self.isAtEnd ? 0 : self.bytes[self.offset] }
    @inlinable package var isAtDigit: Bool { self.next &- 48 < 10 }
    @inlinable package var isAtLetter: Bool { (self.next | 32) &- 97 < 26 }
    @inlinable package var rest: Bytes { self.bytes[self.offset..<self.bytes.count] }

    @inlinable package mutating func skipSpaces() {
        while Self.isSpace(self.next) { self.offset &+= 1 }
    }

    /// Consumes the next character if it is the given ASCII character.
    @inlinable package mutating func take(_ character: Unicode.Scalar) -> Bool {
        guard UInt32(self.next) == character.value else { return false }
        self.offset &+= 1
        return true
    }

    /// Consumes a word if it comes next, ignoring case.
    ///
    /// `word` must be in lower case.
    package mutating func take(word: StaticString) -> Bool {
        let expected = Bytes(word)
        guard expected.count <= self.bytes.count &- self.offset else { return false }
        for index in 0..<expected.count {
            let byte = self.bytes[self.offset &+ index]
            guard (byte &- 65 < 26 ? byte | 32 : byte) == expected[index] else { return false }
        }
        self.offset &+= expected.count
        return true
    }

    /// Consumes an optional sign, and returns whether it was a minus.
    @inlinable package mutating func takeSign() -> Bool { !self.take("+") && self.take("-") }

    /// Consumes from one to `limit` digits, where `limit` is at most 18.
    @inlinable package mutating func takeNumber(limit: Int) -> Int64? {
        let start = self.offset
        var value: Int64 = 0
        while self.isAtDigit, self.offset &- start < limit {
            value = value &* 10 &+ Int64(self.next &- 48)
            self.offset &+= 1
        }
        return self.offset > start ? value : nil
    }

    /// Consumes any number of digits and returns them.
    @inlinable package mutating func takeDigits() -> Bytes {
        let start = self.offset
        while self.isAtDigit { self.offset &+= 1 }
        return self.bytes[start..<self.offset]
    }

    /// Consumes the digits of a fraction, and returns its value rounded to the nearest millionth.
    package mutating func takeMillionths() -> Int64 {
        let digits = self.takeDigits()
        var value: Int64 = 0
        for index in 0..<7 { value = value &* 10 &+ (index < digits.count ? Int64(digits[index] &- 48) : 0) }
        return (value &+ 5) / 10
    }

    /// Returns the value of a base64 digit.
    @inlinable package static func base64Value(_ byte: UInt8) -> UInt8? {
        switch Unicode.Scalar(byte) {
        case "A"..."Z": byte - 65
        case "a"..."z": byte - 71
        case "0"..."9": byte + 4
        case "+": 62
        case "/": 63
        default: nil
        }
    }

    @inlinable package static func hexValue(_ byte: UInt8) -> UInt8? {
        byte &- 48 < 10 ? byte &- 48 : (byte | 32) &- 97 < 6 ? (byte | 32) &- 87 : nil
    }
}

extension Bytes {
    /// Creates a view of a string literal.
    ///
    /// Unlike a buffer, the literal has no trailing padding.
    @inlinable package init(_ literal: StaticString) {
        unsafe self.init(literal.utf8Start, count: literal.utf8CodeUnitCount)
    }

    /// The bytes as a quoted string for a message, shortened if they are long.
    package var quoted: String {
        let limit = 60
        var end = min(self.count, limit)
        while end > 0, end < self.count, self[end] & 0xC0 == 0x80 { end -= 1 }
        var text = "'"
        for scalar in self[0..<end].string.unicodeScalars {
            text += scalar.value < 32 || scalar.value == 127 ? scalar.escaped(asASCII: true) : String(scalar)
        }
        return text + (end < self.count ? "…'" : "'")
    }
}
