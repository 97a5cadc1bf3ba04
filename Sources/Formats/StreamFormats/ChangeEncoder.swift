package import Columns
package import ConnectorKit
internal import Engine
internal import StreamQuery
internal import TableFormats
internal import TableKit

/// An encoder that turns the output of a sink stage into the records of its destination.
///
/// Isolation: one thread.
package final class ChangeEncoder {
    private let destination: StreamDestination
    private let records: RecordEncoding
    private let native: (any RowEncoder)?

    /// The maximum weight (multiplicity) of a row, which is the number of records written for it.
    private static let repetitionLimit: Int64 = 1 << 24

    init(_ destination: StreamDestination, mode: SinkMode, form: OutputForm, timeColumn: Int?) throws(QueryError) {
        var (layout, form, marksChanges) = (destination.layout, form, false)
        switch (destination.encoding, mode) {
        case (.records, .changes(let unique)) where layout.envelope != nil && layout.keyColumns.isEmpty:
            if !layout.metadata.values.contains(.key) { layout.keyColumns = unique ?? layout.valueColumns }
        case (.records, .changes), (.records, .upsert): marksChanges = destination.accepts == .anything
        case (.mapEntries, _): (layout.fields, form) = (layout.fields.map(MapEntries.stored), .messages)
        default: break
        }
        self.destination = destination
        self.records = try RecordEncoding(layout, form: form, marksChanges: marksChanges)
        self.native =
            if case .native(let appending, let updating) = destination.encoding {
                try (mode == .append ? appending : updating).makeEncoder()
            } else { nil }
        guard mode == .append, form == .messages else { return }
        self.records.ordering = OrderingTimes(layout.fields, declared: timeColumn)
    }

    /// Appends the records of a batch to a block.
    package func encode(_ batch: ChangeBatch, to block: OutputBlock) throws(QueryError) {
        guard batch.count > 0 else { return }
        guard let partitioning = self.destination.partitioning else { return try self.encodeRows(batch, to: block) }
        let records = OutputBlock()
        for (path, rows) in try partitioning.folders(of: batch.rows) {
            records.removeAll()
            try self.encodeRows(rows.count == batch.count ? batch : batch.gathered(rows), to: records)
            // One record carries all rows of a folder, and empty records keep the record count equal to the row count.
            unsafe Array(path.utf8).withUnsafeBytes { key in
                unsafe records.withBytes(from: 0) { unsafe block.append(key: key, value: $0, timestamp: nil) }
            }
            let counts = [Int](repeating: 0, count: records.count - 1)
            unsafe block.append(values: UnsafeRawBufferPointer(start: nil, count: 0), counts: counts, timestamp: .min)
        }
    }

    private func encodeRows(_ batch: ChangeBatch, to block: OutputBlock) throws(QueryError) {
        if case .nothing = self.destination.encoding { return }
        try self.checkNulls(in: batch)
        switch self.destination.encoding {
        case .nothing, .native: try self.native?.encode(batch, to: block)
        case .records: try self.records.encode(batch, to: block)
        case .parts:
            let stored = batch.rows.selecting(columns: self.destination.layout.valueColumns)
            try Self.appendBatches(ChangeBatch(stored, weights: batch.weights), to: block)
        case .mapEntries:
            var batch = batch
            var entries = MapEntries(keyCount: self.destination.primaryKey.count)
            let objects = OutputBlock()
            batch.rows.columns = try MapEntries.stored(batch.rows.columns, self.destination.fields)
            try self.records.encode(batch, to: objects)
            let text = Buffer(copying: unsafe objects.withBytes(from: 0) { unsafe Array($0) })
            defer { extendLifetime(text) }
            var start = 0
            for index in 0..<objects.count {
                let counts = unsafe objects.withRecord(index) { key, value, _ in unsafe (key?.count ?? 0, value?.count)
                }
                let middle = start + counts.0
                let value = counts.1.map { text.bytes[middle..<middle + $0] }
                try entries.append(key: text.bytes[start..<middle], value: value, to: block)
                start = middle + (counts.1 ?? 0)
            }
        }
    }

    /// Appends the rows of an append-only result, repeating each row according to its weight.
    private static func appendBatches(_ batch: ChangeBatch, to block: OutputBlock) throws(QueryError) {
        guard let weights = batch.weights?.int64s else { return TypedParts.append(batch.rows, to: block) }
        var rows = Selection(capacity: ColumnBatch.rowLimit)
        rows.count = 0
        for row in 0..<batch.count {
            try Self.checkRepetitions(weights[row])
            precondition(weights[row] >= 0, "a file must not be planned as the sink of a result that updates")
            for _ in 0..<weights[row] {
                if rows.count == ColumnBatch.rowLimit {
                    TypedParts.append(batch.rows.gathered(rows), to: block)
                    rows.count = 0
                }
                rows.rows[rows.count] = UInt32(row)
                rows.count += 1
            }
        }
        if rows.count > 0 { TypedParts.append(batch.rows.gathered(rows), to: block) }
    }

    static func checkRepetitions(_ weight: Int64) throws(QueryError) {
        guard weight.magnitude > Self.repetitionLimit else { return }
        let message = "cannot write a row that is repeated \(weight.magnitude) times in a single change"
        throw QueryError("too-many-rows", message, help: "group the result, and write the count of each row")
    }

    private func checkNulls(in batch: ChangeBatch) throws(QueryError) {
        for (column, field) in zip(batch.rows.columns, self.destination.fields)
        where !field.isNullable && column.nulls != nil {
            guard (0..<batch.count).contains(where: column.isNull) else { continue }
            let help = "add WHERE \(field.name) IS NOT NULL, or replace NULL with coalesce"
            throw QueryError(
                "not-null",
                "cannot write NULL to the column '\(field.name)', which is NOT NULL or a key",
                help: help
            )
        }
    }
}

/// A converter from rows to entries of a strongly consistent map.
///
/// The key of an entry is the value of the key column, or a list of values if there are several key columns. The
/// entry's value is a map of all columns.
private struct MapEntries: ~Copyable {
    private let keyCount: Int
    private var arena = Arena(limitBytes: 4 * StreamInputTable.recordBytesLimit)
    private var buffer = ByteBuffer()

    /// The number of decimal digits that a floating-point number always preserves.
    private static let exactDigitLimit = 15

    init(keyCount: Int) {
        self.keyCount = keyCount
    }

    /// Returns the field with its type replaced by the type in which it is stored.
    ///
    /// A decimal is stored as JSON if it may need to be written as a string to preserve its precision.
    static func stored(_ field: Field) -> Field {
        guard case .decimal(let precision, _) = field.type, precision > Self.exactDigitLimit else { return field }
        return Field(field.name, .json)
    }

    static func stored(_ columns: [Column], _ fields: [Field]) throws(QueryError) -> [Column] {
        try zip(columns, fields).map { column, field throws(QueryError) in
            guard Self.stored(field).type != field.type else { return column }
            let numbers = TextConversion.format(column, field.type)
            let strings = try TextConversion.json(numbers, .text)
            var result = numbers.gathered(Selection(range: 0..<numbers.count))
            for row in 0..<numbers.count where numbers.texts[row].count > Self.exactDigitLimit {
                result.texts[row] = strings.texts[row]
            }
            result.owners += strings.owners
            return result
        }
    }

    /// Appends a map entry for a key and a row, both given as JSON objects.
    ///
    /// If there is no row, the key is removed.
    mutating func append(key: Columns.Bytes, value: Columns.Bytes?, to block: OutputBlock) throws(QueryError) {
        self.arena.reset()
        self.buffer.removeAll()
        do {
            var text = self.keyCount == 1 ? [] : [UInt8(ascii: "[")]
            var cursor = TextCursor(key)
            while cursor.take("{") || cursor.take(",") {
                _ = (cursor.takeJSONValue(), cursor.take(":"))
                if text.count > 1 { text.append(UInt8(ascii: ",")) }
                text += cursor.takeJSONValue()?.array ?? []
            }
            let parts = Buffer(copying: text + (self.keyCount == 1 ? [] : [UInt8(ascii: "]")]))
            defer { extendLifetime(parts) }
            try ValueCodec.encodeKey(JSONReader.read(parts.bytes.engineBytes, in: &self.arena), into: &self.buffer)
            let keyEnd = self.buffer.count
            let row = try value.map { try JSONReader.read($0.engineBytes, in: &self.arena) }
            try ValueCodec.encode(row ?? .nil, into: &self.buffer)
            let bytes = unsafe Columns.Bytes(self.buffer.bytes.start, count: self.buffer.count)
            unsafe block.append(
                key: bytes[0..<keyEnd].buffer,
                value: bytes[keyEnd..<bytes.count].buffer,
                timestamp: nil
            )
        } catch {
            throw QueryError("invalid-value", "cannot write a row to a map: \(error)")
        }
    }
}
