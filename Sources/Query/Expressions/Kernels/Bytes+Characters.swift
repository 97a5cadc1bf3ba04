internal import CColumnKernels
internal import Columns

/// Operations on UTF-8 text, in which a character is a leading byte and the continuation bytes that follow it.
extension Bytes {
    var characterCount: Int {
        var (count, offset) = (self.count, 0)
        while offset &+ 8 <= self.count {
            let word = self.word(at: offset)
            let continuations = (word & ~(word &<< 1) & 0x8080_8080_8080_8080) &>> 7
            count &-= Int(truncatingIfNeeded: (continuations &* 0x0101_0101_0101_0101) &>> 56)
            offset &+= 8
        }
        for index in offset..<self.count where self.continues(at: index) { count &-= 1 }
        return count
    }

    func continues(at offset: Int) -> Bool { self[offset] & 0xC0 == 0x80 }

    /// Returns the byte offset of the next character after the one at `offset`.
    func after(_ offset: Int) -> Int {
        var end = offset &+ 1
        while end < self.count, self.continues(at: end) { end &+= 1 }
        return end
    }

    /// Returns the byte offset of the character that precedes `offset`.
    func before(_ offset: Int) -> Int {
        var start = offset &- 1
        while start > 0, self.continues(at: start) { start &-= 1 }
        return start
    }

    /// Returns the length in bytes of the first `characters` characters, or of the whole text if it is shorter.
    func length(ofFirst characters: Int) -> Int {
        guard characters < self.count else { return self.count }
        var (offset, left) = (0, characters)
        while left > 0, offset < self.count { (offset, left) = (self.after(offset), left &- 1) }
        return offset
    }

    /// Returns the offset of the last `characters` characters, or 0 if there are fewer.
    func offset(ofLast characters: Int) -> Int {
        var (offset, left) = (self.count, characters)
        while left > 0, offset > 0 { (offset, left) = (self.before(offset), left &- 1) }
        return offset
    }

    func prefix(_ count: Int) -> Bytes { self[0..<count] }
    func suffix(from offset: Int) -> Bytes { self[offset..<self.count] }
    func starts(with other: Bytes) -> Bool { other.count <= self.count && self.prefix(other.count).equals(other) }

    func ends(with other: Bytes) -> Bool {
        other.count <= self.count && self.suffix(from: self.count &- other.count).equals(other)
    }

    /// Returns the offset of the first occurrence at or after `start`.
    ///
    /// These bytes must be followed by padding.
    func find(_ needle: Bytes, from start: Int = 0) -> Int? {
        let found = unsafe weir_text_find(self.base + start, self.count &- start, needle.base, needle.count)
        return found < 0 ? nil : start &+ found
    }

    /// The first character of non-empty text, or nil if it is malformed.
    var firstScalar: Unicode.Scalar? {
        guard self[0] >= 0x80 else { return Unicode.Scalar(self[0]) }
        let length = self.after(0)
        guard (2...4).contains(length), length == (~self[0]).leadingZeroBitCount else { return nil }
        var code = UInt32(self[0] & (0x7F >> length))
        for index in 1..<length { code = code << 6 | UInt32(self[index] & 0x3F) }
        return Unicode.Scalar(code)
    }

    /// Returns whether the bytes match a lower-case word, ignoring case.
    func spells(_ word: StaticString) -> Bool {
        var cursor = TextCursor(self)
        return cursor.take(word: word) && cursor.isAtEnd
    }
}
