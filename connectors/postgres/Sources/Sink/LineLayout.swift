internal import Columns
internal import ConnectorKit
internal import Glibc

/// The meaning of the lines that follow a header in the output of a job.
///
/// The output consists of rows in COPY's text format, with the key first, and of headers such as `\U1⇥id⇥name`: a
/// backslash, the action, the number of key columns, and the names. Checkpoints store it, so the format must not change.
struct LineLayout: Hashable {
    /// A letter that follows no backslash in a row.
    enum Action: UInt8 {
        case append = 0x41
        case delete = 0x44
        /// The removal of all rows, for which one empty line follows.
        case truncate = 0x54
        case upsert = 0x55
        /// Records that could not be encoded, each of which is a row of its text and the reason.
        case reject = 0x58
    }

    let action: Action
    var keyCount = 0
    var names: [String] = []

    var header: Buffer {
        var writer = TextWriter()
        writer.append(string: "\\\(Unicode.Scalar(self.action.rawValue))\(self.keyCount)")
        for name in self.names {
            writer.append("\t")
            writer.append(copying: name)
        }
        writer.append("\n")
        return withExtendedLifetime(writer) { Buffer(copying: writer.bytes.array) }
    }

    @inline(__always) static func isHeader(_ line: Bytes) -> Bool {
        line.count > 2 && line[0] == 92 && Action(rawValue: line[1]) != nil
    }

    /// Decodes the values of a line, which is too slow for every row.
    static func values(in line: Bytes) -> [String?] {
        var copy = line.array
        var values: [String?] = []
        _ = copy.popLast()
        for field in copy.split(separator: 9, omittingEmptySubsequences: false) {
            let buffer = Buffer(copying: field + [10])
            var offset = 0
            let text = withExtendedLifetime(buffer) {
                buffer.bytes[0..<TextRows.unescape(buffer.cells(), &offset)].string
            }
            values.append(field.elementsEqual("\\N".utf8) ? nil : text)
        }
        return values
    }
}

extension LineLayout {
    /// Parses a header, or returns nil if it is malformed.
    init?(header: Bytes) {
        let values = Self.values(in: header).map { $0 ?? "" }
        guard Self.isHeader(header), let action = Action(rawValue: header[1]),
            let keyCount = Int(values[0].dropFirst()),
            values.indices.contains(keyCount), (keyCount > 0) == (action == .upsert || action == .delete)
        else { return nil }
        self.init(action: action, keyCount: keyCount, names: Array(values.dropFirst()))
    }
}

/// A buffer in which an encoder builds its output.
struct LineBuffer {
    var text = TextWriter()

    /// The length of each record, which is a row together with the header before it, if any.
    private var counts: [Int] = []
    private var recordStart = 0
    private var header: Buffer?
    private let skipsErrors: Bool

    private static let rejection = LineLayout(action: .reject).header

    init(skipsErrors: Bool) { self.skipsErrors = skipsErrors }

    /// Starts a row, after a header unless the previous row has the same one.
    @inline(__always) mutating func beginRow(_ header: Buffer) {
        guard header !== self.header else { return }
        self.header = header
        self.text.append(header.bytes)
    }

    @inline(__always) mutating func endRow() throws(PostgresError) {
        self.text.append(byte: 10)
        guard !self.text.isTooLong else { throw PostgresError("a batch of rows is larger than 1 GiB") }
        self.counts.append(self.text.count &- self.recordStart)
        self.recordStart = self.text.count
    }

    /// Replaces the unfinished row with a rejection, or throws the error unless such rows are skipped.
    mutating func reject(_ record: String, because error: PostgresError) throws(PostgresError) {
        (self.text.count, self.header) = (self.recordStart, nil)
        guard self.skipsErrors else { throw error.refusing(record) }
        self.beginRow(Self.rejection)
        self.text.append(copying: record)
        self.text.append("\t")
        self.text.append(copying: error.message)
        try self.endRow()
    }

    /// Empties the buffer, so that the next row has a header and does not depend on earlier output.
    mutating func removeAll() {
        (self.text.count, self.recordStart, self.header) = (0, 0, nil)
        self.counts.removeAll(keepingCapacity: true)
    }

    func append(to block: OutputBlock) {
        unsafe block.append(
            values: UnsafeRawBufferPointer(start: self.text.bytes.base, count: self.text.count),
            counts: self.counts,
            timestamp: .min
        )
    }
}

extension PostgresError {
    /// The maximum number of a record's characters in a message.
    private static let excerptLimit = 300

    static func zeroByte(in column: String) -> PostgresError {
        PostgresError("the value of \(Quoted.name(column)) contains a zero byte, which PostgreSQL cannot store in text")
    }

    static func nullKey(_ column: String) -> PostgresError {
        PostgresError("the key column \(Quoted.name(column)) is NULL")
    }

    /// Returns this error as the reason for which a record fails the job.
    func refusing(_ record: String) -> PostgresError {
        let advice =
            "to skip such rows, set on_error = 'skip' or dead_letter_table on the sink (:on-error or :dead-letter-table)"
        let excerpt = record.prefix(Self.excerptLimit) + (record.count > Self.excerptLimit ? "…" : "")
        if self.code == Self.undefinedColumn { return PostgresError("\(self.message), in \(excerpt)", help: self.help) }
        return PostgresError(
            "\(self.message), in \(excerpt)",
            help: self.help.isEmpty ? advice : "\(self.help); \(advice)"
        )
    }
}

extension TextWriter {
    /// Appends padded text as a value of COPY, or returns false if it contains a zero byte.
    @inline(__always) mutating func append(copying text: Bytes) -> Bool {
        var start = 0
        while case let end = TextRows.nextSpecial(in: text, from: start), end < text.count {
            self.append(text[start..<end])
            switch text[end] {
            case 0: return false
            case 9: self.append("\\t")
            case 10: self.append("\\n")
            case 13: self.append("\\r")
            case 92: self.append("\\\\")
            default: self.append(byte: text[end])
            }
            start = end &+ 1
        }
        self.append(text[start..<text.count])
        return true
    }

    /// Appends a name or a message as a value of COPY, without any zero bytes.
    mutating func append(copying text: String) {
        let buffer = Buffer(copying: text.utf8.filter { $0 != 0 })
        _ = self.append(copying: buffer.bytes)
        withExtendedLifetime(buffer) {}
    }

    /// Appends text as a quoted element of an array.
    mutating func append(element text: Bytes) {
        self.append("\"")
        for index in 0..<text.count {
            if text[index] == 34 || text[index] == 92 { self.append(byte: 92) }
            self.append(byte: text[index])
        }
        self.append("\"")
    }

    mutating func append(buffer: UnsafeRawBufferPointer) {
        if let base = buffer.baseAddress { self.append(unsafe Bytes(base, count: buffer.count)) }
    }

    mutating func append(_ block: OutputBlock, from first: Int = 0) {
        unsafe block.withBytes(from: first) { unsafe self.append(buffer: $0) }
    }

    mutating func removeFirst(_ count: Int) {
        unsafe UnsafeMutableRawPointer(self.cells.base).copyMemory(
            from: self.cells.base + count,
            byteCount: self.count - count
        )
        self.count -= count
    }
}

extension Bytes {
    /// Returns the offset after the next newline, or nil if there is none.
    @inline(__always) func lineEnd(from start: Int) -> Int? {
        guard let found = unsafe memchr(self.base + start, 10, self.count &- start) else { return nil }
        return unsafe UnsafeRawPointer(found) - self.base + 1
    }
}
