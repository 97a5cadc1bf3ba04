internal import Columns
internal import Pieces
internal import QueryEngine
internal import RowState

/// The incremental checkpoint state for ``TimedRows`` and the owning operator's watermark.
///
/// Each piece (an increment) holds the rows added since the previous checkpoint, and is dropped once all of them have
/// been removed. A header precedes the pieces and records the time up to which rows have been removed, so that a
/// restore can skip them. Each chunk is a version byte followed by a batch encoded with `BatchCodec`.
final class TimedCheckpoints {
    /// The maximum ratio of checkpointed rows to live rows, above which the rows are written again.
    private static let growthLimit = 4

    /// The ratio at which restarts must have kept sweeps from ending; combining the rows can alone quadruple a ratio.
    private static let sweptGrowthLimit = 20

    /// The number of indexes for the header, the step of a sweep and the new rows.
    static let indexCount = 3

    private let rows: TimedRows
    private let name: String
    private let keys: [Int]

    /// A piece and the latest time of its rows.
    typealias Increment = (piece: PieceChain.Link, lastTime: Int64)

    /// The increments of the last completed checkpoint.
    private var pieces: [Increment] = []
    /// The checkpoint in progress, and the increments that replace `pieces` if it completes.
    private var open: (checkpoint: Int64, pieces: [Increment], step: Increment?, endsSweep: Bool)?
    /// The number of checkpoints that have been started since the last completed one.
    private var attemptCount = 0
    /// The chunks that have been read, until the restore ends.
    private var restoredChunks: [(rowCount: Int, lastTime: Int64)] = []

    /// For each key group, the time up to which rows had been removed, or nil if no header has been restored for it.
    private var removedThrough = [Int64?](repeating: nil, count: KeyGroups.count)

    /// For each key group, the watermark of the subtask that stored it.
    ///
    /// The watermarks can differ if the subtasks disagreed about which inputs were idle.
    private(set) var restoredWatermarks = [Int64?](repeating: nil, count: KeyGroups.count)

    /// The converter of restored rows, or nil if the checkpoint has the same columns.
    var conversion: SliceConversion?

    /// Creates the checkpoint state for rows that are partitioned by the given key columns.
    init(of rows: TimedRows, name: String, keys: [Int]) {
        self.rows = rows
        self.name = name
        self.keys = keys
    }

    private var headerName: String { self.name + "-header" }

    func owns(piece: String) -> Bool { piece == self.name || piece == self.headerName }

    /// Takes a snapshot for a checkpoint and returns its pieces.
    ///
    /// The new pieces are numbered from `firstIndex`, and there are at most ``indexCount``.
    func freeze(_ checkpoint: Int64, watermark: Int64, firstIndex: Int) -> [RowStatePiece] {
        self.rows.move(from: TimedRows.unwritten, to: TimedRows.frozen)
        let isFull = self.planRewrite()
        self.attemptCount += 1
        let context = self.rows.context
        let groups = KeyGroups.groups(of: context.subtask, parallelism: context.parallelism)
        let header = [watermark, self.rows.removedThrough, Int64(groups.lowerBound), Int64(groups.upperBound)]
        var result = [RowStatePiece(self.headerName, checkpoint, index: firstIndex, numbers: header)]
        let changed = self.rows.buckets.filter { isFull ? $0.count > 0 : $0.lists[TimedRows.frozen].count > 0 }
        let parts = changed.flatMap { isFull ? $0.rows : [$0.lists[TimedRows.frozen].rows] }
        let added = HeldRows(self.rows.storages, joining: parts)
        let (swept, endsSweep) = self.rows.sweep?.nextStep(addedCount: added.rowCount) ?? ([], false)
        var pending = self.live(self.rows.sweep?.pieces ?? [])
        let sweptName = endsSweep ? self.name : PieceChain.pendingName
        result += pending.map { RowStatePiece(name: sweptName, $0.piece) }
        if let lastTime = swept.map({ $0.columns[self.rows.time].bounds.upperBound }).max() {
            let rows = HeldRows(self.rows.storages, batches: swept)
            let link = PieceChain.Link(checkpoint: checkpoint, index: firstIndex + 1, keyCount: rows.rowCount)
            result.append(RowStatePiece(name: sweptName, link, content: FrozenBatches(rows: rows)))
            pending.append((link, lastTime))
        }
        var kept = isFull || endsSweep ? [] : self.live(self.pieces)
        let new = changed.last?.bounds.map { bounds in
            self.append(added, lastTime: bounds.upperBound, to: &kept, checkpoint, index: firstIndex + 2)
        }
        result += kept.map { RowStatePiece(name: self.name, $0.piece) }
        if let new { result[result.count - 1] = new }
        self.open = (checkpoint, endsSweep ? pending + kept : kept, swept.isEmpty ? nil : pending.last, endsSweep)
        return result
    }

    private func live(_ pieces: [Increment]) -> [Increment] { pieces.filter { $0.lastTime > self.rows.removedThrough } }

    private func batches(in list: Int) -> [ColumnBatch] { self.rows.buckets.flatMap { $0.lists[list].memory } }

    /// Starts or cancels a sweep, and returns whether this checkpoint must write all rows instead.
    private func planRewrite() -> Bool {
        let (storedCount, count) = (self.live(self.pieces).reduce(0) { $0 + $1.piece.keyCount }, self.rows.count)
        let isForced =
            PieceChain.rewrites(afterAborts: self.attemptCount) || storedCount > Self.sweptGrowthLimit * count
        // A sweep must not keep rows in memory that have been spilled or removed.
        let maySweep = !isForced && self.rows.diskBytes == 0 && count >= TimedSweep.rowMinimum
        if !maySweep || self.rows.sweep?.rowCount ?? 0 > 2 * count { self.rows.sweep = nil }
        guard self.rows.sweep == nil, storedCount > Self.growthLimit * count else { return isForced }
        if maySweep { self.rows.sweep = TimedSweep(self.batches(in: TimedRows.written), self.rows.storages) }
        return !maySweep
    }

    /// Adds a piece to a list, in place of the newest ones of a similar size.
    private func append(
        _ added: HeldRows,
        lastTime: Int64,
        to kept: inout [Increment],
        _ checkpoint: Int64,
        index: Int
    ) -> RowStatePiece {
        let rowBytes = (self.rows.memoryBytes + self.rows.diskBytes) / max(self.rows.count, 1) + 1
        let count = PieceChain.absorbedCount(
            of: kept.map { $0.piece.keyCount * rowBytes },
            by: added.rowCount * rowBytes,
            liveBytes: self.rows.count * rowBytes
        )
        let absorbed = kept.suffix(count)
        let rowCount = absorbed.reduce(added.rowCount) { $0 + $1.piece.keyCount }
        let link = PieceChain.Link(checkpoint: checkpoint, index: index, keyCount: rowCount)
        kept = kept.dropLast(count) + [(link, absorbed.reduce(lastTime) { max($0, $1.lastTime) })]
        return RowStatePiece(
            name: self.name,
            link,
            content: FrozenBatches(rows: added),
            absorbed: absorbed.map(\.piece)
        )
    }

    /// Ends a checkpoint; the rows of an aborted one stay frozen, so the next one writes them too.
    func settle(_ checkpoint: Int64, isStored: Bool) {
        guard let open = self.open, open.checkpoint == checkpoint else { return }
        self.open = nil
        guard isStored else { return }
        (self.pieces, self.attemptCount) = (open.pieces, 0)
        if open.endsSweep { self.rows.sweep = nil }
        self.rows.sweep?.advance(adding: self.batches(in: TimedRows.frozen), step: open.step)
        self.rows.move(from: TimedRows.frozen, to: TimedRows.written)
    }

    /// Lets later checkpoints reuse the given pieces, if they account for exactly the chunks that were restored.
    func finishRestoring(keeping pieces: [RowStatePiece]) throws(QueryError) {
        var chunks = exchange(&self.restoredChunks, with: [])[...]
        var kept: [Increment] = []
        for piece in pieces where piece.name == self.name {
            var (rowCount, lastTime) = (0, Int64.min)
            while rowCount < piece.keyCount, let chunk = chunks.popFirst() {
                (rowCount, lastTime) = (rowCount + chunk.rowCount, max(lastTime, chunk.lastTime))
            }
            guard rowCount == piece.keyCount else { return }
            kept.append((.init(checkpoint: piece.checkpoint, index: piece.index, keyCount: rowCount), lastTime))
        }
        guard !kept.isEmpty, chunks.isEmpty, let removed = self.removedThrough.compactMap({ $0 }).min() else { return }
        // The pieces still contain removed rows, which later headers must exclude too.
        try self.rows.remove(through: removed)
        self.rows.move(from: TimedRows.unwritten, to: TimedRows.written)
        self.pieces = kept
    }

    func restore(_ chunk: [UInt8], piece: String) throws(QueryError) {
        guard self.owns(piece: piece) else {
            throw QueryError(.damaged("the operator has no state piece named `\(piece)`"))
        }
        guard piece == self.name else { return try self.restoreHeader(FrozenBatches.numbers(in: chunk, count: 4)) }
        let batch = try FrozenBatches.decode(chunk, as: self.conversion?.storages ?? self.rows.storages)
        for part in self.conversion?.batches(from: batch) ?? [batch] { try self.restore(part) }
    }

    private func restore(_ batch: ColumnBatch) throws(QueryError) {
        self.restoredChunks.append((batch.count, batch.columns[self.rows.time].bounds.upperBound))
        let hashes = StreamKeys.hashes(
            of: batch.selecting(columns: self.keys),
            types: self.keys.map { self.rows.types[$0] }
        )
        defer { extendLifetime(hashes) }
        let (values, times) = (hashes.values, batch.columns[self.rows.time].int64s)
        var wanted = Selection(capacity: batch.count)
        for row in 0..<batch.count where self.rows.context.owns(values[row]) {
            guard let removed = self.removedThrough[KeyGroups.group(of: values[row])] else { throw .damagedState }
            if times[row] > removed { wanted.push(row) }
        }
        try self.rows.insert(batch.keeping(wanted))
    }

    private func restoreHeader(_ header: [Int64]) throws(QueryError) {
        guard 0 <= header[2], header[2] <= header[3], header[3] <= KeyGroups.count else { throw .damagedState }
        for group in Int(header[2])..<Int(header[3]) {
            (self.restoredWatermarks[group], self.removedThrough[group]) = (header[0], header[1])
        }
    }
}

/// A state snapshot that consists of column batches.
struct FrozenBatches: FrozenRowState {
    private static let version: UInt8 = 1

    let rows: HeldRows

    func encode(_ write: ([UInt8]) throws -> Void) throws {
        let cursor = self.rows.makeCursor()
        while let batch = try cursor.next() {
            let record = BatchCodec.encode(batch)
            defer { extendLifetime(record) }
            var chunk = [Self.version]
            unsafe chunk.append(contentsOf: record.bytes.raw)
            try write(chunk)
        }
    }

    static func decode(_ chunk: [UInt8], as storages: [Storage]) throws(QueryError) -> ColumnBatch {
        guard chunk.first == self.version else { throw QueryError(.damaged("a chunk has an unknown version")) }
        let buffer = Buffer(copying: chunk)
        defer { extendLifetime(buffer) }
        guard let batch = try? BatchCodec.decode(buffer.bytes.dropFirst(1), as: storages),
            (1...ColumnBatch.rowLimit).contains(batch.count)
        else { throw .damagedState }
        return batch
    }

    /// Decodes a checkpoint chunk that contains a list of integers.
    static func numbers(in chunk: [UInt8], count: Int) throws(QueryError) -> [Int64] {
        let batch = try self.decode(chunk, as: [.int64])
        defer { extendLifetime(batch) }
        guard batch.count == count else { throw .damagedState }
        return (0..<count).map { batch.columns[0].int64s[$0] }
    }
}

extension RowStatePiece {
    /// Creates a checkpoint piece that contains a list of integers.
    init(_ name: String, _ checkpoint: Int64, index: Int, numbers: [Int64]) {
        let batch = ColumnBatch([.generated(count: numbers.count) { numbers[$0] }], count: numbers.count)
        let content = FrozenBatches(rows: HeldRows([.int64], batches: [batch]))
        self.init(name: name, checkpoint: checkpoint, index: index, keyCount: 0, content: content)
    }
}
