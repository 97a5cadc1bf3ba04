private import Glibc

/// The bytes that end each record of text input, in place of a newline.
package struct RecordDelimiter: Sendable {
    /// The maximum length, which bounds the cost of a search for each byte of the input.
    package static let bytesLimit = 64

    private static let newline = UInt8(ascii: "\n")
    private static let carriageReturn = UInt8(ascii: "\r")

    private let bytes: [UInt8]

    /// Returns nil if the text is empty or longer than ``bytesLimit``.
    package init?(_ text: String) {
        guard (1...Self.bytesLimit).contains(text.utf8.count) else { return nil }
        self.bytes = Array(text.utf8)
    }

    package var count: Int { self.bytes.count }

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
    /// A delimiter of one line ending is chosen to keep the other kinds inside records, so it has no such text if it
    /// occurs itself.
    package func nearMiss(in memory: UnsafeRawPointer, count: Int) -> String? {
        if !self.bytes.contains(Self.carriageReturn) {
            guard self.bytes.contains(Self.newline), unsafe memchr(memory, Int32(Self.carriageReturn), count) != nil
            else { return nil }
        }
        let text = unsafe UnsafeRawBufferPointer(start: memory, count: count)
        if Self.lineEndingLength(in: self.bytes, at: 0) == self.count,
            unsafe self.first(in: memory, from: 0, to: count) != nil
        {
            return nil
        }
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
