/// A batch of changes to a table.
package struct ChangeBatch: Sendable {
    package var rows: ColumnBatch
    /// The weight of each row, or nil if all weights are 1.
    ///
    /// A weight is the number of times that the row is added. It is negative for a retraction and never 0. The column
    /// has `int64` storage. A retraction follows the row that it retracts, in the same channel.
    package var weights: Column?

    package init(_ rows: ColumnBatch, weights: Column? = nil) {
        self.rows = rows
        self.weights = weights
    }

    package var count: Int { self.rows.count }

    package func gathered(_ selection: Selection) -> ChangeBatch {
        ChangeBatch(self.rows.gathered(selection), weights: self.weights?.gathered(selection))
    }
}
