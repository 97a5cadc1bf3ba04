package import JobPlan

/// The arrangement of the values in a JSON file, as detected from its first bytes.
package enum JSONLayout: Sendable {
    /// One value per line, as in nearly all files.
    ///
    /// The file can be read in parallel, starting at any line.
    case lines
    /// Multi-line values, or an array of records.
    ///
    /// The file is read sequentially from its first byte.
    case document

    /// The number of bytes used to detect the layout.
    ///
    /// It is fixed so that all splits of a file detect the same layout.
    package static let detectionBytes = 16 << 10

    /// Detects the layout from the start of a file.
    ///
    /// - Parameters:
    ///   - text: At most ``detectionBytes`` bytes, followed by ``JSONFieldExtractor/readAhead`` readable bytes.
    ///   - isWhole: Whether `text` is the entire file.
    ///   - use: How the map interprets a line that is an array.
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
            self =
                Self.continuesOnNextLine(text.slice(start, text.count), isWhole: isWhole && !isArray)
                ? .document : .lines
        } else {
            let isOpened = isArray && Self.holdsRecords(text, start, use, lineEnd: lineEnd)
            self = isOpened ? .document : .lines
        }
    }

    private static let newline = unsafe Bytes(start: ("\n" as StaticString).utf8Start, count: 1)

    static let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]

    /// Returns the length of the byte order mark at the start, or 0.
    private static func markCount(_ text: Bytes) -> Int {
        let mark = Self.byteOrderMark
        return text.count >= mark.count && text.slice(0, mark.count).array == mark ? mark.count : 0
    }

    /// Returns whether an array on one line contains records, rather than being a record itself.
    private static func holdsRecords(_ text: Bytes, _ start: Int, _ use: RecordUse, lineEnd: Int?) -> Bool {
        let first = JSONScan.skipSpace(text, start + 1, limit: text.count)
        if first < text.count, text[first] == UInt8(ascii: "]"), case .fields = use {
            return JSONScan.skipSpace(text, first + 1, limit: text.count) == text.count
        }
        guard first < text.count, text[first] == UInt8(ascii: "{") else { return false }
        switch use {
        case .fields: return true
        case .elements: return false
        case .unknown: return JSONScan.skipSpace(text, lineEnd ?? text.count, limit: text.count) == text.count
        }
    }

    /// Returns whether the incomplete value on the first line of `text` continues as valid JSON on the following lines.
    ///
    /// If `isWhole` is set and the text ends before the value does, the first line is treated as truncated.
    private static func continuesOnNextLine(_ text: Bytes, isWhole: Bool) -> Bool {
        // The last line may be truncated at any byte, so drop it. No JSON token spans a line break.
        var end = text.count
        while !isWhole, end > 0, text[end - 1] != UInt8(ascii: "\n") { end -= 1 }
        var arena = Arena(limitBytes: 64 * Self.detectionBytes)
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
