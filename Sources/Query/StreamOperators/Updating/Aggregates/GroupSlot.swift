internal import Columns
internal import Expressions
internal import QueryEngine
internal import RowState

/// A component of each group's stored aggregate state, from which one or more aggregate calls are computed.
///
/// A slot buffers changes per group, and later applies them to the stored columns. Those columns are NULL for a new
/// group.
protocol GroupSlot: AnyObject {
    /// The types of the stored columns.
    var types: [SQLType] { get }

    /// The number of columns that ``states(from:)`` returns.
    var stateCount: Int { get }

    /// The size of the buffered changes in bytes.
    var byteCount: Int { get }

    func add(_ input: GroupInput) throws(QueryError)

    /// Applies the buffered changes for a chunk of groups, and returns their new stored columns.
    func apply(_ chunk: GroupChunk, to old: [Column]) throws(QueryError) -> [Column]

    /// Converts the stored columns to the aggregate states of the batch engine.
    func states(from stored: [Column]) -> [Column]

    /// Discards the buffered changes.
    func reset()
}

/// The per-row aggregate states of an input batch, with each row's weight and group ID.
struct GroupInput {
    var states: [Column]
    var weights: Column?
    var groups: Selection
    var groupCount: Int

    var count: Int { self.groups.count }
}

/// A range of buffered groups whose changes are being applied.
struct GroupChunk {
    let groups: Range<Int>
    let keys: KeyTable
    let state: OperatorState

    /// The stored row count of each group, which is NULL for a new group.
    let rowCounts: Column

    /// Returns the key of a buffered group.
    @inline(__always) func key(_ group: Int) -> RowKey { RowKey(self.keys[group], hash: self.keys.hashes[group]) }
}

/// A slot that stores a mergeable aggregate state of the batch engine, for an append-only input.
final class MergedSlot: GroupSlot {
    let types: [SQLType]
    private let state: AggregateState
    private let columns: Range<Int>
    private var changes: (any Accumulator)?

    init(_ state: AggregateState, columns: Range<Int>) {
        self.types = state.types
        self.state = state
        self.columns = columns
        self.changes = state.makeAccumulator()
    }

    var stateCount: Int { self.types.count }
    var byteCount: Int { self.changes?.byteCount ?? 0 }

    func add(_ input: GroupInput) throws(QueryError) {
        try self.changes?.merge(Array(input.states[self.columns]), into: input.groups, groupCount: input.groupCount)
    }

    func apply(_ chunk: GroupChunk, to old: [Column]) throws(QueryError) -> [Column] {
        guard let changes = self.changes, let merged = self.state.makeAccumulator() else { return old }
        let groups = Selection(range: 0..<chunk.groups.count)
        try merged.merge(old, into: groups, groupCount: groups.count)
        try merged.merge(changes.states(of: chunk.groups), into: groups, groupCount: groups.count)
        return merged.states(of: 0..<groups.count)
    }

    func states(from stored: [Column]) -> [Column] { stored }
    func reset() { self.changes = self.state.makeAccumulator() }
}

/// A count that supports retractions.
final class CountSlot: GroupSlot {
    private let column: Int
    private var changes: [Int64] = []

    /// Creates a slot that sums the given state column, whose values are 0 or 1.
    init(column: Int) { self.column = column }

    var types: [SQLType] { [.bigint] }
    var stateCount: Int { 1 }
    var byteCount: Int { 8 * self.changes.count }

    func add(_ input: GroupInput) {
        let (values, weights, groups) = (input.states[self.column].int64s, input.weights?.int64s, input.groups.rows)
        self.changes.update(count: input.groupCount, filling: 0) { changes in
            for row in 0..<input.count { changes[Int(groups[row])] &+= values[row] &* (weights?[row] ?? 1) }
        }
    }

    func apply(_ chunk: GroupChunk, to old: [Column]) -> [Column] {
        let counts = old[0].int64s
        return [Column(integers: self.changes[chunk.groups].enumerated().map { max(counts[$0] &+ $1, 0) })]
    }

    func states(from stored: [Column]) -> [Column] { stored }
    func reset() { self.changes.removeAll(keepingCapacity: true) }
}

/// An exact sum that supports retractions, for integers, decimals or one component of an interval.
///
/// It is stored with the count of its values.
final class ExactSumSlot: GroupSlot {
    /// A count of values and their sum, which equals `low` + `wraps` × 2^128.
    private struct Total {
        var low: Int128 = 0
        var wraps: Int64 = 0
        var count: Int64 = 0

        @inline(__always) mutating func add(_ value: Int128) {
            let result = self.low.addingReportingOverflow(value)
            self.low = result.partialValue
            if result.overflow { self.wraps &+= value < 0 ? -1 : 1 }
        }
    }

    private let state: AggregateState
    private let column: Int
    private var changes: [Total] = []

    init(_ state: AggregateState, column: Int) {
        self.state = state
        self.column = column
    }

    var types: [SQLType] { [.bigint] + self.state.types }
    var stateCount: Int { 1 }
    var byteCount: Int { MemoryLayout<Total>.stride * self.changes.count }

    func add(_ input: GroupInput) {
        let (column, weights, groups) = (input.states[self.column], input.weights?.int64s, input.groups.rows)
        let (nulls, narrow) = (column.nullFlags, column.storage == .int64 ? column.int64s : nil)
        self.changes.update(count: input.groupCount, filling: Total()) { changes in
            for row in 0..<input.count where nulls?[row] != 1 {
                let (group, weight) = (Int(groups[row]), weights?[row] ?? 1)
                changes[group].count &+= weight
                if let narrow {
                    changes[group].add(Int128(narrow[row]) &* Int128(weight))
                } else {
                    let product = column.int128s[row].multipliedFullWidth(by: Int128(weight))
                    let low = Int128(truncatingIfNeeded: product.low)
                    changes[group].wraps &+= Int64(truncatingIfNeeded: product.high) &+ (low < 0 ? 1 : 0)
                    changes[group].add(low)
                }
            }
        }
    }

    func apply(_ chunk: GroupChunk, to old: [Column]) throws(QueryError) -> [Column] {
        let count = chunk.groups.count
        let (counts, nulls) = (Column(.int64, count: count), Buffer(byteCount: count))
        var sums = Column(.int128, count: count)
        let (oldCounts, oldSums) = (old[0].int64s, old[1].int128s)
        for (index, var total) in self.changes[chunk.groups].enumerated() {
            total.add(oldSums[index])
            total.count = max(total.count &+ oldCounts[index], 0)
            guard total.wraps == 0 || total.count == 0 else {
                throw .aggregateOverflow("sum", self.state.types[0], self.state.arguments)
            }
            (counts.int64s[index], sums.int128s[index]) = (total.count, total.low)
            nulls.cells(UInt8.self)[index] = total.count == 0 ? 1 : 0
        }
        sums.setNulls(nulls)
        return [counts, sums.droppingUnusedNulls]
    }

    func states(from stored: [Column]) -> [Column] { [stored[1]] }
    func reset() { self.changes.removeAll(keepingCapacity: true) }
}

extension Array {
    /// Grows the array to `count` elements and modifies it, so that a whole loop needs only one exclusivity check.
    @inline(__always) mutating func update(count: Int, filling element: Element, _ body: (inout Self) -> Void) {
        if count > self.count { self.append(contentsOf: repeatElement(element, count: count - self.count)) }
        body(&self)
    }
}
