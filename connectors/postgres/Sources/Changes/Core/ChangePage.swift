internal import Columns

/// The columns in the pages of one table, until its definition changes.
final class ChangeLayout: Sendable {
    /// The stand-in for an unchanged value, which cannot occur in text because it is not valid UTF-8.
    static let unchanged = Buffer(copying: [0xFF] + Array("the value is unchanged 9d41c7e2b6f85a30".utf8))

    let table: String
    let columns: [PostgresColumn]

    /// The position of each column in the server's messages, which have `width` columns.
    let positions: [Int]
    let width: Int

    /// The indexes of the columns that identify a row, which is empty if the table has no key.
    let key: [Int]

    /// Whether the changes become FluentAI records, which also need the old rows of a table with a key.
    let isForRecords: Bool

    init(table: String, columns: [PostgresColumn], positions: [Int], width: Int, key: [Int], isForRecords: Bool) {
        self.table = table
        self.columns = columns
        self.positions = positions
        self.width = width
        self.key = key
        self.isForRecords = isForRecords
    }
}

/// The meaning of a row in a page, as a letter.
enum ChangeKind: UInt8 {
    case read = 114
    case insert = 105
    /// The old row of the update that follows it in the same page.
    case old = 111
    case update = 117
    case delete = 100
    /// A deletion of which only the key is known.
    case deleteKey = 107
    case truncate = 116
}

/// Consecutive changes of one table.
///
/// An entry consists of its commit time, its length, its ``ChangeKind`` and a row in the text format of COPY.
struct ChangePage: Sendable {
    enum Content: Sendable {
        case memory(Buffer)
        /// A range of the batch's scratch file.
        case file(Range<Int64>)
    }

    static let headerBytes = 16

    /// The index of the table among those that share the slot.
    let member: Int
    let layout: ChangeLayout
    let count: Int
    var content: Content

    /// Passes each entry's commit time, and its kind followed by its row.
    @inline(__always) static func forEachEntry(in buffer: Buffer, _ body: (_ time: Int64, _ change: Bytes) -> Void) {
        let bytes = buffer.bytes
        var offset = 0
        while offset < bytes.count {
            let (time, start) = (Int64(bitPattern: bytes.word(at: offset)), offset + Self.headerBytes)
            offset = start + Int(bytes.word(at: offset + 8))
            body(time, bytes[start..<offset])
        }
        withExtendedLifetime(buffer) {}
    }
}

/// The incomplete page of one table.
struct PageBuilder {
    /// The size at which a page is complete.
    private static let bytesLimit = 256 << 10

    let member: Int
    let layout: ChangeLayout
    private var writer = TextWriter()
    private var count = 0

    init(member: Int, layout: ChangeLayout) {
        self.member = member
        self.layout = layout
    }

    /// Whether the page must be taken before another change, which can have two entries, is added.
    var isFull: Bool { self.count >= ColumnBatch.rowLimit - 1 || self.writer.count >= Self.bytesLimit }

    mutating func append(copyLine line: Bytes, time: Int64) throws(PostgresError) {
        let start = self.begin(.read)
        self.writer.append(line)
        try self.end(from: start, time: time)
    }

    /// Appends a row of a replication message.
    mutating func append(_ kind: ChangeKind, _ values: [LogValue], time: Int64) throws(PostgresError) {
        let (start, positions) = (self.begin(kind), self.layout.positions)
        for index in positions.indices {
            if index > 0 { self.writer.append(byte: 9) }
            let isOmitted = kind == .truncate || (kind == .deleteKey && !self.layout.key.contains(index))
            switch isOmitted ? .null : values[positions[index]] {
            case .null: self.writer.append("\\N")
            case .unchanged: self.writer.append(ChangeLayout.unchanged.bytes)
            case .text(let text): self.append(escaping: text)
            }
        }
        self.writer.append(byte: 10)
        try self.end(from: start, time: time)
    }

    @inline(__always) private mutating func append(escaping text: Bytes) {
        // The search needs padding, which only the copy has.
        let start = self.writer.count
        self.writer.append(text)
        let special = TextRows.nextSpecial(in: self.writer.bytes, from: start)
        guard special < self.writer.count else { return }
        self.writer.count = special
        for offset in special - start..<text.count {
            switch text[offset] {
            case 9: self.writer.append("\\t")
            case 10: self.writer.append("\\n")
            case 92: self.writer.append("\\\\")
            case let byte: self.writer.append(byte: byte)
            }
        }
    }

    private mutating func begin(_ kind: ChangeKind) -> Int {
        let start = self.writer.count
        if self.writer.reserve(ChangePage.headerBytes) { self.writer.count += ChangePage.headerBytes }
        self.writer.append(byte: kind.rawValue)
        return start
    }

    private mutating func end(from start: Int, time: Int64) throws(PostgresError) {
        guard !self.writer.isTooLong else { throw PostgresError("a row of \(self.layout.table) is larger than 1 GiB") }
        let header = unsafe UnsafeMutableRawPointer(self.writer.cells.base + start)
        unsafe header.storeBytes(of: time, as: Int64.self)
        unsafe header.storeBytes(of: self.writer.count - start - ChangePage.headerBytes, toByteOffset: 8, as: Int.self)
        self.count += 1
    }

    /// Removes and returns the entries, if there are any.
    mutating func take() -> ChangePage? {
        guard self.count > 0 else { return nil }
        let buffer = Buffer(byteCount: self.writer.count)
        unsafe buffer.base.copyMemory(from: self.writer.bytes.base, byteCount: self.writer.count)
        if self.writer.count > 2 * Self.bytesLimit { self.writer = TextWriter() }
        defer { (self.count, self.writer.count) = (0, 0) }
        return ChangePage(member: self.member, layout: self.layout, count: self.count, content: .memory(buffer))
    }
}
