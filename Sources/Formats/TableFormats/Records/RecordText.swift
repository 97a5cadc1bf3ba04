package import Columns
internal import TableKit

/// A buffer of already delimited records, such as messages, each followed by a newline.
package struct RecordText {
    /// The number of padding bytes after the content, enough for the widest load that any scanner performs.
    private static let readAhead = 128

    private(set) var buffer: Buffer
    package private(set) var byteCount = 0
    /// The offset after the newline of each record.
    private(set) var ends: [Int] = []

    /// Creates an empty list, which grows if its records exceed the expected size.
    package init(expectedBytes: Int) {
        self.buffer = Buffer(byteCount: expectedBytes + Self.readAhead)
    }

    package var count: Int { self.ends.count }

    /// The bytes of a record, without the newline.
    package subscript(record: Int) -> Bytes {
        self.buffer.bytes[self.start(of: record)..<self.ends[record] &- 1]
    }

    func start(of record: Int) -> Int { record == 0 ? 0 : self.ends[record &- 1] }

    package mutating func append(_ record: Bytes) {
        let end = self.byteCount &+ record.count &+ 1
        if end &+ Self.readAhead > self.buffer.byteCount {
            let larger = Buffer(byteCount: 2 * end + Self.readAhead)
            unsafe larger.base.copyMemory(from: self.buffer.base, byteCount: self.byteCount)
            self.buffer = larger
        }
        unsafe (self.buffer.base + self.byteCount).copyMemory(from: record.base, byteCount: record.count)
        self.buffer.cells(UInt8.self)[end &- 1] = UInt8(ascii: "\n")
        self.byteCount = end
        self.ends.append(end)
    }

    /// Creates a list from the first lines of the given text, using a single copy.
    ///
    /// It stops after `limit` lines, or after the line that reaches `bytesLimit` bytes.
    package init(linesOf text: Bytes, limit: Int, bytesLimit: Int) {
        var (ends, end) = ([Int](), 0)
        while end < min(text.count, bytesLimit), ends.count < limit {
            end = (text.firstNewline(from: end) ?? text.count) &+ 1
            ends.append(end)
        }
        self.init(expectedBytes: end)
        unsafe self.buffer.base.copyMemory(from: text.base, byteCount: min(end, text.count))
        if end > 0 { self.buffer.cells(UInt8.self)[end - 1] = UInt8(ascii: "\n") }
        (self.byteCount, self.ends) = (end, ends)
    }

    /// Appends a JSON value as one line.
    ///
    /// Each newline is replaced by a carriage return, which JSON allows in the same places.
    package mutating func append(json: Bytes) {
        var offset = self.byteCount
        self.append(json)
        let line = self.buffer.bytes[0..<self.byteCount &- 1]
        while let found = line.firstNewline(from: offset) {
            self.buffer.cells(UInt8.self)[found] = UInt8(ascii: "\r")
            offset = found
        }
    }

    /// Returns the offset of each record, given that the first one starts at `base`.
    package func offsets(from base: Int) -> Selection {
        var offsets = Selection(capacity: self.count)
        let rows = offsets.rows
        for record in 0..<self.count { rows[record] = UInt32(truncatingIfNeeded: base &+ self.start(of: record)) }
        offsets.count = self.count
        return offsets
    }

    /// Zeroes the padding after the content, which scanners may read.
    func terminate() {
        unsafe (self.buffer.base + self.byteCount).initializeMemory(as: UInt8.self, repeating: 0, count: Self.readAhead)
    }
}

/// A ``CellReader`` that can also read already delimited records, such as messages.
protocol RecordCellReader: CellReader {
    /// Reads the next rows, starting at record `next`, and returns each row's record index.
    ///
    /// It always advances `next` by at least one record.
    func read(_ text: RecordText, next: inout Int, malformed: inout [MalformedRecord]) throws(QueryError) -> Selection
}
