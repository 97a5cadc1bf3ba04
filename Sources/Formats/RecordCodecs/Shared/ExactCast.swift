package import Columns

/// A cast of whole columns that fails for a value whose digits it would drop.
///
/// Isolation: one thread.
package struct ExactCast {
    package let apply: (Column) throws(QueryError) -> Column

    package init(from: SQLType, to: SQLType, of name: String) throws(QueryError) {
        self.apply = try Conversions.cast(from: from, to: to, of: name)
    }
}
