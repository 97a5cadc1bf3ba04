import Columns
import SQLBinder
import SQLSyntax
import Testing

/// Checks what statements pass to the session and to the resolver.
@Suite struct StatementTests {
    static let header = ["header": TableOption(.text("true"))]

    static let references: [(String, TableReference)] = [
        ("FROM $path", TableReference(paths: ["in.csv"])),
        ("DESCRIBE \"in.csv\"", TableReference(paths: ["in.csv"])),
        ("FROM 'a' x, 'a' y", TableReference(paths: ["a"])),
        (
            "FROM read_csv(['a', $path], HEADER => TRUE, types = {'id': 'DECIMAL(4, 1)'})",
            TableReference(
                paths: ["a", "in.csv"],
                format: "csv",
                options: Self.header,
                fieldTypes: [Field("id", .decimal(precision: 4, scale: 1))]
            )
        ),
        (
            "FROM read_json('d/' || $day, columns = {a: 'INT'})",
            TableReference(paths: ["d/2024-01-31"], format: "json", fields: [Field("a", .integer)])
        ),
        (
            "CREATE TABLE x (a INT NOT NULL) WITH ('connector' = 'files', path = 'a', format = 'CSV'); FROM x",
            TableReference(paths: ["a"], connector: "files", format: "csv", fields: [Field("a", .integer)])
        ),
        (
            "COPY t (c) FROM 'a' (HEADER)",
            TableReference(paths: ["a"], options: Self.header, fields: [Field("c", .text)])
        ),
    ]

    @Test(arguments: Self.references) func `the resolver is asked once for a table`(
        text: String,
        expected: TableReference
    ) throws {
        let database = try TestDatabase()

        try database.run(text)

        var named = expected
        named.tableName = text.hasPrefix("CREATE TABLE x") ? "x" : nil
        #expect(database.resolver.references == [named])
    }

    @Test(arguments: ["(FORMAT json, HEADER)", "WITH (format = 'JSON', header true)"])
    func `the options of COPY have two spellings`(options: String) throws {
        let statement = try TestDatabase().run("COPY (FROM t) TO $path \(options)")

        guard case .copy(_, let target) = statement else { throw QueryError("unexpected", "the statement is no COPY") }
        #expect(target == TableReference(paths: ["in.csv"], format: "json", options: Self.header))
    }

    @Test func `the columns of a primary key are not nullable`() throws {
        let statement = try TestDatabase().run("CREATE TEMP TABLE x (a INT, b TEXT, c DATE, PRIMARY KEY (c, a))")

        guard case .createTable(let table, nil) = statement else {
            throw QueryError("unexpected", "no table is created")
        }
        #expect(table.primaryKey == [2, 0])
        #expect(table.fields.map(\.isNullable) == [false, true, false])
    }

    @Test func `DESCRIBE reports the constraints of a table`() throws {
        let statement = try TestDatabase().run("DESCRIBE events")

        guard case .describe(let fields) = statement else { throw QueryError("unexpected", "nothing is described") }
        #expect(fields.map(\.isNullable) == [false, false, true, true])
    }

    @Test(arguments: [
        "CREATE TABLE IF NOT EXISTS t (z INT)", "DROP VIEW IF EXISTS v", "CREATE INDEX i ON t (a DESC, b)",
    ])
    func `some statements have no effect`(text: String) throws {
        let statement = try TestDatabase().run(text)

        if case .nothing = statement { return }
        Issue.record("the statement has an effect")
    }

    static let prompts: [(String, Bool)] = [
        ("SELECT 1", false), ("SELECT 1; -- done", true), ("SELECT ';", false), ("SELECT 1 /* ; ", false),
        ("SELECT 1; SELECT 2 -- ;", false), ("SELECT (1;", true), (" ", true), ("SELECT #", true),
    ]

    @Test(arguments: Self.prompts) func `a statement is complete at a semicolon`(text: String, isComplete: Bool) {
        #expect(SQLParser.isComplete(Array(text.utf8)) == isComplete)
    }
}
