package import Columns
internal import Expressions

/// The rows of an updating result on which an expression has failed in one subtask.
///
/// Between two barriers, a result passes through states that match no prefix of the input. A failing row is therefore
/// withheld, and its retraction, which fails in the same way, cancels it. ``check()`` or ``drain()`` precedes
/// each barrier, so the stage's checkpoints need not store these rows.
package final class WithheldRows {
    private struct Failure: Hashable {
        let rowHash: UInt64
        let error: QueryError
    }

    /// The maximum number of rows that are tracked individually.
    ///
    /// Further rows are only counted, so the error for one of them may quote the value of another.
    package static let rowLimit = 4_096

    private var weights: [Failure: Int64] = [:]
    private var excess: (error: QueryError, weight: Int64)?

    package init() {}

    /// Throws the error of a row that has not been retracted, if there is one.
    ///
    /// Call it only when all inputs have been processed up to the same barrier.
    package func check() throws(QueryError) {
        // A negative weight retracts a row that an earlier run skipped.
        let errors = self.weights.filter { $0.value > 0 }.map(\.key.error)
        if let error = errors.min(by: { $0.message < $1.message }) { throw error }
        if let excess, excess.weight > 0 { throw excess.error }
        (self.weights, self.excess) = ([:], nil)
    }

    /// Removes the net changes since the previous barrier; the hash is nil for the rows that were only counted.
    package func drain() -> [(rowHash: UInt64?, error: QueryError, weight: Int64)] {
        defer { (self.weights, self.excess) = ([:], nil) }
        return self.weights.map { ($0.rowHash, $0.error, $1) }
            + (self.excess.map { [(nil, $0.error, $0.weight)] } ?? [])
    }

    /// Withholds the only row of a batch.
    package func add(_ row: ColumnBatch, weight: Int64, _ error: QueryError) throws(QueryError) {
        let hashes = RowHashes(of: row.columns, count: 1)
        defer { extendLifetime(hashes) }
        try self.add(Failure(rowHash: hashes.values[0], error: error), weight: weight)
    }

    private func add(_ failure: Failure, weight: Int64) throws(QueryError) {
        if self.weights[failure] != nil || (self.excess == nil && self.weights.count < Self.rowLimit) {
            let sum = try self.weights[failure, default: 0].plus(weight)
            self.weights[failure] = sum == 0 ? nil : sum
        } else {
            self.excess = (failure.error, try weight.plus(self.excess?.weight ?? 0))
        }
    }

    /// Withholds the rows for which `evaluate` fails, and returns the others.
    func withhold(
        from rows: ColumnBatch,
        weight: (Int) throws(QueryError) -> Int64,
        evaluate: (ColumnBatch) throws(QueryError) -> Void
    ) throws(QueryError) -> Selection {
        var kept: [Int] = []
        let failures = try RowFailure.find(among: rows.count) { part throws(QueryError) in
            try evaluate(rows[part])
            kept += part
        }
        let hashes = RowHashes(of: rows.columns, count: rows.count)
        defer { extendLifetime(hashes) }
        for found in failures {
            try self.add(Failure(rowHash: hashes.values[found.row], error: found.error), weight: weight(found.row))
        }
        return Selection(kept)
    }
}
