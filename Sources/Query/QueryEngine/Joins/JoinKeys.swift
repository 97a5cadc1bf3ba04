internal import Columns

/// A comparator for the keys of two sets of rows, which treats NULL as equal to NULL and NaN as equal to NaN.
///
/// It does not retain the columns.
@safe struct KeyComparison {
    @safe private struct Pair {
        let storage: Storage
        let left: UnsafeMutableRawPointer
        let right: UnsafeMutableRawPointer
        let leftNulls: Cells<UInt8>?
        let rightNulls: Cells<UInt8>?
    }

    private let pairs: [Pair]

    /// Creates a comparison, which ignores the null flags of the keys for which `matchesNull` is false.
    init(_ left: [Column], _ right: [Column], matchesNull: [Bool]) {
        self.pairs = left.indices.map { key in
            precondition(
                left[key].storage == right[key].storage,
                "both sides of a join key must have the same storage type"
            )
            return unsafe Pair(
                storage: left[key].storage,
                left: left[key].values.base,
                right: right[key].values.base,
                leftNulls: matchesNull[key] ? left[key].nullFlags : nil,
                rightNulls: matchesNull[key] ? right[key].nullFlags : nil
            )
        }
    }

    @inline(__always) func isEqual(_ left: Int, _ right: Int) -> Bool {
        for pair in self.pairs {
            let isEqual =
                pair.storage == .int64
                ? unsafe pair.left.load(fromByteOffset: 8 &* left, as: UInt64.self)
                    == pair.right.load(fromByteOffset: 8 &* right, as: UInt64.self)
                : Self.isEqual(pair, left, right)
            guard isEqual, pair.leftNulls?[left] ?? 0 == pair.rightNulls?[right] ?? 0 else { return false }
        }
        return true
    }

    private static func isEqual(_ pair: Pair, _ left: Int, _ right: Int) -> Bool {
        let first = unsafe pair.left + left &* pair.storage.width
        let second = unsafe pair.right + right &* pair.storage.width
        switch pair.storage {
        case .byte: return unsafe first.load(as: UInt8.self) == second.load(as: UInt8.self)
        case .int64: return unsafe first.load(as: Int64.self) == second.load(as: Int64.self)
        case .int128: return unsafe first.loadUnaligned(as: Int128.self) == second.loadUnaligned(as: Int128.self)
        case .bytes: return unsafe first.load(as: TextView.self).equals(second.load(as: TextView.self))
        case .double:
            return unsafe RowHashes.canonicalBits(first.load(as: Double.self))
                == RowHashes.canonicalBits(second.load(as: Double.self))
        }
    }
}

/// The smallest and the largest value of an `int64` key.
struct KeyRange: Sendable {
    private(set) var lower = Int64.max
    private(set) var upper = Int64.min

    var isEmpty: Bool { self.lower > self.upper }

    /// The difference between the maximum and the minimum, unsigned so that it cannot overflow.
    var span: UInt64 { self.offset(of: self.upper) }

    /// Returns a key's offset from the minimum.
    ///
    /// The offset exceeds ``span`` for any out-of-range key.
    @inline(__always) func offset(of key: Int64) -> UInt64 { UInt64(bitPattern: key &- self.lower) }

    /// Extends the range to include a column's non-NULL values.
    mutating func include(_ column: Column) {
        var (lower, upper) = (self.lower, self.upper)
        let (keys, nulls) = (column.int64s, column.nullFlags)
        for row in 0..<column.count where nulls?[row] != 1 {
            lower = min(lower, keys[row])
            upper = max(upper, keys[row])
        }
        (self.lower, self.upper) = (lower, upper)
    }
}

/// A list of (probe row, build row) pairs, sorted by probe row.
struct RowPairs {
    var probe: Selection
    var build: Selection

    init(capacity: Int) {
        self.probe = Selection(capacity: capacity)
        self.build = Selection(capacity: capacity)
    }

    var count: Int {
        get { self.probe.count }
        set { (self.probe.count, self.build.count) = (newValue, newValue) }
    }

    /// Keeps the pairs at the given positions.
    mutating func keep(_ positions: Selection) {
        guard positions.count < self.count else { return }
        (self.probe, self.build) = (self.probe.selecting(positions), self.build.selecting(positions))
    }
}

extension Buffer {
    /// Allocates a list of rows that are all `Selection.noRow`.
    convenience init(noRows count: Int) {
        self.init(byteCount: 4 * count)
        unsafe self.base.initializeMemory(as: UInt8.self, repeating: 0xFF, count: 4 * count)
    }
}
