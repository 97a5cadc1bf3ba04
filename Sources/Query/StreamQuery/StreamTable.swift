package import Columns
package import Expressions

/// A table that can be read as a stream.
///
/// As a `Table`, it provides its current rows to a batch query, or throws if it is unbounded.
package protocol StreamTable: Table {
    var streaming: StreamProperties { get }
}

/// The behaviour of a table that is read as a stream.
package struct StreamProperties: Hashable, Sendable {
    /// The kinds of changes that a source produces.
    package enum Changes: Hashable, Sendable {
        case appends
        /// Upserts, which replace the previous row with the same key, and deletions, which carry only the key columns.
        case upserts
        /// Insertions and retractions, both of which carry the complete row.
        case retractions
    }

    /// A watermark definition: the event-time field and the maximum out-of-orderness in milliseconds.
    package struct Watermark: Hashable, Sendable {
        package var field: Int
        package var delay: Int64

        /// The expression for the event time, if it is a computed column.
        ///
        /// Its column references are field indexes, and `field` is the first of them.
        package var expression: Expression?

        package init(field: Int, delay: Int64, expression: Expression? = nil) {
            self.field = field
            self.delay = delay
            self.expression = expression
        }

        /// The indexes of all fields that the event time needs, in ascending order.
        package var fields: [Int] { self.expression?.columnIDs.sorted() ?? [self.field] }
    }

    /// The table's name in the catalog, or its description if it has none.
    package var name: String
    /// Whether the input is bounded.
    package var isBounded: Bool
    package var changes = Changes.appends
    /// The indexes of the fields that form the primary key.
    package var primaryKey: [Int] = []
    package var watermark: Watermark?

    /// How often each row is read, if the user's code determines that.
    package var guarantee: String?

    /// The name of the format and, for CSV, its options.
    package var format: String = ""

    /// Whether the table is a materialized view, whose exact changes are the differences between its checkpoints.
    package var isView = false

    /// The field that the view's own watermark tracks, if its rows are only appended.
    package var viewTime: EventTime?

    package init(name: String, isBounded: Bool) {
        self.name = name
        self.isBounded = isBounded
    }
}

/// A table whose rows may be the result of changes, which a batch query can still read.
package protocol VersionedTable: Table {
    /// All versions of the rows, or nil unless the table has changes, a primary key and a watermark.
    ///
    /// An additional last field has the event time at which a version ends, or NULL if it is current.
    var versions: (any Table)? { get }
}
