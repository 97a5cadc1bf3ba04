internal import CKernels
internal import Columns
internal import Engine

/// The byte range of a JSON value, whose `start` is zero if the record has no such value.
struct JSONValueRange {
    var start: Int32
    var end: Int32
}

/// A scanner for records that differ from an example record only in their values.
///
/// Most producers write the same keys in the same order, so a record can be validated by comparing the text between its
/// values with the corresponding text of the example. This is several times as fast as parsing and looking up each key.
struct JSONTemplate {
    /// The text that precedes a value or ends the record.
    private struct Separator {
        let offset: Int
        let count: Int
        /// The destination of the following value, or nil if it is not requested.
        let values: Cells<JSONValueRange>?
    }

    private static let memberLimit = 256
    private static let bytesLimit = 16 << 10

    private let example: Buffer
    private let separators: [Separator]

    /// Creates a template from the last indexed record, or returns nil if that record is empty or too large.
    ///
    /// `destination` returns the ranges to fill for a key. They must outlive the template.
    init?(_ index: JSONMemberIndex, in text: Columns.Bytes, destination: (Columns.Bytes) -> Cells<JSONValueRange>?) {
        guard let record = index.records.last else { return nil }
        let members = index.members[Int(index.records.dropLast().last?.memberEnd ?? 0)..<Int(record.memberEnd)]
        guard let last = members.last, members.count <= Self.memberLimit else { return nil }
        var (bytes, separators, offset) = ([UInt8](), [Separator](), Int(record.start))
        for member in members {
            let count = Int(member.valueStart) - offset
            guard bytes.count + count <= Self.bytesLimit else { return nil }
            let values = destination(text[Int(member.keyStart)..<Int(member.keyEnd)])
            separators.append(Separator(offset: bytes.count, count: count, values: values))
            bytes += text[offset..<offset + count].array
            offset = Int(member.valueEnd)
        }
        guard let brace = (Int(last.valueEnd)..<text.count).prefix(8).first(where: { text[$0] == UInt8(ascii: "}") })
        else { return nil }
        self.separators = separators + [Separator(offset: bytes.count, count: brace + 1 - offset, values: nil)]
        self.example = Buffer(copying: bytes + text[offset..<brace + 1].array + [UInt8](repeating: 0, count: 8))
    }

    /// Locates the values of as many records as fit in a batch, and stores the offset of each record in `starts`.
    ///
    /// Returns nil unless each of these records matches the template and ends its line.
    func scan(_ text: Columns.Bytes, from start: Int, starts: Cells<Int32>) -> (count: Int, end: Int)? {
        let (example, separators) = (self.example.bytes, self.separators)
        let last = separators.count &- 1
        var (offset, row) = (start, 0)
        while offset < text.count, row < ColumnBatch.rowLimit {
            starts[row] = Int32(truncatingIfNeeded: offset)
            var lineEnd = 0
            for number in 0..<separators.count {
                let separator = separators[number]
                guard Self.matches(separator, of: example, text, at: offset) else { return nil }
                offset &+= separator.count
                guard number < last else { break }
                var end = Self.plainValueEnd(text, offset)
                if end < 0 {
                    if lineEnd == 0 { lineEnd = text.firstNewline(from: offset) ?? text.count }
                    end = JSONScan.valueEnd(text.engineBytes, offset, limit: lineEnd, depth: 1)
                    guard end >= 0, end < lineEnd else { return nil }
                }
                separator.values?[row] = JSONValueRange(
                    start: Int32(truncatingIfNeeded: offset),
                    end: Int32(truncatingIfNeeded: end)
                )
                offset = end
            }
            if offset < text.count, text[offset] == UInt8(ascii: "\r") { offset &+= 1 }
            if offset < text.count {
                guard text[offset] == UInt8(ascii: "\n") else { return nil }
                offset &+= 1
            }
            row &+= 1
        }
        return row > 0 ? (row, offset) : nil
    }

    @inline(__always)
    private static func matches(
        _ separator: Separator,
        of example: Columns.Bytes,
        _ text: Columns.Bytes,
        at offset: Int
    ) -> Bool {
        guard offset &+ separator.count <= text.count else { return false }
        var done = 0
        while true {
            let equal = unsafe weir_equal16(text.address(offset &+ done), example.address(separator.offset &+ done))
            let count = (~equal).trailingZeroBitCount
            guard done &+ count < separator.count else { return true }
            guard count == 16 else { return false }
            done &+= 16
        }
    }

    /// Returns the end of a positive integer or of a string without escapes, or -1 for any other value.
    @inline(__always)
    private static func plainValueEnd(_ text: Columns.Bytes, _ start: Int) -> Int {
        let first = UInt8(truncatingIfNeeded: text.word(at: start))
        let isString = first == UInt8(ascii: "\"")
        var end = start &+ 1
        guard isString else {
            guard first &- UInt8(ascii: "1") < 9 else { return -1 }
            let count = unsafe weir_digit_stops(text.address(end)).trailingZeroBitCount
            end &+= count
            guard count < 16, end < text.count else { return -1 }
            return text[end] == UInt8(ascii: ".") || text[end] | 0x20 == UInt8(ascii: "e") ? -1 : end
        }
        while end < text.count {
            let stops = unsafe weir_string_stops(text.address(end))
            guard stops != 0 else {
                end &+= 32
                continue
            }
            end &+= stops.trailingZeroBitCount
            return end < text.count && text[end] == UInt8(ascii: "\"") ? end &+ 1 : -1
        }
        return -1
    }
}

extension Columns.Bytes {
    @inline(__always) func address(_ offset: Int) -> UnsafePointer<UInt8> {
        unsafe (self.base + offset).assumingMemoryBound(to: UInt8.self)
    }
}
