internal import Columns
internal import TableFormats
internal import TableKit

/// A reader of Debezium's envelopes in JSON, whose rows are decoded only after their schema has been applied.
struct DebeziumJSON {
    /// The row or key that a record adds or retracts.
    private struct Change {
        let record: Int
        let weight: Int64
    }

    /// The undecoded text of each change in a batch of records.
    private struct Changes {
        /// The text of each complete row.
        var rows: RecordText
        var rowChanges: [Change] = []
        /// The text of each deleted key.
        var keys = RecordText(expectedBytes: 0)
        var keyChanges: [Change] = []
        var malformed: [MalformedRecord] = []
    }

    private static let fields = [
        Field("before", .json), Field("after", .json), Field("op", .text), Field("payload", .json),
        Field("schema", .json),
    ]

    private let decoder: TextRecordDecoder
    private let values: DebeziumValues?
    private let request: DecodeRequest

    /// The decoder of old rows if the table has a primary key, so that only their key is needed.
    private let keys: TextRecordDecoder?

    init(_ json: TextCodec, _ request: DecodeRequest, timeUnit: Int64?, datesDeletions: Bool) throws(QueryError) {
        func decoder(_ fields: [Field]) throws(QueryError) -> TextRecordDecoder {
            try json.records(DecodeRequest(fields: fields, columns: Array(fields.indices)), hasEpochDates: true)
        }
        self.decoder = try decoder(Self.fields + (datesDeletions ? [DebeziumEnvelope.source] : []))
        self.values = DebeziumValues(request, timeUnit: timeUnit)
        self.request = request
        self.keys = request.primaryKey.isEmpty ? nil : try decoder(request.primaryKey.map { request.fields[$0] })
        self.values?.warn = json.format.catalog.warn
    }

    /// Decodes rows and keys, and merges them in record order.
    ///
    /// All changes of a malformed record are omitted.
    func decode(_ records: RecordText, rows values: TextRecordDecoder) throws(QueryError) -> DecodedMessages {
        let changes = try self.changes(in: records)
        let rows = try values.decode(changes.rows)
        var malformed = changes.malformed
        malformed += rows.malformed.map { MalformedRecord(changes.rowChanges[$0.index].record, $0.reason) }
        var all = BatchBuilder(rows.rows.columns.map(\.storage))
        var list: [Change] = []
        if let keys = try changes.keyChanges.isEmpty ? nil : self.keys?.decode(changes.keys) {
            malformed += keys.malformed.map {
                MalformedRecord(changes.keyChanges[$0.index].record, "the key to delete is invalid: \($0.reason)")
            }
            let columns = self.request.columns.map { field in
                self.request.primaryKey.firstIndex(of: field).map { keys.rows.columns[$0] }
                    ?? Column(self.request.fields[field].type.storage, repeating: .null, count: keys.rows.count)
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
        return DecodedMessages(
            ChangeBatch(ordered, weights: weights),
            records: Selection(order.map { list[$0].record }),
            malformed: malformed
        )
    }

    private func changes(in records: RecordText) throws(QueryError) -> Changes {
        var envelopes = try self.decoder.decode(records)
        var changes = Changes(rows: RecordText(expectedBytes: 64 * records.count))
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
        let deletionWeight = DebeziumEnvelope.deletionWeights(envelopes.rows.columns.dropFirst(Self.fields.count).first)
        for (row, record) in numbers.enumerated() {
            self.values?.adopt(schema: schemas.flatMap { $0.isNull(row) ? nil : $0.texts.bytes(at: row) } ?? .empty)
            do {
                try self.add(row, of: envelopes.rows, record: record, deletionWeight: deletionWeight(row), to: &changes)
            } catch {
                changes.malformed.append(MalformedRecord(record, error.message))
            }
        }
        changes.malformed.removeAll { Self.isTombstone(records[$0.index]) }
        return changes
    }

    /// Returns whether a record is the JSON form of the tombstone that follows a deletion, which changes no rows.
    private static func isTombstone(_ record: Bytes) -> Bool {
        let text = record.array.filter { !TextCursor.isSpace($0) }
        return ["null", #"{"schema":null,"payload":null}"#].contains { $0.utf8.elementsEqual(text) }
    }

    /// Appends the changes in one envelope, or throws if it is invalid.
    private func add(
        _ row: Int,
        of batch: ColumnBatch,
        record: Int,
        deletionWeight: Int64,
        to changes: inout Changes
    ) throws(QueryError) {
        func text(_ column: Column, onlyKey: Bool) throws(QueryError) -> Bytes {
            let text = column.isNull(row) ? Bytes("{}") : column.texts.bytes(at: row)
            return try self.values?.rewritten(text, onlyKey: onlyKey) ?? text
        }
        let effect = try DebeziumEnvelope.effect(of: row, in: batch, hasKey: self.keys != nil)
        if effect.retracts, self.keys != nil {
            changes.keys.append(try text(batch.columns[0], onlyKey: true))
            changes.keyChanges.append(Change(record: record, weight: deletionWeight))
        } else if effect.retracts {
            changes.rows.append(try text(batch.columns[0], onlyKey: false))
            changes.rowChanges.append(Change(record: record, weight: -1))
        }
        guard effect.adds else { return }
        changes.rows.append(try text(batch.columns[1], onlyKey: false))
        changes.rowChanges.append(Change(record: record, weight: 1))
    }
}
