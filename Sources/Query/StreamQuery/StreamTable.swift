package import Columns
package import Expressions

/// A table that can be read as a stream.
///
/// As a `Table`, it gives its current rows to a batch query, or an error if it has no end.
package protocol StreamTable: Table {
    var streaming: StreamProperties { get }
}

/// The behaviour of a table that is read as a stream.
package struct StreamProperties: Hashable, Sendable {
    /// The kinds of changes that a source produces.
    package enum Changes: Hashable, Sendable {
        case appends
        /// Rows that replace the row of their key, and retractions of which only the key is valid.
        case upserts
        /// Rows and retractions of whole rows.
        case retractions
    }

    /// The field that has the event time, and the number of milliseconds by which it may be out of order.
    package struct Watermark: Hashable, Sendable {
        package var field: Int
        package var delay: Int64

        /// The event time of a computed column, whose columns are indexes of fields, and of which `field` is the first.
        package var expression: Expression?

        package init(field: Int, delay: Int64, expression: Expression? = nil) {
            self.field = field
            self.delay = delay
            self.expression = expression
        }

        /// The indexes of all fields that the event time needs, in ascending order.
        package var fields: [Int] { self.expression?.columnIDs.sorted() ?? [self.field] }
    }

    /// The name of the table in the catalog, or else its summary.
    package var name: String
    /// Whether the input ends.
    package var isBounded: Bool
    package var changes = Changes.appends
    /// The indexes of the fields that form the primary key.
    package var primaryKey: [Int] = []
    package var watermark: Watermark?

    package init(name: String, isBounded: Bool) {
        self.name = name
        self.isBounded = isBounded
    }
}

/// A batch of changes to a table.
package struct ChangeBatch: Sendable {
    package var rows: ColumnBatch
    /// The number of times that each row is added, which is negative for a retraction and never 0, or nil if all are 1.
    ///
    /// It has `int64` storage. A retraction follows the row that it retracts, in the same channel.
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
