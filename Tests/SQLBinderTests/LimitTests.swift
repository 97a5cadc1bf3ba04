import Columns
import QueryPlan
import SQLBinder
import SQLSyntax
import Testing

/// Checks that large statements work or fail with a named limit, and never exhaust the stack or take exponential time.
@Suite struct LimitTests {
    /// A statement of a prefix, a repeated opening, a core, a repeated closing and a suffix.
    struct Nesting: Sendable {
        let prefix: String
        let opening: String
        let core: String
        let closing: String
        let suffix: String

        init(_ prefix: String, _ opening: String, _ core: String, _ closing: String, suffix: String = "") {
            (self.prefix, self.opening, self.core, self.closing) = (prefix, opening, core, closing)
            self.suffix = suffix
        }

        func text(_ levels: Int) -> String {
            self.prefix + String(repeating: self.opening, count: levels) + self.core
                + String(repeating: self.closing, count: levels) + self.suffix
        }
    }

    static let nestings = [
        Nesting("FROM t SELECT ", "(", "a", " + 1)"), Nesting("FROM t SELECT ", "abs(", "a", ")"),
        Nesting("FROM t WHERE ", "NOT ", "a = 1", ""), Nesting("FROM t SELECT ", "- ", "a", ""),
        Nesting("FROM t SELECT ", "", "a", "::TEXT::INT"), Nesting("FROM t SELECT ", "", "a", " / b"),
        Nesting("FROM t SELECT ", "CASE WHEN b = 1 THEN ", "a", " END"),
        Nesting("FROM t SELECT ", "CASE ", "a", " WHEN 1 THEN 2 WHEN 2 THEN 3 WHEN 3 THEN 1 END"),
        Nesting("FROM t SELECT ", "nullif(", "a", ", b)"),
        Nesting("FROM t WHERE ", "(", "(a = 1)", " BETWEEN false AND true)"),
        Nesting("SELECT ", "(SELECT ", "1", ")"), Nesting("", "FROM (", "FROM t", ")"),
        Nesting("", "FROM t WHERE EXISTS (", "FROM t", ")"),
        Nesting("", "WITH x AS (", "FROM t", ") FROM x, x y SELECT 1"),
        Nesting("FROM ", "(", "t", " CROSS JOIN u)"), Nesting("FROM t", " JOIN t", "", " ON true"),
        Nesting("", "FROM t JOIN (", "FROM t", ") ON true"),
        Nesting("FROM t", "", "", " LEFT JOIN u ON true"), Nesting("SELECT 1", "", "", " EXCEPT SELECT 2"),
        Nesting("SELECT 1", "", "", ", (SELECT 1)"), Nesting("COPY t TO 'a' (x ", "[", "1", "]", suffix: ")"),
    ]

    @Test func `deep nesting works up to a limit and then fails`() throws {
        for nesting in Self.nestings {
            _ = try TestDatabase().query(nesting.text(40))
            for levels in [126, 250, 1_001] {
                let code = try TestDatabase().error(nesting.text(levels))?.code

                let isExpected = code == "limit-exceeded" || (code == nil && levels < SQLLimits.nesting)
                #expect(isExpected, "\(nesting.text(1)) at \(levels) levels: \(code ?? "no error")")
            }
        }
    }

    static let chains = [
        Nesting("FROM t WHERE a = 0", " OR a = 1", "", ""), Nesting("FROM t SELECT a", " + b", "", " - 1"),
        Nesting("FROM t SELECT c", " || a", "", ""), Nesting("FROM u SELECT a", " * d", "", ""),
        Nesting("SELECT 1", " UNION ALL SELECT 2", "", ""), Nesting("SELECT 1", " UNION SELECT 2", "", ""),
        Nesting("VALUES (1)", ", (2.5)", "", ""), Nesting("FROM t WHERE a IN (0", ", 1", ")", ""),
        Nesting("FROM t SELECT CASE a", " WHEN 1 THEN 2", " END", ""),
    ]

    @Test func `long chains need no recursion`() throws {
        for chain in Self.chains {
            #expect(throws: Never.self) { try TestDatabase().query(chain.text(1_500)) }
        }
    }

    @Test func `a statement can join 1,000 tables and no more`() throws {
        let database = try TestDatabase()
        let joins = (1..<1_000).map { " JOIN u u\($0) ON u\($0).a = u\($0 - 1).a" }.joined()

        let plan = try database.query("SELECT 1 FROM u u0" + joins).plan

        #expect(plan.inputs[0].columns.count == 2_000)
        #expect(database.error("SELECT 1 FROM t, u u0" + joins)?.message == "the statement has more than 1000 tables")
    }

    @Test func `views and aliases that double at each level are bound in linear time`() throws {
        let database = try TestDatabase()
        let views = (1...50).map { "CREATE VIEW v\($0) AS FROM v\($0 - 1) UNION ALL FROM v\($0 - 1);" }
        let aliases = (1...100).map { ", x\($0 - 1) + x\($0 - 1) AS x\($0)" }

        let first = try database.query("CREATE VIEW v0 AS FROM t;" + views.joined() + "FROM v50")
        let second = try database.query("SELECT a AS x0" + aliases.joined() + " FROM t")

        #expect([first.fields.count, second.fields.count] == [3, 101])
    }

    @Test func `nested views count towards the limit on nesting`() throws {
        let views = (1...40).map { "CREATE VIEW v\($0) AS FROM (FROM (FROM (FROM (FROM (FROM v\($0 - 1))))));" }

        let error = try TestDatabase().error("CREATE VIEW v0 AS FROM t;" + views.joined())

        #expect(error?.code == "limit-exceeded")
    }

    @Test func `a query can have 4,096 grouping sets and no more`() throws {
        let database = try TestDatabase()
        let keys = (1...12).map { "a + \($0)" }.joined(separator: ", ")

        #expect(database.error("SELECT 1 FROM t GROUP BY CUBE (\(keys))") == nil)
        #expect(database.error("SELECT 1 FROM t GROUP BY CUBE (\(keys)), ROLLUP (b)")?.code == "limit-exceeded")
    }

    @Test func `a text of more than 16 MiB is refused`() {
        #expect(throws: QueryError.self) { try SQLParser.statements([UInt8](repeating: 32, count: 16 << 20 + 1)) }
    }
}
