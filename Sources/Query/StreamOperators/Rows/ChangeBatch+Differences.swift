package import Columns

/// The loops over rows that the readers of materialized views need, whose own target is not optimised.
extension ChangeBatch {
    /// The same rows with the opposite weights.
    package var negated: ChangeBatch {
        let weights = Column(.int64, count: self.count)
        for row in 0..<self.count { weights.int64s[row] = -(self.weights?.int64s[row] ?? 1) }
        return ChangeBatch(self.rows, weights: weights)
    }

    /// Replaces positive weights with repeated rows, up to the size of a batch, and returns the changes that remain.
    package mutating func takeUnitRows() -> ChangeBatch? {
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

    /// Returns the changes whose value in `errors` is NULL, and passes each other row and its message to `reject`.
    package func removingRows(
        with errors: Column,
        reject: (Int, [UInt8]) throws(QueryError) -> Void
    ) throws(QueryError) -> ChangeBatch {
        guard (0..<self.count).contains(where: { !errors.isNull($0) }) else { return self }
        for row in 0..<self.count {
            if case .bytes(let message) = errors[row] { try reject(row, message) }
        }
        return self.gathered(Selection((0..<self.count).filter(errors.isNull)))
    }
}
