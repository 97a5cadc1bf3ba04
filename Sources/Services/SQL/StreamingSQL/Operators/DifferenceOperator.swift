internal import CatalogCore
internal import Columns
internal import QueryExecution
internal import RowState
internal import StreamFormats
internal import StreamOperators
internal import StreamQuery
internal import ViewSnapshots

/// The operator that turns the checkpoints of a materialized view into changes.
///
/// Its state is the view's rows as it last read them. A whole difference precedes the next barrier, so a checkpoint of
/// this stream has one checkpoint of the view.
final class DifferenceOperator: StreamOperator {
    private let source: ViewSource
    private let wanted: [Field]

    /// Whether the stream waits for its own replacement if it cannot follow the view, instead of failing.
    private let waitsForReplacement: Bool

    /// The rows, or nil in the subtasks that only pass on the watermark.
    private var rows: StoredRows?

    /// The names of the columns of those rows.
    private var names: [String] = []
    private var number: Int64 = 0

    /// The differences that remain to be emitted, each with the positions of the wanted columns and its sign.
    private var pending: [(changes: ViewDifference, columns: [Int], isNegated: Bool)] = []
    private var first: ChangeBatch?
    private(set) var watermark = Int64.min

    init(
        _ source: ViewSource,
        reading wanted: [Field],
        isInView: Bool,
        _ context: StreamContext,
        spillDirectory: String
    ) throws(QueryError) {
        (self.source, self.wanted, self.waitsForReplacement) = (source, wanted, isInView)
        self.rows = context.ownsSingleKey ? StoredRows(context, spillDirectory: spillDirectory) : nil
    }

    func take(_ batch: ChangeBatch, input: Int) throws(QueryError) { try self.follow() }

    /// Reads the view before the first barrier, at which a new stream would otherwise take it to be empty.
    func flush() throws(QueryError) { if self.number == 0 { try self.follow() } }

    func advance(to watermark: Int64) { if watermark == .max { self.watermark = watermark } }
    func expire(now: Int64) {}

    private func follow() throws(QueryError) {
        guard let state = self.source.feed?.state, let new = state.version,
            exchange(&self.number, with: state.number) != state.number
        else { return }
        guard let obstacle = try self.start(new) else {
            if self.source.traits.timeColumn != nil {
                self.watermark = max(self.watermark, min(new.watermark, .max - 1))
            }
            if self.rows != nil { self.source.report(obstacle: nil) }
            return
        }
        let message = "cannot follow the materialized view '\(self.source.summary)' any further, because \(obstacle)"
        guard self.waitsForReplacement else {
            throw QueryError(
                "invalid-definition",
                message,
                help: "submit the job again, without its state and with empty sinks"
            )
        }
        self.source.report(obstacle: message + "; ALTER MATERIALIZED VIEW … REBUILD builds this view again")
    }

    /// Starts to emit the changes that lead to a version, or returns why the stream cannot accept them.
    private func start(_ new: ViewVersion) throws(QueryError) -> String? {
        let columns = self.wanted.compactMap { field in
            new.fields.firstIndex { $0.name == field.name && $0.type == field.type }
        }
        guard columns.count == self.wanted.count else { return "its columns have changed" }
        guard new.traits.implies(self.source.traits) else {
            return "its key, its event time or the kind of its changes is different"
        }
        guard let rows = self.rows else { return nil }
        let (old, names) = (rows.snapshot, new.fields.map(\.name))
        var pending: [(changes: ViewDifference, columns: [Int], isNegated: Bool)]
        if let old, names != self.names || old.layout.storages != new.rows.layout.storages {
            let earlier = self.wanted.compactMap { self.names.firstIndex(of: $0.name) }
            guard earlier.map({ old.layout.storages[$0] }) == self.wanted.map(\.type.storage) else {
                return "its columns have changed"
            }
            pending = [
                (try old.changes(since: nil), earlier, true), (try new.rows.changes(since: nil), columns, false),
            ]
        } else {
            pending = [(try new.rows.changes(since: old), columns, false)]
        }
        // All retractions precede the insertions.
        let first = Self.next(of: &pending)
        if self.source.traits.onlyAppends, first?.weights?.int64s[0] ?? 1 < 0 {
            return "rows have been removed from it"
        }
        (self.pending, self.first, self.names) = (pending, first, names)
        try self.rows?.adopt(new.rows)
        return nil
    }

    private static func next(
        of pending: inout [(changes: ViewDifference, columns: [Int], isNegated: Bool)]
    ) -> ChangeBatch? {
        while let (difference, columns, isNegated) = pending.first {
            guard let changes = difference.next() else {
                pending.removeFirst()
                continue
            }
            let selected = ChangeBatch(
                ColumnBatch(columns.map { changes.rows.columns[$0] }, count: changes.count),
                weights: changes.weights
            )
            return isNegated ? selected.negated : selected
        }
        return nil
    }

    func next() -> ChangeBatch? {
        guard var changes = self.first.take() ?? Self.next(of: &self.pending) else { return nil }
        // The stages after an input that only appends expect no weights.
        if self.source.traits.onlyAppends { self.first = changes.takeUnitRows() }
        return changes
    }

    func freeze(_ checkpoint: Int64) -> [RowStatePiece] {
        self.rows?.freeze(checkpoint, heading: self.names.map { Array($0.utf8) }) ?? []
    }

    func settle(_ checkpoint: Int64, isStored: Bool) { self.rows?.settle(isStored: isStored) }

    func restore(_ chunk: [UInt8], piece: String) throws(QueryError) {
        if let heading = try self.rows?.restore(chunk, piece: piece) {
            self.names = heading.map { String(decoding: $0, as: UTF8.self) }
        }
    }

    func finishRestoring(keeping pieces: [RowStatePiece]) throws(QueryError) {
        try self.rows?.finishRestoring(keeping: pieces)
    }

    var metrics: OperatorMetrics { self.rows?.metrics ?? OperatorMetrics() }
}

extension ChangeBatch {
    /// The same rows with the opposite weights.
    var negated: ChangeBatch {
        let weights = Column(.int64, count: self.count)
        for row in 0..<self.count { weights.int64s[row] = -(self.weights?.int64s[row] ?? 1) }
        return ChangeBatch(self.rows, weights: weights)
    }

    /// Replaces positive weights with repeated rows, up to the size of a batch, and returns the changes that remain.
    fileprivate mutating func takeUnitRows() -> ChangeBatch? {
        guard let weights = self.weights, (0..<self.count).contains(where: { weights.int64s[$0] != 1 }) else {
            self = ChangeBatch(self.rows)
            return nil
        }
        var (repeated, rest, left) = ([Int](), [Int](), [Scalar]())
        for row in 0..<self.count {
            let count = min(weights.int64s[row], Int64(ColumnBatch.rowLimit - repeated.count))
            repeated += repeatElement(row, count: Int(count))
            guard count < weights.int64s[row] else { continue }
            rest.append(row)
            left.append(.int64(weights.int64s[row] - count))
        }
        defer { self = ChangeBatch(self.rows.gathered(Selection(repeated))) }
        return rest.isEmpty ? nil : ChangeBatch(self.rows.gathered(Selection(rest)), weights: Column(.int64, left))
    }
}
