internal import CatalogCore
internal import Columns
internal import Expressions
internal import Platform
internal import QueryExecution
internal import RowState
internal import StreamFormats
internal import StreamOperators
internal import StreamQuery
internal import ViewSnapshots
internal import WorkerService

/// The operator that turns the checkpoints of a materialized view, or of one table of a capture, into changes.
///
/// Its state is the input as it last read it: a copy of the columns that the query reads, in the rows that pass its first
/// filter, or else a reference to the input's runs. A whole difference precedes the next barrier, so a checkpoint of this
/// stream has one checkpoint of the view.
final class DifferenceOperator: StreamOperator, MemoryHolder {
    /// A version of the input, with the positions of the stored columns in it.
    private typealias Input = (version: ViewVersion, columns: [Int])

    private enum Work {
        /// Copies the version that the stage refers to, because the input now has other columns.
        case copying(ViewDifference, columns: [Int], StoredRows, next: Input)
        /// Collects the whole input, to compare it with the copy of the earlier rows.
        case collecting(ViewDifference, Input, StoredRows, earlier: ViewSnapshot?)
        case emitting(ViewDifference, Input, isProjected: Bool)
    }

    /// The size of the copy above which a stage refers to its input, unless the input is many times as large.
    ///
    /// Tests lower it with a variable.
    private let copyBytes: Int = ProcessEnvironment.value("WEIR_VIEW_COPY_BYTES").flatMap { Int($0) } ?? 128 << 10
    private static let inputFactor: Int = 16

    /// The memory of each copy that is needed only for one comparison.
    private static let comparisonBytes: Int = 4 << 20

    private let source: ViewSource

    /// The columns in the order of their names, in which they are stored, and their positions in the output.
    private let stored: [Field]
    private let output: [Int]

    /// The test for the rows that are stored and emitted, or nil for all of them.
    ///
    /// An earlier release stored the other rows too, so differences are filtered as well, and those rows are ignored.
    private var filter: RowFilter?

    /// Whether the stream maintains a view, which waits for its own replacement if it cannot follow its input.
    private let isInView: Bool
    private let failures: FailedRows

    /// The last checkpoint of this stream that the operator has passed.
    private var checkpoint = Int64.min
    private var hasStopped = false

    /// The rows, or nil in the subtasks that only pass on the watermark.
    private var rows: StoredRows?

    /// The reference to the input, if it has replaced the rows.
    private var reference: ReadVersion?

    /// The version that the rows equal, unless they were restored.
    private var previous: ViewVersion?
    private var number: Int64 = 0
    private var addedCount: Int = 0
    private var work: Work?
    private var rest: ChangeBatch?
    private var isFlushing = false
    private(set) var watermark = Int64.min

    init(
        _ source: ViewSource,
        reading wanted: [Field],
        where condition: Expression?,
        isInView: Bool,
        failures: FailedRows,
        _ context: StreamContext,
        spillDirectory: String
    ) throws(QueryError) {
        let stored = wanted.sorted { $0.name < $1.name }
        (self.source, self.stored, self.output) = (source, stored, wanted.compactMap(stored.firstIndex))
        (self.isInView, self.failures) = (isInView, failures)
        guard context.ownsSingleKey else { return }
        let key = (source.part?.key ?? source.traits.key ?? []).compactMap(stored.map(\.name).firstIndex)
        self.rows = StoredRows(context, spillDirectory: spillDirectory)
        try self.rows?.start(
            try ViewLayout(stored.map(\.type.storage) + (self.hasErrorColumn ? [.bytes] : []), key: key)
        )
        context.holders.add(self)
        guard let test = condition?.replacingColumns({ .column(self.output[$0], $1) }) else { return }
        // A value that cannot be decoded is an error even in a row that the filter would remove.
        let hasError: Expression = Expression.column(stored.count, .bytea).isNullTest.negated
        self.filter = try RowFilter([self.hasErrorColumn ? .any([hasError, test]) : test])
    }

    private func filtered(_ changes: ChangeBatch) throws(QueryError) -> ChangeBatch {
        guard let passed = try self.filter?.select(changes.rows), passed.count < changes.count else { return changes }
        return changes.gathered(passed)
    }

    /// Whether the stored rows end with the error of a value, which also gives a column to rows without any.
    private var hasErrorColumn: Bool { self.source.part != nil || self.stored.isEmpty }

    func take(_ batch: ChangeBatch, input: Int) throws(QueryError) {
        if self.source.part == nil { try self.follow() }
    }

    func flush() throws(QueryError) {
        self.isFlushing = true
        try self.follow()
    }

    func advance(to watermark: Int64) {
        if watermark == .max || self.source.traits.timeColumn == nil { self.watermark = watermark }
    }
    func expire(now: Int64) {}

    private func follow() throws(QueryError) {
        guard let state = self.source.feed?.state(after: self.checkpoint), state.number > self.number else { return }
        self.number = state.number
        guard let new = self.version(in: state) else { return }
        let columns = self.stored.compactMap { field in
            new.fields.firstIndex { $0.name == field.name && $0.type == field.type }
        }
        guard columns.count == self.stored.count else { return try self.stop(because: "its columns have changed") }
        guard new.traits.implies(self.source.traits) else {
            return try self.stop(because: "its key, its event time or the kind of its changes is different")
        }
        try self.begin((new, columns))
    }

    private func version(in state: ViewFeedState) -> ViewVersion? {
        var need = self.source.part
        need?.fields = self.stored
        return state.versions.first { version in need.map { version.part?.serves($0) == true } ?? true }
    }

    private func begin(_ input: Input) throws(QueryError) {
        let new: ViewVersion = input.version
        guard let rows = self.rows else { return try self.finish(input) }
        if let reference, let old = reference.runs.snapshot {
            let isAlike: Bool = old.layout == new.rows.layout && reference.shape == ReadVersion.shape(of: new)
            return self.work =
                isAlike
                ? .emitting(try new.rows.changes(since: old), input, isProjected: false)
                : .copying(
                    try old.changes(since: nil),
                    columns: reference.columns,
                    try rows.emptied(memoryBytes: Self.comparisonBytes),
                    next: input
                )
        }
        if let old = self.previous, old.fields == new.fields, old.rows.layout == new.rows.layout {
            return self.work = .emitting(try new.rows.changes(since: old.rows), input, isProjected: false)
        }
        try self.rows?.commit()
        let all = try new.rows.changes(since: nil)
        self.work =
            if let earlier = self.rows?.snapshot, earlier.rowCount > 0 {
                .collecting(all, input, try rows.emptied(), earlier: earlier)
            } else {
                .emitting(all, input, isProjected: false)
            }
    }

    /// Drops the copy once it is large; the reference is complete when the whole difference has been emitted.
    private func referIfWorthwhile(to version: ViewVersion) throws(QueryError) {
        guard self.reference == nil, MessageSections.areEnabled, version.isLocal,
            version.origins != nil, let metrics = self.rows?.metrics
        else { return }
        // Without a filter, the copy will have every row, so the rows so far show its share of the input.
        let readCount = Double(
            self.filter == nil && self.previous == nil && self.addedCount > 0 ? self.addedCount : .max
        )
        let readShare: Double = min(readCount / Double(max(version.rows.rowCount, 1)), 1)
        let inputBytes = Int(Double(version.rows.runs.reduce(0) { $0 + $1.byteCount }) * readShare)
        let limit: Int = max(self.copyBytes, inputBytes / Self.inputFactor)
        guard metrics.memoryBytes + Int(metrics.diskBytes) > limit else { return }
        (self.rows, self.reference, self.previous) = (try self.rows?.emptied(), ReadVersion(), nil)
    }

    private func stop(because obstacle: String) throws(QueryError) {
        let message = "cannot follow the materialized view '\(self.source.summary)' any further, because \(obstacle)"
        guard self.isInView else {
            throw QueryError(
                "invalid-definition",
                message,
                help: "submit the job again, without its state and with empty sinks"
            )
        }
        self.hasStopped = true
        self.source.report(obstacle: message + "; ALTER MATERIALIZED VIEW … REBUILD builds this view again")
    }

    private func finish(_ input: Input) throws(QueryError) {
        let version: ViewVersion = input.version
        if self.source.traits.timeColumn != nil {
            self.watermark = max(self.watermark, min(version.watermark, .max - 1))
        }
        guard self.rows != nil else { return }
        try self.referIfWorthwhile(to: version)
        if self.reference == nil {
            self.previous = version
        } else {
            guard let origins = version.origins else { throw .damagedStage }
            self.reference?.refer(to: version, origins, columns: input.columns)
        }
        self.hasStopped = false
        self.source.report(obstacle: nil)
    }

    private func projected(_ changes: ChangeBatch, _ positions: [Int]) -> ChangeBatch {
        var columns = positions.map { changes.rows.columns[$0] }
        if self.source.part != nil, let errors = changes.rows.columns.last {
            columns.append(CellErrors.messages(in: errors, about: self.stored.map(\.name)))
        } else if self.hasErrorColumn {
            columns.append(Column(.bytes, repeating: .null, count: changes.count))
        }
        return ChangeBatch(ColumnBatch(columns, count: changes.count), weights: changes.weights)
    }

    func next() throws(QueryError) -> ChangeBatch? {
        var result = self.rest.take()
        if result == nil { result = try self.step() }
        // The stages after an input that only appends expect no weights.
        if self.source.traits.onlyAppends { self.rest = result?.takeUnitRows() }
        return result
    }

    private func step() throws(QueryError) -> ChangeBatch? {
        switch self.work.take() {
        case nil:
            if exchange(&self.isFlushing, with: false) { try self.rows?.commit() }
            return nil
        case .copying(let all, let columns, var copy, let input):
            self.work =
                if try self.collect(all, columns, into: &copy) {
                    .copying(all, columns: columns, copy, next: input)
                } else {
                    .collecting(
                        try input.version.rows.changes(since: nil),
                        input,
                        try copy.emptied(memoryBytes: Self.comparisonBytes),
                        earlier: copy.snapshot
                    )
                }
        case .collecting(let all, let input, var collected, let earlier):
            self.work =
                if try self.collect(all, input.columns, into: &collected) {
                    .collecting(all, input, collected, earlier: earlier)
                } else {
                    (try collected.snapshot?.changes(since: earlier)).map { .emitting($0, input, isProjected: true) }
                }
        case .emitting(let difference, let input, let isProjected):
            guard let found = difference.next() else {
                try self.finish(input)
                break
            }
            let kept: ChangeBatch = try self.filtered(isProjected ? found : self.projected(found, input.columns))
            // All retractions precede the insertions, so nothing has been emitted yet.
            guard !self.source.traits.onlyAppends || kept.count == 0 || kept.weights?.int64s[0] ?? 1 > 0 else {
                try self.stop(because: "rows have been removed from it")
                break
            }
            self.work = .emitting(difference, input, isProjected: isProjected)
            try self.referIfWorthwhile(to: input.version)
            if kept.count > 0 { return try self.accept(kept) }
        }
        return ChangeBatch(ColumnBatch(self.output.map { Column(self.stored[$0].type.storage, count: 0) }, count: 0))
    }

    /// Adds the next rows of a version to a copy, or completes the copy and returns false.
    private func collect(
        _ all: ViewDifference,
        _ columns: [Int],
        into copy: inout StoredRows
    ) throws(QueryError) -> Bool {
        guard let changes = all.next() else {
            try copy.commit()
            return false
        }
        let kept: ChangeBatch = try self.filtered(self.projected(changes, columns))
        if kept.count > 0 { try copy.add(kept) }
        return true
    }

    /// Stores changes, and returns those without errors.
    private func accept(_ changes: ChangeBatch) throws(QueryError) -> ChangeBatch {
        if self.reference == nil { try self.rows?.add(changes) }
        self.addedCount += changes.count
        let rows = ColumnBatch(self.output.map { changes.rows.columns[$0] }, count: changes.count)
        let result = ChangeBatch(rows, weights: changes.weights)
        guard self.hasErrorColumn, let errors = changes.rows.columns.last else { return result }
        return try result.removingRows(with: errors) { row, message throws(QueryError) in
            try self.failures.add(
                row,
                of: result,
                QueryError("invalid-value", String(decoding: message, as: UTF8.self))
            )
        }
    }

    func shrink() throws(QueryError) { try self.rows?.shrink() }

    func freeze(_ checkpoint: Int64) -> [RowStatePiece] {
        self.checkpoint = checkpoint
        if self.hasStopped, self.rows != nil { self.source.feed?.inputs.disclaim(checkpoint) }
        return self.reference?.freeze(checkpoint) ?? self.rows?.freeze(checkpoint, heading: []) ?? []
    }

    func settle(_ checkpoint: Int64, isStored: Bool) {
        self.rows?.settle(isStored: isStored)
        self.reference?.settle(isStored: isStored)
    }

    func restore(_ chunk: [UInt8], piece: String) throws(QueryError) {
        if piece == ReadVersion.headingName, let space = self.rows?.space {
            let current: ViewVersion? = self.source.feed.flatMap { self.version(in: $0.state(after: .max)) }
            let small = RunSpace(memoryBytes: Self.comparisonBytes, disk: space.disk)
            self.reference = try ReadVersion(heading: chunk, current: current?.rows, in: small)
        } else if self.reference != nil {
            try self.reference?.restore(chunk, piece: piece)
        } else {
            _ = try self.rows?.restore(chunk, piece: piece)
        }
    }

    func finishRestoring(keeping pieces: [RowStatePiece]) throws(QueryError) {
        try self.reference?.finishRestoring(keeping: pieces)
        try self.rows?.finishRestoring(keeping: self.reference == nil ? pieces : [])
    }

    var metrics: OperatorMetrics { self.rows?.metrics ?? OperatorMetrics() }
}
