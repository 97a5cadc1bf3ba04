internal import Columns
internal import Expressions

/// A state of fixed size with a commutative merge, whose identity has only zero bytes.
///
/// Its fields are the columns of the state, and all have the same storage.
protocol Fold: BitwiseCopyable {
    static var storage: Storage { get }

    /// Whether a group without values has a NULL state, rather than the identity.
    static var isNullable: Bool { get }

    /// Merges another state into this one, and returns whether that overflowed.
    mutating func merge(_ other: Self) -> Bool
}

struct CountFold: Fold {
    static var storage: Storage { .int64 }
    static var isNullable: Bool { false }
    var count: Int64

    mutating func merge(_ other: Self) -> Bool {
        self.count &+= other.count
        return false
    }
}

struct ExactSumFold: Fold {
    static var storage: Storage { .int128 }
    static var isNullable: Bool { true }
    var sum: Int128

    mutating func merge(_ other: Self) -> Bool {
        let result = self.sum.addingReportingOverflow(other.sum)
        self.sum = result.partialValue
        return result.overflow
    }
}

struct DoubleSumFold: Fold {
    static var storage: Storage { .double }
    static var isNullable: Bool { true }
    var sum: Double

    mutating func merge(_ other: Self) -> Bool {
        let wasFinite = self.sum.isFinite
        self.sum += other.sum
        return !self.sum.isFinite && wasFinite && other.sum.isFinite
    }
}

struct UnionFold: Fold {
    static var storage: Storage { .int64 }
    static var isNullable: Bool { true }
    var bits: Int64

    mutating func merge(_ other: Self) -> Bool {
        self.bits |= other.bits
        return false
    }
}

struct ParityFold: Fold {
    static var storage: Storage { .int64 }
    static var isNullable: Bool { true }
    var bits: Int64

    mutating func merge(_ other: Self) -> Bool {
        self.bits ^= other.bits
        return false
    }
}

/// The state of a variance, merged by the formula of Chan, Golub and LeVeque, which subtracts no large sums.
struct MomentsFold: Fold {
    static var storage: Storage { .double }
    static var isNullable: Bool { false }
    var count: Double
    var mean: Double
    var squares: Double

    mutating func merge(_ other: Self) -> Bool {
        guard self.count > 0, other.count > 0 else {
            if other.count > 0 { self = other }
            return false
        }
        let (delta, share) = (other.mean - self.mean, other.count / (self.count + other.count))
        let wasFinite = self.squares.isFinite && other.squares.isFinite
        self.squares += other.squares + delta * delta * self.count * share
        self.mean += delta * share
        self.count += other.count
        return wasFinite && !self.squares.isFinite
    }
}

/// The state of a covariance or correlation, merged like ``MomentsFold``.
struct ComomentsFold: Fold {
    static var storage: Storage { .double }
    static var isNullable: Bool { false }
    var first: MomentsFold
    var secondMean: Double
    var secondSquares: Double
    var products: Double

    mutating func merge(_ other: Self) -> Bool {
        guard self.first.count > 0, other.first.count > 0 else {
            if other.first.count > 0 { self = other }
            return false
        }
        let share = other.first.count / (self.first.count + other.first.count)
        let (delta, weight) = (other.secondMean - self.secondMean, self.first.count * share)
        let wasFinite = self.secondSquares.isFinite && other.secondSquares.isFinite
        self.products += other.products + (other.first.mean - self.first.mean) * delta * weight
        self.secondSquares += other.secondSquares + delta * delta * weight
        self.secondMean += delta * share
        return self.first.merge(other.first) || (wasFinite && !self.secondSquares.isFinite)
    }
}

/// The accumulator of a ``Fold``.
final class FoldAccumulator<State: Fold>: ScanningAccumulator {
    private let source: AggregateState
    private var values = GrowingCells<State>()

    /// The null flags, which are not kept until the first NULL arrives.
    private var nulls: GrowingCells<UInt8>?

    init(_ source: AggregateState) {
        self.source = source
    }

    var byteCount: Int { self.values.buffer.byteCount + (self.nulls?.buffer.byteCount ?? 0) }

    private static var fieldCount: Int { MemoryLayout<State>.stride / State.storage.width }

    func merge(_ states: [Column], into groups: Selection?, groupCount: Int) throws(QueryError) {
        if State.isNullable { self.markPresent(states[0], groups, groupCount) }
        self.values.resize(groupCount)
        let (count, overflows): (Int, Bool)
        count = states[0].count
        if State.self == ExactSumFold.self, states[0].storage == .int64 {
            let narrow = states[0].int64s
            overflows = Self.fold(self.values.buffer.cells(), groups, count) { ExactSumFold(sum: Int128(narrow[$0])) }
        } else {
            let rows = Column.interleaving(states)
            defer { extendLifetime(rows) }
            let cells = rows.cells(State.self)
            overflows = Self.fold(self.values.cells, groups, count) { cells[$0] }
        }
        extendLifetime(states)
        if overflows { throw self.source.overflow }
    }

    @inline(__always) private static func fold<Value: Fold>(
        _ totals: Cells<Value>,
        _ groups: Selection?,
        _ count: Int,
        _ value: (Int) -> Value
    ) -> Bool {
        guard let numbers = groups?.rows else {
            var total = totals[0]
            for row in 0..<count where total.merge(value(row)) { return true }
            totals[0] = total
            return false
        }
        for row in 0..<count where totals[Int(numbers[row])].merge(value(row)) { return true }
        return false
    }

    private func markPresent(_ state: Column, _ groups: Selection?, _ groupCount: Int) {
        if self.nulls == nil, state.nulls != nil {
            self.nulls = GrowingCells()
            self.nulls?.resize(self.values.count)
        }
        self.nulls?.resize(groupCount, filling: 1)
        guard let isEmpty = self.nulls?.cells else { return }
        let (nulls, numbers) = (state.nullFlags, groups?.rows)
        for row in 0..<state.count { isEmpty[Int(numbers?[row] ?? 0)] &= nulls?[row] ?? 0 }
    }

    func states(of groups: Range<Int>) -> [Column] {
        let nulls = self.nulls.map { Column(.byte, count: $0.count, values: $0.buffer)[groups].values }
        return Column.fields(Self.fieldCount, of: self.values.buffer, State.storage, rows: groups, nulls: nulls)
    }

    func scan(_ states: [Column], starts: Column, isBackward: Bool) throws(QueryError) -> [Column] {
        let (count, input) = (starts.count, Column.interleaving(states))
        let (output, outputNulls) = (Buffer(byteCount: count * MemoryLayout<State>.stride), Buffer(byteCount: count))
        defer { extendLifetime((input, states)) }
        let (values, totals, flags) = (input.cells(State.self), output.cells(State.self), starts.flags)
        let (nulls, isEmpty) = (states[0].nullFlags, outputNulls.cells(UInt8.self))
        for index in 0..<count {
            let row = isBackward ? count &- 1 &- index : index
            totals[row] = values[row]
            isEmpty[row] = nulls?[row] ?? 0
            guard index > 0, flags[isBackward ? row &+ 1 : row] == 0 else { continue }
            let previous = isBackward ? row &+ 1 : row &- 1
            if totals[row].merge(totals[previous]) { throw self.source.overflow }
            isEmpty[row] &= isEmpty[previous]
        }
        let resultNulls = State.isNullable ? outputNulls : nil
        return Column.fields(Self.fieldCount, of: output, State.storage, rows: 0..<count, nulls: resultNulls)
    }
}

extension Column {
    /// Returns the values row by row, for one column of any storage or several of doubles.
    fileprivate static func interleaving(_ columns: [Column]) -> Buffer {
        guard columns.count > 1 else { return columns[0].values }
        let result = Buffer(byteCount: columns.count * columns[0].count * 8)
        let to = result.cells(Double.self)
        for (field, column) in columns.enumerated() {
            let from = column.doubles
            for row in 0..<column.count { to[row &* columns.count &+ field] = from[row] }
        }
        return result
    }

    /// Returns some rows of interleaved values as columns.
    fileprivate static func fields(
        _ count: Int,
        of values: Buffer,
        _ storage: Storage,
        rows: Range<Int>,
        nulls: Buffer?
    ) -> [Column] {
        guard count > 1 else {
            var column = Column(storage, count: rows.upperBound, values: values)[rows]
            column.nulls = nulls
            return [column.droppingUnusedNulls]
        }
        let from = values.cells(Double.self)
        return (0..<count).map { field in
            .computed(.double, count: rows.count) { from[(rows.lowerBound &+ $0) &* count &+ field] }
        }
    }
}

extension AggregateState {
    fileprivate var overflow: QueryError {
        let type = self.types[0]
        return .aggregateOverflow(
            self.kind == .moments || self.kind == .comoments ? "variance" : "sum",
            type,
            self.arguments
        )
    }
}

extension QueryError {
    static func aggregateOverflow(_ function: String, _ type: SQLType, _ arguments: [Expression]) -> QueryError {
        QueryError(
            "overflow",
            "cannot compute \(function): the result is out of range for \(type)",
            help: type.isInteger || type.isDecimal ? "cast the argument to DOUBLE" : "scale the argument down",
            at: arguments.first?.range
        )
    }
}
