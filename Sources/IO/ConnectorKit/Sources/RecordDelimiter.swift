private import Glibc

/// The bytes that end each record of text input, in place of a newline.
package struct RecordDelimiter: Sendable {
    /// The maximum length, which bounds the cost of a search for each byte of the input.
    package static let bytesLimit = 64

    private static let newline = UInt8(ascii: "\n")
    private static let carriageReturn = UInt8(ascii: "\r")

    private var bytes: [UInt8]

    /// Returns nil if the text is empty or longer than ``bytesLimit``.
    package init?(_ text: String) {
        guard (1...Self.bytesLimit).contains(text.utf8.count) else { return nil }
        self.bytes = Array(text.utf8)
        self.followsFile =
            self.bytes.count > 1 && self.bytes.contains(Self.newline) && !self.bytes.contains(Self.carriageReturn)
    }

    package var count: Int { self.bytes.count }

    /// The number of leading bytes of a file that determine its line endings.
    package static let headBytes = 16 << 10

    /// Whether the newlines stand for the line endings of each file.
    ///
    /// A single line ending, or one with a carriage return, is chosen to keep the other kinds inside records.
    private var followsFile = false

    /// Returns the delimiter with the line endings of the file that starts with these bytes.
    package func adapted(to text: [UInt8]) -> RecordDelimiter {
        let head = text.prefix(Self.headBytes)
        guard self.followsFile, head.contains(Self.carriageReturn), head.firstRange(of: self.bytes) == nil else {
            return self
        }
        let newline = head.firstIndex(of: Self.newline)
        if let newline, newline == 0 || head[newline - 1] != Self.carriageReturn { return self }
        let ending = newline == nil ? [Self.carriageReturn] : [Self.carriageReturn, Self.newline]
        var adapted = self
        adapted.bytes = self.bytes.flatMap { $0 == Self.newline ? ending : [$0] }
        return adapted
    }

    /// Returns the index of the first occurrence that lies completely in `from ..< to`.
    package func first(in memory: UnsafeRawPointer, from: Int, to: Int) -> Int? {
        let end = to - self.bytes.count + 1
        var index = from
        while index < end, let found = unsafe memchr(memory + index, Int32(self.bytes[0]), end - index) {
            index = unsafe UnsafeRawPointer(found) - memory
            if unsafe memcmp(found, self.bytes, self.bytes.count) == 0 { return index }
            index += 1
        }
        return nil
    }

    /// Returns the first text that would be this delimiter if it had other line endings, and so fails to end a record.
    ///
    /// A delimiter that states its line endings has no such text unless it is missing from the first block of a file.
    package func nearMiss(in memory: UnsafeRawPointer, count: Int, isFirst: Bool) -> String? {
        if !self.bytes.contains(Self.carriageReturn) {
            guard self.bytes.contains(Self.newline), unsafe memchr(memory, Int32(Self.carriageReturn), count) != nil
            else { return nil }
        }
        let text = unsafe UnsafeRawBufferPointer(start: memory, count: count)
        if !self.followsFile, unsafe !isFirst || self.first(in: memory, from: 0, to: count) != nil { return nil }
        let leader = self.bytes[0]
        var index = 0
        while index < count {
            let byte = unsafe text[index]
            guard byte == leader || byte <= Self.carriageReturn, let end = unsafe self.looseEnd(in: text, at: index)
            else {
                index += 1
                continue
            }
            if unsafe self.first(in: memory, from: index, to: end) == nil {
                return unsafe String(decoding: text[index..<end], as: UTF8.self)
            }
            index = end
        }
        return nil
    }

    /// Returns the end of the delimiter that starts at the index, if all kinds of line endings are considered equal.
    private func looseEnd(in text: UnsafeRawBufferPointer, at start: Int) -> Int? {
        var (own, index) = (0, start)
        while own < self.count {
            guard index < text.count else { return nil }
            let expected = Self.lineEndingLength(in: self.bytes, at: own)
            let found = unsafe Self.lineEndingLength(in: text, at: index)
            guard unsafe expected > 0 ? found > 0 : text[index] == self.bytes[own] else { return nil }
            own += max(expected, 1)
            index += max(found, 1)
        }
        return index
    }

    /// Returns 0 if no line ending starts at the index.
    private static func lineEndingLength<Text: Collection<UInt8>>(in text: Text, at index: Int) -> Int
    where Text.Index == Int {
        guard text[index] == Self.carriageReturn else { return text[index] == Self.newline ? 1 : 0 }
        return index + 1 < text.endIndex && text[index + 1] == Self.newline ? 2 : 1
    }
}
