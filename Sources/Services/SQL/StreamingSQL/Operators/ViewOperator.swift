internal import CatalogCore
internal import Columns
internal import QueryExecution
internal import RowState
internal import StreamOperators
internal import StreamQuery
internal import ViewSnapshots

/// The last stage of a materialized view's stream.
struct ViewStage: Sendable {
    let job: ViewJob
    let fields: [Field]
    let layout: ViewLayout

    /// The column by which rows expire, if the view has the option `retain`.
    let time: EventTime?
    private(set) var traits = RowTraits()

    /// Turns the sink of a query into the stage of a view, which receives all rows in one subtask.
    init(_ job: ViewJob, of output: StreamDraft.Output, side: Int, in query: inout StreamQuery) throws(QueryError) {
        (self.job, self.fields) = (job, output.fields)
        guard
            let position = query.stages.lastIndex(where: {
                if case .sink(side, _) = $0.operation { true } else { false }
            })
        else { preconditionFailure("every output has a sink") }
        self.time = job.retain == nil ? nil : query.resultTimes[0]
        guard job.retain == nil || self.time != nil else { throw ViewJob.retentionError }
        var stage = query.stages[position]
        if case .sink(_, .changes(let proven?)) = stage.operation, !proven.isEmpty {
            self.traits.key = proven.map { output.fields[$0].name }
        }
        if case .sink(_, .append) = stage.operation, job.retain == nil {
            self.traits.onlyAppends = true
            self.traits.timeColumn = query.resultTimes[0].map { output.fields[$0.column].name }
            self.traits.timeShift = query.resultTimes[0]?.shift ?? 0
        }
        var key = job.orderBy
        if key.isEmpty, case .sink(_, .changes(let proven?)) = stage.operation { key = proven }
        if key.isEmpty { key = output.plan.groupingKey }
        self.layout = try ViewLayout(output.fields.map(\.type.storage), key: key)
        for index in stage.edges.indices { stage.edges[index].routing = .hash([]) }
        stage.label = "store the view by " + self.layout.key.map { output.fields[$0].name }.joined(separator: ", ")
        // The key is not part of the signature, because a restored view keeps the key of its checkpoint.
        stage.shape += (stage.shape.isEmpty ? "" : "; ") + "view of \(self.layout.storages.map(\.rawValue))"
        query.stages[position] = stage
    }
}

/// The operator whose state is the rows of a materialized view.
final class ViewOperator: StreamOperator, MemoryHolder {
    private let stage: ViewStage

    /// The rows, or nil in the subtasks that receive none.
    private var writer: ViewWriter?
    private(set) var watermark = Int64.min

    /// The errors of the view's rows, and the stages that skip such rows instead.
    private let errors: (all: RowErrors, skipping: Set<String>)

    init(
        _ stage: ViewStage,
        errors: (RowErrors, Set<String>),
        _ context: StreamContext,
        spillDirectory: String
    ) throws(QueryError) {
        (self.stage, self.errors) = (stage, errors)
        guard context.ownsSingleKey else { return }
        self.errors.all.removeAll()
        let space = RunSpace(memoryBytes: context.memoryBytes, spillDirectory: spillDirectory)
        self.writer = try ViewWriter(
            stage.layout,
            in: space,
            format: .current,
            limitBytes: stage.job.maxBytes,
            error: stage.job.sizeError
        )
        context.holders.add(self)
    }

    func shrink() throws(QueryError) { try self.writer?.shrink() }

    func take(_ batch: ChangeBatch, input: Int) throws(QueryError) {
        precondition(self.writer != nil, "all rows of a view must be sent to one subtask")
        try self.writer?.add(batch)
    }

    func advance(to watermark: Int64) {
        self.watermark = watermark
        guard let retain = self.stage.job.retain, let time = self.stage.time, watermark != .max else { return }
        let cutoff = (Int128(watermark) + 1 - Int128(retain)) * 1_000 - Int128(time.shift)
        self.writer?.expiry = (self.stage.fields, time.column, Int64(clamping: cutoff))
    }

    func flush() throws(QueryError) { try self.writer?.commit() }

    func expire(now: Int64) {}

    func next() -> ChangeBatch? { nil }

    func freeze(_ checkpoint: Int64) -> [RowStatePiece] {
        let pieces = (self.writer?.freeze(checkpoint) ?? []).map { RowStatePiece($0, at: checkpoint) }
        guard self.writer != nil, let (bytes, message, isFatal) = self.errors.all.freeze(skipping: self.errors.skipping)
        else { return pieces }
        let (name, content) = (ViewCheckpoint.errorsPrefix + (isFatal ? "!" : "?") + message, FrozenBytes(bytes: bytes))
        return pieces + [
            RowStatePiece(name: name, checkpoint: checkpoint, index: pieces.count, keyCount: 0, content: content)
        ]
    }

    func settle(_ checkpoint: Int64, isStored: Bool) { self.writer?.settle(isStored: isStored) }

    func restore(_ chunk: [UInt8], piece: String) throws(QueryError) {
        guard piece.hasPrefix(ViewCheckpoint.errorsPrefix) else {
            return try self.writer?.restore(chunk, piece: piece) ?? ()
        }
        if self.writer != nil { try self.errors.all.restore(chunk) }
    }

    func finishRestoring(keeping pieces: [RowStatePiece]) throws(QueryError) {
        let kept = pieces.map {
            ViewPiece(name: $0.name, checkpoint: $0.checkpoint, index: $0.index, rowCount: $0.keyCount)
        }
        try self.writer?.finishRestoring(keeping: kept)
    }

    var metrics: OperatorMetrics {
        var metrics = OperatorMetrics()
        metrics.memoryBytes = self.writer?.memoryBytes ?? 0
        metrics.diskBytes = .init(self.writer?.diskBytes ?? 0)
        return metrics
    }
}

extension StreamContext {
    /// Whether this subtask receives the rows that are routed without a key.
    var ownsSingleKey: Bool {
        let hashes = RowHashes(of: [], count: 1)
        defer { extendLifetime(hashes) }
        return KeyGroups.owner(of: hashes.values[0], parallelism: self.parallelism) == self.subtask
    }
}

extension RowStatePiece {
    /// Converts a piece of a checkpoint, after `offset` other pieces of the same blob.
    init(_ piece: ViewPiece, at checkpoint: Int64, prefix: String = "", offset: Int = 0) {
        self.init(
            name: prefix + piece.name,
            checkpoint: piece.checkpoint,
            index: piece.index + offset,
            keyCount: piece.rowCount,
            content: piece.checkpoint == checkpoint ? FrozenPiece(piece: piece) : nil
        )
        self.origin = piece.origin
    }
}

private struct FrozenPiece: FrozenRowState {
    let piece: ViewPiece

    func encode(_ write: ([UInt8]) throws -> Void) throws { try self.piece.encode(write) }
}
