package import Columns
internal import Expressions
internal import QueryPlan

/// A table whose column types were inferred from its files and their paths.
package protocol InferredTable: Table {
    var inference: InferenceNotes { get }
}

/// The reasons for the columns and types of an ``InferredTable``, which error messages quote.
package struct InferenceNotes: Sendable {
    /// Why a column is `TEXT` or `JSON`, by lower-case name.
    package var reasons: [String: String] = [:]

    /// The lower-case names of the `TEXT` columns that come from folder names.
    package var textFolders: Set<String> = []

    /// The lower-case names of the `TEXT` columns whose values are mostly numbers or dates, which have another order.
    package var unordered: Set<String> = []

    /// Whether the dates of a column were found to start with the day.
    package var hasDayFirstDates: Bool = false

    /// Why the files may have further columns, or nil if all columns are known.
    package var missingColumns: String?

    package init() {}
}

extension Binder {
    /// Converts the partition columns among the operands of a comparison, so that `month = 9` finds `month=09`.
    func adaptingFolders(_ operands: [Expression]) throws(QueryError) -> [Expression] {
        guard let other = operands.first(where: { $0.type.isNumeric || $0.type == .boolean })?.type else {
            return operands
        }
        return try operands.map { value throws(QueryError) in
            try self.readingFolder(value, as: Self.fieldType(comparedWith: other))
        }
    }

    /// Casts a `TEXT` column that comes from folder names, and returns any other value unchanged.
    ///
    /// The column is recognised by its name, which views and subqueries preserve.
    func readingFolder(_ value: Expression, as type: SQLType) throws(QueryError) -> Expression {
        guard value.type == .text, let id = value.columnID, self.context.identifiers.names.indices.contains(id) else {
            return value
        }
        let name = self.context.identifiers.names[id].lowercased()
        let isFolder = self.externalTables.values.contains {
            ($0 as? any InferredTable)?.inference.textFolders.contains(name) == true
        }
        return isFolder ? try .makeCast(value, to: type) : value
    }
}
