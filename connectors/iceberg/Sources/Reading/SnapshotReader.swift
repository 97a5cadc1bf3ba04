internal import Columns
internal import Parquet
internal import RecordCodecs

/// A reader of data files that omits their deleted rows and adds their partition columns.
final class SnapshotReader: TableReader, RowGroupReader {
    private struct Source {
        let scan: SnapshotScan
        let request: ScanRequest
        let reader: any PositionedReader
    }

    let rejectedCount: Int64 = 0
    private let table: ScannedTable
    private let request: ScanRequest
    private let casts: [ExactCast]
    private var source: Source?
    private var file: ListedFile?
    private var positions: ArraySlice<Int64> = []
    private var keys: [DeletedKeys] = []
    private var weights: (finished: Int64, current: Int64, start: Int64) = (0, 0, 0)

    /// The number of rows in the batch, including the deleted ones.
    private var count = 0

    /// The rows of the batch that are not deleted, or nil if none is.
    private var kept: Selection?

    /// The columns that were read to find deleted rows, because a column can be read only once.
    private var compared: [Int: Column] = [:]

    init(_ table: ScannedTable, _ request: ScanRequest) throws(QueryError) {
        (self.table, self.request) = (table, request)
        self.casts = try request.columns.map { field throws(QueryError) in
            try ExactCast(
                from: table.column(of: field).type,
                to: table.fields[field].type,
                of: table.fields[field].name
            )
        }
    }

    var rowGroups: (any RowGroupReader)? { self }

    var consumedBytes: Int64 {
        self.weights.finished + min((self.source?.reader.consumedBytes ?? 0) - self.weights.start, self.weights.current)
    }

    func open(_ split: TableSplit) throws(QueryError) {
        let (scan, file) = try self.table.file(of: split, self.request)
        try explaining("cannot read the \(self.table.summary)") { () throws(QueryError) in
            (self.positions, self.keys) = try (scan.deletedPositions(of: file)[...], scan.deletedKeys(of: file))
        }
        let request = self.table.storedRequest(
            self.request,
            adding: self.keys.flatMap(\.paths).map(\.column),
            scan,
            constantIDs: file.constants.keys
        )
        if self.source?.scan !== scan || self.source?.request != request {
            self.source = Source(scan: scan, request: request, reader: scan.data.makePositionedReader(for: request))
        }
        self.weights = (
            self.weights.finished + self.weights.current, split.weightBytes, self.source?.reader.consumedBytes ?? 0
        )
        self.file = file
        try self.source?.reader.open(split)
    }

    func advance() throws(QueryError) -> Int {
        guard let reader = self.source?.reader else { return 0 }
        repeat {
            (self.count, self.kept, self.compared) = (try reader.advance(), nil, [:])
            if self.count > 0, self.hasDeletes { self.kept = try self.liveRows(from: Int64(reader.firstRow)) }
        } while self.kept?.count == 0
        if self.count == 0 { self.weights = (self.weights.finished + self.weights.current, 0, 0) }
        return self.kept?.count ?? self.count
    }

    private var hasDeletes: Bool { self.kept != nil || !self.positions.isEmpty || !self.keys.isEmpty }

    private func liveRows(from first: Int64) throws(QueryError) -> Selection? {
        let live = Column(.byte, repeating: .boolean(true), count: self.count)
        let (flags, end) = (live.flags, first + Int64(self.count))
        let reached = self.positions.prefix { $0 < end }
        for position in reached where position >= first { flags[Int(position - first)] = 0 }
        self.positions.removeFirst(reached.count)
        for deleted in self.keys {
            let keys = try DeletedKeys.keys(deleted.paths) { column throws(QueryError) in
                let values = try self.read(column, rows: nil)
                self.compared[column] = values
                return values
            }
            deleted.clear(flags, keys: keys, sequence: self.file?.sequence ?? 0)
        }
        let rows = Selection(whereTrue: live)
        return rows.count < self.count ? rows : nil
    }

    private func read(_ column: Int, rows: Selection?) throws(QueryError) -> Column {
        guard let source = self.source else { preconditionFailure("a column can be read only after open") }
        if let values = self.compared[column] { return rows.map(values.gathered) ?? values }
        if let position = source.request.columns.firstIndex(of: column) {
            return try source.reader.column(position, rows: rows)
        }
        let field = source.scan.columns[column]
        return Column(
            field.type.storage,
            repeating: self.file?.constants[field.id] ?? .null,
            count: rows?.count ?? self.count
        )
    }

    func column(_ position: Int, rows: Selection?) throws(QueryError) -> Column {
        let (field, selected) = (self.request.columns[position], self.kept.map { rows.map($0.selecting) ?? $0 } ?? rows)
        let values = try self.casts[position].apply(self.read(self.table.sources[field], rows: selected))
        guard self.table.fields[field].isNullable || !values.containsNull else {
            let problem = "the column '\(self.table.fields[field].name)' is NOT NULL, but contains a NULL"
            throw QueryError("invalid-value", "cannot read the \(self.table.summary): \(problem)")
        }
        return values
    }

    func location(ofRow row: Int) -> String? {
        self.source?.reader.location(ofRow: self.kept.map { Int($0.rows[min(row, $0.count - 1)]) } ?? row)
    }

    /// The statistics of a row group include its deleted rows, so such a group is not reported.
    var startedGroupRowCount: Int? { self.hasDeletes ? nil : self.source?.reader.rowGroups?.startedGroupRowCount }

    private func storedPosition(_ position: Int) -> Int? {
        let field = self.request.columns[position]
        return self.table.plainID(of: field) == nil
            ? nil : self.source?.request.columns.firstIndex(of: self.table.sources[field])
    }

    func range(of position: Int) -> ValueRange {
        let field = self.request.columns[position]
        let constant = self.table.plainID(of: field).flatMap { self.file?.constants[$0] }.map(
            ValueRange.init(constant:)
        )
        let range = constant ?? self.storedPosition(position).flatMap { self.source?.reader.rowGroups?.range(of: $0) }
        return range?.checked(against: self.table.fields[field]) ?? ValueRange()
    }

    func dictionary(of position: Int, isRejectedBy rejects: (Column) -> Bool) -> Bool {
        guard let stored = self.storedPosition(position) else { return false }
        return self.source?.reader.rowGroups?.dictionary(of: stored, isRejectedBy: rejects) == true
    }

    func skipGroup() { self.source?.reader.rowGroups?.skipGroup() }
}

extension Column {
    var containsNull: Bool { self.nullFlags.map { flags in (0..<self.count).contains { flags[$0] != 0 } } ?? false }
}
