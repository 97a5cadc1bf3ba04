package import Columns
internal import Pieces

/// The state of a view's job, which turns changes into runs and tracks the runs that checkpoints have stored.
package struct ViewWriter {
    /// The rows as of the last call of ``commit(mergesAll:)``.
    package private(set) var snapshot: ViewSnapshot

    /// The timestamp column without NULLs by which rows expire, and the earliest value that is kept.
    package var expiry: (fields: [Field], column: Int, cutoff: Int64)?

    private let limit: (bytes: Int64, error: QueryError)
    private var rows: SortedRuns
    private var stored: [ViewPiece] = []
    private var frozen: [ViewPiece] = []
    private var abortCount = 0
    private var restored: [(name: String, decoder: RunDecoder)] = []

    /// Creates an empty view, which throws `error` when its rows exceed `limitBytes`.
    package init(_ layout: ViewLayout, in space: RunSpace, limitBytes: Int64, error: QueryError) throws(QueryError) {
        (self.limit, self.rows) = ((limitBytes, error), SortedRuns(layout, in: space))
        self.snapshot = try ViewSnapshot(layout, runs: [], in: space)
    }

    package var memoryBytes: Int { self.rows.memoryBytes }
    package var diskBytes: Int { self.rows.runs.reduce(0) { $0 + $1.byteCount - $1.memoryBytes } }

    package mutating func add(_ changes: ChangeBatch) throws(QueryError) {
        guard self.rows.add(changes) else { return }
        try self.retractExpiredRows()
        try self.rows.sort()
        // Between checkpoints, new rows can arrive before the retractions of the rows that they replace.
        try self.checkSize(factor: 2)
    }

    /// Updates ``snapshot`` with all changes so far.
    package mutating func commit(mergesAll: Bool = false) throws(QueryError) {
        try self.retractExpiredRows()
        try self.rows.sort(mergesAll: mergesAll)
        try self.checkSize(factor: 1)
        try self.updateSnapshot()
    }

    /// Moves the largest runs to the disk until the rest fit in a space whose limit has been lowered.
    package mutating func shrink() throws(QueryError) {
        let (layout, space) = (self.rows.layout, self.rows.space)
        var excess = space.usedBytes - space.limitBytes
        for (index, old) in self.rows.runs.enumerated() where excess > 0 && old.memoryBytes > RunSpace.smallBytes {
            let new = try ViewRun.merging([old], layout, in: space)
            excess -= old.memoryBytes - new.memoryBytes
            self.rows.runs[index] = new
            // The copy has the same pages, so a checkpoint need not write it again.
            for piece in self.stored.indices where self.stored[piece].run === old { self.stored[piece].run = new }
            for piece in self.frozen.indices where self.frozen[piece].run === old { self.frozen[piece].run = new }
            let runs = self.snapshot.runs.map { $0 === old ? new : $0 }
            self.snapshot = try ViewSnapshot(layout, runs: runs, in: space, after: self.snapshot)
        }
    }

    private mutating func updateSnapshot() throws(QueryError) {
        let (layout, runs, space) = (self.rows.layout, self.rows.runs, self.rows.space)
        self.snapshot = try ViewSnapshot(layout, runs: runs, in: space, after: self.snapshot)
    }

    private func checkSize(factor: Int64) throws(QueryError) {
        if self.rows.runs.reduce(0, { $0 + $1.netBytes }) > factor * self.limit.bytes { throw self.limit.error }
    }

    private mutating func retractExpiredRows() throws(QueryError) {
        guard let (fields, column, cutoff) = self.expiry else { return }
        try self.rows.sort()
        guard self.rows.runs.contains(where: { $0.ranges[column]?.lowerBound ?? .max < cutoff }) else { return }
        try self.updateSnapshot()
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
                let retractions = ChangeBatch(ColumnBatch(columns, count: rows.count), weights: weights)
                if self.rows.add(retractions) { try self.rows.sort() }
            }
        }
    }

    // MARK: Checkpoints

    /// Returns the pieces of ``snapshot``, of which those with the given checkpoint's number must be written.
    package mutating func freeze(_ checkpoint: Int64) -> [ViewPiece] {
        var pieces = [ViewPiece(name: ViewSummary(self.snapshot).name, checkpoint: checkpoint, index: 0, run: nil)]
        let stored = PieceChain.rewrites(afterAborts: self.abortCount) ? [] : self.stored
        for run in self.snapshot.runs {
            let new = ViewPiece(name: "run-\(pieces.count)", checkpoint: checkpoint, index: pieces.count, run: run)
            pieces.append(stored.first { $0.run === run } ?? new)
        }
        self.frozen = pieces
        return pieces
    }

    /// Records the outcome of the last checkpoint.
    package mutating func settle(isStored: Bool) {
        if isStored { self.stored = self.frozen }
        if !self.frozen.isEmpty { self.abortCount = isStored ? 0 : self.abortCount + 1 }
        self.frozen = []
    }

    /// Reads a chunk of a checkpoint, whose pieces must arrive in their order.
    package mutating func restore(_ chunk: [UInt8], piece: String) throws(QueryError) {
        if let summary = ViewSummary(name: piece) {
            let layout = try ViewLayout(self.rows.layout.storages, key: summary.key)
            return self.rows = SortedRuns(layout, in: self.rows.space)
        }
        if self.restored.last?.name != piece {
            self.restored.append((piece, RunDecoder(self.rows.layout, in: self.rows.space)))
        }
        try self.restored[self.restored.count - 1].decoder.append(chunk)
    }

    /// Completes a restore, after which checkpoints may refer to the given pieces.
    package mutating func finishRestoring(
        keeping pieces: [(name: String, checkpoint: Int64, index: Int)]
    ) throws(QueryError) {
        for (name, decoder) in exchange(&self.restored, with: []) {
            self.rows.runs.append(try decoder.finish())
            guard let piece = pieces.first(where: { $0.name == name }) else { continue }
            self.stored.append(
                ViewPiece(name: name, checkpoint: piece.checkpoint, index: piece.index, run: self.rows.runs.last)
            )
        }
        try self.updateSnapshot()
    }
}
