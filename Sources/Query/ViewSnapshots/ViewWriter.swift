package import Columns

/// The state of a view's job, which turns changes into runs and tracks the runs that checkpoints have stored.
package struct ViewWriter {
    /// The size at which changes are sorted without waiting for a checkpoint.
    private static let unsortedBytesLimit = 64 << 20

    /// The size below which a run is always merged with the newer ones.
    private static let runBytesMinimum = 64 << 10

    /// The rows as of the last call of ``commit(mergesAll:)``.
    package private(set) var snapshot: ViewSnapshot

    /// The timestamp column without NULLs by which rows expire, and the earliest value that is kept.
    package var expiry: (fields: [Field], column: Int, cutoff: Int64)?

    private var layout: ViewLayout
    private let limit: (bytes: Int64, error: QueryError)
    private var runs: [ViewRun] = []
    private var unsorted: UnsortedRows
    private var stored: [ViewPiece] = []
    private var frozen: [ViewPiece] = []
    private var restored: [(name: String, decoder: RunDecoder)] = []

    /// Creates an empty view, which throws `error` when its rows exceed `limitBytes`.
    package init(_ layout: ViewLayout, limitBytes: Int64, error: QueryError) throws(QueryError) {
        (self.layout, self.limit, self.unsorted) = (layout, (limitBytes, error), UnsortedRows(layout))
        self.snapshot = try ViewSnapshot(layout, runs: [])
    }

    package var memoryBytes: Int { self.runs.reduce(self.unsorted.byteCount) { $0 + $1.memoryBytes } }

    package mutating func add(_ changes: ChangeBatch) throws(QueryError) {
        self.unsorted.append(changes)
        guard self.unsorted.byteCount >= Self.unsortedBytesLimit else { return }
        try self.retractExpiredRows()
        self.sort(mergesAll: false)
        // Between checkpoints, new rows can arrive before the retractions of the rows that they replace.
        try self.checkSize(factor: 2)
    }

    /// Updates ``snapshot`` with all changes so far.
    package mutating func commit(mergesAll: Bool = false) throws(QueryError) {
        try self.retractExpiredRows()
        self.sort(mergesAll: mergesAll)
        try self.checkSize(factor: 1)
        self.snapshot = try ViewSnapshot(self.layout, runs: self.runs, after: self.snapshot)
    }

    private func checkSize(factor: Int64) throws(QueryError) {
        if self.runs.reduce(0, { $0 + $1.netBytes }) > factor * self.limit.bytes { throw self.limit.error }
    }

    /// Adds a run, and merges the newest runs until each is at least twice as large as the next.
    private mutating func sort(mergesAll: Bool) {
        if !self.unsorted.isEmpty { self.push(exchange(&self.unsorted, with: UnsortedRows(self.layout)).sorted()) }
        var (start, bytes) = (self.runs.count - 1, self.runs.last?.memoryBytes ?? 0)
        while start > 0, mergesAll || self.runs[start - 1].memoryBytes < max(2 * bytes, Self.runBytesMinimum) {
            start -= 1
            bytes += self.runs[start].memoryBytes
        }
        guard start < self.runs.count - 1 else { return }
        let merged = ViewRun(merging: Array(self.runs[start...]), self.layout)
        self.runs.removeSubrange(start...)
        self.push(merged)
    }

    private mutating func push(_ run: ViewRun) { if run.rows.count > 0 { self.runs.append(run) } }

    private mutating func retractExpiredRows() throws(QueryError) {
        guard let (fields, column, cutoff) = self.expiry else { return }
        self.sort(mergesAll: false)
        guard self.runs.contains(where: { $0.ranges[column]?.lowerBound ?? .max < cutoff }) else { return }
        self.snapshot = try ViewSnapshot(self.layout, runs: self.runs, after: self.snapshot)
        let bound = ColumnBound(field: column, lower: nil, upper: .int64(cutoff))
        let request = ScanRequest(columns: Array(fields.indices), bounds: [bound])
        let table = ViewTable("", fields, self.snapshot)
        let reader = table.makeReader(for: request)
        for split in table.splits(for: request) {
            try reader.open(split)
            while case let count = try reader.advance(), count > 0 {
                let times = try reader.column(column, rows: nil)
                defer { extendLifetime(times) }
                let values = times.int64s
                let rows = Selection((0..<count).filter { values[$0] < cutoff })
                guard rows.count > 0 else { continue }
                let columns = try fields.indices.map { index throws(QueryError) in try reader.column(index, rows: rows)
                }
                let weights = Column(.int64, repeating: .int64(-1), count: rows.count)
                self.unsorted.append(ChangeBatch(ColumnBatch(columns, count: rows.count), weights: weights))
            }
        }
    }

    // MARK: Checkpoints

    /// Returns the pieces of ``snapshot``, of which those with the given checkpoint's number must be written.
    package mutating func freeze(_ checkpoint: Int64) -> [ViewPiece] {
        var pieces = [ViewPiece(name: ViewSummary(self.snapshot).name, checkpoint: checkpoint, index: 0, run: nil)]
        for run in self.snapshot.runs {
            let new = ViewPiece(name: "run-\(pieces.count)", checkpoint: checkpoint, index: pieces.count, run: run)
            pieces.append(self.stored.first { $0.run === run } ?? new)
        }
        self.frozen = pieces
        return pieces
    }

    /// Records the outcome of the last checkpoint.
    package mutating func settle(isStored: Bool) {
        if isStored { self.stored = self.frozen }
        self.frozen = []
    }

    /// Reads a chunk of a checkpoint, whose pieces must arrive in their order.
    package mutating func restore(_ chunk: [UInt8], piece: String) throws(QueryError) {
        if let summary = ViewSummary(name: piece) {
            self.layout = try ViewLayout(self.layout.storages, key: summary.key)
            return self.unsorted = UnsortedRows(self.layout)
        }
        if self.restored.last?.name != piece { self.restored.append((piece, RunDecoder(self.layout))) }
        try self.restored[self.restored.count - 1].decoder.append(chunk)
    }

    /// Completes a restore, after which checkpoints may refer to the given pieces.
    package mutating func finishRestoring(
        keeping pieces: [(name: String, checkpoint: Int64, index: Int)]
    ) throws(QueryError) {
        for (name, decoder) in exchange(&self.restored, with: []) {
            self.runs.append(try decoder.finish())
            guard let piece = pieces.first(where: { $0.name == name }) else { continue }
            self.stored.append(
                ViewPiece(name: name, checkpoint: piece.checkpoint, index: piece.index, run: self.runs.last)
            )
        }
        self.snapshot = try ViewSnapshot(self.layout, runs: self.runs)
    }
}
