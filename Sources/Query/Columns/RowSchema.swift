/// The columns and the primary key of a table.
package struct RowSchema: Hashable, Sendable {
    package var fields: [Field]

    /// The indexes of the fields that form the primary key.
    package var primaryKey: [Int]

    /// Whether the table itself fills the columns that an insert omits.
    package var hasDefaults = false

    /// Whether a written row replaces the row with its key, which it does if the key is declared or the result updates.
    package var replacesRows: Bool

    package init(fields: [Field], primaryKey: [Int] = [], replacesRows: Bool = true) {
        self.fields = fields
        self.primaryKey = primaryKey
        self.replacesRows = replacesRows
    }

    /// Returns the schema of the given fields, which has a primary key only if they include all of its columns.
    package func selecting(_ indexes: [Int]) -> RowSchema {
        let key = self.primaryKey.compactMap(indexes.firstIndex)
        return RowSchema(
            fields: indexes.map { self.fields[$0] },
            primaryKey: key.count == self.primaryKey.count ? key : []
        )
    }
}
