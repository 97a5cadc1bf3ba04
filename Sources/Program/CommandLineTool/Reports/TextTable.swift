/// A formatter for tables whose columns are as wide as their widest cell.
enum TextTable {
    /// Formats the given rows as a table.
    ///
    /// Control characters in cells are escaped, so that a name cannot inject an extra row.
    static func text(_ rows: [[String]]) -> String {
        let rows = rows.map { $0.map(PlainText.line) }
        let columnCount = rows.map(\.count).max() ?? 0
        let widths = (0..<columnCount).map { column in
            rows.map { $0.indices.contains(column) ? $0[column].count : 0 }.max() ?? 0
        }
        return rows.map { row in
            let cells = row.enumerated().map { column, cell in
                column == row.count - 1 ? cell : cell + String(repeating: " ", count: widths[column] - cell.count)
            }
            return cells.joined(separator: "  ") + "\n"
        }.joined()
    }
}
