internal import Columns
internal import StreamQuery

extension Int64 {
    /// Returns the sum, clamped to the range of `Int64`.
    @inline(__always) func clampedSum(_ other: Int64) -> Int64 {
        let (sum, overflows) = self.addingReportingOverflow(other)
        return overflows ? (other < 0 ? .min : .max) : sum
    }

    /// Divides by a positive divisor, rounding down.
    @inline(__always) func flooredQuotient(_ divisor: Int64) -> Int64 {
        let (quotient, remainder) = self.quotientAndRemainder(dividingBy: divisor)
        return quotient &+ (remainder &>> 63)
    }

    /// The latest time, in microseconds, that is covered by this millisecond watermark.
    var passedMicrosecond: Int64 { Int64(clamping: Int128(self) * 1_000 + 999) }
}

extension EventTime {
    /// Returns the latest value of this time column that is covered by the given watermark.
    func passedValue(at watermark: Int64) -> Int64 {
        Int64(clamping: Int128(watermark) * 1_000 + 999 - Int128(self.shift))
    }

    /// Returns the rows that are not late, and counts the late rows.
    ///
    /// A row whose time is NULL is late.
    func timelyRows(of batch: ChangeBatch, at watermark: Int64, lateCount: inout Int) throws(QueryError) -> ColumnBatch
    {
        let (rows, passed) = (try batch.appendedRows, self.passedValue(at: watermark))
        let (times, nulls) = (rows.columns[self.column].int64s, rows.columns[self.column].nullFlags)
        let timely = Selection(rows.count) { times[$0] > passed && nulls?[$0] != 1 }
        lateCount += rows.count - timely.count
        return rows.keeping(timely)
    }
}

extension ChangeBatch {
    /// The batch's rows without their weights.
    ///
    /// The batch must not contain retractions or weights above 1.
    var appendedRows: ColumnBatch {
        get throws(QueryError) {
            guard self.weights == nil || self.weights?.bounds == 1...1 else {
                throw .updatesNotAllowed("an operator that depends on event time")
            }
            return self.rows
        }
    }
}

extension QueryError {
    /// The error for an event time that is too far out of range to compute window bounds.
    static let eventTimeOutOfRange = QueryError(
        "overflow",
        "cannot assign a row to a window: its event time is more than 70,000 years from 1970",
        help: "check the unit of the time column, or filter such rows out"
    )
}
