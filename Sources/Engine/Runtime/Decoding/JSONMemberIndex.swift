internal import CKernels

/// An index of the keys and values of consecutive JSON objects, for readers that convert whole columns.
///
/// The objects are validated, and each must be on one line.
package struct JSONMemberIndex {
    /// An object member, represented by the offsets of its key (without quotes) and its value in the text.
    package struct Member {
        package let keyStart: Int32
        package let keyEnd: Int32
        package let valueStart: Int32
        package let valueEnd: Int32
    }

    /// An indexed object, represented by its offset in the text and the index after its last member.
    package struct Record {
        package let start: Int32
        package let memberEnd: Int32
    }

    package private(set) var members: [Member] = []
    package private(set) var records: [Record] = []

    /// The offset at which the indexed objects end.
    package private(set) var end = 0

    /// The end offset of the invalid line that stopped indexing at ``end``, or nil if indexing did not fail.
    package private(set) var invalidLineEnd: Int?

    package init() {}

    /// Indexes up to `recordLimit` objects in `text`, which must be followed by ``JSONFieldExtractor/readAhead``
    /// readable bytes.
    package mutating func build(_ text: Bytes, from start: Int, recordLimit: Int) {
        self.members.removeAll(keepingCapacity: true)
        self.records.removeAll(keepingCapacity: true)
        self.invalidLineEnd = nil
        var offset = JSONScan.skipSpace(text, start, limit: text.count)
        var lineEnd = 0
        while offset < text.count, self.records.count < recordLimit {
            if offset >= lineEnd {
                lineEnd = unsafe offset + weir_find_byte(text.start + offset, UInt8(ascii: "\n"), text.count - offset)
            }
            let memberCount = self.members.count
            let end = self.readObject(text, offset, limit: lineEnd)
            guard end >= 0, end <= lineEnd else {
                self.members.removeLast(self.members.count - memberCount)
                self.invalidLineEnd = lineEnd
                break
            }
            self.records.append(Record(start: Int32(offset), memberEnd: Int32(self.members.count)))
            offset = JSONScan.skipSpace(text, end, limit: text.count)
        }
        self.end = offset
    }

    private mutating func readObject(_ text: Bytes, _ start: Int, limit: Int) -> Int {
        guard text[start] == UInt8(ascii: "{") else { return JSONScan.failure }
        var offset = JSONScan.skipSpace(text, start &+ 1, limit: limit)
        if text[offset] == UInt8(ascii: "}") { return offset &+ 1 }
        while offset < limit, text[offset] == UInt8(ascii: "\"") {
            let keyEnd = JSONScan.stringEnd(text, offset &+ 1, limit: limit)
            guard keyEnd >= 0 else { break }
            let colon = JSONScan.skipSpace(text, keyEnd, limit: limit)
            guard colon < limit, text[colon] == UInt8(ascii: ":") else { break }
            let valueStart = JSONScan.skipSpace(text, colon &+ 1, limit: limit)
            let valueEnd = JSONScan.valueEnd(text, valueStart, limit: limit, depth: 1)
            guard valueEnd >= 0, valueEnd < limit else { break }
            self.members.append(
                Member(
                    keyStart: Int32(truncatingIfNeeded: offset &+ 1),
                    keyEnd: Int32(truncatingIfNeeded: keyEnd &- 1),
                    valueStart: Int32(truncatingIfNeeded: valueStart),
                    valueEnd: Int32(truncatingIfNeeded: valueEnd)
                )
            )
            offset = JSONScan.skipSpace(text, valueEnd, limit: limit)
            if text[offset] == UInt8(ascii: "}") { return offset &+ 1 }
            guard text[offset] == UInt8(ascii: ",") else { break }
            offset = JSONScan.skipSpace(text, offset &+ 1, limit: limit)
        }
        return JSONScan.failure
    }
}
