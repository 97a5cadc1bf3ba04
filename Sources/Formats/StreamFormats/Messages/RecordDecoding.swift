internal import Columns
internal import ConnectorKit
internal import StreamQuery
internal import TableFormats
internal import TableKit

/// A decoder that assembles a table's changes from the values, keys and metadata of its messages, in any format.
struct RecordDecoding {
    /// The decoder of values, if it can also decode the lines of files.
    let text: TextDecoder?
    private let values: any MessageDecoder
    private let keys: (any MessageDecoder)?
    private let table: StreamInputTable
    private let layout: MessageLayout
    private let fields: [Int]
    private let unchanged: UnchangedValues?
    private let isAllInValue: Bool

    /// The values of the columns that come from the folder names of the current file.
    var folderValues: [Int: Scalar] = [:]

    init(_ table: StreamInputTable, fields: [Int], folderColumns: Set<Int> = []) throws(QueryError) {
        var layout = table.layout
        layout.valueColumns.removeAll(where: folderColumns.contains)
        var request = DecodeRequest(
            fields: layout.valueColumns.map { layout.fields[$0] },
            columns: fields.compactMap(layout.valueColumns.firstIndex)
        )
        request.primaryKey = layout.primaryKey.compactMap(layout.valueColumns.firstIndex)
        request.exactNames = layout.inferredNames.intersection(fields.map { layout.fields[$0].name })
        request.checksAllFields = table.onError != .fail
        var keys = DecodeRequest(
            fields: layout.keyColumns.map { layout.fields[$0] },
            columns: Array(layout.keyColumns.indices)
        )
        if !layout.primaryKey.isEmpty { keys.primaryKey = keys.columns }
        if var envelope = layout.envelope {
            envelope.datesDeletions = !layout.primaryKey.isEmpty && table.streaming.watermark != nil
            self.values = try envelope.makeDecoder(layout.values, request)
        } else {
            self.values = try layout.values.makeDecoder(request)
        }
        self.keys = keys.fields.isEmpty ? nil : try layout.keys?.makeDecoder(keys)
        self.text = self.values as? TextDecoder
        self.table = table
        self.layout = layout
        self.fields = fields
        self.unchanged = layout.envelope == nil ? nil : table.unchangedValues(in: fields)
        self.isAllInValue = request.columns.count == fields.count
    }

    /// The maximum number of records per batch, chosen so that their changes always fit in one column batch.
    var recordLimit: Int { self.layout.envelope == nil ? ColumnBatch.rowLimit : ColumnBatch.rowLimit / 2 }

    func decode(_ block: MessageBlock, in range: Range<Int>) throws(QueryError) -> DecodedMessages {
        var decoded = try self.values.decode(block, in: range)
        guard !self.layout.values.carriesChanges else { return decoded }
        if decoded.records.count < range.count, self.layout.envelope == nil {
            let consumed = range.lowerBound..<(decoded.end ?? range.upperBound)
            if self.layout.primaryKey.isEmpty, !self.layout.hasTombstoneRows {
                self.table.reportTombstones(in: block, consumed, decoded)
            } else {
                Self.addDeletions(of: block, in: consumed, to: &decoded)
            }
            if self.layout.hasTombstoneRows { decoded.changes = ChangeBatch(decoded.changes.rows) }
        }
        try self.complete(&decoded, from: block)
        return decoded
    }

    /// Adds everything that the values do not contain.
    ///
    /// The block is nil for the lines of a file.
    func complete(_ decoded: inout DecodedMessages, from block: MessageBlock?) throws(QueryError) {
        if !self.isAllInValue {
            var (stored, malformed) = (decoded.changes.rows.columns[...], [MalformedRecord]())
            let records = decoded.records
            decoded.changes.rows.columns = try self.fields.map { index throws(QueryError) in
                let field = self.layout.fields[index]
                if let block, let metadata = self.layout.metadata[index] {
                    return try metadata.column(field, of: records, in: block, malformed: &malformed)
                }
                guard !self.layout.valueColumns.contains(index) else { return stored.removeFirst() }
                return Column(field.type.storage, repeating: self.folderValues[index] ?? .null, count: records.count)
            }
            decoded.reject(malformed)
        }
        if let keys = self.keys { try self.completeKeys(&decoded, from: block, using: keys) }
        if let unchanged = self.unchanged { self.resolve(unchanged, in: &decoded) }
    }

    /// Adds a deletion for each tombstone, in which all columns are still NULL.
    private static func addDeletions(of block: MessageBlock, in range: Range<Int>, to decoded: inout DecodedMessages) {
        var (rows, records, next, tombstones) = ([Int](), [Int](), 0, decoded.tombstones[...])
        for index in range {
            if next < decoded.records.count, decoded.records.rows[next] == index {
                rows.append(next)
                next += 1
            } else if unsafe block[index].value == nil || tombstones.first == index {
                if tombstones.first == index { tombstones.removeFirst() }
                rows.append(Int(Selection.noRow))
            } else {
                continue
            }
            records.append(index)
        }
        let (selection, weights) = (Selection(rows), Column(.int64, count: rows.count))
        for (row, source) in rows.enumerated() { weights.int64s[row] = source == Selection.noRow ? -1 : 1 }
        let columns = decoded.changes.rows.columns.map { $0.gatheredOrNull(selection) }
        decoded.changes = ChangeBatch(ColumnBatch(columns, count: rows.count), weights: weights)
        decoded.records = Selection(records)
    }

    /// Takes the key columns from the key of the message if the value lacks any of them.
    private func completeKeys(
        _ decoded: inout DecodedMessages,
        from block: MessageBlock?,
        using keys: any MessageDecoder
    ) throws(QueryError) {
        let positions = self.layout.keyColumns.map(self.fields.firstIndex)
        let own = decoded.changes.rows.selecting(columns: positions.compactMap(\.self))
        guard let nulls = Column.nulls(inAnyOf: own.columns) else { return }
        let missing = withExtendedLifetime(nulls) { (0..<own.count).filter { nulls.cells(UInt8.self)[$0] != 0 } }
        guard !missing.isEmpty else { return }
        let messages = MessageBlock(keysOf: block, missing.map { Int(decoded.records.rows[$0]) })
        var found = try keys.decode(messages, in: 0..<missing.count)
        found.renumber(by: Selection(missing))
        var places = Array(0..<own.count)
        for row in 0..<found.records.count { places[Int(found.records.rows[row])] = own.count + row }
        for case (let position?, let column) in zip(positions, found.changes.rows.columns) {
            var all = ColumnBuilder(column.storage, capacity: own.count + column.count)
            all.append(decoded.changes.rows.columns[position])
            all.append(column)
            decoded.changes.rows.columns[position] = all.column.gathered(Selection(places))
        }
        let problems = Dictionary(found.malformed.map { ($0.index, $0.reason) }) { first, _ in first }
        let malformed = missing.enumerated().compactMap { index, row -> MalformedRecord? in
            let key = unsafe messages[index].value.map(Bytes.init)
            let reason = self.problem(withKeyOf: row, in: decoded.changes, positions, problems[row], key: key)
            return reason.map { MalformedRecord(Int(decoded.records.rows[row]), $0) }
        }
        decoded.reject(malformed)
    }

    private func problem(
        withKeyOf row: Int,
        in changes: ChangeBatch,
        _ positions: [Int?],
        _ cause: String?,
        key: Bytes?
    ) -> String? {
        let isPrimary = !self.layout.primaryKey.isEmpty
        if !isPrimary, let cause { return "the key of the message is invalid: \(cause)" }
        for case (let position?, let index) in zip(positions, self.layout.keyColumns)
        where changes.rows.columns[position].isNull(row) && (isPrimary || !self.layout.fields[index].isNullable) {
            guard isPrimary else { return self.layout.fields[index].missingValue }
            if changes.weights?.int64s[row] ?? 1 < 0 {
                if let cause { return "the key to delete is invalid: \(cause)\(self.advice(forKey: key))" }
                if key == nil, self.layout.envelope == nil { return "the tombstone has no key" }
            }
            return "its primary key is NULL, and the key of the message does not contain a valid one"
        }
        return nil
    }

    /// Suggests another format for a key that is not a JSON object, because skipping a tombstone would keep its row.
    private func advice(forKey key: Bytes?) -> String {
        guard self.layout.keys is TextCodec, let key, key.count > 0, key[0] != UInt8(ascii: "{") else { return "" }
        let isSingle = self.layout.keyColumns.count == 1
        let format = key[0] == 0 ? "avro" : isSingle ? "raw" : "csv"  // tidy:allow only a suggestion
        return "; did you mean to set key_format = '\(format)'?"
    }

    /// Handles the rows that contain Debezium's placeholder for an unchanged value.
    ///
    /// Without a primary key, the value comes from the old row in the same message. With one, it comes from the stored
    /// row in a later stage, so the message must not delete that row first.
    private func resolve(_ unchanged: UnchangedValues, in result: inout DecodedMessages) {
        let (rows, records) = (result.changes.rows, result.records)
        let found = unchanged.find(in: rows)
        guard !found.isEmpty else { return }
        let keys = self.layout.primaryKey.compactMap(self.fields.firstIndex)
        var (omitted, rejected) = (Set<Int>(), [UInt32: String]())
        for (row, columns) in found.sorted(by: { $0.key < $1.key }) {
            let hasOld = row > 0 && records.rows[row - 1] == records.rows[row]
            if !self.layout.primaryKey.isEmpty {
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
}

extension DecodedMessages {
    /// Replaces the index of each message with the entry of `numbers` at that index.
    mutating func renumber(by numbers: Selection) {
        self.records = numbers.selecting(self.records)
        self.malformed = self.malformed.map { MalformedRecord(Int(numbers.rows[$0.index]), $0.reason) }
    }

    /// Marks messages as malformed, and removes their rows.
    mutating func reject(_ malformed: [MalformedRecord]) {
        guard !malformed.isEmpty else { return }
        var excluded: Set<Int> = []
        self.malformed = (malformed + self.malformed).filter { excluded.insert($0.index).inserted }
        self.malformed.sort { $0.index < $1.index }
        let kept = Selection((0..<self.records.count).filter { !excluded.contains(Int(self.records.rows[$0])) })
        (self.changes, self.records) = (self.changes.gathered(kept), self.records.selecting(kept))
    }
}

extension MessageBlock {
    /// Creates a block whose values are the keys of the given messages, or are missing if there is no block.
    convenience init(keysOf block: MessageBlock?, _ records: some Collection<Int>) {
        self.init(capacity: max(records.count, 1))
        self.reader = block?.reader
        let absent = unsafe StreamMessage(value: nil, key: nil, timestamp: nil, position: 0, split: 0)
        for record in records {
            let message = block?[record] ?? absent
            self.append(message.replacing(value: unsafe message.key.map(Bytes.init), key: nil))
        }
    }
}

extension StreamMessage {
    func replacing(value: Bytes?, key: Bytes?) -> StreamMessage {
        unsafe StreamMessage(
            value: value?.buffer,
            key: key?.buffer,
            timestamp: self.timestamp,
            position: self.position,
            split: self.split,
            handle: self.handle
        )
    }
}

extension Field {
    var missingValue: String { "the column '\(self.name)' is declared NOT NULL, but has no value" }
}
