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
    /// The encoded rows of a batch.
    private struct Records {
        let text: Columns.Bytes
        var starts = [0]

        init(_ text: Columns.Bytes, lengths: [Int]) {
            self.text = text
            for length in lengths { self.starts.append(self.starts[self.starts.count - 1] &+ length) }
        }

        /// The encoded record for a row, without the trailing newline.
        subscript(row: Int) -> Columns.Bytes { self.text[self.starts[row]..<self.starts[row &+ 1] &- 1] }
    }

    private let destination: StreamDestination
    private let form: OutputForm
    /// The columns that identify a row, which form the key of its message.
    private let keys: [Int]
    /// Whether each record starts with a column that marks the row as added or retracted.
    private let marksChanges: Bool
    private let values: TextRecordEncoder
    private let keyEncoder: TextRecordEncoder
    private let native: (any RowEncoder)?
    private var scratch: [UInt8] = []

    /// The maximum weight (multiplicity) of a row, which is the number of records written for it.
    private static let repetitionLimit: Int64 = 1 << 24

    init(_ destination: StreamDestination, mode: SinkMode, form: OutputForm) throws(QueryError) {
        var (fields, keys, marksChanges) = (destination.fields, destination.primaryKey, false)
        switch (destination.encoding, mode) {
        case (.debezium, .changes(let unique)) where keys.isEmpty: keys = unique ?? Array(fields.indices)
        case (.rows, .changes), (.rows, .upsert): marksChanges = destination.accepts == .anything
        case (.mapEntries, _): fields = fields.map(MapEntries.stored)
        default: break
        }
        self.destination = destination
        self.native = if case .native(let sink) = destination.encoding { try sink.makeEncoder() } else { nil }
        self.form = form
        self.keys = keys
        self.marksChanges = marksChanges
        let values = destination.valueColumns.map {
            destination.spacedColumns.contains($0) ? Field(fields[$0].name, .text) : fields[$0]
        }
        self.values = try destination.makeRecordEncoder((marksChanges ? [Field("op", .text)] : []) + values, true)
        self.keyEncoder = try destination.makeRecordEncoder(keys.map { fields[$0] }, false)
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
        var rows = batch.rows
        switch self.destination.encoding {
        case .nothing: return
        case .mapEntries: rows.columns = try MapEntries.stored(rows.columns, self.destination.fields)
        case .rows, .debezium, .parts, .native: break
        }
        try self.checkNulls(in: batch)
        if let native = self.native { return try native.encode(batch, to: block) }
        if case .parts = self.destination.encoding {
            let stored = rows.selecting(columns: self.destination.valueColumns)
            return try Self.appendBatches(ChangeBatch(stored, weights: batch.weights), to: block)
        }
        let keyRows = rows.selecting(columns: self.keys)
        for column in self.destination.spacedColumns {
            rows.columns[column] = TextConversion.format(rows.columns[column], .timestamp)
        }
        rows = rows.selecting(columns: self.destination.valueColumns)
        if self.marksChanges {
            let signs = (0..<batch.count).map { (batch.weights?.int64s[$0] ?? 1) > 0 ? 0 : 1 }
            rows.columns.insert(Column(.bytes, [.text("+"), .text("-")]).gathered(Selection(signs)), at: 0)
        }
        try self.values.encode(rows) { text, lengths throws(QueryError) in
            if case .rows = self.destination.encoding, self.form == .lines, batch.weights == nil {
                return unsafe block.append(values: text.buffer, counts: lengths, timestamp: .min)
            }
            let values = Records(text, lengths: lengths)
            guard !self.keys.isEmpty else { return try self.append(batch, values, keys: nil, to: block) }
            try self.keyEncoder.encode(keyRows) { text, lengths throws(QueryError) in
                try self.append(batch, values, keys: Records(text, lengths: lengths), to: block)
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

    private static func checkRepetitions(_ weight: Int64) throws(QueryError) {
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

    private func append(
        _ batch: ChangeBatch,
        _ values: Records,
        keys: Records?,
        to block: OutputBlock
    ) throws(QueryError) {
        var raw: Column?
        if case .rows(hasRawKey: true) = self.destination.encoding, let key = self.keys.first {
            raw = TextConversion.format(batch.rows.columns[key], self.destination.fields[key].type)
        }
        defer { extendLifetime(raw) }
        var entries = MapEntries(keyCount: self.keys.count)
        let weights = batch.weights?.int64s
        var row = 0
        while row < batch.count {
            let (weight, key) = (weights?[row] ?? 1, raw?.texts.bytes(at: row) ?? keys?[row])
            try Self.checkRepetitions(weight)
            switch self.destination.encoding {
            case .rows:
                let value = weight > 0 || self.marksChanges ? values[row] : nil
                for _ in 0..<weight.magnitude { self.append(key: key, value: value, to: block) }
            case .debezium:
                let next = row + 1
                let isUpdate =
                    weight == -1 && next < batch.count && weights?[next] == 1
                    && key.map { keys?[next].equals($0) } == true
                let (before, after) = (
                    weight < 0 ? values[row] : nil, isUpdate ? values[next] : weight > 0 ? values[row] : nil
                )
                for _ in 0..<weight.magnitude { self.appendEnvelope(key: key, before: before, after: after, to: block) }
                if isUpdate { row = next }
            case .mapEntries: try entries.append(key: key ?? .empty, value: weight > 0 ? values[row] : nil, to: block)
            case .nothing, .parts, .native: break
            }
            row += 1
        }
    }

    private func append(key: Columns.Bytes?, value: Columns.Bytes?, to block: OutputBlock) {
        guard self.form == .lines else {
            return unsafe block.append(key: key?.buffer, value: value?.buffer, timestamp: nil)
        }
        // Every encoded record is followed by its newline.
        let line = unsafe value.map { unsafe UnsafeRawBufferPointer(start: $0.base, count: $0.count &+ 1) }
        unsafe block.append(key: nil, value: line, timestamp: nil)
    }

    private func appendEnvelope(
        key: Columns.Bytes?,
        before: Columns.Bytes?,
        after: Columns.Bytes?,
        to block: OutputBlock
    ) {
        var text = self.scratch
        self.scratch = []
        text.removeAll(keepingCapacity: true)
        for (name, row) in [("{\"before\":", before), (",\"after\":", after)] {
            text += name.utf8
            if let row { unsafe text += row.buffer } else { text += "null".utf8 }
        }
        text += (before == nil ? ",\"op\":\"c\"}\n" : after == nil ? ",\"op\":\"d\"}\n" : ",\"op\":\"u\"}\n").utf8
        unsafe text.withUnsafeBytes {
            unsafe self.append(key: key, value: Columns.Bytes($0)[0..<$0.count - 1], to: block)
        }
        self.scratch = text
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
