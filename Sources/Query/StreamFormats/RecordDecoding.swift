internal import Columns
internal import ConnectorKit
internal import StreamQuery
internal import TableFormats
internal import TableKit

/// A decoder that converts a table's records to row inserts, updates and deletes.
struct RecordDecoding {
    struct Result {
        var changes: ChangeBatch
        /// The index of each row's record.
        var records: Selection
        var malformed: [MalformedRecord]
    }

    /// The row or key that a record adds or retracts.
    struct Change {
        let record: Int
        let weight: Int64
    }

    /// The undecoded text of each change in a batch of records.
    struct Changes {
        /// The text of each complete row.
        var rows: RecordText
        var rowChanges: [Change] = []
        /// The text of each deleted key.
        var keys = RecordText(expectedBytes: 0)
        var keyChanges: [Change] = []
        var malformed: [MalformedRecord] = []
    }

    let values: TextRecordDecoder
    private let keys: TextRecordDecoder?
    /// The prefix `{"name":` that turns a raw message key into a JSON object, or nil if keys are not raw.
    private let rawKeyStart: Buffer?
    private let envelopes: DebeziumEnvelopes?
    private let table: StreamInputTable
    private let fields: [Int]
    /// The requested fields that are not metadata.
    private let storedFields: [Int]

    init(_ table: StreamInputTable, fields: [Int]) throws(QueryError) {
        let layout = table.layout
        func decoder(_ records: any Table, _ fields: [Int]) throws(QueryError) -> TextRecordDecoder {
            let decoder = TextRecordDecoder(
                records,
                fields: fields,
                checksAllFields: table.onError != .fail,
                hasEpochDates: layout.envelope != nil
            )
            if let decoder { return decoder }
            throw QueryError(
                "unsupported",
                "cannot read '\(table.summary)' as a stream: on_error is supported only for JSON and CSV without "
                    + "columns that are derived from folder names",
                help: "convert the files with COPY, or use the table as the lookup side of a join"
            )
        }
        self.table = table
        self.fields = fields
        self.storedFields = fields.filter { layout.places[$0] != nil }
        self.values = try decoder(layout.values, fields.compactMap { layout.places[$0] })
        self.keys = try layout.keys.map { keys throws(QueryError) in try decoder(keys, Array(keys.fields.indices)) }
        self.rawKeyStart = (layout.hasRawKey ? layout.keys?.fields.first : nil).map {
            Buffer(copying: [UInt8(ascii: "{")] + TextConversion.json(name: $0.name) + [UInt8(ascii: ":")])
        }
        self.envelopes = try layout.envelope.map { envelope throws(QueryError) in
            DebeziumEnvelopes(
                try decoder(envelope, Array(envelope.fields.indices)),
                values: DebeziumValues(table, fields: table.onError == .fail ? fields : Array(table.fields.indices)),
                hasKey: layout.keys != nil
            )
        }
    }

    /// The maximum number of records per batch, chosen so that their changes always fit in one column batch.
    var recordLimit: Int { self.envelopes == nil ? ColumnBatch.rowLimit : ColumnBatch.rowLimit / 2 }

    func decode(_ batch: RecordBatch) throws(QueryError) -> Result {
        var result: Result
        if let envelopes = self.envelopes {
            var changes = try envelopes.changes(in: batch.values)
            changes.malformed = batch.malformed + changes.malformed
            result = try self.decode(changes)
        } else if batch.malformed.isEmpty, batch.tombstones.isEmpty || self.keys == nil {
            let decoded = try self.values.decode(batch.values)
            result = Result(changes: ChangeBatch(decoded.rows), records: decoded.records, malformed: decoded.malformed)
        } else {
            result = try self.decode(self.changes(in: batch))
        }
        try self.completeKeys(from: batch, in: &result)
        if let unchanged = self.table.unchangedValues(in: self.storedFields) { self.resolve(unchanged, in: &result) }
        if self.storedFields.count < self.fields.count { self.addMetadata(of: batch, to: &result) }
        return result
    }

    private func changes(in batch: RecordBatch) -> Changes {
        var changes = Changes(rows: batch.values, malformed: batch.malformed)
        changes.rowChanges = (0..<batch.count).map { Change(record: $0, weight: 1) }
        guard self.keys != nil else { return changes }
        var scratch = TextWriter()
        for record in batch.tombstones {
            guard let key = unsafe batch.message(record)?.key.map(Bytes.init), key.count > 0 else {
                changes.malformed.append(MalformedRecord(record, "the tombstone has no key"))
                continue
            }
            self.append(key: key, to: &changes.keys, using: &scratch)
            changes.keyChanges.append(Change(record: record, weight: -1))
        }
        return changes
    }

    /// Appends the key of a message as a JSON object.
    private func append(key: Bytes, to keys: inout RecordText, using scratch: inout TextWriter) {
        guard let start = self.rawKeyStart, key.count > 0 else { return keys.append(json: key) }
        scratch.count = 0
        scratch.append(start.bytes)
        scratch.append(jsonString: key)
        scratch.append("}")
        keys.append(scratch.bytes)
    }

    /// Takes the primary key from the message key if the value lacks it, and rejects a record if both lack it.
    private func completeKeys(from batch: RecordBatch, in result: inout Result) throws(QueryError) {
        let positions = self.table.streaming.primaryKey.compactMap(self.storedFields.firstIndex)
        guard let keys, positions.count == self.table.streaming.primaryKey.count else { return }
        let own = result.changes.rows.selecting(columns: positions)
        func isComplete(_ row: Int, in keys: ColumnBatch) -> Bool { !keys.columns.contains { $0.isNull(row) } }
        guard own.columns.contains(where: { $0.nulls != nil }),
            case let missing = (0..<own.count).filter({ !isComplete($0, in: own) }), !missing.isEmpty
        else { return }
        var (texts, scratch) = (RecordText(expectedBytes: 32 * missing.count), TextWriter())
        for row in missing {
            let key = unsafe batch.message(Int(result.records.rows[row]))?.key.map(Bytes.init)
            self.append(key: key ?? .empty, to: &texts, using: &scratch)
        }
        let found = try keys.decode(texts)
        let complete = (0..<own.count).filter { isComplete($0, in: own) }
        let usable = (0..<found.rows.count).filter { isComplete($0, in: found.rows) }
        var all = BatchBuilder(own.columns.map(\.storage))
        all.append(own, Selection(complete))
        all.append(found.rows, Selection(usable))
        // For each row, the position of its key in `all`.
        var places = [Int](repeating: -1, count: own.count)
        for (place, row) in (complete + usable.map { missing[Int(found.records.rows[$0])] }).enumerated() {
            places[row] = place
        }
        let rejected = Set(missing.filter { places[$0] < 0 }.map { Int(result.records.rows[$0]) })
        let kept = (0..<own.count).filter { rejected.isEmpty || !rejected.contains(Int(result.records.rows[$0])) }
        result.changes = result.changes.gathered(Selection(kept))
        result.records = result.records.selecting(Selection(kept))
        for (position, column) in zip(positions, all.batch.gathered(Selection(kept.map { places[$0] })).columns) {
            result.changes.rows.columns[position] = column
        }
        let reason = "its primary key is NULL, and the key of the message does not contain a valid one"
        result.malformed = (result.malformed + rejected.map { MalformedRecord($0, reason) }).sorted {
            $0.index < $1.index
        }
    }

    /// Handles the rows that contain Debezium's placeholder for an unchanged value.
    ///
    /// Without a primary key, the value comes from the old row in the same message. With one, it comes from the stored
    /// row in a later stage, so the message must not delete that row first.
    private func resolve(_ unchanged: UnchangedValues, in result: inout Result) {
        let (rows, records) = (result.changes.rows, result.records)
        let found = unchanged.find(in: rows)
        guard !found.isEmpty else { return }
        let keys = self.table.streaming.primaryKey.compactMap(self.storedFields.firstIndex)
        var (omitted, rejected) = (Set<Int>(), [UInt32: String]())
        for (row, columns) in found.sorted(by: { $0.key < $1.key }) {
            let hasOld = row > 0 && records.rows[row - 1] == records.rows[row]
            if self.keys != nil {
                if hasOld, keys.allSatisfy({ rows.columns[$0][row - 1] == rows.columns[$0][row] }) {
                    omitted.insert(row - 1)
                }
            } else if let unknown = columns.first(where: { !hasOld || rows.columns[$0].isNull(row - 1) }) {
                rejected[records.rows[row]] = unchanged.unknownValue(in: unknown).description
            } else {
                for column in columns { rows.columns[column].texts[row] = rows.columns[column].texts[row - 1] }
            }
        }
        let kept = Selection((0..<rows.count).filter { !omitted.contains($0) && rejected[records.rows[$0]] == nil })
        (result.changes, result.records) = (result.changes.gathered(kept), records.selecting(kept))
        result.malformed += rejected.map { MalformedRecord(Int($0), $1) }
        result.malformed.sort { $0.index < $1.index }
    }

    /// Decodes rows and keys, and merges them in record order.
    ///
    /// All changes of a malformed record are omitted.
    private func decode(_ changes: Changes) throws(QueryError) -> Result {
        let rows = try self.values.decode(changes.rows)
        var malformed = changes.malformed
        malformed += rows.malformed.map { MalformedRecord(changes.rowChanges[$0.index].record, $0.reason) }
        var all = BatchBuilder(rows.rows.columns.map(\.storage))
        var list: [Change] = []
        if let keys = try changes.keyChanges.isEmpty ? nil : self.keys?.decode(changes.keys) {
            malformed += keys.malformed.map {
                MalformedRecord(changes.keyChanges[$0.index].record, "the key to delete is invalid: \($0.reason)")
            }
            let columns = self.storedFields.map { field in
                self.table.streaming.primaryKey.firstIndex(of: field).map { keys.rows.columns[$0] }
                    ?? Column(self.table.fields[field].type.storage, repeating: .null, count: keys.rows.count)
            }
            all.append(ColumnBatch(columns, count: keys.rows.count))
            list = (0..<keys.records.count).map { changes.keyChanges[Int(keys.records.rows[$0])] }
        }
        let deletionCount = list.count
        if deletionCount > 0 { all.append(rows.rows) }
        list += (0..<rows.records.count).map { changes.rowChanges[Int(rows.records.rows[$0])] }
        var excluded: Set<Int> = []
        malformed = malformed.filter { excluded.insert($0.index).inserted }.sorted { $0.index < $1.index }
        var order = list.indices.filter { excluded.isEmpty || !excluded.contains(list[$0].record) }
        if deletionCount > 0 { order.sort { (list[$0].record, $0) < (list[$1].record, $1) } }
        let weights = Column(.int64, count: order.count)
        for (row, index) in order.enumerated() { weights.int64s[row] = list[index].weight }
        let ordered = (deletionCount > 0 ? all.batch : rows.rows).gathered(Selection(order))
        return Result(
            changes: ChangeBatch(ordered, weights: self.table.streaming.changes == .appends ? nil : weights),
            records: Selection(order.map { list[$0].record }),
            malformed: malformed
        )
    }

    private func addMetadata(of batch: RecordBatch, to result: inout Result) {
        var stored = result.changes.rows.columns[...]
        result.changes.rows.columns = self.fields.map { field in
            guard let metadata = self.table.layout.metadata[field] else { return stored.removeFirst() }
            let type = self.table.fields[field].type
            var column = Column(type.storage, count: result.records.count)
            let nulls = Buffer(byteCount: column.count)
            var arena = TextArena()
            for row in 0..<column.count {
                let message = batch.message(Int(result.records.rows[row]))
                var isNull = true
                if metadata == .key, let key = unsafe message?.key.map(Bytes.init), type == .bytea || key.isUTF8 {
                    (column.texts[row], isNull) = (arena.store(key), false)
                } else if metadata == .offset, let position = message?.position {
                    (column.int64s[row], isNull) = (position, false)
                } else if metadata == .timestamp, let time = message?.timestamp {
                    (column.int64s[row], isNull) = time.multipliedReportingOverflow(by: 1_000)
                }
                nulls.cells(UInt8.self)[row] = isNull ? 1 : 0
            }
            column.owners = arena.blocks
            column.setNulls(nulls)
            return column
        }
    }
}

/// A reader for Debezium change event envelopes.
struct DebeziumEnvelopes {
    static let fields = [
        Field("before", .json), Field("after", .json), Field("op", .text), Field("payload", .json),
        Field("schema", .json),
    ]

    static let truncation = "the source table was truncated, and a stream cannot apply a truncation"

    private let decoder: TextRecordDecoder
    private let values: DebeziumValues?
    /// Whether the table has a primary key, so that only the key of an old row is needed.
    private let hasKey: Bool

    init(_ decoder: TextRecordDecoder, values: DebeziumValues?, hasKey: Bool) {
        self.decoder = decoder
        self.values = values
        self.hasKey = hasKey
    }

    func changes(in records: RecordText) throws(QueryError) -> RecordDecoding.Changes {
        var envelopes = try self.decoder.decode(records)
        var changes = RecordDecoding.Changes(rows: RecordText(expectedBytes: 64 * records.count))
        changes.malformed = envelopes.malformed
        var numbers = (0..<envelopes.records.count).map { Int(envelopes.records.rows[$0]) }
        let payloads = envelopes.rows.columns[3]
        var schemas: Column?
        // With schemas enabled, the envelope is the payload of another object.
        if numbers.indices.contains(where: { !payloads.isNull($0) }) {
            var inner = RecordText(expectedBytes: 64 * records.count)
            let isWrapped = { payloads.isNull($0) == false && envelopes.rows.columns[2].isNull($0) }
            for (row, record) in numbers.enumerated() {
                inner.append(isWrapped(row) ? payloads.texts.bytes(at: row) : records[record])
            }
            // Copy the schemas first, because decoding the payloads reuses the decoder's buffers.
            var outer = BatchBuilder([.bytes])
            outer.append(envelopes.rows.selecting(columns: [4]))
            envelopes = try self.decoder.decode(inner)
            schemas = outer.batch.columns[0].gathered(envelopes.records)
            changes.malformed += envelopes.malformed.map { MalformedRecord(numbers[$0.index], $0.reason) }
            numbers = (0..<envelopes.records.count).map { numbers[Int(envelopes.records.rows[$0])] }
        }
        for (row, record) in numbers.enumerated() {
            self.values?.adopt(schema: schemas.flatMap { $0.isNull(row) ? nil : $0.texts.bytes(at: row) } ?? .empty)
            let problem: String?
            do { problem = try self.add(row, of: envelopes.rows, record: record, to: &changes) } catch {
                problem = error.message
            }
            if let problem { changes.malformed.append(MalformedRecord(record, problem)) }
        }
        changes.malformed.removeAll { Self.isTombstone(records[$0.index]) }
        return changes
    }

    /// Returns whether a record is the JSON form of the tombstone that follows a deletion, which changes no rows.
    private static func isTombstone(_ record: Bytes) -> Bool {
        let text = record.array.filter { !TextCursor.isSpace($0) }
        return ["null", #"{"schema":null,"payload":null}"#].contains { $0.utf8.elementsEqual(text) }
    }

    /// Appends the changes in one envelope, or returns an error message if it is invalid.
    private func add(
        _ row: Int,
        of batch: ColumnBatch,
        record: Int,
        to changes: inout RecordDecoding.Changes
    ) throws(QueryError) -> String? {
        func text(_ column: Column, onlyKey: Bool) throws(QueryError) -> Bytes {
            try self.values?.rewritten(column.texts.bytes(at: row), onlyKey: onlyKey) ?? column.texts.bytes(at: row)
        }
        let (before, after, operation) = (batch.columns[0], batch.columns[1], batch.columns[2].texts.bytes(at: row))
        let code = operation.count == 1 ? Unicode.Scalar(operation[0]) : " "
        // A logical decoding message does not change any rows.
        guard code != "m" else { return nil }
        guard code != "t" else { return Self.truncation }
        let (adds, retracts) = (code == "c" || code == "r" || code == "u", code == "u" || code == "d")
        guard adds || retracts else { return "the field 'op' of a Debezium message must be c, r, u or d" }
        guard !adds || !after.isNull(row) else { return "the Debezium message has no field 'after'" }
        if retracts, !before.isNull(row) {
            let change = RecordDecoding.Change(record: record, weight: -1)
            if self.hasKey {
                changes.keys.append(try text(before, onlyKey: true))
                changes.keyChanges.append(change)
            } else {
                changes.rows.append(try text(before, onlyKey: false))
                changes.rowChanges.append(change)
            }
        } else if retracts, !self.hasKey || !adds {
            return "the Debezium message has no field 'before'; set REPLICA IDENTITY FULL on the source table"
                + (self.hasKey ? "" : ", or declare a PRIMARY KEY")
        }
        guard adds else { return nil }
        changes.rows.append(try text(after, onlyKey: false))
        changes.rowChanges.append(RecordDecoding.Change(record: record, weight: 1))
        return nil
    }
}
