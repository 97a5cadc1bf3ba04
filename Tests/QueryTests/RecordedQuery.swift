import Columns
import Environment
import Platform
import QueryPlan
import SQLBinder
import SQLSyntax

/// A generated query with DuckDB's result, from `generated-queries.txt`.
struct RecordedQuery: Sendable {
    let text: String
    let catalog: Catalog

    /// The sorted rows, in which each cell is followed by a bar.
    let expected: [String]

    static let all = Result { try Self.read() }

    /// Returns the queries whose index leaves the given remainder, so that each test gets its own share.
    static func share(_ remainder: Int, of count: Int) throws -> [RecordedQuery] {
        try self.all.get().enumerated().filter { $0.offset % count == remainder }.map(\.element)
    }

    private static func read() throws -> [RecordedQuery] {
        let path = #filePath.split(separator: "/").dropLast().map { "/\($0)" }.joined() + "/generated-queries.txt"
        let file = try LocalDisk().openFile(path)
        let buffer = Buffer(byteCount: Int(try file.size))
        _ = try unsafe file.read(
            at: 0,
            into: UnsafeMutableRawBufferPointer(start: buffer.base, count: buffer.byteCount)
        )
        var (queries, catalog, text) = ([RecordedQuery](), Catalog(), "")
        for line in buffer.bytes.string.split(separator: "\n") {
            let rest = String(line.drop { $0 != " " }.dropFirst())
            if line.hasPrefix("setup") { catalog = try self.catalog(rest) }
            if line.hasPrefix("query") { text = rest }
            guard line.hasPrefix("rows") else { continue }
            queries.append(
                RecordedQuery(
                    text: text,
                    catalog: catalog,
                    expected: rest.split(separator: ";").map(String.init).sorted()
                )
            )
        }
        return queries
    }

    /// Runs `CREATE TABLE` and `INSERT` statements, and stores the rows in batches of one and three.
    static func catalog(_ statements: String) throws -> Catalog {
        var catalog = Catalog()
        for statement in try SQLParser.statements(Array(statements.utf8)) {
            switch try self.context(catalog, PlanIdentifiers()).bind(statement) {
            case .createTable(let table, _):
                catalog.set(.table(table, contents: MemoryTable(table.name, table.fields, [])))
            case .insert(let table, let query):
                let batch = Self.batch(try ReferenceEvaluator().result(of: query.plan), table.fields)
                let parts = stride(from: 0, to: batch.count, by: 4).flatMap {
                    [batch[$0..<$0 + 1], batch[$0 + 1..<min($0 + 4, batch.count)]]
                }
                catalog.set(.table(table, contents: BatchSplitTable(MemoryTable(table.name, table.fields, parts))))
            default: break
            }
        }
        return catalog
    }

    private static func context(_ catalog: Catalog, _ identifiers: PlanIdentifiers) -> BindingContext {
        BindingContext(catalog: catalog, resolver: NoFiles(), identifiers: identifiers, nowMicroseconds: 0)
    }

    func bound(_ identifiers: PlanIdentifiers = PlanIdentifiers()) throws -> BoundQuery {
        let statement = try Self.context(self.catalog, identifiers).bind(SQLParser.statements(Array(self.text.utf8))[0])
        guard let query = statement.query else { throw QueryError("test", "the statement is not a query") }
        return query
    }

    func graph(_ options: PlannerOptions) throws -> QueryGraph {
        let identifiers = PlanIdentifiers()
        return try QueryPlanner.plan([(self.bound(identifiers).plan, true)], identifiers: identifiers, options: options)
    }

    static func batch(_ rows: [[Scalar]], _ fields: [Field]) -> ColumnBatch {
        ColumnBatch(
            fields.indices.map { index in Column(fields[index].type.storage, rows.map { $0[index] }) },
            count: rows.count
        )
    }

    static func lines(_ batch: ColumnBatch, _ fields: [Field]) -> [String] {
        let texts = zip(batch.columns, fields).map { TextConversion.format($0, $1.type) }
        return (0..<batch.count).map { row in
            withExtendedLifetime(texts) {
                texts.map { ($0.isNull(row) ? "NULL" : $0.texts.bytes(at: row).string) + "|" }.joined()
            }
        }
    }
}

private struct NoFiles: TableResolver {
    func table(_ reference: TableReference) throws(QueryError) -> any Table {
        throw QueryError("test", "there are no files")
    }
}

/// A table with one split for every two batches, so that several subtasks read a small table.
private final class BatchSplitTable: Table {
    private let table: MemoryTable

    init(_ table: MemoryTable) {
        self.table = table
    }

    var summary: String { self.table.summary }
    var fields: [Field] { self.table.fields }
    var statistics: TableStatistics { self.table.statistics }

    func splits(for request: ScanRequest) -> [TableSplit] {
        stride(from: 0, to: Int64(self.table.batches.count), by: 2).map { start in
            TableSplit(resource: self.summary, start: start, end: start + 2, weightBytes: 1)
        }
    }

    func makeReader(for request: ScanRequest) -> any TableReader { self.table.makeReader(for: request) }
}
