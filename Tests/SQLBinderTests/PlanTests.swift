import Columns
import Expressions
import QueryPlan
import SQLBinder
import Testing

/// Checks the operators that each kind of query is lowered to.
@Suite struct PlanTests {
    static let shapes: [(String, String)] = [
        ("SELECT 1", "project(values)"),
        ("FROM t", "project(t)"),
        ("FROM t SELECT a WHERE b > 1", "project(filter(t))"),
        ("SELECT a FROM t ORDER BY b LIMIT $count OFFSET 2", "limit3+2(project(sort(project(t))))"),
        ("SELECT a FROM t OFFSET 1 ROW FETCH FIRST ROW ONLY", "limit1+1(project(t))"),
        ("SELECT a FROM t LIMIT ALL", "project(t)"),
        ("SELECT DISTINCT c FROM t ORDER BY lower(c)", "sort(aggregate1+0(project(t)))"),
        ("SELECT DISTINCT ON (a) b FROM t ORDER BY a, c", "project(sort(filter(window(project(t)))))"),
        ("SELECT a, sum(b), sum(b) + count(*) FROM t GROUP BY ALL", "project(aggregate1+2(t))"),
        ("SELECT 1, count(*) FROM t GROUP BY ALL", "project(aggregate0+1(t))"),
        ("SELECT a + b + 1 FROM t GROUP BY a + b", "project(aggregate1+0(t))"),
        ("SELECT sum(b) AS b FROM t GROUP BY a HAVING b > 1", "project(filter(aggregate1+1(t)))"),
        ("SELECT a FROM t GROUP BY GROUPING SETS (a, (a, b))", "project(aggregate3+0(expand2(project(t))))"),
        (
            "SELECT grouping(a, b), sum(a) FROM t GROUP BY CUBE (a, b)",
            "project(full(aggregate4+1(expand4(project(t))), values))"
        ),
        ("SELECT a FROM t GROUP BY a, ROLLUP (b, c)", "project(aggregate4+0(expand3(project(t))))"),
        ("SELECT (SELECT d FROM u WHERE u.a = t.a) FROM t", "project(single(t, project(filter(u))))"),
        (
            "SELECT (SELECT d FROM u WHERE u.a = t.a + 1) FROM t GROUP BY a + 1",
            "project(single(aggregate1+0(t), project(filter(u))))"
        ),
        ("SELECT sum((SELECT 1)) FROM t", "project(aggregate0+1(single(t, project(values))))"),
        ("SELECT (SELECT b) FROM t GROUP BY (SELECT b)", "project(aggregate1+0(single(t, project(values))))"),
        ("SELECT (SELECT sum(t.b)) FROM t", "project(single(aggregate0+1(t), project(values)))"),
        ("SELECT a FROM t WHERE (a, b) NOT IN (FROM u)", "project(filter(mark(t, project(u))))"),
        (
            "SELECT a FROM t WHERE a IN ((SELECT 1) UNION ALL SELECT 2)",
            "project(filter(mark(t, unionAll(project(values), project(values)))))"
        ),
        ("SELECT ((SELECT 1) + 2)", "project(single(values, project(values)))"),
        ("SELECT rank() OVER () IN (SELECT 1) FROM t", "project(mark(window(t), project(values)))"),
        (
            "SELECT sum(sum(b)) OVER w, rank() OVER w FROM t GROUP BY a WINDOW w AS (ORDER BY a)",
            "project(window(aggregate1+1(t)))"
        ),
        ("SELECT rank() OVER (ORDER BY a) r FROM t QUALIFY r < 3", "project(filter(window(t)))"),
        ("SELECT random() AS r, r + 1 FROM t WHERE r < 0.5", "project(filter(project(t)))"),
        ("SELECT random() BETWEEN 0 AND 1", "project(project(values))"),
        ("FROM t SEMI JOIN u USING (a) ANTI JOIN u ON d = b", "project(anti(semi(t, u), u))"),
        ("FROM t LEFT JOIN u JOIN events ON id = u.a ON d = b", "project(left(t, inner(u, events)))"),
        ("FROM t, LATERAL (SELECT b + 1) x", "project(inner(t, project(values)))"),
        ("FROM t JOIN u ON EXISTS (SELECT b + d)", "project(filter(mark(inner(t, u), project(values))))"),
        ("FROM t LEFT JOIN u ON d = (SELECT b)", "project(left(single(t, project(values)), u))"),
        ("FROM t FULL JOIN u ON b = (SELECT d)", "project(full(t, single(u, project(values))))"),
        ("FROM t LEFT JOIN u ON 1 = (SELECT b + d)", "project(left(t, filter(single(u, project(values)))))"),
        ("WITH x AS (FROM t) FROM x, x y", "project(inner(#x, #x))"),
        ("WITH t AS (FROM t) FROM t", "project(#t)"),
        ("SELECT (WITH x AS (SELECT b) FROM x) FROM t", "project(single(t, project(project(values))))"),
        (
            "VALUES (1) UNION VALUES (2) UNION ALL VALUES (3) UNION VALUES (4)",
            "aggregate1+0(unionAll(aggregate1+0(unionAll(values, values)), values, values))"
        ),
        (
            "VALUES (1) EXCEPT VALUES (2) INTERSECT VALUES (3)",
            "aggregate1+0(anti(values, aggregate1+0(semi(values, values))))"
        ),
        ("VALUES (1) EXCEPT ALL VALUES (2)", "project(anti(window(values), window(values)))"),
        ("VALUES (1), ((SELECT 2))", "unionAll(project(values), project(single(values, project(values))))"),
        ("INSERT INTO t VALUES (1.5, '2', DEFAULT)", "values"),
        ("INSERT INTO t (b) (SELECT d FROM u)", "project(project(u))"),
        ("CREATE VIEW v AS FROM t; EXPLAIN ANALYZE COPY v TO 'out.csv'", "project(#v)"),
    ]

    @Test(arguments: Self.shapes) func `a query is lowered to the expected operators`(
        text: String,
        shape: String
    ) throws {
        let database = try TestDatabase()

        let plan = try database.query(text).plan

        #expect(database.shape(plan) == shape)
    }

    static let outputs: [(String, String)] = [
        (
            "SELECT A, t.B x, c AS from, sum(a)\n  + 1 FROM t GROUP BY ALL",
            "a INTEGER|x INTEGER|from TEXT|sum(a) + 1 BIGINT"
        ),
        ("SELECT * EXCLUDE (t.a, c) REPLACE (d > 1 AS d) FROM t, u", "b INTEGER|a INTEGER|d BOOLEAN"),
        ("FROM u NATURAL FULL JOIN t", "a INTEGER|d DOUBLE|b INTEGER|c TEXT"),
        ("SELECT u.* FROM t JOIN u USING (a)", "a INTEGER|d DOUBLE"),
        ("SELECT \"Name\", name, ID FROM 'in.csv'", "Name TEXT|name TEXT|id BIGINT"),
        ("SELECT orders.id FROM 'data/orders.csv.gz'", "id BIGINT"),
        ("FROM (VALUES (1, NULL), (2.5, NULL)) v (x)", "x DECIMAL(11,1)|column2 TEXT"),
        ("SELECT day FROM events UNION SELECT $day", "day DATE"),
        ("SELECT doc.tags[1] x, events.doc.name FROM events", "x JSON|name JSON"),
        (
            "SELECT -2147483648 a, 2147483648 b, 0.050 c, 1e3 d, 1_000 e",
            "a INTEGER|b BIGINT|c DECIMAL(3,3)|d DOUBLE|e INTEGER"
        ),
        ("SELECT 9223372036854775808 a, now() AT TIME ZONE 'UTC' b", "a DECIMAL(19,0)|b TIMESTAMP"),
        ("SELECT *, generate_series FROM generate_series(1, 3) g", "g BIGINT|generate_series BIGINT"),
        ("FROM range(DATE '2024-01-01', DATE '2025-01-01', INTERVAL 1 MONTH)", "range TIMESTAMP"),
        ("CREATE TABLE x AS SELECT a, a, a AS a_1 FROM t", "a INTEGER|a_2 INTEGER|a_1 INTEGER"),
        ("\u{FEFF}SELECT /* a /* b */ */ `c` -- d\r\nFROM t;", "c TEXT"),
    ]

    @Test(arguments: Self.outputs) func `a query has the expected columns`(text: String, columns: String) throws {
        let fields = try TestDatabase().query(text).fields

        #expect(fields.map { "\($0.name) \($0.type)" }.joined(separator: "|") == columns)
    }

    static let values: [(String, String)] = [
        ("1 + 2 * 3 - 4", "3"), ("-2 ^ 2 = 4", "true"), ("2 ^ 3 ^ 2 = 64", "true"), ("7 / 2 * 2", "6"), ("~5", "-6"),
        ("NOT 1 = 2 AND false OR true", "true"), ("1 = NULL IS NULL", "true"), ("'a' || 1 + 2", "a3"),
        ("2 BETWEEN 1 AND 3 AND false", "false"), ("2 BETWEEN SYMMETRIC 3 AND 1", "true"),
        ("NULL IS NOT TRUE", "true"), ("1 IS DISTINCT FROM NULL", "true"), ("1 NOT IN (2, NULL)", "NULL"),
        ("(1, 2) IN ((1, 3), (1, 2))", "true"), ("(1, NULL) < (2, 0)", "true"), ("(NULL, 1) < (2, 2)", "NULL"),
        ("(1, 2) <= (1, 2)", "true"), ("(1, NULL) <> (2, 1)", "true"), ("(1, NULL) IS NOT NULL", "false"),
        ("CASE 2 WHEN 1 THEN 'a' WHEN 2 THEN 'b' END", "b"), ("'a%' LIKE 'a!%' ESCAPE '!'", "true"),
        ("'Ab' NOT ILIKE 'a_'", "false"), ("'abc' SIMILAR TO '%(b|d)%'", "true"), ("'abc' !~* 'B'", "false"),
        ("substring('hello' FROM 2 FOR 3)", "ell"), ("substring('hello' FOR 2)", "he"),
        ("trim(LEADING 'x' FROM 'xax')", "ax"), ("position('l' IN 'hello')", "3"),
        ("overlay('abc' PLACING 'x' FROM 2)", "axc"), ("extract(YEAR FROM DATE $day)", "2024"),
        ("DATE '2024-01-31' + INTERVAL '1' MONTH", "2024-02-29 00:00:00"), ("INTERVAL -2 DAYS", "-2 days"),
        ("INTERVAL (1 + 1) DAY", "2 days"), ("current_date", "1970-01-02"), ("TRY_CAST('x' AS INT)", "NULL"),
        (#"E'a\tb\u00e9''' || $$'$$"#, "a\tbé''"), (#"(JSON '{"a": [5, 6]}').a[1]"#, "5"),
        (#"(JSON '{"a": "x"}').a = 'x'"#, "true"), (#"(JSON '{"a": "xy"}').a LIKE 'x%'"#, "true"),
        ("(JSON '[10.5]')[1] > 9", "true"), ("(JSON '[9007199254740993]')[1] = 9007199254740992", "false"),
        ("(JSON '[5, 6]')[1 + 1]", "6"), ("(JSON '[5, 6]')[-1]", "6"),
        ("1" + String(repeating: " - 1 + 3 - 1", count: 100), "101"),
        ("3000000000" + String(repeating: " + 2000000000", count: 99), "201000000000"),
        ("length('a'" + String(repeating: " || 1", count: 999) + ")", "1000"),
    ]

    @Test(arguments: Self.values) func `an expression has the expected value`(
        text: String,
        value: String
    ) throws {
        let plan = try TestDatabase().query("SELECT CAST((\(text)) AS TEXT)").plan
        guard case .project(let values) = plan.operation else { throw QueryError("invalid-plan", "no projection") }

        let result = try Evaluator(values).evaluate(ColumnBatch([], count: 1))[0][0]

        #expect(result == (value == "NULL" ? .null : .text(value)))
    }

    @Test func `a column wins over an alias, also if it belongs to an enclosing query`() throws {
        let database = try TestDatabase()

        let plan = try database.query("SELECT (SELECT 5 AS b FROM u WHERE b = 1) FROM t").plan

        guard case .filter(let condition) = plan.inputs[0].inputs[1].inputs[0].operation else {
            throw QueryError("invalid-plan", "no filter")
        }
        #expect(condition.columnIDs == [plan.inputs[0].inputs[0].columns[1].id])
    }

    @Test func `a descending RANGE frame adds the distance of PRECEDING to a widened key`() throws {
        let text = "SELECT count(*) OVER (ORDER BY day DESC RANGE INTERVAL '12 hours' PRECEDING) FROM events"

        let plan = try TestDatabase().query(text).plan

        guard case .window(let window) = plan.inputs[0].operation, case .value(let start) = window.calls[0].start else {
            throw QueryError("invalid-plan", "no frame")
        }
        #expect(start.kind == .arithmetic(.add))
        #expect([start.type, window.order[0].expression.type] == [.timestamp, .timestamp])
    }

    @Test func `a series of months adds its step to the previous value`() throws {
        let plan = try TestDatabase().query("FROM range(DATE '2024-01-31', DATE '2024-04-29', INTERVAL 1 MONTH)").plan

        guard case .values(let rows) = plan.inputs[0].operation else { throw QueryError("invalid-plan", "no values") }
        let days: [Int64] = [19_753, 19_782, 19_811]
        let expected: [Scalar?] = days.map { .int64($0 * Interval.dayMicroseconds) }
        #expect(rows.map(\.[0].literalValue) == expected)
    }

    static let series: [(String, [Int64])] = [
        ("range(3)", [0, 1, 2]), ("generate_series(1, $count)", [1, 2, 3]), ("range(5, 0, -2)", [5, 3, 1]),
        ("range(3, 3)", []), ("generate_series(3, 1)", []), ("generate_series(1, NULL)", []),
        ("generate_series(-9223372036854775808, 9223372036854775807, 9223372036854775807)", [.min, -1, .max - 1]),
        ("range(262146)", Array(0..<262_146)),
    ]

    @Test(arguments: Self.series.indices) func `a series has the expected rows`(index: Int) throws {
        let plan = try TestDatabase().query("FROM \(Self.series[index].0)").plan
        guard case .scan(let table, _) = plan.inputs[0].operation else { throw QueryError("invalid-plan", "no scan") }
        let request = ScanRequest(columns: [0])
        let reader = try table.makeReader(for: request)

        var rows: [Scalar] = []
        for split in try table.splits(for: request) {
            try reader.open(split)
            while try reader.advance() > 0 { rows += try reader.column(0, rows: nil).scalars }
        }

        let isExpected = rows == Self.series[index].1.map(Scalar.int64)
        #expect(isExpected)
    }
}
