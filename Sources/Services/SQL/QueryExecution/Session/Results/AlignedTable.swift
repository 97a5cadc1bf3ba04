internal import Columns
internal import CoreTypes

/// An encoder that formats a result as a table with aligned columns, followed by its row count.
///
/// An abbreviated table buffers only the rows that it shows. A full table computes its column widths from the first
/// rows and streams the rest, widening a column if a later value needs it.
final class AlignedTable: TableEncoder {
    /// The number of rows that are sampled to determine the initial column widths of a full table.
    private static let sampleRowLimit = 10_000

    /// The maximum size in bytes of the rows sampled for column widths.
    private static let sampleBytesLimit = 16 << 20

    /// The maximum padded width of a column.
    ///
    /// A longer value does not widen the column for the other rows.
    private static let paddingLimit = 500

    /// The minimum width to which text is truncated to make space for more columns.
    private static let textWidthMinimum = 16

    private let fields: [Field]
    private let rowLimit: Int?
    private let widthLimit: Int?
    /// Whether each batch is written immediately, because the next one may arrive much later.
    private let isLive: Bool
    private var rows: [[TableCell]] = []
    private var lastRows: [[TableCell]] = []
    private var sampleBytes = 0
    private var rowCount = 0

    /// The width of each column that is shown, or nil until the header has been written.
    private var widths: [Int]?

    /// Creates an encoder that shows at most `rowLimit` rows, in lines of at most `widthLimit` columns.
    init(_ fields: [Field], rowLimit: Int?, widthLimit: Int?, isLive: Bool = false) {
        self.isLive = isLive
        self.fields = fields
        self.rowLimit = rowLimit
        self.widthLimit = widthLimit
    }

    func encode(_ batch: ColumnBatch, to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        self.rowCount += batch.count
        if let limit = self.rowLimit {
            let first = min(batch.count, (limit + 1) / 2 - self.rows.count)
            self.rows += self.cells(of: batch, rows: 0..<first)
            self.lastRows += self.cells(of: batch, rows: max(first, batch.count - limit / 2)..<batch.count)
            self.lastRows = self.lastRows.suffix(limit / 2)
            return
        }
        self.rows += self.cells(of: batch, rows: 0..<batch.count)
        self.sampleBytes += batch.columns.reduce(0) { $0 + $1.outOfLineByteCount + 16 * $1.count }
        guard self.isLive || self.rowCount > Self.sampleRowLimit || self.sampleBytes > Self.sampleBytesLimit else {
            return
        }
        try Buffer(copying: self.takeLines()).pass(to: output)
    }

    func finish(to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        let shownCount = self.rowLimit.map { min($0, self.rowCount) } ?? self.rowCount
        if shownCount < self.rowCount { self.rows.append(self.fields.map { _ in .ellipsis }) }
        self.rows += self.lastRows
        let lines = self.takeLines()
        var footer = "\(Quantity.exact(Int64(self.rowCount))) \(self.rowCount == 1 ? "row" : "rows")"
        if shownCount < self.rowCount { footer += ", \(shownCount) shown" }
        if let count = self.widths?.count, count < self.fields.count {
            footer += "; \(count) of \(self.fields.count) columns shown"
        }
        try Buffer(copying: lines + "(\(footer))\n".utf8).pass(to: output)
    }

    /// Formats a single batch as a complete table, and returns the header and row lines.
    func lines(of batch: ColumnBatch) -> [String] {
        self.rows = self.cells(of: batch, rows: 0..<batch.count)
        return self.takeLines().split(separator: UInt8(ascii: "\n")).map { String(decoding: $0, as: UTF8.self) }
    }

    private func cells(of batch: ColumnBatch, rows: Range<Int>) -> [[TableCell]] {
        guard !rows.isEmpty else { return [] }
        let texts = zip(batch[rows].columns, self.fields).map { column, field in
            // The printer has already formatted the numbers that it trims.
            field.type.isNumeric && column.storage == .bytes ? column : TextConversion.format(column, field.type)
        }
        return (0..<rows.count).map { row in texts.map { $0.isNull(row) ? .null : TableCell($0.texts.bytes(at: row)) } }
    }

    /// Formats the buffered rows, preceded by the header if it has not been written.
    private func takeLines() -> [UInt8] {
        var text: [UInt8] = []
        let names = self.fields.map { TableCell($0.name) }
        var widths = self.widths ?? names.map(\.width)
        if self.widths == nil || self.widthLimit == nil {
            for row in self.rows {
                for index in widths.indices {
                    widths[index] = max(widths[index], min(row[index].width, Self.paddingLimit))
                }
            }
        }
        if self.widths == nil {
            if let limit = self.widthLimit { widths = self.fitted(widths, into: limit) }
            self.append(names, widths, to: &text)
            text += (widths.map { String(repeating: "-", count: $0 + 2) }.joined(separator: "+") + "\n").utf8
        }
        for row in self.rows { self.append(row, widths, to: &text) }
        (self.widths, self.rows) = (widths, [])
        return text
    }

    /// Narrows the widest text columns, and omits the last columns if that is not enough.
    ///
    /// Numbers and times are never truncated, because a partial value would be misleading.
    private func fitted(_ widths: [Int], into limit: Int) -> [Int] {
        func narrowed(to cap: Int, count: Int) -> [Int] {
            (0..<count).map { self.isTruncatable($0) ? min(widths[$0], cap) : widths[$0] }
        }
        func fits(_ widths: [Int]) -> Bool {
            widths.reduce(0) { $0 + $1 + 3 } + (widths.count < self.fields.count ? 2 : -1) < limit
        }
        var count = min(widths.count, max(limit, 1))
        while count > 1, !fits(narrowed(to: Self.textWidthMinimum, count: count)) { count -= 1 }
        var cap = max(limit, Self.textWidthMinimum)
        while cap > Self.textWidthMinimum, !fits(narrowed(to: cap, count: count)) { cap -= 1 }
        return narrowed(to: cap, count: count)
    }

    private func isTruncatable(_ index: Int) -> Bool {
        self.widthLimit != nil && self.fields[index].type.storage == .bytes
    }

    private func append(_ row: [TableCell], _ widths: [Int], to text: inout [UInt8]) {
        let space = UInt8(ascii: " ")
        for (index, width) in widths.enumerated() {
            let cell = self.isTruncatable(index) ? row[index].truncated(to: width) : row[index]
            let padding = repeatElement(space, count: max(0, width - cell.width))
            let isRightAligned = self.fields[index].type.isNumeric
            text += index == 0 ? [space] : [space, UInt8(ascii: "|"), space]
            if isRightAligned { text += padding }
            text += cell.bytes
            if !isRightAligned, index + 1 < self.fields.count { text += padding }
        }
        if widths.count < self.fields.count { text += " | …".utf8 }
        text.append(UInt8(ascii: "\n"))
    }
}

extension Buffer {
    /// Passes the array's bytes to a function, keeping them alive until it returns.
    func pass(to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) { try output(self.bytes) }
}
