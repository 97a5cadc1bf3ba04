internal import Columns
internal import ConnectorKit
internal import TableKit

/// The encoder of typed rows, which needs no connection and therefore runs in any process.
final class RowLineEncoder: RowEncoder, TableEncoder {
    /// The values of one column, as integers or as text.
    private struct Source {
        let integers: Cells<Int64>?
        let texts: Cells<TextView>
        let nulls: Cells<UInt8>?
    }

    /// The positions of the fields, with the key first, and the fields in that order.
    private let order: [Int]
    private let fields: [Field]
    private let keyCount: Int
    private let headers: (write: Buffer, delete: Buffer)
    private let summary: String
    private var lines: LineBuffer

    init(_ schema: RowSchema, summary: String, skipsErrors: Bool) {
        let count: Int = schema.isUpserted ? schema.primaryKey.count : 0
        self.order = schema.primaryKey + schema.fields.indices.filter { !schema.primaryKey.contains($0) }
        self.fields = self.order.map { schema.fields[$0] }
        let names = self.fields.map(\.name)
        self.headers = (
            LineLayout(action: count == 0 ? .append : .upsert, keyCount: count, names: names).header,
            LineLayout(action: .delete, keyCount: count, names: Array(names.prefix(count))).header
        )
        (self.keyCount, self.summary, self.lines) = (count, summary, LineBuffer(skipsErrors: skipsErrors))
    }

    func encode(_ changes: ChangeBatch, to block: OutputBlock) throws(QueryError) {
        try self.encode(changes, into: &self.lines)
        self.lines.append(to: block)
    }

    func encode(_ batch: ColumnBatch, to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        try self.encode(ChangeBatch(batch), into: &self.lines)
        try output(self.lines.text.bytes)
    }

    func finish(to output: (Bytes) throws(QueryError) -> Void) {}

    private func encode(_ changes: ChangeBatch, into lines: inout LineBuffer) throws(QueryError) {
        let rows = changes.rows.selecting(columns: self.order)
        let columns = try zip(rows.columns, self.fields).map { column, field throws(QueryError) in
            field.type.isInteger ? column : try Self.text(of: column, field.type)
        }
        defer { withExtendedLifetime(columns) {} }
        let sources = columns.map {
            Source(integers: $0.storage == .int64 ? $0.int64s : nil, texts: $0.values.cells(), nulls: $0.nullFlags)
        }
        let (weights, keyCount, headers) = (changes.weights?.int64s, self.keyCount, self.headers)
        lines.removeAll()
        do throws(PostgresError) {
            for row in 0..<rows.count {
                let weight = weights?[row] ?? 1
                guard weight > 0 || keyCount > 0 else {
                    throw PostgresError("a row cannot be deleted without a primary key")
                }
                for _ in 0..<(keyCount == 0 ? weight : 1) {
                    lines.beginRow(weight > 0 ? headers.write : headers.delete)
                    if let failed = self.append(
                        row,
                        of: sources,
                        count: weight > 0 ? sources.count : keyCount,
                        to: &lines.text
                    ) {
                        try self.reject(rows[row..<row + 1], at: failed, &lines)
                    } else {
                        try lines.endRow()
                    }
                }
            }
        } catch {
            throw error.queryError("write to \(self.summary)")
        }
    }

    /// Appends the first values of a row, and returns the position of one that cannot be written, if any.
    @inline(__always) private func append(
        _ row: Int,
        of sources: [Source],
        count: Int,
        to text: inout TextWriter
    ) -> Int? {
        for index in 0..<count {
            let source = sources[index]
            if index > 0 { text.append(byte: 9) }
            if source.nulls?[row] == 1 {
                guard index >= self.keyCount else { return index }
                text.append("\\N")
            } else if let integers = source.integers {
                text.append(integer: integers[row])
            } else if !text.append(copying: source.texts.bytes(at: row)) {
                return index
            }
        }
        return nil
    }

    private func reject(_ row: ColumnBatch, at position: Int, _ lines: inout LineBuffer) throws(PostgresError) {
        let values = zip(row.columns, self.fields).map { $0.isNull(0) ? nil : TextConversion.text(of: $0[0], $1.type) }
        let name = self.fields[position].name
        try lines.reject(
            Self.json(self.fields.map(\.name), values),
            because: values[position] == nil ? .nullKey(name) : .zeroByte(in: name)
        )
    }

    /// Returns a row as a JSON object of strings, for a message or a dead letter.
    static func json(_ names: [String], _ values: [String?]) -> String {
        let quote = { (text: String) in String(decoding: TextConversion.json(name: text), as: UTF8.self) }
        return "{" + zip(names, values).map { "\(quote($0)):\($1.map(quote) ?? "null")" }.joined(separator: ",") + "}"
    }

    /// Formats values as the server's input functions expect them.
    static func text(of column: Column, _ type: SQLType) throws(QueryError) -> Column {
        if type == .decimal(precision: SQLType.precisionLimit, scale: PostgresType.defaultScale) {
            // A numeric column without a declared scale would keep the trailing zeros.
            return PostgresColumn.shortening(TextConversion.format(column, type)) { number in
                var end = number.count
                while end > 0, number[end - 1] == UInt8(ascii: "0") { end -= 1 }
                return end > 0 && number[end - 1] == UInt8(ascii: ".") ? end - 1 : end
            }
        }
        guard case .list(let element) = type else { return TextConversion.format(column, type) }
        let elements = ListElements(of: column, element)
        let values = try self.text(of: elements.values, element)
        defer { withExtendedLifetime((elements, values)) {} }
        let (ends, texts, hasSubarrays) = (elements.ends.rows, values.texts, element.isList)
        return try Column.nested(count: column.count, nulls: column.nulls) { row, writer in
            let range = ends.range(at: row)
            writer.append("{")
            for index in range {
                if index > range.lowerBound { writer.append(",") }
                if values.isNull(index) {
                    writer.append("NULL")
                } else if hasSubarrays {
                    writer.append(texts.bytes(at: index))
                } else {
                    writer.append(element: texts.bytes(at: index))
                }
            }
            writer.append("}")
        }
    }
}
