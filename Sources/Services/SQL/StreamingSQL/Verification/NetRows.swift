internal import Columns
internal import CoreTypes
internal import StreamQuery
internal import Synchronization

/// The memory budget for the rows that a verification keeps.
final class RowBudget: Sendable {
    private let limitBytes: Int
    private let used = Atomic(0)

    init(limitBytes: Int) { self.limitBytes = limitBytes }

    /// Adds `byteCount` to the memory in use.
    ///
    /// A negative value releases memory.
    func charge(_ byteCount: Int) throws(QueryError) {
        guard self.used.add(byteCount, ordering: .relaxed).newValue > self.limitBytes else { return }
        let limit = Quantity.memory(Int64(self.limitBytes))
        throw .undecided("the rows need more than \(limit), which is half of the memory limit; raise --memory")
    }
}

/// The net result of a sequence of changes, stored as a multiset of rows.
struct NetRows: Sendable {
    /// The cells of a row.
    ///
    /// Doubles are stored as bit patterns, so that NaN equals itself.
    typealias Row = [Scalar]

    private(set) var counts: [Row: Int64] = [:]
    private var rowsByKey: [Row: Row] = [:]
    private let budget: RowBudget
    /// The upsert key columns, if a row replaces the earlier row with the same key.
    private let keys: [Int]
    /// Whether retractions of unknown rows are ignored, as they are in a source.
    private let ignoresUnknown: Bool

    /// The largest relative difference between two floating-point sums that are considered equal.
    static let tolerance = 1e-9

    init(_ budget: RowBudget, keys: [Int] = [], ignoresUnknown: Bool = false) {
        self.budget = budget
        self.keys = keys
        self.ignoresUnknown = ignoresUnknown
    }

    mutating func apply(_ changes: ChangeBatch, unchanged: UnchangedValues? = nil) throws(QueryError) {
        let placeholders = unchanged?.find(in: changes.rows)
        for index in 0..<changes.count {
            var row = changes.rows.columns.map { column -> Scalar in
                let cell = column[index]
                guard case .double(let value) = cell else { return cell }
                return .int64(Int64(bitPattern: (value.isNaN ? .nan : value == 0 ? 0 : value).bitPattern))
            }
            let weight = changes.weights?.int64s[index] ?? 1
            guard !self.keys.isEmpty else {
                try self.add(row, self.ignoresUnknown ? max(weight, -self.counts[row, default: 0]) : weight)
                continue
            }
            let key = self.keys.map { row[$0] }
            if weight > 0, let columns = placeholders?[index] {
                // The stream has passed this row, so it has skipped the row if the earlier one is not known.
                guard let old = self.rowsByKey[key] else { continue }
                for column in columns { row[column] = old[column] }
            }
            if let old = self.rowsByKey.removeValue(forKey: key) { try self.add(old, -1) }
            guard weight > 0 else { continue }
            self.rowsByKey[key] = row
            try self.add(row, 1)
        }
    }

    private mutating func add(_ row: Row, _ weight: Int64) throws(QueryError) {
        let old = self.counts[row, default: 0]
        let new = old + weight
        self.counts[row] = new == 0 ? nil : new
        guard (old == 0) != (new == 0) else { return }
        // The estimate includes array headers and dictionary slots.
        var size = self.keys.isEmpty ? 96 : 256
        for cell in row { if case .bytes(let bytes) = cell { size += 80 + bytes.count } else { size += 32 } }
        try self.budget.charge(old == 0 ? size : -size)
    }

    /// Converts a stored cell back to its value.
    static func value(_ cell: Scalar, _ type: SQLType) -> Scalar {
        type == .double && cell != .null ? .double(self.double(cell)) : cell
    }

    private static func double(_ cell: Scalar) -> Double {
        if case .int64(let bits) = cell { Double(bitPattern: UInt64(bitPattern: bits)) } else { .nan }
    }

    /// Passes the rows to `body` in batches, repeating each row according to its multiplicity.
    func forEachBatch(_ types: [SQLType], _ body: (ColumnBatch) throws(QueryError) -> Void) throws(QueryError) {
        let rows = self.counts.flatMap { repeatElement($0.key, count: Int(max($0.value, 0))) }
        for start in stride(from: 0, to: rows.count, by: ColumnBatch.rowLimit) {
            let part = rows[start...].prefix(ColumnBatch.rowLimit)
            let columns = types.enumerated().map { index, type in
                Column(type.storage, part.map { Self.value($0[index], type) })
            }
            try body(ColumnBatch(columns, count: part.count))
        }
    }

    /// Returns the multiset difference, which maps each row to its count in this set minus its count in `other`,
    /// omitting zeros.
    ///
    /// Two rows cancel out if they differ only in the `inexact` columns and only within the tolerance.
    func subtracting(_ other: NetRows, inexact: [Int]) -> [Row: Int64] {
        var excess = self.counts.merging(other.counts.lazy.map { ($0.key, -$0.value) }, uniquingKeysWith: +)
            .filter { $0.value != 0 }
        guard !inexact.isEmpty else { return excess }
        let isFinite = { (cell: Scalar) in Self.double(cell).isFinite }
        let groups = Dictionary(grouping: excess.keys) { row in
            row.indices.map { inexact.contains($0) && isFinite(row[$0]) ? Scalar.boolean(true) : row[$0] }
        }
        for group in groups.values {
            let sorted = group.map { row in (row: row, sums: inexact.map { row[$0] }.filter(isFinite).map(Self.double))
            }
            .sorted { $0.sums.lexicographicallyPrecedes($1.sums) }
            var ours = sorted.filter { excess[$0.row, default: 0] > 0 }[...]
            var theirs = sorted.filter { excess[$0.row, default: 0] < 0 }[...]
            while let left = ours.first, let right = theirs.first {
                let apart = zip(left.sums, right.sums).first { abs($0 - $1) > Self.tolerance * max(abs($0), abs($1)) }
                if let apart {
                    if apart.0 < apart.1 { ours.removeFirst() } else { theirs.removeFirst() }
                    continue
                }
                let count = min(excess[left.row, default: 0], -excess[right.row, default: 0])
                excess[left.row, default: 0] -= count
                excess[right.row, default: 0] += count
                if excess[left.row] == 0 { ours.removeFirst() }
                if excess[right.row] == 0 { theirs.removeFirst() }
            }
        }
        return excess.filter { $0.value != 0 }
    }
}

extension QueryError {
    /// Returns the error that reports why a verification is inconclusive.
    static func undecided(_ reason: String) -> QueryError { QueryError("undecided", reason) }
}
