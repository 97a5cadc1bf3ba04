package import Columns
package import ConnectorKit
internal import Glibc
package import TableKit

/// A decoder for individual JSON or CSV records, which follows the same rules as the table's batch reader.
///
/// Isolation: one thread.
package final class TextRecordDecoder {
    /// The rows decoded from a batch of records.
    package struct Result {
        package var rows: ColumnBatch
        /// The index of each row's record, in ascending order.
        package var records: Selection
        /// The malformed records, in ascending order.
        package var malformed: [MalformedRecord]
    }

    private let columns: [TextColumn]
    private let outputCount: Int
    private let options: CellOptions
    private let cells: any RecordCellReader
    private var converters: [CellConverter] = []

    /// Creates a decoder for the given fields, or returns nil if any column of the table does not come from JSON or CSV
    /// text.
    ///
    /// With `checksAllFields`, the set of malformed records does not depend on the fields that a query reads. With
    /// `hasEpochDates`, a date may be a number of days since 1970.
    package init?(_ table: any Table, fields: [Int], checksAllFields: Bool, hasEpochDates: Bool = false) {
        guard let table = table as? TextTable else { return nil }
        let checked = fields + table.fields.indices.filter { checksAllFields && !fields.contains($0) }
        let request = CellRequest(columns: checked, skipsErrors: true, usedCount: fields.count)
        guard let cells = table.makeCellReader(request) as? any RecordCellReader else { return nil }
        var options = table.options
        options.hasEpochDates = hasEpochDates
        self.columns = checked.map { table.schema.columns[$0] }
        self.outputCount = fields.count
        self.options = options
        self.cells = cells
        self.resetConverters()
    }

    /// The keys of the records so far, or nil if the records are not JSON.
    package var seenKeys: SeenKeys? { (self.cells as? JSONCellReader)?.seen }

    package var isCSV: Bool { self.cells is CSVCellReader }

    /// Detects the layout of a CSV file, and returns the position of its first record.
    package func adoptLayout(of split: Split) throws(QueryError) -> Int64 {
        defer { self.resetConverters() }
        for column in self.columns.prefix(self.outputCount) { try column.checkIsUnambiguous() }
        return try (self.cells as? CSVCellReader)?.adoptLayout(of: split) ?? 0
    }

    /// Sets the header for subsequent CSV records.
    ///
    /// Nil means that their fields are in the table's column order.
    package func adoptHeader(_ header: Bytes?, of resource: String) throws(QueryError) {
        try (self.cells as? CSVCellReader)?.adoptHeader(header, of: resource)
        self.resetConverters()
    }

    private func resetConverters() {
        let separator = self.cells.separator
        self.converters = self.columns.map { CellConverter($0, options: self.options, separator: separator) }
    }

    /// Decodes at most `ColumnBatch.rowLimit` records.
    ///
    /// A blank record produces no row.
    package func decode(_ text: RecordText) throws(QueryError) -> Result {
        var parts: [(rows: ColumnBatch, records: Selection)] = []
        var malformed: [MalformedRecord] = []
        var next = 0
        while next < text.count {
            let records = try self.cells.read(text, next: &next, malformed: &malformed)
            if records.count > 0 { parts.append((try self.convert(records, malformed: &malformed), records)) }
        }
        if parts.count == 1, malformed.isEmpty {
            return Result(rows: parts[0].rows, records: parts[0].records, malformed: [])
        }
        var excluded: Set<Int> = []
        malformed = malformed.filter { excluded.insert($0.index).inserted }.sorted { $0.index < $1.index }
        var rows = BatchBuilder(self.columns.prefix(self.outputCount).map(\.field.type.storage))
        var records: [Int] = []
        for part in parts {
            let kept = (0..<part.records.count).filter { !excluded.contains(Int(part.records.rows[$0])) }
            rows.append(part.rows, Selection(kept))
            records += kept.map { Int(part.records.rows[$0]) }
        }
        return Result(rows: rows.batch, records: Selection(records), malformed: malformed)
    }

    private func convert(_ records: Selection, malformed: inout [MalformedRecord]) throws(QueryError) -> ColumnBatch {
        var columns: [Column] = []
        for (position, column) in self.columns.enumerated() {
            let cells = self.cells.cells(position, rows: nil)
            let (values, invalidRows) = try self.converters[position].convert(cells)
            for row in invalidRows {
                let text: Bytes = cells.texts.bytes(at: row)
                let option: String = column.spellingOption(for: text, self.options).map { " (\($0))" } ?? ""
                let reason: String = column.problem(with: text) + option
                malformed.append(MalformedRecord(Int(records.rows[row]), reason))
            }
            if position < self.outputCount { columns.append(values) }
        }
        return ColumnBatch(columns, count: records.count)
    }
}

extension TextColumn {
    func checkIsUnambiguous() throws(QueryError) {
        if let refusal = self.refusal { throw QueryError("ambiguous-input", refusal) }
    }

    /// Returns the advice for an invalid cell that may be a number or a date in another spelling.
    func spellingOption(for text: Bytes, _ options: CellOptions) -> String? {
        let type: SQLType = self.field.type
        guard text.count > 0, text.isDigit(at: 0) || text.isDigit(at: text.count - 1) else { return nil }
        let marks: [UInt8] = text.array.filter { !(0x30...0x39).contains($0) }
        if type.isNumeric, options.isLoose, marks.contains(UInt8(ascii: ",")) {
            return "set decimal_separator if its comma belongs to the number"
        }
        guard !text.startsWithDate, marks.count(where: "./- ".utf8.contains) >= 2 else { return nil }
        if type == .date { return "set dateformat for another spelling, as in '%d.%m.%Y'" }
        guard type == .timestamp || type == .timestamptz else { return nil }
        return "set timestampformat for another spelling, as in '%d.%m.%Y %H:%M'"
    }

    /// Returns the reason why a cell is invalid.
    func problem(with text: Bytes) -> String {
        let name = self.field.name
        guard text.count > 0 else { return "the column '\(name)' is declared NOT NULL, but has no value" }
        let subject = "'\(text.excerpt)' in the column '\(name)' is not "
        guard text.isUTF8 else { return subject + "valid UTF-8" }
        let origin = self.isInferred ? ", the type that was inferred from a sample" : ""
        return subject + "a valid \(self.field.type)\(origin)"
    }
}

extension Bytes {
    /// Returns the offset of the first newline at or after `start`.
    package func firstNewline(from start: Int) -> Int? {
        unsafe memchr(self.base + start, 0x0A, self.count &- start).map { unsafe UnsafeRawPointer($0) - self.base }
    }
}
