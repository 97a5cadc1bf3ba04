/// The error for a line or message that is not a JSON record, with an excerpt of the offending text.
package struct JSONRecordError: Error, CustomStringConvertible {
    private let error: JSONError
    private let found: String?
    private let isLine: Bool

    /// Creates an error.
    ///
    /// `isLine` indicates whether the record is a line of a file rather than a message.
    package init(_ error: JSONError, in record: Bytes, isLine: Bool) {
        self.error = error
        self.isLine = isLine
        switch error {
        case .unexpected(let offset, _), .continues(let offset): self.found = Self.found(at: offset, in: record)
        case .tooDeep, .outOfMemory: self.found = nil
        }
    }

    /// The number of bytes of the offending text that are shown.
    private static let shownBytes = 12

    private static func found(at offset: Int, in record: Bytes) -> String {
        guard offset < record.count else { return "the end of the input" }
        let shown = record.slice(offset, min(record.count, offset + Self.shownBytes)).string
        let text = String(shown.prefix { !$0.isNewline && $0 != "\u{FFFD}" })
        return text.isEmpty ? "byte \(record[offset])" : "'\(text)'"
    }

    package var description: String {
        guard let found = self.found else { return "\(self.error)" }
        return "\(self.error), found \(found); expected one JSON value per \(self.isLine ? "line" : "message")"
    }
}
