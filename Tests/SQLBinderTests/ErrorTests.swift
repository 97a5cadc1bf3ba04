import Columns
import SQLSyntax
import Testing

/// Checks the position and the wording of errors.
@Suite struct ErrorTests {
    /// Statements with the range of the error between `«` and `»`, and a part of its description.
    static let syntaxErrors: [(String, String)] = [
        ("«SELCT» 1", "did you mean SELECT"), ("SELECT a «FORM» t", "did you mean FROM"),
        ("SELECT a FROM t «WHER» a = 1", "did you mean WHERE"), ("SELECT a FROM t WHERE«»", "the end of the text"),
        ("SELECT «'»abc", "not closed"), ("SELECT 1 «/»* a", "not closed"), ("SELECT «1a»", "not a valid number"),
        ("SELECT «‘»a’", "typographic"), ("SELECT a, «order» FROM t", "write \"order\""),
        ("SELECT 1 «SELECT» 2", "semicolon"), ("SELECT 1 < 2 «<» 3", "cannot be chained"),
        ("SELECT a::«INTEGR» FROM t", "did you mean INTEGER"), ("SELECT 1::«DECIMAL(39,0)»", "from 1 to 38"),
        ("FROM «data.csv»", "single quotes"), ("FROM t JOIN u«»", "ON or USING"), (#"SELECT E'«\uD800»'"#, "Unicode"),
        ("CREATE TABLE x (a INT PRIMARY KEY, «PRIMARY» KEY (a))", "only one primary key"),
    ]

    static let unsupported: [(String, String)] = [
        ("WITH RECURSIVE x AS (SELECT 1) «CYCLE» a", "CYCLE"), ("«UPDATE» t SET a = 1", "UPDATE"),
        ("«DELETE» FROM t", "DELETE"), ("«BEGIN»", "BEGIN"), ("FROM t «MATCH_RECOGNIZE» (x)", "MATCH_RECOGNIZE"),
        ("SELECT now()::TIME «WITH» TIME ZONE", "TIME WITH TIME ZONE"),
        ("SELECT «TOP» 3 a FROM t", "TOP"),
        ("SELECT sum(a) OVER («ROWS 1 PRECEDING EXCLUDE TIES») FROM t", "EXCLUDE in a frame"),
        ("CREATE «MACRO» f", "CREATE MACRO"),
        ("CREATE TABLE x (a «SERIAL»)", "the type SERIAL"), ("CREATE TABLE x (a «bigserial»)", "the type BIGSERIAL"),
        ("CREATE TEMP «SEQUENCE» s", "CREATE SEQUENCE"), ("ALTER «SEQUENCE» s RESTART", "ALTER SEQUENCE"),
        ("DROP «SEQUENCE» IF EXISTS s", "DROP SEQUENCE"), ("SELECT «nextval»('s'::regclass)", "function nextval"),
        ("SELECT pg_catalog.«setval»('s', 1)", "function setval"), ("SELECT «currval»('s')", "function currval"),
        ("CREATE TABLE x (a INT NOT NULL DEFAULT «nextval»('s'))", "a default from a sequence"),
        ("CREATE TABLE x (a INT «GENERATED» ALWAYS AS IDENTITY)", "AS IDENTITY"),
        ("CREATE TABLE x (a INT PRIMARY KEY «GENERATED» BY DEFAULT AS IDENTITY)", "AS IDENTITY"),
        ("WITH x AS («DELETE» FROM t RETURNING a) FROM x", "DELETE"), ("WITH x AS (FROM t) «MERGE» INTO u", "MERGE"),
        ("WITH x AS («UPDATE» t SET a = 1) FROM x", "UPDATE"),
        ("INSERT INTO t FROM t «ON» CONFLICT (a) DO UPDATE SET a = 1", "DO UPDATE"),
        ("INSERT INTO t FROM t «ON» CONFLICT DO NOTHING", "ON CONFLICT"),
        ("CREATE TABLE x (a INT «UNIQUE»)", "UNIQUE"), ("CREATE TABLE x (a INT «DEFAULT» 1)", "DEFAULT"),
        ("SELECT INTERVAL 1 YEAR «TO» MONTH", "a range of units after a number"),
        (
            "FROM t FULL JOIN «u» ON EXISTS (SELECT b + d)",
            "a subquery that refers to both sides in the condition of a FULL JOIN"
        ),
        ("FROM t RIGHT JOIN «LATERAL (SELECT b)» ON true", "a LATERAL subquery on the right of a RIGHT JOIN"),
    ]

    static let bindingErrors: [(String, String)] = [
        ("SELECT «prcie» FROM events", "did you mean 'price'"), ("FROM «evnts»", "did you mean 'events'"),
        ("FROM t WHERE c = «\"bob\"»", "use single quotes: 'bob'"), ("SELECT «a» FROM t, u", "write one of t.a, u.a"),
        ("SELECT «NAME» FROM 'in.csv' f", "f.Name, f.name"), ("SELECT t.«d» FROM t, u", "'t' has no column 'd'"),
        ("SELECT «t».a FROM t x", "the tables are x"), ("FROM t, (SELECT «t».a)", "LATERAL"),
        ("SELECT «d» FROM t SEMI JOIN u ON true", "unknown column"), ("FROM t JOIN u USING («b»)", "right side"),
        ("SELECT «cuont»(*) FROM t", "did you mean 'count'"), ("SELECT «$cont»", "did you mean $count"),
        ("SELECT a, 1 + «b» FROM t GROUP BY a", "'b' is neither in GROUP BY"),
        ("SELECT «*» FROM t HAVING true", "'a' is neither"),
        ("SELECT (SELECT «b») FROM t GROUP BY a", "'b' is neither"),
        ("SELECT rank() OVER (ORDER BY «b»), count(*) FROM t", "'b' is neither"),
        ("SELECT grouping(«b») FROM t GROUP BY a", "must be a key"), ("FROM t WHERE «sum(a)» > 1", "HAVING"),
        ("SELECT sum(a) s FROM t WHERE «s» > 1", "not allowed in WHERE"),
        ("SELECT sum(«max(a)») FROM t", "arguments of an aggregate"), ("SELECT sum(a) FROM t GROUP BY «1»", "GROUP BY"),
        ("FROM t WHERE «rank() OVER ()» = 1", "QUALIFY"), ("SELECT «rank()» FROM t", "needs OVER"),
        ("SELECT «abs(a) OVER ()» FROM t", "scalar function"), ("SELECT rank() OVER «w» FROM t", "WINDOW clause"),
        ("FROM t QUALIFY «a = 1»", "has none"), ("FROM t ORDER BY «4»", "has 3 columns"),
        ("FROM t ORDER BY «'a'»", "without single quotes"), ("SELECT a x, b x FROM t ORDER BY «x»", "ambiguous"),
        ("SELECT DISTINCT a FROM t ORDER BY «b»", "only the selected"), ("FROM t LIMIT «a»", "must be a constant"),
        ("FROM t LIMIT «-1»", "negative"), ("FROM t LIMIT «1 / 0»", "zero"), ("FROM t WHERE «a»", "must be BOOLEAN"),
        ("SELECT «(FROM u)»", "must have one column"), ("SELECT 1 IN («FROM u»)", "has 2 columns"),
        ("FROM t UNION «FROM u»", "has 2 columns, but the other has 3"), ("VALUES (1, 2), («3»)", "1 value"),
        ("SELECT day FROM events UNION «SELECT a FROM t»", "in column 1"), ("FROM u x (p, q, «r»)", "3 names"),
        ("SELECT sum(a) OVER («ROWS 1 FOLLOWING») FROM t", "ends before it starts"),
        ("SELECT sum(a) OVER (ORDER BY c «RANGE 1 PRECEDING») FROM t", "one sort key"),
        ("SELECT sum(a) OVER (ROWS «-1» PRECEDING) FROM t", "negative"), ("SELECT «doc[0]» FROM events", "at 1"),
        ("SELECT * EXCLUDE («z») FROM t", "unknown column"), ("SELECT «*»", "needs a FROM"),
        ("FROM «'missing.csv'»", "does not exist"), ("FROM «read_cvs»('a')", "did you mean 'read_csv'"),
        ("FROM read_csv('a', header = true, «HEADER» = false)", "twice"), ("FROM range(1, 2, «0»)", "step"),
        ("FROM read_csv('a', columns = {'a': «'INTT'»})", "unknown type"),
        ("CREATE TABLE «T» (a INT)", "already exists"),
        ("CREATE TABLE x (a INT, «A» INT)", "twice"), ("DROP VIEW «t»", "DROP TABLE"),
        ("INSERT INTO t «VALUES (1)»", "1 value for 3 columns"), ("INSERT INTO t (a, «a») VALUES (1, 2)", "twice"),
        ("INSERT INTO t VALUES («'x'», 1, 'a')", "INTEGER"), ("EXPLAIN «SHOW TABLES»", "no query plan"),
        ("CREATE VIEW v AS SELECT 1; CREATE OR REPLACE VIEW v AS FROM «v»", "refers to itself"),
    ]

    @Test func `an error points at its cause and says what to do`() throws {
        let named = Self.unsupported.map { ($0, "\($1) is not supported; ") }
        for (marked, expected) in Self.syntaxErrors + named + Self.bindingErrors {
            let parts = marked.split(omittingEmptySubsequences: false) { $0 == "«" || $0 == "»" }
            let start = parts[0].utf8.count

            let error = try TestDatabase().error(parts.joined())

            let description = error?.description ?? "no error"
            if error?.range != start..<start + parts[1].utf8.count || !description.contains(expected) {
                Issue.record("\(marked): \(description) at \(error?.range?.description ?? "no range")")
            }
        }
    }

    @Test func `an error in a view from an earlier text points at the reference`() throws {
        let database = try TestDatabase()
        try database.run("CREATE VIEW v AS SELECT b FROM t; DROP TABLE t")

        let error = database.error("FROM v")

        #expect(error?.range == 5..<6)
        #expect(error?.message == "in the view 'v': unknown table 't'")
    }

    @Test func `text that is not UTF-8 is an error`() {
        #expect(throws: QueryError.self) { try SQLParser.statements(Array("SELECT '".utf8) + [0xE9, 0x27]) }
    }
}
