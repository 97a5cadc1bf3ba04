package import Columns

extension ChangeBatch {
    /// Whether the batch deletes all rows of a source's table, which is written as one row with the lowest weight.
    ///
    /// Only a source that has a single split may send it, and it ends at the stage that stores the table's rows.
    package var isTruncation: Bool { self.count == 1 && self.weights?.int64s[0] == Int64.min }
}
