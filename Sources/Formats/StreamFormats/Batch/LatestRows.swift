internal import Columns
internal import ConnectorKit
internal import StreamQuery

/// The rows that remain after all changes of a table have been applied.
struct LatestRows {
    private struct Entry {
        /// The columns, encoded as a structure.
        var row: [UInt8] = []
        var count: Int64 = 0
        var split = -1
        var time = Int64.min
    }

    /// The maximum size of the rows, beyond which the query fails.
    private static let bytesLimit = 512 << 20
    private static let entryBytes = 160
    private static let versionBytes = 64

    let fields: [Int]

    /// The earlier versions too, if they are wanted in place of the rows.
    var history: RowHistory?
    private let name: String
    private let types: [SQLType]
    private let keys: [Int]
    private let unchanged: UnchangedValues?
    private var positions: [[UInt8]: Int] = [:]
    private var entries: [Entry] = []
    private var byteCount = 0
    private var takenCount = 0

    init(_ table: StreamInputTable, fields: [Int]) {
        (self.name, self.fields) = (table.streaming.name, fields)
        self.types = fields.map { table.fields[$0].type }
        self.keys = table.streaming.primaryKey.compactMap(fields.firstIndex)
        self.unchanged = table.unchangedValues(in: fields)
    }

    /// Applies the changes of some messages, or of the records of a file if the block is nil.
    mutating func apply(_ changes: ChangeBatch, records: Selection, of block: MessageBlock?) throws(QueryError) {
        let batch = changes.rows
        try self.history?.begin(changes, keys: self.keys, records: records) { block?[$0].split ?? 0 }
        let rows = try Column.structures(of: batch.columns, self.types, count: batch.count)
        let (keyColumns, keyTypes) = (batch.selecting(columns: self.keys).columns, self.keys.map { self.types[$0] })
        let keys = self.keys.isEmpty ? rows : try Column.structures(of: keyColumns, keyTypes, count: batch.count)
        defer { extendLifetime((rows, keys)) }
        let placeholders = self.unchanged?.find(in: batch) ?? [:]
        for row in 0..<batch.count {
            let (key, weight) = (keys.texts.bytes(at: row).array, changes.weights?.int64s[row] ?? 1)
            let position = self.positions[key] ?? self.entries.count
            if position == self.entries.count {
                self.positions[key] = position
                self.entries.append(Entry(row: self.keys.isEmpty ? key : []))
                self.byteCount += key.count + Self.entryBytes
            }
            guard !self.keys.isEmpty else {
                self.entries[position].count += weight
                continue
            }
            let (message, old) = (block?[Int(records.rows[row])], self.entries[position])
            var entry = Entry(count: weight > 0 ? 1 : 0, split: message?.split ?? 0, time: message?.timestamp ?? .min)
            // A key moves to another partition when partitions are added, and only timestamps order such changes.
            let isLatest = old.split == entry.split || (old.time, old.split) < (entry.time, entry.split)
            guard isLatest || self.history != nil else { continue }
            if weight > 0 { entry.row = try self.row(rows.texts.bytes(at: row), keeping: placeholders[row], of: old) }
            self.history?.add(row, row: entry.row, to: position)
            if self.history != nil { self.byteCount += entry.row.count + Self.versionBytes }
            self.byteCount += entry.row.count - old.row.count
            self.entries[position] = entry
        }
        guard self.byteCount > Self.bytesLimit else { return }
        throw QueryError(
            "limit-exceeded",
            "a batch query cannot apply the changes of '\(self.name)': its rows need more than "
                + "\(Self.bytesLimit >> 20) MiB",
            help: "select fewer columns, or run the query as a stream with --until-idle"
        )
    }

    /// Returns a new row in which the given columns have their old values.
    private func row(_ new: Bytes, keeping columns: [Int]?, of old: Entry) throws(QueryError) -> [UInt8] {
        guard let columns, let unchanged = self.unchanged else { return new.array }
        guard old.count > 0 else { throw unchanged.unknownValue(in: columns[0]) }
        return withExtendedLifetime(Buffer(copying: old.row)) { old in
            zip(NestedItems(old.bytes), NestedItems(new)).enumerated().flatMap {
                (columns.contains($0) ? $1.0 : $1.1).array
            }
        }
    }

    /// Removes the next rows, and returns an empty batch at the end.
    mutating func take() throws(QueryError) -> ColumnBatch {
        if let versions = self.history?.take(self.types) { return versions }
        var rows: [Scalar] = []
        while rows.count < ColumnBatch.rowLimit, self.takenCount < self.entries.count {
            guard self.entries[self.takenCount].count >= 0 else {
                let message = "the changes of '\(self.name)' delete a row that they have not inserted"
                throw QueryError("invalid-record", message, help: "declare a PRIMARY KEY")
            }
            if self.entries[self.takenCount].count == 0 {
                self.takenCount += 1
            } else {
                rows.append(.bytes(self.entries[self.takenCount].row))
                self.entries[self.takenCount].count -= 1
            }
        }
        return ColumnBatch(Column(.bytes, rows).members(self.types), count: rows.count)
    }
}
