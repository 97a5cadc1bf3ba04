/// The columns and the primary key of a table.
package struct RowSchema: Hashable, Sendable {
    package var fields: [Field]

    /// The indexes of the fields that form the primary key.
    package var primaryKey: [Int]

    /// Whether the table itself fills the columns that an insert omits.
    package var hasDefaults = false

    package init(fields: [Field], primaryKey: [Int] = []) {
        self.fields = fields
        self.primaryKey = primaryKey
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
