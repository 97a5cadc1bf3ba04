package import JobPlan

/// How the values of a file of JSON lie in it, judged by its beginning.
package enum JSONLayout: Sendable {
    /// A value a line, as nearly all files have it: they are read by all threads, from any line on.
    case lines
    /// Values over several lines, or an array of records: read from the first byte to the last.
    case document

    /// Bytes by which it is judged, whoever asks: all parts of a file must come to the same answer.
    package static let judgedBytes = 16 << 10

    /// - Parameters:
    ///   - text: At most ``judgedBytes``, behind which ``JSONFieldExtractor/readAhead`` more can be read.
    ///   - isWhole: Whether that is all there is.
    ///   - use: What the map takes a line for that is an array.
    package init(beginning text: Bytes, isWhole: Bool, use: RecordUse) {
        let start = JSONScan.skipSpace(text, Self.markCount(text), limit: text.count)
        guard start < text.count, text[start] == UInt8(ascii: "{") || text[start] == UInt8(ascii: "[") else {
            self = .lines
            return
        }
        let isArray = text[start] == UInt8(ascii: "[")
        let lineEnd = text.firstIndex(of: Self.newline, from: start)
        let end = JSONScan.valueEnd(text, start, limit: lineEnd ?? text.count, depth: 1)
        let endsOnLine = lineEnd == nil || (end >= 0 && end <= lineEnd ?? 0)
        if !endsOnLine {
            self = Self.goesOn(text.slice(start, text.count), isWhole: isWhole && !isArray) ? .document : .lines
        } else {
            let isOpened = isArray && Self.holdsRecords(text, start, use, lineEnd: lineEnd)
            self = isOpened ? .document : .lines
        }
    }

    private static let newline = unsafe Bytes(start: ("\n" as StaticString).utf8Start, count: 1)

    static let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]

    /// Bytes of a byte order mark at the beginning.
    private static func markCount(_ text: Bytes) -> Int {
        let mark = Self.byteOrderMark
        return text.count >= mark.count && text.slice(0, mark.count).array == mark ? mark.count : 0
    }

    /// Whether an array on one line holds records, rather than being one.
    private static func holdsRecords(_ text: Bytes, _ start: Int, _ use: RecordUse, lineEnd: Int?) -> Bool {
        let first = JSONScan.skipSpace(text, start + 1, limit: text.count)
        guard first < text.count, text[first] == UInt8(ascii: "{") else { return false }
        switch use {
        case .fields: return true
        case .elements: return false
        case .unknown: return JSONScan.skipSpace(text, lineEnd ?? text.count, limit: text.count) == text.count
        }
    }

    /// Whether a value that doesn't end on its line is JSON nevertheless, as far as can be seen.
    ///
    /// `isWhole`: what ends before the value does is a line that was cut off.
    private static func goesOn(_ text: Bytes, isWhole: Bool) -> Bool {
        // The last line may be cut anywhere; between lines, nothing is cut in two.
        var end = text.count
        while !isWhole, end > 0, text[end - 1] != UInt8(ascii: "\n") { end -= 1 }
        var arena = Arena(limitBytes: 64 * Self.judgedBytes)
        do {
            _ = try JSONReader.read(text.slice(0, end), in: &arena)
            return true
        } catch {
            switch error {
            case .continues: return true
            case .unexpected(let offset, _): return !isWhole && offset >= end
            case .tooDeep, .outOfMemory: return false
            }
        }
    }
}
