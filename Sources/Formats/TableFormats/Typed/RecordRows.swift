package import Columns
internal import Engine
internal import TableKit

/// A converter from the JSON lines of a FluentAI job to typed rows.
///
/// A line is either a record, or the key and the value of a result.
package final class RecordRows {
    private let fields: [Field]
    private let summary: String
    private let names: [[UInt8]]
    private let defaults: [FieldDefaults]
    private var completed = TextWriter()
    private var lines = JSONMemberIndex()
    private var object = JSONMemberIndex()
    private var unescaped = Arena(limitBytes: 1 << 30)

    /// The JSON text of each column in the current result.
    private var row: [Columns.Bytes?]

    /// Creates a converter, for which a string such as `\x00ff` in a column of bytes is hexadecimal.
    package init(_ fields: [Field], summary: String, schema: RecordSchema? = nil) {
        self.defaults = fields.map { FieldDefaults($0.type, path: [$0.name], in: schema?.defaults ?? [:]) }
        self.fields = fields
        self.summary = summary
        self.names = fields.map { Array($0.name.utf8) }
        self.row = fields.map { _ in nil }
    }

    /// Converts whole lines, and calls `body` with each batch of rows.
    package func convert(_ bytes: [UInt8], _ body: (ColumnBatch) throws(QueryError) -> Void) throws(QueryError) {
        let buffer = Buffer(byteCount: bytes.count + JSONFieldExtractor.readAhead, isZeroed: true)
        unsafe UnsafeMutableRawBufferPointer(start: buffer.base, count: bytes.count).copyBytes(from: bytes)
        var start = 0
        while start < bytes.count {
            self.lines.build(buffer.bytes[0..<bytes.count].engineBytes, from: start, recordLimit: ColumnBatch.rowLimit)
            guard self.lines.invalidLineEnd == nil else {
                throw self.error("a record is not a map, or is nested too deeply", help: "write a map for each row")
            }
            start = self.lines.end
            if !self.lines.records.isEmpty { try body(self.batch(in: buffer)) }
        }
    }

    private func error(_ problem: String, help: String = "") -> QueryError {
        QueryError("invalid-value", "cannot write to '\(self.summary)': \(problem)", help: help)
    }

    private func batch(in buffer: Buffer) throws(QueryError) -> ColumnBatch {
        let (records, members, fields) = (self.lines.records, self.lines.members, self.fields)
        var cells = fields.map { _ in CellColumn(capacity: records.count) }
        var first = 0
        for (number, record) in records.enumerated() {
            let parts = members[first..<Int(record.memberEnd)]
            first = parts.endIndex
            for index in self.row.indices { self.row[index] = nil }
            if self.isPair(parts, in: buffer.bytes) {
                // Named fields are placed first, so that the other values fill the remaining columns.
                for part in parts where self.isRecord(part.value(in: buffer.bytes)) {
                    try self.placeFields(self.object.members[...], in: part.value(in: buffer.bytes))
                }
                for (index, part) in parts.enumerated() {
                    try self.place(part.value(in: buffer.bytes), isLast: index == parts.count - 1)
                }
            } else {
                try self.placeFields(parts, in: buffer.bytes)
            }
            for index in fields.indices {
                let view = try self.cell(at: index, in: &cells[index].arena)
                if let view { cells[index].set(number, view) } else { cells[index].setNull(number) }
            }
        }
        var columns: [Column] = []
        for (cells, field) in zip(cells, fields) {
            columns.append(try self.converted(cells.finish(count: records.count, owners: [buffer]), to: field))
        }
        return ColumnBatch(columns, count: records.count)
    }

    /// Returns whether the members of a line are the key and the value of a result, rather than the fields of a record.
    ///
    /// A record may also start with fields named `key` and `value`. The line is treated as a record if every member
    /// fits the column of the same name.
    private func isPair(_ members: ArraySlice<JSONMemberIndex.Member>, in text: Columns.Bytes) -> Bool {
        let first = members.startIndex
        guard members.count >= 2, members[first].key(in: text).equals(Columns.Bytes("key")),
            members[first + 1].key(in: text).equals(Columns.Bytes("value"))
        else { return false }
        return members.contains { member in
            guard let column = self.column(named: member.key(in: text)) else { return true }
            let start = member.value(in: text)[0]
            return (start == UInt8(ascii: "{") || start == UInt8(ascii: "[")) && !self.fields[column].takesJSON
        }
    }

    /// The first column that has no value yet.
    private var nextColumn: Int? { self.row.firstIndex { $0 == nil } }

    /// Returns whether a value is a map whose fields should be written as columns, which requires at least one field to
    /// match a column.
    private func isRecord(_ value: Columns.Bytes) -> Bool {
        guard value[0] == UInt8(ascii: "{") else { return false }
        self.object.build(value.engineBytes, from: 0, recordLimit: 1)
        guard self.fields.contains(where: { $0.takesJSON }) else { return true }
        return self.object.members.contains { self.column(named: $0.key(in: value)) != nil }
    }

    private func column(named key: Columns.Bytes) -> Int? {
        if let index = self.names.firstIndex(where: key.equals) { return index }
        defer { self.unescaped.reset() }
        return JSONText.unescaped(key.engineBytes, in: &self.unescaped).flatMap {
            self.names.firstIndex(of: $0.text.array)
        }
    }

    private func placeFields(_ members: ArraySlice<JSONMemberIndex.Member>, in text: Columns.Bytes) throws(QueryError) {
        for member in members {
            let key = member.key(in: text)
            guard let column = self.column(named: key) else {
                throw self.error(
                    "the field '\(key.excerpt)' has no matching column",
                    help: "add it to :columns, or remove it"
                )
            }
            self.row[column] = member.value(in: text)
        }
    }

    /// Writes a key or value that is not a record to the next empty column.
    ///
    /// Each element of a list gets its own column.
    private func place(_ value: Columns.Bytes, isLast: Bool) throws(QueryError) {
        guard !self.isRecord(value) else { return }
        guard let next = self.nextColumn else {
            // A key needs no column if it is nil or duplicates a field of the value.
            if value[0] == UInt8(ascii: "n") || !isLast && self.row.contains(where: { $0?.equals(value) == true }) {
                return
            }
            throw self.error("there is no column for \(value.excerpt)", help: "add one to :columns")
        }
        guard value[0] == UInt8(ascii: "["), !self.fields[next].takesJSON else {
            self.row[next] = value
            return
        }
        var start = 1
        while start < value.count - 1 {
            let end = JSONScan.valueEnd(value.engineBytes, start, limit: value.count, depth: 1)
            guard end > start, end < value.count, let column = self.nextColumn else {
                throw self.error(
                    "there are too few columns for \(value.excerpt)",
                    help: "add one column for each element"
                )
            }
            self.row[column] = value[start..<end]
            start = end + 1
        }
    }

    /// Returns the cell of a column in the current row, in which omitted fields have their default values.
    private func cell(at index: Int, in arena: inout TextArena) throws(QueryError) -> TextView? {
        guard let value = self.row[index] ?? self.defaults[index].value?.bytes else { return nil }
        guard self.defaults[index].hasNested, value[0] != UInt8(ascii: "n") else {
            return try self.cell(value, of: self.fields[index], in: &arena)
        }
        self.completed.count = 0
        self.defaults[index].complete(value, to: &self.completed)
        guard !self.completed.isTooLong else {
            throw self.error("a value of the column '\(self.fields[index].name)' is too long")
        }
        return arena.store(self.completed.bytes)
    }

    /// Returns the text to parse for a cell, or nil for NULL.
    private func cell(
        _ value: Columns.Bytes,
        of field: Field,
        in arena: inout TextArena
    ) throws(QueryError) -> TextView? {
        guard value[0] != UInt8(ascii: "n") else { return nil }
        guard !field.takesJSON else { return TextView(padded: value) }
        guard value[0] != UInt8(ascii: "\"") else {
            defer { self.unescaped.reset() }
            let content = value[1..<value.count - 1]
            guard let text = JSONText.unescaped(content.engineBytes, in: &self.unescaped)?.text else {
                throw self.error("a value of the column '\(field.name)' is too long")
            }
            return unsafe arena.store(Columns.Bytes(text.start, count: text.count))
        }
        guard field.type == .date || field.type == .timestamptz || field.type == .timestamp || field.type == .time
        else {
            // A float without a fraction is a valid integer.
            let isWhole = field.type.isInteger && value.count > 2 && value.word(at: value.count - 2) & 0xFFFF == 0x302E
            return TextView(padded: isWhole ? value[0..<value.count - 2] : value)
        }
        // The marker distinguishes a number of milliseconds from a date string.
        let output = arena.reserve(value.count + 1)
        output[0] = Self.numberMarker
        for index in 0..<value.count { output[index + 1] = value[index] }
        return arena.commit(value.count + 1)
    }

    /// A byte that never occurs in UTF-8.
    private static let numberMarker: UInt8 = 0xFF

    private func converted(_ cells: Column, to field: Field) throws(QueryError) -> Column {
        if field.type == .bytea {
            return try .nested(count: cells.count, nulls: cells.nulls) { row, writer in
                let text = cells.texts.bytes(at: row)
                guard text.isHexLiteral else { return writer.append(text) }
                func digit(_ index: Int) -> UInt8 { TextCursor.hexValue(text[index]) ?? 0 }
                for index in stride(from: 2, to: text.count, by: 2) {
                    writer.append(byte: digit(index) << 4 | digit(index + 1))
                }
            }
        }
        if field.type == .text || field.takesJSON, !field.type.leaves.contains(.bytea) {
            for row in 0..<cells.count where !cells.isNull(row) && !cells.texts.bytes(at: row).isUTF8 {
                let help = "give its source an encoding, such as :encoding \"windows-1252\", or use a column of bytes"
                throw self.error("a value of the column '\(field.name)' is not valid UTF-8", help: help)
            }
        }
        guard field.type.storage != .bytes || field.type.isNested else { return cells }
        var values =
            field.type.isNested
            ? try NestedParser.parse(cells, as: field.type, .json, isLenient: true)
            : try TextConversion.parse(cells, as: field.type, isLenient: true)
        guard values.nulls != nil else { return values }
        let range = field.type == .time ? 0..<Interval.dayMicroseconds / 1_000 : Self.millisecondRange
        for row in 0..<cells.count where values.isNull(row) && !cells.isNull(row) {
            var text = cells.texts.bytes(at: row)
            let isNumber = text.count > 0 && text[0] == Self.numberMarker
            if isNumber { text = text[1..<text.count] }
            guard isNumber, let microseconds = Self.microseconds(text.string, in: range) else {
                let problem = "'\(text.excerpt)' is not a valid \(field.type) for the column '\(field.name)'"
                throw self.error(problem, help: "change the value, or the type in :columns")
            }
            let day = Interval.dayMicroseconds
            values.int64s[row] =
                field.type == .date ? microseconds / day - (microseconds % day < 0 ? 1 : 0) : microseconds
        }
        values.nulls = cells.nulls
        return values
    }

    private static func microseconds(_ milliseconds: String, in range: Range<Int64>) -> Int64? {
        if let whole = Int64(milliseconds) { return range.contains(whole) ? whole * 1_000 : nil }
        guard let time = Double(milliseconds).flatMap(RecordTime.microseconds) else { return nil }
        return time >= range.lowerBound * 1_000 && time < range.upperBound * 1_000 ? time : nil
    }

    /// The range of timestamps from the year 1 to the year 9999, in milliseconds.
    private static let millisecondRange: Range<Int64> = -62_135_596_800_000..<253_402_300_800_000
}

extension JSONMemberIndex.Member {
    fileprivate func key(in text: Columns.Bytes) -> Columns.Bytes { text[Int(self.keyStart)..<Int(self.keyEnd)] }
    fileprivate func value(in text: Columns.Bytes) -> Columns.Bytes { text[Int(self.valueStart)..<Int(self.valueEnd)] }
}

extension Field {
    fileprivate var takesJSON: Bool { self.type == .json || self.type.isNested }
}
