package import Columns
package import Expressions

/// A fixed-size aggregate state with a commutative merge operation, whose identity element is all zero bytes.
///
/// Its fields correspond to the state's columns and all have the same storage type.
protocol Fold: BitwiseCopyable {
    static var storage: Storage { get }

    /// Whether an empty group yields NULL rather than the identity element.
    static var isNullable: Bool { get }

    /// Merges another state into this one, and returns whether that overflowed.
    mutating func merge(_ other: Self) -> Bool

    /// Merges each row into the total of its group, or into the first total if `groups` is nil, and returns whether an
    /// overflow occurred.
    ///
    /// The loops are protocol requirements so that the compiler specialises them for each state.
    static func merge(_ states: [Column], into totals: Buffer, _ groups: Selection?) -> Bool

    /// Computes running states as described in ``ScanningAccumulator``, and returns whether an overflow occurred.
    static func scan(_ states: Buffer, into totals: Buffer, starts: Column, isBackward: Bool) -> Bool
}

extension Fold {
    static func merge(_ states: [Column], into totals: Buffer, _ groups: Selection?) -> Bool {
        let rows = Column.interleaving(states)
        defer { extendLifetime(rows) }
        let cells = rows.cells(Self.self)
        return self.merge(states[0].count, into: totals.cells(), groups) { cells[$0] }
    }

    @inline(__always) fileprivate static func merge(
        _ count: Int,
        into totals: Cells<Self>,
        _ groups: Selection?,
        _ value: (Int) -> Self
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

    static func scan(_ states: Buffer, into totals: Buffer, starts: Column, isBackward: Bool) -> Bool {
        let (values, totals) = (states.cells(Self.self), totals.cells(Self.self))
        return starts.scanSegments(isBackward: isBackward) { row, previous in
            totals[row] = values[row]
            return previous >= 0 && totals[row].merge(totals[previous])
        }
    }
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

    static func merge(_ states: [Column], into totals: Buffer, _ groups: Selection?) -> Bool {
        let column = states[0]
        defer { extendLifetime(column) }
        guard column.storage == .int64 else {
            let wide = column.int128s
            return self.merge(column.count, into: totals.cells(), groups) { Self(sum: wide[$0]) }
        }
        let narrow = column.int64s
        if groups == nil {
            // Separate sums of the unsigned halves cannot overflow, and the compiler vectorises them.
            var (high, low): (UInt64, UInt64) = (0, 0)
            for row in 0..<column.count {
                let word = KeyEncoding.word(narrow[row])
                (high, low) = (high &+ word &>> 32, low &+ word & 0xFFFF_FFFF)
            }
            let sum = Int128(high) << 32 + Int128(low) - Int128(column.count) << 63
            return totals.cells(Self.self)[0].merge(Self(sum: sum))
        }
        return self.merge(column.count, into: totals.cells(), groups) { Self(sum: Int128(narrow[$0])) }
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

/// The state of a variance, merged by the formula of Chan, Golub and LeVeque, which avoids subtracting large sums.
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
        self.mean = self.mean.interpolated(to: other.mean, weight: share)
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
        self.secondMean = self.secondMean.interpolated(to: other.secondMean, weight: share)
        return self.first.merge(other.first) || (wasFinite && !self.secondSquares.isFinite)
    }
}

/// The state of a variance whose mean is relative to an origin.
struct RelativeMomentsFold: Fold {
    static var storage: Storage { .double }
    static var isNullable: Bool { false }
    var moments: MomentsFold
    var origin: Double

    mutating func merge(_ other: Self) -> Bool {
        if self.moments.count == 0 { self.origin = other.origin }
        var shifted: MomentsFold = other.moments
        shifted.mean += other.origin - self.origin
        return self.moments.merge(shifted)
    }
}

/// The state of a covariance whose means are relative to two origins.
struct RelativeComomentsFold: Fold {
    static var storage: Storage { .double }
    static var isNullable: Bool { false }
    var moments: ComomentsFold
    var firstOrigin: Double
    var secondOrigin: Double

    mutating func merge(_ other: Self) -> Bool {
        if self.moments.first.count == 0 {
            (self.firstOrigin, self.secondOrigin) = (other.firstOrigin, other.secondOrigin)
        }
        var shifted: ComomentsFold = other.moments
        shifted.first.mean += other.firstOrigin - self.firstOrigin
        shifted.secondMean += other.secondOrigin - self.secondOrigin
        return self.moments.merge(shifted)
    }
}

extension Double {
    /// Interpolates linearly from this value, at a weight of 0, to `other`, at a weight of 1.
    func interpolated(to other: Double, weight: Double) -> Double {
        // If this value is infinite, adding the difference would give NaN.
        (other - self).isFinite ? self + (other - self) * weight : self * (1 - weight) + other * weight
    }
}

/// The accumulator of a ``Fold``.
final class FoldAccumulator<State: Fold>: ScanningAccumulator {
    private let source: AggregateState
    private var values = GrowingCells<State>()

    /// The null flags, which are allocated only when the first NULL arrives.
    private var nulls: GrowingCells<UInt8>?

    init(_ source: AggregateState) {
        self.source = source
    }

    var byteCount: Int { self.values.buffer.byteCount + (self.nulls?.buffer.byteCount ?? 0) }

    private static var fieldCount: Int { MemoryLayout<State>.stride / State.storage.width }

    func merge(_ states: [Column], into groups: Selection?, groupCount: Int) throws(QueryError) {
        if State.isNullable { states[0].markPresent(in: &self.nulls, groups, growing: self.values.count..<groupCount) }
        self.values.resize(groupCount)
        if State.merge(states, into: self.values.buffer, groups) { throw self.source.overflow }
    }

    func states(of groups: Range<Int>) -> [Column] {
        let nulls = self.nulls.map { Column(.byte, count: $0.count, values: $0.buffer)[groups].values }
        return Column.fields(Self.fieldCount, of: self.values.buffer, State.storage, rows: groups, nulls: nulls)
    }

    func scan(_ states: [Column], starts: Column, isBackward: Bool) throws(QueryError) -> [Column] {
        let (count, input) = (starts.count, Column.interleaving(states))
        let output = Buffer(byteCount: count * MemoryLayout<State>.stride)
        if State.scan(input, into: output, starts: starts, isBackward: isBackward) { throw self.source.overflow }
        let nulls = State.isNullable ? states[0].runningNulls(starts: starts, isBackward: isBackward) : nil
        return Column.fields(Self.fieldCount, of: output, State.storage, rows: 0..<count, nulls: nulls)
    }
}

extension Column {
    /// Marks each group that receives a value as non-NULL.
    ///
    /// `added` is the range of newly created groups.
    fileprivate func markPresent(in flags: inout GrowingCells<UInt8>?, _ groups: Selection?, growing added: Range<Int>)
    {
        if flags == nil, self.nulls != nil {
            flags = GrowingCells()
            flags?.resize(added.lowerBound)
        }
        flags?.resize(added.upperBound, filling: 1)
        guard let isEmpty = flags?.cells else { return }
        let (nulls, numbers) = (self.nullFlags, groups?.rows)
        for row in 0..<self.count { isEmpty[Int(numbers?[row] ?? 0)] &= nulls?[row] ?? 0 }
    }

    /// Returns the null flags of a running aggregate, which stay set until the first non-NULL value in each segment.
    fileprivate func runningNulls(starts: Column, isBackward: Bool) -> Buffer? {
        guard let nulls = self.nullFlags else { return nil }
        let result = Buffer(byteCount: self.count)
        let isEmpty = result.cells(UInt8.self)
        _ = starts.scanSegments(isBackward: isBackward) { row, previous in
            isEmpty[row] = nulls[row] & (previous < 0 ? 1 : isEmpty[previous])
            return false
        }
        return result
    }

    /// Visits each row, together with the previously visited row in its segment (-1 for the first row).
    ///
    /// Stops early if `stops` returns true.
    @inline(__always) fileprivate func scanSegments(isBackward: Bool, _ stops: (Int, Int) -> Bool) -> Bool {
        let (starts, step) = (self.flags, isBackward ? -1 : 1)
        for index in 0..<self.count {
            let row = isBackward ? self.count &- 1 &- index : index
            let isFirst = index == 0 || starts[isBackward ? row &+ 1 : row] == 1
            if stops(row, isFirst ? -1 : row &- step) { return true }
        }
        return false
    }

    /// Returns the values in row-major order.
    ///
    /// The input is one column of any storage, or several columns of doubles.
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

    /// Splits a range of row-major values back into columns.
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
    package static func aggregateOverflow(_ function: String, _ type: SQLType, _ arguments: [Expression]) -> QueryError
    {
        QueryError(
            "overflow",
            "cannot compute \(function): the result is out of range for \(type)",
            help: type.isInteger || type.isDecimal
                ? "cast the argument to DOUBLE" : "divide the argument by a constant to reduce its magnitude",
            at: arguments.first?.range
        )
    }
}
