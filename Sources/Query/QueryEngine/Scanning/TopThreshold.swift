internal import Columns
internal import Expressions
internal import QueryPlan
private import Synchronization

/// The sort keys of the N-th best row that the subtasks of a stage have found in this process.
///
/// The position of a row's split is its last key, so ties are resolved in row order although the splits are read in
/// another order. Any subset of the rows gives a valid threshold, provided that no row is counted twice.
package final class TopThreshold: Sendable {
    private struct State {
        var batches: [ColumnBatch] = []
        var rowCount = 0
        var byteCount = 0
        var openedSplits: Set<Int> = []
        var keys: [Scalar] = []
    }

    private let state = Mutex(State())  // tidy:allow subtasks share it, and lock it only between batches
    private let changeCount = Atomic<Int>(0)

    package init() {}

    /// A number that changes whenever the keys do, and is 0 until there are any.
    fileprivate var version: Int { self.changeCount.load(ordering: .relaxed) }
    fileprivate var keys: [Scalar] { self.state.withLock { $0.keys } }

    /// Returns false if the split has been opened before, because its output was lost.
    fileprivate func open(_ position: Int) -> Bool { self.state.withLock { $0.openedSplits.insert(position).inserted } }

    /// Adds the keys of some rows, unless the stored keys exceed `byteLimit`.
    fileprivate func add(_ keys: ColumnBatch, _ top: ScanShortcuts.Top, byteLimit: Int) {
        self.state.withLock { state in
            guard state.byteCount <= byteLimit else { return }
            let copy = Self.joined([keys])
            state.batches.append(copy)
            state.rowCount += copy.count
            state.byteCount += copy.byteCount
            guard state.rowCount >= top.count + (state.keys.isEmpty ? 0 : top.count / 4) else { return }
            let all = Self.joined(state.batches)
            let orders = top.keys.map(\.keyOrder) + [KeyOrder(isDescending: false, areNullsFirst: false)]
            let order = RadixSort.order(all.columns, orders, count: all.count, limit: top.count)
            let best = Self.joined([all.gathered(order)])
            (state.batches, state.rowCount, state.byteCount) = ([best], best.count, best.byteCount)
            let last = best.columns.map { $0[best.count - 1] }
            if last != state.keys { self.changeCount.add(1, ordering: .relaxed) }
            state.keys = last
        }
    }

    private static func joined(_ batches: [ColumnBatch]) -> ColumnBatch {
        var builder = BatchBuilder(batches[0].columns.map(\.storage))
        for batch in batches { builder.append(batch) }
        return builder.batch
    }
}

/// One subtask's use of a ``TopThreshold``, which observes the input of the `top` operator.
final class ThresholdTracker: BatchConsumer {
    /// While the threshold rejects few rows, only one of this many batches updates it.
    private static let samplingPeriod = 16

    let top: ScanShortcuts.Top
    private let threshold: TopThreshold
    private let byteLimit: Int
    private let next: any BatchConsumer
    private var position = 0
    private var isFirstReading = false
    private var version = 0
    private var largeBatchCount = 0

    init(_ top: ScanShortcuts.Top, _ threshold: TopThreshold, _ context: OperatorContext, next: any BatchConsumer) {
        self.top = top
        self.threshold = threshold
        self.byteLimit = context.memory.operatorBytes / 4
        self.next = next
    }

    var isSatisfied: Bool { self.next.isSatisfied }

    func open(position: Int) {
        (self.position, self.isFirstReading) = (position, self.threshold.open(position))
        (self.version, self.largeBatchCount) = (0, 0)
    }

    func consume(_ batch: ColumnBatch) throws(QueryError) {
        let isSampled = self.version > 0 && batch.count > ColumnBatch.rowLimit / 2
        self.largeBatchCount += isSampled ? 1 : 0
        if self.isFirstReading, !isSampled || self.largeBatchCount % Self.samplingPeriod == 1 {
            var keys = batch.selecting(columns: self.top.positions)
            keys.columns.append(Column(.int64, repeating: .int64(Int64(self.position)), count: batch.count))
            self.threshold.add(keys, self.top, byteLimit: self.byteLimit)
        }
        try self.next.consume(batch)
    }

    func flush() throws(QueryError) { try self.next.flush() }

    /// Returns the conditions on the first key and on all keys for the remaining rows of the split, if they changed.
    func changedConditions() -> (leading: Expression, whole: Expression)? {
        guard case let version = self.threshold.version, version != self.version else { return nil }
        self.version = version
        let values = self.threshold.keys
        let followsThreshold = !Scalar.isLess(.int64(Int64(self.position)), values.last)
        let keepsTies = !(self.top.hasAllKeys && self.isFirstReading && followsThreshold)
        let pairs = Array(zip(self.top.keys, values))
        var whole = Self.precedes(pairs[pairs.count - 1], orTies: keepsTies)
        for pair in pairs.dropLast().reversed() {
            whole = .all([Self.precedes(pair, orTies: true), .any([Self.precedes(pair, orTies: false), whole])])
        }
        return (Self.precedes(pairs[0], orTies: keepsTies || pairs.count > 1), whole)
    }

    private static func precedes(_ pair: (key: SortKey, value: Scalar), orTies: Bool) -> Expression {
        let (key, isNull) = (pair.key, pair.key.expression.isNullTest)
        guard pair.value != .null else {
            return key.areNullsFirst ? (orTies ? isNull : .never) : (orTies ? .always : isNull.negated)
        }
        let comparison: Expression.Comparison = orTies ? .lessOrEqual : .less
        let test = Expression(
            .compare(key.isDescending ? comparison.mirrored : comparison),
            [key.expression, .literal(pair.value, key.expression.type)],
            type: .boolean
        )
        return key.areNullsFirst ? .any([test, isNull]) : test
    }
}
