internal import Columns
internal import ConnectorKit

/// A reader that finds the cells of a text format, without converting them.
protocol CellReader: AnyObject {
    func open(_ split: Split) throws(QueryError)

    /// Moves to the next records and returns their number, or 0 at the end of the split.
    func advance() throws(QueryError) -> Int

    /// Returns the text of the requested column at `position`, for all current records or the selected ones.
    func cells(_ position: Int, rows: Selection?) -> Column

    /// Returns the position of a current record in its resource.
    func offset(ofRow row: Int) -> Int64

    /// The position in the resource after the current records.
    var offset: Int64 { get }

    /// The field separator of the current resource, or 0 if the format has none.
    var separator: UInt8 { get }
    var consumedBytes: Int64 { get }
    var rejectedCount: Int64 { get }
}

/// The purpose for which a ``CellReader`` is used.
struct CellRequest {
    /// The indexes of the columns to read.
    var columns: [Int]

    /// Whether malformed records are skipped and counted.
    var skipsErrors: Bool

    /// Whether a field that the table lacks must be reported, because the query may have asked for all fields.
    var reportsUnknownFields = false

    /// Whether the reader collects a sample, so that it reports no warnings and may start at an approximate position.
    var isSampling = false

    /// The size of the blocks to read.
    var blockBytes: Int { self.isSampling ? 64 << 10 : 256 << 10 }

    /// The maximum size of one record in bytes.
    static let recordBytesLimit = 16 << 20
}

/// A text column under construction, whose NULL flags are allocated only if they are needed.
struct CellColumn {
    private var column: Column
    private let views: Cells<TextView>

    /// The storage for cells that differ from their bytes in the input.
    var arena = TextArena()

    init(capacity: Int) {
        self.column = Column(.bytes, count: capacity)
        self.views = self.column.texts
    }

    @inline(__always) func set(_ row: Int, _ view: TextView) { self.views[row] = view }

    mutating func setNull(_ row: Int) {
        if self.column.nulls == nil { self.column.nulls = Buffer(byteCount: self.column.count, isZeroed: true) }
        self.column.nullFlags?[row] = 1
        self.views[row] = TextView()
    }

    /// Returns the first `count` cells, which may point into `owners`.
    func finish(count: Int, owners: [Buffer]) -> Column {
        var column = self.column
        column.count = count
        column.owners = owners + self.arena.blocks
        return column
    }
}

extension Bytes {
    /// The bytes without surrounding spaces and tabs.
    var withoutBlanks: Bytes {
        var (start, end) = (0, self.count)
        while start < end, self[start] == 0x20 || self[start] == 0x09 { start += 1 }
        while end > start, self[end - 1] == 0x20 || self[end - 1] == 0x09 { end -= 1 }
        return self[start..<end]
    }

    func equals(_ other: [UInt8]) -> Bool {
        guard self.count == other.count else { return false }
        for index in 0..<self.count where self[index] != other[index] { return false }
        return true
    }

    @inline(__always) func isDigit(at index: Int) -> Bool { index < self.count && self[index] &- 0x30 < 10 }

    /// The start of the bytes, shortened for a message.
    var excerpt: String {
        let limit = 80
        let text = self[0..<min(self.count, limit)].string.map { $0.isNewline ? " " : $0 }
        return String(text) + (self.count > limit ? "…" : "")
    }
}
