internal import Columns
internal import ConnectorKit
internal import Engine
internal import StreamFormats
internal import StreamQuery

/// The rows of a table that `on_error` skips in a stage, where their original records are no longer available.
final class SkippedRows {
    private let table: String
    private let fields: [Field]
    private let keys: [Int]
    private let deadLetters: OutputBlock?
    private var records: [RejectedRecord] = []

    init(of table: StreamInputTable, fields: [Int], deadLetters: OutputBlock?) {
        self.table = table.streaming.name
        self.fields = fields.map { table.fields[$0] }
        self.keys = table.streaming.primaryKey.compactMap(fields.firstIndex)
        self.deadLetters = table.onError == .skip ? nil : deadLetters
    }

    /// Skips the only row of a batch.
    func add(_ row: ColumnBatch, _ error: QueryError) throws(QueryError) {
        let record = RejectedRecord(
            place: RecordPlace(resource: self.table, offset: 0),
            bytes: self.deadLetters == nil ? [] : try self.json(Array(self.fields.indices), of: row),
            key: self.deadLetters == nil || self.keys.isEmpty ? nil : try self.json(self.keys, of: row),
            reason: error.message,
            range: nil
        )
        self.deadLetters?.append(record)
        self.records.append(record)
    }

    /// Returns the rows that were skipped since the last call.
    func takeRecords() -> [RejectedRecord] { exchange(&self.records, with: []) }

    private func json(_ columns: [Int], of row: ColumnBatch) throws(QueryError) -> [UInt8] {
        var text = Array("{".utf8)
        for column in columns {
            if text.count > 1 { text += ",".utf8 }
            text += TextConversion.json(name: self.fields[column].name) + ":".utf8
            let value = try TextConversion.json(row.columns[column], self.fields[column].type)
            if case .bytes(let bytes) = value[0] { text += bytes } else { text += "null".utf8 }
        }
        return text + "}".utf8
    }
}
