package import Columns

/// A cast of whole columns that fails for a value whose digits it would drop.
///
/// Isolation: one thread.
package struct ExactCast {
    package let apply: (Column) throws(QueryError) -> Column

    package init(from: SQLType, to: SQLType, of name: String) throws(QueryError) {
        let isStoredJSON = from == .text && to == .json
        self.apply = isStoredJSON ? Self.json : try Conversions.cast(from: from, to: to, of: name)
    }

    /// Reads the text as which JSON values are stored, and any other text as a JSON string.
    private static func json(_ texts: Column) throws(QueryError) -> Column {
        let (views, nulls) = (texts.texts, texts.nullFlags)
        var result = try TextConversion.json(texts, .text)
        for row in 0..<texts.count where nulls?[row] != 1 && TextCursor.isJSON(views.bytes(at: row)) {
            result.texts[row] = views[row]
        }
        result.owners += texts.owners
        return result
    }
}
