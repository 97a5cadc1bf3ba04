internal import Columns

/// A table whose nested columns are read as JSON, as the state of a stream of planner generation 1 requires.
final class JSONColumnsTable: Table {
    let fields: [Field]
    private let base: any Table

    private init(_ base: any Table) {
        self.base = base
        self.fields = base.fields.map { $0.asJSON(isInferred: false) }
    }

    /// Returns the form of a table that the given planner generation reads.
    static func wrapping(_ table: any Table, generation: Int?) -> any Table {
        generation == 1 && table.fields.contains { $0.type.isNested } ? JSONColumnsTable(table) : table
    }

    var summary: String { self.base.summary }
    var statistics: TableStatistics { self.base.statistics }

    func splits(for request: ScanRequest) throws(QueryError) -> [TableSplit] {
        try self.base.splits(for: self.withoutJSONBounds(request))
    }

    func makeReader(for request: ScanRequest) throws(QueryError) -> any TableReader {
        let fields = self.base.fields
        return Reader(
            try self.base.makeReader(for: self.withoutJSONBounds(request)),
            request.columns.map { fields[$0].type }
        )
    }

    private func withoutJSONBounds(_ request: ScanRequest) -> ScanRequest {
        var request = request
        request.bounds.removeAll { self.fields[$0.field].type == .json }
        request.describedFields.removeAll { self.fields[$0].type == .json }
        return request
    }

    private final class Reader: TableReader {
        private let base: any TableReader
        private let types: [SQLType]

        init(_ base: any TableReader, _ types: [SQLType]) {
            self.base = base
            self.types = types
        }

        var consumedBytes: Int64 { self.base.consumedBytes }
        var rejectedCount: Int64 { self.base.rejectedCount }

        func open(_ split: TableSplit) throws(QueryError) { try self.base.open(split) }
        func advance() throws(QueryError) -> Int { try self.base.advance() }
        func location(ofRow row: Int) -> String? { self.base.location(ofRow: row) }

        func column(_ position: Int, rows: Selection?) throws(QueryError) -> Column {
            let (column, type) = (try self.base.column(position, rows: rows), self.types[position])
            return type.isNested ? try TextConversion.json(column, type) : column
        }
    }
}
