package import Columns
internal import Pieces

/// The state of a view's job, which turns changes into runs and tracks the runs that checkpoints have stored.
package struct ViewWriter {
    /// The size up to which runs are merged within one checkpoint, however small the view and its changes are.
    package static let stepBytesMinimum = 4 << 20

    /// The rows as of the last call of ``commit(mergesAll:)``.
    package private(set) var snapshot: ViewSnapshot

    /// The timestamp column without NULLs by which rows expire, and the earliest value that is kept.
    package var expiry: (fields: [Field], column: Int, cutoff: Int64)?

    private let limit: (bytes: Int64, error: QueryError)
    private var rows: SortedRuns
    private let format: ViewFormat

    /// The pieces of each run and of each part of the draft, in the last stored checkpoint and in the unfinished one.
    private var stored: [(run: ViewRun, piece: ViewPiece)] = []
    private var frozen: [(run: ViewRun, piece: ViewPiece)]?
    private var abortCount = 0
    private var restored: [(name: String, decoder: RunDecoder)] = []

    /// Creates an empty view, which throws `error` when its rows exceed `limitBytes`.
    package init(
        _ layout: ViewLayout,
        in space: RunSpace,
        format: ViewFormat,
        stepBytesMinimum: Int = Self.stepBytesMinimum,
        limitBytes: Int64,
        error: QueryError
    ) throws(QueryError) {
        (self.limit, self.format) = ((limitBytes, error), format)
        self.rows = SortedRuns(layout, in: space, stepBytesMinimum: format == .whole ? nil : stepBytesMinimum)
        self.snapshot = try ViewSnapshot(layout, runs: [], in: space)
    }

    package var memoryBytes: Int { self.rows.memoryBytes }
    package var diskBytes: Int { self.rows.diskBytes }

    package mutating func add(_ changes: ChangeBatch) throws(QueryError) {
        guard try self.rows.add(changes) else { return }
        try self.retractExpiredRows()
        try self.rows.sort()
        // Between checkpoints, new rows can arrive before the retractions of the rows that they replace.
        try self.checkSize(factor: 2)
    }

    /// Updates ``snapshot`` with all changes so far, and advances a large merge by one step.
    package mutating func commit(mergesAll: Bool = false) throws(QueryError) {
        try self.retractExpiredRows()
        try self.rows.sort(mergesAll: mergesAll)
        try self.checkSize(factor: 1)
        try self.rows.step()
        try self.updateSnapshot()
    }

    /// Moves the largest runs to the disk until the rest fit in a space whose limit has been lowered.
    package mutating func shrink() throws(QueryError) {
        let (layout, space) = (self.rows.layout, self.rows.space)
        guard space.usedBytes > space.limitBytes else { return }
        // An unfinished merge would keep its inputs and its output in memory.
        self.rows.cancelMerge()
        for part in self.snapshot.draft.parts {
            self.stored.removeAll { $0.run === part }
            self.frozen?.removeAll { $0.run === part }
        }
        try self.updateSnapshot(runs: self.snapshot.runs)
        var excess = space.usedBytes - space.limitBytes
        for (index, old) in self.rows.runs.enumerated() where excess > 0 && old.memoryBytes > RunSpace.smallBytes {
            let new = try ViewRun.merging([old], layout, in: space)
            excess -= old.memoryBytes - new.memoryBytes
            self.rows.runs[index] = new
            // The copy has the same pages, so a checkpoint need not write it again.
            self.stored = self.stored.map { ($0.run === old ? new : $0.run, $0.piece) }
            self.frozen = self.frozen?.map { ($0.run === old ? new : $0.run, $0.piece) }
            try self.updateSnapshot(runs: self.snapshot.runs.map { $0 === old ? new : $0 })
        }
    }

    private mutating func updateSnapshot(runs: [ViewRun]? = nil) throws(QueryError) {
        let (layout, runs, space) = (self.rows.layout, runs ?? self.rows.runs, self.rows.space)
        self.snapshot = try ViewSnapshot(layout, runs: runs, draft: self.rows.draft, in: space, after: self.snapshot)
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
                try self.rows.add(retractions)
            }
        }
    }

    // MARK: Checkpoints

    /// Returns the pieces of ``snapshot``, of which those with the given checkpoint's number must be written.
    package mutating func freeze(_ checkpoint: Int64) -> [ViewPiece] {
        let stored = PieceChain.rewrites(afterAborts: self.abortCount) ? [] : self.stored
        let (draft, runs) = (self.snapshot.draft, self.snapshot.runs)
        // The draft outlives the other pieces of its blob, which a restore need not read if they follow it.
        var named: [(String, ViewRun)] = draft.parts.map { ("\(ViewPiece.draftPrefix)\(draft.position)", $0) }
        named += runs.enumerated().map { ("run-\($0 + 1)", $1) }
        var pieces: [ViewPiece] = []
        self.frozen = []
        for (name, run) in named {
            let first = run.parts[0]
            for part in stored.contains(where: { $0.run === first }) ? run.parts : [run] {
                let kept: [ViewPiece] = stored.filter { $0.run === part }.map(\.piece)
                let new = ViewPiece(
                    name: name,
                    checkpoint: checkpoint,
                    index: pieces.count + 1,
                    rowCount: part.rows.count
                )
                for var piece in kept.isEmpty ? [new] : kept {
                    piece.name = name
                    self.frozen?.append((run, piece))
                    if kept.isEmpty { piece.content = (part, self.format) }
                    pieces.append(piece)
                }
            }
        }
        // An earlier release would misread a draft or a run of several pieces, but it rejects a divided page.
        let summary = ViewSummary(self.snapshot).name(in: pieces.count == runs.count ? .whole : .divided)
        return [ViewPiece(name: summary, checkpoint: checkpoint, index: 0, rowCount: 0)] + pieces
    }

    /// Records the outcome of the last checkpoint.
    package mutating func settle(isStored: Bool) {
        guard let frozen = self.frozen.take() else { return }
        if isStored { self.stored = frozen }
        self.abortCount = isStored ? 0 : self.abortCount + 1
    }

    /// Reads a chunk of a checkpoint, whose pieces must arrive in their order.
    package mutating func restore(_ chunk: [UInt8], piece: String) throws(QueryError) {
        if let summary = ViewSummary(name: piece) {
            let layout = try ViewLayout(self.rows.layout.storages, key: summary.key)
            return self.rows = SortedRuns(layout, in: self.rows.space, stepBytesMinimum: self.rows.stepBytesMinimum)
        }
        // The checkpoint has all inputs of an unfinished merge, which starts again.
        guard !piece.hasPrefix(ViewPiece.draftPrefix) else { return }
        if self.restored.last?.name != piece {
            self.restored.append((piece, RunDecoder(self.rows.layout, in: self.rows.space)))
        }
        try self.restored[self.restored.count - 1].decoder.append(chunk)
    }

    /// Completes a restore, after which checkpoints may refer to the given pieces.
    package mutating func finishRestoring(keeping pieces: [ViewPiece]) throws(QueryError) {
        for var restored in exchange(&self.restored, with: []) {
            let run = try restored.decoder.finish()
            self.rows.runs.append(run)
            self.stored += pieces.filter { $0.name == restored.name }.map { (run, $0) }
        }
        try self.updateSnapshot()
    }
}
