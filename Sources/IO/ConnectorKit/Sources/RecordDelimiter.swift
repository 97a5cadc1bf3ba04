private import Glibc

/// The bytes that end each record of text input, in place of a newline.
package struct RecordDelimiter: Sendable {
    /// The maximum length, which bounds the cost of a search for each byte of the input.
    package static let bytesLimit = 64

    private let bytes: [UInt8]

    /// Returns nil if the text is empty or longer than ``bytesLimit``.
    package init?(_ text: String) {
        guard (1...Self.bytesLimit).contains(text.utf8.count) else { return nil }
        self.bytes = Array(text.utf8)
    }

    package var count: Int { self.bytes.count }

    /// The delimiter with the line endings of Windows, or nil if it has no newline or already has such an ending.
    package var forWindows: RecordDelimiter? {
        guard self.bytes.contains(10), !self.bytes.contains(13) else { return nil }
        return RecordDelimiter(String(decoding: self.bytes.flatMap { $0 == 10 ? [13, 10] : [$0] }, as: UTF8.self))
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
}
