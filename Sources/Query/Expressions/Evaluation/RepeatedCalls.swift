package import Columns

/// A row of a batch on which an expression has failed.
package struct RowFailure {
    package let row: Int
    package let error: QueryError

    /// Finds the failing rows by bisection, which works even if `process` renumbers them.
    ///
    /// Each other row is part of exactly one successful call, and those calls are in row order.
    package static func find(
        among count: Int,
        tolerating isTolerated: (QueryError) -> Bool = { $0.cause == .query },
        process: (Range<Int>) throws(QueryError) -> Void
    ) throws(QueryError) -> [RowFailure] {
        try RepeatedCalls.recording { calls throws(QueryError) in
            var (failures, parts) = ([RowFailure](), [0..<count])
            while let part = parts.popLast() {
                do throws(QueryError) {
                    try process(part)
                    calls.settle()
                } catch {
                    guard isTolerated(error) else { throw error }
                    let middle = part.lowerBound + part.count / 2
                    if part.count == 1 {
                        failures.append(RowFailure(row: middle, error: error))
                        calls.settle()
                    } else {
                        parts += [middle..<part.upperBound, part.lowerBound..<middle]
                        calls.rewind()
                    }
                }
            }
            return failures
        }
    }
}

/// The outcomes of expensive calls in a batch that is being bisected, so that no row calls its function twice.
// SAFETY: only the thread that bisects the batch can reach the object.
package final class RepeatedCalls: @unchecked Sendable {
    /// The values of a function, and the errors of some rows in ascending order.
    package typealias Outcome = (values: Column, errors: [(row: Int, message: String)])

    private struct Log {
        /// The calls that have not been divided into rows, which only a failure requires.
        var batches: [(arguments: ColumnBatch, outcome: Outcome)] = []
        var rows: ArraySlice<(arguments: [Scalar], value: Scalar, error: String?)> = []

        /// The number of rows that the current attempt has used.
        var usedCount: Int = 0
    }

    private static let bound = TaskLocal<RepeatedCalls?>(wrappedValue: nil)

    private var logs: [ObjectIdentifier: Log] = [:]

    fileprivate static func recording<Value>(
        _ body: (RepeatedCalls) throws(QueryError) -> Value
    ) throws(QueryError) -> Value {
        let calls = RepeatedCalls()
        return try self.bound.withValue(calls) {
            Result<Value, QueryError> { () throws(QueryError) in try body(calls) }
        }.get()
    }

    /// Returns the outcome of an earlier attempt at the same rows, and calls `compute` for the others.
    package static func outcome(
        of function: AnyObject,
        for batch: ColumnBatch,
        as storage: Storage,
        compute: (ColumnBatch) throws(QueryError) -> Outcome
    ) throws(QueryError) -> Outcome {
        guard let calls = self.bound.get() else { return try compute(batch) }
        var log: Log = calls.logs.removeValue(forKey: ObjectIdentifier(function)) ?? Log()
        defer { calls.logs[ObjectIdentifier(function)] = log }
        let known = zip(0..<batch.count, log.rows.dropFirst(log.usedCount))
            .prefix { row, call in batch.columns.map { $0[row] }.elementsEqual(call.arguments, by: Self.isSame) }.map(
                \.1
            )
        log.usedCount += known.count
        let errors = known.enumerated().compactMap { row, call in call.error.map { (row: row, message: $0) } }
        guard known.count < batch.count else { return (Column(storage, known.map(\.value)), errors) }
        log.rows = log.rows.prefix(log.usedCount)
        let rest: ColumnBatch = known.isEmpty ? batch : batch[known.count..<batch.count]
        let fresh: Outcome = try compute(rest)
        log.batches.append((rest, fresh))
        guard !known.isEmpty else { return fresh }
        let values = Column(storage, known.map(\.value) + fresh.values.scalars)
        return (values, errors + fresh.errors.map { ($0.row + known.count, $0.message) })
    }

    private static func isSame(_ left: Scalar, _ right: Scalar) -> Bool {
        guard case .double(let first) = left, case .double(let second) = right else { return left == right }
        return first.bitPattern == second.bitPattern
    }

    /// Forgets the calls of the rows that will not be attempted again.
    fileprivate func settle() {
        for (key, log) in self.logs { self.logs[key] = Log(rows: log.rows.dropFirst(log.usedCount)) }
    }

    /// Makes the calls of a failed attempt available to the next one.
    fileprivate func rewind() {
        for (key, log) in self.logs {
            var rows = log.rows
            for (arguments, outcome) in log.batches {
                let errors = [Int: String](outcome.errors.map { ($0.row, $0.message) }) { $1 }
                rows += (0..<arguments.count).map { row in
                    (arguments.columns.map { $0[row] }, outcome.values[row], errors[row])
                }
            }
            self.logs[key] = Log(rows: rows)
        }
    }
}
