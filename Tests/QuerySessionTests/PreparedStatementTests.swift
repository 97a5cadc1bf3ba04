import Columns
import ConnectorKit
import JobExecution
import Platform
import SQLBinder
import Synchronization
import Testing

@testable import QueryExecution

/// Tests the interface through which servers run statements.
struct PreparedStatementTests {
    private let session = QuerySession(options: QueryOptions(), connectors: NoConnectors(), observer: ProgramReport())

    init() throws {
        try self.session.set("dialect", to: "postgres")
        _ = try self.rows(self.prepare("CREATE TABLE t (id BIGINT, name TEXT, total DECIMAL(12,2), at TIMESTAMPTZ)"))
        _ = try self.rows(self.prepare("INSERT INTO t VALUES (1, 'a', 1.23, '2024-02-03'), (2, 'b', 4.5, NULL)"))
    }

    private func prepare(_ text: String) throws -> PreparedStatement { try self.session.prepare(Array(text.utf8)) }

    private func rows(_ statement: PreparedStatement, _ values: String?...) throws -> [String] {
        try self.rows(self.session.open(statement, parameters: values.map { .untyped($0) }))
    }

    private func rows(_ result: StatementResult) throws -> [String] {
        var rows: [String] = []
        while case .rows(let batch) = try result.next(waitingMilliseconds: 200_000) {
            rows += batch.columns[0].scalars.map { TextConversion.text(of: $0, result.fields[0].type) }
        }
        return rows
    }

    private struct Admission: StatementAdmission {
        let ended: Wakeup

        func enter(_ cancellation: QueryCancellation) {}
        func leave() { self.ended.signal() }
    }

    /// Opens a result of about 10 MB, and waits until its query has ended without reading it.
    private func unreadResult() throws -> StatementResult {
        let ended = Wakeup()
        let statement = try self.prepare("SELECT i, repeat('x', 500) || i FROM range(20000) t(i)")
        defer { ended.wait() }
        return try self.session.open(statement, admission: Admission(ended: ended))
    }

    @Test(arguments: [
        ("SELECT repeat('x', 30000)", true), ("SELECT LPAD('x', 100 * 100)", true), ("SELECT rpad('x', $1)", true),
        ("SELECT repeat(repeat('x', 99), 99)", true), ("SELECT lpad(concat('a', 12345), 9, '0'), 123456", false),
        ("SELECT 'repeat(1, 30000)'", false),
    ])
    func `a constant query needs admission only if it may compute a large value`(text: String, isLarge: Bool) throws {
        #expect(try self.prepare(text).needsAdmission == isLarge)
    }

    @Test func `a parameter has the rules of the type that its client declares`() throws {
        let (text, uuid) = ("SELECT concat(($1)[0], ' ', $2)", "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11")

        let statement = try self.session.prepare(
            Array(text.utf8),
            parameterTypes: [.json, .text],
            modifiers: [0: .jsonb, 1: .providedUUID]
        )

        #expect(try self.rows(statement, "[10,20]", uuid) == ["10 " + uuid.lowercased()])
    }

    @Test func `a described statement runs with different values`() throws {
        let statement = try self.prepare("SELECT name FROM t WHERE id = $1")

        #expect(statement.fields?.map(\.type) == [.text] && statement.parameterTypes == [.bigint])
        #expect(try self.rows(statement, "1") == ["a"])
        #expect(try self.rows(statement, "2") == ["b"])
    }

    @Test(arguments: [
        ("SELECT $1", "TEXT"),
        ("FROM t WHERE $1 IS NULL OR at > $1 LIMIT $2", "TIMESTAMPTZ BIGINT"),
        ("FROM t WHERE id = ANY($1) AND name LIKE $2 AND $3", "BIGINT[] TEXT BOOLEAN"),
        ("FROM t WHERE id IN ($2, $3) AND at BETWEEN $1::date AND $4", "DATE BIGINT BIGINT TIMESTAMPTZ"),
        ("SELECT date_trunc($1, at AT TIME ZONE $2), coalesce($3, id) FROM t", "TEXT TEXT BIGINT"),
        ("INSERT INTO t (id, at) VALUES ($1, $2)", "BIGINT TIMESTAMPTZ"),
    ]) func `the type of a parameter follows from its context`(text: String, types: String) throws {
        #expect(try self.prepare(text).parameterTypes.map(\.description).joined(separator: " ") == types)
    }

    @Test func `a decimal parameter keeps its scale`() throws {
        #expect(try self.rows(self.prepare("SELECT $1::numeric"), "1.234560") == ["1.234560"])
        #expect(try self.rows(self.prepare("SELECT id FROM t WHERE total = $1"), "1.231") == [])
    }

    @Test func `a statement whose columns have changed is refused`() throws {
        let statement = try self.prepare("FROM t")
        _ = try self.rows(self.prepare("CREATE OR REPLACE TABLE t (id TEXT)"))

        let error = #expect(throws: QueryError.self) { try self.rows(statement) }

        #expect(error?.sqlState == "0A000")
    }

    @Test func `a query ends without a reader and keeps its rows in order`() throws {
        let result = try self.unreadResult()

        #expect(self.session.statements.spilled.byteCount.load(ordering: .relaxed) > 0)
        #expect(try self.rows(result) == (0..<20_000).map { "\($0)" })
        #expect(self.session.statements.spilled.byteCount.load(ordering: .relaxed) == 0)
    }

    @Test func `unread rows beyond the limit fail the query`() throws {
        self.session.statements.spilled = SpilledResults(bytesLimit: 1 << 20)

        let error = #expect(throws: QueryError.self) { try self.rows(self.unreadResult()) }

        #expect(error?.sqlState == "54000")
    }
}
