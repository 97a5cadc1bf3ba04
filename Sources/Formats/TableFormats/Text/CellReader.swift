internal import Columns
internal import ConnectorKit

/// A reader that splits a text format into cells, without converting them to types.
protocol CellReader: AnyObject {
    func open(_ split: Split) throws(QueryError)

    /// Advances to the next batch of records and returns its size, or 0 at the end of the split.
    func advance() throws(QueryError) -> Int

    /// Returns the text of the requested column at `position`, for all current records or the selected ones.
    func cells(_ position: Int, rows: Selection?) -> Column

    /// Returns the file offset of a record in the current batch.
    func offset(ofRow row: Int) -> Int64

    /// Returns the text of a record in the current batch, without its line terminator.
    func record(ofRow row: Int) -> [UInt8]

    /// The skipped records that the caller has not removed yet, if the request keeps them.
    ///
    /// While there are any, ``advance()`` may return 0 before the end of the split.
    var rejections: [Rejection] { get set }

    /// The file offset after the current batch.
    var offset: Int64 { get }

    /// The field separator of the current file, or 0 if the format has none.
    var separator: UInt8 { get }
    var consumedBytes: Int64 { get }
    var rejectedCount: Int64 { get }
}

/// A malformed record that a reader has skipped.
struct Rejection {
    let offset: Int64
    let bytes: [UInt8]
    let reason: String
}

/// The settings for a ``CellReader``.
struct CellRequest {
    /// The indexes of the columns to read.
    var columns: [Int]

    /// Whether malformed records are skipped and counted.
    var skipsErrors: Bool

    /// Whether the skipped records are kept, to be written as dead letters.
    var keepsRejections: Bool = false

    /// The number of ``columns`` that the query uses, if the others are read only to find malformed records.
    var usedCount: Int?
    var usedColumns: ArraySlice<Int> { self.columns.prefix(self.usedCount ?? .max) }

    /// Whether to report fields that are not in the table's schema, because the query may have selected all columns.
    var reportsUnknownFields = false

    /// Whether the reader is only sampling, in which case it reports no warnings and may start at an approximate
    /// position.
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

    /// Returns the first `count` cells as a column.
    ///
    /// `owners` are the buffers that the cells may point into.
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

    /// A prefix of the bytes, for use in an error message.
    var excerpt: String {
        let limit = 80
        let text = self[0..<min(self.count, limit)].string.map { $0.isNewline ? " " : $0 }
        return String(text) + (self.count > limit ? "…" : "")
    }
}
