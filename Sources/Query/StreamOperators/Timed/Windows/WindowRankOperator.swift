internal import Columns
internal import Expressions
internal import QueryEngine
internal import StreamQuery

/// The operator that outputs the top-ranked rows of each key and window when the window has closed.
///
/// The rows of a large window are pruned as they arrive, because a rank can only get worse.
final class WindowRankOperator: TimedOperator {
    let state: TimedState
    private let step: RankStep
    private let window: EventTime
    private let types: [SQLType]
    private let rows: TimedRows
    private let due: DueRows
    private var ranking: WindowRanking

    init(_ step: RankStep, window: EventTime, _ stage: StreamQuery.Stage, _ context: StreamContext) {
        let inputTypes = stage.inputTypes[0]
        let ranking = WindowRanking(step, window: window.column, of: inputTypes)
        (self.step, self.window, self.types, self.ranking) = (step, window, stage.types, ranking)
        self.state = TimedState(context)
        self.rows = TimedRows(inputTypes, time: window.column, budgetBytes: context.memoryBytes / 2, context) {
            _,
            batches throws(QueryError) in
            let all = try HeldRows(inputTypes.map(\.storage), batches: batches).loaded()
            var ranking = ranking
            return all.gathered(ranking.ordering.order(of: all)).limitedParts.map {
                ranking.select(1...step.ranks.upperBound, from: $0).rows
            }
        }
        self.due = DueRows(self.rows, ranking.ordering)
        self.state.add(self.rows, name: "pending", keys: step.keys)
    }

    func take(_ batch: ChangeBatch, input: Int) throws(QueryError) {
        let rows = try self.window.timelyRows(of: batch, at: self.state.watermark, lateCount: &self.state.lateCount)
        if self.step.ranks.upperBound > 0 { try self.rows.insert(rows) }
    }

    func next() throws(QueryError) -> ChangeBatch? {
        guard let sorted = try self.due.next(through: self.window.passedValue(at: self.state.watermark)) else {
            return nil
        }
        guard sorted.count > 0 else { return .empty(self.types) }
        let (rows, ranks) = self.ranking.select(self.step.ranks, from: sorted)
        self.state.firingCount += rows.count
        return ChangeBatch(self.step.outputsRank ? rows.adding([ranks]) : rows)
    }
}

/// A running rank calculation over rows that are sorted by window, key and sort order.
private struct WindowRanking {
    let ordering: RowOrdering
    private let function: RankStep.Function
    private let types: [SQLType]
    private let partitionColumns: [Int]
    private let orderColumns: [Int]
    private var partitions = KeyChanges()
    private var peers = KeyChanges()
    private var last: (number: Int64, rank: Int64) = (0, 0)

    init(_ step: RankStep, window: Int, of types: [SQLType]) {
        let order = step.order.compactMap { key in key.expression.columnID.map { (column: $0, order: key.keyOrder) } }
        let partition = [window] + step.keys.filter { $0 != window }
        (self.function, self.types, self.partitionColumns) = (step.function, types, partition)
        self.orderColumns = order.map(\.column)
        let keys = partition.map { (column: $0, order: KeyOrder()) } + order
        self.ordering = RowOrdering(keys, breaksTies: step.function == .rowNumber, of: types)
    }

    /// Ranks the next batch, and returns the rows whose rank is in a range together with their ranks.
    mutating func select(_ range: ClosedRange<Int>, from batch: ColumnBatch) -> (rows: ColumnBatch, ranks: Column) {
        let partitions = self.partitions.next(batch.keys(self.partitionColumns, of: self.types))
        let peers = self.function == .rowNumber ? nil : self.peers.next(batch.keys(self.orderColumns, of: self.types))
        defer { extendLifetime((partitions, peers)) }
        let (isFirst, isNewPeer, isDense) = (partitions.flags, peers?.flags, self.function == .denseRank)
        var (number, rank) = self.last
        let ranks = Column.generated(count: batch.count) { row in
            if isFirst[row] == 1 { (number, rank) = (0, 0) }
            number += 1
            if number == 1 || isNewPeer?[row] != 0 { rank = isDense ? rank + 1 : number }
            return rank
        }
        self.last = (number, rank)
        let values = ranks.int64s
        let kept = Selection(batch.count) { range.contains(Int(values[$0])) }
        return (batch.keeping(kept), ranks.gathered(kept))
    }
}
